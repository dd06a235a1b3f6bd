// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_DRIVER_HPP
#define PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_DRIVER_HPP

#include <perdure/durable/detail/state_storage.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

namespace perdure::detail {

/// Bytes that other members fetch: a stored snapshot, or a database_offer.
struct served_snapshot {
    snapshot_info info{};
    /// Blocks. It reads fewer bytes only at the end.
    shared_function<std::size_t(std::uint64_t offset, std::span<std::byte>, error_code&)> read{};
};

/// The storage of a database_state, with the calls that only a database has. database_runner
/// implements it, so that other programs do not compile it.
class database_driver : public state_storage {
public:
    /// Calls `read` off the loop. `done` gets the code of its exception.
    /// @param is_wanted  is polled on the loop, unless it is empty. Once it returns false, the query
    ///                   is skipped or interrupted, and `done` gets operation_aborted.
    virtual void query(shared_function<void(any_state const&)> read, done_function done,
                       shared_function<bool()> is_wanted) = 0;

    // -- transfers between members

    /// Takes the next part of an offer, and whether it is the last.
    using part_function = shared_function<void(std::span<std::byte const>, bool)>;
    /// The files of an offer are safe, and this is its encoded checkpoint.
    using arrived_function = shared_function<void(error_code, std::span<std::byte const>)>;

    /// Begins a snapshot that another member can fetch, if one may begin now.
    virtual void save_for_member() = 0;
    /// The offer that belongs to the snapshot which is being reported as taken. Null if it has none.
    virtual std::shared_ptr<served_snapshot> take_offer() = 0;
    /// Empty unless `first` begins an offer. `more` is called when there is room for another part.
    virtual part_function receive(std::span<std::byte const> first, shared_function<void()> more,
                                  arrived_function done) = 0;

    // -- after a restart, when the database may have commands that the log has not decided again

    /// The position of the last such command. 0 if there is none, and after is_ahead_by().
    virtual position ahead_until() const = 0;
    /// Whether the database has exactly the decided commands, and then these.
    virtual bool is_ahead_by(std::span<decided_command const>) = 0;
};

} // namespace perdure::detail

#endif
