// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_ADMIN_ADMIN_BACKUPS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_ADMIN_ADMIN_BACKUPS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/id_map.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/durable/detail/log/command_log.hpp>
#include <perdure/durable/detail/log/committed_log.hpp>
#include <perdure/durable/detail/snapshots/snapshot_files.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/admin/admin_message.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* A member's side of `perdure-ctl backup`. It takes a snapshot that has every command that was
 * acknowledged before the request, and lets the caller read its files as they are, even encrypted.
 *
 * The files stay open while the caller reads them, because newer snapshots may replace them.
 */
class admin_backups : public std::enable_shared_from_this<admin_backups> {
public:
    using reply = shared_function<void(error_code, std::vector<std::byte>)>;

    admin_backups(any_world world, std::weak_ptr<state_engine> state)
        : world_(std::move(world)), state_(std::move(state))
    {
    }

    /// Replies with an admin_message::backup_list.
    void begin(member_id caller, reply const& done)
    {
        auto const state = state_.lock();
        if (!state)
            return done(errc::closed, {});
        state->when_current([self = shared_from_this(), caller, done](error_code ec) {
            if (ec)
                return done(ec, {});
            // A read may run in the middle of a batch of commands, and a snapshot must not.
            run_on(self->world_.get_executor(), [self, caller, done] { self->save(caller, done); });
        });
    }

    void read(member_id caller, admin_message::request const& r, reply const& done)
    {
        auto const found = held_.find(caller);
        auto const held = found == held_.end() ? nullptr : found->second;
        auto* const file = held ? held->find(r.file, r.is_pack) : nullptr;
        if (file == nullptr)
            return done(explained(asio::error::invalid_argument,
                                  "it no longer holds the files of this backup; begin again"),
                        {});
        held->used = world_.now_with_suspend();
        world_.file_job(
            [held, file, offset = r.offset](any_files&, error_code& ec) {
                return snapshot_files::read_part(*file, offset, snapshot_part_bytes, ec);
            },
            done);
    }

    void release_unused(time_point now)
    {
        held_.erase_if([now](auto const& h) { return now - h.second->used > unused_max; });
    }
    bool holds_files() const noexcept { return !held_.empty(); }

private:
    static constexpr std::size_t callers_max = 4;
    static constexpr std::chrono::minutes unused_max{2};

    struct held_files {
        std::vector<snapshot_files::open_file<any_files>> files;
        time_point used{};

        snapshot_files::open_file<any_files>* find(std::uint64_t id, bool is_pack)
        {
            for (auto& f : files)
                if (f.of.id == id && f.of.pack == is_pack)
                    return &f;
            return nullptr;
        }
    };

    void save(member_id caller, reply const& done)
    {
        auto const state = state_.lock();
        auto const* const log = state ? committed_entries(state->source().log()) : nullptr;
        if (auto const ec = log ? log->refusal() : errc::closed)
            return done(ec, {});
        auto m = state->source().manifest();
        m.log = log->id();
        auto saved = [self = shared_from_this(), caller, done, m = manifest_format::encode(m),
                      directory = state->options().directory +
                                  "/snapshots"](error_code ec, snapshot_info const& info) {
            if (ec)
                return done(ec, {});
            self->hold(caller, directory, info.id, {.last = info.position, .manifest = m}, done);
        };
        state->source().group_snapshot(
            make_arriving<snapshot_info>(std::move(saved), state->executor()), false);
    }

    void hold(member_id caller, std::string const& directory, std::uint64_t snapshot,
              admin_message::backup_list const& header, reply const& done)
    {
        auto const held = new_shared<held_files>();
        world_.file_job(
            [held, directory, snapshot, header](any_files& files, error_code& ec) {
                auto list = header;
                held->files = snapshot_files::open_snapshot(files, directory, snapshot, ec);
                for (auto const& f : held->files)
                    list.files.push_back({f.of.id, f.of.pack, f.of.size});
                return encode(list);
            },
            [self = shared_from_this(), caller, held, done](error_code ec,
                                                            std::vector<std::byte> list) {
                if (ec)
                    return done(ec, {});
                held->used = self->world_.now_with_suspend();
                self->held_[caller] = held;
                if (self->held_.size() > callers_max)
                    self->held_.erase(std::ranges::min_element(
                        self->held_, {}, [](auto const& h) { return h.second->used; }));
                done({}, std::move(list));
            });
    }

    any_world world_;
    std::weak_ptr<state_engine> state_;
    id_map<member_id, std::shared_ptr<held_files>> held_; ///< By caller.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
