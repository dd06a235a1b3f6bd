// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Beginners' mistakes. Each must give one error, with the words of its comment: see mistakes.sh.

#include <perdure/durable/durable.hpp>

#include <boost/asio/detached.hpp>

#include <string>

struct change {
    std::string item;
    int by = 0;
    void serialize(auto& archive, unsigned) { archive& item& by; }
};
struct receipt {
    explicit receipt(int) {}
};
struct shop {
    int left = 0;
    int apply(change const& c) { return left += c.by; }
    receipt apply(int by) { return receipt(left += by); }
    int count() const { return left; }
    int take() { return left--; }
    void serialize(auto& archive, unsigned) { archive& left; }
};

#if defined(MISTAKES) // Linters see a file that compiles.
void call(perdure::durable<shop, change>& s, change const& c)
{
    // error: must be a command, or its fields in their order
    s.async_execute(3, "apple", boost::asio::detached);
    // error: must take (perdure::error_code, the result of apply)
    s.async_execute(c, [](int) {});
    // error: must take (perdure::error_code, the result of the query)
    s.async_query(&shop::count, [](int) {});
    // error: make a member function const
    static_cast<void>(s.async_query(&shop::take));
    // error: make a member function const
    static_cast<void>(s.async_query([](shop& v) { return v.left; }, boost::asio::detached));
}

// error: the result of apply needs a default constructor
static_assert(sizeof(perdure::durable<shop, int>) != 0);

class secretive_shop : public shop {
    static constexpr bool apply_is_strong = true;
};
// error: apply_is_strong must be public
static_assert((perdure::detail::require_public_declarations<secretive_shop>(), true));

class secretive_change : public change {
    using previous_version = change;
};
// error: previous_version must be public
static_assert((perdure::detail::require_public_versions<secretive_change>(), true));
#endif
