// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_SNAPSHOT_GIVER_HPP
#define PERDURE_STANDBY_DETAIL_SNAPSHOT_GIVER_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/snapshot/reader.hpp>
#include <perdure/standby/detail/message.hpp>
#include <perdure/standby/detail/standby_disk.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/log_hold.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <algorithm>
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
 * It verifies the files first, because the standby replaces its own state with them. If they are damaged, it takes a new snapshot.
 * The files stay open, so that newer snapshots do not disturb it. It must not outlive the log.
 *
 * Invariants:
 *   1. one search for a snapshot runs at a time, and the files that it finds never change.
 */
template <class World>
class snapshot_giver : public driver<snapshot_giver<World>, World> {
    using base = driver<snapshot_giver, World>;
    using base::executor_, base::file_job, base::on_loop;

public:
    using give_function = std::function<void(standby_format::copy_part)>;

    snapshot_giver(World world, std::shared_ptr<state_engine> const& state, basic_wal<World>& log,
                   std::string who)
        : base(std::move(world)), state_(state), log_(log), who_(std::move(who))
    {
    }

    /// Calls `give` with the part, unless it cannot be read: then the standby asks anew.
    void read(standby_format::copy_ask const& what, give_function give)
    {
        if (!files_) {
            asked_ = what;
            if (!std::exchange(give_, std::move(give)))
                prepare(true);
            return;
        }
        if (what.file >= files_->size())
            return;
        auto const bytes = std::make_shared<std::vector<std::byte>>();
        file_job(
            [files = files_, bytes, what](any_files&, error_code& ec) {
                auto& f = (*files)[what.file];
                bytes->resize(static_cast<std::size_t>(std::min<std::uint64_t>(
                    part_bytes, f.of.size - (std::min)(f.of.size, what.offset))));
                if (f.file.read_at(what.offset, *bytes, ec) != bytes->size() && !ec)
                    ec = errc::truncated;
            },
            [this, bytes, what, give = std::move(give)](error_code ec) {
                if (ec)
                    return;
                auto const& of = (*files_)[what.file].of;
                give({.session = what.session,
                      .file = what.file,
                      .files = static_cast<std::uint32_t>(files_->size()),
                      .offset = what.offset,
                      .size = of.size,
                      .from = from_,
                      .snapshot = of.id,
                      .pack = of.pack,
                      .bytes = *bytes});
            });
    }

    /// It still looks for a snapshot. That may take longer than the standby waits before it asks again.
    bool prepares() const noexcept { return give_ != nullptr; }

private:
    struct open_file {
        standby_disk::snapshot_file of;
        any_files::file file;
    };
    using open_files = std::vector<open_file>;

    static constexpr std::size_t part_bytes = 1 << 20;

    static void verify(open_file& snapshot, open_files& all, error_code& ec)
    {
        auto const file_of = [&](snapshot_chunk const& c) -> any_files::file* {
            for (auto& f : all)
                if (c.pack == (f.of.pack ? f.of.id : 0))
                    return &f.file;
            ec = errc::truncated;
            return nullptr;
        };
        standby_disk::verify_chunks(read_frame(snapshot.file, snapshot.of.size, ec), file_of, ec);
    }

    void prepare(bool may_take, bool is_new = false)
    {
        BOOST_ASSERT(prepares());
        struct result {
            open_files files;
            position from = 0;
        };
        auto const found = std::make_shared<result>();
        file_job(
            [found, is_new, directory = state_->directory() + "/snapshots"](any_files& files,
                                                                            error_code& ec) {
                for (auto const& f : standby_disk::snapshots_in(files, directory)) {
                    // Packs belong to whoever needs them; of the snapshots the newest.
                    if (!f.pack)
                        std::erase_if(found->files, [](auto const& o) { return !o.of.pack; });
                    found->files.push_back(
                        {f, files.open(directory + '/' + standby_disk::name_of(f), open_mode::read,
                                       ec)});
                    if (ec)
                        return;
                }
                for (auto& f : found->files) {
                    if (f.of.pack)
                        continue;
                    found->from = standby_disk::header_of(f.file, ec).position;
                    // One that was just taken has had no time to rot, but its packs may be old.
                    if (!ec && (!is_new || found->files.size() != 1))
                        verify(f, found->files, ec);
                }
            },
            [this, found, may_take](error_code ec) {
                if (ec)
                    state_->distrust_snapshots();
                else if (found->from != 0)
                    hold_ = log_.hold(found->from, who_, ec);
                if (ec || found->from == 0) {
                    if (may_take)
                        return take();
                    give_ = nullptr;
                    return;
                }
                BOOST_ASSERT(!files_);
                from_ = found->from;
                files_ = std::make_shared<open_files>(std::move(found->files));
                read(asked_, std::exchange(give_, nullptr));
            });
    }

    /// There is none yet, it is damaged, or it went while we looked.
    void take()
    {
        state_->snapshot(make_arriving<snapshot_info>(
            on_loop([this](error_code ec, snapshot_info const&) { prepare(false, !ec); }),
            executor_));
    }

    std::shared_ptr<state_engine> state_;
    basic_wal<World>& log_;
    std::string who_;
    standby_format::copy_ask asked_{};
    give_function give_; ///< For `asked_`, while it prepares.
    position from_ = 0;
    std::shared_ptr<open_files> files_; ///< Null until they were found.
    basic_log_hold<World> hold_;
};

} // namespace perdure::detail

#endif
