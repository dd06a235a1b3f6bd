// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "from_s3.hpp"

#include "arguments.hpp"
#include "backup_end.hpp"
#include "log_keys.hpp"
#include <perdure/backup/restore_backup.hpp>
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/snapshot/s3.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <iostream>
#include <random>
#include <string_view>
#include <vector>

namespace inspect {

namespace {

using storage = perdure::object_backend<perdure::s3_client>;

storage storage_at(std::string const& bucket, std::string const& prefix)
{
    auto options = perdure::s3_options_from_environment();
    options.bucket = bucket;
    options.on_failure = [](std::string_view line) { std::cerr << line << '\n'; };
    return {perdure::s3_client(options), {.prefix = prefix, .read_only = true}};
}

// The prefixes that a program may have given to its object_backend if its backup is called so.
std::vector<std::string> prefixes_of(std::string const& name)
{
    std::vector<std::string> all{name};
    if (!name.empty() && !name.ends_with('/'))
        all.push_back(name + '/');
    // The name of the object itself tells "orders" and "orders/" apart.
    if (constexpr std::string_view catalogue = "catalogue"; name.ends_with(catalogue))
        all.push_back(name.substr(0, name.size() - catalogue.size()));
    return all;
}

} // namespace

perdure::error_code restore_from_s3(arguments const& a, std::uint64_t last, output& out,
                                    std::vector<std::string>& losses)
{
    namespace errors = boost::system::errc;
    auto const& url = a.paths[0];
    auto const place = url.substr(std::string_view("s3://").size());
    auto const slash = std::min(place.find('/'), place.size());
    auto const bucket = place.substr(0, slash);
    if (bucket.empty())
        throw bad_usage{url + " names no bucket; write s3://bucket/prefix"};
    std::vector<std::string> found;
    perdure::error_code ec;
    for (auto const& prefix : prefixes_of(place.substr(std::min(slash + 1, place.size())))) {
        perdure::error_code missing;
        storage_at(bucket, prefix).open(missing);
        if (!missing)
            found.push_back(prefix);
        else if (missing != errors::no_such_file_or_directory &&
                 missing != errors::permission_denied)
            return missing;
        else if (!ec || missing == errors::permission_denied)
            ec = missing;
    }
    if (found.empty())
        return ec;
    if (found.size() != 1) {
        std::string names;
        for (auto const& prefix : found)
            names +=
                (names.empty() ? "" : " and ") + ("s3://" + bucket + '/' + prefix) + "catalogue";
        throw bad_usage{url + " may be either of " + names + "; give one of these names"};
    }

    auto from = storage_at(bucket, found.front());
    perdure::restore_point to{.last = last};
    if (a.time)
        to.unix_ms = a.time->unix_ms;
    to.history = static_cast<std::uint32_t>(a.number("--history", 0));
    to.packing.encryption = read_log_keys(a.log_keys, [](bool holds, std::string const& otherwise) {
        if (!holds)
            throw bad_usage{otherwise};
    });
    std::random_device random;
    ec = {};
    auto const done = perdure::restore_backup(from, a.paths[1], to,
                                              (std::uint64_t{random()} << 32) + random(), ec);
    for (auto const& name : done.damaged)
        losses.push_back(name + " is damaged and was left out");
    if (ec == perdure::errc::no_snapshot)
        say("'perdure-ctl times' lists what the backup can restore; to go "
            "back before an earlier restore, name that history with --history");
    if (!ec && done.records.last < last &&
        ends_before(from, to.packing, done.history, done.records.last + 1)) {
        if (auto const loss = lost_end(from, to.packing, done, url); !loss.empty())
            losses.push_back(loss);
        if (a.time && done.unix_ms < to.unix_ms)
            say(ends_before_time);
        else if (a.numbers.contains("--position"))
            say("the backup ends at ", done.records.last);
    }
    for (auto const& name : done.unreadable)
        say(name, " could not be read");
    if (!ec && done.next_is_undated)
        say("the next records have no exact time, and may be older than "
            "--time; use --position to get them");
    if (!ec && done.first_late != 0)
        say("record ", done.first_late,
            " is restored although its time is after --time, because a clock went back; "
            "use --position to leave it out");
    if (!ec)
        out.item("copy", {{"from", "s3://" + bucket + '/' + found.front()},
                          {"records", done.records.last + 1 - done.records.first},
                          {"first", done.records.first},
                          {"last", done.records.last},
                          {"sent_ms", done.unix_ms},
                          {"snapshots", done.snapshots.size()},
                          {"history", std::uint64_t{done.history}}});
    return ec;
}

} // namespace inspect
