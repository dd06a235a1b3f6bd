// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_MAKE_GROUP_FOUNDING_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_MAKE_GROUP_FOUNDING_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/snapshots/usual_snapshots.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/group/membership/founding_mark.hpp>
#include <perdure/replicated/detail/group/membership/founding_point.hpp>
#include <perdure/replicated/detail/group/membership/group_founding.hpp>
#include <perdure/replicated/detail/group/versions/group_settings.hpp>
#include <perdure/snapshot/detail/store/make_snapshot_engine.hpp>
#include <perdure/wal/basic_wal.hpp>

#include <boost/asio/bind_executor.hpp>
#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Bootstraps a group from a durable state. It writes the first member's directory: a snapshot, and
 * then a log that begins after it. The snapshot alone founds no group, so a founding that crashes
 * between the two can be repeated. The state gets its file `moved` between the two as well, so the
 * state and the group never both take commands.
 */
template <class World>
class group_founding_of final : public group_founding,
                                public std::enable_shared_from_this<group_founding_of<World>> {
public:
    group_founding_of(World world, replicated_options options, std::shared_ptr<state_engine> state,
                      durable_types const& types)
        : world_(std::move(world)),
          executor_(world_.get_executor()),
          options_(std::move(options)),
          state_(std::move(state)),
          types_(types)
    {
        if (options_.members.size() != 1)
            throw std::invalid_argument("replicated_options::members has " +
                                        std::to_string(options_.members.size()) +
                                        "; a group that goes on from a durable state begins with "
                                        "one, and the others are added later");
    }

    asio::any_io_executor const& executor() const noexcept override { return executor_; }

    void begin(waiting<> who) override
    {
        caller_ = std::move(who);
        world_.async_file_job(
            [mark = mark_](auto& files, error_code& ec) { mark.set_if_new(files, ec); },
            asio::bind_executor(executor_, [self = this->shared_from_this()](error_code ec) {
                if (ec)
                    self->finish(ec);
                else
                    self->open_log();
            }));
    }

private:
    void open_log()
    {
        auto options = options_.storage.log;
        options.directory = options_.directory + "/log";
        log_.emplace(world_, std::move(options));
        log_->async_open(asio::bind_executor(
            executor_, [self = this->shared_from_this()](error_code ec, recovery_report const&) {
                if (!ec && self->log_->next_position() != 1)
                    self->remove_mark(make_error_code(boost::system::errc::file_exists));
                else if (ec)
                    self->finish(ec);
                else
                    self->make_read_only();
            }));
    }

    /// Ends a founding whose log has its first record.
    void remove_mark(error_code result)
    {
        world_.async_file_job(
            [mark = mark_](auto& files, error_code&) { mark.remove(files); },
            asio::bind_executor(executor_, [self = this->shared_from_this(), result](error_code) {
                self->finish(result);
            }));
    }

    void finish(error_code ec)
    {
        log_.reset();
        snapshots_ = nullptr;
        if (ec && resumes_on_failure_)
            state_->source().follow(false);
        caller_->complete_all(ec);
    }

    /// Refuses further commands, because they would be missing in the group.
    void make_read_only()
    {
        resumes_on_failure_ = !state_->source().follow(true); // It may have founded a group before.
        state_->when_current([self = this->shared_from_this()](error_code ec) {
            if (ec)
                self->finish(ec);
            else
                self->save_snapshot();
        });
    }

    void save_snapshot()
    {
        disk_ = world_.entropy() | 1;
        point_ = founding_point(options_.consensus, disk_,
                                (std::max)(state_->status().applied, position(1)));
        point_.members.settings = encode(
            group_settings{forms_in(types_), limits_of(options_), group_classes::of(types_)});
        snapshots_ = std::make_unique<usual_snapshots<durable_codec>>(
            make_snapshot_engine(world_, options_.directory + "/snapshots",
                                 options_.storage.snapshots),
            durable_codec{types_, options_.storage.archive, snapshot_layout::of_member()});
        state_->source().save_to(
            *snapshots_, encode(point_),
            [me = this->shared_from_this()](error_code ec, snapshot_info const&) {
                if (ec)
                    me->finish(ec);
                else
                    me->mark_state();
            });
    }

    void mark_state()
    {
        if (state_->options().log.read_only) // Its directory must not change.
            return write_first_records();
        world_.async_file_job(
            [root = state_->options().directory](auto& files, error_code& ec) {
                files.create_directories(root, ec);
                if (!ec)
                    write_small_file(files, root, std::string(state_directory::moved_name), {}, ec);
            },
            asio::bind_executor(executor_, [self = this->shared_from_this()](error_code ec) {
                if (ec)
                    self->unmark_state(ec);
                else
                    self->write_first_records();
            }));
    }
    /// Ends a founding that has failed. The state stays read-only if its mark may remain.
    void unmark_state(error_code result)
    {
        if (!resumes_on_failure_ || state_->options().log.read_only)
            return finish(result);
        world_.async_file_job(
            [old = state_directory(state_->options().directory)](auto& files, error_code& ec) {
                files.remove(old.path(state_directory::moved_name), ec);
                if (!ec)
                    files.sync_directory(old.root(), ec);
            },
            asio::bind_executor(executor_,
                                [self = this->shared_from_this(), result](error_code ec) {
                                    self->resumes_on_failure_ =
                                        !ec || ec == boost::system::errc::no_such_file_or_directory;
                                    self->finish(result);
                                }));
    }

    void write_first_records()
    {
        replica_core first(options_.consensus, disk_, no_delays);
        first.restore(point_);
        first.start(world_.now());
        disk_requests disk;
        first.step(world_.now(), disk);
        records_ = disk.records.encoded();
        std::vector<std::span<std::byte const>> const group(records_.begin(), records_.end());
        log_->async_append_group(
            std::span(group), asio::bind_executor(executor_, [self = this->shared_from_this()](
                                                                 error_code ec, position at) {
                if (at != 0) // The record may be on disk, so the group may exist.
                    self->resumes_on_failure_ = false;
                if (ec)
                    return self->unmark_state(ec);
                self->log_->async_close(asio::bind_executor(
                    self->executor_, [self](error_code) { self->remove_mark({}); }));
            }));
    }

    World world_;
    asio::any_io_executor executor_;
    replicated_options options_;
    std::shared_ptr<state_engine> state_;
    durable_types types_;
    founding_mark mark_{options_.directory};
    waiting<> caller_;
    std::optional<basic_wal<World>> log_;
    std::unique_ptr<durable_snapshots> snapshots_;
    bool resumes_on_failure_ = false; ///< If the founding fails, the state accepts commands again.
    std::uint64_t disk_ = 0;          ///< The new disk's id.
    log_point point_{};
    std::vector<std::vector<std::byte>> records_;
};

template <class World>
std::shared_ptr<group_founding> make_group_founding(World const& world, replicated_options& options,
                                                    std::shared_ptr<state_engine> const& state,
                                                    durable_types const& types)
{
    return std::make_shared<group_founding_of<World>>(world, checked(std::move(options)), state,
                                                      types);
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
