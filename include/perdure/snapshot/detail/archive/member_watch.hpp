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
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <typeinfo>
#include <utility>
#include <vector>

namespace perdure::detail {

class field_list;

/* Finds values that a save loses. It watches the save of the original, and then that of the loaded
 * copy. So it sees the copy after the whole load, and the order of objects does not matter.
 *
 * A wrong refusal stops a service, so it reports only two things:
 *   - one of the unseen_members that has not its initial value in the original, and has it in all
 *     objects of the copy. In a snapshot, a hollow container is only a doubt;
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
        class_checks const* checks;
        std::type_info const* type;
        void const* address;
        std::size_t size;
        std::uint32_t version; ///< The one that is written.
        class_versions const* readers;
        field_lister list_fields;
    };

    /// What it needs of the further objects of a class.
    enum class interest : std::uint8_t {
        none,
        values, ///< A call of compare() or begin_object(), unless their unseen members are initial.
        calls,  ///< A call of begin_object().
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
        return is_snapshot_ || version < checks.newest_version || checks.members->all() != 0;
    }
    interest begin_object(object const& o, std::uint32_t depth);
    void pass(passed_value const& value, std::uint64_t offset, std::uint32_t depth);
    /// Also forgets deeper objects, which an exception has left open.
    void end_object(std::uint32_t depth);
    /// The depth of the innermost object that is watched; 0 if there is none.
    std::uint32_t depth() const noexcept;
    /// Looks for unseen members of the original that have a value.
    void compare(unseen_members& unseen, std::type_info const& type, object_run const& objects);

    // -- the check of the copy

    /// Whether the loaded copy must be saved.
    bool has_doubts() const noexcept { return notes_ && finds_doubts(); }
    /// The objects from now on are those of the loaded copy.
    void begin_copy() noexcept;
    /// After the whole copy. Throws errc::unsupported_version if it lacks a new field.
    void end_copy();
    /// Throws errc::cannot_encode if the copy lacks a member's value. A caller with a log then keeps that.
    void refuse_forgotten() const;

    /// For people: the member whose value the copy lacks; empty if there is none.
    std::string_view forgotten() const noexcept;

    // -- the trial of a snapshot

    /// Whether a class of the program has saved a number from outside its object, with the same
    /// value in all its sampled objects. That may be the copy of a static counter, which a load
    /// assigns. So the program must not continue between the save and the trial.
    bool may_copy_static() const;
    /// Sorted.
    std::vector<place> places() const;
    /// The original is destroyed, so others may get its memory.
    void forget_places() noexcept;

    /// The trial has run before the snapshot was written, or must not run at all.
    void end_trial() noexcept { needs_trial_ = false; }
    bool needs_trial() const noexcept { return needs_trial_; }
    /// @param why  for people; empty if the trial was complete
    void skip_trial(std::string const& why);
    /// For people: why the trial has not proved the snapshot; empty if it has.
    std::string unproven() const;

private:
    class notes;
    notes& own_notes();
    bool finds_doubts() const noexcept;
    [[gnu::cold]] void note_changed(unseen_members& unseen, std::type_info const& type,
                                    object_run const& objects, member_bits changed);

    std::shared_ptr<notes> notes_; ///< Null until there are any.
    bool is_snapshot_ = false, needs_trial_ = true;
};

/// Takes bytes, and forgets them.
class discarding_sink final : public byte_sink {
public:
    std::span<std::byte> exchange(std::size_t) override { return buffer_; }

private:
    std::array<std::byte, 1024> buffer_;
};

/// Finds the losses of a value. `save(byte_sink&)` saves the loaded copy. Throws as end_copy.
template <class Save>
void watch_copy(member_watch* original, Save const& save)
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
    original->end_copy();
}

/// The same, but it also throws as refuse_forgotten.
template <class Save>
void check_copy(member_watch* original, Save const& save)
{
    watch_copy(original, save);
    if (original != nullptr)
        original->refuse_forgotten();
}

#if PERDURE_SNAPSHOT_BODIES
class member_watch::notes {
public:
    // These bound the work on a snapshot, which may hold up the loop.
    static constexpr std::uint64_t watched_max = 32, lowered_max = 1024, calls_max = 4096,
                                   places_max = 65536, outside_max = 64;

    using field_key = std::pair<std::size_t, std::uint64_t>;
    /// Numbers from outside an object: the call that has passed each, and its bits. Sorted.
    using outside_numbers = std::vector<std::pair<std::uint32_t, std::uint64_t>>;

    struct known_class {
        unseen_members* unseen = nullptr;
        std::type_info const* type = nullptr;
        std::uint64_t objects = 0;
        std::optional<outside_numbers> outside; ///< Those that all sampled objects have in common.

        member_list members;
        member_bits changed = 0; ///< They have a value in the original.
        member_bits solid = 0;   ///< The same, and it is not hollow.
        bool has_copy = false;

        member_bits doubted() const noexcept { return changed & unseen->all(); }
        std::string name() const { return boost::core::demangle(type->name()); }
        std::string name_of_first(member_bits set) const
        {
            auto const i = static_cast<std::size_t>(std::countr_zero(set));
            return *members[i].name != 0 ? '\'' + std::string(members[i].name) + '\''
                                         : std::to_string(i + 1) + " (counted from 1)";
        }

        // For a class whose older version is written.
        std::uint32_t version = 0;
        bool has_fields = false;
        class_versions readers;
        std::vector<std::size_t> old_offsets;
        std::vector<field_key> initial;               ///< Sorted.
        std::multimap<field_key, std::string> filled; ///< With their names. The copy removes them.
    };
    struct open_object {
        unseen_members* unseen;
        std::type_info const* type;
        void const* address;
        std::size_t size;
        std::uint32_t depth;
        bool is_compared; ///< At its end, when its saved members are known.
        std::uint32_t calls = 0;
        outside_numbers outside{};
    };

    known_class& known(unseen_members& unseen, std::type_info const& type)
    {
        auto& found = classes[reinterpret_cast<std::uintptr_t>(&unseen)];
        found.unseen = &unseen;
        found.type = &type;
        return found;
    }

    void drop_deeper(std::uint32_t depth) noexcept
    {
        while (!open.empty() && open.back().depth > depth)
            open.pop_back();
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
            using made = std::unique_ptr<void, void (*)(void*)>;
            auto const& initial = o.checks->initial;
            made const first(initial.make(), initial.destroy);
            for (auto const& f : fields_of(o, first.get(), o.version, known))
                if (f.offset != field_list::outside)
                    known.old_offsets.push_back(f.offset);
            made const second(initial.make(), initial.destroy);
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

    id_map<std::uintptr_t, known_class> classes; ///< By the address of their unseen_members.
    std::vector<open_object> open;
    std::vector<place> places;
    bool is_copy = false;
    std::string forgotten, hollow, untried; ///< For people.
};

PERDURE_DECL member_watch::notes& member_watch::own_notes()
{
    if (!notes_)
        notes_ = new_shared<notes>();
    return *notes_;
}

PERDURE_DECL member_watch::interest member_watch::begin_object(object const& o, std::uint32_t depth)
{
    auto& unseen = *o.checks->members;
    bool const is_lowered = o.version < o.checks->newest_version;
    bool const is_copy = notes_ && notes_->is_copy;
    bool is_followed = !is_lowered && !is_copy && unseen.wants_save();
    bool has_fields = false;
    if (is_snapshot_ || is_lowered || is_copy) { // Otherwise a command needs no notes.
        auto& n = own_notes();
        auto& known = n.known(unseen, *o.type);
        ++known.objects;
        has_fields = is_copy ? !known.filled.empty()
                             : is_lowered && (!is_snapshot_ || known.objects <= notes::lowered_max);
        if (has_fields)
            n.add_fields(o, known);
        if (is_copy) {
            known.has_copy = true;
            // A load rebuilds these, or each object gets another initial value.
            unseen.see(unseen.changed({o.address, o.size}, known.doubted(), hollow_is::filled));
            is_followed = known.doubted() != 0;
        } else if (is_snapshot_ && known.objects <= notes::watched_max) {
            is_followed = true;
        }
    }
    bool const is_compared = !is_lowered && !is_copy && unseen.all() != 0;
    if (is_followed) {
        auto& n = own_notes();
        n.drop_deeper(depth - 1);
        n.open.push_back({&unseen, o.type, o.address, o.size, depth, is_compared});
    } else if (is_compared) {
        compare(unseen, *o.type, {o.address, o.size});
    }
    return is_followed || has_fields ? interest::calls
           : is_compared             ? interest::values
                                     : interest::none;
}

PERDURE_DECL void member_watch::pass(passed_value const& value, std::uint64_t offset,
                                     std::uint32_t depth)
{
    if (notes_)
        notes_->drop_deeper(depth);
    if (depth == 0 || this->depth() != depth)
        return;
    auto& n = *notes_;
    auto& o = n.open.back();
    if (offset_in(o.address, value.place) < o.size) {
        if (o.unseen->all() != 0)
            o.unseen->see(members_in(o.unseen->list(o.address), o.address, value));
    } else if (is_snapshot_ && !n.is_copy) {
        if (n.places.size() != notes::places_max)
            n.places.emplace_back(offset, reinterpret_cast<std::uintptr_t>(value.place));
        if (value.number_size != 0 && o.outside.size() != notes::outside_max)
            std::memcpy(&o.outside.emplace_back(o.calls, 0).second,
                        const_cast<void const*>(value.address), value.number_size);
    }
    if (++o.calls == notes::calls_max && !n.is_copy)
        end_object(depth);
}

PERDURE_DECL void member_watch::end_object(std::uint32_t depth)
{
    if (notes_)
        notes_->drop_deeper(depth);
    if (depth == 0 || this->depth() != depth)
        return;
    auto& n = *notes_;
    auto o = std::move(n.open.back());
    n.open.pop_back();
    if (o.is_compared)
        compare(*o.unseen, *o.type, {o.address, o.size});
    if (!is_snapshot_ || n.is_copy)
        return;
    if (auto& common = n.known(*o.unseen, *o.type).outside)
        std::erase_if(*common, [&o](auto const& number) {
            return !std::binary_search(o.outside.begin(), o.outside.end(), number);
        });
    else
        common = std::move(o.outside);
}

PERDURE_DECL std::uint32_t member_watch::depth() const noexcept
{
    return !notes_ || notes_->open.empty() ? 0 : notes_->open.back().depth;
}

PERDURE_DECL void member_watch::compare(unseen_members& unseen, std::type_info const& type,
                                        object_run const& objects)
{
    if (auto const changed = unseen.changed(objects, unseen.all(), hollow_is::filled))
        note_changed(unseen, type, objects, changed);
}

PERDURE_DECL void member_watch::note_changed(unseen_members& unseen, std::type_info const& type,
                                             object_run const& objects, member_bits changed)
{
    auto& known = own_notes().known(unseen, type);
    known.members = unseen.list(objects.first);
    known.changed |= changed;
    known.solid |=
        is_snapshot_ ? unseen.changed(objects, changed & ~known.solid, hollow_is::empty) : changed;
}

PERDURE_DECL bool member_watch::finds_doubts() const noexcept
{
    for (auto const& [address, known] : notes_->classes)
        if (!known.filled.empty() || known.doubted() != 0)
            return true;
    return false;
}

PERDURE_DECL void member_watch::begin_copy() noexcept
{
    notes_->is_copy = true;
}

PERDURE_DECL void member_watch::end_copy()
{
    auto& n = *notes_;
    // The classes have no fixed order, but the text must not change from snapshot to snapshot.
    auto const keep_first = [](std::string& kept, std::string text) {
        if (kept.empty() || text < kept)
            kept = std::move(text);
    };
    for (auto const& [address, known] : n.classes) {
        if (!known.filled.empty())
            throw boost::system::system_error(
                explained(errc::unsupported_version,
                          "class " + known.name() + " is written in version " +
                              std::to_string(known.version) + ", which drops value " +
                              known.filled.begin()->second +
                              " of its serialize; leave that field at its initial value until all "
                              "programs read it, or mark it with perdure::unsaved"));
        auto const lost = known.has_copy ? known.doubted() : 0;
        if ((lost & known.solid) != 0)
            keep_first(n.forgotten, "class " + known.name() + " loses its member " +
                                        known.name_of_first(lost & known.solid) +
                                        ", because serialize never saves it; save it, or mark it "
                                        "with perdure::unsaved");
        else if (lost != 0)
            keep_first(n.hollow,
                       "class " + known.name() + " does not save its member " +
                           known.name_of_first(lost) +
                           ", whose entries are all empty; if a load rebuilds it, mark it "
                           "with perdure::unsaved");
    }
}

PERDURE_DECL void member_watch::refuse_forgotten() const
{
    if (!forgotten().empty())
        throw boost::system::system_error(explained(errc::cannot_encode, notes_->forgotten));
}

PERDURE_DECL std::string_view member_watch::forgotten() const noexcept
{
    return notes_ ? notes_->forgotten : std::string_view();
}

PERDURE_DECL bool member_watch::may_copy_static() const
{
    if (!notes_)
        return false;
    for (auto const& [address, known] : notes_->classes) {
        if (!known.outside || known.outside->empty())
            continue;
        auto const name = known.name();
        if (!name.starts_with("perdure::") && !name.starts_with("boost::") &&
            !name.starts_with("std::"))
            return true;
    }
    return false;
}

PERDURE_DECL void member_watch::skip_trial(std::string const& why)
{
    if (!why.empty())
        own_notes().untried = "the trial load was skipped, because " + why;
}

PERDURE_DECL std::string member_watch::unproven() const
{
    if (!notes_)
        return {};
    auto const& n = *notes_;
    return !n.untried.empty() ? n.untried : !n.forgotten.empty() ? n.forgotten : n.hollow;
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
