// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ERROR_HPP
#define PERDURE_ERROR_HPP

#include <perdure/config.hpp>

#include <boost/config.hpp>
#include <boost/system/error_category.hpp>
#include <boost/system/error_code.hpp>
#include <boost/system/errc.hpp>
#include <boost/system/error_condition.hpp>
#include <boost/version.hpp>

#include <string>
#include <type_traits>

#if BOOST_VERSION < 108100
#error "perdure needs Boost 1.81 or newer; docs/packages.md#boost shows how to use one beside the system's"
#endif

namespace perdure {

using boost::system::error_code;

/** Operating errors of perdure: what went wrong in the world, never a bug of the caller.
 *
 *  Programmer errors are assertions, bad configuration is an exception from a constructor, and
 *  an expected outcome is part of a return type. Each enumerator says what state it leaves.
 *  The values are stable: they are printed, logged and sent.
 */
enum class errc {
    // -- bytes that cannot be believed -----------------------------------------------------------

    /// The bytes do not begin with the format's magic. Nothing was read beyond them.
    bad_magic = 1,
    /// A format, a class or a command is newer than this program reads. Nothing was changed.
    unsupported_version = 2,
    /// A checksum does not match its bytes. Nothing behind it was believed; the bytes stay where they are.
    checksum_mismatch = 3,
    /// The bytes end before the message, frame or file does. Nothing was believed.
    truncated = 4,
    /// A field holds a value that its format forbids. Nothing was believed.
    malformed = 5,
    /// A length exceeds the configured or remaining bound. Nothing was allocated.
    too_large = 6,

    // -- log -----------------------------------------------------------------------------------

    /// A group that was acknowledged as durable cannot be read back. The log was not opened and not changed.
    acknowledged_data_lost = 20,
    /// An earlier write or sync failed, so this log object takes no more. What was durable stays so; reopen to continue.
    log_failed = 21,
    /// The position was trimmed or was never written. The log is unchanged.
    position_out_of_range = 22,
    /// Another process or object has the store open. Nothing was touched.
    locked = 23,
    /// A segment that the chain names is missing or belongs to another log. The log was not opened and not changed.
    segment_missing = 24,
    /// The record exceeds the configured limit. The log is unchanged and usable.
    record_too_large = 25,
    /// The object is not open: not yet, not any more, or it is closing. The operation had no effect.
    closed = 26,
    /// There is no space for the write. The log can be read, and takes more once there is space; acknowledged data is kept.
    no_space = 27,

    /// Records that were read are not part of the log any more: its end was cut off on request. The log is usable.
    log_truncated = 28,
    /// Records are encrypted and there is no key for them, or a wrong one. The log was not opened and not changed.
    wrong_key = 29,
    /// Records are compressed in a way that this program was not given. The log was not opened and not changed.
    codec_missing = 30,
    /// The store is open or being opened already, by this object. The second opening had no effect.
    already_open = 31,
    /// The store was opened for reading only. The operation had no effect.
    read_only = 32,

    // -- snapshots -----------------------------------------------------------------------------

    /// The store holds no snapshot. The caller starts from nothing.
    no_snapshot = 40,
    /// Snapshots exist and none can be loaded; they are kept aside. The caller decides whether to start from nothing.
    no_good_snapshot = 41,
    /// The serialised bytes were intact but the user's type rejected them. The object loaded into was discarded.
    cannot_decode = 42,
    /// Snapshot or log were written as another type, or by another codec. Nothing was loaded.
    wrong_type = 43,
    /// The user's type could not be serialised: it threw. Nothing was written.
    cannot_encode = 44,
    /// The snapshot's positions count in another log than the one that was named. Nothing was loaded.
    wrong_log = 45,

    // -- durable state ---------------------------------------------------------------------------

    /// The command, or a later one of its client, was applied earlier, and the result is no longer kept. It was not applied again.
    result_forgotten = 50,
    /// The client is not known (any more), and this is not its first command. It was not applied.
    session_expired = 51,
    /// The state's `apply` threw, and the command has no effect. If the state has stopped instead, the outcome of the commands
    /// that were in flight is unknown. See state_machine.
    apply_threw = 52,
    /// The question threw. It had no effect.
    query_threw = 53,
    /// The idempotency key came with another command before, which took effect unless its `apply` threw. This one had no effect.
    /// See `fingerprint` in state_machine.
    key_reused = 54,

    // -- distributed ----------------------------------------------------------------------------

    /// The sender's epoch is older than the receiver's. The message had no effect.
    stale_epoch = 60,
    /// Too few replicas answered in time. The operation may have happened on some of them.
    quorum_lost = 61,
    /// No answer came in time. The operation may or may not have happened.
    timed_out = 62,
    /// The message is of another cluster. It had no effect.
    wrong_cluster = 63,
    /// The queue or buffer is full. The operation had no effect; try again later.
    overloaded = 64,
    /// The peer's secret, key or certificate is missing or not accepted, or the peer does not accept ours. Nothing had an effect.
    not_authentic = 65,
    /// The address leads to another member than the one that was called. Nothing was sent to it.
    wrong_member = 66,
    /// The member does not belong to the group, as far as it is known there. It had no effect.
    unknown_member = 67,
    /// Two processes answer as the same member. The second one is refused.
    duplicate_member = 68,
    /// No majority could be reached in time, or not all members of a group that has not begun. The operation had no effect; try again later.
    unavailable = 69,
    /// The lease has ended, and what was bound to it is gone. The operation had no effect.
    lease_expired = 70,
    /// Most calls to this service fail, so this one was not made. It had no effect; try again later.
    circuit_open = 71,
    /// The standbys that the command should wait for are away. It had no effect; try again later.
    standby_away = 72,
    /// This primary may not go on: another one was promoted, or its lease ended. The command may have taken effect; the new primary knows.
    deposed = 73,

    // -- perdure itself ---------------------------------------------------------------------------

    /// A check inside perdure failed, which is a bug; `what()` names the line. The object has stopped and keeps its files. The operation may have happened.
    broken_invariant = 90,
};

/// What a caller can decide on: `if (ec == condition::corruption) ...`.
enum class condition {
    /// Bytes are not what was written. Trying again does not help; another copy may.
    corruption = 1,
    /// The same call may succeed later.
    transient = 2,
    /// The peers disagree about who may do this. Refresh the view of the cluster, then decide anew.
    protocol = 3,
};

boost::system::error_category const& category() noexcept;
boost::system::error_category const& condition_category() noexcept;

/// For boost::system: makes an error_code of an enumerator.
inline error_code make_error_code(errc e) noexcept
{
    return {static_cast<int>(e), category()};
}

/// For boost::system: makes an error_condition of an enumerator.
inline boost::system::error_condition make_error_condition(condition c) noexcept
{
    return {static_cast<int>(c), condition_category()};
}

namespace detail {

// The ids make copies of the categories in several shared libraries compare equal.
class perdure_category final : public boost::system::error_category {
public:
    constexpr perdure_category() noexcept : error_category(0x9d1c3f0b6a52e847ULL) {}
    char const* name() const noexcept override { return "perdure"; }
    boost::system::error_condition default_error_condition(int value) const noexcept override
    {
        if (value == static_cast<int>(errc::no_space)) // Callers of files know it by this name.
            return make_error_condition(boost::system::errc::no_space_on_device);
        return {value, *this};
    }
    std::string message(int value) const override { return message(value, nullptr, 0); }
    char const* message(int value, char*, std::size_t) const noexcept override
    {
        switch (static_cast<errc>(value)) {
        case errc::bad_magic: return "the bytes are not of this format";
        case errc::unsupported_version: return "the format is newer than this program reads";
        case errc::checksum_mismatch: return "a checksum does not match its bytes";
        case errc::truncated: return "the bytes end too early";
        case errc::malformed: return "a field holds a value that its format forbids";
        case errc::too_large: return "a length or depth exceeds its bound";
        case errc::acknowledged_data_lost: return "acknowledged data cannot be read back";
        case errc::log_failed: return "the log failed earlier and takes no more";
        case errc::position_out_of_range: return "the position is not in the log";
        case errc::locked: return "the store is open elsewhere";
        case errc::segment_missing: return "a segment of the log is missing";
        case errc::record_too_large: return "the record exceeds the configured limit";
        case errc::closed: return "the object is not open: its async_open has not succeeded yet, or it was closed";
        case errc::no_space: return "there is no space left for the log";
        case errc::log_truncated: return "the end of the log was cut off";
        case errc::wrong_key: return "the log is encrypted with another key";
        case errc::codec_missing: return "the log is compressed in a way that this program cannot read";
        case errc::already_open: return "the store is open already";
        case errc::read_only: return "the store was opened for reading only";
        case errc::no_snapshot: return "there is no snapshot";
        case errc::no_good_snapshot: return "no snapshot can be loaded";
        case errc::cannot_decode: return "the type rejected its serialised bytes";
        case errc::wrong_type: return "what is stored is of another type";
        case errc::cannot_encode: return "the type could not be serialised";
        case errc::wrong_log: return "the snapshot belongs to another log";
        case errc::result_forgotten: return "the client's command or a later one was applied earlier, and its result is not kept";
        case errc::session_expired: return "the client is not known, and this is not its first command";
        case errc::apply_threw: return "the state's apply threw";
        case errc::query_threw: return "the question to the state threw";
        case errc::key_reused: return "another command has used this idempotency key, and took effect unless it threw; if the two differ only by a time or an id, give the state a fingerprint function";
        case errc::stale_epoch: return "the epoch is stale";
        case errc::quorum_lost: return "too few replicas answered";
        case errc::timed_out: return "no answer came in time";
        case errc::wrong_cluster: return "the message is of another cluster";
        case errc::overloaded: return "too much is under way; try again later";
        case errc::not_authentic: return "the secret, key or certificate is not accepted";
        case errc::wrong_member: return "the address belongs to another member";
        case errc::unknown_member: return "the member is not known there";
        case errc::duplicate_member: return "another process answers as the same member";
        case errc::unavailable: return "no majority could be reached in time, or not all members of a new group";
        case errc::lease_expired: return "the lease has ended";
        case errc::circuit_open: return "most calls fail, so none is made for now";
        case errc::standby_away: return "the standbys that should have the command are away";
        case errc::deposed: return "this primary was deposed";
        case errc::broken_invariant: return "a check inside perdure failed; please report this bug";
        }
        return "unknown error of perdure";
    }
};

class perdure_conditions final : public boost::system::error_category {
public:
    constexpr perdure_conditions() noexcept : error_category(0x41e7b98c25d03f6aULL) {}
    char const* name() const noexcept override { return "perdure.condition"; }
    std::string message(int value) const override
    {
        switch (static_cast<condition>(value)) {
        case condition::corruption: return "corruption";
        case condition::transient: return "transient failure";
        case condition::protocol: return "protocol violation";
        }
        return "unknown condition of perdure";
    }
    bool equivalent(error_code const& ec, int value) const noexcept override
    {
        if (ec.category() != perdure::category())
            return false;
        switch (static_cast<errc>(ec.value())) {
        case errc::bad_magic:
        case errc::checksum_mismatch:
        case errc::truncated:
        case errc::malformed:
        case errc::too_large:
        case errc::acknowledged_data_lost:
        case errc::segment_missing:
        case errc::no_good_snapshot:
        case errc::cannot_decode: return value == static_cast<int>(condition::corruption);
        case errc::locked:
        case errc::no_space:
        case errc::quorum_lost:
        case errc::timed_out:
        case errc::overloaded:
        case errc::unavailable:
        case errc::circuit_open:
        case errc::standby_away: return value == static_cast<int>(condition::transient);
        case errc::stale_epoch:
        case errc::deposed:
        case errc::wrong_cluster:
        case errc::wrong_member:
        case errc::unknown_member:
        case errc::duplicate_member:
        case errc::not_authentic: return value == static_cast<int>(condition::protocol);
        default: return false;
        }
    }
};

// One for all shared libraries, because std::error_code compares categories by address.
BOOST_SYMBOL_VISIBLE inline constexpr perdure_category category_instance;
BOOST_SYMBOL_VISIBLE inline constexpr perdure_conditions conditions_instance;

} // namespace detail

/// The category of errc.
inline boost::system::error_category const& category() noexcept
{
    return detail::category_instance;
}

/// The category of condition.
inline boost::system::error_category const& condition_category() noexcept
{
    return detail::conditions_instance;
}

} // namespace perdure

/// @cond
template <>
struct boost::system::is_error_code_enum<perdure::errc> : std::true_type {};
template <>
struct boost::system::is_error_condition_enum<perdure::condition> : std::true_type {};
/// @endcond

#endif
