// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_WAL_DAMAGE_IS_NOTICED_HPP
#define PERDURE_TESTS_WAL_DAMAGE_IS_NOTICED_HPP

#include "support/catch.hpp"
#include "wal/plain_log.hpp"
#include <perdure/simulation/disk.hpp>
#include <perdure/simulation/disk_files.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

/// Blanks each page of the newest segment in turn, and cuts the file at each. Then the log must
/// report an error, or still have all `records`.
inline void check_damage_is_noticed(perdure::simulation::disk const& sound,
                                    perdure::wal_options const& options, std::size_t records)
{
    using perdure::simulation::disk_files;
    constexpr std::uint64_t page = perdure::wal_format::page_bytes;
    perdure::error_code ec;
    perdure::directory_entry newest;
    auto listed = sound;
    for (auto const& entry : disk_files(listed).list(options.directory, ec))
        if (perdure::wal_format::segment_sequence(entry.name) && entry.name > newest.name)
            newest = entry;
    REQUIRE(newest.size > 2 * page);

    for (auto at = page; at < newest.size; at += page)
        for (bool const cut : {false, true}) {
            INFO((cut ? "cut at " : "blank from ") << at);
            auto damaged = sound;
            auto file = disk_files(damaged).open(options.directory + '/' + newest.name,
                                                 perdure::open_mode::read_write, ec);
            if (cut)
                file.truncate(at, ec);
            else
                file.write_at(at, std::vector<std::byte>((std::min)(page, newest.size - at)), ec);
            REQUIRE(!ec);
            plain_log<disk_files> log(disk_files(damaged), options);
            auto const report = log.open();
            INFO(report);
            auto const left = log.error ? 0 : log.read(ec).size();
            REQUIRE((log.error || ec || left == records));
        }
}

#endif
