// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_ARCHIVE_IO_HPP
#define PERDURE_SNAPSHOT_ARCHIVE_IO_HPP

#include <perdure/config.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <typeinfo>
#include <utility>
#include <vector>

namespace perdure {

struct class_version;

namespace detail {
class held_versions;
class member_watch;
class shape_watch;
class trial_watch;

// These reach the archives through any codec. Each pointer may be null.
struct sink_context {
    member_watch* members = nullptr;
    std::vector<class_version> const* readers = nullptr; // See portable_oarchive::write_for.
    // For a fingerprint: equal hash tables give equal bytes, which nobody can load.
    bool sorts_unordered = false;
    bool has_unordered = false; // The archive sets it when it meets a hash table.
};
struct source_context {
    member_watch* original = nullptr; // In a trial: it has watched the save of these bytes.
    trial_watch* trial = nullptr;
    held_versions* held = nullptr;
    bool is_discarded = false; // Nobody will use the value. That of some trials is kept.
};
} // namespace detail

/** Where a portable_oarchive puts its bytes: a supplier of buffers.
 *
 *  The archive writes into the buffer that it was given last and calls `exchange` only when that
 *  one is full, so the call is off the hot path.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class byte_sink {
public:
    /** Takes the first `filled` bytes of the buffer handed out last and hands out the next one.
     *
     *  The first call has `filled` 0 and no buffer to take. The returned buffer is not empty and
     *  stays valid until the next call. It may throw; then the archive is unusable.
     */
    virtual std::span<std::byte> exchange(std::size_t filled) = 0;

    /// Called by an archive whose work ends with an exception: where it was, as "in order, at byte 4711".
    virtual void failed(std::string_view /*where*/) {}

protected:
    ~byte_sink() = default;

private:
    // The first archive on this sink takes the watch.
    friend detail::shape_watch*& shape_watch_of(byte_sink& s) noexcept { return s.shape_watch_; }
    friend detail::sink_context& context_of(byte_sink& s) noexcept { return s.context_; }
    detail::shape_watch* shape_watch_ = nullptr;
    detail::sink_context context_;
};

/** Where a portable_iarchive gets its bytes: a supplier of segments.
 *
 *  Segments have any size; a value may cross from one into the next.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class byte_source {
public:
    /// The next segment, not empty; an empty one means the end. It stays valid until the next call.
    virtual std::span<std::byte const> next() = 0;

    /// Bytes in the segments that were not handed out yet: what bounds every count.
    virtual std::uint64_t rest() const = 0;

    /// As byte_sink::failed.
    virtual void failed(std::string_view /*where*/) {}

protected:
    ~byte_source() = default;

private:
    friend detail::shape_watch*& shape_watch_of(byte_source& s) noexcept { return s.shape_watch_; }
    friend detail::source_context& context_of(byte_source& s) noexcept { return s.context_; }
    detail::shape_watch* shape_watch_ = nullptr;
    detail::source_context context_;
};

/// Collects an archive in memory.
/// @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
class memory_sink final : public byte_sink {
public:
    std::span<std::byte> exchange(std::size_t filled) override;

    /// What was written so far; call the archive's flush() first.
    std::span<std::byte const> bytes() const noexcept
    {
        return (rest_.empty() ? std::span<std::byte const>(first_) : rest_).first(size_);
    }

    /// The same as a vector of its own; the sink is empty afterwards.
    std::vector<std::byte> release();

private:
    std::array<std::byte, 512> first_; ///< Most archives are short, and need no memory but their own.
    std::vector<std::byte> rest_;      ///< Has all if it is longer.
    std::size_t size_ = 0;
};

/// Reads an archive from one piece of memory, which outlives it.
/// @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
class memory_source final : public byte_source {
public:
    /// `bytes` outlive it.
    explicit memory_source(std::span<std::byte const> bytes) noexcept : bytes_(bytes) {}

    std::span<std::byte const> next() override;
    std::uint64_t rest() const override { return bytes_.size(); }

private:
    std::span<std::byte const> bytes_;
};

#if PERDURE_SNAPSHOT_BODIES
PERDURE_DECL std::span<std::byte> memory_sink::exchange(std::size_t filled)
{
    size_ += filled;
    if (size_ < first_.size() && rest_.empty())
        return std::span(first_).subspan(size_);
    if (rest_.empty())
        rest_.assign(first_.begin(), first_.end());
    if (size_ == rest_.size())
        rest_.resize(2 * size_);
    return std::span(rest_).subspan(size_);
}

PERDURE_DECL std::vector<std::byte> memory_sink::release()
{
    if (rest_.empty())
        rest_.assign(first_.begin(), first_.begin() + static_cast<std::ptrdiff_t>(size_));
    else
        rest_.resize(size_);
    size_ = 0;
    return std::exchange(rest_, {});
}

PERDURE_DECL std::span<std::byte const> memory_source::next()
{
    return std::exchange(bytes_, {});
}
#endif

/// Reads an archive from several pieces of memory, which outlive it.
/// @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
class segmented_source final : public byte_source {
public:
    /// The segments outlive it; together they are the bytes.
    explicit segmented_source(std::span<std::span<std::byte const> const> segments) noexcept
        : segments_(segments)
    {
        for (auto const& s : segments_)
            rest_ += s.size();
    }

    std::span<std::byte const> next() override
    {
        while (!segments_.empty()) {
            auto const s = segments_.front();
            segments_ = segments_.subspan(1);
            rest_ -= s.size();
            if (!s.empty())
                return s;
        }
        return {};
    }
    std::uint64_t rest() const override { return rest_; }

private:
    std::span<std::span<std::byte const> const> segments_;
    std::uint64_t rest_ = 0;
};

namespace detail {

// For people: what an exception said, and the place that `failed` was told.
inline std::string with_place(std::string const& said, std::string const& where)
{
    return where.empty() ? said : said + (said.empty() ? "" : " ") + '(' + where + ')';
}

} // namespace detail

/// A class, and the newest of its versions (BOOST_CLASS_VERSION) that a program knows.
struct class_version {
    std::string name{}; ///< typeid(T).name()
    std::uint32_t version = 0; ///< The newest that the program knows.
    /// That version of the class T.
    template <class T>
    static class_version of(std::uint32_t version)
    {
        return {typeid(T).name(), version};
    }
    friend bool operator==(class_version const&, class_version const&) = default;
};
/// Several, in any order.
using class_versions = std::vector<class_version>;

/// Bounds of an archive, the same for writing and for reading, so that what was written can be read.
struct archive_limits {
    /** How deep objects may lie in one another.
     *
     *  An object behind a pointer counts twice: a list whose nodes own one another may have 500 by default. What lies deeper
     *  is refused when it is saved, with errc::too_large.
     *
     *  Each level takes stack: some 250 bytes, without optimisation 600, and what its `serialize` has in variables. So 1000
     *  take 0.6 MiB, and 10000 nearly all of the usual 8 MiB. Saving runs on the calling thread, loading also on that of file
     *  jobs, and trial loads on one of asio::system_executor.
     *
     *  Too high: a deep value can overflow the stack.
     *  Too low: deep values can be neither saved nor loaded.
     */
    std::uint32_t depth_max = 1000;
};

} // namespace perdure

#endif
