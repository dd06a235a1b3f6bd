// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_MEMBER_WATCH_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_MEMBER_WATCH_HPP

#include <perdure/error.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/class_checks.hpp>
#include <perdure/snapshot/detail/archive/member_kind.hpp>
#if PERDURE_SNAPSHOT_BODIES
#include <perdure/detail/id_map.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/snapshot/detail/archive/field_list.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/core/demangle.hpp>
#include <boost/system/system_error.hpp>
#endif

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

class field_list;

/* Finds values that a save loses. It watches the save of the original, and then that of the loaded
 * copy. So it sees the copy after the whole load, and the order of objects does not matter.
 *
 * A wrong refusal stops a service, so it reports only two things:
 *   - a member of an aggregate that no `serialize` in this process has passed or marked, that has not
 *     its initial value in the original, and has it in all objects of the copy;
 *   - while an older version is written: a value that only the newest version passes, that is not
 *     the initial one, and that the copy lacks.
 *
 * Copies of a watch share its notes.
 */
class member_watch {
public:
    /// The offset in the archive, and the address, of a value that a `serialize` has found outside its object.
    using place = std::pair<std::uint64_t, std::uintptr_t>;
    /// Calls `class_checks::serialize` with an archive that writes into the list.
    using field_lister = void (*)(class_checks const&, void const* object, unsigned version,
                                  class_versions const* readers, field_list&);
    struct object {
        class_checks* checks;
        void const* address;
        std::size_t size;
        std::uint32_t version; ///< The one that is written.
        class_versions const* readers;
        field_lister list_fields;
    };

    member_watch() = default;
    /// A snapshot is large, so some of its objects are only samples. It also notes places.
    static member_watch of_snapshot() noexcept
    {
        member_watch watch;
        watch.is_snapshot_ = true;
        return watch;
    }

    // -- the archive's calls

    bool wants(class_checks const& checks, std::uint32_t version) const noexcept
    {
        return is_snapshot_ || version < checks.newest_version ||
               checks.unseen.load(std::memory_order_relaxed) != 0;
    }
    /// Returns false if it wants no more objects of the class.
    bool begin_object(object const& o, std::uint32_t depth);
    void pass(passed_value const& value, std::uint64_t offset, std::uint32_t depth);
    void end_object(std::uint32_t depth) noexcept;
    /// The depth of the innermost object that is watched; 0 if there is none.
    std::uint32_t depth() const noexcept;

    // -- results

    /// Whether the loaded copy must be saved.
    bool has_doubts() const noexcept { return notes_ && finds_doubts(); }
    /// The objects from now on are those of the loaded copy.
    void begin_copy() noexcept;
    /// After the copy. Throws errc::cannot_encode for a member, and errc::unsupported_version for a new field.
    void refuse_losses() const;

    /// Sorted.
    std::vector<place> places() const;
    /// The original is destroyed, so others may get its memory.
    void forget_places() noexcept;

private:
    class notes;
    bool finds_doubts() const noexcept;

    std::shared_ptr<notes> notes_; ///< Null until there are any.
    bool is_snapshot_ = false;
};

/// Takes bytes, and forgets them.
class discarding_sink final : public byte_sink {
public:
    std::span<std::byte> exchange(std::size_t) override { return buffer_; }

private:
    std::array<std::byte, 1024> buffer_;
};

/// Ends the check of a value. `save(byte_sink&)` saves the loaded copy. Throws as refuse_losses.
template <class Save>
void check_copy(member_watch* original, Save const& save)
{
    if (original == nullptr || !original->has_doubts())
        return;
    discarding_sink sink;
    context_of(sink).members = original;
    original->begin_copy();
    try {
        save(sink);
    } catch (...) { // A part of the copy proves nothing.
        return;
    }
    original->refuse_losses();
}

#if PERDURE_SNAPSHOT_BODIES
class member_watch::notes {
public:
    // These bound the work on a snapshot, which may hold up the loop.
    static constexpr std::uint64_t watched_max = 32, lowered_max = 1024, calls_max = 4096,
                                   places_max = 65536;

    /// The sums of each member's digests, over all objects of a class.
    struct totals {
        std::uint64_t objects = 0;
        std::array<std::uint64_t, member_list::size_max> digests{};
    };
    using field_key = std::pair<std::size_t, std::uint64_t>;

    struct known_class {
        class_checks* checks = nullptr;
        std::uint64_t objects = 0;
        totals original, copy;

        // For a class whose older version is written.
        std::uint32_t version = 0;
        bool has_fields = false;
        class_versions readers;
        std::vector<std::size_t> old_offsets;
        std::vector<field_key> initial;               ///< Sorted.
        std::multimap<field_key, std::string> filled; ///< With their names. The copy removes them.
    };
    struct open_object {
        class_checks* checks;
        void const* address;
        std::size_t size;
        std::uint32_t depth, calls;
        member_list list;
    };
    using initial_object = std::unique_ptr<void, void (*)(void*)>;

    static void see(class_checks& checks, std::size_t member) noexcept
    {
        checks.unseen.fetch_and(~(std::uint32_t{1} << member), std::memory_order_relaxed);
    }

    static void add_members(object const& o, member_list& list, totals& to)
    {
        o.checks->list(o.address, list);
        ++to.objects;
        std::uint32_t comparable = 0;
        for (std::size_t i = 0; i != list.size; ++i) {
            auto const& member = list.members[i];
            to.digests[i] += member.digest;
            if (member.size != 0 && offset_in(o.address, member.address) < o.size)
                comparable |= std::uint32_t{1} << i;
        }
        if ((list.wanted & ~comparable) != 0)
            o.checks->unseen.fetch_and(comparable, std::memory_order_relaxed);
    }

    static std::vector<field_list::field> fields_of(object const& o, void const* address,
                                                    unsigned version, known_class const& known)
    {
        field_list list(address, o.size, known.old_offsets);
        try {
            o.list_fields(*o.checks, address, version, &known.readers, list);
        } catch (std::bad_alloc const&) {
            throw;
        } catch (...) { // The value may make sense only inside its archive, as a pointer does.
            return {};
        }
        return std::move(list.fields);
    }

    /// It runs before the object's own save, which may reset the new fields.
    void add_fields(object const& o, known_class& known) const
    {
        auto const newest = o.checks->newest_version;
        if (!std::exchange(known.has_fields, true)) {
            known.version = o.version;
            known.readers = *o.readers;
            initial_object const first(o.checks->make(), o.checks->destroy);
            for (auto const& f : fields_of(o, first.get(), o.version, known))
                if (f.offset != field_list::outside)
                    known.old_offsets.push_back(f.offset);
            initial_object const second(o.checks->make(), o.checks->destroy);
            for (auto const& f : fields_of(o, second.get(), newest, known))
                known.initial.emplace_back(f.offset, f.digest);
            std::sort(known.initial.begin(), known.initial.end());
        }
        auto const& initial = known.initial;
        std::vector<std::size_t> matched(initial.size() + 1); // At the first of equal keys.
        for (auto& f : fields_of(o, o.address, newest, known)) {
            field_key const key(f.offset, f.digest);
            auto const first = static_cast<std::size_t>(
                std::lower_bound(initial.begin(), initial.end(), key) - initial.begin());
            if (auto const i = first + matched[first]; i < initial.size() && initial[i] == key)
                ++matched[first];
            else if (!is_copy)
                known.filled.emplace(key, std::move(f.name));
            else if (auto const kept = known.filled.find(key); kept != known.filled.end())
                known.filled.erase(kept);
        }
    }

    /// The number of the first forgotten member, from 1; 0 if there is none.
    static std::size_t forgotten_member(class_checks& checks, known_class const& known)
    {
        member_list list(checks.unseen.load(std::memory_order_relaxed));
        if (list.wanted == 0 || known.original.objects == 0 || known.copy.objects == 0)
            return 0;
        checks.list(initial_object(checks.make(), checks.destroy).get(), list);
        for (std::size_t i = 0; i != list.size; ++i) {
            auto const is_initial = [&](totals const& all) {
                return all.digests[i] == all.objects * list.members[i].digest;
            };
            if ((list.wanted >> i & 1) == 0)
                continue;
            if (!is_initial(known.copy))
                see(checks, i); // A load rebuilds it, or each object gets another initial value.
            else if (!is_initial(known.original))
                return i + 1;
        }
        return 0;
    }

    id_map<std::uintptr_t, known_class> classes; ///< By the address of their checks.
    std::vector<open_object> open;
    std::vector<place> places;
    bool is_copy = false;
};

PERDURE_DECL bool member_watch::begin_object(object const& o, std::uint32_t depth)
{
    if (!notes_)
        notes_ = new_shared<notes>();
    auto& n = *notes_;
    auto& known = n.classes[reinterpret_cast<std::uintptr_t>(o.checks)];
    known.checks = o.checks;
    ++known.objects;
    auto const is_among = [&](std::uint64_t first) {
        return !is_snapshot_ || n.is_copy || known.objects <= first;
    };
    bool const is_lowered = o.version < o.checks->newest_version;
    bool const has_fields =
        n.is_copy ? !known.filled.empty() : is_lowered && is_among(notes::lowered_max);
    if (has_fields)
        n.add_fields(o, known);

    member_list list(is_lowered ? 0 : o.checks->unseen.load(std::memory_order_relaxed));
    if (list.wanted != 0)
        notes::add_members(o, list, n.is_copy ? known.copy : known.original);
    bool const wants_places = is_snapshot_ && !n.is_copy;
    bool const is_watched = (list.wanted != 0 || wants_places) && is_among(notes::watched_max);
    if (is_watched) {
        end_object(depth);
        n.open.push_back({o.checks, o.address, o.size, depth, 0, list});
    }
    return is_watched || has_fields || list.wanted != 0;
}

PERDURE_DECL void member_watch::pass(passed_value const& value, std::uint64_t offset,
                                     std::uint32_t depth)
{
    if (depth == 0 || this->depth() != depth)
        return;
    auto& n = *notes_;
    auto& o = n.open.back();
    if (offset_in(o.address, value.place) < o.size) {
        for (std::size_t i = 0; i != o.list.size; ++i)
            if (auto const& m = o.list.members[i]; offset_in(m.address, value.place) < m.size)
                notes::see(*o.checks, i);
    } else if (is_snapshot_ && !n.is_copy && n.places.size() != notes::places_max) {
        n.places.emplace_back(offset, reinterpret_cast<std::uintptr_t>(value.place));
    }
    if (++o.calls == notes::calls_max && is_snapshot_ && !n.is_copy)
        end_object(depth);
}

PERDURE_DECL void member_watch::end_object(std::uint32_t depth) noexcept
{
    while (notes_ && !notes_->open.empty() && notes_->open.back().depth >= depth)
        notes_->open.pop_back();
}

PERDURE_DECL std::uint32_t member_watch::depth() const noexcept
{
    return !notes_ || notes_->open.empty() ? 0 : notes_->open.back().depth;
}

PERDURE_DECL bool member_watch::finds_doubts() const noexcept
{
    for (auto const& [address, known] : notes_->classes)
        if (!known.filled.empty() || (known.original.objects != 0 &&
                                      known.checks->unseen.load(std::memory_order_relaxed) != 0))
            return true;
    return false;
}

PERDURE_DECL void member_watch::begin_copy() noexcept
{
    notes_->is_copy = true;
}

PERDURE_DECL void member_watch::refuse_losses() const
{
    auto const refuse = [](errc why, std::string const& text) {
        throw boost::system::system_error(
            explained(why, text + ", or mark it with perdure::unsaved"));
    };
    for (auto const& [address, known] : notes_->classes) {
        auto* const checks = known.checks;
        auto const name = [type = checks->type] { return boost::core::demangle(type->name()); };
        if (!known.filled.empty())
            refuse(errc::unsupported_version,
                   "class " + name() + " is written in version " + std::to_string(known.version) +
                       ", which drops value " + known.filled.begin()->second +
                       " of its serialize; leave that field at its initial value until all "
                       "programs read it");
        if (auto const member = notes::forgotten_member(*checks, known); member != 0)
            refuse(errc::cannot_encode, "class " + name() + " loses its member " +
                                            std::to_string(member) +
                                            " (counted from 1), because serialize never saves it; "
                                            "save it");
    }
}

PERDURE_DECL std::vector<member_watch::place> member_watch::places() const
{
    auto all = notes_ ? notes_->places : std::vector<place>();
    std::sort(all.begin(), all.end());
    return all;
}

PERDURE_DECL void member_watch::forget_places() noexcept
{
    if (notes_)
        notes_->places.clear();
}
#endif

} // namespace perdure::detail

#endif
