// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_SLICES_HPP
#define PERDURE_SNAPSHOT_SLICES_HPP

#include <perdure/snapshot/codec.hpp>
#include <perdure/time.hpp>

#include <boost/serialization/array_wrapper.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <stdexcept>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure {

/** Encodes a state a little at a time: `bool g(portable_oarchive& ar)` writes some values and says
 *  whether there are more.
 *
 *  One call should take some ten microseconds. Calls never overlap; between two of them other work runs, so either
 *  the state does not change meanwhile (*cooperative*: it is frozen, or the generator owns a copy or an immutable
 *  view), or what changes is found again by a replay that may be repeated (*fuzzy*, see basic_snapshot_store).
 */
template <class G>
concept slice_generator = std::move_constructible<G> && requires(G& g, portable_oarchive& ar) {
    {
        g(ar)
    } -> std::convertible_to<bool>;
};

/// A state that can be read back from what a generator wrote: the same values in the same order.
template <class T>
concept loads_slices = requires(T& value, portable_iarchive& ar) { value.load_slices(ar); };

/// How a snapshot is taken in slices.
struct slice_options {
    /// How long one slice on the loop may take; it ends after the call that passes this.
    /// Too high: other handlers wait longer. Too low: a snapshot on a busy loop takes longer.
    std::chrono::nanoseconds budget = std::chrono::microseconds(300);
    /// Calls of the generator in one slice; 0: as many as the budget allows.
    /// Too high: only `budget` ends a slice. Too low: a snapshot takes more turns of the loop.
    std::uint32_t calls = 0;
    /// Chunks of 1 MiB that may be encoded and not yet written, for each generator: what bounds the memory. 1 or more.
    /// Too high: a save takes more memory. Too low: the encoding waits for the disk.
    std::uint32_t chunks_ahead = 4;
    /// Bounds of the archive that the generator writes into; slices_codec::limits has to allow as much when it is read.
    archive_limits archive{};
};

/// @throws std::invalid_argument naming field, value and rule.
inline void check(slice_options const& o)
{
    if (o.chunks_ahead == 0)
        throw std::invalid_argument(
            "slice_options.chunks_ahead is 0; at least 1 is needed to save anything");
}

/** Values in slices: the bytes of a slice_generator, read by the state's `load_slices`.
 *
 *  Encodes a whole state at once too, if the state has `slices()` that gives a generator.
 */
struct slices_codec {
    /// Bounds, the same for writing and for reading.
    archive_limits limits{};

    /// Recorded with what it writes; see snapshot_codec.
    static constexpr std::uint32_t id() noexcept { return 6; }
    /// Of what encode writes.
    static constexpr std::uint32_t version() noexcept { return 1; }
    /// Whether decode understands what version `v` wrote.
    static constexpr bool reads(std::uint32_t v) noexcept { return v == 1; }

    /// Writes the slices of a value, all at once. Throws what they throw.
    template <class T>
        requires requires(T const& value) {
            {
                value.slices()
            } -> slice_generator;
        }
    void encode(T const& value, byte_sink& sink) const
    {
        portable_oarchive ar(sink, limits);
        auto generator = value.slices();
        while (generator(ar)) {
        }
        ar.flush();
    }

    /// Reads a value that fills the source. Throws if the bytes are none.
    template <loads_slices T>
    void decode(byte_source& source, T& value) const
    {
        portable_iarchive ar(source, limits);
        value.load_slices(ar);
        if (ar.remaining() != 0)
            detail::throw_archive_error(errc::malformed, "bytes are left over behind the value");
    }
};

namespace detail {

/// In place of a slice's count: the elements so far are void, and the container begins again.
inline constexpr std::uint64_t slices_restart = UINT64_MAX;

inline void restart_slices(portable_oarchive& ar)
{
    ar.state_changed();
    ar << slices_restart;
}

template <class Container>
concept has_mapped_type = requires { typename Container::mapped_type; };

template <class Container, class Element>
void save_element(portable_oarchive& ar, Element const& e)
{
    if constexpr (has_mapped_type<Container>)
        ar << e.first << e.second;
    else
        ar << e;
}

/// Elements may take no bytes, so a slice's count may exceed the remaining bytes by this much.
inline constexpr std::uint64_t slice_count_max = 65536;

/// Writes `n` elements, each by a call of `save_next`. Without elements it ends the container.
template <class SaveNext>
void save_counted(portable_oarchive& ar, std::uint64_t n, SaveNext save_next)
{
    do {
        std::uint64_t some = (std::min)(n, slice_count_max);
        ar << some;
        for (n -= some; some != 0; --some)
            save_next();
    } while (n != 0);
}

/// A multimap or multiset whose elements keep their addresses.
template <class Container>
concept equal_keys_in_nodes = !unique_keys<Container> && requires {
    typename Container::key_type;
    typename Container::node_type;
};

/// Follows slices_restart. The container has `earlier` elements from other generators, which stay.
/// @param added  the addresses of the other elements, if equal_keys_in_nodes holds
template <class Container>
void forget_slices(Container& elements, std::size_t earlier,
                   [[maybe_unused]] std::vector<void const*>& added)
{
    if (earlier == 0) {
        elements.clear();
    } else if constexpr (equal_keys_in_nodes<Container>) {
        std::set<void const*> const forgotten(added.begin(), added.end());
        added.clear();
        for (auto at = elements.begin(); at != elements.end();)
            at = forgotten.contains(std::addressof(*at)) ? elements.erase(at) : std::next(at);
    } else if constexpr (
        requires { elements.size(); } && requires { elements.pop_back(); }) {
        while (static_cast<std::size_t>(elements.size()) != earlier)
            elements.pop_back();
    } else if constexpr (!unique_keys<Container>) {
        throw_archive_error(errc::malformed, "a generator began again, and its elements are mixed "
                                             "with others; load it into its own container");
    } // With unique keys, later slices replace the elements, or the replay removes them.
}

template <class Container>
void make_room(Container&)
{
}

/// A vector that grows by itself copies its elements if their move may throw, as that of a deque
/// does. Raw pointers to the objects that they own would then dangle.
template <class T, class A>
    requires(!std::is_nothrow_move_constructible_v<T>)
void make_room(std::vector<T, A>& elements)
{
    if (elements.size() != elements.capacity())
        return;
    std::vector<T, A> larger(elements.get_allocator());
    larger.reserve(2 * elements.size() + 1);
    for (auto& e : elements)
        larger.push_back(std::move(e));
    elements.swap(larger);
}

/// Recognises a deque's first element. Its address alone does not, because a queue reuses its memory.
struct front_mark {
    void const* address = nullptr;
    std::array<std::byte, 256> first_bytes{}; ///< Of its encoding.
    friend bool operator==(front_mark const&, front_mark const&) = default;
};

/// Takes the start of an archive, and stops it there with an exception.
class prefix_sink final : public byte_sink {
public:
    explicit prefix_sink(std::span<std::byte> room) : room_(room) {}
    std::span<std::byte> exchange(std::size_t) override
    {
        if (room_.empty())
            throw std::length_error("the prefix is complete");
        return std::exchange(room_, {});
    }

private:
    std::span<std::byte> room_;
};

template <class T>
front_mark mark_of_front(T const& element)
{
    front_mark mark{std::addressof(element)};
    prefix_sink sink(mark.first_bytes);
    try {
        portable_oarchive ar(sink);
        ar << element;
    } catch (std::exception const&) { // The snapshot's own archive reports the type's errors.
    }
    return mark;
}

/// The place in any range that does not change.
template <class Range>
class range_cursor {
public:
    explicit range_cursor(Range const& range) : at_(range.begin()), end_(range.end()) {}

    bool save(portable_oarchive& ar, std::size_t step)
    {
        std::uint64_t n = 0;
        auto last = at_;
        for (; n != step && last != end_; ++n)
            ++last;
        save_counted(ar, n, [&] {
            save_element<Range>(ar, *at_);
            ++at_;
        });
        return n != 0;
    }

private:
    typename Range::const_iterator at_, end_;
};

/// The place in a hash table is a bucket. Unlike an iterator, it survives every change but a rehash.
template <class Table>
    requires set_or_map<Table> && hashed<Table>
class range_cursor<Table> {
public:
    explicit range_cursor(Table const& table) : table_(&table) {}

    bool save(portable_oarchive& ar, std::size_t step)
    {
        if (std::exchange(buckets_, table_->bucket_count()) != table_->bucket_count() && at_ != 0) {
            restart_slices(ar);
            at_ = 0;
        }
        found_.clear();
        for (auto const first = at_; at_ != buckets_ && found_.size() < step && (at_ - first) / 16 < step; ++at_)
            for (auto e = table_->begin(at_); e != table_->end(at_); ++e)
                found_.push_back(std::addressof(*e));
        if (found_.empty() && at_ != buckets_)
            return true; // A count of 0 would end the container.
        auto next = found_.begin();
        save_counted(ar, found_.size(), [&] { save_element<Table>(ar, **next++); });
        return !found_.empty();
    }

private:
    Table const* table_;
    std::size_t buckets_ = 0;
    std::size_t at_ = 0;
    std::vector<typename Table::value_type const*> found_;
};

} // namespace detail

/** Elements of a vector, a deque or the like, in slices; load_slices_of reads them.
 *
 *  Elements may change, and be added or removed at the back, between slices, and the container may move its memory.
 *  If the front of a deque changes, the generator begins again, and writes all elements in one call. Other changes must
 *  not move elements to other indices.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <class Sequence>
class sequence_slices {
public:
    /// @param sequence  lives as long as the generator.
    explicit sequence_slices(Sequence const& sequence, std::size_t elements_per_call = per_call)
        : sequence_(&sequence), step_(std::max<std::size_t>(elements_per_call, 1))
    {
    }

    bool operator()(portable_oarchive& ar)
    {
        if (front_has_moved()) { // At once, because a busy queue would never be finished.
            detail::restart_slices(ar);
            at_ = 0;
            step_ = SIZE_MAX;
            return save_some(ar) && save_some(ar);
        }
        return save_some(ar);
    }

private:
    bool front_has_moved()
    {
        if constexpr (detail::plain_sequence<Sequence>) {
            auto const front =
                sequence_->empty() ? detail::front_mark() : detail::mark_of_front(sequence_->front());
            return std::exchange(front_, front) != front && at_ != 0;
        } else {
            return false;
        }
    }

    bool save_some(portable_oarchive& ar)
    {
        std::size_t const n =
            (std::min)(step_, sequence_->size() - (std::min)(at_, sequence_->size()));
        using value_type = typename Sequence::value_type;
        if constexpr (detail::wire_bulk<value_type> && requires { sequence_->data(); }) {
            ar << static_cast<std::uint64_t>(n);
            if (n != 0)
                ar << boost::serialization::make_array(sequence_->data() + at_, n);
        } else {
            auto next = at_;
            detail::save_counted(ar, n, [&] { ar << (*sequence_)[next++]; });
        }
        at_ += n;
        return n != 0;
    }

    static constexpr std::size_t per_call =
        std::max<std::size_t>(16, 65536 / sizeof(typename Sequence::value_type) /
                                      (std::is_arithmetic_v<typename Sequence::value_type> ? 1 : 16));

    Sequence const* sequence_;
    std::size_t step_;
    std::size_t at_ = 0;
    detail::front_mark front_; ///< Of a deque, whose elements stay in place when its ends change.
};

/** Elements of an ordered map or set, in slices; load_slices_of reads them.
 *
 *  Elements may be added, changed and removed between slices: the generator continues after the last key that it wrote.
 *  So elements with equivalent keys are all written in one call.
 *
 *  @par Complexity  one search for each call of the generator.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <class Ordered>
class ordered_slices {
public:
    /// @param elements  lives as long as the generator.
    explicit ordered_slices(Ordered const& elements, std::size_t elements_per_call = 64)
        : elements_(&elements), step_(std::max<std::size_t>(elements_per_call, 1))
    {
    }

    bool operator()(portable_oarchive& ar)
    {
        auto at = last_ ? elements_->upper_bound(*last_) : elements_->begin();
        auto end = at;
        std::uint64_t n = 0;
        for (; n != step_ && end != elements_->end(); ++n)
            ++end;
        if (n != 0) {
            auto last = end;
            last_ = key_of(*--last);
            if constexpr (!detail::unique_keys<Ordered>)
                for (auto const after = elements_->upper_bound(*last_); end != after; ++end)
                    ++n;
        }
        detail::save_counted(ar, n, [&] {
            detail::save_element<Ordered>(ar, *at);
            ++at;
        });
        return n != 0;
    }

private:
    static auto const& key_of(auto const& element)
    {
        if constexpr (detail::has_mapped_type<Ordered>)
            return element.first;
        else
            return element;
    }

    Ordered const* elements_;
    std::size_t step_;
    std::optional<typename Ordered::key_type> last_;
};

/** Elements of an unordered container or any other range, in slices; load_slices_of reads them.
 *
 *  A standard unordered container may change between slices. After a rehash, the generator begins again. Other ranges
 *  must not change: use a copy or a view of them.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <class Range>
class range_slices {
public:
    /// @param range  lives as long as the generator.
    explicit range_slices(Range const& range, std::size_t elements_per_call = 64)
        : cursor_(range), step_(std::max<std::size_t>(elements_per_call, 1))
    {
    }

    bool operator()(portable_oarchive& ar) { return cursor_.save(ar, step_); }

private:
    detail::range_cursor<Range> cursor_;
    std::size_t step_;
};

/// One generator after another.
/// @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
template <slice_generator First, slice_generator Second>
class slices_in_turn {
public:
    /// `second` begins when `first` has ended.
    slices_in_turn(First first, Second second)
        : first_(std::move(first)), second_(std::move(second))
    {
    }
    bool operator()(portable_oarchive& ar)
    {
        if (!first_done_) {
            first_done_ = !first_(ar);
            return true;
        }
        return second_(ar);
    }

private:
    First first_;
    Second second_;
    bool first_done_ = false;
};

/// Replaces a container's elements with those that one of the generators above wrote. Further
/// calls with the same archive and container add to it. Avoid that for a flat multimap or multiset:
/// it fails with errc::malformed if the later generator began again.
template <class Container>
void load_slices_of(portable_iarchive& ar, Container& elements)
{
    if constexpr (requires { elements.clear(); })
        if (begins_container(ar, std::addressof(elements)))
            elements.clear(); // The state's constructor may have filled it.
    [[maybe_unused]] std::size_t earlier = 0;
    if constexpr (requires { elements.size(); })
        earlier = static_cast<std::size_t>(elements.size());
    [[maybe_unused]] std::vector<void const*> added; // See forget_slices.
    // Raw pointers that are read later may name the elements, so the archive must know their final places.
    [[maybe_unused]] auto const first_part = count_parts(ar);
    while (true) {
        std::uint64_t n = 0;
        ar >> n;
        if (n == 0)
            return;
        if constexpr (requires { elements.clear(); })
            if (n == detail::slices_restart) {
                detail::forget_slices(elements, earlier, added);
                continue;
            }
        if (n > ar.remaining() + detail::slice_count_max)
            detail::throw_archive_error(errc::too_large, "a slice claims more elements than bytes");
        if constexpr (detail::has_mapped_type<Container>) {
            for (; n != 0; --n) {
                std::pair<typename Container::key_type, typename Container::mapped_type> e{};
                ar >> e.first;
                if constexpr (detail::unique_keys<Container> && requires { elements.erase(e.first); })
                    if (earlier != 0)
                        elements.erase(e.first); // A value's `load` may expect a fresh one.
                auto const* const key = std::addressof(e.first);
                auto const at = elements.insert(elements.end(), std::move(e));
                ar.reset_object_address(std::addressof(at->first), key);
                if constexpr (detail::equal_keys_in_nodes<Container>)
                    if (earlier != 0)
                        added.push_back(std::addressof(*at));
                ar >> at->second;
            }
        } else if constexpr (requires { typename Container::key_type; }) {
            for (; n != 0; --n) {
                typename Container::key_type e{};
                ar >> e;
                auto const* const key = std::addressof(e);
                auto const at = elements.insert(elements.end(), std::move(e));
                ar.reset_object_address(std::addressof(*at), key);
                if constexpr (detail::equal_keys_in_nodes<Container>)
                    if (earlier != 0)
                        added.push_back(std::addressof(*at));
            }
        } else {
            using value_type = typename Container::value_type;
            if constexpr (detail::wire_bulk<value_type> && requires { elements.data(); }) {
                if (n > ar.remaining() / sizeof(value_type))
                    detail::throw_archive_error(errc::too_large,
                                                "a slice claims more elements than bytes");
                auto const before = elements.size();
                auto const wanted = detail::checked_size(before + n);
                // Steps of twice the size would copy all of it once more. What follows may be something else.
                // The steps count back from the largest possible size, so the last one copies only an eighth of that.
                if constexpr (requires { elements.reserve(elements.capacity()); })
                    if (wanted > elements.capacity()) {
                        std::uint64_t step = before + ar.remaining() / sizeof(value_type);
                        while (step / 8 >= wanted)
                            step /= 8;
                        elements.reserve(detail::checked_size(step));
                    }
                elements.resize(wanted);
                auto array = boost::serialization::make_array(elements.data() + before,
                                                              static_cast<std::size_t>(n));
                ar >> array;
            } else if constexpr (detail::may_be_named<value_type> && requires { elements.back(); }) {
                for (; n != 0; --n) {
                    void const* const before = elements.empty() ? nullptr : std::addressof(elements.front());
                    detail::make_room(elements);
                    elements.push_back(value_type{});
                    if (void const* const now = std::addressof(elements.front()); before != nullptr && now != before)
                        relocate_parts(ar, before, now, (elements.size() - 1) * sizeof(value_type), first_part);
                    ar >> elements.back();
                }
            } else {
                for (; n != 0; --n) {
                    value_type e{};
                    ar >> e;
                    elements.push_back(std::move(e));
                }
            }
        }
    }
}

} // namespace perdure

#endif
