// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_BACKUP_FEED_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_BACKUP_FEED_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/durable/detail/committed_log.hpp>
#include <perdure/replicated/consensus/entry.hpp>
#include <perdure/replicated/consensus/replica.hpp>
#include <perdure/replicated/group/detail/result_exchange.hpp>
#include <perdure/time.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Gives a replica's committed entries to continuous backups.
class backup_feed final : public committed_log {
public:
    /// @param kept_max  the bytes of entries that a reader may keep after the log has dropped them
    backup_feed(std::shared_ptr<replica const> r, result_exchange const& results,
                std::size_t kept_max)
        : replica_(std::move(r)), results_(results), kept_max_(kept_max)
    {
    }

    wal_format::log_id id() const override { return {replica_->members().group, 0}; }
    log_extent entries() const override
    {
        return {replica_->log().base() + 1, replica_->point().index + 1};
    }
    bool leads(time_point now) const override
    {
        return replica_->lead().settled(replica_->log()) && replica_->leader(now) != 0;
    }
    error_code refusal() const override
    {
        if (!results_.is_outvoted())
            return {};
        return explained(errc::wrong_type,
                         "the state of this member, which differs from that of a majority and "
                         "gives no backup; hand over, and start it with an empty directory");
    }
    std::shared_ptr<committed_reader> follow(position from) override
    {
        std::erase_if(readers_, [](auto const& r) { return r.expired(); });
        auto made = std::make_shared<reader>(replica_, from);
        readers_.push_back(made);
        return made;
    }

    /// Call it before the replica hears of a snapshot, because it then drops entries.
    void keep_unread()
    {
        for (auto const& weak : readers_)
            if (auto const r = weak.lock())
                r->keep(kept_max_);
    }

private:
    class reader final : public committed_reader {
    public:
        reader(std::shared_ptr<replica const> r, position from)
            : replica_(std::move(r)), next_(from)
        {
        }

        /// Shares the bytes of the next entries, until it has this many.
        void keep(std::size_t bytes)
        {
            auto const& log = replica_->log();
            for (auto i = next_ + kept_.size();
                 kept_bytes_ < bytes && i > log.base() && i <= replica_->point().index &&
                 log[i].kind != entry_kind::lost;
                 ++i)
                kept_bytes_ += size_of(kept_.emplace_back(log[i]));
        }

        std::optional<std::size_t> read(std::size_t bytes, visitor const& visit) override
        {
            keep(bytes);
            if (kept_.empty() && next_ <= replica_->point().index)
                return std::nullopt;
            std::size_t count = 0;
            std::vector<std::byte> record;
            for (std::size_t taken = 0; taken < bytes && !kept_.empty(); ++count) {
                auto const& e = kept_.front();
                record.assign(1, backup_entry_tag);
                byte_writer out(record);
                field_writer<byte_writer>{out}(e.kind, e.from.disk, e.from.boot, e.from.number,
                                               e.bytes.view());
                visit(next_++, record);
                taken += size_of(e);
                kept_bytes_ -= size_of(e);
                kept_.pop_front();
            }
            return count;
        }

    private:
        static std::size_t size_of(log_entry const& e) { return entry_overhead + e.bytes.size(); }

        std::shared_ptr<replica const> replica_;
        position next_;
        std::deque<log_entry> kept_; ///< From next_ on.
        std::size_t kept_bytes_ = 0;
    };

    std::shared_ptr<replica const> replica_;
    result_exchange const& results_;
    std::size_t kept_max_;
    std::vector<std::weak_ptr<reader>> readers_;
};

} // namespace perdure::detail

#endif
