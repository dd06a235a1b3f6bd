// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_COMMAND_HPP
#define PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_COMMAND_HPP

#include <perdure/durable/detail/commands/command_stamp.hpp>
#include <perdure/durable/detail/commands/stored_errors.hpp>
#include <perdure/durable/detail/database/database_notes.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/durable/embedded_database.hpp>
#include <perdure/snapshot/archive_io.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <new>
#include <optional>
#include <span>
#include <stdexcept>
#include <vector>

namespace perdure::detail {

/* Stands between applied_state and the commands of one transaction. It puts a savepoint around each,
 * and notes its result.
 *
 * For a command that the database already has, it only repeats that result. So applied_state rebuilds
 * sessions and keys from a snapshot and the log, as it does for all states.
 */
class database_command final : public any_command {
public:
    database_command(embedded_database& database, any_command* (*make)())
        : database_(database), make_(make)
    {
    }

    /// Null unless the database takes stamps.
    stamped_database* stamped() const noexcept { return stamped_; }

    /// Prepares for the next record.
    void run(any_command& command, std::optional<command_stamp> const& stamp) noexcept
    {
        command_ = &command;
        stamp_ = stamp;
        outcome_ = {};
    }
    void repeat(noted_result const& result) noexcept
    {
        command_ = nullptr;
        noted_ = result;
        outcome_ = {result.is_error ? command_effect::failed : command_effect::unknown};
    }
    /// Of the last record.
    command_outcome sql_outcome() const noexcept { return outcome_; }
    /// Call it after each record, because applied_state takes all exceptions for results.
    void rethrow_fault() const
    {
        if (fault_)
            std::rethrow_exception(fault_);
    }

    /// The note of this transaction.
    std::span<std::byte const> results() const noexcept { return results_; }
    void on_committed() noexcept
    {
        results_.clear();
        kept_.clear();
        kept_bytes_.clear();
    }

    /// Calls `step(false)`, and `step(true)` after an interruption, which undoes the transaction.
    void despite_interruptions(auto step)
    {
        constexpr int repeats_max = 3; // Then the cause is not one that the database can remove.
        for (int repeats = 0;; ++repeats)
            try {
                return step(repeats != 0);
            } catch (...) {
                if (repeats == repeats_max || !database_.recover_from_interruption())
                    throw;
            }
    }

    /// Begins the transaction again, with the commands that it had kept.
    void repeat_transaction(any_state& value)
    {
        database_.begin();
        std::unique_ptr<any_command> const again(make_());
        for (auto const& k : kept_) {
            decode_again(*again, std::span(kept_bytes_).subspan(k.offset, k.size), k.version);
            begin(k.stamp);
            again->apply(value, k.info);
            database_.check_command();
            keep();
        }
        if (stamped_) // The rejected command is still the last one.
            stamped_->set_stamp(stamp_);
    }

    bool decode(std::span<std::byte const> bytes, std::uint16_t version) override
    {
        bytes_ = bytes;
        version_ = version;
        return !command_ || command_->decode(bytes, version);
    }
    void apply(any_state& value, apply_info const& info) override
    {
        if (!command_ && noted_.is_error)
            throw boost::system::system_error(errors_.decode(noted_.bytes));
        if (!command_)
            return;
        at_ = info.at;
        std::exception_ptr rejected;
        try {
            despite_interruptions([&](bool is_repeated) {
                if (is_repeated) {
                    repeat_transaction(value);
                    decode_again(*command_, bytes_, version_); // `apply` may have moved from it.
                }
                rejected = apply_or_undo(value, info);
            });
        } catch (...) {
            fault_ = std::current_exception();
            throw;
        }
        if (rejected)
            std::rethrow_exception(rejected);
    }
    void save_result(byte_sink& sink, command_archives*) const override
    {
        if (!command_)
            return write(as_bytes(noted_.bytes), sink);
        memory_sink encoded;
        command_->save_result(encoded);
        write(encoded.bytes(), sink);
        try {
            if (!encoded.bytes().empty())
                noted_result{false, as_text(encoded.bytes())}.append_to(results_, at_);
        } catch (...) {
            fault_ = std::current_exception();
        }
    }
    void load_result(byte_source& source) override
    {
        if (command_)
            command_->load_result(source);
    }

    // applied_state uses none of these.
    void append_to(std::vector<std::byte>&, command_forms const*, std::uint16_t) override {}
    plain_result plain() const override { return {}; }
    void conclude(error_code) override {}
    error_code outcome() const override { return {}; }

private:
    struct kept_command {
        apply_info info;
        std::uint16_t version;
        std::size_t offset, size; ///< In kept_bytes_.
        std::optional<command_stamp> stamp{};
    };

    static void write(std::span<std::byte const> bytes, byte_sink& sink)
    {
        for (auto room = sink.exchange(0); !bytes.empty();) {
            auto const n = (std::min)(room.size(), bytes.size());
            std::copy_n(bytes.begin(), n, room.begin());
            bytes = bytes.subspan(n);
            room = sink.exchange(n);
        }
    }

    /// Returns the exception that is the command's result, and throws those of this machine.
    std::exception_ptr apply_or_undo(any_state& value, apply_info const& info)
    {
        std::exception_ptr rejected;
        begin(stamp_);
        try {
            command_->apply(value, info);
            database_.check_command();
        } catch (std::bad_alloc const&) {
            throw;
        } catch (...) {
            rejected = std::current_exception();
        }
        if (!rejected && !database_.is_command_rolled_back()) {
            keep();
            note_outcome();
            kept_.push_back({info, version_, kept_bytes_.size(), bytes_.size(), stamp_});
            kept_bytes_.insert(kept_bytes_.end(), bytes_.begin(), bytes_.end());
            return nullptr;
        }
        bool const has_transaction = database_.end_command(false);
        note_outcome();
        if (!has_transaction)
            repeat_transaction(value);
        if (!rejected)
            return nullptr;
        auto const error = errors_.encode(code_of(rejected, errc::apply_threw));
        noted_result{true, error}.append_to(results_, info.at);
        return rejected;
    }

    void begin(std::optional<command_stamp> const& stamp)
    {
        if (stamped_)
            stamped_->set_stamp(stamp);
        database_.begin_command();
    }

    void note_outcome() noexcept
    {
        if (stamped_)
            outcome_ = stamped_->last_outcome();
    }

    void keep()
    {
        if (database_.is_command_rolled_back())
            throw std::logic_error("a command has rolled back only when it was repeated");
        if (!database_.end_command(true))
            throw std::logic_error("a command has ended the transaction, but was not rejected");
    }

    static void decode_again(any_command& to, std::span<std::byte const> bytes,
                             std::uint16_t version)
    {
        if (!to.decode(bytes, version))
            throw std::runtime_error("a command could not be decoded a second time");
    }

    embedded_database& database_;
    stamped_database* stamped_ = dynamic_cast<stamped_database*>(&database_);
    any_command* (*make_)();
    stored_errors errors_;
    mutable std::exception_ptr fault_;

    any_command* command_ = nullptr; ///< Null: noted_ has its result.
    noted_result noted_;
    command_outcome outcome_;
    std::optional<command_stamp> stamp_;
    std::span<std::byte const> bytes_;
    std::uint16_t version_ = 0;
    position at_ = 0;

    mutable std::vector<std::byte> results_;
    std::vector<kept_command> kept_;
    std::vector<std::byte> kept_bytes_;
};

} // namespace perdure::detail

#endif
