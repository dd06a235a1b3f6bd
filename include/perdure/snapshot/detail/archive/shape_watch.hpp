// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_SHAPE_WATCH_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_SHAPE_WATCH_HPP

#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/alternative_shape.hpp>
#include <perdure/snapshot/detail/archive/archive_types.hpp>
#include <perdure/snapshot/detail/archive/member_kind.hpp>
#include <perdure/snapshot/detail/archive/member_list.hpp>
#include <perdure/snapshot/detail/archive/object_shape.hpp>
#include <perdure/snapshot/detail/archive/shape_change.hpp>
#include <perdure/snapshot/detail/archive/unseen_members.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Watches the first objects of each class pass through an archive, and the first of each alternative
 * of a variant. It either records their shapes, or compares them with a record.
 *
 * A record describes bytes, not classes: "the object at offset 40 saved an integer at offset 48".
 * So the names of classes do not matter, and members that are saved only sometimes cannot differ.
 * Only members count that lie inside their object. A hand-written `save` or `load` converts values
 * through local variables, and those prove nothing.
 *
 * An archive does not test each number for a watch. While wants_bytes() holds, it pretends that its
 * buffer is used up, and its slow path calls copied().
 *
 * Invariant: a record is only compared with the archive that it was made of.
 */
class shape_watch {
public:
    /// Records.
    shape_watch();
    /// Compares. A malformed record finds nothing.
    explicit shape_watch(std::span<std::byte const> record);
    ~shape_watch();

    /// Added to offsets, for an archive inside another one.
    std::uint64_t origin = 0;

    // -- the archive's calls

    /// Returns false if enough objects of the class were seen.
    bool begin_object(class_table::entry const& type, passed_object const& object,
                      unseen_members const& members, std::uint64_t offset, std::uint32_t depth);
    void begin_member(passed_value const& value, std::uint64_t offset, std::uint32_t depth);
    void copied(std::span<std::byte const> bytes, number_type type, std::uint64_t offset,
                std::uint32_t depth);
    /// `offset` is that of the variant's index.
    void alternative(alternative_list all, std::size_t index, std::uint64_t offset)
    {
        if (compares_ ? origin + offset >= next_alternative_ : recent(&all[index]) != &all[index])
            watch_alternative(all, index, origin + offset);
    }
    /// See seen_object::is_split.
    void note_split(std::uint32_t depth) noexcept
    {
        if (!open_.empty() && this->depth() == depth)
            open_.back().is_split = true;
    }
    /// Also forgets deeper objects, which an exception has left open.
    void end_object(std::uint32_t depth);

    /// The depth of the innermost object that is watched; 0 if there is none.
    std::uint32_t depth() const noexcept
    {
        return open_.empty() ? 0 : static_cast<std::uint32_t>(open_.back().shape.depth);
    }
    bool wants_bytes() const noexcept { return !open_.empty() && open_.back().wants_bytes; }

    // -- results

    bool has_record() const noexcept { return !recorded_.empty(); }
    /// The shapes that were new since the last call, as far as they fit.
    std::vector<std::byte> take_record();
    /// Takes the record of another watch, whose archive is copied into this one's sink.
    void adopt(std::span<std::byte const> record);

    /// One for each class, and for each alternative.
    std::vector<shape_change> const& changes() const noexcept { return changes_; }

    /// With a cipher's tag, a record fits into the longest header of a snapshot.
    static constexpr std::size_t record_bytes_max = 3824;

private:
    // These bound the work for each class.
    static constexpr std::uint32_t objects_max = 32, calls_max = 1024, copies_max = 32;

    struct open_object : seen_object {
        std::uint32_t class_number = 0, calls = 0;
        bool wants_bytes = false; ///< For its last member.
    };
    struct known_class {
        std::uint32_t objects = 0, recorded = 0;
        std::size_t change = 0; ///< Its place in changes_, from 1.
    };

    /// A cache in front of known_alternatives_.
    void const*& recent(std::type_info const* const* alternative) noexcept
    {
        return recent_[reinterpret_cast<std::uintptr_t>(alternative) / sizeof(void*) %
                       recent_.size()];
    }
    [[gnu::cold]] void watch_alternative(alternative_list all, std::size_t index,
                                         std::uint64_t offset);
    void drop_deeper(std::uint32_t depth);
    void record(open_object&& object);
    void compare(open_object const& object);

    bool compares_ = false;
    class_table class_numbers_;
    std::vector<known_class> classes_;
    std::vector<open_object> open_;

    std::set<std::uint32_t> known_members_;
    std::set<void const*> known_alternatives_;
    std::array<void const*, 64> recent_{};
    /// The alternatives, and then the objects by their number within their class.
    std::vector<std::vector<object_shape>> recorded_;

    std::vector<object_shape> saved_;
    std::uint64_t next_alternative_ = 0; ///< No saved one lies before this offset.
    std::vector<shape_change> changes_;
};

/// Sorts the changes that a watch has found. Returns the reason to refuse its archive, if any.
/// @param accepts  see snapshot_options::accepts_changed_types
PERDURE_DECL std::string judge_changes(shape_watch const& watch, bool accepts,
                                       std::vector<std::string>& reported);

#if PERDURE_SNAPSHOT_BODIES
PERDURE_DECL shape_watch::shape_watch() = default;
PERDURE_DECL shape_watch::shape_watch(std::span<std::byte const> record)
    : compares_(true), saved_(decode_shapes(record))
{
}
PERDURE_DECL shape_watch::~shape_watch() = default;

PERDURE_DECL bool shape_watch::begin_object(class_table::entry const& type,
                                            passed_object const& object,
                                            unseen_members const& members, std::uint64_t offset,
                                            std::uint32_t depth)
{
    auto const* known = class_numbers_.find(type.key, *type.type);
    if (!known) {
        known = class_numbers_.insert(type.key, *type.type,
                                      static_cast<std::uint32_t>(classes_.size()));
        classes_.emplace_back();
    }
    if (classes_[known->version].objects == objects_max)
        return false;
    ++classes_[known->version].objects;
    drop_deeper(depth - 1);
    open_.push_back({{{origin + offset, depth}, {}, type.type, object}, known->version});
    open_.back().passed.members = members.list(object.address);
    return true;
}

PERDURE_DECL void shape_watch::begin_member(passed_value const& value, std::uint64_t offset,
                                            std::uint32_t depth)
{
    drop_deeper(depth);
    if (this->depth() != depth)
        return;
    auto& object = open_.back();
    if (++object.calls > calls_max || object.members.size() == object_shape::members_max)
        return end_object(depth);
    auto const address = const_cast<void const*>(value.address);
    object.wants_bytes = offset_in(object.passed.address, address) < object.passed.size;
    if (!object.wants_bytes)
        return;
    std::string name = value.name != nullptr
                           ? value.name
                           : name_in(object.passed.members, object.passed.address, value);
    auto const fold = [](std::uint32_t h) { return static_cast<std::uint16_t>(h % 0xffff + 1); };
    object.shape.members.push_back({origin + offset, fold(value.kind),
                                    name.empty() ? std::uint16_t{0} : fold(hash_of_name(name))});
    object.members.push_back({address, std::move(name), object.calls, value.number_size});
}

PERDURE_DECL void shape_watch::copied(std::span<std::byte const> bytes, number_type type,
                                      std::uint64_t offset, std::uint32_t depth)
{
    if (!wants_bytes())
        return;
    auto& object = open_.back();
    auto& member = object.members.back();
    object.wants_bytes = ++member.copies != copies_max;
    if (depth != object.shape.depth) // They belong to an object inside the member.
        return;
    if (member.copies == 1)
        std::copy_n(bytes.begin(), (std::min)(bytes.size(), member.front.size()),
                    member.front.begin());
    auto& numbers = object.shape.members.back().numbers;
    bool is_noted = type.kind == number_kind::none || numbers.size() == member_shape::numbers_max;
    for (std::size_t i = 0; i != std::min<std::size_t>(bytes.size(), 256); ++i) {
        if (bytes[i] == std::byte{0})
            continue;
        member.digest = kind_from(member.digest, i, bytes[i]);
        if (!std::exchange(is_noted, true)) // The elements of an array have one type.
            numbers.push_back({origin + offset + i - i % type.width, type.kind});
    }
}

PERDURE_DECL void shape_watch::end_object(std::uint32_t depth)
{
    drop_deeper(depth);
    if (open_.empty() || this->depth() != depth)
        return;
    auto object = std::move(open_.back());
    open_.pop_back();
    for (auto const& member : object.members)
        if (auto* const outer = wants_bytes() ? &open_.back().members.back() : nullptr;
            outer && member.digest != 0)
            outer->digest = kind_from(outer->digest, member.call, member.digest);
    compares_ ? compare(object) : record(std::move(object));
}

PERDURE_DECL void shape_watch::watch_alternative(alternative_list all, std::size_t index,
                                                 std::uint64_t offset)
{
    if (!compares_) {
        recent(&all[index]) = &all[index];
        if (known_alternatives_.insert(&all[index]).second) {
            recorded_.resize(std::max<std::size_t>(recorded_.size(), 1));
            recorded_[0].push_back(shape_of_alternative(all, index, offset));
        }
        return;
    }
    next_alternative_ = UINT64_MAX;
    for (auto const& saved : saved_) {
        if (!is_alternative(saved) || saved.offset < offset)
            continue;
        if (saved.offset > offset)
            next_alternative_ = (std::min)(next_alternative_, saved.offset);
        else if (auto change = compare_alternative(saved, all, index); change.is_misread)
            changes_.push_back(std::move(change));
    }
}

PERDURE_DECL void shape_watch::drop_deeper(std::uint32_t depth)
{
    while (this->depth() > depth)
        open_.pop_back();
}

/// Only an object that could prove more than the earlier ones is worth its bytes.
PERDURE_DECL void shape_watch::record(open_object&& object)
{
    bool is_new = false;
    std::uint32_t previous = 0;
    for (std::size_t i = 0; i != object.members.size(); ++i) {
        auto const& shape = object.shape.members[i];
        auto const digest = object.members[i].digest;
        auto key = kind_from(object.class_number, i, shape.kind, shape.name, digest == 0,
                             digest == previous);
        previous = digest;
        for (std::size_t n = 0; n != std::min<std::size_t>(shape.numbers.size(), 3); ++n)
            key = kind_from(key, shape.numbers[n].kind);
        is_new = known_members_.insert(key).second || is_new;
    }
    if (!is_new)
        return;
    std::size_t const rank = ++classes_[object.class_number].recorded;
    if (recorded_.size() <= rank)
        recorded_.resize(rank + 1);
    recorded_[rank].push_back(std::move(object.shape));
}

PERDURE_DECL void shape_watch::compare(open_object const& object)
{
    auto const saved = std::ranges::find_if(saved_, [&object](object_shape const& s) {
        return s.offset == object.shape.offset && s.depth == object.shape.depth;
    });
    auto change = saved == saved_.end() ? shape_change() : compare_shapes(*saved, object);
    if (change.text.empty())
        return;
    auto& place = classes_[object.class_number].change;
    if (place == 0) {
        changes_.push_back(std::move(change));
        place = changes_.size();
    } else if (change.is_misread && !changes_[place - 1].is_misread) {
        changes_[place - 1] = std::move(change);
    }
}

PERDURE_DECL std::vector<std::byte> shape_watch::take_record()
{
    std::vector<std::byte> bytes;
    for (auto const& rank : std::exchange(recorded_, {}))
        for (auto const& object : rank) {
            auto const before = bytes.size();
            encode_shape(bytes, object);
            if (bytes.size() > record_bytes_max)
                bytes.resize(before);
        }
    return bytes;
}

PERDURE_DECL void shape_watch::adopt(std::span<std::byte const> record)
{
    recorded_.push_back(decode_shapes(record));
}

PERDURE_DECL std::string judge_changes(shape_watch const& watch, bool accepts,
                                       std::vector<std::string>& reported)
{
    for (auto const& change : watch.changes())
        if (change.is_misread && !accepts)
            return change.text + ", or set snapshot_options::accepts_changed_types";
    for (auto const& change : watch.changes())
        reported.push_back(change.text);
    return {};
}
#endif

} // namespace perdure::detail

#endif
