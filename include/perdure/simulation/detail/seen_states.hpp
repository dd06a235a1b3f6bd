// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_SEEN_STATES_HPP
#define PERDURE_SIMULATION_DETAIL_SEEN_STATES_HPP

#include <perdure/bytes/hash.hpp>

#include <bit>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <type_traits>
#include <vector>

// States that a search has met, each kept as 128 bits of hash and the number of the state before it.
namespace perdure::simulation::detail {

class fingerprint_archive;

template <class T>
concept serializes_itself = requires(T& v, fingerprint_archive& ar) { v.serialize(ar, 0U); };
template <class T>
concept sized_range = requires(T const& v) {
    v.begin() != v.end();
    v.size();
};

/// A struct of integers may have more members than these two. Then all its bytes count.
template <class T>
concept pair_like = requires(T const& v) { v.first, v.second; } && !requires {
    requires std::has_unique_object_representations_v<T>;
    requires sizeof(T) > sizeof(T::first) + sizeof(T::second);
};

/// Writes values as an archive of Boost.Serialization does, and keeps only a hash of them.
class fingerprint_archive {
public:
    template <class T>
    fingerprint_archive& operator&(T const& v)
    {
        add(v);
        return *this;
    }

    /// Equal for equal values, and, as good as certainly, only for them.
    template <class T>
    hash128 fingerprint(T const& v)
    {
        size_ = 0;
        add(v);
        return xxh3_128(bytes_.data(), size_);
    }

private:
    template <class T>
    void add(T const& v)
    {
        if constexpr (serializes_itself<T>) {
            const_cast<T&>(v).serialize(*this, 0U); // As Boost calls it when saving.
        } else if constexpr (sized_range<T>) {
            static_assert(
                !requires { typename T::hasher; },
                "equal unordered containers may differ in their order; use a sorted one");
            add(static_cast<std::uint64_t>(v.size()));
            for (auto const& element : v)
                add(element);
        } else if constexpr (std::floating_point<T>) {
            add(std::bit_cast<std::uint64_t>(static_cast<double>(v)));
        } else if constexpr (requires { v.has_value(); }) {
            add(v.has_value());
            if (v.has_value())
                add(*v);
        } else if constexpr (pair_like<T>) {
            add(v.first);
            add(v.second);
        } else {
            static_assert(
                std::has_unique_object_representations_v<T> && !std::is_pointer_v<T>,
                "explore() cannot tell states of this type apart: give it a member "
                "template <class Archive> void serialize(Archive& ar, unsigned) { ar & a & b; }");
            put(&v, sizeof v);
        }
    }

    void put(void const* data, std::size_t n)
    {
        if (bytes_.size() - size_ < n)
            bytes_.resize(2 * (size_ + n));
        std::memcpy(bytes_.data() + size_, data, n);
        size_ += n;
    }

    std::vector<std::byte> bytes_; // of which the first size_ are in use
    std::size_t size_ = 0;
};

/// Numbers states from 0 as they come. About 30 bytes a state.
class seen_states {
public:
    /// @returns whether the state is new; then its number is the size() before.
    bool insert(hash128 state, std::uint32_t before)
    {
        if (fingerprints_.size() * 8 >= places_.size() * 5)
            grow();
        auto& place = places_[find(state)];
        if (place != 0)
            return false;
        fingerprints_.push_back(state);
        before_.push_back(before);
        place = static_cast<std::uint32_t>(fingerprints_.size());
        return true;
    }

    std::size_t size() const { return fingerprints_.size(); }
    hash128 fingerprint(std::uint32_t state) const { return fingerprints_[state]; }
    /// The state from which this one was met first.
    std::uint32_t before(std::uint32_t state) const { return before_[state]; }

private:
    std::size_t find(hash128 state) const
    {
        auto const mask = places_.size() - 1;
        auto place = static_cast<std::size_t>(state.low) & mask;
        while (places_[place] != 0 && fingerprints_[places_[place] - 1] != state)
            place = (place + 1) & mask;
        return place;
    }
    void grow()
    {
        places_.assign(places_.size() * 2, 0);
        for (std::size_t i = 0; i != fingerprints_.size(); ++i)
            places_[find(fingerprints_[i])] = static_cast<std::uint32_t>(i + 1);
    }

    std::vector<hash128> fingerprints_;
    std::vector<std::uint32_t> before_;
    std::vector<std::uint32_t> places_ =
        std::vector<std::uint32_t>(512); // a state's number + 1, or 0
};

} // namespace perdure::simulation::detail

#endif
