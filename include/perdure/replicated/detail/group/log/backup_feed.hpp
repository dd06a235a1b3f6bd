// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_LOG_BACKUP_FEED_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_LOG_BACKUP_FEED_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/detail/fifo.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/log/committed_log.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/group/health/majority_verdict.hpp>
#include <perdure/replicated/detail/group/health/result_exchange.hpp>
#include <perdure/replicated/detail/group/log/older_entries.hpp>
#include <perdure/replicated/detail/group/pending_requests.hpp>
#include <perdure/time.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Gives a replica's committed entries to continuous backups, from memory or from the disk.
class backup_feed final : public committed_log {
public:
    /// @param kept_max  the bytes of entries that a reader may keep after the log has dropped them
    /// @param step      makes the member take a step
    /// @param is_sending answers sends_state()
    backup_feed(std::shared_ptr<replica_core const> r, result_exchange const& results,
                majority_verdict const& verdict, pending_requests const& requests,
                older_entries& older, std::size_t kept_max, shared_function<void()> step,
                shared_function<bool()> is_sending)
        : replica_(std::move(r)),
          results_(results),
          verdict_(verdict),
          requests_(requests),
          older_(older),
          kept_max_(kept_max),
          step_(std::move(step)),
          is_sending_(std::move(is_sending))
    {
    }

    wal_format::log_id id() const override { return {replica_->members().group, 0}; }
    log_extent entries() const override { return {older_.first(), replica_->point().index + 1}; }
    position last_change() const override { return requests_.last_change(); }
    bool leads(time_point now) const override
    {
        return replica_->lead().settled(replica_->log()) && replica_->leader(now) != 0;
    }
    bool follows(time_point now) const override
    {
        auto const leader = replica_->leader(now);
        return leader != 0 && leader != replica_->options().self;
    }
    bool sends_state() const override { return is_sending_(); }
    error_code refusal() const override
    {
        if (!verdict_.is_outvoted() && !results_.differs_from_majority())
            return {};
        return explained(errc::wrong_type,
                         "the state of this member, which differs from that of a majority and "
                         "gives no backup; see its problems");
    }
    std::shared_ptr<committed_reader> follow(position from, shared_function<void()> wake) override
    {
        readers_.erase_if([](auto const& r) { return r.expired(); });
        auto made = new_shared<reader>(*this, older_.follow(from, std::move(wake)));
        readers_.push_back(made);
        return made;
    }
    position last_inherited() const override
    {
        return replica_->lead().leading() ? replica_->lead().inherited() : replica_->log().length();
    }

    /// Call it before the replica hears of a snapshot, because it then drops entries.
    void keep_unread()
    {
        for (auto const& weak : readers_)
            if (auto const r = weak.lock())
                r->keep(kept_max_);
    }

private:
    /// A backup calls it only while the state, and so the feed, exists.
    class reader final : public committed_reader {
    public:
        reader(backup_feed& feed, std::shared_ptr<entry_stream> stream)
            : feed_(feed), stream_(std::move(stream))
        {
        }

        /// Shares the bytes of the next entries in memory, until it has this many.
        void keep(std::size_t bytes)
        {
            auto const& log = feed_.replica_->log();
            std::size_t kept = 0;
            for (auto e = stream_->entries.begin(); e != stream_->entries.end() && kept < bytes;
                 ++e)
                kept += size_of(*e);
            if (kept >= bytes || stream_->end() <= log.base())
                return;
            for (auto& e : log.entries(stream_->end(), feed_.replica_->point().index, bytes - kept))
                stream_->entries.push_back(std::move(e));
        }

        std::optional<std::size_t> read(std::size_t bytes, visitor const& visit) override
        {
            keep(bytes);
            auto& s = *stream_;
            if (s.entries.empty() && s.first <= feed_.replica_->point().index) {
                if (!feed_.older_.is_only_on_disk(s.first))
                    return std::nullopt;
                s.wants_more = true;
                feed_.step_();
            }
            std::size_t count = 0;
            std::vector<std::byte> record;
            for (std::size_t taken = 0; taken < bytes && !s.entries.empty(); ++count) {
                auto const& e = s.entries.front();
                record.assign(1, backup_entry_tag);
                byte_writer out(record);
                field_writer<byte_writer>{out}(e.kind, e.from.disk, e.from.boot, e.from.number,
                                               e.bytes.view());
                visit(s.first++, record);
                taken += size_of(e);
                s.entries.pop_front();
            }
            return count;
        }

    private:
        static std::size_t size_of(log_entry const& e) { return entry_overhead + e.bytes.size(); }

        backup_feed& feed_;
        std::shared_ptr<entry_stream> stream_;
    };

    std::shared_ptr<replica_core const> replica_;
    result_exchange const& results_;
    majority_verdict const& verdict_;
    pending_requests const& requests_;
    older_entries& older_;
    std::size_t kept_max_;
    shared_function<void()> step_;
    shared_function<bool()> is_sending_;
    fifo<std::weak_ptr<reader>> readers_;
};

} // namespace perdure::detail

#endif
