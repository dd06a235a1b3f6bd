// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_ARGUMENTS_HPP
#define PERDURE_TOOLS_INSPECT_ARGUMENTS_HPP

#include "../common/command_line.hpp"
#include "asked_time.hpp"
#include "url.hpp"
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/recovery_report.hpp>

#include <boost/algorithm/string/trim.hpp>

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

// What the tool is told on its command line.
namespace inspect {

inline constexpr char usage[] = R"(perdure-inspect COMMAND DIRECTORY [OPTION...]

DIRECTORY holds a log, a snapshot store, or both as durable<> keeps them ('log' and 'snapshots').

looking, also while the log is in use:
  verify DIR             reads every byte and judges it; nothing is changed. DIR may also be the directory of a sharded node
  stat DIR               the files, what each holds and what it costs
  dump DIR               the records: --from N, --to N, --hex
  tail DIR               the last records: --last N (10), --hex, --follow, --seconds N to end by itself
  backup DIR OUT         a verified copy of a log and its snapshots in OUT, a new or empty directory
                         --shared-log D for a member whose records are there; the copy has its own log
  compare FILE FILE      what perdure::rehearse wrote in two programs: the first command that came to something else
  consumers DIR          the log's consumers and their lag. With --apply, and while that consumer is stopped:
                         --move NAME --position N makes N its next record, and --remove NAME ends its hold
writing a new directory:
  restore BACKUP OUT     a verified copy up to --position N or --time WHEN, which is 2026-12-22T15:04:05Z,
                         '2026-12-22 15:04' by this machine's clock, or the seconds or milliseconds since 1970
                         BACKUP may be s3://bucket/prefix, with the usual AWS_... variables, --history N and --log-keys ID=FILE,...
  convert DIR OUT        a log with other settings: --checksum crc32c|xxh3, --segment-bytes N
changing a log that nobody has open; without --apply they say what they would do:
  repair DIR             opens it in --mode salvage (or point_in_time); the damaged files are copied first
  repair DIR --from DIR2 the same, with what it lost from another copy of the log, as a standby has it
  cut DIR                drops the records behind --position N; the files are copied first
  alone DIR              a member of a group whose majority is lost for good goes on alone; the log is copied first
moving files at once:
  merge DIR SECOND       moves the segments of a log's second directory, which perdure 0.7 could have, into DIR
                         --mode salvage gives up a second directory that is lost, with all its records

  --json                 one JSON object a line
  --mode M               strict, tail (as a program would open it), point_in_time, salvage

Exit codes: 0 clean, 1 a torn tail that opening drops, or files that differ, 2 corruption, 3 the system reported an error, something is in
use, or this tool cannot read it (encrypted, or of a newer version), 64 wrong usage.
)";

using bad_usage = tool::wrong_usage;

/// An option, and the commands that have it.
struct option {
    std::string_view name;
    std::string_view commands; ///< Each between blanks.
    std::string_view value{};  ///< What it takes; empty: nothing.
};

inline constexpr std::string_view all_commands =
    " verify stat dump tail backup compare restore convert repair cut alone merge consumers ";
inline constexpr std::string_view a_record = "the number of a record, as dump prints it";
inline constexpr std::string_view a_time =
    "a time such as 2026-12-22T15:04:05Z, '2026-12-22 15:04' by this machine's clock, or the "
    "seconds or milliseconds since 1970";
inline constexpr option options[] = {
    {"--json", all_commands},
    {"--mode", all_commands, "strict, tail, point_in_time or salvage"},
    {"--shared-log", " backup ", "the directory of the member's shared log"},
    {"--from", " dump ", a_record},
    {"--to", " dump ", a_record},
    {"--hex", " dump tail "},
    {"--last", " tail ", "how many records"},
    {"--follow", " tail "},
    {"--seconds", " tail ", "how many seconds"},
    {"--position", " restore cut consumers ", a_record},
    {"--time", " restore ", a_time},
    {"--history", " restore ", "the number of a history, as perdure-ctl times prints it"},
    {"--log-keys", " restore ", "ID=FILE,..."},
    {"--checksum", " convert ", "crc32c or xxh3"},
    {"--segment-bytes", " convert ", "how many bytes"},
    {"--from", " repair ", "a directory with another copy of the log"},
    {"--move", " consumers ", "the name of a consumer"},
    {"--remove", " consumers ", "the name of a consumer"},
    {"--apply", " repair cut alone consumers "},
};

inline bool is_for(std::string_view commands, std::string const& command)
{
    return !command.empty() && commands.find(' ' + command + ' ') != commands.npos;
}

/// What was asked for; every option is one that the command has.
struct arguments {
    std::string command;
    std::vector<std::string> paths;
    bool json = false, hex = false, follow = false, apply = false;
    std::map<std::string_view, std::uint64_t> numbers;
    std::optional<std::string> from; // Another copy.
    std::optional<std::string> shared_log;
    std::optional<std::string> move, remove; // A consumer.
    std::string log_keys;
    std::optional<asked_time> time;
    std::optional<perdure::recovery_mode> mode;
    std::optional<perdure::wal_format::checksum_kind> checksum;

    std::uint64_t number(std::string_view name, std::uint64_t otherwise) const
    {
        auto const i = numbers.find(name);
        return i == numbers.end() ? otherwise : i->second;
    }

    /// Returns false if the option does not take this value.
    bool take(std::string_view name, std::string const& value)
    {
        using enum perdure::recovery_mode;
        using enum perdure::wal_format::checksum_kind;
        if (name == "--mode") {
            std::map<std::string, perdure::recovery_mode> const all{
                {"strict", strict},
                {"tail", tail},
                {"point_in_time", point_in_time},
                {"salvage", salvage}};
            mode = all.contains(value) ? std::optional(all.at(value)) : std::nullopt;
            return mode.has_value();
        }
        if (name == "--checksum") {
            checksum = value == "xxh3" ? xxh3 : crc32c;
            return value == "xxh3" || value == "crc32c";
        }
        if (name == "--time")
            return (time = read_asked_time(value)).has_value();
        if (name == "--from" && command == "repair")
            from = value;
        else if (name == "--shared-log")
            shared_log = value;
        else if (name == "--move" || name == "--remove")
            (name == "--move" ? move : remove) = value;
        else if (name == "--log-keys")
            log_keys = value;
        else if (auto const n = tool::detail::number_in<std::uint64_t>(value))
            numbers[name] = *n;
        else
            return false;
        return !value.empty(); // A script's variable may be unset.
    }
};

inline arguments parse(std::vector<std::string> const& words)
{
    std::vector<std::string> switches, with_value;
    for (auto const& o : options)
        if (std::ranges::count(with_value, o.name) == 0)
            (o.value.empty() ? switches : with_value).emplace_back(o.name);
    tool::command_line const given(words, switches, with_value);
    arguments a;
    for (auto const& w : given.operands) {
        if (w.empty())
            throw bad_usage{"an argument is empty"};
        if (has_credentials(w))
            throw bad_usage{credentials_refusal(w)};
        (a.command.empty() ? a.command : a.paths.emplace_back()) = w;
    }
    if (!is_for(all_commands, a.command))
        throw bad_usage{"there is no command '" + a.command + "'"};
    for (auto const& [name, value] : given.options) {
        std::string others;
        option const* found = nullptr;
        for (auto const& o : options)
            if (is_for(o.commands, a.command)) {
                others += (others.empty() ? "" : ", ") + std::string(o.name);
                found = o.name == name ? &o : found;
            }
        if (found == nullptr)
            throw bad_usage{a.command + " has no option " + name + "; it has " + others};
        // Other programs write blanks around numbers, and files have line breaks.
        if (!found->value.empty() && !a.take(found->name, boost::trim_copy(value)))
            throw bad_usage{name + " is '" + value + "'; it takes " + std::string(found->value)};
    }
    a.json = given.has("--json");
    a.hex = given.has("--hex");
    a.follow = given.has("--follow");
    a.apply = given.has("--apply");
    if (a.paths.size() == 2 && a.command != "compare" && looks_like_url(a.paths[1]))
        throw bad_usage{url_refusal(a.paths[1])};
    if ((a.numbers.contains("--history") || !a.log_keys.empty()) &&
        (a.paths.empty() || !a.paths[0].starts_with("s3://")))
        throw bad_usage{"--history and --log-keys are for a backup in S3; perdure-ctl restores one "
                        "in a directory"};
    if (auto const history = a.number("--history", 1); history == 0 || history > UINT32_MAX)
        throw bad_usage{"--history takes a number from 1 to 4294967295"};
    return a;
}

} // namespace inspect

#endif
