// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// perdure-inspect: looks at logs and snapshot stores on disk, copies them, and mends them.

#include "arguments.hpp"
#include "consumers.hpp"
#include "copying.hpp"
#include "damaged_tail.hpp"
#include "from_s3.hpp"
#include "merging.hpp"
#include "output.hpp"
#include "shared_log.hpp"
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/durable/detail/commands/skip_record.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/repair/repair.hpp>
#include <perdure/replicated/detail/consensus/lone_member.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/closed_log_copy.hpp>
#include <perdure/wal/detail/read/log_tail.hpp>
#include <perdure/wal/detail/recover/second_directory.hpp>

#include <boost/algorithm/hex.hpp>
#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <chrono>
#include <deque>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <sstream>
#include <stdexcept>
#include <thread>

namespace {

using namespace inspect;
using perdure::position_range;
using perdure::recovery_mode;
using perdure::recovery_outcome;

enum exit_code { clean = 0, torn_tail = 1, corruption = 2, input_output = 3, wrong_usage = 64 };

/// Ends the command.
struct failure {
    int code;
};

[[noreturn]] void fail(int code, auto const&... message)
{
    say(message...);
    throw failure{code};
}

class inspector {
public:
    explicit inspector(arguments a) : args_(std::move(a)), out_(args_.json) {}

    int run()
    {
        auto const& c = args_.command;
        bool const two =
            c == "backup" || c == "restore" || c == "convert" || c == "compare" || c == "merge";
        if (args_.paths.size() != (two ? 2u : 1u))
            throw bad_usage{c + " takes " +
                            (c == "compare" ? "two files"
                             : two          ? "two directories"
                                            : "one directory")};
        if (c == "compare")
            return compare();
        bool const from_s3 = args_.paths[0].starts_with("s3://");
        for (auto& path : args_.paths)
            if (!from_s3 || &path != &args_.paths[0])
                path = named_path(path);
        if (from_s3) {
            if (c != "restore")
                throw bad_usage{c + " works on directories; restore makes one of a backup in S3"};
            if (args_.mode)
                throw bad_usage{"--mode is for logs on disk, not for a backup in S3"};
            std::vector<std::string> losses;
            auto const ec = restore_from_s3(args_, last_wanted(), out_, losses);
            for (auto const& loss : losses)
                say(loss);
            return ec ? failed(args_.paths[0], ec) : losses.empty() ? clean : corruption;
        }
        at_ = find(args_.paths[0]);
        if (c == "merge")
            return merge();
        if (c == "consumers" && at_.log) {
            log_consumers(*at_.log, out_).run(args_);
            return clean;
        }
        require_merged(args_.shared_log ? args_.shared_log : at_.log);
        if (args_.shared_log &&
            (!at_.binding || shared_log_id(log_directory(*args_.shared_log)) != at_.binding->log))
            throw bad_usage{args_.paths[0] + " is no member of a shared log in " +
                            *args_.shared_log};
        if (args_.shared_log)
            at_.log = args_.shared_log;
        else if (at_.binding)
            throw bad_usage{"the records of " + args_.paths[0] +
                            " are in a shared log. Work on the copy that "
                            "'backup DIR OUT --shared-log D' makes, which has its own log"};
        else if (at_.log && !is_for(" verify stat dump tail ", c) && shared_log_id(at_.open_log()))
            throw bad_usage{*at_.log +
                            " is a shared log, which its program repairs. Copy each member with "
                            "'backup DIR OUT --shared-log " +
                            *at_.log + "'"};
        if (!at_.log && !at_.snapshots && c == "verify")
            if (auto const node = find_node(args_.paths[0]);
                !node.copies.empty() || node.is_restoring)
                return verify_node(node);
        if (!at_.log && !at_.snapshots)
            fail(input_output, "there is neither a log nor a snapshot in ", args_.paths[0]);
        if (c == "verify")
            return verify();
        if (c == "stat")
            return stat();
        if (c == "backup")
            return copy({}, true);
        if (c == "restore")
            return restore();
        if (!at_.log)
            throw bad_usage{c + " is for logs, and there is none in " + args_.paths[0]};
        if (c == "dump")
            return dump();
        if (c == "tail")
            return tail();
        if (c == "convert")
            return convert();
        if (c == "repair")
            return repair();
        if (c == "cut")
            return cut();
        return alone();
    }

private:
    // Finds the parts of a directory, or says why this tool cannot read all of them.
    static places find(std::string const& directory)
    {
        error_code ec;
        auto found = find_places(directory, ec);
        if (ec)
            fail(input_output, directory, ": ", ec.message());
        if (is_unfinished(directory))
            fail(input_output, directory, " is an unfinished copy; make it again");
        return found;
    }

    static void require_merged(std::optional<std::string> const& log)
    {
        if (files fs; log && perdure::detail::is_unmerged(fs, *log, packing()))
            fail(input_output, *log, ": ", perdure::detail::merge_advice);
    }

    int merge()
    {
        if (!at_.log || at_.binding)
            throw bad_usage{args_.paths[0] + " has no log of its own; name the log's directory"};
        if (args_.mode && args_.mode != recovery_mode::salvage)
            throw bad_usage{"merge has no other mode than salvage"};
        auto const merged = log_merger(*at_.log, args_.paths[1]).run(args_.mode.has_value());
        out_.item("merge", {{"done", merged.what}, {"segments", merged.segments}});
        return clean;
    }

    // Two files of perdure::rehearse: each line has a position, and what the command or the state came to.
    int compare()
    {
        std::ifstream files[2];
        for (int i : {0, 1}) {
            files[i].open(args_.paths[i]);
            if (!files[i] || files[i].peek() < '0' || files[i].peek() > '9')
                fail(input_output, args_.paths[i],
                     " is no file that perdure::rehearse has written");
        }
        std::string a, b;
        auto const next = [&](std::ifstream& file, std::string& line) {
            bool const there = bool(std::getline(file, line));
            line.erase(line.find_last_not_of(" \t\r") + 1); // Other systems end lines otherwise.
            return there;
        };
        // What follows the position.
        auto const about = [](std::string const& line) { return line.substr(line.find(' ') + 1); };
        std::uint64_t commands = 0, state = 0;
        while (true) {
            bool const more = next(files[0], a), also = next(files[1], b);
            if (!more && !also)
                break;
            if (a == b && more == also) {
                commands += !about(a).starts_with("state ") && !about(a).starts_with("workflow ");
                continue;
            }
            auto const at = std::strtoull((more ? a : b).c_str(), nullptr, 10);
            // A state that differs may have another type; results that differ say more.
            if (more && also && about(a).starts_with("state ") && about(b).starts_with("state ")) {
                state = state ? state : at;
                continue;
            }
            out_.item("compare", {{"differs_at", std::uint64_t(at)},
                                  {"first", more ? a : "ends before"},
                                  {"second", also ? b : "ends before"}});
            return torn_tail;
        }
        if (state != 0)
            out_.item("compare",
                      {{"state_differs_after", state},
                       {"note", "all results are equal; the state's type may have changed"}});
        else
            out_.item("compare", {{"equal_commands", commands}});
        return state != 0 ? torn_tail : clean;
    }

    recovery_mode mode() const { return args_.mode.value_or(recovery_mode::tail); }
    // The last record that a command is to keep.
    position last_wanted() const
    {
        constexpr auto all = perdure::wal_format::position_limit;
        return std::min<position>(args_.number("--position", all), all);
    }

    static int failed(std::string const& where, error_code const& ec)
    {
        say(where, ": ", ec.message());
        return code_of(ec);
    }
    static void check(error_code const& ec, std::string const& where)
    {
        if (ec)
            throw failure{failed(where, ec)};
    }
    // That this tool has no key or is too old says nothing against what is stored.
    static int code_of(error_code const& ec)
    {
        return ec == perdure::condition::corruption ? corruption : input_output;
    }
    // Of two exit codes: what is known to be lost counts more than what cannot be judged.
    static int worse(int a, int b)
    {
        return a == corruption || b == corruption ? int{corruption} : std::max(a, b);
    }

    // What a log's judgement means for the caller.
    int code_of(perdure::detail::recovered_log const& log)
    {
        if (log.error)
            return code_of(log.error);
        switch (log.report.outcome) {
        case recovery_outcome::torn_tail:
            return torn_tail;
        case recovery_outcome::damaged:
        case recovery_outcome::refused:
            return corruption;
        default:
            return clean;
        }
    }

    // Reports lost newest segments, unless the log has all records up to `wanted`.
    int check_end(perdure::detail::recovered_log const& log,
                  position wanted = perdure::wal_format::position_limit)
    {
        if (wanted <= log.last || !at_.lacks_end(log))
            return clean;
        say("the manifest says that record ", at_.identity->end.durable, " was durable, but ",
            *at_.log, " ends at ", log.last,
            "; restore a backup, or give up the lost commands with 'cut --position ", log.last,
            "'");
        return corruption;
    }

    // A durable state skips no commands, so a snapshot must lie after the last gap in its log.
    int check_gaps(perdure::detail::recovered_log const& log,
                   std::vector<position_range> const& gaps)
    {
        if (gaps.empty() || !at_.state || !at_.identity || at_.identity->log != log.log ||
            at_.identity->of != manifest::kind::alone)
            return clean;
        error_code no_store;
        position next = 1;
        for (auto const& s : check_snapshots(at_.state->snapshots(), no_store))
            next = s.error ? next : std::max<position>(next, s.info.position);
        auto const gap = std::ranges::lower_bound(gaps, next, {}, &position_range::last);
        if (no_store || gap == gaps.end())
            return clean;
        say("neither the log nor a snapshot has the commands ", to_string(*gap),
            ", and a durable state skips none; use another copy, or ",
            "give up all later commands too with 'restore ", at_.state->root(),
            " OUT --mode salvage --position ", std::max(gap->first, next) - 1, "'");
        return corruption;
    }

    void print(std::string const& kind, perdure::detail::recovered_log const& log)
    {
        auto const& r = log.report;
        std::string lost;
        for (auto const& range : r.lost)
            lost += (lost.empty() ? "" : ", ") + to_string(range);
        std::vector<field> f{
            {"outcome", to_string(r.outcome)}, {"mode", to_string(r.mode)},
            {"segments", r.segments},          {"first", r.recovered.first},
            {"last", r.recovered.last},        {"durable", r.durable},
            {"bytes_lost", r.bytes_lost},      {"positions_lost", r.positions_lost()}};
        if (!lost.empty())
            f.emplace_back("lost", lost);
        if (r.reason != perdure::wal_damage::none) {
            f.emplace_back("reason", to_string(r.reason));
            f.emplace_back("proof", to_string(r.proof));
            f.emplace_back("segment", r.segment);
            f.emplace_back("offset", r.offset);
        }
        if (log.error)
            f.emplace_back("error", log.error.message());
        if (!r.suggestion().empty())
            f.emplace_back("suggestion", r.suggestion());
        out_.item(kind, f);
    }

    int print_snapshots(std::string const& directory, std::vector<found_snapshot> const& all,
                        error_code const& ec)
    {
        if (ec)
            return failed(directory, ec);
        int result = clean;
        for (auto const& s : all) {
            out_.row("snapshot", {{"id", s.info.id},
                                  {"position", s.info.position},
                                  {"bytes", s.bytes},
                                  {"raw_bytes", s.info.raw_size},
                                  {"name", s.name},
                                  {"key", s.key.empty() ? "none" : s.key},
                                  {"state", s.error ? s.error.message() : "intact"}});
            if (s.error)
                result = worse(result, failed(directory + '/' + s.name, s.error));
        }
        return result;
    }

    // A log must reach back to a snapshot that it belongs to.
    int check_together(snapshot_range log, perdure::wal_format::log_id const& id,
                       std::vector<found_snapshot> const& all)
    {
        for (auto const& s : all)
            if (auto const of = s.info.log_id;
                !s.error && of != perdure::hash128() && (of.high != id.high || of.low != id.low)) {
                say(s.name, " belongs to another log");
                return corruption;
            }
        if (stands_within(log, all) || (all.empty() && perdure::detail::reaches_end(1, log)))
            return clean;
        say("no intact snapshot stands within the log, which begins at ", log.first);
        return corruption;
    }

    int print_manifest(perdure::wal_format::log_id const& log)
    {
        if (!at_.state || at_.log == args_.paths[0] ||
            !exists(at_.state->path(state_directory::manifest_name)))
            return clean;
        auto const& m = at_.identity;
        if (!m) {
            out_.item("manifest", {{"state", "damaged; the next opening writes a new one"}});
            return corruption;
        }
        // A log without segments has no id.
        bool const lost = at_.log && log == perdure::wal_format::log_id();
        out_.item("manifest",
                  {{"state", m->log == log ? "intact"
                             : lost        ? "its log is missing"
                                           : "of another log"},
                   {"of", m->of == manifest::kind::member ? "a group member" : "a durable state"},
                   {"type", m->type},
                   {"marks", m->history.size()}});
        return lost ? corruption : clean;
    }

    // A program may keep a part elsewhere, so its absence proves no loss.
    int check_parts(perdure::detail::recovered_log const& log)
    {
        if (!at_.state || !at_.identity || at_.log == args_.paths[0])
            return clean;
        bool const needs_snapshot =
            at_.identity->of == manifest::kind::alone && !log.error && log.front > 1;
        if (at_.log && (at_.snapshots || !needs_snapshot))
            return clean;
        say("the state needs ", (at_.log ? at_.state->snapshots() : at_.state->log()),
            ", which is missing; mount it. If the program keeps it elsewhere, verify each "
            "part by itself");
        return input_output;
    }

    int verify()
    {
        std::optional<log_extent> entries;
        snapshot_range extent;
        int result = clean;
        perdure::detail::recovered_log log;
        std::vector<position_range> gaps;
        std::vector<found_snapshot> all;
        error_code ec;
        // A log and snapshots in use are read one after the other: if they do not fit, it may be because of what was
        // saved and trimmed in between, and then they are others now.
        for (int attempt = 1;; ++attempt) {
            auto const before = position_range{log.front, log.last};
            if (at_.log) {
                auto source = at_.open_log();
                log = judge_log(source, mode(), &gaps);
                if (!log.error && (at_.snapshots || at_.log != args_.paths[0]))
                    entries = entries_of(at_, log.log, source, mode());
            }
            if (at_.snapshots)
                all = check_snapshots(*at_.snapshots, ec);
            auto const now = position_range{log.front, log.last};
            extent = extent_of(now, entries);
            if (!at_.log || !at_.snapshots || ec || log.error || stands_within(extent, all) ||
                (attempt != 1 && now == before) || attempt == attempts_max)
                break;
        }
        if (at_.log) {
            print("log", log);
            result = worse(code_of(log), check_end(log));
            result = worse(result, check_gaps(log, gaps));
        }
        if (at_.snapshots)
            result = worse(result, print_snapshots(*at_.snapshots, all, ec));
        // A durable state may keep its snapshots elsewhere, but a member does not.
        if (at_.log && (at_.snapshots || entries) && result <= torn_tail)
            result = worse(result, check_together(extent, log.log, all));
        result = worse(result, check_parts(log));
        return at_.log && !log.error ? worse(result, print_manifest(log.log)) : result;
    }

    int verify_part(std::string const& directory) const
    try {
        auto same = args_;
        same.paths = {directory};
        return inspector(std::move(same)).run();
    } catch (failure const& f) {
        return f.code;
    }

    // The shared log is read between the copies' bindings and their snapshots, so the parts of a
    // running node fit together too.
    int verify_node(node_places const& node)
    {
        if (node.is_restoring)
            fail(input_output, args_.paths[0], " is an unfinished restore; make it again");
        int result = clean;
        std::map<std::string, places> bound;
        std::set<std::uint64_t> wanted;
        for (auto const& copy : node.copies)
        {
            error_code ec; // verify_part() reports it.
            if (auto at = find_places(copy, ec); !ec && at.binding) {
                wanted.insert(at.binding->stream);
                bound[copy] = std::move(at);
            }
        }
        copied_log log;
        std::map<std::uint64_t, found_stream> streams;
        if (node.shared_log) {
            out_.item("part", {{"directory", *node.shared_log}});
            result = verify_part(*node.shared_log);
            for (int attempt = 0; attempt == 0 || (is_gone(log.error) && attempt != attempts_max);
                 ++attempt)
                streams = read_streams(*node.shared_log, wanted, mode(), log);
            if (log.error)
                result = worse(result, failed(*node.shared_log, log.error));
        }
        for (auto const& copy : node.copies) {
            out_.item("part", {{"directory", copy}});
            auto const at = bound.find(copy);
            int const verdict = at == bound.end() ? verify_part(copy)
                                                  : verify_bound(copy, at->second, log, streams);
            if (verdict == clean || !exists(copy)) // It may have moved to another node.
                continue;
            say("the fault is in ", copy);
            result = worse(result, verdict);
        }
        return result;
    }

    // A copy whose records are in the shared log.
    int verify_bound(std::string const& copy, places const& at, copied_log const& log,
                     std::map<std::uint64_t, found_stream>& streams)
    {
        error_code ec;
        auto const all =
            at.snapshots ? check_snapshots(*at.snapshots, ec) : std::vector<found_snapshot>();
        int result = print_snapshots(copy + "/snapshots", all, ec);
        if (!at.identity && exists(at.state->path(state_directory::manifest_name))) {
            say("the manifest is damaged; the next opening writes a new one");
            result = corruption;
        }
        if (log.error)
            return result;
        auto stream = streams.extract(at.binding->stream);
        if (!stream || at.binding->log != log.source.log) {
            say("the node's shared log lacks the records of ", copy);
            return corruption;
        }
        auto const entries = entries_of(std::move(stream.mapped()));
        if (!entries || result != clean)
            return result;
        return check_together(extent_of({}, entries), at.identity ? at.identity->log : log.source.log, all);
    }

    int stat()
    {
        int result = clean;
        if (at_.log) {
            auto source = at_.open_log();
            auto const log = judge_log(source, mode());
            std::uint64_t bytes = 0;
            for (auto const& s : source.segments()) {
                bytes += s.size;
                perdure::detail::chain_segment found;
                for (auto const& c : log.chain)
                    if (c.header.sequence == s.sequence)
                        found = c;
                bool const part = found.header.sequence != 0;
                out_.row("segment",
                         {{"sequence", s.sequence},
                          {"bytes", s.size},
                          {"used", found.used_bytes},
                          {"first", found.positions.first},
                          {"last", found.positions.last},
                          {"state", part ? "in the log" : "rewritten, next or not believed"}});
            }
            out_.item("log", {{"outcome", to_string(log.report.outcome)},
                              {"first", log.front},
                              {"last", log.last},
                              {"bytes", bytes},
                              {"id", id_text(log.log)}});
            if (log.error)
                failed(*at_.log, log.error);
            result = worse(code_of(log), check_end(log));
        }
        if (at_.snapshots) {
            error_code ec;
            auto const all = check_snapshots(*at_.snapshots, ec);
            result = worse(result, print_snapshots(*at_.snapshots, all, ec));
        }
        return result;
    }
    static std::string id_text(perdure::wal_format::log_id const& id)
    {
        std::ostringstream out;
        out << std::hex << std::setfill('0') << std::setw(16) << id.high << std::setw(16) << id.low;
        return std::move(out).str();
    }

    void print_record(position p, std::string_view text, std::uint64_t ms)
    {
        bool printable = !args_.hex;
        for (char const c : text)
            printable = printable && static_cast<unsigned char>(c) >= 0x20 && c != 0x7f;
        out_.row("record", {{"position", p},
                            {"written_ms", ms},
                            {"size", text.size()},
                            {printable ? "text" : "hex",
                             printable ? std::string(text)
                                       : boost::algorithm::hex_lower(std::string(text))}});
    }

    int dump()
    {
        auto source = at_.open_log();
        auto const from = args_.number("--from", 0), to = args_.number("--to", position(-1));
        auto const log = read_log(
            source, mode(),
            [&](position p, std::span<std::byte const> b, std::uint64_t ms) {
                if (p >= from && p <= to)
                    print_record(p, perdure::as_text(b), ms);
            },
            [&](position_range lost) {
                out_.row("gap", {{"position", lost.first}, {"to", lost.last}, {"what", "lost"}});
            });
        if (log.error)
            print("log", log);
        return worse(code_of(log), check_end(log, to));
    }

    int tail()
    {
        auto const last = args_.number("--last", 10);
        std::uint64_t const longest = 1u << 30;
        std::chrono::seconds const time(std::min(args_.number("--seconds", longest), longest));
        std::deque<std::tuple<position, std::string, std::uint64_t>> kept;
        perdure::detail::recovered_log log;
        // A file may be trimmed meanwhile.
        for (int attempt = 0; attempt == 0 || (is_gone(log.error) && attempt != attempts_max);
             ++attempt) {
            kept.clear();
            auto source = at_.open_log();
            log = read_log(
                source, mode(),
                [&](position p, std::span<std::byte const> b, std::uint64_t ms) {
                    kept.emplace_back(p, std::string(perdure::as_text(b)), ms);
                    if (kept.size() > last)
                        kept.pop_front();
                },
                [](position_range) {});
        }
        for (auto const& [p, text, ms] : kept)
            print_record(p, text, ms);
        output::flush();
        if (check_end(log) != clean)
            return corruption;
        if (log.error)
            print("log", log);
        if (log.error || !args_.follow)
            return code_of(log);
        // The moving end of a log in use may look torn.
        return worse(code_of(log) == torn_tail ? int{clean} : code_of(log),
                     follow(log.last + 1, time));
    }

    // A log_tailer would show nothing of a log that is seldom synced.
    int follow(position from, std::chrono::seconds time)
    {
        using perdure::errc;
        using perdure::detail::log_tail;
        using clock = std::chrono::steady_clock;
        auto const tail_from = [&](position p) {
            return log_tail(*at_.log, packing(), {}, p, perdure::detail::tail_records::written);
        };
        auto tail = tail_from(from);
        files disk;
        auto const end = clock::now() + time;
        for (std::uint64_t looks = 0, failures = 0; clock::now() < end; ++looks) {
            error_code ec;
            auto const next = tail.next_position();
            bool const has_records = tail.advance(disk, looks % 5 == 0, ec);
            bool const is_out_of_range = ec == errc::position_out_of_range;
            if (ec == errc::log_truncated) {
                out_.row("gap",
                         {{"position", tail.cut_at() + 1}, {"to", next - 1}, {"what", "cut off"}});
                tail.resume_at(tail.cut_at() + 1);
            } else if (is_out_of_range && next < tail.first_position()) {
                out_.row(
                    "gap",
                    {{"position", next}, {"to", tail.first_position() - 1}, {"what", "trimmed"}});
                tail.resume_at(tail.first_position());
            } else if (ec) {
                // A writer may take back unsynced records, and give their positions to others.
                if (!is_out_of_range && ++failures == attempts_max)
                    return failed(*at_.log + ", position " + std::to_string(next), ec);
                tail = tail_from(next);
            } else {
                failures = 0;
            }
            tail.visit([&](position p, std::span<std::byte const> b, auto const& group) {
                print_record(p, perdure::as_text(b), group.seal.written_ms);
            });
            output::flush();
            if (!has_records)
                std::this_thread::sleep_for(std::chrono::milliseconds(200));
        }
        return clean;
    }

    int copy(copy_range range, bool with_snapshots)
    {
        error_code ec;
        bool const is_state = at_.log != args_.paths[0] && at_.snapshots != args_.paths[0];
        // The copy of a log alone has no member's directory for a note.
        range.ends_with_gap = !is_state && at_.log && lost_tail(at_, mode(), range.last);
        files fs;
        draft target(fs, args_.paths[1],
                     is_state  ? draft_layout::state
                     : at_.log ? draft_layout::log
                               : draft_layout::snapshots);
        target.check(ec);
        if (!ec && target.root() != args_.paths[1]) {
            if (at_.lies_in(target.root()))
                throw bad_usage{"the copy is built in " + target.root() +
                                ", which holds its source; give the copy another name"};
            std::filesystem::remove_all(target.root());
        }
        try {
            if (!ec)
                target.begin(ec);
            check(ec, args_.paths[1]);
            return fill(target, range, with_snapshots, is_state);
        } catch (failure const&) {
            target.discard();
            throw;
        }
    }
    int fill(draft& target, copy_range const& range, bool with_snapshots, bool is_state)
    {
        error_code ec;
        std::optional<snapshot_copy> snapshots;
        if (with_snapshots && at_.snapshots)
            snapshots.emplace(*at_.snapshots, target.snapshots());
        auto const c = copy_parts(range, at_.log ? target.log() : "", snapshots);
        // Only a later record proves that a copy has all records up to a time.
        int result = check_end(c.source, args_.time ? range.last + 1 : range.last);
        if (result != clean && (mode() == recovery_mode::tail || mode() == recovery_mode::strict))
            throw failure{result};
        if (is_state)
            copy_identity(*at_.state, state_directory(target.root()), c.source.log,
                          c.positions.last + 1, ec);
        if (!ec && is_state && at_.log && !at_.binding)
            note_lost_tail(at_, mode(), range.last, target.root(), ec);
        if (!ec && is_state && at_.log)
            copy_damaged_tail_note(*at_.state, state_directory(target.root()), ec);
        if (!ec && at_.log && !at_.binding)
            copy_consumers(*at_.log, target.log(), c, ec);
        check(ec, args_.paths[0]);
        if (at_.log) {
            out_.item("copy", {{"records", c.records},
                               {"first", c.positions.first},
                               {"last", c.positions.last},
                               {"written_ms", c.last_written_ms}});
            if (range.last != copy_range().last && c.positions.last < range.last)
                say("the log ends at ", c.positions.last);
            result = worse(result, code_of(c.source));
        }
        int verified = clean;
        if (snapshots) {
            auto const extent = extent_of(c.positions, c.entries);
            snapshots->finish(c.entries && range.last != copy_range().last ? c.entries->next
                                                                           : range.last + 1,
                              extent, ec);
            check(ec, snapshots->where());
            for (auto const& s : snapshots->copied())
                if (at_.identity && s.info.codec_version == perdure::detail::checkpoint_version) {
                    say("the copy would lack the state's database; use "
                        "perdure-ctl backup or a continuous backup");
                    check(perdure::errc::wrong_type, args_.paths[0]);
                }
            out_.item("snapshots", {{"copied", snapshots->copied().size()},
                                    {"left_out", snapshots->left_out()}});
            for (auto const& s : snapshots->damaged())
                result = worse(result, failed(*at_.snapshots + '/' + s.name, s.error));
            if (at_.log)
                verified = check_together(extent, c.source.log, snapshots->copied());
        }
        // The copy is judged as it stands on disk, before it gets its name.
        auto same = args_;
        same.mode.reset();
        same.paths = {target.root()};
        inspector judge(same);
        if (at_.log)
            judge.at_.log = target.log();
        if (snapshots)
            judge.at_.snapshots = target.snapshots();
        judge.at_.identity = at_.identity;
        if (verified == clean)
            verified = judge.verify();
        if (verified != clean) {
            say("the copy cannot be trusted and stays in ", target.root());
            return worse(verified, result);
        }
        // The copy is true to its source, but cannot open if the source could not.
        result = worse(result, check_parts(c.source));
        if (is_state && at_.log && args_.command == "backup" && result <= torn_tail)
            result = worse(result, check_gaps(c.source, c.gaps));
        target.publish(ec);
        if (state_directory const made(args_.paths[1]);
            !ec && is_state && !(at_.log && at_.snapshots))
            std::filesystem::remove(at_.log ? made.snapshots()
                                            : made.log()); // The source lacks it too.
        return ec ? failed(args_.paths[1], ec) : result;
    }
    // Snapshots first: the log then reaches back to them, unless it was trimmed meanwhile. In that case there are newer
    // snapshots, which may stand within the log as it was copied; else copying begins again.
    copied_log copy_parts(copy_range const& range, std::string const& to_log,
                          std::optional<snapshot_copy>& snapshots)
    {
        error_code ec;
        for (int attempt = 1;; ++attempt) {
            if (snapshots) {
                snapshots->add(range.last + 1, ec);
                check(ec, snapshots->where());
            }
            if (to_log.empty())
                return {};
            auto c =
                at_.binding
                    ? copy_stream(at_, std::filesystem::path(to_log).parent_path().string(), mode())
                    : copy_log(at_, to_log, range, mode());
            if (c.error)
                print("log", c.source);
            check(c.error, *at_.log);
            // A snapshot may stand right before the first record.
            auto const front = c.source.front;
            if (front > 1 && range.last + (snapshots ? 1 : 0) < front)
                fail(wrong_usage, *at_.log, " begins at record ", front,
                     ", and so has nothing up to ", range.last);
            auto const extent = extent_of(c.positions, c.entries);
            if (!snapshots || snapshots->within(extent))
                return c;
            auto const seen = snapshots->add(extent.next, ec);
            check(ec, snapshots->where());
            // Without a newer one it was not a trim, and check_together judges.
            if (seen == 0 || snapshots->within(extent))
                return c;
            if (attempt == attempts_max)
                fail(input_output, *at_.log, " is trimmed faster than it can be copied");
        }
    }

    int restore()
    {
        copy_range range;
        range.last = last_wanted();
        if (args_.time && !at_.log)
            throw bad_usage{"--time is for logs, and there is none in " + args_.paths[0]};
        error_code ec;
        for (int attempt = 1; args_.time; ++attempt) {
            auto source = at_.open_log();
            auto const last = last_written_by(*args_.time, source, mode(), ec);
            if (!ec)
                range.last = std::min(range.last, last);
            if (!is_gone(ec) || attempt == attempts_max)
                break;
        }
        return ec ? failed(*at_.log, ec) : copy(range, true);
    }

    int convert()
    {
        copy_range range;
        range.checksum = args_.checksum;
        range.segment_bytes =
            std::max<std::uint64_t>(args_.number("--segment-bytes", range.segment_bytes), 8192);
        at_.snapshots.reset();
        if (at_.log != args_.paths[0])
            args_.paths[0] = *at_.log;
        return copy(range, false);
    }

    // -- what changes a log

    // Copies all files of the log to a new directory beside it, and returns that.
    std::string copy_aside()
    {
        std::string to;
        files fs;
        error_code ec;
        for (int n = 1; to.empty() || std::filesystem::exists(to); ++n)
            to = *at_.log + ".copy" + std::to_string(n);
        fs.create_directories(to, ec);
        if (!ec)
            for (auto const& entry : fs.list(*at_.log, ec))
                if (!ec && !entry.is_directory)
                    copy_file(*at_.log + '/' + entry.name, to + '/' + entry.name, ec);
        if (!ec)
            fs.sync_directory(to, ec);
        check(ec, to);
        return to;
    }

    // Run it before a repair or a cut.
    void note_tail(recovery_mode mode, position last = perdure::wal_format::position_limit)
    {
        if (error_code ec; at_.state) {
            note_lost_tail(at_, mode, last, at_.state->root(), ec);
            check(ec, at_.state->root());
        }
    }

    // The state gets another history than the one that its backups have.
    void forget_backups()
    {
        auto const file = std::filesystem::path(*at_.log).parent_path() / "backups";
        std::string first;
        std::getline(std::ifstream(file), first);
        std::error_code ignored;
        if (first.starts_with("owner-"))
            std::filesystem::remove(file, ignored);
    }

    // New segments name a compression only if the log has one, because its program may lack the codec.
    perdure::log_packing packing_of_log() const
    {
        auto const log = salvaged();
        for (auto const& segment : log.readable)
            if (segment.header.compression != perdure::wal_format::compression_kind::none)
                return packing();
        return {};
    }

    // Opens the log as a program would, so that it is locked and changed by the library's own rules.
    int change(recovery_mode mode,
               std::function<int(perdure::wal&, boost::asio::io_context&)> const& f)
    {
        boost::asio::io_context io;
        perdure::wal_options o;
        o.directory = *at_.log;
        o.mode = mode;
        o.verify_everything = true;
        o.owner = "perdure-inspect";
        o.packing = packing_of_log();
        o.idle_seal_after = std::chrono::milliseconds(0);
        o.waiting_bytes_max = perdure::wal_format::record_bytes_limit;
        perdure::wal log(io, o);
        error_code ec;
        auto const report = log.open(ec);
        out_.item("opened", {{"report", to_string(report)}});
        check(ec, *at_.log);
        forget_backups();
        int result = f ? f(log, io) : int{clean};
        log.async_close([&](error_code e) { ec = e; });
        io.restart();
        io.run();
        return ec ? failed(*at_.log, ec) : result;
    }
    // Fails if somebody has the log open.
    void require_free()
    {
        files fs;
        error_code ec;
        auto lock = fs.open(*at_.log + '/' + std::string(perdure::wal_format::lock_name),
                            perdure::open_mode::read_write, ec);
        if (!ec)
            lock.lock(ec);
        if (ec != perdure::errc::locked)
            perdure::detail::directory_lock::take(fs, *at_.log, perdure::detail::directory_use::log,
                                                  ec);
        if (ec == perdure::errc::locked)
            check(ec, *at_.log);
    }

    // Runs one repair, and passes the records that `mine` lacks to `keep`, unless that is empty.
    static perdure::repair_report
    fetch(perdure::repair_copy& mine, perdure::repair_copy& theirs, bool compares,
          std::function<void(perdure::repair_item const&, error_code&)> const& keep, error_code& ec)
    {
        perdure::repair all(mine,
                            {.bytes_per_second = 0, .answer_bytes = 8u << 20, .compare = compares});
        error_code unkept;
        auto const take = [&](perdure::repair_item const& item) {
            if (keep && !unkept)
                keep(item, unkept);
        };
        while (auto const question = ec ? std::nullopt : all.next()) {
            auto const answer = perdure::answer_repair(theirs, *question, ec);
            if (!ec)
                all.take(answer, take, ec);
            if (!ec)
                ec = unkept;
        }
        return all.report();
    }

    perdure::detail::recovered_log salvaged() const
    {
        auto source = at_.open_log();
        return judge_log(source, recovery_mode::salvage);
    }

    int check_remaining_loss()
    {
        if (!at_.identity)
            return clean;
        std::vector<position_range> gaps;
        auto source = at_.open_log();
        auto const log = judge_log(source, recovery_mode::salvage, &gaps);
        return worse(check_end(log), check_gaps(log, gaps));
    }

    // Whether the other copy continues a log that ends at `last` without a loss, up to `noted` at least.
    static bool continues(perdure::recovery_report const& other, position last, position noted)
    {
        return other.recovered.first <= last + 1 &&
               (other.lost.empty() || other.lost.back().last <= last) &&
               std::max(last, other.recovered.last) >= noted;
    }

    // Fills in what the log lost from another copy, and what that has behind its end.
    int mend()
    {
        error_code ec;
        auto const other = find(named_path(*args_.from));
        require_merged(other.log);
        if (!other.log)
            return failed(*args_.from, perdure::errc::segment_missing);
        bool const lacks_end = at_.identity && at_.lacks_end(salvaged());
        position const noted = lacks_end ? at_.identity->end.durable : 0;
        perdure::wal_options o;
        o.packing = packing_of_log();
        o.read_only = !args_.apply;
        o.directory = *at_.log;
        std::random_device random;
        perdure::closed_log_copy<files> mine(files(), o, random());
        o.packing = packing();
        o.read_only = true;
        o.directory = *other.log;
        perdure::closed_log_copy<files> theirs(files(), o, random());
        auto const before = mine.open(ec);
        check(ec, *at_.log);
        auto const there = theirs.open(ec);
        check(ec, *other.log);
        if (mine.id() != theirs.id())
            fail(input_output, *other.log, " is another log, no copy of ", *at_.log);
        out_.item("log", {{"report", to_string(before)}});
        out_.item("other", {{"report", to_string(there)}});
        if (lacks_end)
            out_.item("manifest", {{"state", "the log has lost its end"}, {"durable", noted}});

        // Later repairs trust the fetched records, so none is kept before the copies are compared.
        auto found = fetch(mine, theirs, true, {}, ec);
        std::uint64_t given_up = 0;
        auto const keep = [&](perdure::repair_item const& item, error_code& unkept) {
            if (args_.apply)
                given_up += !mine.keep(item, unkept) && !unkept;
        };
        // Without --apply, a comparison counts the lost records twice.
        if (!ec && found.undecided == 0 && found.items != 0)
            found = fetch(mine, theirs, args_.apply || before.lost.empty(), keep, ec);
        check(ec, *at_.log);
        auto const done = [&](std::string const& what, int code) {
            out_.item("repair", {{"done", what},
                                 {"fetched", found.items},
                                 {"fetched_bytes", found.item_bytes},
                                 {"digest_bytes", found.digest_bytes},
                                 {"given_up_earlier", given_up},
                                 {"undecided", found.undecided}});
            return code;
        };
        bool const damaged = before.outcome == recovery_outcome::damaged || lacks_end;
        if (error_code none;
            found.undecided != 0 && !files().list(*at_.log + "/found", none).empty())
            say(*at_.log, "/found has records from an earlier repair; delete it if that used a "
                          "wrong copy");
        if (found.undecided != 0)
            return done("nothing: both have other records at the same positions", corruption);
        if (!damaged && found.items == given_up)
            return done(given_up == 0 ? "nothing: it has all that the other one has"
                                      : "nothing: records that were given up stay lost",
                        check_remaining_loss());
        if (!args_.apply)
            return done("nothing: --apply does it, and copies the log first",
                        damaged ? corruption : clean);
        bool const is_whole = mine.lost().empty() && continues(there, before.recovered.last, noted);
        if (!is_whole && args_.mode != recovery_mode::salvage)
            return done("nothing: both have lost some records. What was fetched is kept; repair it "
                        "from a third "
                        "copy too, or give up the rest with --mode salvage",
                        corruption);
        auto const copy = copy_aside();
        note_tail(recovery_mode::salvage);
        auto const after = mine.finish(ec);
        out_.item("opened", {{"report", to_string(after)}});
        check(ec, *at_.log);
        return done(std::string(is_whole ? "what was lost is there again"
                                         : "the records that both have lost are given up") +
                        "; the files as they were are in " + copy,
                    check_remaining_loss());
    }

    int repair()
    {
        if (args_.from)
            return mend();
        auto const mode = args_.mode.value_or(recovery_mode::salvage);
        auto source = at_.open_log();
        std::vector<position_range> gaps;
        auto const before = judge_log(source, recovery_mode::tail, &gaps);
        print("log", before);
        // A new segment would hide a lost end.
        if (check_end(before) != clean || check_gaps(before, gaps) != clean)
            return corruption;
        if (code_of(before) == clean) {
            out_.item("repair", {{"done", "nothing: the log is clean"}});
            return clean;
        }
        if (code_of(before) == input_output) {
            out_.item("repair", {{"done", "nothing: this tool cannot read the log"}});
            return input_output;
        }
        auto const after = judge_log(source, mode, &gaps);
        print("would_be", after);
        if (after.error || check_gaps(after, gaps) != clean) {
            out_.item("repair", {{"done", "nothing: it would still not open"}});
            return after.error ? code_of(after) : int{corruption};
        }
        if (!args_.apply) {
            out_.item("repair", {{"done", "nothing: --apply does it, and copies the log first"}});
            return code_of(before);
        }
        require_free();
        auto const copy = copy_aside();
        note_tail(mode);
        auto const result = change(mode, {});
        out_.item("repair",
                  {{"done", "opened in mode " + std::string(to_string(mode))}, {"copy", copy}});
        return result;
    }

    // Accepts a log that ends at `last`. Even its new segment may have a lower number than the note.
    void give_up_end(perdure::wal_format::log_id const& log, position last, error_code& ec)
    {
        if (files fs; at_.identity && at_.identity->log == log && last < at_.identity->end.durable)
            at_.state->update_manifest(
                fs, [](manifest& m) { m.end = {}; }, ec);
    }

    // A cut leaves a gap, which a durable state refuses, and snapshots, which undo the cut.
    // A member skips gaps, and its snapshots have only commands that its group has chosen.
    bool needs_restore(perdure::detail::recovered_log const& log, position last,
                       bool has_only_commands)
    {
        if (!at_.state)
            return false;
        auto const store = at_.state->snapshots();
        bool const has_store = std::filesystem::is_directory(store);
        auto source = at_.open_log();
        bool const is_durable_state = // Older versions wrote no manifest.
            at_.identity && at_.identity->log == log.log
                ? at_.identity->of == manifest::kind::alone
                : has_store && has_only_commands && !entries_of(at_, log.log, source, mode());
        if (!is_durable_state)
            return false;
        error_code no_store;
        return last < log.last ||
               std::ranges::any_of(check_snapshots(store, no_store), [&](found_snapshot const& s) {
                   return !s.error && s.info.position > last + 1;
               });
    }

    int cut()
    {
        if (!args_.numbers.contains("--position"))
            throw bad_usage{"cut needs --position N, the last record to keep"};
        auto const last = last_wanted();
        auto source = at_.open_log();
        std::uint64_t dropped = 0;
        bool has_only_commands = true;
        auto const before = read_log(
            source, mode(),
            [&](position p, std::span<std::byte const> record, std::uint64_t) {
                dropped += p > last;
                has_only_commands =
                    has_only_commands && (perdure::detail::decode_durable_record(record) ||
                                          perdure::detail::skip_record_of(record));
            },
            [](position_range) {});
        if (before.error) {
            print("log", before);
            return code_of(before);
        }
        if (check_end(before, last) != clean)
            return corruption;
        if (last + 1 < before.front)
            throw bad_usage{*at_.log + " begins at record " + std::to_string(before.front) +
                            ", so nothing would be left up to " + std::to_string(last)};
        if (needs_restore(before, last, has_only_commands))
            throw bad_usage{"a cut cannot take a durable state back; use 'restore " +
                            at_.state->root() + " OUT --position " + std::to_string(last) + "'"};
        if (!args_.apply) {
            out_.item("cut", {{"done", "nothing: --apply does it, and copies the log first"},
                              {"would_drop", dropped}});
            return clean;
        }
        require_free();
        auto const copy = copy_aside();
        note_tail(mode(), last);
        return change(mode(), [&](perdure::wal& log, boost::asio::io_context& io) {
            error_code ec;
            log.async_truncate(last, [&](error_code e) { ec = e; });
            io.restart();
            io.run();
            if (!ec)
                give_up_end(before.log, last, ec);
            if (ec)
                return failed(*at_.log, ec);
            out_.item("cut", {{"dropped", dropped}, {"copy", copy}});
            return int{clean};
        });
    }

    // What the member's disk has, and where its log ends; ec says why that cannot be read.
    perdure::detail::lone_member read_member(error_code& ec)
    {
        perdure::detail::lone_member m;
        if (at_.snapshots)
            for (auto const& s : check_snapshots(*at_.snapshots, ec)) // Newest first.
                if (!s.error) {
                    perdure::byte_reader in(s.front);
                    auto point = perdure::detail::decode_log_point(in.bytes(in.u32()), ec);
                    if (!ec)
                        m.restore(std::move(point));
                    break;
                }
        auto source = at_.open_log();
        // A gap at the end leaves the log as it once was, so its last entries are kept too.
        bool follows_gap = false;
        auto const log = read_log(
            source, recovery_mode::salvage,
            [&](position, std::span<std::byte const> record, std::uint64_t) {
                if (std::exchange(follows_gap, false))
                    m.replay_gap();
                if (!ec)
                    m.replay(record, ec);
            },
            [&](position_range) { follows_gap = true; });
        if (!ec)
            ec = log.error;
        return m;
    }

    int alone()
    {
        error_code ec;
        auto member = read_member(ec);
        check(ec, args_.paths[0]);
        if (!member.has_state())
            fail(input_output, args_.paths[0],
                 " has no snapshot that can be read, and its log begins behind entry ",
                 member.log().base());
        auto const members = member.members();
        auto const* const self = member.self(members);
        if (!self)
            fail(input_output, args_.paths[0], " is not the directory of a group's member");
        std::string all;
        for (auto const& m : members.members)
            all += (all.empty() ? "" : ", ") + std::to_string(m.id);
        out_.item("member", {{"id", std::uint64_t(self->id)},
                             {"members", all},
                             {"chosen", member.log().chosen()},
                             {"accepted_in", member.log().accepted().round},
                             {"accepted_from", member.log().accepted().member},
                             {"has", member.kept()},
                             {"lost_here", member.log().length() - member.kept()}});
        out_.item("missing", {{"what", "commands behind entry " + std::to_string(member.kept()) +
                                           " that other members acknowledged"}});
        auto const before = salvaged();
        bool const lacks_end = at_.lacks_end(before);
        if (lacks_end)
            out_.item("manifest", {{"state", "the log has lost its end, which --apply gives up"},
                                   {"durable", at_.identity->end.durable},
                                   {"last", before.last}});
        if (!args_.apply) {
            out_.item(
                "alone",
                {{"done",
                  "nothing: --apply does it, and copies the log first. Of several members that "
                  "are left, take the one with the highest accepted_in, then the highest "
                  "accepted_from, and then the one that has most"}});
            return lacks_end ? corruption : clean;
        }
        require_free();
        auto const copy = copy_aside();
        auto const records = member.go_on_alone(std::random_device()() |
                                                std::uint64_t(std::random_device()()) << 32);
        return change(recovery_mode::salvage, [&](perdure::wal& log, boost::asio::io_context&) {
            std::vector<std::span<std::byte const>> const group(records.begin(), records.end());
            error_code unwritten;
            log.append_group(std::span(group), perdure::durability::disk, unwritten);
            if (!unwritten)
                give_up_end(before.log, before.last, unwritten);
            if (unwritten)
                return failed(*at_.log, unwritten);
            out_.item("alone", {{"done", "it goes on alone. Start it, empty the directories of "
                                         "the others, and add them"},
                                {"copy", copy}});
            return int{clean};
        });
    }

    arguments args_;
    output out_;
    places at_;
};

} // namespace

int main(int argc, char** argv)
{
    std::vector<std::string> const words(argv + 1, argv + argc);
    if (words.empty() || std::ranges::count(words, "-h") != 0 ||
        std::ranges::count(words, "--help") != 0) {
        std::cout << usage;
        return words.empty() ? int{wrong_usage} : 0;
    }
    try {
        int const result = inspector(parse(words)).run();
        output::flush();
        return result;
    } catch (failure const& f) {
        return f.code;
    } catch (bad_usage const& e) {
        say(e.what(), "; --help tells more");
        return wrong_usage;
    } catch (std::exception const& e) {
        say(e.what());
        return input_output;
    }
}
