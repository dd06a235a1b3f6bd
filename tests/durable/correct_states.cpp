// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// No check refuses a correct state, and similar states with a mistake lose nothing.

#include "durable/correct_states.hpp"

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable.hpp>
#include <perdure/durable/checkpointer.hpp>

#include <boost/asio/io_context.hpp>

#include <filesystem>
#include <thread>

namespace correct_states {

using perdure::error_code;

/// Hides the type from `durable`, whose templates compile slowly.
struct any_jobs {
    virtual ~any_jobs() = default;
    virtual void apply(long job) = 0; ///< A negative number ends its job.
    virtual long sum() const = 0;
    virtual void pass(perdure::portable_oarchive&) = 0;
    virtual void pass(perdure::portable_iarchive&) = 0;
};
template <class State>
struct jobs_of final : any_jobs {
    State state{};
    void apply(long job) override { job > 0 ? state.add(job) : state.end(-job); }
    long sum() const override { return state.sum(); }
    void pass(perdure::portable_oarchive& archive) override { archive& state; }
    void pass(perdure::portable_iarchive& archive) override { archive& state; }
};
using maker = std::unique_ptr<any_jobs> (*)();
template <class State>
std::unique_ptr<any_jobs> make()
{
    return std::make_unique<jobs_of<State>>();
}
std::atomic<maker> make_state;

/// Each upgrade also adds a field to the outermost class.
template <int Release>
struct service {
    std::unique_ptr<any_jobs> jobs = make_state.load()();
    long commands = 0;
    void apply(long job)
    {
        jobs->apply(job);
        commands += Release;
    }
    void serialize(auto& archive, unsigned version)
    {
        jobs->pass(archive);
        if (version >= 1)
            archive& commands;
    }
};

} // namespace correct_states
BOOST_CLASS_VERSION(correct_states::service<1>, 1)
namespace correct_states {

template <int Release>
struct process {
    boost::asio::io_context io;
    std::vector<perdure::durable_event> events;
    perdure::durable<service<Release>, long> state;
    error_code opened;

    process(std::string const& directory, maker type)
        : state((make_state = type, io),
                {.directory = directory,
                 .on_event = [this](perdure::durable_event const& e) { events.push_back(e); },
                 .type = "jobs",
                 .on_health = [](perdure::health_event const&) {}})
    {
        state.async_open([this](error_code ec, auto const&) { opened = ec; });
        run();
    }
    ~process()
    {
        state.async_close([](error_code) {});
        run();
    }

    void run()
    {
        io.restart();
        io.run();
    }
    void start(long job)
    {
        state.async_execute(job, [](error_code ec) { CHECK(!ec); });
    }
    void execute(std::vector<long> const& jobs)
    {
        for (auto const job : jobs)
            start(job);
        run();
    }
    /// Returns the reason of a refusal; empty if there is none.
    std::string snapshot()
    {
        std::string why = "it has not completed";
        state.async_snapshot([&why](error_code ec, perdure::snapshot_info const& info) {
            why = ec ? ec.message() + ": " + info.detail : "";
        });
        run();
        return why;
    }
    long sum() const { return state.state().jobs->sum(); }
};

struct program {
    char const* name;
    maker first, upgraded = first;
    bool is_doubted = false; ///< Its idle snapshot has a hollow container.
};
template <class State>
program doubted(char const* name)
{
    return {name, make<State>, make<State>, true};
}

using added = event<3>;
using ended = event<-1>;

std::vector<program> const programs{
    {"plain", make<plain>},
    doubted<indexed<by_owner>>("an index by owner"),
    doubted<indexed<count_by_kind>>("counts by kind"),
    doubted<indexed<buckets>>("buckets"),
    doubted<indexed<usage_by_tenant>>("usage by tenant"),
    {"an index by name", make<indexed<by_name>>},
    {"a running total", make<indexed<running_total>>},
    {"a histogram", make<indexed<histogram>>},
    {"a heap of deadlines", make<indexed<deadlines>>},
    {"iterators into a list", make<lru_cache>},
    {"rows with their keys", make<rows_with_keys>},
    {"settings", make<with<settings>>},
    {"a mutable cache", make<with<mutable_cache>>},
    {"a lock and an atomic counter", make<with<lock_and_counter>>},
    {"listeners", make<with<listeners>>},
    {"a start time", make<with<start_time>>},
    {"an instance number", make<with<instance_number>>},
    {"a flag that stays false", make<with<busy_flag>>},
    {"marked statistics", make<marked_statistics>},
    {"private members", make<encapsulated>},
    {"a derived class", make<derived>},
    {"a derived class without members", make<only_behaviour>},
    {"a free function", make<foreign>},
    {"save and load", make<hand_written>},
    {"bit fields", make<bit_fields>},
    {"a ring buffer", make<ring_buffer>},
    {"members behind a pointer", make<hidden_parts>},
    {"shared objects", make<shared_objects>},
    {"a member that is saved sometimes", make<saved_sometimes>},
    {"a converted member", make<in_euros>, make<in_cents>},
    {"a new member", make<plain>, make<extended>},
    {"an appended alternative", make<history<added, ended>>, make<history<added, ended, event<5>>>},
    {"a renamed alternative", make<history<added, ended>>, make<history<added, event<-1, 1>>>},
};

TEST_CASE("correct states: no check refuses one", "[durable][asio]")
{
    REQUIRE(programs.size() >= 30);
    auto const& p = programs[GENERATE(Catch::Generators::range(std::size_t{0}, programs.size()))];
    INFO(p.name);
    temporary_directory const directory;
    auto const model = p.first();
    auto const execute = [&model](auto& in, std::vector<long> const& jobs) {
        in.execute(jobs);
        for (auto const job : jobs)
            model->apply(job);
    };
    {
        process<0> first(directory / "first", p.first);
        REQUIRE(!first.opened);
        execute(first, {1, 2, 3, -1, -2, -3});
        CHECK_THAT(first.snapshot(), Catch::Equals(""));
        auto const problems = first.state.problems();
        REQUIRE(problems.size() == (p.is_doubted ? 1 : 0));
        CHECK((problems.empty() || problems[0].kind == perdure::problem_kind::snapshot_unproven));
        execute(first, {4, 5, 6, -4});
        CHECK(first.events.empty());
        // A kill leaves these files.
        std::filesystem::copy(directory / "first", directory / "killed",
                              std::filesystem::copy_options::recursive);
    }
    for (long const job : {7, 8}) {
        process<1> upgraded(directory / "killed", p.upgraded);
        REQUIRE(!upgraded.opened);
        CHECK(upgraded.sum() == model->sum());
        execute(upgraded, {2 - job, job});
        CHECK_THAT(upgraded.snapshot(), Catch::Equals(""));
        CHECK(upgraded.sum() == model->sum());
        CHECK(upgraded.state.problems().empty());
        CHECK(upgraded.events.empty());
    }
}

/// Forgets its counter, and looks like an idle queue with an index.
struct forgets_counter {
    indexed<by_owner> queue;
    long next_id = 1;
    void add(long) { queue.add(next_id++); }
    void end(long job) { queue.end(job); }
    long sum() const { return next_id; }
    void serialize(auto& archive, unsigned) { archive& queue; }
};
struct forgets_container {
    std::set<long> waiting;
    std::map<long, long> done;
    void add(long job) { waiting.insert(job); }
    void end(long job) { done[job] = static_cast<long>(waiting.erase(job)); }
    long sum() const { return 1 + static_cast<long>(done.size()); }
    void serialize(auto& archive, unsigned) { archive& waiting; }
};

TEST_CASE("correct states: an idle state that forgets a member keeps its log", "[durable][asio]")
{
    auto const type = GENERATE(as<maker>(), make<forgets_counter>, make<forgets_container>);
    temporary_directory const directory;
    for (long const job : {1, 2}) {
        process<0> p(directory.path(), type);
        CHECK(p.sum() == job);
        p.execute({job, -job});
        CHECK_THAT(p.snapshot(), Catch::Contains("loses its member"));
    }
}

TEST_CASE("correct states: an inserted alternative refuses the opening", "[durable][asio]")
{
    temporary_directory const directory;
    {
        process<0> first(directory.path(), make<history<added, ended>>);
        first.execute({1, -1});
        CHECK_THAT(first.snapshot(), Catch::Equals(""));
    }
    CHECK(process<0>(directory.path(), make<history<added, event<5>, ended>>).opened ==
          perdure::errc::wrong_type);
}

/// Saves a static counter through a local variable.
struct static_counter {
    static inline std::atomic<long> next_id = 0;
    static inline std::atomic<int> trials = 0;
    static inline std::function<void()> on_save;
    std::string ballast;
    void add(long bytes)
    {
        ++next_id;
        ballast.resize(ballast.size() + static_cast<std::size_t>(bytes));
    }
    void end(long) {}
    long sum() const { return next_id; }
    void serialize(auto& archive, unsigned)
    {
        long next = next_id;
        archive& next& ballast;
        if constexpr (loads<decltype(archive)>) {
            std::this_thread::sleep_for(
                std::chrono::milliseconds(50)); // Commands would overtake it.
            next_id = next;
            ++trials;
        } else if (on_save) {
            on_save();
        }
    }
};

TEST_CASE("correct states: a trial rewinds no static counter", "[durable][asio]")
{
    temporary_directory const directory;
    static_counter::next_id = 0;
    process<0> p(directory.path(), make<static_counter>);
    p.execute({GENERATE(1L, 5'000'000L)}); // A large state is encoded beside the loop.
    CHECK_THAT(p.snapshot(), Catch::Equals(""));
    static_counter::trials = 0;
    static_counter::on_save = [&p] { boost::asio::post(p.io, [&p] { p.start(1); }); };
    CHECK_THAT(p.snapshot(), Catch::Equals(""));
    static_counter::on_save = nullptr;
    CHECK(static_counter::next_id == 2);
    CHECK(static_counter::trials == 1);
}

TEST_CASE(
    "correct states: a checkpointer rewinds no counter, and keeps the log of a forgotten member",
    "[durable][asio]")
{
    temporary_directory const directory;
    boost::asio::io_context io;
    perdure::wal log(io, {.directory = directory / "log"});
    log.open();
    bool const forgets = GENERATE(false, true);
    make_state = forgets ? make<forgets_counter> : make<static_counter>;
    static_counter::next_id = static_counter::trials = 0;
    perdure::checkpointer<service<0>> checkpoints(log, directory / "snapshots");
    service<0> state;
    checkpoints.recover(state, [](perdure::position, std::span<std::byte const>) {});
    state.apply(1);
    error_code saved = perdure::errc::timed_out;
    checkpoints.async_save(state, 0, [&saved](error_code ec, auto const&) { saved = ec; });
    state.apply(2);
    io.run();
    CHECK(saved == (forgets ? error_code(perdure::errc::cannot_decode) : error_code()));
    CHECK(static_counter::next_id == (forgets ? 0 : 2));
    CHECK(static_counter::trials == (forgets ? 0 : 1));
}

} // namespace correct_states
