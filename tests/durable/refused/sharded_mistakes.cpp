// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Calls of a sharded state that could reach the wrong shard. Each must give one error: see mistakes.sh.
// No other errors.

#include <perdure/sharded/sharded.hpp>

#include <boost/asio/detached.hpp>

#include <string>
#include <string_view>

struct note {
    std::string tenant, text;
    void serialize(auto& archive, unsigned) { archive& tenant& text; }
};
struct notes {
    static constexpr bool exactly_once = true;
    int count = 0;
    int apply(note const&) { return ++count; }
    void serialize(auto& archive, unsigned) { archive& count; }
};

#if defined(MISTAKES) // Linters see a file that compiles.
void call(perdure::sharded<notes, note>& s, note const& n, std::string_view request)
{
    // error: meters[tenant].async_execute_once(request, command)
    s.async_execute_once("request", n.tenant, n, boost::asio::detached);
    // error: meters[tenant].async_execute_once(request, command)
    s.async_execute_once(n.tenant, request, n);
    // error: meters[tenant].async_execute_once(request, command)
    s.async_execute_once(request, n);
    // error: needs the whole command after the key, or all its fields
    s.async_execute(n.tenant, n.text, boost::asio::detached);
    // error: needs the whole command after the key, or all its fields
    static_cast<void>(s.async_execute(n.tenant, n.text));
    // error: takes a command or its fields in their order
    static_cast<void>(s[n.tenant].async_execute(3));
}
#endif
