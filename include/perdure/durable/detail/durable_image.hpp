// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DURABLE_IMAGE_HPP
#define PERDURE_DURABLE_DETAIL_DURABLE_IMAGE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/commands/client_sessions.hpp>
#include <perdure/durable/detail/directory/failure_history.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/snapshots/nested_archive.hpp>
#include <perdure/durable/detail/snapshots/session_slices.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/slices.hpp>
#include <perdure/wal/position.hpp>

#include <boost/system/system_error.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Makes an initial state, with its named states.
inline std::unique_ptr<any_state> new_states(durable_types const& types, state_use use)
{
    std::unique_ptr<any_state> all(types.new_state(use));
    if (types.beside)
        for (auto const& [name, t] : *types.beside) {
            all->beside[name].reset(t.new_state(use));
            all->beside[name]->host = all.get();
        }
    return all;
}

/* A durable state as its snapshots hold it:
 *
 *     u16 version of the state's type | history | sessions | u8 form | the state | u64 complete | sessions
 *
 * `form` is 0 for the state as a whole and 1 for slices. The state is consistent once every record
 * before `complete` was applied. The sessions behind it, only with form 1, are as of there.
 *
 * If other states stand beside it and have had commands, they follow, as of `complete`:
 *
 *     u32 count | of each: u32 size, name | u16 version of its type | u64 size, the state
 *
 * That of a group's member has before it what the log needs to go on from there: u32 size | resume.
 */
struct durable_image {
    std::vector<std::byte> resume{};     ///< Of a group's member, else empty.
    any_state const* saved = nullptr;    ///< What is saved.
    std::shared_ptr<any_state> loaded{}; ///< What was loaded.
    client_sessions sessions{};
    client_sessions sessions_when_complete{};
    failure_history history{};
    std::uint64_t complete = 0;
    bool sliced = false;
    state_use use = state_use::incoming; ///< Of `loaded`. Set it before decoding.
    bool is_checkpoint = false;          ///< See checkpoint_version.
    class_versions versions{};           ///< Of `loaded`, as stored: see raised_versions.
    std::uint64_t fetched_id = 0; ///< Of another member's snapshot, in this member's store.
    bool keeps_keys = true;       ///< Set it before decoding: see remembered_keys::load.
};

/// The class versions in which to save now; null: the newest.
inline class_versions const* saved_versions(durable_types const& types) noexcept
{
    return types.held ? types.held->for_saving() : nullptr;
}

/// Writes the named states. `save(any_state const&)` writes the size and the bytes of one.
template <class Archive, class Save>
void save_beside(Archive& ar, any_state const& state, durable_types const& types, Save save)
{
    std::uint32_t count = 0;
    for (auto const& [name, other] : state.beside)
        count += other->used;
    if (count != 0)
        ar << count;
    for (auto const& [name, other] : state.beside) {
        if (!other->used)
            continue;
        ar << static_cast<std::uint32_t>(name.size());
        ar.save_binary(name.data(), name.size());
        ar << types.beside->at(name).state_version;
        save(*other);
    }
}

/// The same in memory, for a snapshot during which they change.
inline std::vector<std::byte> encode_beside(any_state const& state, durable_types const& types,
                                            archive_limits const& limits)
{
    memory_sink all;
    portable_oarchive outer(all, limits);
    save_beside(outer, state, types, [&](any_state const& named) {
        memory_sink one;
        portable_oarchive ar(one, limits);
        ar.write_for(saved_versions(types));
        named.save(ar);
        ar.flush();
        outer << static_cast<std::uint64_t>(one.bytes().size());
        outer.save_binary(one.bytes().data(), one.bytes().size());
    });
    outer.flush();
    return all.release();
}

template <class Archive>
void save_bytes(Archive& ar, std::vector<std::byte> const& bytes)
{
    if (!bytes.empty())
        ar.save_binary(bytes.data(), bytes.size());
}

/// All before the sessions.
template <class Archive>
void save_front(Archive& ar, std::uint16_t version, durable_image const& image)
{
    if (!image.resume.empty()) {
        ar << static_cast<std::uint32_t>(image.resume.size());
        ar.save_binary(image.resume.data(), image.resume.size());
    }
    ar << version << image.history.up_ns << image.history.failures;
}

/// The versions in an archive that are above the first one. The empty name stands for the state's own version.
template <class Archive>
class_versions raised_versions(Archive const& ar, std::uint16_t state_version)
{
    auto all = raised_classes(ar);
    if (state_version > 1)
        all.push_back({"", state_version});
    return all;
}

/// Adds the raised_versions of a named state to those of the first one.
inline void add_versions(class_versions& all, std::string const& state, class_versions const& its)
{
    for (auto const& c : its)
        all.push_back({state + '/' + c.name, c.version});
}

/// The two layouts that snapshots have on disk: docs/formats/durable.md.
struct snapshot_layout {
    std::uint32_t codec = slices_codec::id();
    /// The header's position plus this is the first position that the snapshot lacks.
    position position_offset = 0;
    bool has_resume = false;
    bool has_named_states = false;

    /// The layout of a group's members. The default is that of a state on one disk.
    static constexpr snapshot_layout of_member() noexcept
    {
        return {bytes_codec::id(), 1, true, true};
    }
};

struct durable_codec {
    durable_types types{};
    archive_limits limits{};
    snapshot_layout layout{};

    std::uint32_t id() const noexcept { return layout.codec; }
    /// Converts between a header's position and the first position that the snapshot lacks.
    position next_position(std::uint64_t stored) const noexcept
    {
        return stored + layout.position_offset;
    }
    std::uint64_t stored_position(position next) const noexcept
    {
        return next - layout.position_offset;
    }
    static constexpr std::uint32_t version() noexcept { return 1; }
    bool reads(std::uint32_t v) const noexcept
    {
        return v == 1 || (v == checkpoint_version && types.database);
    }

    /// `Image` is a durable_image. @param written  gets the raised_versions
    template <class Image>
    void encode(Image const& image, byte_sink& sink, class_versions* written = nullptr) const
    {
        encode_with(image, sink, [&](portable_oarchive& ar) { image.sessions.save(ar); }, written);
    }
    /// The same, where `save_sessions(portable_oarchive&)` writes the sessions.
    template <class Image, class Save>
    void encode_with(Image const& image, byte_sink& sink, Save const& save_sessions,
                     class_versions* written = nullptr) const
    {
        portable_oarchive ar(sink, limits);
        auto const* const versions = saved_versions(types);
        ar.write_for(versions);
        save_front(ar, types.state_version, image);
        save_sessions(ar);
        ar << std::uint8_t{0};
        image.saved->save(ar);
        ar << image.complete;
        save_beside(ar, *image.saved, types,
                    [&](any_state const& named) { save_nested(ar, named, limits, versions); });
        ar.flush();
        if (written)
            *written = raised_versions(ar, types.state_version);
    }

    template <class Image>
    void decode(byte_source& source, Image& image) const
    {
        portable_iarchive ar(source, limits);
        report_versions(ar, types.held.get());
        std::uint16_t version = 0;
        std::uint8_t form = 0;
        if (layout.has_resume) {
            std::uint32_t size = 0;
            ar >> size;
            if (size > ar.remaining())
                throw_archive_error(errc::truncated, "the bytes end within what a group needs");
            image.resume.resize(size);
            ar.load_binary(image.resume.data(), size);
        }
        ar >> version >> image.history.up_ns >> image.history.failures;
        image.sessions.load(ar, types.key_secret, image.keeps_keys);
        ar >> form;
        if (form > 1)
            throw_archive_error(errc::unsupported_version,
                                "the state was saved in an unknown form");
        image.sliced = form == 1;
        image.loaded = new_states(types, image.use);
        image.loaded->load(ar, version, image.sliced);
        image.versions = raised_versions(ar, version);
        ar >> image.complete;
        if (image.sliced)
            image.sessions_when_complete.load(ar, types.key_secret, image.keeps_keys);
        if (layout.has_named_states && ar.remaining() != 0)
            load_beside(ar, *image.loaded, image.versions);
        if (ar.remaining() != 0)
            throw_archive_error(errc::malformed, "bytes are left over behind the state");
        check_copy(context_of(source).original, [&](byte_sink& sink) {
            portable_oarchive again(sink, limits);
            image.loaded->save(again);
            for (auto const& [name, other] : image.loaded->beside)
                if (other->used)
                    other->save(again);
        });
    }

private:
    void load_beside(portable_iarchive& ar, any_state& state, class_versions& versions) const
    {
        auto const require = [](bool is_valid) {
            if (!is_valid)
                throw_archive_error(errc::malformed, "bytes are left over behind the state");
        };
        auto const read = [&](auto number) {
            require(ar.remaining() >= sizeof number);
            ar >> number;
            return number;
        };
        auto count = read(std::uint32_t());
        for (require(count != 0); count != 0; --count) {
            auto const name_bytes = read(std::uint32_t());
            require(name_bytes <= 255 && name_bytes <= ar.remaining());
            std::string name(name_bytes, '\0');
            ar.load_binary(name.data(), name.size());
            auto const version = read(std::uint16_t());
            nested_source source(ar, read(std::uint64_t()));
            auto const known = state.beside.find(name);
            if (known == state.beside.end()) {
                if (!types.beside) { // The caller looks at one state only.
                    while (source.rest() != 0)
                        source.next();
                    continue;
                }
                throw boost::system::system_error(
                    make_error_code(errc::unsupported_version),
                    "there is a state '" + name + "', which this program does not have");
            }
            portable_iarchive its(source, limits);
            report_versions(its, types.held.get());
            known->second->load(its, version, false);
            known->second->used = true;
            add_versions(versions, name, raised_versions(its, version));
            if (its.remaining() != 0)
                throw_archive_error(errc::malformed, "bytes are left over behind a state");
        }
    }
};

/// The same in slices; see slice_generator.
class durable_slices {
public:
    /// Up to before where records have been applied at the end, and the sessions as of there.
    using end_function = shared_function<std::pair<position, client_sessions const*>()>;

    /// `at_end` is empty for a state that does not change meanwhile.
    durable_slices(durable_image front, durable_types types, archive_limits limits,
                   std::unique_ptr<state_slices> state, end_function at_end)
        : front_(std::move(front)),
          types_(std::move(types)),
          limits_(limits),
          state_(std::move(state)),
          at_end_(std::move(at_end))
    {
        if (!at_end_) // Those beside it do change.
            beside_ = encode_beside(*front_.saved, types_, limits_);
    }
    template <class Archive>
    bool operator()(Archive& ar)
    {
        switch (stage_) {
        case stage::front:
            ar.write_for(saved_versions(types_));
            save_front(ar, types_.state_version, front_);
            sessions_.begin(ar, front_.sessions);
            stage_ = stage::first_keys;
            [[fallthrough]];
        case stage::first_keys:
            if (!sessions_.save_some(ar)) {
                ar << std::uint8_t{1};
                stage_ = stage::state;
            }
            return true;
        case stage::state:
            if (at_end_) {
                auto const reached = at_end_().first;
                if (std::exchange(reached_, reached) != reached)
                    ar.state_changed();
            }
            if (!state_->save_some(ar))
                stage_ = stage::end;
            return true;
        case stage::end:
            save_end(ar);
            stage_ = stage::last_keys;
            [[fallthrough]];
        default:
            if (sessions_.save_some(ar))
                return true;
            save_bytes(ar, beside_);
            return false;
        }
    }

private:
    enum class stage : std::uint8_t { front, first_keys, state, end, last_keys };

    template <class Archive>
    void save_end(Archive& ar)
    {
        auto const [complete, sessions] =
            at_end_ ? at_end_()
                    : std::pair(position(front_.complete), &std::as_const(front_.sessions));
        ar << static_cast<std::uint64_t>(complete);
        sessions_.begin(ar, *sessions);
        if (at_end_)
            beside_ = encode_beside(*front_.saved, types_, limits_);
    }

    durable_image front_;
    durable_types types_;
    archive_limits limits_;
    std::vector<std::byte> beside_;
    std::unique_ptr<state_slices> state_;
    end_function at_end_;
    session_slices sessions_;
    stage stage_ = stage::front;
    position reached_ = 0; ///< The state's next position at the last slice.
};

} // namespace perdure::detail

#endif
