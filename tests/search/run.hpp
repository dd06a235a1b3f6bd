// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_RUN_HPP
#define PERDURE_TESTS_SEARCH_RUN_HPP

#include <perdure/error.hpp>
#include <perdure/simulation/random.hpp>

#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <initializer_list>
#include <optional>
#include <set>
#include <sstream>
#include <string>
#include <type_traits>
#include <unistd.h>
#include <utility>

namespace search {

using namespace std::chrono_literals;
using perdure::errc;
using perdure::error_code;
using perdure::simulation::random_stream;
using duration = std::chrono::nanoseconds;

template <class T>
void print(std::ostream& out, T const& value)
{
    if constexpr (std::is_same_v<T, error_code>)
        out << value.message();
    else if constexpr (requires { typename T::period; })
        out << std::chrono::duration<double>(value).count() << 's';
    else if constexpr (std::is_enum_v<T> && requires { to_string(value); })
        out << to_string(value);
    else if constexpr (std::is_enum_v<T>)
        out << static_cast<int>(value);
    else
        out << value;
}

/// Joins values into a text for people.
std::string text(auto const&... parts)
{
    std::ostringstream out;
    (print(out, parts), ...);
    return out.str();
}

/// The first character of a line says what a run reports to the search. Other lines are output of a crash.
enum class report : char {
    choice = '\1',
    used = '\2',
    note = '\3',
    reached = '\4',
    failure = '\5'
};

inline void send(report kind, std::string const& line)
{
    auto const whole = static_cast<char>(kind) + line + '\n';
    if (::write(STDOUT_FILENO, whole.data(), whole.size()) < 0)
        std::_Exit(2);
}

/// Adds a line to the schedule that a failure prints.
void note(auto const&... parts)
{
    send(report::note, text(parts...));
}

/// Counts an event for the report of the search's reach.
inline void reached(std::string const& event)
{
    send(report::reached, event);
}

/// Ends the run. Begin the reason with words that name the broken promise, because the lists in known/ match them.
[[noreturn]] void fail(auto const&... reason)
{
    send(report::failure, text(reason...));
    std::_Exit(1);
}

void require(bool promise, auto const&... reason)
{
    if (!promise)
        fail(reason...);
}

template <class T>
T one_of(random_stream& random, std::initializer_list<T> values)
{
    return values.begin()[random.below(values.size())];
}

/** The choices of one seed: options, kinds of fault, and steps.
 *
 *  Each choice has a name and its own random numbers, so the others stay the same if shrinking takes it away.
 *  A name has no commas or blanks.
 */
class run {
public:
    /// With `keep`, only these choices are made.
    run(std::uint64_t seed, std::optional<std::set<std::string>> keep)
        : seed_(seed), keep_(std::move(keep))
    {
        auto random = random_for("density");
        density_ = one_of(random, {0.1, 0.2, 0.2, 0.35, 0.5});
    }

    std::uint64_t seed() const { return seed_; }
    random_stream random_for(std::string const& name) const { return random_stream(seed_, name); }

    /// Whether the seed has this feature. Most are off in each seed (swarm testing), and `weight` scales the odds.
    bool drew(std::string const& name, double weight = 1) const
    {
        auto const odds = weight * density_ / (1 - density_);
        return random_for("has " + name).chance(odds / (1 + odds));
    }

    /// Whether a choice that was drawn is made, or shrinking has taken it away.
    bool makes(std::string const& name) const
    {
        if (keep_ && !keep_->contains(name))
            return false;
        send(report::choice, name);
        return true;
    }

    /// A switch that is mostly off.
    bool has(std::string const& name, double weight = 1) const
    {
        return drew(name, weight) && chose(name, name);
    }

    /// Mostly leaves an option at its default, and else sets one of the values. Returns whether it has.
    template <class T>
    bool draw(std::string const& name, T& option,
              std::initializer_list<std::type_identity_t<T>> values, double weight = 1) const
    {
        auto random = random_for(name);
        auto const value = one_of(random, values);
        if (!drew(name, weight) || !chose(name, text(name, '=', value)))
            return false;
        option = value;
        return true;
    }

private:
    bool chose(std::string const& name, std::string const& shown) const
    {
        if (!makes(name))
            return false;
        if (shown_.insert(name).second) {
            send(report::used, shown);
            note("with ", shown);
        }
        return true;
    }

    std::uint64_t seed_;
    std::optional<std::set<std::string>> keep_;
    double density_;
    mutable std::set<std::string> shown_;
};

} // namespace search

#endif
