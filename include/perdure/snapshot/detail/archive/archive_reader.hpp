// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_ARCHIVE_READER_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_ARCHIVE_READER_HPP

#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/archive_types.hpp>
#include <perdure/snapshot/detail/archive/member_kind.hpp>
#include <perdure/snapshot/detail/archive/old_members.hpp>
#include <perdure/snapshot/detail/archive/trial_clearance.hpp>
#if PERDURE_SNAPSHOT_BODIES
#include <perdure/snapshot/detail/archive/shape_watch.hpp>
#include <perdure/snapshot/detail/archive/trial_watch.hpp>
#endif

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <utility>

namespace perdure::detail {

/* The numbers, counts and bytes of an archive, each checked against what remains before it is
 * believed. Throws as portable_iarchive.
 */
class archive_reader {
public:
    explicit archive_reader(byte_source& source)
        : watch_(std::exchange(shape_watch_of(source), nullptr)), trial_(context_of(source).trial),
          source_(&source), rest_(source.rest())
    {
        if (trial_ != nullptr) // It sees every value.
            checked_depth_ = UINT32_MAX;
    }

    // Bytes that were not read yet.
    std::uint64_t remaining() const noexcept
    {
        return rest_ + static_cast<std::uint64_t>(end_ - next_);
    }

    byte_source& source() const noexcept { return *source_; }

    template <class T>
    T get_number()
    {
        wire_type<T> wire;
        if (at_hand() >= sizeof wire) [[likely]] {
            std::memcpy(&wire, next_, sizeof wire);
            next_ += sizeof wire;
        } else {
            wire = to_little(static_cast<wire_type<T>>(get_number_slowly(number_type_of<T>)));
        }
        return from_wire<T>(wire);
    }

    void get_bytes(std::byte* p, std::size_t n, number_type type = {})
    {
        if (at_hand() >= n) [[likely]] {
            if (n != 0)
                std::memcpy(p, std::exchange(next_, next_ + n), n);
        } else {
            get_bytes_slowly(p, n, type);
        }
    }

    // Continues the last get_bytes, which a shape_watch must see as one copy.
    void get_more_bytes(std::byte* p, std::size_t n);

    // How many of the next bytes lie together. None while a shape_watch wants to see them.
    std::size_t at_hand() const noexcept { return static_cast<std::size_t>(end_ - next_); }

    bool get_flag()
    {
        auto const byte = get_number<std::uint8_t>();
        if (byte > 1)
            throw_archive_error(errc::malformed, "a bool is neither 0 nor 1");
        return byte == 1;
    }

    // The next `n` bytes where they lie, and passes them; null if they do not lie together.
    std::byte const* take(std::size_t n) noexcept
    {
        if (at_hand() < n)
            return nullptr;
        return std::exchange(next_, next_ + n);
    }

    // Every element takes a byte or more (the writer pads), so a larger count cannot be true.
    std::size_t get_count(std::size_t bytes_each = 1) { return checked_count(get_number<std::uint64_t>(), bytes_each); }
    std::size_t checked_count(std::uint64_t n, std::size_t bytes_each = 1) const
    {
        if (n > remaining() / bytes_each)
            throw_archive_error(errc::too_large, "a count exceeds the bytes that remain");
        return checked_size(n);
    }

    // How many elements may be reserved before they were read: no more memory than bytes remain.
    template <class T>
    std::size_t reservable(std::size_t n) const noexcept
    {
        return (std::min)(n, static_cast<std::size_t>(remaining() / sizeof(T)) + 1);
    }

    void skip_padding(std::uint64_t remaining_at_start, std::size_t n)
    {
        while (remaining_at_start - remaining() < n) [[unlikely]]
            if (get_number<std::uint8_t>() != 0)
                throw_archive_error(errc::malformed, "padding is not zero");
    }

protected:
    // Continues with other bytes, which lie in one piece.
    void attach(memory_source& source)
    {
        auto const all = source.next();
        source_ = &source;
        next_ = all.data();
        end_ = next_ + all.size();
        rest_ = 0;
        size_ = all.size();
        watch_ = shape_watch_of(source);
    }
    void detach() noexcept { source_ = nullptr; }

    std::uint64_t offset() const noexcept { return size_ - remaining(); }

    // Whether this process has just saved the bytes, and loads them to prove them.
    bool is_trial() const noexcept { return trial_ != nullptr || context_of(*source_).original != nullptr; }

    // See shape_watch, trial_watch and old_members.
    [[gnu::cold]] void watch_object(class_table::entry& type, passed_object object, unseen_members& members);
    // After the index of a variant.
    void watch_alternative(alternative_list all, std::size_t index);
    void watch_member(passed_value const& value, std::type_info const* within);
    [[gnu::cold]] void watch_split() noexcept;
    [[gnu::cold]] void end_watched_object();
    void lend_watch(byte_source& inner);
    void show_hidden() noexcept
    {
        end_ += hidden_;
        rest_ -= std::exchange(hidden_, 0);
    }

    std::uint32_t depth_ = 0;
    std::uint32_t watched_depth_ = 0; // Deeper objects concern neither watch_ nor old_.
    std::uint32_t checked_depth_ = 0; // The same, or all depths in a trial.
    shape_watch* watch_;
    trial_watch* trial_;
    trial_clearance cleared_;

private:
    [[gnu::cold]] void get_bytes_slowly(std::byte* p, std::size_t n, number_type type);
    [[gnu::cold]] std::uint64_t get_number_slowly(number_type type);
    void refill();
    void follow_watch() noexcept;

    std::byte const* next_ = nullptr;
    std::byte const* end_ = nullptr;
    byte_source* source_;
    std::uint64_t rest_; // bytes behind end_
    std::size_t hidden_ = 0; // those of them in the segment, while the watch wants the slow path
    std::uint64_t size_ = rest_;
    old_members old_;
};

#if PERDURE_SNAPSHOT_BODIES
PERDURE_DECL void archive_reader::watch_object(class_table::entry& type, passed_object object,
                                               unseen_members& members)
{
    type.is_watched = watch_ != nullptr && watch_->begin_object(type, object, members, offset(), depth_);
    if (old_.begin_object(members, object, depth_))
        type.is_watched = true;
    if (type.is_watched)
        follow_watch();
}

PERDURE_DECL void archive_reader::watch_alternative(alternative_list all, std::size_t index)
{
    watch_->alternative(all, index, offset() - sizeof(std::uint32_t));
}

PERDURE_DECL void archive_reader::watch_member(passed_value const& value, std::type_info const* within)
{
    if (trial_ != nullptr)
        trial_->check(value.place, offset(), within, cleared_);
    if (depth_ == 0 || (watch_ == nullptr && old_.depth() == 0))
        return;
    old_.pass(value, depth_);
    if (watch_ != nullptr)
        watch_->begin_member(value, offset(), depth_);
    follow_watch();
}

PERDURE_DECL void archive_reader::watch_split() noexcept
{
    if (watch_ != nullptr)
        watch_->note_split(depth_);
}

PERDURE_DECL void archive_reader::end_watched_object()
{
    if (watch_ == nullptr && old_.depth() == 0)
        return;
    old_.end_object(depth_);
    if (watch_ != nullptr)
        watch_->end_object(depth_);
    follow_watch();
}

PERDURE_DECL void archive_reader::lend_watch(byte_source& inner)
{
    if (watch_ != nullptr)
        watch_->origin = offset();
    shape_watch_of(inner) = watch_;
    context_of(inner).trial = trial_;
}

PERDURE_DECL void archive_reader::follow_watch() noexcept
{
    watched_depth_ = (std::max)(old_.depth(), watch_ != nullptr ? watch_->depth() : 0);
    checked_depth_ = trial_ != nullptr ? UINT32_MAX : watched_depth_;
    if (watch_ == nullptr)
        return;
    show_hidden();
    hidden_ = watch_->wants_bytes() ? static_cast<std::size_t>(end_ - next_) : 0;
    end_ -= hidden_;
    rest_ += hidden_;
}

PERDURE_DECL void archive_reader::get_more_bytes(std::byte* p, std::size_t n)
{
    if (n > remaining())
        throw_archive_error(errc::truncated, "the archive ends within a value");
    show_hidden();
    while (n != 0) {
        if (next_ == end_)
            refill();
        std::size_t const part = (std::min)(n, static_cast<std::size_t>(end_ - next_));
        std::memcpy(p, next_, part);
        next_ += part;
        p += part;
        n -= part;
    }
    if (watched_depth_ != 0 && watch_ != nullptr)
        follow_watch();
}

PERDURE_DECL void archive_reader::get_bytes_slowly(std::byte* p, std::size_t n, number_type type)
{
    get_more_bytes(p, n);
    if (watched_depth_ == 0 || watch_ == nullptr)
        return;
    watch_->copied({p, n}, type, offset() - n, depth_);
    follow_watch();
}

PERDURE_DECL std::uint64_t archive_reader::get_number_slowly(number_type type)
{
    std::uint64_t wire = 0;
    get_bytes_slowly(reinterpret_cast<std::byte*>(&wire), type.width, type);
    return to_little(wire);
}

PERDURE_DECL void archive_reader::refill()
{
    auto const segment = source_->next();
    if (segment.empty())
        throw_archive_error(errc::truncated, "the archive ends within a value");
    rest_ = source_->rest();
    next_ = segment.data();
    end_ = next_ + segment.size();
}
#endif

} // namespace perdure::detail

#endif
