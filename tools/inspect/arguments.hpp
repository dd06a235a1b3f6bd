// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_ARGUMENTS_HPP
#define PERDURE_TOOLS_INSPECT_ARGUMENTS_HPP

#include "../common/command_line.hpp"
#include "asked_time.hpp"
#include "url.hpp"
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/recovery_report.hpp>

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

// What the tool is told on its command line.
namespace inspect {

inline constexpr char usage[] = R"(perdure-inspect COMMAND DIRECTORY [OPTION...]

DIRECTORY holds a log, a snapshot store, or both as durable<> keeps them ('log' and 'snapshots').

looking, also while the log is in use:
  verify DIR             reads every byte and judges it; nothing is changed
  stat DIR               the files, what each holds and what it costs
  dump DIR               the records: --from N, --to N, --hex
  tail DIR               the last records: --last N (10), --hex, --follow, --seconds N to end by itself
  backup DIR OUT         a verified copy of a log and its snapshots in OUT, a new or empty directory
                         --shared-log D for a member whose records are there; the copy has its own log
  compare FILE FILE      what perdure::rehearse wrote in two programs: the first command that came to something else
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

struct bad_usage {
    std::string what;
};

/// An option, and the commands that have it.
struct option {
    std::string_view name;
    std::string_view commands; ///< Each between blanks.
    std::string_view value{};  ///< What it takes; empty: nothing.
};

inline constexpr std::string_view all_commands =
    " verify stat dump tail backup compare restore convert repair cut alone merge ";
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
    {"--position", " restore cut ", a_record},
    {"--time", " restore ", a_time},
    {"--history", " restore ", "the number of a history, as perdure-ctl times prints it"},
    {"--log-keys", " restore ", "ID=FILE,..."},
    {"--checksum", " convert ", "crc32c or xxh3"},
    {"--segment-bytes", " convert ", "how many bytes"},
    {"--from", " repair ", "a directory with another copy of the log"},
    {"--apply", " repair cut alone "},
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
    std::string log_keys;
    std::optional<asked_time> time;
    std::optional<perdure::recovery_mode> mode;
    std::optional<perdure::wal_format::checksum_kind> checksum;

    std::uint64_t number(std::string_view name, std::uint64_t otherwise) const
    {
        auto const i = numbers.find(name);
        return i == numbers.end() ? otherwise : i->second;
    }

    void take(option const& o, std::string value)
    {
        // Other programs write blanks around numbers, and files have line breaks.
        constexpr std::string_view blanks = " \t\r\n";
        value.erase(0, std::min(value.find_first_not_of(blanks), value.size()));
        value.erase(value.find_last_not_of(blanks) + 1);

        using perdure::recovery_mode;
        using perdure::wal_format::checksum_kind;
        auto const one_of = [&](auto const& all) {
            for (auto const& [name, meaning] : all)
                if (name == value)
                    return meaning;
            throw wrong(o, value);
        };
        if (o.name == "--json")
            json = true;
        else if (o.name == "--hex")
            hex = true;
        else if (o.name == "--follow")
            follow = true;
        else if (o.name == "--apply")
            apply = true;
        else if (o.name == "--mode")
            mode = one_of(std::map<std::string, recovery_mode>{
                {"strict", recovery_mode::strict},
                {"tail", recovery_mode::tail},
                {"point_in_time", recovery_mode::point_in_time},
                {"salvage", recovery_mode::salvage}});
        else if (o.name == "--checksum")
            checksum = one_of(std::map<std::string, checksum_kind>{
                {"crc32c", checksum_kind::crc32c}, {"xxh3", checksum_kind::xxh3}});
        else if (o.name == "--time")
            time = read_asked_time(value);
        else if (o.name == "--from" && command == "repair")
            from = value;
        else if (o.name == "--shared-log")
            shared_log = value;
        else if (o.name == "--log-keys")
            log_keys = value;
        else {
            auto const* const end = value.data() + value.size();
            auto const [after, failure] = std::from_chars(value.data(), end, numbers[o.name]);
            if (failure != std::errc{} || after != end)
                throw wrong(o, value);
        }
        // An empty one is a variable of a script that was not set.
        if ((o.name == "--time" && !time) || (!o.value.empty() && value.empty()))
            throw wrong(o, value);
    }

private:
    static bad_usage wrong(option const& o, std::string const& value)
    {
        return {std::string(o.name) + " is '" + value + "'; it takes " + std::string(o.value)};
    }
};

inline tool::command_line command_line_of(std::vector<std::string> const& words)
try {
    std::vector<std::string> switches, with_value;
    for (auto const& o : options)
        if (std::ranges::count(with_value, o.name) == 0)
            (o.value.empty() ? switches : with_value).emplace_back(o.name);
    return {words, switches, with_value};
} catch (std::invalid_argument const& e) {
    throw bad_usage{e.what()};
}

inline arguments parse(std::vector<std::string> const& words)
{
    arguments a;
    auto const [operands, given] = command_line_of(words);
    for (auto const& w : operands) {
        if (w.empty())
            throw bad_usage{"an argument is empty"};
        if (has_credentials(w))
            throw bad_usage{credentials_refusal(w)};
        (a.command.empty() ? a.command : a.paths.emplace_back()) = w;
    }
    if (!is_for(all_commands, a.command))
        throw bad_usage{"there is no command '" + a.command + "'"};
    for (auto const& [name, value] : given) {
        std::string others;
        option const* found = nullptr;
        for (auto const& o : options)
            if (is_for(o.commands, a.command)) {
                others += (others.empty() ? "" : ", ") + std::string(o.name);
                found = o.name == name ? &o : found;
            }
        if (found == nullptr)
            throw bad_usage{a.command + " has no option " + name + "; it has " + others};
        a.take(*found, value);
    }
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
