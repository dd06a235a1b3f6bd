// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_SHAPE_CHANGE_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_SHAPE_CHANGE_HPP

#include <perdure/snapshot/detail/archive/object_shape.hpp>

#include <boost/core/demangle.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <typeinfo>
#include <vector>

/* Decides whether a program reads an object differently than it was saved, and whether that is
 * certainly wrong. A wrong refusal stops a service, so every doubt speaks for the program.
 */
namespace perdure::detail {

/// The facts about a member besides its shape. None of them is stored.
struct seen_member {
    void const* address = nullptr;
    std::string name{};
    std::uint32_t call = 0;           ///< Its number among the values of its `serialize`, from 1.
    std::uint8_t number_size = 0;     ///< See passed_value.
    std::uint8_t copies = 0;          ///< The archive's copies that were looked at.
    std::uint32_t digest = 0;         ///< Of those bytes; 0 if all are zero.
    std::array<std::byte, 8> front{}; ///< Its first bytes in the archive.

    /// Whether the program has changed the number after it was loaded, as an upgrade may do.
    bool is_converted() const noexcept
    {
        std::array<std::byte, 8> now{};
        std::memcpy(now.data(), address, number_size);
        if constexpr (std::endian::native == std::endian::big)
            std::reverse(now.begin(), now.begin() + number_size);
        return std::memcmp(now.data(), front.data(), number_size) != 0;
    }
};

/// An object that has passed through an archive, and still exists.
struct seen_object {
    object_shape shape{};
    std::vector<seen_member> members{}; ///< One for each of the shape's.
    std::type_info const* type = nullptr;
    passed_object passed{};
    /// Its class has a separate `load`. That function may read other members than `save` has
    /// written, such as another one of a union, so no difference is certainly a misreading.
    bool is_split = false;
};

struct shape_change {
    std::string text{}; ///< For people. Empty if nothing has changed.
    bool is_misread = false;
};

/// Compares two views of the same bytes.
PERDURE_DECL shape_change compare_shapes(object_shape const& saved, seen_object const& loaded);

#if PERDURE_SNAPSHOT_BODIES
class shape_comparison {
public:
    shape_comparison(object_shape const& saved, seen_object const& loaded)
        : saved_(saved.members), loaded_(loaded.shape.members), object_(loaded)
    {
    }

    /// An integer that is read as a floating-point number, or the like.
    shape_change other_number() const
    {
        constexpr char const* names[] = {"", "an integer", "a float", "a double"};
        auto const name = [&](number_shape n) { return names[static_cast<std::size_t>(n.kind)]; };
        for (std::size_t i = 0; i != loaded_.size(); ++i) {
            if (object_.members[i].is_converted())
                continue;
            for (auto const& now : loaded_[i].numbers)
                if (auto const* const then = saved_number(loaded_[i].offset, now.offset);
                    then && then->kind != now.kind)
                    return {member(i) + " reads " + name(now) + " where " + name(*then) +
                                " was saved",
                            is_final(i)};
        }
        return {};
    }

    /// Some members have changed places. That does no harm while their values are equal.
    shape_change other_order() const
    {
        if (saved_.size() != loaded_.size())
            return {};
        auto const has = [](std::vector<member_shape> const& all, std::uint16_t name) {
            return name != 0 && std::ranges::contains(all, name, &member_shape::name);
        };
        std::vector<std::size_t> moved;
        std::vector<std::uint16_t> then, now;
        for (std::size_t i = 0; i != loaded_.size(); ++i)
            if (loaded_[i].name != saved_[i].name && has(saved_, loaded_[i].name) &&
                has(loaded_, saved_[i].name)) {
                moved.push_back(i);
                then.push_back(saved_[i].name);
                now.push_back(loaded_[i].name);
            }
        if (!std::is_permutation(then.begin(), then.end(), now.begin()))
            return {};
        auto const& members = object_.members;
        auto const any = [&moved](auto is_so) {
            for (auto const i : moved)
                if (is_so(i))
                    return true;
            return false;
        };
        if (moved.size() < 2 || any([&](std::size_t i) { return members[i].is_converted(); }))
            return {};
        return {member(moved[0]) + " and " + member(moved[1]) + " were saved in another order",
                any([&](std::size_t i) { return members[i].digest != members[moved[0]].digest; }) &&
                    !any([&](std::size_t i) { return !is_final(i); })};
    }

    /// Any other difference. Members without bytes share their offset with the next one.
    shape_change other_member() const
    {
        for (std::size_t i = 0; i != loaded_.size(); ++i) {
            auto const& now = loaded_[i];
            bool was_saved = false, has_kind = false, has_name = false;
            for (auto const& then : saved_) {
                if (then.offset != now.offset)
                    continue;
                was_saved = true;
                has_kind = has_kind || then.kind == now.kind;
                has_name = has_name || then.name == now.name || then.name == 0 || now.name == 0;
            }
            if (was_saved && !(has_kind && has_name))
                return {member(i) + " was saved with another " + (has_kind ? "name" : "type")};
        }
        return {};
    }

private:
    number_shape const* saved_number(std::uint64_t member, std::uint64_t offset) const
    {
        for (auto const& m : saved_)
            for (auto const& number : m.numbers)
                if (m.offset == member && number.offset == offset)
                    return &number;
        return nullptr;
    }

    /// An upgrade may convert a member after it was loaded, and is_converted() sees only numbers.
    bool is_final(std::size_t i) const
    {
        return object_.passed.has_newest_version || object_.members[i].number_size != 0;
    }

    std::string member(std::size_t i) const
    {
        auto const& m = object_.members[i];
        return "member " + (m.name.empty() ? std::to_string(m.call) : '\'' + m.name + '\'');
    }

    std::vector<member_shape> const& saved_;
    std::vector<member_shape> const& loaded_;
    seen_object const& object_;
};

PERDURE_DECL shape_change compare_shapes(object_shape const& saved, seen_object const& loaded)
{
    if (saved.members == loaded.shape.members)
        return {};
    bool const is_newest = loaded.passed.has_newest_version;
    shape_comparison const compare(saved, loaded);
    auto change = compare.other_order();
    if (auto number = compare.other_number(); !change.is_misread && !number.text.empty())
        change = std::move(number);
    if (change.text.empty() && is_newest)
        change = compare.other_member();
    if (change.text.empty())
        return change;
    change.is_misread = change.is_misread && !loaded.is_split;
    auto const name = "class " + boost::core::demangle(loaded.type->name());
    change.text = is_newest ? name + " has changed without a new version: " + change.text +
                                  "; raise its version with BOOST_CLASS_VERSION, and load older "
                                  "versions as they were saved"
                            : name + " misreads an older version: " + change.text +
                                  "; load that version as it was saved";
    return change;
}
#endif

} // namespace perdure::detail

#endif
