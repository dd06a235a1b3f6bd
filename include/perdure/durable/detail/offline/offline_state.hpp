// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_OFFLINE_OFFLINE_STATE_HPP
#define PERDURE_DURABLE_DETAIL_OFFLINE_OFFLINE_STATE_HPP

#include <perdure/durable/detail/applied_state.hpp>
#include <perdure/durable/detail/database/applied_database.hpp>
#include <perdure/durable/detail/database/database_image.hpp>
#include <perdure/durable/detail/offline/offline_directory.hpp>

#include <boost/system/system_error.hpp>

#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

/* A state that is replayed from an offline_directory, changed, and saved elsewhere. The two classes
 * have the same members. All functions block, and throw boost::system::system_error.
 *
 *     load   { look_ahead }   { apply }   finish   [ change ]   image
 */
namespace perdure::detail {

class offline_memory {
public:
    /// `from` outlives this object.
    offline_memory(offline_directory& from, durable_codec codec)
        : from_(from),
          codec_(std::move(codec)),
          state_(codec_.types, from.options().sessions, state_use::trial)
    {
    }

    /// Returns the log's metadata in the snapshot. `next` becomes the first position that it lacks.
    std::vector<std::byte> load(position& next)
    {
        std::vector<std::byte> resume;
        if (auto image = from_.load(codec_, next)) {
            resume = std::move(image->resume);
            state_.load(std::move(*image), next);
        }
        if (!from_.options().accepts_changed_results)
            state_.results().check_up_to(wal_format::position_limit, 0);
        return resume;
    }

    void look_ahead(skip_record const& r) { state_.look_ahead(r); }
    /// Passes over an empty record.
    void apply(position at, std::span<std::byte const> record)
    {
        if (record.empty())
            return state_.skip(at);
        auto& command = commands_(codec_.types, record);
        command.archives = &archives_;
        std::string why;
        error_code ec;
        state_.replay(command, at, record, why, ec);
        if (ec)
            throw boost::system::system_error(ec, "record " + std::to_string(at) + ' ' + why);
    }
    void finish() const
    {
        if (!state_.whole())
            throw boost::system::system_error(errc::no_snapshot, "its snapshot has later commands");
    }

    /// Null until the replay has passed all commands that a snapshot in slices may hold.
    any_state const* value() const noexcept { return state_.whole() ? &state_.value() : nullptr; }
    remembered_keys const& keys() const noexcept { return state_.sessions().keys(); }
    void change(shared_function<void(any_state&)> const& f) { f(state_.value()); }
    /// It has only the state, and is valid as long as this object.
    durable_image image() const { return {.saved = &state_.value()}; }

private:
    offline_directory& from_;
    durable_codec codec_;
    applied_state<durable_types> state_;
    command_archives archives_;
    other_commands<durable_types> commands_;
};

/// Unpacks the database into the directory, in place of any earlier one. `Edge` is its database_edge.
template <class Edge>
class offline_database {
public:
    offline_database(offline_directory& from, durable_codec codec)
        : from_(from),
          codec_(std::move(codec)),
          database_(codec_.types, {&Edge::database_of, codec_.types.move_result},
                    from.options().sessions)
    {
        loading_->files.emplace(from.world().blocking_files(), from.options().directory,
                                from.world().entropy());
    }

    std::vector<std::byte> load(position& next)
    {
        codec_.types.new_state = [loading = loading_](state_use) -> any_state* {
            return new database_image(loading);
        };
        auto image = from_.load(codec_, next).value_or(durable_image());
        auto const& stored = image.loaded ? static_cast<database_image&>(*image.loaded) : contents_;
        database_.replace(*loading_->files, stored.copy.value_or(database_files::unpacked()),
                          stored.commands, {}, false);
        database_.resume(stored.commands, std::move(image.sessions), {});
        return std::move(image.resume);
    }

    /// A database undoes a command that throws, so it has no skips.
    void look_ahead(skip_record const&) {}
    void apply(position at, std::span<std::byte const> record)
    {
        if (!record.empty())
            database_.apply({at, record}, true, !from_.options().accepts_changed_results);
        if (database_.is_transaction_full())
            database_.commit();
    }
    void finish()
    {
        database_.check_last_commands();
        database_.commit();
    }

    remembered_keys const& keys() const noexcept { return database_.sessions().keys(); }
    void change(shared_function<void(any_state&)> const& f) { database_.change(f); }
    durable_image image()
    {
        contents_.commands = database_.sync();
        contents_.frozen = database_.freeze();
        return {.saved = &contents_};
    }

private:
    offline_directory& from_;
    durable_codec codec_;
    std::shared_ptr<database_loading> loading_ = std::make_shared<database_loading>();
    applied_database database_;
    database_image contents_{nullptr};
};

} // namespace perdure::detail

#endif
