// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "snapshot/support.hpp"
#include "support/catch.hpp"
#include <perdure/snapshot/store.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/execution.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>

#include <atomic>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <new>
#include <random>
#include <set>
#include <string>
#include <thread>
#include <type_traits>
#include <unordered_map>
#include <unordered_set>
#include <variant>
#include <vector>

namespace asio = boost::asio;
using perdure::errc;
using perdure::error_code;
using perdure::snapshot_info;
using perdure::snapshot_store;

namespace {

// Everything that the ready-made generators can do.
struct collection {
    std::map<std::uint64_t, std::string> ordered;
    std::set<std::string> names;
    std::unordered_map<std::string, std::uint32_t> unordered;
    std::vector<std::uint64_t> numbers;
    std::vector<std::string> words;
    friend bool operator==(collection const&, collection const&) = default;

    auto slices() const
    {
        using perdure::slices_in_turn;
        return slices_in_turn(
            slices_in_turn(perdure::ordered_slices(ordered), perdure::ordered_slices(names)),
            slices_in_turn(perdure::range_slices(unordered),
                           slices_in_turn(perdure::sequence_slices(numbers),
                                          perdure::sequence_slices(words))));
    }
    void load_slices(perdure::portable_iarchive& ar)
    {
        perdure::load_slices_of(ar, ordered);
        perdure::load_slices_of(ar, names);
        perdure::load_slices_of(ar, unordered);
        perdure::load_slices_of(ar, numbers);
        perdure::load_slices_of(ar, words);
    }
};

collection example(std::size_t n)
{
    collection c;
    for (std::size_t i = 0; i != n; ++i) {
        c.ordered[i * 3] = "value " + std::to_string(i);
        c.names.insert("name " + std::to_string(i));
        c.unordered["key " + std::to_string(i)] = static_cast<std::uint32_t>(i);
        c.words.push_back(std::to_string(i * i));
    }
    c.numbers.resize(20 * n, 7);
    return c;
}

// A map to which work goes on while it is saved: each command sets one key.
struct table {
    std::map<std::uint64_t, std::uint64_t> values;
    auto slices() const { return perdure::ordered_slices(values, 16); }
    void load_slices(perdure::portable_iarchive& ar) { perdure::load_slices_of(ar, values); }
};

struct fixture {
    temporary_directory directory;
    asio::io_context io;
    snapshot_store store{io, directory / "s"};
    error_code ec = errc::timed_out;
    snapshot_info info;

    auto done()
    {
        return [this](error_code e, snapshot_info i) {
            ec = e;
            info = std::move(i);
        };
    }
    void run()
    {
        io.restart();
        io.run();
    }
};

// A view of numbers that nobody changes.
struct shared_numbers {
    std::shared_ptr<std::vector<std::uint64_t> const> owned;
    perdure::sequence_slices<std::vector<std::uint64_t>> inner;
    std::set<std::thread::id>* threads = nullptr;

    bool operator()(perdure::portable_oarchive& ar)
    {
        if (threads)
            threads->insert(std::this_thread::get_id());
        return inner(ar);
    }
};

// A loop's executor. Where `returns_late` is set, execute() returns only when it has run, and more.
struct late_executor {
    asio::io_context* io;
    static inline thread_local std::function<void()> returns_late;

    asio::execution_context& query(asio::execution::context_t) const noexcept { return *io; }
    static constexpr asio::execution::blocking_t::never_t
    query(asio::execution::blocking_t) noexcept
    {
        return {};
    }
    template <class F>
    void execute(F f) const
    {
        asio::post(*io, std::move(f));
        if (returns_late)
            returns_late();
    }
    friend bool operator==(late_executor const&, late_executor const&) = default;
};

struct numbers {
    std::vector<std::uint64_t> all;
    auto slices() const { return perdure::sequence_slices(all); }
    void load_slices(perdure::portable_iarchive& ar) { perdure::load_slices_of(ar, all); }
};

/// Saves with a generator and calls `between(archive)` after each of its calls.
template <class Generator, class Between>
std::vector<std::byte> save_slices(Generator generator, Between between)
{
    perdure::memory_sink sink;
    perdure::portable_oarchive ar(sink);
    while (generator(ar))
        between(ar);
    ar.flush();
    return sink.release();
}

template <class... Containers>
void load_all(std::vector<std::byte> const& bytes, Containers&... containers)
{
    perdure::memory_source source(bytes);
    perdure::portable_iarchive ar(source);
    (perdure::load_slices_of(ar, containers), ...);
    CHECK(ar.remaining() == 0);
}

/// Applies random commands during a save, and replays them on the loaded container.
/// `apply(container, number, choice)` must be idempotent. The first 100 commands come before.
template <template <class> class Slices, class Container, class Apply>
void check_fuzzy(Apply apply)
{
    for (unsigned seed = 0; seed != 60; ++seed) {
        CAPTURE(seed);
        std::minstd_rand random(seed + 1);
        Container state, loaded;
        std::vector<int> log;
        auto const execute = [&] {
            log.push_back(static_cast<int>(random() % 100'000));
            apply(state, static_cast<int>(log.size() - 1), log.back());
        };
        while (log.size() != 100)
            execute();
        load_all(save_slices(Slices<Container>(state, seed % 4),
                             [&](perdure::portable_oarchive&) {
                                 for (auto n = seed % 5 * seed / 8; n != 0 && log.size() < 2000; --n)
                                     execute();
                             }),
                 loaded);
        for (std::size_t i = 100; i != log.size(); ++i)
            apply(loaded, static_cast<int>(i), log[i]);
        REQUIRE((loaded == state));
    }
}

/// Replaces all elements of one key by none, one or several.
constexpr auto replace_key = [](auto& container, int number, int choice) {
    int const key = choice % 1000 % (10 + number);
    container.erase(key);
    for (int i = 0; i != choice / 1000 % 6; ++i)
        if constexpr (requires { container.begin()->second; })
            container.emplace(key, number + i);
        else
            container.insert(key);
};

struct client {
    int credit = 0;
    void serialize(auto& archive, unsigned) { archive& credit; }
};
struct counter { // Its move may throw.
    std::deque<client> waiting;
    void serialize(auto& archive, unsigned) { archive& waiting; }
};
struct chain_link {
    chain_link* before = nullptr;
    void serialize(auto& archive, unsigned) { archive& before; }
};

} // namespace

TEST_CASE("snapshot slices: every container may change between them", "[snapshot][core]")
{
    using perdure::ordered_slices, perdure::range_slices, perdure::sequence_slices;
    check_fuzzy<ordered_slices, std::map<int, int>>(replace_key);
    check_fuzzy<ordered_slices, std::multimap<int, int>>(replace_key);
    check_fuzzy<ordered_slices, std::set<int>>(replace_key);
    check_fuzzy<ordered_slices, std::multiset<int, std::greater<>>>(replace_key);
    check_fuzzy<range_slices, std::unordered_map<int, int>>(replace_key);
    check_fuzzy<range_slices, std::unordered_multimap<int, int>>(replace_key);
    check_fuzzy<range_slices, std::unordered_multiset<int>>(replace_key);
    auto const set_index = [](auto& sequence, int number, int choice) {
        auto const at = static_cast<std::size_t>(choice % (10 + number));
        if (choice % 97 == 0 || at >= sequence.size())
            sequence.resize(at + 1);
        sequence[at] = number;
    };
    check_fuzzy<sequence_slices, std::vector<int>>(set_index);
    check_fuzzy<sequence_slices, std::deque<int>>(set_index);
    check_fuzzy<sequence_slices, std::deque<int>>([](auto& queue, int number, int choice) {
        if (queue.empty() || queue.back() < number)
            queue.push_back(number);
        while (choice % 3 == 0 && queue.front() < number - 80)
            queue.pop_front();
    });
}

TEST_CASE("snapshot slices: a new object at the address of a freed one is another object",
          "[snapshot][core]")
{
    client place{5000};
    auto const in_place = [&] { return std::shared_ptr<client>(&place, [](client*) {}); };
    auto const lasting = std::make_shared<client>(client{7});
    std::map<int, std::shared_ptr<client>> owners{{0, in_place()}, {1, lasting}, {3, lasting}};
    std::vector<std::weak_ptr<client>> watchers{lasting, owners[0]};
    auto const bytes = save_slices(perdure::slices_in_turn(perdure::ordered_slices(owners, 1),
                                                           perdure::sequence_slices(watchers)),
                                   [&](perdure::portable_oarchive& ar) {
                                       if (owners.erase(0) != 0) {
                                           place.credit = 0;
                                           owners[2] = in_place();
                                       }
                                       ar.state_changed();
                                   });
    owners.clear();
    watchers.clear();
    load_all(bytes, owners, watchers);
    CHECK(owners.at(0)->credit == 5000);
    CHECK(owners.at(2)->credit == 0);
    CHECK(owners.at(1) == owners.at(3));
    CHECK(watchers.at(0).lock() == owners.at(1));
    CHECK(watchers.at(1).expired());
}

TEST_CASE("snapshot slices: raw pointers name the loaded elements, or are refused",
          "[snapshot][core]")
{
    using perdure::sequence_slices, perdure::slices_in_turn;
    std::map<int, client> by_id{{1, {10}}, {2, {20}}};
    std::vector<client> row(100);
    std::vector<client*> pointers{&by_id[2], &row[3]};
    auto const all = [&] {
        return slices_in_turn(slices_in_turn(perdure::ordered_slices(by_id), sequence_slices(row)),
                              sequence_slices(pointers));
    };
    auto const nothing = [](perdure::portable_oarchive&) {};
    std::map<int, client> loaded_by_id;
    std::vector<client> loaded_row;
    std::vector<client*> loaded;
    load_all(save_slices(all(), nothing), loaded_by_id, loaded_row, loaded);
    CHECK(loaded == std::vector<client*>{&loaded_by_id[2], &loaded_row[3]});

    CHECK_THROWS_AS(save_slices(all(), [](perdure::portable_oarchive& ar) { ar.state_changed(); }),
                    boost::system::system_error);

    std::vector<chain_link> chain(100), loaded_chain;
    chain[1].before = chain.data();
    auto const bytes = save_slices(sequence_slices(chain), nothing);
    CHECK_THROWS_AS(load_all(bytes, loaded_chain), boost::system::system_error);
    std::deque<chain_link> stable;
    load_all(bytes, stable);
    CHECK(stable[1].before == &stable[0]);
}

TEST_CASE("snapshot slices: a raw pointer names an object that an element of a vector owns",
          "[snapshot][core]")
{
    using perdure::sequence_slices;
    std::vector<counter> const counters(20, counter{{client{7}}});
    std::vector<client const*> pointers;
    pointers.reserve(counters.size());
    for (auto const& c : counters)
        pointers.push_back(&c.waiting.front());
    std::vector<counter> loaded_counters;
    std::vector<client const*> loaded;
    load_all(save_slices(perdure::slices_in_turn(sequence_slices(counters), sequence_slices(pointers)),
                         [](perdure::portable_oarchive&) {}),
             loaded_counters, loaded);
    for (std::size_t i = 0; i != counters.size(); ++i)
        CHECK(loaded.at(i) == &loaded_counters.at(i).waiting.at(0));
}

TEST_CASE("snapshot slices: elements may take no bytes", "[snapshot][core]")
{
    auto const check = [](auto const& container, auto generator) {
        std::remove_cvref_t<decltype(container)> loaded;
        CHECK_NOTHROW(load_all(save_slices(generator, [](perdure::portable_oarchive&) {}), loaded));
        CHECK(loaded.size() == container.size());
    };
    for (std::size_t const n : {std::size_t{100}, std::size_t{70'000}}) {
        CAPTURE(n);
        std::vector<std::monostate> const row(n);
        std::multiset<std::monostate> const ordered(row.begin(), row.end());
        std::unordered_multiset<std::monostate> const unordered(row.begin(), row.end());
        check(row, perdure::sequence_slices(row));
        check(row, perdure::sequence_slices(row, n));
        check(row, perdure::range_slices(row, n));
        check(ordered, perdure::ordered_slices(ordered));
        check(unordered, perdure::range_slices(unordered));
    }

    perdure::memory_sink sink;
    perdure::portable_oarchive ar(sink);
    ar << (std::uint64_t{1} << 40U);
    ar.flush();
    std::multiset<std::monostate> endless;
    CHECK_THROWS_WITH(load_all(sink.release(), endless), Catch::Contains("claims more elements"));
}

TEST_CASE("snapshot slices: what the generators write is read back, of any size", "[snapshot][asio]")
{
    for (std::size_t const n : {std::size_t{0}, std::size_t{1}, std::size_t{1000}, std::size_t{30'000}}) {
        CAPTURE(n);
        fixture f;
        auto const state = example(n);
        f.store.async_save_in_slices(state.slices(), 5, {}, f.done());
        f.run();
        REQUIRE(!f.ec);
        auto const loaded = f.store.load_newest<collection>(perdure::slices_codec{});
        REQUIRE(loaded.value);
        CHECK(*loaded.value == state);
        CHECK(loaded.info.position == 5);
        // Encoded at once the bytes are the same.
        f.store.async_save(state, 5, perdure::slices_codec{}, f.done());
        f.run();
        CHECK(!f.ec);
        CHECK(f.store.load_newest<collection>(perdure::slices_codec{}).info.raw_size ==
              loaded.info.raw_size);
        // As another type or codec it is refused.
        error_code ec;
        CHECK(!f.store.load_newest<int>(ec).value);
        CHECK(ec == errc::wrong_type);
    }
}

TEST_CASE("snapshot slices: other work runs between them, and chunks wait for the disk",
          "[snapshot][asio]")
{
    fixture f;
    numbers state;
    state.all.resize(2'000'000, 1); // 16 MB
    struct counting {
        perdure::sequence_slices<std::vector<std::uint64_t>> inner;
        int* calls;
        bool operator()(perdure::portable_oarchive& ar)
        {
            ++*calls;
            return inner(ar);
        }
    };
    int calls = 0, turns = 0, most_calls_in_a_turn = 0, before = 0;
    f.store.async_save_in_slices(counting{perdure::sequence_slices(state.all, 1000), &calls}, 1,
                                 {.calls = 10}, f.done());
    std::function<void()> other_work = [&] {
        ++turns;
        most_calls_in_a_turn = std::max(most_calls_in_a_turn, calls - before);
        before = calls;
        if (f.ec == errc::timed_out)
            asio::post(f.io, other_work);
    };
    other_work();
    f.run();
    CHECK(!f.ec);
    CHECK(calls == 2001);
    CHECK(turns > 200);
    CHECK(most_calls_in_a_turn <= 20);
    CHECK(f.store.load_newest<numbers>(perdure::slices_codec{}).value->all == state.all);
}

TEST_CASE("snapshot slices: a fuzzy snapshot and a replay from where it began give the state",
          "[snapshot][asio]")
{
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        CAPTURE(seed);
        fixture f;
        table state;
        std::vector<std::pair<std::uint64_t, std::uint64_t>> log; // key, value; 0 removes
        std::mt19937_64 random(seed);
        auto const apply = [](table& t, std::pair<std::uint64_t, std::uint64_t> c) {
            if (c.second == 0)
                t.values.erase(c.first);
            else
                t.values[c.first] = c.second;
        };
        auto const execute = [&] {
            log.emplace_back(random() % 3000, random() % 4);
            apply(state, log.back());
        };
        for (int i = 0; i != 4000; ++i)
            execute();
        auto const begin = log.size();
        auto const before = state.values;
        f.store.async_save_in_slices(state.slices(), begin, {.calls = 1}, f.done());
        std::function<void()> work = [&] {
            for (int i = 0; i != 20; ++i)
                execute();
            if (f.ec == errc::timed_out)
                asio::post(f.io, work);
        };
        work();
        f.run();
        REQUIRE(!f.ec);
        auto loaded = f.store.load_newest<table>(perdure::slices_codec{});
        REQUIRE(loaded.value);
        CHECK(loaded.value->values != before); // It is fuzzy,
        CHECK(loaded.value->values != state.values);
        for (auto i = loaded.info.position; i != log.size(); ++i)
            apply(*loaded.value, log[i]);
        CHECK(loaded.value->values == state.values); // and the replay repairs it.
    }
}

TEST_CASE("snapshot slices: a view is encoded on other threads, and parts side by side",
          "[snapshot][asio][threads]")
{
    temporary_directory const directory;
    asio::io_context io;
    asio::thread_pool pool(3);
    snapshot_store store(io, directory / "s");
    std::vector<std::shared_ptr<std::vector<std::uint64_t> const>> states;
    std::vector<std::set<std::thread::id>> threads(5);
    std::vector<shared_numbers> parts;
    for (std::uint64_t i = 0; i != 5; ++i) {
        states.push_back(std::make_shared<std::vector<std::uint64_t>>(100'000 * i, i));
        parts.push_back({states[i], perdure::sequence_slices(*states[i]), &threads[i]});
    }
    error_code ec = errc::timed_out;
    store.async_save_partitions(parts, 9, pool.get_executor(),
                                [&](error_code e, snapshot_info) { ec = e; });
    io.run();
    REQUIRE(!ec);
    for (auto const& t : threads)
        CHECK(!t.contains(std::this_thread::get_id()));
    perdure::loaded_snapshot<std::vector<numbers>> loaded;
    store.async_load_partitions<numbers>(pool.get_executor(), [&](error_code e, auto l) {
        ec = e;
        loaded = std::move(l);
    });
    io.restart();
    io.run();
    REQUIRE(!ec);
    REQUIRE(loaded.value->size() == 5);
    for (std::size_t i = 0; i != 5; ++i)
        CHECK((*loaded.value)[i].all == *states[i]);
    CHECK(loaded.info.position == 9);

    store.async_save_view(shared_numbers{states[2], perdure::sequence_slices(*states[2])}, 10,
                          pool.get_executor(), [&](error_code e, snapshot_info) { ec = e; });
    io.restart();
    io.run();
    REQUIRE(!ec);
    CHECK(store.load_newest<numbers>(perdure::slices_codec{}).value->all == *states[2]);
    // A pool that takes no more work: the parts were not decoded, and the snapshot is not blamed.
    pool.stop();
    pool.join();
}

namespace {

struct too_large_for_memory {
    too_large_for_memory() { throw std::bad_alloc(); }
    void load_slices(perdure::portable_iarchive&) {}
};

} // namespace

TEST_CASE("snapshot slices: lack of memory for the parts puts nothing aside", "[snapshot][asio]")
{
    fixture f;
    table saved;
    saved.values[1] = 2;
    f.store.async_save_in_slices(saved.slices(), 1, perdure::slice_options{}, f.done());
    f.run();
    REQUIRE(!f.ec);
    for (int i = 0; i != 3; ++i) { // More than load_attempts.
        f.ec = {};
        f.store.async_load_partitions<too_large_for_memory>(
            f.io.get_executor(), [&](error_code e, auto) { f.ec = e; });
        CHECK_NOTHROW(f.run());
        CHECK(f.ec == boost::system::errc::not_enough_memory);
    }
    CHECK(f.store.load_newest<table>(perdure::slices_codec{}).value->values == saved.values);
}

TEST_CASE("snapshot slices: a save ends on the loop, however late another thread returns from it",
          "[snapshot][asio][threads]")
{
    temporary_directory const directory;
    asio::io_context io;
    auto const work = asio::make_work_guard(io);
    asio::thread_pool pool(1);
    perdure::system_world const world{asio::any_io_executor(late_executor{&io})};
    snapshot_store store(world, directory / "s");
    std::atomic<bool> loop_is_done{false};
    std::atomic<std::size_t> destroyed_on_loop{0}, destroyed_elsewhere{0};
    struct generator {
        std::shared_ptr<int> value;
        std::atomic<bool>* loop_is_done;
        bool operator()(perdure::portable_oarchive& ar)
        {
            late_executor::returns_late = [until = loop_is_done] { until->wait(false); };
            ar << *value;
            return false;
        }
    };
    std::shared_ptr<int> value(new int(1), [&, loop = std::this_thread::get_id()](int* p) {
        delete p;
        ++(std::this_thread::get_id() == loop ? destroyed_on_loop : destroyed_elsewhere);
    });
    std::size_t saved = 0;
    store.async_save_view(generator{std::move(value), &loop_is_done}, 1, pool.get_executor(),
                          [&](error_code ec, snapshot_info) { saved += !ec; });
    while (saved == 0)
        io.run_one();
    io.poll();
    loop_is_done = true;
    loop_is_done.notify_all();
    // What the loop does with the store meanwhile must meet nobody.
    for (int i = 0; i != 100; ++i)
        store.async_save(i, 2, [&](error_code ec, snapshot_info) { saved += !ec; });
    pool.join();
    CHECK(destroyed_on_loop == 1);
    CHECK(destroyed_elsewhere == 0);
    while (saved != 101)
        io.run_one();
}

TEST_CASE("snapshot slices: a generator that throws, and a cancelled save, leave nothing",
          "[snapshot][asio]")
{
    fixture f;
    int left = 50;
    auto const thrower = [&left](perdure::portable_oarchive& ar) {
        ar << std::string(100'000, 'x');
        if (--left == 0)
            throw std::runtime_error("cannot");
        return true;
    };
    f.store.async_save_in_slices(thrower, 1, {}, f.done());
    f.run();
    CHECK(f.ec == errc::cannot_encode);

    asio::cancellation_signal signal;
    auto const endless = [](perdure::portable_oarchive& ar) {
        ar << std::string(10'000, 'x');
        return true;
    };
    asio::steady_timer timer(f.io, std::chrono::milliseconds(20));
    timer.async_wait([&](error_code) { signal.emit(asio::cancellation_type::total); });
    f.store.async_save_in_slices(endless, 1, {},
                                 asio::bind_cancellation_slot(signal.slot(), f.done()));
    f.run();
    CHECK(f.ec == asio::error::operation_aborted);
    error_code ec;
    CHECK(!f.store.load_newest<numbers>(ec, perdure::slices_codec{}).value);
    CHECK(ec == errc::no_snapshot);
    CHECK(test::names_in(f.directory / "s") == std::vector<std::string>{"LOCK"});
}

TEST_CASE("snapshot slices: store and loop may be destroyed while a slice is due", "[snapshot][asio]")
{
    temporary_directory const directory;
    for (int turns = 0; turns != 12; ++turns) {
        auto io = std::make_unique<asio::io_context>();
        auto store = std::make_unique<snapshot_store>(*io, directory / "s");
        bool called = false;
        store->async_save_in_slices(
            [](perdure::portable_oarchive& ar) {
                ar << std::string(200'000, 'x');
                return true;
            },
            1, {}, [&](error_code ec, snapshot_info) { called = ec == asio::error::operation_aborted; });
        for (int i = 0; i != turns; ++i)
            io->run_one();
        if (turns % 2 == 0) {
            io.reset();
            store.reset();
            CHECK(!called);
        } else {
            store.reset();
            io->run();
            CHECK(called);
        }
    }
}

TEST_CASE("snapshot slices: options with which nothing could be saved are named", "[snapshot][asio]")
{
    fixture f;
    numbers const state{{1, 2, 3}};
    try {
        f.store.async_save_in_slices(state.slices(), 1, {.chunks_ahead = 0}, f.done());
        FAIL("not refused");
    } catch (std::invalid_argument const& e) {
        CHECK(std::string(e.what()).find("chunks_ahead is 0") != std::string::npos);
    }
    f.store.async_save_in_slices(state.slices(), 1, {.chunks_ahead = 1}, f.done());
    f.run();
    CHECK(!f.ec);
}

TEST_CASE("snapshot slices: counts that lie are refused before memory is reserved",
          "[snapshot][core]")
{
    perdure::memory_sink sink;
    perdure::portable_oarchive ar(sink);
    ar << (std::uint64_t{1} << 40);
    ar.flush();
    for (int kind = 0; kind != 3; ++kind) {
        perdure::memory_source source(sink.bytes());
        perdure::portable_iarchive in(source);
        std::vector<std::uint64_t> bulk;
        std::vector<std::string> words;
        std::map<int, int> map;
        CHECK_THROWS_AS(kind == 0   ? perdure::load_slices_of(in, bulk)
                        : kind == 1 ? perdure::load_slices_of(in, words)
                                    : perdure::load_slices_of(in, map),
                        boost::system::system_error);
    }
}

TEST_CASE("snapshot slices: a load replaces the elements that a constructor made",
          "[snapshot][core]")
{
    using perdure::ordered_slices, perdure::slices_in_turn;
    std::vector<int> const stock{7, 8};
    std::set<int> const first{1}, second{2};
    auto const bytes =
        save_slices(slices_in_turn(ordered_slices(first),
                                   slices_in_turn(perdure::sequence_slices(stock), ordered_slices(second))),
                    [](perdure::portable_oarchive&) {});
    std::vector<int> loaded_stock(2);
    std::set<int> joined{0};
    load_all(bytes, joined, loaded_stock, joined);
    CHECK(loaded_stock == stock);
    CHECK(joined == std::set<int>{1, 2});
}

TEST_CASE("snapshot slices: a queue's new front may have the address of the old one",
          "[snapshot][core]")
{
    std::deque<int> queue{1, 2, 3}, loaded;
    auto const* const front = &queue.front();
    auto const work = [&](perdure::portable_oarchive&) {
        // Allocators reuse freed blocks, except under a sanitizer.
        while (queue.front() == 1 || (&queue.front() != front && queue.front() < 10'000)) {
            queue.push_back(queue.back() + 1);
            queue.pop_front();
        }
    };
    load_all(save_slices(perdure::sequence_slices(queue, 1), work), loaded);
    CHECK(loaded == queue);
}

TEST_CASE("snapshot slices: a generator that begins again keeps the elements of an earlier one",
          "[snapshot][core]")
{
    std::vector<int> const first{1, 2};
    std::deque<int> second{3, 4, 5};
    auto const bytes = save_slices(perdure::slices_in_turn(perdure::sequence_slices(first),
                                                           perdure::sequence_slices(second, 2)),
                                   [&, calls = 0](perdure::portable_oarchive&) mutable {
                                       if (++calls == 3)
                                           second.push_front(6);
                                   });
    std::vector<int> row;
    load_all(bytes, row, row);
    CHECK(row == std::vector{1, 2, 6, 3, 4, 5});
    std::set<int> unique;
    load_all(bytes, unique, unique);
    CHECK(unique == std::set{1, 2, 3, 4, 5, 6});
    std::multiset<int> several;
    load_all(bytes, several, several);
    CHECK(several == std::multiset{1, 2, 3, 4, 5, 6});
}

TEST_CASE("snapshot slices: two generators fill a multimap, even if the second begins again",
          "[snapshot][core]")
{
    std::multimap<int, int> first;
    std::unordered_multimap<int, int> second;
    for (int key = 0; key != 10; ++key) {
        first.emplace(key, 1);
        second.emplace(key, 2);
    }
    auto const bytes = save_slices(
        perdure::slices_in_turn(perdure::ordered_slices(first), perdure::range_slices(second, 2)),
        [&, calls = 0](perdure::portable_oarchive&) mutable {
            if (++calls == 4 || calls == 6)
                second.rehash(2 * second.bucket_count());
        });
    auto all = first;
    all.insert(second.begin(), second.end());
    std::multimap<int, int> ordered;
    load_all(bytes, ordered, ordered);
    CHECK(ordered == all);
    std::unordered_multimap<int, int> unordered;
    load_all(bytes, unordered, unordered);
    CHECK(unordered == std::unordered_multimap<int, int>(all.begin(), all.end()));
}

namespace {

/// Its `load` adds to the value that it finds.
struct adding_value {
    int sum = 0;
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        int part = sum;
        archive& part;
        if constexpr (Archive::is_loading::value)
            sum += part;
    }
};

} // namespace

TEST_CASE("snapshot slices: a key that comes again gets a fresh value", "[snapshot][core]")
{
    std::map<int, adding_value> const first{{1, {5}}}, second{{1, {7}}};
    auto const bytes = save_slices(
        perdure::slices_in_turn(perdure::ordered_slices(first), perdure::ordered_slices(second)),
        [](perdure::portable_oarchive&) {});
    std::map<int, adding_value> joined;
    load_all(bytes, joined, joined);
    CHECK(joined.at(1).sum == 7);
}
