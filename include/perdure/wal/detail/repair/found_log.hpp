// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_REPAIR_FOUND_LOG_HPP
#define PERDURE_WAL_DETAIL_REPAIR_FOUND_LOG_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/wal/detail/format/found_records.hpp>
#include <perdure/wal/detail/read/log_cursor.hpp>
#include <perdure/wal/detail/write/log_files.hpp>

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/** Keeps found records in a log of their own, in the directory `found` of the damaged one, until that is whole.
 *
 *  Each record is prefixed with the damaged log's newest segment and the record's position in that
 *  log. If the newest segment has changed, the log was opened or cut since, and the earlier records
 *  no longer apply.
 */
template <class Files>
class found_log final : public found_records {
public:
    found_log(Files files, wal_options const& damaged, std::uint64_t salt)
        : files_(std::move(files)),
          source_(files_, damaged.directory + "/found"),
          disk_(damaged.directory + "/found", damaged.packing),
          salt_(salt),
          cursor_({})
    {
        options_.directory = damaged.directory + "/found";
        options_.packing = damaged.packing;
        options_.type = "perdure found records";
    }

    /// Reads the records that an earlier repair found, and writes nothing. Unreadable records are
    /// fetched again.
    void load(std::uint64_t newest)
    {
        newest_ = newest;
        auto o = options_;
        o.read_only = true;
        log_files<Files> reading(o.directory, o.packing);
        error_code ec;
        auto const log = reading.open(files_, o, {}, 0, ec);
        if (ec || log.chain.empty())
            return;
        cursor_ = log_cursor(log.chain, o.packing);
        cursor_.read(
            source_, {log.front, log.chain.back().positions.last},
            [&](position at, std::span<std::byte const> record) {
                byte_reader from(record);
                if (from.u64() == newest_) {
                    note(from.u64(), at);
                    largest_ = (std::max)(largest_, from.remaining());
                }
                return true;
            },
            ec);
    }

    bool empty() const noexcept { return runs_.empty(); }
    /// No record here has more bytes.
    std::uint32_t record_bytes_max() const noexcept { return static_cast<std::uint32_t>(largest_); }

    /// The record becomes durable with the next flush(), which also runs after each MiB.
    void add(position p, std::span<std::byte const> record, error_code& ec)
    {
        ec = {};
        auto const size = record.size() + prefix_bytes;
        if (!writes_ || size > cursor_.chain().back().header.record_bytes_max)
            begin(size, ec);
        else if (group_.size() + size > group_bytes)
            flush(ec);
        if (ec)
            return;
        record_.clear();
        byte_writer to(record_);
        to.u64(newest_);
        to.u64(p);
        to.bytes(record);
        largest_ = (std::max)(largest_, record.size());
        note(p, group_.add_record(record_));
    }

    /// An error drops the records that were added since the last flush.
    void flush(error_code& ec)
    {
        ec = {};
        if (group_.records() == 0)
            return;
        auto chain = cursor_.chain();
        auto& active = chain.back();
        auto& packed = disk_.pack(group_, active.header, ec);
        active.digest = packed.finish(active.digest, active.positions.last, 1, 0);
        auto const bytes = packed.bytes();
        if (!ec)
            disk_.write(active.used_bytes, bytes, ec);
        if (!ec)
            disk_.sync(ec);
        if (ec) {
            forget();
            return load(newest_);
        }
        active.used_bytes += bytes.size();
        active.positions.last = packed.last();
        group_.begin(active.header, active.positions.last + 1);
        cursor_ = log_cursor(std::move(chain), options_.packing);
    }

    /// Removes all records. Files that a crash leaves do not apply to the log in its new state.
    void remove(error_code& ec)
    {
        ec = {};
        forget();
        error_code none;
        for (auto const& entry : files_.list(options_.directory, none))
            if (!ec)
                files_.remove(options_.directory + '/' + entry.name, ec);
    }

    position last() const override
    {
        return runs_.empty() ? 0 : runs_.rbegin()->first + runs_.rbegin()->second.count - 1;
    }

    std::vector<position_range> missing_from(position_range wanted) const override
    {
        std::vector<position_range> out;
        for (auto i = first_run(wanted.first); i != runs_.end() && i->first <= wanted.last; ++i) {
            if (i->first > wanted.first)
                out.push_back({wanted.first, i->first - 1});
            wanted.first = (std::max)(wanted.first, i->first + i->second.count);
        }
        if (!wanted.empty())
            out.push_back(wanted);
        return out;
    }

    void read(position_range wanted,
              std::function<void(position, std::span<std::byte const>)> const& f,
              error_code& ec) override
    {
        flush(ec);
        for (auto i = first_run(wanted.first); i != runs_.end() && i->first <= wanted.last && !ec;
             ++i) {
            auto const& [p, run] = *i;
            position const from = (std::max)(wanted.first, p),
                           to = (std::min)(wanted.last, p + run.count - 1);
            if (from <= to)
                cursor_.read(
                    source_, {run.at + (from - p), run.at + (to - p)},
                    [&](position at, std::span<std::byte const> record) {
                        f(p + (at - run.at), record.subspan(prefix_bytes));
                        return true;
                    },
                    ec);
        }
    }

private:
    static constexpr std::size_t prefix_bytes = 16, group_bytes = 1 << 20;

    struct run {
        position at = 0; ///< The position of the run's first record in this log.
        std::uint64_t count = 0;
    };

    void forget()
    {
        disk_.close_all();
        source_ = directory_source<Files>(files_, options_.directory); // File names will be reused.
        writes_ = false;
        runs_.clear();
        group_.begin({}, 1);
    }

    // Opens a segment to write to, for records of that size too.
    void begin(std::size_t record_bytes, error_code& ec)
    {
        flush(ec);
        if (!ec && runs_.empty())
            remove(ec); // Any files there belong to an earlier repair.
        options_.record_bytes_max = static_cast<std::uint32_t>(
            (std::max)(std::size_t{options_.record_bytes_max}, record_bytes));
        disk_.close_all();
        opened_log log;
        // Not the id that a repaired log gets if it has none. Both would use one key and the same nonces.
        if (!ec)
            log = disk_.open(files_, options_, {{~salt_, salt_}, ++salt_}, 0, ec);
        if (!ec && log.lacks != 0)
            ec = errc::no_space;
        if (ec)
            return;
        writes_ = true;
        group_.begin(log.chain.back().header, log.chain.back().positions.last + 1);
        cursor_ = log_cursor(std::move(log.chain), options_.packing);
    }

    void note(position p, position at)
    {
        auto const next = runs_.upper_bound(p);
        if (next != runs_.begin()) {
            auto& [first, before] = *std::prev(next);
            if (p < first + before.count)
                return;
            if (p == first + before.count && at == before.at + before.count) {
                ++before.count;
                return;
            }
        }
        runs_.emplace(p, run{at, 1});
    }

    auto first_run(position p) const
    {
        auto const next = runs_.upper_bound(p);
        return next == runs_.begin() ? next : std::prev(next);
    }

    Files files_;
    wal_options options_;
    directory_source<Files> source_;
    log_files<Files> disk_;
    std::uint64_t salt_;
    std::uint64_t newest_ = 0;
    std::size_t largest_ = 0;
    log_cursor cursor_;
    group_builder group_;
    std::vector<std::byte> record_;
    std::map<position, run> runs_; ///< By the position in the damaged log.
    bool writes_ = false;          ///< disk_ has the log open.
};

} // namespace perdure::detail

#endif
