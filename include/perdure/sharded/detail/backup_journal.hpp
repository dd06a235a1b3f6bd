// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_BACKUP_JOURNAL_HPP
#define PERDURE_SHARDED_DETAIL_BACKUP_JOURNAL_HPP

#include <perdure/backup/detail/backup_reading.hpp>
#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/backup/detail/backup_tail.hpp>
#include <perdure/bytes/codec.hpp>
#include <perdure/error.hpp>
#include <perdure/sharded/detail/backup_index.hpp>
#include <perdure/sharded/detail/backup_journal_head.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Runs by their shards.
using shard_runs = std::map<std::uint32_t, std::vector<backup_run>>;

/// The objects in which one node stores the newest records of all shards that it leads:
/// docs/formats/backup.md.
struct backup_journal {
    /// Whether to read the bytes of this shard's runs.
    using shard_filter = std::function<bool(std::uint32_t)>;

    std::uint64_t every_ms = 0;
    std::map<std::uint32_t, watermark> watermarks{};            ///< Of the newest object.
    std::map<std::uint64_t, std::vector<backup_run>> objects{}; ///< By their numbers.

    static std::string name_of(std::uint64_t number) { return "journal-" + std::to_string(number); }
    /// 0 if this is no object of a journal.
    static std::uint64_t number_of(stored_object const& o)
    {
        auto const number = numbers_in(o.name).front();
        return o.name == name_of(number) && !o.put_aside ? number : 0;
    }

    bool has_runs() const
    {
        return std::ranges::any_of(objects, [](auto const& o) { return !o.second.empty(); });
    }

    /// Adds its runs, and sorts each shard's as chain_of() needs them.
    void add_runs(shard_runs& to) const
    {
        for (auto const& [number, runs] : objects)
            for (auto const& r : runs)
                to[r.shard].push_back(r);
        for (auto& [shard, runs] : to)
            std::ranges::stable_sort(runs, {}, [](auto const& r) { return r.records.first; });
    }

    /// Blocks. After damage in some objects, these count as empty.
    static backup_journal read(backup_storage& storage, shard_filter const& loads, error_code& ec)
    {
        constexpr int attempts_max = 16;
        backup_journal journal;
        std::set<std::uint64_t> failed;
        // A running node replaces objects in each interval. So a failure counts only if the object is
        // still listed and fails again, and each attempt reads only the objects that are new.
        for (int attempt = 0; attempt != attempts_max; ++attempt) {
            auto listed = objects_of(storage, ec = {});
            if (ec)
                return journal;
            std::ranges::sort(listed, std::greater(), number_of);
            auto const failures = failed.size();
            for (auto const& o : listed) {
                auto const number = number_of(o);
                error_code unread;
                if (number != 0 && !journal.objects.contains(number))
                    journal.add(storage, o, loads, unread);
                if (!unread)
                    continue;
                ec = unread;
                failed.insert(number);
                if (ec != condition::corruption) // The whole storage may be away.
                    break;
            }
            if (failed.size() != failures)
                continue;
            for (auto const number : failed)
                journal.objects.try_emplace(number);
            return journal;
        }
        ec = explained(errc::unavailable,
                       "the node replaces its journal faster than it can be read");
        return journal;
    }

private:
    void add(backup_storage& storage, stored_object const& o, shard_filter const& loads,
             error_code& ec)
    {
        auto object = storage.find(o.name, ec);
        // Runs are small and many, so one request fetches a window of them.
        std::vector<std::byte> window;
        std::uint64_t window_at = 0;
        auto const bytes_at = [&](std::uint64_t at, std::uint64_t size, std::uint64_t ahead) {
            if (!ec && (at > o.size || size > o.size - at))
                ec = errc::truncated;
            if (!ec && at + size > window_at + window.size()) {
                window.resize(
                    static_cast<std::size_t>((std::min)(o.size - at, (std::max)(size, ahead))));
                read_exactly(object, window_at = at, window, ec);
            }
            return ec ? std::span<std::byte>()
                      : std::span(window).subspan(static_cast<std::size_t>(at - window_at),
                                                  static_cast<std::size_t>(size));
        };
        byte_reader front(bytes_at(0, journal_head::size_at + 4, 64U << 10));
        front.skip(journal_head::size_at);
        std::uint64_t at = front.u32();
        if (!ec && at > journal_head::bytes_max)
            ec = errc::malformed;
        auto const encoded = bytes_at(0, at, 0);
        auto head = ec ? journal_head() : journal_head::decode(encoded, ec);
        for (auto& r : head.runs) {
            if (loads(r.shard)) {
                auto const bytes = bytes_at(at, r.size, 2U << 20);
                r.bytes = std::make_shared<std::vector<std::byte>>(bytes.begin(), bytes.end());
            }
            at += r.size;
        }
        if (!ec && at != o.size)
            ec = errc::truncated;
        if (ec)
            return;
        if (objects.empty() || objects.rbegin()->first < number_of(o)) {
            every_ms = head.every_ms;
            watermarks = std::move(head.watermarks);
        }
        objects[number_of(o)] = std::move(head.runs);
    }
};

} // namespace perdure::detail

#endif
