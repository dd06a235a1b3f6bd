// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_TYPES_COLLECTIONS_HPP
#define PERDURE_TESTS_TYPES_COLLECTIONS_HPP

// The bytes that 0.8.0 wrote for adaptors and valarrays through Boost's headers. One test checks
// them with those headers, and one without.

#include "snapshot/support.hpp"
#include "support/catch.hpp"

#include <functional>
#include <list>
#include <queue>
#include <stack>
#include <string>
#include <string_view>
#include <valarray>

namespace types_test {

/// Ignores spaces.
inline test::bytes from_hex(std::string_view text)
{
    test::bytes all;
    for (std::size_t i = 0; i < text.size(); ++i)
        if (text[i] != ' ')
            all.push_back(
                static_cast<std::byte>(std::stoi(std::string(text.substr(i++, 2)), nullptr, 16)));
    return all;
}

inline void check_bytes(test::bytes const& bytes, std::string_view golden)
{
    INFO(golden);
    CHECK(bytes == from_hex(golden));
}

/// Checks the bytes of the value and of its loaded copy, which it returns.
template <class T>
T golden(T const& value, std::string_view hex)
{
    check_bytes(test::to_bytes(value), hex);
    auto loaded = test::from_bytes<T>(from_hex(hex));
    check_bytes(test::to_bytes(loaded), hex);
    return loaded;
}

/// It has no default constructor, and cannot be assigned.
struct ticket {
    explicit ticket(short n) : number(n) {}
    short const number;
    bool is_used = false;
    void serialize(auto& archive, unsigned) { archive& is_used; }
    bool operator==(ticket const&) const = default;
};
void save_construct_data(auto& archive, ticket const* t, unsigned)
{
    archive << t->number;
}
void load_construct_data(auto& archive, ticket* t, unsigned version)
{
    if (version != 2)
        throw std::logic_error("the construct data has lost its version");
    short number = 0;
    archive >> number;
    ::new (t) ticket(number);
}

} // namespace types_test

BOOST_CLASS_VERSION(types_test::ticket, 2)

namespace types_test {

template <class Adaptor>
Adaptor pushed(std::initializer_list<typename Adaptor::value_type> elements)
{
    Adaptor all;
    for (auto const& e : elements)
        all.push(e);
    return all;
}

inline void check_collections()
{
    // A count, the version of the elements' class, and the elements.
    CHECK(golden(pushed<std::queue<short>>({1, 2}), "0200000000000000 00000000 0100 0200").back() ==
          2);
    CHECK(golden(pushed<std::stack<short>>({1, 2}), "0200000000000000 00000000 0100 0200").top() ==
          2);
    CHECK(golden(pushed<std::priority_queue<short>>({1, 2}), "0200000000000000 00000000 0200 0100")
              .top() == 2);
    golden(std::priority_queue<bool>(std::less<bool>(), {true}), "0100000000000000 01");
    CHECK(golden(std::valarray<short>{1, 2}, "0200000000000000 0100 0200").sum() == 3);
    golden(std::valarray<double>(), "0000000000000000");

    // Other elements and other arguments come after a class version, but only the first time.
    golden(pushed<std::queue<char16_t>>({u'a'}), "00000000 0100000000000000 00000000 6100");
    golden(pushed<std::queue<short, std::list<short>>>({1}),
           "00000000 0100000000000000 00000000 0100");
    golden(pushed<std::priority_queue<short, std::vector<short>, std::greater<>>>({2, 1}),
           "00000000 0200000000000000 00000000 0100 0200");
    golden(std::valarray<std::string>{std::string("a")},
           "00000000 0100000000000000 0100000000000000 61");
    golden(std::vector<std::stack<std::string>>(4),
           "0400000000000000 00000000 0000000000000000 00000000 0000000000000000 00000000"
           "0000000000000000 00000000 0000000000000000 00000000");
    CHECK(golden(pushed<std::queue<ticket>>({ticket(7), ticket(8)}),
                 "00000000 0200000000000000 02000000 0700 02000000 00 0800 00")
              .back() == ticket(8));

    // Stored shapes have this kind for them.
    CHECK(perdure::detail::kind_of<std::queue<short>> == perdure::detail::kind_from('c'));
}

} // namespace types_test

#endif
