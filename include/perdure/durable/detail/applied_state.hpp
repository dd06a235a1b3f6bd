// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_APPLIED_STATE_HPP
#define PERDURE_DURABLE_DETAIL_APPLIED_STATE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/durable/detail/command_record.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/durable/record.hpp>
#include <perdure/durable/sessions.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/explained.hpp>

#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <new>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail {

/* A state as the records of its log have made it: with the position that it has reached, and its clients' sessions.
 *
 * `apply` is called here and nowhere else, and what it throws ends here. If the type promises that it then had no effect, the
 * state goes on, and a replay comes to the same. Otherwise, and when memory runs out, which a replay would not see
 * again, broken() is true from then on: the state may be half changed.
 *
 * What a snapshot in slices held may have effects of later records. It is built beside the state that is shown, and takes its place once
 * these records were applied, too.
 */
template <class Types>
class applied_state {
public:
    applied_state(Types const& types, session_options limits)
        : types_(types), limits_(limits), value_(types.new_state())
    {
    }

    any_state const& value() const noexcept { return *value_; }
    position reached() const noexcept { return reached_; } ///< The last record that was applied.
    /// The last one that value() holds.
    position shown() const noexcept { return coming_ ? shown_ : reached_; }
    client_sessions const& sessions() const noexcept { return sessions_; }
    bool broken() const noexcept { return broken_; }
    std::exception_ptr const& thrown() const noexcept
    {
        return thrown_;
    } ///< By the last `apply`; null if it did not.

    /// Another state stands beside it from now on. Before anything is applied.
    any_state& add(named_types const& type)
    {
        return *value_->beside.emplace(type.first, type.second.new_state()).first->second;
    }

    /// The state before the first command.
    void clear()
    {
        take(*new_states(types_));
        coming_ = nullptr;
        sessions_ = {};
        reached_ = complete_ = 0;
    }

    /// What a snapshot held, which goes up to before `next`.
    void load(durable_image image, position next)
    {
        shown_ = shown();
        coming_ = std::move(image.loaded);
        sessions_ = std::move(image.sessions);
        complete_ = image.sliced ? image.complete : 0;
        sessions_when_complete_ = std::move(image.sessions_when_complete);
        skip(next - 1);
    }

    /// The record at `at` is passed over, and with it all before.
    void skip(position at)
    {
        reached_ = at;
        // Behind the records that a snapshot in slices may hold, clients' results are those that were given then.
        if (complete_ != 0 && at + 1 >= complete_) {
            sessions_ = std::move(sessions_when_complete_);
            complete_ = 0;
        }
        if (coming_ && whole()) {
            take(*coming_);
            replaced_ = std::exchange(coming_, nullptr);
        }
    }

    /// False while a state is loaded that may hold effects of records that it has not reached.
    bool whole() const noexcept { return complete_ == 0; }
    /// Of all states; 0 if they have none, or are not whole.
    std::uint64_t digest() const
    {
        auto sum = value_->digest();
        for (auto const& [name, other] : value_->beside)
            sum += other->digest();
        return whole() ? sum : 0;
    }
    /// What a loaded state took the place of, if there is any: it may be large, and take long to destroy.
    std::shared_ptr<any_state> release_replaced() { return std::exchange(replaced_, nullptr); }

    /** Applies a command that is on disk at `at`; 0: it was there before, and its result is asked for again.
     *
     *  `ec` says why there is no result.
     */
    void apply(any_command& command, std::optional<client_command> const& from, position at,
               error_code& ec)
    {
        if (at != 0)
            reached_ = at;
        guarded(
            command,
            {.from = from, .apply = types_for(types_, command).apply_version, .key = command.key},
            ec);
    }

    /// Applies a record when the log is replayed, which `command` becomes. If that cannot be, `ec` and `reason` say why.
    void replay(any_command& command, position at, std::span<std::byte const> bytes,
                std::string& reason, error_code& ec)
    {
        error_code ignored;
        apply_record(command, at, bytes, ignored, reason, ec);
        if (ec)
            return;
        if (broken_) {
            ec = code_of(thrown_, errc::apply_threw);
            reason = "made the state's apply throw: " + text_of(thrown_);
        }
    }

    /** Applies a record as everybody does who has it, whatever their options. `command` becomes it and keeps its result; `ec`
     *  says why there is none.
     *
     *  `refused` and `reason`: it is no command for this program, and the state is as before.
     */
    void apply_record(any_command& command, position at, std::span<std::byte const> bytes,
                      error_code& ec, std::string& reason, error_code& refused)
    {
        durable_record record;
        char const* text = "";
        decode_command(types_, command, bytes, record, text, refused);
        if (refused) {
            reason = text;
            return;
        }
        reached_ = at;
        // A client numbers its commands for each state.
        if (record.from && command.state)
            record.from->client ^=
                (crc32c(as_bytes(command.state->first)) + std::uint64_t(1)) * 0x9e3779b97f4a7c15;
        bool const known = whole();
        if (known || !command.state) {
            guarded(command, record, ec);
        } else { // It is as of the end of the slices. Its clients may push out those of the first state.
            thrown_ = nullptr;
            if (is_new(command, record, ec))
                remember(command, record, {});
        }
        if (!ec && !known)
            ec = errc::result_forgotten; // It may have come of what the command itself did before.
        if (!broken_)
            skip(at);
    }

private:
    any_state& changed_by(any_command const& command)
    {
        any_state& all = coming_ ? *coming_ : *value_;
        any_state& state = command.state ? *all.beside.at(command.state->first) : all;
        state.used = true;
        return state;
    }

    /// All of them are others from now on.
    void take(any_state& others)
    {
        value_->take(others);
        for (auto& [name, state] : value_->beside) {
            state->take(*others.beside.at(name));
            state->used = others.beside.at(name)->used;
        }
    }

    /// @param how  its record, of which the bytes are not needed
    void guarded(any_command& command, durable_record const& how, error_code& ec)
    {
        thrown_ = nullptr;
        try {
            // It may have been given before, also while it was under way.
            if ((how.from || !how.key.text.empty()) && types_for(types_, command).exactly_once)
                apply_once(command, how, ec);
            else
                command.apply(changed_by(command), how.apply);
            return;
        } catch (std::bad_alloc const&) {
            thrown_ = std::current_exception();
            broken_ = true;
        } catch (...) {
            thrown_ = std::current_exception();
            broken_ = !types_for(types_, command).strong_apply;
        }
        ec = code_of(thrown_, errc::apply_threw);
    }

    void apply_once(any_command& command, durable_record const& how, error_code& ec)
    {
        if (!is_new(command, how, ec))
            return;
        command.apply(changed_by(command), how.apply);
        memory_sink sink;
        // A result that cannot be encoded is as one that is not kept: done is done.
        error_code lost;
        translate_encode([&] { command.save_result(sink); }, lost);
        remember(command, how, lost ? std::string_view() : as_text(sink.bytes()));
    }

    /// Whether to apply it. If not, its result is the one of the first time, or `ec` says why there is none.
    bool is_new(any_command& command, durable_record const& how, error_code& ec)
    {
        std::string_view result;
        if (how.from) {
            using verdict = client_sessions::verdict;
            auto const v = sessions_.judge(*how.from);
            if (v == verdict::apply)
                return true;
            if (v == verdict::repeated)
                result = sessions_.result_of(*how.from);
            else
                ec = v == verdict::forgotten ? errc::result_forgotten : errc::session_expired;
        } else if (!how.key.text.empty()) {
            auto& keys = sessions_.keys();
            keys.expire(how.key);
            if (auto const* const known = keys.find(key_of(command, how)))
                result = *known;
            else if (keys.size() < how.key.kept_max)
                return true;
            else
                ec = explained(errc::overloaded,
                               "session_options::keys: so many idempotency keys are "
                               "remembered; raise it, or lower keys_for");
        } else {
            return true;
        }
        if (ec)
            return false;
        memory_source source(as_bytes(result));
        error_code lost; // A program with another type of results may have kept it.
        translate_decode([&] { command.load_result(source); }, lost);
        if (lost)
            ec = errc::result_forgotten;
        return false;
    }

    void remember(any_command const& command, durable_record const& how, std::string_view result)
    {
        if (how.from) {
            // As many clients as were remembered then, or others' commands would be refused now that were done.
            auto limits = limits_;
            if (how.clients != 0)
                limits.clients = how.clients;
            sessions_.applied(*how.from, reached_, std::string(result), limits);
        } else if (!how.key.text.empty()) {
            sessions_.keys().add(key_of(command, how), how.key.time, result);
        }
    }

    /// Each state has its own keys.
    static std::string key_of(any_command const& command, durable_record const& how)
    {
        std::string key = command.state ? command.state->first : std::string();
        key.insert(key.begin(), static_cast<char>(key.size()));
        return key += how.key.text;
    }

    Types types_;
    session_options limits_;
    /// Stays where it is: the program may have a reference.
    std::unique_ptr<any_state> const value_;
    position reached_ = 0;
    client_sessions sessions_;
    std::shared_ptr<any_state> coming_; ///< Was loaded, and is not whole yet.
    position shown_ = 0;                ///< While there is one: the last record that the other has.
    std::shared_ptr<any_state> replaced_;
    position complete_ = 0; ///< While the state may hold later records: the one that ends that.
    client_sessions sessions_when_complete_;
    bool broken_ = false;
    std::exception_ptr thrown_;
};

} // namespace perdure::detail

#endif
