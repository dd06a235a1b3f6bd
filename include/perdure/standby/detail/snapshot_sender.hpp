// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_SNAPSHOT_SENDER_HPP
#define PERDURE_STANDBY_DETAIL_SNAPSHOT_SENDER_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/durable/detail/log/disk_log.hpp>
#include <perdure/durable/detail/snapshots/decrypted_snapshot.hpp>
#include <perdure/durable/detail/snapshots/snapshot_files.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/snapshot/detail/store/reader.hpp>
#include <perdure/standby/detail/message.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/log_hold.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Reads the newest snapshot of a durable state for a standby, and keeps the log from there as long as it lives.
 *
 * It verifies the files first. If they are damaged, it takes a new snapshot.
 * The files stay open, so that newer snapshots do not disturb it. A standby without their key gets
 * them decrypted, as it gets the records.
 *
 * Invariants:
 *   1. one search for a snapshot runs at a time, and the files that it finds never change.
 */
template <class World>
class snapshot_sender : public driver<snapshot_sender<World>, World> {
    using base = driver<snapshot_sender, World>;
    using base::executor_, base::file_job, base::on_loop;

public:
    using part_function = std::function<void(standby_format::copy_part)>;

    /// @param first  the snapshot must have all earlier records, because they cannot be sent
    snapshot_sender(World world, std::shared_ptr<state_engine> const& state, position first,
                    std::string hold_name)
        : base(std::move(world)), state_(state), first_(first), hold_name_(std::move(hold_name))
    {
    }

    /// Calls `on_part` with the part, unless it cannot be read: then the standby asks anew.
    void read(standby_format::copy_ask const& what, part_function on_part)
    {
        if (!files_) {
            asked_ = what;
            if (!std::exchange(on_part_, std::move(on_part)))
                prepare(true);
            return;
        }
        if (what.file >= files_->count())
            return;
        auto const bytes = std::make_shared<std::vector<std::byte>>();
        file_job([files = files_, bytes, what](any_files&,
                                               error_code& ec) { *bytes = files->read(what, ec); },
                 [this, bytes, what, on_part = std::move(on_part)](error_code ec) {
                     has_failed_ = has_failed_ || ec;
                     if (ec)
                         return;
                     auto const of = files_->file(what.file);
                     on_part({.session = what.session,
                              .file = what.file,
                              .files = files_->count(),
                              .offset = what.offset,
                              .size = of.size,
                              .from = files_->from,
                              .snapshot = of.id,
                              .pack = of.pack,
                              .bytes = *bytes});
                 });
    }

    /// Whether a part could not be read. A new sender verifies the files again.
    bool has_failed() const noexcept { return has_failed_; }

private:
    static constexpr std::size_t part_bytes = standby_format::copy_part::bytes_max;

    /// The files as the standby gets them.
    struct sent_files {
        std::vector<snapshot_files::open_file<any_files>> stored;
        std::unique_ptr<decrypted_snapshot<any_files>> decrypted; ///< It takes their place.
        position from = 0;

        std::uint32_t count() const
        {
            return decrypted ? 1 : static_cast<std::uint32_t>(stored.size());
        }
        snapshot_files::snapshot_file file(std::uint32_t number) const
        {
            return decrypted ? decrypted->file() : stored[number].of;
        }
        std::vector<std::byte> read(standby_format::copy_ask const& what, error_code& ec)
        {
            return decrypted
                       ? decrypted->read_part(what.offset, part_bytes, ec)
                       : snapshot_files::read_part(stored[what.file], what.offset, part_bytes, ec);
        }
    };

    void prepare(bool may_take, bool is_new = false)
    {
        BOOST_ASSERT(on_part_);
        auto const found = std::make_shared<sent_files>();
        file_job(
            [found, is_new, directory = state_directory(state_->options().directory).snapshots(),
             options = state_->options().snapshots,
             has_keys = asked_.has_keys](any_files& files, error_code& ec) {
                auto& stored = found->stored = snapshot_files::open_newest(files, directory, ec);
                if (ec || stored.empty())
                    return;
                auto const header = snapshot_files::header_of(stored.back().file, ec);
                found->from = header.codec_version == checkpoint_version ? 0 : header.position;
                if (!ec && !has_keys && snapshot_format::is_encrypted(header.flags))
                    found->decrypted = std::make_unique<decrypted_snapshot<any_files>>(
                        std::move(stored), options, ec);
                // One that was just taken has had no time to rot, but its packs may be old.
                else if (!is_new || stored.size() != 1)
                    snapshot_files::verify(stored, ec);
            },
            [this, found, may_take](error_code ec) {
                auto* const log =
                    state_->source().disk() ? state_->source().disk()->wal() : nullptr;
                if (ec)
                    state_->source().distrust_snapshots();
                else if (!log)
                    ec = errc::closed;
                else if (found->from >= first_)
                    hold_ = log->hold(found->from, hold_name_, ec);
                if (ec || found->from < first_) {
                    if (may_take)
                        return take();
                    on_part_ = nullptr;
                    return;
                }
                BOOST_ASSERT(!files_);
                files_ = found;
                read(asked_, std::exchange(on_part_, nullptr));
            });
    }

    /// Takes a snapshot, because the newest one is missing, damaged, too old or already replaced.
    void take()
    {
        auto& taken = make_arriving<snapshot_info>(
            on_loop([this](error_code ec, snapshot_info const&) { prepare(false, !ec); }),
            executor_);
        state_->host().types().database ? state_->source().group_snapshot(taken, false)
                                        : state_->snapshot(taken);
    }

    std::shared_ptr<state_engine> state_;
    position first_;
    std::string hold_name_;
    standby_format::copy_ask asked_{};
    part_function on_part_; ///< For `asked_`, while it prepares.
    bool has_failed_ = false;
    std::shared_ptr<sent_files> files_; ///< Null until they were found.
    basic_log_hold<World> hold_;
};

} // namespace perdure::detail

#endif
