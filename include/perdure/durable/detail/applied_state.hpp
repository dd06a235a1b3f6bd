// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_APPLIED_STATE_HPP
#define PERDURE_DURABLE_DETAIL_APPLIED_STATE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/command_record.hpp>
#include <perdure/durable/detail/commands/client_sessions.hpp>
#include <perdure/durable/detail/commands/command_archives.hpp>
#include <perdure/durable/detail/commands/command_fingerprint.hpp>
#include <perdure/durable/detail/commands/command_limit.hpp>
#include <perdure/durable/detail/commands/command_shapes.hpp>
#include <perdure/durable/detail/commands/key_usage.hpp>
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/durable/detail/commands/result_sums.hpp>
#include <perdure/durable/detail/commands/skip_record.hpp>
#include <perdure/durable/detail/commands/stored_errors.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/thrown.hpp>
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
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail {

/* The state that results from a log's records, with its position and its clients' sessions.
 *
 *  This is the only caller of `apply`, and it catches all its exceptions. If the type promises that
 *  a throwing `apply` has no effect, the state continues, and a replay gives the same result.
 *  Otherwise broken() becomes true, because the state may be half changed. Running out of memory
 *  always breaks it, because a replay would not see that again.
 *
 *  A skip_record follows its command in the log, so the owner must call look_ahead().
 *
 *  A snapshot in slices may hold effects of later records. So it is loaded beside the visible
 *  state, and replaces that state once these records are applied.
 *
 *  While the state is lent, another thread calls apply_lent(). The owner then sees the position and
 *  the counts as of lend(), and must not touch the rest.
 *
 * Invariants:
 *   1. a client's command is remembered only if it is new;
 *   2. a loaded state becomes visible when it is whole, and not before;
 *   3. a skip is passed only by a state that has skipped its command.
 */
template <class Types>
class applied_state {
public:
    applied_state(Types const& types, session_options limits, state_use use = state_use::live)
        : types_(types), limits_(limits), use_(use), value_(types.new_state(use))
    {
    }

    any_state const& value() const noexcept { return *owned(value_); }
    any_state& value() noexcept { return *owned(value_); }
    /// The last record that was applied.
    position reached() const noexcept { return lent_ ? lent_->reached : reached_; }
    /// The last one that value() holds.
    position shown() const noexcept { return coming_ ? shown_ : reached(); }
    client_sessions const& sessions() const noexcept { return owned(sessions_); }
    std::size_t clients() const noexcept { return lent_ ? lent_->clients : sessions_.size(); }
    key_usage keys() const { return lent_ ? lent_->keys : sessions_.keys().usage(); }
    command_shapes& shapes() noexcept { return owned(shapes_); }
    /// Whether a client's command is new, so that it must be logged.
    bool accepts(client_command const& c) const
    {
        return sessions_.judge(c) == client_sessions::verdict::apply || awaits_session(c);
    }
    /// Whether its record needs durable_record::opens_session.
    bool awaits_session(client_command const& c) const
    {
        return c.sequence != 1 && sessions_.refused().contains(c.client);
    }
    /// A hint that this command, which has a key, will be applied soon.
    void expect(any_command const& command)
    {
        if (!lent_)
            sessions_.keys().prefetch(key_of(command, command.key));
    }
    /// False while it is lent, as at lend().
    bool broken() const noexcept { return !lent_ && broken_; }
    std::exception_ptr const& thrown() const noexcept
    {
        return thrown_;
    } ///< By the last `apply`; null if it did not.

    result_sums& results() noexcept { return results_; }

    // -- another thread

    bool is_lent() const noexcept { return lent_.has_value(); }
    /// Whether the next records may go to another thread, as far as accepts_lent() allows.
    bool may_lend() const noexcept
    {
        return !broken() && whole() && !is_before_skip() &&
               sessions().refused().by_client().empty();
    }
    /// Skips, and the checks of a replay, change facts that the owner must see at once.
    bool accepts_lent(position at, std::span<std::byte const> record) const
    {
        return !will_skip(at) && !skip_record_of(record) && !results_.is_checked(at);
    }
    void lend()
    {
        BOOST_ASSERT(may_lend());
        lent_ = {reached_, clients(), keys()};
        results_.freeze(true);
    }
    void take_back() noexcept
    {
        lent_.reset();
        results_.freeze(false);
    }
    /// apply_record() on the other thread, or skip() for an empty record. Returns false if no
    /// further record may follow.
    bool apply_lent(any_command& command, position at, std::span<std::byte const> bytes,
                    error_code& ec, char const*& reason, error_code& refused)
    {
        thrown_ = nullptr;
        is_skipped_ = false;
        bytes.empty() ? skip(at) : apply_record(command, at, bytes, ec, reason, refused);
        return !refused && !broken_;
    }

    // -- skips

    /// See client_sessions::unconfirmed.
    auto const& unconfirmed_skips() const noexcept { return sessions_.unconfirmed(); }
    /// After a skip, its command fails without an effect. Returns whether that is news.
    bool look_ahead(skip_record const& r)
    {
        BOOST_ASSERT(!lent_);
        if (r.what == skip_record::step::claim && !will_skip(r.at))
            claims_.insert(r.at);
        return r.what == skip_record::step::skip && skips_.insert(r.at).second;
    }
    void copy_skips(applied_state const& from)
    {
        skips_ = from.skips_;
        claims_ = from.claims_;
    }
    void forget_skips_before(position at)
    {
        skips_.erase(skips_.begin(), skips_.lower_bound(at));
        claims_.erase(claims_.begin(), claims_.lower_bound(at));
    }
    bool will_skip(position at) const { return !skips_.empty() && skips_.contains(at); }
    /// Whether it lacks the effect of this command, which has a skip_record.
    bool has_skipped(position at) const
    {
        return sessions_.skipped().contains(at) || at <= sessions_.last_skip();
    }
    /// Whether it is between a skipped command and its skip_record. A corrected program that has
    /// not seen that record has other results here, until its rebuild. So they prove nothing.
    bool is_before_skip() const noexcept { return !sessions_.skipped().empty(); }
    /// Whether the last record was a command that it has skipped.
    bool is_skipped() const noexcept { return is_skipped_; }
    /// Whether a skip could take back the command that has broken the state.
    bool may_skip() const noexcept { return broken_ && may_skip_; }
    /// It has the effect of a command that is skipped.
    void distrust() noexcept { broken_ = true; }

    /// Takes the contents of a whole state, which gets the old ones.
    void replace(applied_state& rebuilt)
    {
        BOOST_ASSERT(!rebuilt.coming_ && !rebuilt.broken_);
        reached_ = rebuilt.reached_;
        take(*rebuilt.value_, true);
        sessions_ = std::move(rebuilt.sessions_);
        coming_ = nullptr;
        complete_ = 0;
        broken_ = false;
        ++rebuilds_;
    }
    /// The number of calls of replace().
    std::uint64_t rebuilds() const noexcept { return rebuilds_; }

    // -- the state

    /// Adds a named state. Call it before anything is applied.
    any_state& add(named_types const& type)
    {
        BOOST_ASSERT(reached_ == 0 && !coming_);
        auto& added =
            *value_->beside.emplace(type.first, type.second.new_state(use_)).first->second;
        added.host = value_.get();
        return added;
    }

    /// The state before the first command.
    void clear(bool for_rebuild = false)
    {
        bool const has_changed = reached_ != 0 || replaced_;
        reached_ = complete_ = 0;
        if (has_changed)
            take(*new_states(types_, state_use::incoming), for_rebuild);
        coming_ = nullptr;
        sessions_ = {};
        broken_ = false;
        results_.restart(0);
    }

    /// Loads a snapshot's contents, which end before `next`.
    void load(durable_image image, position next)
    {
        shapes().record_again();
        shown_ = shown();
        coming_ = std::move(image.loaded);
        sessions_ = std::move(image.sessions);
        loaded_complete_ = complete_ = image.sliced ? image.complete : 0;
        sessions_when_complete_ = std::move(image.sessions_when_complete);
        broken_ = false;
        results_.restart(next - 1);
        skip(next - 1);
    }

    /// The record at `at` is passed over, and with it all before.
    void skip(position at)
    {
        reached_ = at;
        // After the records that a sliced snapshot may hold, the sessions are those that were saved
        // at that point.
        if (complete_ != 0 && at + 1 >= complete_) {
            sessions_ = std::move(sessions_when_complete_);
            complete_ = 0;
        }
        if (coming_ && whole()) {
            take(*coming_);
            replaced_ = std::exchange(coming_, nullptr);
        }
    }

    /// Moves a whole state and its fencing tokens ahead to a position, after a restore.
    void leap(position at)
    {
        BOOST_ASSERT(whole() && at > reached_);
        reached_ = value_->changed_at = at;
        results_.restart(at);
        sessions_.skipped().clear(); // Their skip records are lost.
        value_->raise_tokens(at);
        for (auto& [name, other] : value_->beside) {
            other->changed_at = at;
            if (other->raise_tokens(at))
                other->used = true;
        }
    }

    /// False while a state is loaded that may hold effects of records that it has not reached.
    bool whole() const noexcept { return complete_ == 0; }
    /// durable_image::complete of the snapshot that was loaded last. 0 if it was not sliced.
    position loaded_complete() const noexcept { return loaded_complete_; }
    /// The sum of all states' digests; 0 if they have none, or are not whole.
    std::uint64_t digest() const
    {
        auto sum = value_->digest();
        for (auto const& [name, other] : value_->beside)
            sum += other->digest();
        return whole() ? sum : 0;
    }
    /// Releases the state that a loaded one replaced, if any. It may be large, and slow to destroy.
    std::shared_ptr<any_state> release_replaced() { return std::exchange(replaced_, nullptr); }

    /** Applies a command that is on disk at `at`; 0: it was there before, and its result is asked for again.
     *
     *  `ec` says why there is no result.
     */
    void apply(any_command& command, std::optional<client_command> const& from, position at,
               error_code& ec, bool opens_session = false)
    {
        if (at != 0)
            reached_ = at;
        is_skipped_ = will_skip(at);
        guarded(command,
                {.from = from,
                 .apply = types_for(types_, command).apply_version,
                 .key = command.key,
                 .opens_session = opens_session},
                ec);
    }

    /// Applies a record during replay, and decodes it into `command`. Returns why it has no result.
    /// If the replay cannot continue, `ec` and `reason` say why.
    error_code replay(any_command& command, position at, std::span<std::byte const> bytes,
                      std::string& reason, error_code& ec)
    {
        error_code result;
        char const* unreadable = "";
        is_replay_ = true;
        apply_record(command, at, bytes, result, unreadable, ec);
        is_replay_ = false;
        if (ec) {
            reason = unreadable;
        } else if (broken_) {
            ec = code_of(thrown_, errc::apply_threw);
            // Workflows decode the commands of their kept states in `apply`.
            bool const is_unknown = ec == errc::unsupported_version || ec == errc::cannot_decode;
            reason = is_unknown ? "cannot be applied by this program: " + reason_of(thrown_)
                                : "made the state's apply throw: " + text_of(thrown_);
        }
        return result;
    }

    /** Applies a record in the same way on every copy, whatever its options. `command` receives the
     *  decoded record and its result. `ec` says why there is no result.
     *
     *  `refused` and `reason` are set if this program cannot read the command. The state is then
     *  unchanged.
     */
    void apply_record(any_command& command, position at, std::span<std::byte const> bytes,
                      error_code& ec, char const*& reason, error_code& refused)
    {
        is_skipped_ = false;
        auto const* const record = decode_(bytes);
        if (auto const r = record ? std::nullopt : skip_record_of(bytes))
            return pass(*r, at, reason, refused);
        if (auto const d = results_.find_difference(at, bytes)) {
            if (results_.is_proof(*d, apply_version_of_all(types_)))
                return refuse_results(*d, reason, refused);
            results_.suspect(*d);
        }
        auto* const watch = command.archives
                                ? shapes_.begin(at, bytes, command.is_proposed || command.stands_in)
                                : nullptr;
        if (watch)
            command.archives->watch = watch;
        decode_command(types_, command, record, reason, refused);
        if (watch) {
            command.archives->watch = nullptr;
            if (auto const* const misread = shapes_.end(at, bytes); misread && !refused) {
                refused = errc::wrong_type;
                reason = misread;
            }
        }
        if (refused)
            return;
        reached_ = at;
        is_skipped_ = will_skip(at);
        if (is_skipped_ && claims_.contains(at))
            sessions_.unconfirmed().emplace(at, as_text(bytes));
        if (!record->from || !command.state)
            return apply_decoded(command, *record, ec);
        auto numbered = *record; // A client numbers its commands for each state.
        numbered.from->client ^=
            (crc32c(as_bytes(command.state->first)) + std::uint64_t(1)) * 0x9e3779b97f4a7c15;
        apply_decoded(command, numbered, ec);
    }

private:
    /// The digest of a command that threw without an effect.
    static constexpr std::uint64_t thrown_digest = result_hash::value_bits;

    struct lent_facts {
        position reached;
        std::size_t clients;
        key_usage keys;
    };

    /// Lets the simulator find each use that would be a data race on real threads.
    template <class T>
    T& owned(T& member) const noexcept
    {
        BOOST_ASSERT(!lent_);
        return member;
    }

    void pass(skip_record const& r, position at, char const*& reason, error_code& refused)
    {
        thrown_ = nullptr;
        auto& unconfirmed = sessions_.unconfirmed();
        if (r.what == skip_record::step::confirm)
            unconfirmed.erase(unconfirmed.begin(), unconfirmed.upper_bound(r.at));
        if (r.what != skip_record::step::skip || sessions_.pass_skip(r.at))
            return skip(at);
        refusal_ = "skips command " + std::to_string(r.at) +
                   ", whose effect this copy has in its snapshot; start a member or a standby with "
                   "an empty directory";
        reason = refusal_.c_str();
        refused = errc::wrong_type;
    }

    void refuse_results(logged_digest const& d, char const*& reason, error_code& refused)
    {
        refusal_ = "shows that commands " + std::to_string(d.after + 1) + " to " +
                   std::to_string(d.up_to) +
                   " had other results than this replay gives. If apply has changed, raise "
                   "apply_version and keep the old code; it must not use clocks or random numbers. "
                   "To take the new results, set accepts_changed_results";
        reason = refusal_.c_str();
        refused = errc::wrong_type;
    }

    void apply_decoded(any_command& command, durable_record const& record, error_code& ec)
    {
        bool const known = whole();
        if (known || !command.state || is_skipped_) {
            guarded(command, record, ec);
        } else { // A named state is as of the slices' end. Its clients may evict the first state's.
            thrown_ = nullptr;
            if (is_new(command, record, ec))
                remember(command, record, {});
        }
        if (!ec && !known)
            ec = errc::result_forgotten; // The result may reflect the command's own earlier effect.
        if (!known || is_before_skip())
            results_.restart(reached_);
        if (!broken_)
            skip(reached_);
    }

    any_state& changed_by(any_command const& command)
    {
        BOOST_ASSERT(!coming_ || !whole());
        any_state& all = coming_ ? *coming_ : *value_;
        any_state& state = command.state ? *all.beside.at(command.state->first) : all;
        state.used = true;
        state.changed_at = reached_;
        return state;
    }

    /// Replaces all states with those of `others`.
    void take(any_state& others, bool is_rebuilt = false)
    {
        BOOST_ASSERT(&others != value_.get());
        others.is_rebuilt = is_rebuilt;
        value_->take(others);
        value_->changed_at = reached_;
        value_->is_half_changed = false;
        for (auto& [name, state] : value_->beside) {
            others.beside.at(name)->is_rebuilt = is_rebuilt;
            state->take(*others.beside.at(name));
            state->used = others.beside.at(name)->used;
            state->changed_at = reached_;
            state->is_half_changed = false;
        }
    }

    /// @param how  its record, of which the bytes are not needed
    void guarded(any_command& command, durable_record const& how, error_code& ec)
    {
        thrown_ = nullptr;
        if (is_skipped_)
            return fail_skipped(command, how, ec);
        try {
            // It may be a duplicate, even of a command that was still in flight.
            if ((how.from || !how.key.text.empty()) && types_for(types_, command).exactly_once)
                apply_once(command, how, ec);
            else
                run(command, how);
            return;
        } catch (std::bad_alloc const&) {
            thrown_ = std::current_exception();
            broken_ = true;
            may_skip_ = false;
        } catch (...) {
            thrown_ = std::current_exception();
            broken_ = !types_for(types_, command).strong_apply;
            may_skip_ = whole() && !command.is_own();
        }
        if (!broken_ && !command.is_own())
            results_.add(reached_, thrown_digest);
        if (!types_for(types_, command).strong_apply && !command.is_own() && !coming_)
            changed_by(command).is_half_changed = true;
        ec = code_of(thrown_, errc::apply_threw);
        refuse_client(how);
    }

    void run(any_command& command, durable_record const& how)
    {
        command.apply(changed_by(command), {reached_, is_replay_, how.apply, types_.keys});
        if (auto const digest = command.result_digest(); digest != 0)
            results_.add(reached_, digest);
    }

    /// As if a strong `apply` had thrown. So a late copy with the same key has no effect either.
    void fail_skipped(any_command& command, durable_record const& how, error_code& ec)
    {
        sessions_.skipped().insert(reached_);
        if (!how.from && !how.key.text.empty() && is_new(command, how, ec))
            remember_error(command, how, errc::apply_threw);
        ec = errc::apply_threw;
        refuse_client(how);
    }

    void refuse_client(durable_record const& how)
    {
        if (how.from && types_.opens_sessions_late && !has_session(how.from->client))
            sessions_.refused().add(how.from->client, reached_, limits_.clients);
    }

    bool has_session(std::uint64_t client) const
    {
        return sessions_.judge({client, 2}) != client_sessions::verdict::unknown;
    }

    void apply_once(any_command& command, durable_record const& how, error_code& ec)
    {
        if (!is_new(command, how, ec))
            return;
        try {
            run(command, how);
        } catch (...) {
            // The caller is told that the command has no effect, so a late copy must have none.
            // But a full queue is no fault of the command, whose caller repeats it with the same key.
            auto const error = code_of(std::current_exception(), errc::apply_threw);
            if (!how.from && how.key.leaves_tombstones &&
                limit_of(error) != command_limit::waiting_messages)
                remember_error(command, how, error);
            throw;
        }
        memory_sink sink;
        // A result that cannot be encoded counts as forgotten. The command has still taken effect.
        error_code lost;
        translate_encode([&] { command.save_result(sink, command.archives); }, lost);
        remember(command, how, lost ? std::string_view() : as_text(sink.bytes()));
    }

    /// Whether to apply it. If not, its result is the one of the first time, or `ec` says why there is none.
    bool is_new(any_command& command, durable_record const& how, error_code& ec)
    {
        sessions_.set_secret(types_.key_secret); // They may have been replaced.
        std::string_view result;
        if (how.from) {
            using verdict = client_sessions::verdict;
            auto v = sessions_.judge(*how.from);
            if (v == verdict::apply || (v == verdict::unknown && how.opens_session)) {
                if (!sessions_.has_tombstone(how.from->client))
                    return true;
                v = verdict::forgotten;
            }
            if (v == verdict::repeated)
                result = sessions_.result_of(*how.from);
            else if (awaits_session(*how.from))
                ec = explained(errc::session_expired,
                               "the client's first command threw while this one "
                               "was in flight; it had no effect, so repeat it");
            else
                ec = v == verdict::forgotten ? errc::result_forgotten : errc::session_expired;
        } else if (!how.key.text.empty()) {
            auto& keys = sessions_.keys();
            keys.expire(how.key);
            auto const known = keys.find(key_of(command, how.key));
            if (known && fingerprints_differ(known->fingerprint, how.key.fingerprint))
                ec = errc::key_reused;
            else if (known && known->is_error)
                ec = errors_.decode(known->result);
            else if (known)
                result = known->result;
            else if (keys.size() < how.key.kept_max)
                return true;
            else
                ec = overloaded_by(command_limit::keys);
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
            PERDURE_COSTLY_ASSERT(sessions_.judge(*how.from) == client_sessions::verdict::apply ||
                                  how.opens_session);
            sessions_.refused().remove(how.from->client);
            // Uses the limit from when the record was written. A lower one would refuse commands
            // that took effect then.
            auto limits = limits_;
            if (how.clients != 0)
                limits.clients = how.clients;
            sessions_.applied(*how.from, reached_, std::string(result), limits, how.key);
        } else if (!how.key.text.empty()) {
            sessions_.keys().add(key_of(command, how.key), how.key.time, result,
                                 how.key.fingerprint);
        }
    }

    void remember_error(any_command const& command, durable_record const& how, error_code ec)
    {
        sessions_.keys().add(key_of(command, how.key), how.key.time, errors_.encode(ec),
                             how.key.fingerprint, true);
    }

    /// Each state has its own keys. Valid until the next call.
    std::string_view key_of(any_command const& command, command_key const& key)
    {
        std::string_view const name = command.state ? command.state->first : std::string_view();
        key_.resize(1 + name.size() + key.text.size());
        key_[0] = static_cast<char>(name.size());
        name.copy(&key_[1], name.size());
        key.text.copy(&key_[1 + name.size()], key.text.size());
        return key_;
    }

    Types types_;
    session_options limits_;
    state_use use_; ///< Of value_.
    /// Its address never changes, because the program may hold a reference.
    std::unique_ptr<any_state> const value_;
    position reached_ = 0;
    client_sessions sessions_;
    std::string key_;                   ///< For key_of().
    std::shared_ptr<any_state> coming_; ///< A loaded state that is not whole yet.
    position shown_ = 0;                ///< While coming_ exists: the last record in value_.
    std::shared_ptr<any_state> replaced_;
    /// While the state may hold later records: the position at which it is whole.
    position complete_ = 0, loaded_complete_ = 0;
    client_sessions sessions_when_complete_;
    record_decoder decode_;
    command_shapes shapes_;
    stored_errors errors_;
    result_sums results_;
    std::set<position> skips_;  ///< Since the snapshot from which a rebuild would start.
    std::set<position> claims_; ///< The commands to keep if they are skipped.
    std::uint64_t rebuilds_ = 0;
    std::string refusal_;
    bool is_skipped_ = false;
    bool may_skip_ = false;
    bool is_replay_ = false;
    bool broken_ = false;
    std::exception_ptr thrown_;
    std::optional<lent_facts> lent_;
};

} // namespace perdure::detail

#endif
