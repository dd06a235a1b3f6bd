// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_OPTIONS_HPP
#define PERDURE_SNAPSHOT_OPTIONS_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/compression.hpp>
#include <perdure/snapshot/detail/store/layout.hpp>
#include <perdure/snapshot/encryption.hpp>
#include <perdure/snapshot/incremental_options.hpp>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace perdure {

/// What a store or a file of snapshots is about.
struct snapshot_options {
    /** Which kind of state, in the user's words: "accounts". At most 63 bytes.
     *
     *  A snapshot of another type is refused with errc::wrong_type. Empty: nothing is recorded and any is read.
     *  A snapshot that was written without a type is read, too.
     */
    std::string type{};

    /// The version of that kind; recorded and returned, for people and for upgrades. Nothing is refused by it.
    std::uint32_t schema_version = 0;

    /** The log that positions count in (basic_wal::id). A snapshot of another log is refused with errc::wrong_log; one that
     *  names none is read.
     *
     *  Zero: none, and any is read.
     */
    hash128 log_id{};

    /// Good snapshots that are kept; at least 2, so that one bad one costs nothing. One that the store has passed over in
    /// a load is not counted, and stays as long as an older good one does.
    /// Too high: snapshots take more disk, and so does a log that must reach back to the oldest.
    /// Too low: there are fewer to fall back to.
    std::uint32_t generations = 2;

    /** Interrupted loads after which an older snapshot is preferred, 1 or more. A mark is made before the user's
     *  type sees a byte, and removed when it returns or throws. The last snapshot that can be tried is never given up.
     *
     *  Too high: a snapshot that crashes the program causes more failed starts.
     *  Too low: a kill during a load passes over a good snapshot.
     */
    std::uint32_t load_attempts = 2;

    /// How chunks are compressed when saving; not at all by default.
    compressor compression{};

    /// Further ways to decompress when loading; `compression` is always among them.
    std::vector<compressor> decompressors{};

    /// Snapshots share the chunks that did not change. Loading reads both kinds whatever this says.
    incremental_options incremental{};

    /** Proves each new snapshot of a store before its save succeeds and older ones go: `trial_load_of<State>()`.
     *
     *  One that cannot be loaded is removed again, the save ends with the error that loading gave, and
     *  snapshot_info::detail says why. It takes the time of a load and the memory of one more state.
     *
     *  If it is empty, async_save tries the type that it saves, unless a second state does not fit into memory. A save in slices
     *  or with another codec gets no trial. `[](perdure::byte_source&) {}` turns all trials off.
     */
    std::function<void(byte_source&)> trial_load{};

    /// The keys of encrypted snapshots. Without its key, a snapshot is refused with errc::wrong_key.
    std::shared_ptr<snapshot_keys const> keys{};

    /// Whether `keys` encrypt new snapshots. Plain ones still load. Unset: a state follows
    /// durable_options::encrypts_copies, a checkpointer encrypts if its log does, and others do not.
    std::optional<bool> encrypts{};

    /** Loads a class that has changed without a new version, even if it certainly misreads a value.
     *
     *  By default, such a load fails with errc::wrong_type. With this option, the change is only reported,
     *  in snapshot_report::changed_types. In a durable state, it applies to logged commands too.
     */
    bool accepts_changed_types = false;

    /** Older class versions in which a store or checkpointer saves, such as `class_version::of<ship>(0)`. The previous release can
     *  then still load the snapshots, so a deployment can be rolled back.
     *
     *  A snapshot that would drop the value of a newer field fails its trial: see unsaved. Once the store has loaded a newer version
     *  of a listed class, its snapshots keep all fields. A durable state has durable_options::written_versions instead.
     */
    class_versions written_versions{};
};

namespace detail {

/// As far as both say.
inline bool same_type(snapshot_options const& o, snapshot_header const& h) noexcept
{
    return o.type.empty() || h.type.empty() || h.type == o.type;
}
inline bool same_log(snapshot_options const& o, snapshot_header const& h) noexcept
{
    return o.log_id == hash128{} || h.log_id == hash128{} || h.log_id == o.log_id;
}

} // namespace detail

/// @throws std::invalid_argument naming field, value and rule.
inline void check(snapshot_options const& o)
{
    detail::option_check const require{"snapshot_options."};
    require(o.type.size() <= detail::snapshot_format::type_size_max, "type",
            "'" + o.type + "' with " + std::to_string(o.type.size()) + " bytes",
            "at most 63 are allowed");
    require(o.generations >= 2, "generations", o.generations,
            "at least 2 must be kept, so that one bad snapshot loses nothing");
    require(o.load_attempts != 0, "load_attempts", 0, "at least 1 is needed to load anything");
    require(o.encrypts != true || o.keys != nullptr, "encrypts", "true", "it needs snapshot_options.keys");
    auto const size = o.incremental.chunk_size;
    require(size >= 4096 && size <= 256 * 1024 && (size & (size - 1)) == 0,
            "incremental.chunk_size", size, "it must be a power of two from 4096 to 262144");
}

} // namespace perdure

#endif
