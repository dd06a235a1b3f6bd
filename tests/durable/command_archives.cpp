// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/commands/command_archives.hpp>

#include <cstddef>
#include <memory>
#include <span>
#include <stdexcept>
#include <string>
#include <tuple>
#include <vector>

using namespace perdure;

namespace {

template <int>
struct plain {
    std::string text;
    void serialize(auto& archive, unsigned) { archive& text; }
    bool operator==(plain const&) const = default;
};

struct pointing {
    std::shared_ptr<plain<9>> to;
    void serialize(auto& archive, unsigned) { archive& to; }
    bool operator==(pointing const& other) const { return *to == *other.to; }
};

/// Counts in a helper, which Boost.Serialization keeps as long as the archive.
struct helped {
    struct counter {
        int calls = 0;
    };
    void serialize(auto& archive, unsigned)
    {
        CHECK(++archive.template get_helper<counter>().calls == 1);
    }
    bool operator==(helped const&) const = default;
};

struct throwing {
    plain<0> first;
    void serialize(auto& archive, unsigned)
    {
        archive& first;
        throw std::runtime_error("halfway");
    }
};

template <class T>
void check_twice(detail::command_archives& archives, T const& value)
{
    auto const expected = archive_command_codec<T>::encode(value);
    for (int i = 0; i != 2; ++i) {
        memory_sink sink;
        archives.encode(value, sink);
        CHECK(sink.release() == expected);
        T read{};
        archives.decode(expected, read);
        CHECK(read == value);
    }
}

} // namespace

TEST_CASE("command archives: each command gets the bytes of a new archive", "[durable]")
{
    detail::command_archives archives;
    check_twice(archives, plain<0>{"short"});
    check_twice(archives, plain<0>{std::string(5000, 'x')});
    check_twice(archives, std::tuple<plain<0>, plain<1>, plain<2>, plain<3>, plain<0>>());
    check_twice(archives, plain<1>{"after many classes"});
    check_twice(archives, helped());
    check_twice(archives, pointing{std::make_shared<plain<9>>(plain<9>{"shared"})});
}

TEST_CASE("command archives: they keep no object of a command", "[durable]")
{
    detail::command_archives archives;
    pointing read;
    archives.decode(archive_command_codec<pointing>::encode({std::make_shared<plain<9>>()}), read);
    CHECK(read.to.use_count() == 1);
}

TEST_CASE("command archives: a failure does not affect the next command", "[durable]")
{
    detail::command_archives archives;
    plain<0> value{"text"};
    auto bytes = archive_command_codec<plain<0>>::encode(value);
    check_twice(archives, value);
    memory_sink sink;
    CHECK_THROWS(archives.encode(throwing(), sink));
    CHECK_THROWS(archives.decode(std::span(bytes).first(bytes.size() - 1), value));
    check_twice(archives, value);
    bytes.emplace_back();
    CHECK_THROWS(archives.decode(bytes, value));
    check_twice(archives, value);
}
