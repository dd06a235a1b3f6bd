// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "ledger.hpp"

#include <perdure/durable/durable.hpp>
#include <perdure/durable/rocksdb.hpp>
#include <perdure/durable/sqlite.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/world/loop_thread.hpp>

#include <boost/asio/use_future.hpp>

#include <array>
#include <cstdint>
#include <cstdlib>
#include <exception>
#include <future>
#include <iostream>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>

namespace test {
namespace {

using boost::asio::use_future;
using perdure::embedded_database;
using perdure::errc;

void require(bool holds, std::string const& otherwise)
{
    if (!holds)
        throw boost::system::system_error(perdure::detail::explained(errc::apply_threw, otherwise));
}

/// Each lane has rows and a count of them, so that a part of a command shows.
struct books {
    virtual ~books() = default;
    virtual embedded_database& store() = 0;
    virtual void add(std::string const& lane) = 0;
    virtual void reject() = 0;
    virtual long count(std::string const& lane) const = 0;
    virtual long rows_of(std::string const& lane) const = 0;
};

struct sqlite_books final : books, perdure::sqlite_state {
    sqlite_books()
        : sqlite_state({.schema = "CREATE TABLE counts (lane PRIMARY KEY, n NOT NULL); CREATE "
                                  "TABLE entries (lane, padding)",
                        .hash = perdure::sqlite_row_hash()})
    {
    }

    embedded_database& store() override { return database(); }
    void add(std::string const& lane) override
    {
        execute("INSERT INTO entries VALUES (?, zeroblob(500))", lane);
        execute("REPLACE INTO counts VALUES (?, ?)", lane, count(lane) + 1);
    }
    void reject() override { execute("UPDATE OR ROLLBACK counts SET n = NULL"); }
    long count(std::string const& lane) const override
    {
        return value<long>("SELECT n FROM counts WHERE lane = ?", lane).value_or(0);
    }
    long rows_of(std::string const& lane) const override
    {
        require(value<std::string>("PRAGMA integrity_check") == "ok", "the database is damaged");
        return *value<long>("SELECT count(*) FROM entries WHERE lane = ?", lane);
    }
};

struct rocksdb_books final : books, perdure::rocksdb_state {
    rocksdb_books() : rocksdb_state({}, {{"entries", {}}}) {}

    embedded_database& store() override { return database(); }
    void add(std::string const& lane) override
    {
        auto const next = std::to_string(count(lane) + 1);
        batch().Put(family("entries"), lane + '/' + next, std::string(500, 'x'));
        batch().Put(lane, next);
    }
    void reject() override { throw std::runtime_error("rejected"); }
    long count(std::string const& lane) const override
    {
        return std::stol(get(lane).value_or("0"));
    }
    long rows_of(std::string const& lane) const override
    {
        return std::ssize(range(lane + '/', lane + '0', SIZE_MAX, "entries"));
    }
};

/// It still syncs while the state opens, so that only the syncs before trims are missing.
struct without_sync final : embedded_database {
    explicit without_sync(embedded_database& d) : real(d) {}

    void open(perdure::detail::any_files const& files, std::string const& directory,
              bool is_new) override
    {
        real.open(files, directory, is_new);
    }
    void close() noexcept override { real.close(); }
    std::map<std::uint64_t, std::string> notes() override { return real.notes(); }
    void begin() override { real.begin(); }
    void begin_command() override
    {
        has_applied = true;
        real.begin_command();
    }
    void check_command() override { real.check_command(); }
    bool end_command(bool keep) override { return real.end_command(keep); }
    void put_note(std::uint64_t key, std::string_view bytes) override { real.put_note(key, bytes); }
    void erase_note(std::uint64_t key) override { real.erase_note(key); }
    void commit() override { real.commit(); }
    void sync() override
    {
        if (!has_applied)
            real.sync();
    }
    frozen_copy freeze() override { return real.freeze(); }

    embedded_database& real;
    bool has_applied = false;
};

struct entry {
    std::string lane;
    bool is_bad = false;
    std::string padding = std::string(500, 'x'); // So that the log is trimmed often.
    void serialize(auto& archive, unsigned) { archive& lane& is_bad& padding; }
};

/// One type for both databases, so that the engines' templates compile once.
class ledger {
public:
    static constexpr bool exactly_once = true;

    explicit ledger(ledger_settings const& settings)
    {
        if (settings.database == "sqlite")
            books_ = std::make_unique<sqlite_books>();
        else
            books_ = std::make_unique<rocksdb_books>();
        if (settings.skips_sync)
            planted_ = std::make_unique<without_sync>(books_->store());
    }

    embedded_database& database() { return planted_ ? *planted_ : books_->store(); }

    long apply(entry const& e)
    {
        books_->add(e.lane);
        if (e.is_bad)
            books_->reject();
        return books_->count(e.lane);
    }

    long audited(std::string const& lane) const
    {
        require(books_->count(lane) == books_->rows_of(lane), "a command has half its effect");
        return books_->count(lane);
    }

private:
    std::unique_ptr<books> books_;
    std::unique_ptr<embedded_database> planted_;
};

/// Waits for `first`, and starts the call again while its outcome is unknown.
long settled(std::future<long> first, std::function<std::future<long>()> const& start)
{
    for (;; first = start())
        try {
            return first.get();
        } catch (boost::system::system_error const& e) {
            if (e.code() != errc::timed_out && e.code() != errc::unavailable)
                throw;
        }
}

[[noreturn]] void work(auto& state, ledger_settings const& settings,
                       std::function<void(long)> const& acknowledge)
{
    constexpr unsigned lanes = 4;
    auto const lane = [&](unsigned i) { return std::to_string(10 * settings.self + i); };
    state.async_open(use_future).get();
    for (unsigned i = 0; i != lanes; ++i) {
        auto const audit = [&] { return state.async_query(&ledger::audited, lane(i))(use_future); };
        auto const count = settled(audit(), audit);
        require(count == settings.acknowledged || count == settings.acknowledged + 1,
                std::to_string(count) + " rows after round " +
                    std::to_string(settings.acknowledged));
    }
    // The last round runs again, so its keys must have survived.
    for (auto round = (std::max)(settings.acknowledged, 1L);; ++round) {
        auto const start = [&](unsigned i) {
            return state.async_execute_once(lane(i) + '-' + std::to_string(round), entry{lane(i)},
                                            use_future);
        };
        std::array<std::future<long>, lanes> results;
        for (unsigned i = 0; i != lanes; ++i)
            results[i] = start(i);
        if (round % 3 == 0)
            state.async_execute(entry{lane(0), true}, use_future).wait();
        for (unsigned i = 0; i != lanes; ++i) {
            auto const count = settled(std::move(results[i]), [&] { return start(i); });
            require(count == round,
                    std::to_string(count) + " rows in round " + std::to_string(round));
        }
        acknowledge(round);
    }
}

template <class Kept>
std::string run_on(auto const& options, ledger_settings const& settings,
                   std::function<void(long)> const& acknowledge)
{
    perdure::loop_thread loop;
    Kept state(loop.get_executor(), options, [&](perdure::state_use) { return ledger(settings); });
    try {
        work(state, settings, acknowledge);
    } catch (std::exception const& e) {
        std::string failure = e.what();
        loop.join();
        return failure;
    }
}

} // namespace

std::string run_ledger(ledger_settings const& settings,
                       std::function<void(long)> const& acknowledge)
{
    perdure::replicated_options options{.directory = settings.directory, .self = settings.self};
    auto& storage = options.storage;
    storage.directory = settings.directory;
    storage.snapshot_every_bytes = 20'000;
    storage.log.segment_bytes = 32'768;
    storage.on_event = [](perdure::durable_event const& e) {
        if (e.kind != perdure::durable_event_kind::command_threw)
            std::cerr << e << '\n';
        if (e.kind == perdure::durable_event_kind::differs)
            std::abort();
    };
    if (settings.addresses.empty())
        return run_on<perdure::durable<ledger, entry>>(storage, settings, acknowledge);
    options.consensus.bytes_kept = 20'000; // So that a member that was down needs a copy.
    perdure::member_id id = 0;
    for (auto const& address : settings.addresses)
        options.members.push_back({++id, address});
    return run_on<perdure::replicated<ledger, entry>>(options, settings, acknowledge);
}

} // namespace test
