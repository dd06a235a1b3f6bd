// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_EMBEDDED_DATABASE_HPP
#define PERDURE_DURABLE_EMBEDDED_DATABASE_HPP

#include <perdure/world/detail/any_files.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace perdure {

/// The file operations of a state's World, which the concept `world_file_operations` describes.
using any_files = detail::any_files;

/** The operations that perdure needs of a database such as SQLite: see database_state.
 *
 *  perdure applies a batch of commands in one transaction. It adds its own *notes*, which have the
 *  log's position and the results that clients may ask for again.
 *
 *      begin   { begin_command  State::apply  end_command }   put_note  erase_note   commit
 *
 *  After a crash or a power cut, the database must be as some commit() has left it, and no older
 *  than the last sync().
 *
 *  @par Errors         A function throws for a fault of this machine, such as its disk, memory or
 *                      locks. The state then stops, and no command gets that error as its result.
 *  @par Thread safety  Calls come from any thread, but one at a time. So do `apply` and queries.
 *                      The calls for one command come from one thread.
 */
class embedded_database {
public:
    /// A file of a copy: see freeze().
    struct frozen_file {
        std::string name;       ///< 1 to 200 bytes, without a directory.
        std::uint64_t size = 0; ///< In bytes.
        /// Fills `out`, which ends within the file, or throws.
        std::function<void(std::uint64_t offset, std::span<std::byte> out)> read;
    };
    /// Files that open() accepts.
    using frozen_copy = std::vector<frozen_file>;

    virtual ~embedded_database() = default;

    /** Opens the database. It must not change the contents of an existing one, which may be refused.
     *
     *  @param files      those of the state's World, for a database that can use them
     *  @param directory  exists. All files of the database lie directly in it.
     *  @param is_new     it has no database yet: create the state before the first command
     *  @throws boost::system::system_error  with a code of condition::corruption, such as
     *          errc::malformed, if the files are damaged or incomplete. A member then fetches a copy.
     */
    virtual void open(any_files const& files, std::string const& directory, bool is_new) = 0;
    /// Undoes an open transaction, and releases all files. It also follows an open() that threw.
    virtual void close() noexcept = 0;
    /// All notes by their keys. Empty for a database that perdure has never used. Throws as open().
    virtual std::map<std::uint64_t, std::string> notes() = 0;

    /// Begins a transaction.
    virtual void begin() = 0;
    /// May set a savepoint.
    virtual void begin_command() = 0;
    /// `apply` has returned. It may throw to reject the command, for example for a deferred
    /// constraint. Unlike all others, this exception is the command's result.
    virtual void check_command() {}
    /** Keeps the command's changes, or undoes them. It must throw if the command has met a fault of
     *  this machine, even if `apply` has ignored that.
     *
     *  @returns false if the whole transaction was undone with the command. perdure then begins
     *           another one, and repeats the earlier commands.
     */
    virtual bool end_command(bool keep) = 0;
    /// Adds or replaces a note, in the transaction. Keys are below 2^63.
    virtual void put_note(std::uint64_t key, std::string_view bytes) = 0;
    /// Removes a note, in the transaction.
    virtual void erase_note(std::uint64_t key) = 0;
    /// Ends the transaction atomically. It should not wait for the disk.
    virtual void commit() = 0;

    /// Calls `query`, which does not throw. It should then throw if the query has met damage or an
    /// I/O error. Otherwise the query's caller would take that for its result.
    virtual void run_query(std::function<void()> const& query) { query(); }

    /// Makes all commits survive a power cut. No transaction is open.
    virtual void sync() = 0;
    /** Fixes the present contents for a copy, quickly. It directly follows sync().
     *
     *  The files are read on other threads, one call at a time, **while transactions and syncs
     *  continue**. They are destroyed on any thread, before close(), and before the sync() of the next
     *  copy. An exception of freeze() or of a read fails only the copy.
     */
    virtual frozen_copy freeze() = 0;

    /// Checks one file of a copy, and throws if it is damaged. The path ends with the file's name.
    /// A long check should throw once `is_cancelled` returns true.
    using file_check =
        std::function<void(std::string const& path, std::function<bool()> const& is_cancelled)>;
    /// The database's own check, which a copy must pass before it is stored, or accepted from
    /// another member. Empty: there is none. perdure asks once, before open(). The result runs on
    /// any threads, concurrently with all other calls, and may outlive this object.
    virtual file_check copy_check() const { return {}; }

    /// A hash of the present data without the notes, or 0 if the database keeps none. Equal data
    /// must give equal hashes on all machines, because members compare them. perdure asks after
    /// open(), and after each command.
    virtual std::uint64_t data_hash() const noexcept { return 0; }

    /// Asks the running query to end, because its caller has given up. **Another thread calls it**,
    /// perhaps repeatedly, and only during the `query` of run_query(). It must not affect later calls.
    virtual void interrupt_query() noexcept {}

    /// A function of a transaction has thrown. If that was only an interruption, removes its cause,
    /// undoes any open transaction, and returns true. perdure then repeats the uncommitted commands.
    virtual bool recover_from_interruption() { return false; }

    /// Whether `apply` has asked to undo its command, although it has returned a result. perdure asks
    /// after check_command(). It then calls `end_command(false)`, and gives the caller that result.
    virtual bool is_command_rolled_back() const noexcept { return false; }
};

} // namespace perdure

#endif
