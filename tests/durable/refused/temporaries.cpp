// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Temporaries that GCC 12 destroys twice. Each must give one error, with the words of its comment: see mistakes.sh.
// No other errors.

#include <perdure/durable/durable.hpp>
#include <perdure/replicated/group_member.hpp>
#include <perdure/workflow/workflows.hpp>

#include <boost/asio/awaitable.hpp>

#include <string>
#include <utility>
#include <variant>

struct change {
    std::string item;
    int count = 0;
    void serialize(auto& archive, unsigned) { archive& item& count; }
};
struct shop {
    static constexpr bool exactly_once = true;
    int apply(change const&) { return 0; }
    int apply(std::variant<change, int> const&) { return 0; }
    void serialize(auto&, unsigned) {}
};
using state = perdure::durable<shop, change>;
using task = boost::asio::awaitable<void>;
using flow = perdure::workflow<void>;

int take(int, change const&);
flow buy(perdure::steps&, change);

flow right(perdure::steps& run, change c)
{
    co_await run("take", take, 1, c).retry({.attempts = 3});
    co_await run.apply<shop, change>("apple", 3).undo_by<shop, change>("apple", -3);
    co_await run.apply<shop>(c).undo_by<shop>(c);
    co_await run.again(buy, c);
}
task right(perdure::workflows& w, change c)
{
    co_await w.async_apply<shop, change>("apple", 3);
    co_await w.async_apply<shop>(c);
    w.async_apply<shop>(change{"apple", 3}, [](perdure::error_code, int) {});
}
task right(state& s, perdure::group_member& g, change c, std::string item)
{
    co_await s.async_execute("apple", 3);
    co_await s.async_execute(c);
    s.async_execute(change{"apple", 3}, [](perdure::error_code, int) {});
    co_await s.async_query([&item](shop const&) { return item.size(); });
    auto const named = [item](shop const&) { return item.size(); };
    co_await s.async_query(named);
    co_await g.async_add_member(4, "10.0.0.4:7001");
}

#if defined(MISTAKES) // Linters see a file that compiles.
/// A compiler reports each type once.
template <int>
struct other : change {};
struct order {
    change what;
    int count = 0;
    void serialize(auto& archive, unsigned) { archive& what& count; }
};
struct orders {
    void apply(order const&) {}
    void serialize(auto&, unsigned) {}
};

task wrong(state& s, perdure::group_member& g, perdure::workflows& w, std::string item)
{
    // error: GCC 12 corrupts memory
    co_await s.async_execute_once("key", {"apple", 3});
    // error: GCC 12 corrupts memory
    co_await s.async_execute(other<1>{{"apple", 3}});
    // error: GCC 12 corrupts memory
    co_await s.async_query([item](shop const&) { return item.size(); });
    // error: GCC 12 corrupts memory
    co_await g.async_add_member({4, "10.0.0.4:7001"});
    // error: GCC 12 corrupts memory
    co_await w.async_start("id", buy, other<2>{{"apple", 3}});
    // error: GCC 12 corrupts memory
    co_await w.async_signal("id", "name", other<3>{{"apple", 3}});
    // error: GCC 12 corrupts memory
    co_await w.async_apply<shop>(other<5>{{"apple", 3}});
}

flow wrong(perdure::steps& run, perdure::durable<orders, order>& nested)
{
    // error: GCC 12 corrupts memory
    co_await run("take", take, 1, change{"apple", 3});
    // error: GCC 12 corrupts memory
    co_await run.again(buy, other<4>{{"apple", 3}});
    // error: GCC 12 corrupts memory
    co_await run.apply<shop>(other<6>{{"apple", 3}});
    // error: this compiler destroys an aggregate twice
    static_cast<void>(nested.async_execute(change{"apple", 3}, 1));
}
#endif
