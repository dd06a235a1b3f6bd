// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The calls of docs/wal.md and docs/outbox.md, and those of the checkpointer.

#include "io.hpp"
#include "table.hpp"
#include <perdure/bytes/crc32c.hpp>
#include <perdure/durable/checkpointer.hpp>
#include <perdure/durable/typed_record.hpp>
#include <perdure/wal.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace calls {
namespace {

using perdure::durability;
using perdure::position;
using record = std::span<std::byte const>;

struct invoice {
    std::uint64_t number = 0;
    std::string text;
    void serialize(auto& archive, unsigned) { archive& number& text; }
};

void append_rows(table& t, std::size_t size)
{
    folder const in;
    loop l;
    perdure::wal log(l.io, {.directory = in / "log"});
    log.open();
    std::vector<std::byte> const bytes(size, std::byte{0x5a});
    std::vector<std::byte> room(size);
    std::vector<record> const thirds(3, record(bytes).first(size / 3));

    // The floor overwrites synced blocks, so its syncs need no journal.
    bare_file const file(in / "bare");
    std::size_t const slots = 64;
    std::size_t turn = 0;
    auto const write = [&] {
        file.write(bytes, turn++ % slots * size);
        return perdure::crc32c(bytes);
    };
    for (std::size_t i = 0; i != slots; ++i)
        write();
    work const sync = [&] {
        auto const sum = write();
        file.sync();
        return sum;
    };
    auto const* const syncing = "checksum, write, sync";

    t.row(
        "`async_append`", [&] { l.wait(log.async_append(bytes)); }, syncing, sync);
    t.row(
        "`append`", [&] { return log.append(bytes); }, syncing, sync);
    t.row(
        "`async_append_group` of three", [&] { l.wait(log.async_append_group(thirds)); }, syncing,
        sync);
    t.row(
        "`async_append_group_at`",
        [&] { l.wait(log.async_append_group_at(log.next_position(), thirds)); }, syncing, sync);
    t.row(
        "`append_group`", [&] { return log.append_group(thirds); }, syncing, sync);
    t.row(
        "`append` with `os`, `async_wait_durable`",
        [&] { l.wait(log.async_wait_durable(log.append(bytes, durability::os))); }, syncing, sync);
    t.row(
        "`append` with `os`, `wait_durable`",
        [&] {
            perdure::error_code ec;
            log.wait_durable(log.append(bytes, durability::os), ec);
            expect(!ec, "a durable record");
        },
        syncing, sync);
    t.row(
        "`async_append` with `os`", [&] { l.wait(log.async_append(bytes, durability::os)); },
        "checksum, write", write);
    t.row(
        "`async_append` with `memory`",
        [&] { l.wait(log.async_append(bytes, durability::memory)); }, "checksum, copy",
        [&] {
            std::ranges::copy(bytes, room.begin());
            return perdure::crc32c(room);
        });
    l.wait(log.async_close());

    invoice bill{4711, std::string(size - 20, 'x')};
    auto const encoded = perdure::to_record(bill);
    work const copy = [&] { return bill; };
    t.row(
        "`to_record`", [&] { return perdure::to_record(bill); }, "copy the value", copy);
    t.row(
        "`from_record`", [&] { return perdure::from_record<invoice>(encoded); }, "copy the value",
        copy);
}

struct tally {
    std::uint64_t bytes = 0;
    void serialize(auto& archive, unsigned) { archive& bytes; }
};

void log_rows(table& t, std::size_t count)
{
    folder const in;
    loop l;
    std::vector<std::byte> const all(count * 333, std::byte{0x5a});
    auto const one = record(all).first(333);
    std::optional<perdure::wal> log;
    auto const renew = [&] {
        log.reset();
        log.emplace(l.io, perdure::wal_options{.directory = in / "log"});
    };
    auto const open_empty = [&] {
        log.reset();
        std::filesystem::remove_all(in / "log");
        renew();
        log->open();
    };
    auto const fill = [&] {
        std::vector<record> const ten(10, one);
        for (std::size_t i = 0; i != count / 10; ++i)
            log->append_group(ten, durability::os);
        l.wait(log->async_wait_durable(log->next_position() - 1));
        replace_file(in, all);
    };
    auto const refill = [&] {
        open_empty();
        fill();
    };
    refill();

    tally seen;
    auto const add = [&](position, record r) { seen.bytes += r.size(); };
    auto const saw_all = [&] {
        expect(seen.bytes == all.size(), "all records");
        seen = {};
    };
    auto const read_all = [&](auto& reader) {
        while (reader.next_position() <= count) {
            l.wait(reader.async_next());
            reader.visit(add);
        }
        saw_all();
    };
    auto const* const reading = "read and checksum the records";
    auto const read = [&] {
        std::uint32_t sum = 0;
        bare_file(in / "bare").read([&](record r) { sum = perdure::crc32c(r, sum); });
        return sum;
    };
    auto const* const marking = "open, write and sync a small file";
    auto const mark = [&] {
        bare_file const file(in / "mark");
        file.write(one);
        file.sync();
    };

    t.row(
        "`replay`",
        [&] {
            log->replay(add);
            saw_all();
        },
        reading, read);
    t.row(
        "`async_replay`",
        [&] {
            l.wait(log->async_replay(1, add));
            saw_all();
        },
        reading, read);
    t.row(
        "`replay_backward`",
        [&] {
            perdure::error_code ec;
            log->replay_backward(count, add, ec);
            saw_all();
        },
        reading, read);
    t.row(
        "a new `log_follower` reads all",
        [&] {
            perdure::log_follower reader(*log, 1, "audit");
            read_all(reader);
        },
        reading, read);
    t.row(
        "a new `log_tailer` reads all",
        [&] {
            perdure::log_tailer reader(l.io, {.directory = in / "log", .from = 1});
            read_all(reader);
        },
        reading, read);
    t.row(
        "`async_pass` of a `log_scrubber`, unthrottled; it skips the newest file",
        [&] {
            perdure::log_scrubber scrubber(*log, {.bytes_per_second = std::uint64_t{1} << 50});
            l.wait(scrubber.async_pass());
        },
        reading, read);
    std::map<position, std::string> holds{{1, "billing"}};
    t.row(
        "`hold`, and its end",
        [&] {
            perdure::error_code ec;
            return log->hold(1, "audit", ec);
        },
        "insert and erase in a map",
        [&] { return holds.erase(holds.emplace(count, "audit").first); });
    {
        perdure::log_consumer_options const billing{.directory = in / "log", .name = "billing"};
        t.row(
            "a new `log_consumer` opens, reads all, and is destroyed",
            [&] {
                perdure::log_consumer reader(l.io, billing);
                l.wait(reader.async_open());
                read_all(reader);
            },
            reading, read);
        perdure::log_consumer reader(l.io, billing);
        l.wait(reader.async_open());
        read_all(reader);
        auto const next = [&] {
            log->append(one);
            l.wait(reader.async_next());
        };
        t.row("`async_commit`", {[&] { l.wait(reader.async_commit()); }, next}, marking, mark);
        t.row(
            "`resume_at`, `async_next`",
            [&] {
                reader.resume_at(log->next_position() - 1);
                l.wait(reader.async_next());
            },
            "open and read a small file", [&] { bare_file(in / "mark").read([](record) {}); });
        t.row(
            "`to_string` of a place, `parse_reader_place`",
            [&] { return perdure::parse_reader_place(to_string(reader.place())); },
            "print and parse a number",
            [&] { return std::stoull(std::to_string(count * 0x9e3779b97f4a7c15)); });
        t.row(
            "`consumers`", [&] { return log->consumers(); }, "copy a map", [&] { return holds; });
    }

    refill();
    t.row("`async_open` after a crash",
          {[&] { l.wait(log->async_open()); },
           [&] {
               log->append(one);
               renew();
           }},
          "read and checksum the records, sync a small file", [&] {
              mark();
              return read();
          });
    auto const close = [&] { l.wait(log->async_close()); };
    t.row("`async_open` after a close",
          {[&] { l.wait(log->async_open()); },
           [&] {
               close();
               renew();
           }},
          marking, mark);
    t.row("`open` after a close",
          {[&] { return log->open(); },
           [&] {
               close();
               renew();
           }},
          marking, mark);
    t.row("`async_close`",
          {close,
           [&] {
               renew();
               log->open();
               log->append(one);
           }},
          marking, mark);
    auto const* const cutting = "cut a file in half, sync";
    work const cut(
        [&] {
            bare_file const file(in / "bare");
            file.cut(all.size() / 2);
            file.sync();
        },
        [&] { replace_file(in, all); });
    t.row("`async_trim` of half", {[&] { l.wait(log->async_trim(count / 2)); }, refill}, cutting,
          cut);
    t.row("`async_truncate` of half", {[&] { l.wait(log->async_truncate(count / 2)); }, refill},
          cutting, cut);

    refill();
    std::optional<perdure::checkpointer<tally>> checkpoints;
    t.row("`recover` of a `checkpointer`",
          {[&] {
               checkpoints->recover(seen, add);
               saw_all();
           },
           [&] { checkpoints.emplace(*log, in / "checkpoints"); }},
          reading, read);
    t.row("`async_save` of a `checkpointer` with one counter",
          {[&] { l.wait(checkpoints->async_save(seen, log->next_position() - 1)); },
           [&] { log->append(one); }},
          "write and sync a small file, rename, sync the folder", [&] { replace_file(in, one); });
}

} // namespace

void time_wal(table& t)
{
    t.section("Log: appending, one call at a time", timed_by::wall_clock, "bytes", 72, 300'000,
              append_rows);
    t.section("Log: reading and recovering records of 333 bytes", timed_by::wall_clock, "records",
              50, 40'000, log_rows);
}

} // namespace calls
