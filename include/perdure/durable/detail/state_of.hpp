// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_OF_HPP
#define PERDURE_DURABLE_DETAIL_STATE_OF_HPP

#include <perdure/durable/detail/commands/versions.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/host.hpp>
#include <perdure/durable/state_machine.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/portable_iarchive.hpp>
#include <perdure/snapshot/portable_oarchive.hpp>
#include <perdure/snapshot/slices.hpp>

#include <concepts>
#include <cstdint>
#include <memory>
#include <utility>

// The user's state as an any_state.
namespace perdure::detail {

/// 0 if its type has none. A constant is added, so that a program with a digest of 0 is not taken for one without any.
template <class State>
std::uint64_t digest_of([[maybe_unused]] State const& s)
{
    if constexpr (requires { s.state_digest(); })
        return s.state_digest() + std::uint64_t(0x9e3779b97f4a7c15);
    else
        return 0;
}

/// Loads any version of a state: see read_version.
struct state_reader {
    portable_iarchive& archive;
    bool sliced = false;

    template <class T>
    void operator()(T& value) const
    {
        if (!sliced)
            archive >> value;
        else if constexpr (loads_slices<T>)
            value.load_slices(archive);
        else
            throw_archive_error(errc::unsupported_version,
                                "the state was saved in a form that the type does not load");
    }
};

/// The functions that do not depend on how the state is constructed.
template <class State>
class typed_state : public any_state {
public:
    State value;

    typed_state() : value{} {}
    template <class Factory>
    typed_state(Factory const& make, state_use use) : value(make(use))
    {
        // The factory may give the live state other values than a loaded one.
        if constexpr (!database_state<State>)
            unseen_of<State>.see(~member_bits{});
    }

    void save([[maybe_unused]] portable_oarchive& ar) const final
    {
        if constexpr (!database_state<State>)
            ar << value;
    }
    std::uint64_t digest() const final { return digest_of(value); }
    bool raise_tokens([[maybe_unused]] std::uint64_t floor) final
    {
        constexpr bool has_tokens =
            requires(State& s) { raise_fencing_tokens(s, std::uint64_t()); };
        if constexpr (has_tokens)
            raise_fencing_tokens(value, floor);
        return has_tokens;
    }
};

/// A state that its default constructor makes.
template <class State>
class state_of final : public typed_state<State> {
    static_assert(std::default_initializable<State> && std::movable<State>,
                  "State needs a default constructor, which makes the state before the first "
                  "command, and a move constructor; or construct it with a state_factory");

public:
    void load(portable_iarchive& ar, std::uint16_t version, bool sliced) override
    {
        state_reader const read{ar, sliced};
        if (version == version_of<State>())
            read(this->value);
        else
            this->value = read_version<State>(version, read);
        points_into_itself_ =
            !sliced && has_pointer_into(ar, std::addressof(this->value), sizeof(State));
    }
    void take(any_state& other) override
    {
        auto& incoming = static_cast<state_of&>(other);
        // Only a load shows where pointers point. A state in slices may have no whole `serialize`.
        if (incoming.is_rebuilt ? raw_pointers::are_saved && !loads_slices<State>
                                : incoming.points_into_itself_)
            copy(incoming.value);
        else
            std::swap(this->value, incoming.value);
    }

private:
    /// An exception would leave a live state that is half replaced.
    void copy(State const& incoming) noexcept { copy_through_archive(incoming, this->value); }

    bool points_into_itself_ = false; ///< After load().
};

template <class State>
concept has_install =
    requires(State& live, State&& incoming) { live.install(std::move(incoming)); };

/// A state that a state_factory makes. It is loaded in place, so it keeps its references.
template <class State>
class hosted_state final : public typed_state<State> {
    static_assert(has_install<State> || std::move_constructible<State>,
                  "State needs a move constructor, or a member install(State&& incoming)");
    static_assert(
        upgrades_in_place<State> || !requires { typename State::previous_version; },
        "a State that a function constructs needs a member "
        "upgrade_from(previous_version&&), because a constructor would lack the host");

public:
    using typed_state<State>::typed_state;

    void load(portable_iarchive& ar, std::uint16_t version, bool sliced) override
    {
        state_reader const read{ar, sliced};
        if (version == version_of<State>())
            read(this->value);
        else if constexpr (upgrades_in_place<State>)
            this->value.upgrade_from(read_version<typename State::previous_version>(version, read));
        else
            refuse_version<State>(version);
    }

    /// An exception would leave a live state that is half replaced, or none.
    void take(any_state& other) noexcept override
    {
        State& incoming = static_cast<hosted_state&>(other).value;
        if constexpr (has_install<State>) {
            this->value.install(std::move(incoming));
        } else { // A swap without assignments, which references would not allow.
            State old(std::move(this->value));
            reconstruct(this->value, std::move(incoming));
            reconstruct(static_cast<hosted_state&>(other).value, std::move(old));
        }
    }

private:
    static void reconstruct(State& place, State&& from)
    {
        std::destroy_at(std::addressof(place));
        std::construct_at(std::addressof(place), std::move(from));
    }
};

} // namespace perdure::detail

#endif
