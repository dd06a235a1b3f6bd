// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The row of a group in SQLite: docs/databases.md. SQLite makes its own system calls, so the members
// are ordinary programs in the simulator.

#include "month/group.hpp"
#include <perdure/durable/sqlite.hpp>
#include <perdure/simulation/disk_files.hpp>

#include <boost/asio/io_context.hpp>

#include <cstddef>
#include <map>
#include <string>
#include <tuple>

namespace month::sqlite {

/// It has the commands and queries of `counters`.
struct counter_table : perdure::sqlite_state {
    static constexpr auto schema = R"(
        CREATE TABLE counters (key INTEGER PRIMARY KEY, value INTEGER);
        CREATE TABLE ballast (key INTEGER PRIMARY KEY, bytes BLOB))";

    counter_table() : sqlite_state({.schema = schema, .hash = perdure::sqlite_row_hash()}) {}

    long apply(std::string const& command)
    {
        if (command.starts_with("ALTER")) {
            execute_script(command);
            return 0;
        }
        long const key = static_cast<unsigned char>(command.at(0));
        execute("INSERT OR IGNORE INTO ballast VALUES (?, randomblob(?))", key,
                4000L * command.at(1));
        execute("INSERT INTO counters (key, value) VALUES (?, 1) "
                "ON CONFLICT (key) DO UPDATE SET value = value + 1",
                key);
        return value<long>("SELECT value FROM counters WHERE key = ?", key).value();
    }
    counts all() const
    {
        counts found(keys_max);
        for (auto const& [key, count] : rows<long, long>("SELECT key, value FROM counters"))
            found.at(static_cast<std::size_t>(key)) = count;
        return found;
    }
    static constexpr std::tuple queries{&counter_table::all};
};

class in_database : public group_recipe {
public:
    using group_recipe::group_recipe;

    /// A migration, and its reversal. The row `group` replaces programs.
    void deploy() override
    {
        execute("ALTER TABLE counters ADD COLUMN note TEXT DEFAULT 'none'");
        machines_.run_for(2s);
        execute("ALTER TABLE counters DROP COLUMN note");
    }
    unsigned leader() override { return mail_[1].leader; }
    void adjust(usage& used) override
    {
        if (cell_.given.event == routine::kill || cell_.given.event == routine::restart)
            used.memory = 0; // The simulator cannot free the heap of a program that has ended.
        // SQLite's log keeps the largest size that it ever had, and that size varies with kills.
        // So that log counts only beyond the writes of about three days.
        if (cell_.given.event == routine::kill)
            for (auto const id : ids)
                used.disk -= std::min<std::uint64_t>(sqlite_log_bytes(id), 3'000'000);
    }

private:
    /// A program has its own global variables, so the test never calls into it.
    struct mailbox {
        bool can_stop = false, should_close = false;
        member_id leader = 0;
        std::string problems{};
    };

    std::uint64_t sqlite_log_bytes(member_id id) const
    {
        error_code ec;
        perdure::simulation::disk_files files(machines_.disk(name(id)));
        for (auto const& file : files.list("state/database", ec))
            if (file.name == "state.sqlite-wal")
                return file.size;
        return 0;
    }
    void serve(member_id id, mailbox& mail) const
    {
        boost::asio::io_context io;
        perdure::replicated<counter_table, std::string> member(io, options_of(id));
        member.async_open(when_open([] {}));
        for (mail = {}; !mail.should_close; io.run_for(100ms)) {
            mail.can_stop = can_spare_any(member.status());
            mail.leader = member.status().leader;
            mail.problems = describe(member.problems());
        }
        mail = {};
        member.async_close([&](error_code) { io.stop(); });
        io.run();
    }
    void add_member(member_id id) override
    {
        machines_.add_program(name(id), [this, id] { serve(id, mail_[id]); });
    }
    bool can_stop(member_id id) override { return mail_[id].can_stop; }
    std::string problems_of(member_id id) override { return mail_[id].problems; }
    void close(member_id id) override
    {
        mail_[id].should_close = true;
        cell_.await("a member's exit", [&] { return !machines_.is_up(name(id)); });
    }

    std::map<member_id, mailbox> mail_;
};

bool const has_row =
    add_row({.name = "sqlite",
             .make = make<in_database>,
             .day = 10s,
             .hour = 1min,
             .minute = 200ms,
             .snapshots_min = 6,
             // Members also keep hashes of their rows, in a vector that doubles up to 1 MiB.
             .cached_per_call = digest_bytes + 3 * 54,
             .volume_cycles = 128, // The pages of SQLite and its own log are not scaled.
             .noise_cycles = 8,    // That log keeps the largest size that it ever had.
             .cause = "member_unreachable",
             .has_group = true,
             .serves_in_outage = true,
             .hides_faults = true,
             .left_out = {{"tight_volume",
                           "the row `group` covers it, and SQLite's own log is not scaled"}}});

} // namespace month::sqlite
