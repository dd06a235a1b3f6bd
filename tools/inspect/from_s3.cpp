// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "from_s3.hpp"

#include "arguments.hpp"
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/snapshot/s3.hpp>
#include <perdure/standby/restore_backup.hpp>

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

perdure::error_code restore_from_s3(std::string const& url, std::string const& directory,
                                    std::uint64_t last, std::optional<std::uint64_t> unix_ms,
                                    output& out, std::vector<std::string>& damaged)
{
    namespace errors = boost::system::errc;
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
    to.unix_ms = unix_ms.value_or(to.unix_ms);
    std::random_device random;
    ec = {};
    auto const done = perdure::restore_backup(from, directory, to,
                                              (std::uint64_t{random()} << 32) + random(), ec);
    damaged = done.damaged;
    for (auto const& name : done.unreadable)
        std::cerr << "perdure-inspect: " << name << " could not be read\n";
    if (!ec)
        out.item("copy", {{"from", "s3://" + bucket + '/' + found.front()},
                          {"records", done.records.last + 1 - done.records.first},
                          {"first", done.records.first},
                          {"last", done.records.last},
                          {"sent_ms", done.unix_ms},
                          {"snapshots", done.snapshots.size()}});
    return ec;
}

} // namespace inspect
