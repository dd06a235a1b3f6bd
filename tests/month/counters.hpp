// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_MONTH_COUNTERS_HPP
#define PERDURE_TESTS_MONTH_COUNTERS_HPP

#include "month/recipe.hpp"

#include <boost/serialization/string.hpp>
#include <boost/serialization/vector.hpp>

#include <algorithm>
#include <cstddef>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace month {

using counts = std::vector<long>;
inline constexpr std::size_t keys_max = 64;

/// The tutorial's counter, once for each key. A command is a text: its first byte is the key, and
/// its second is circumstances::state_factor. Filling follows, with a full stop at its end.
struct counters {
    counts values = counts(keys_max);
    std::string ballast{};

    long apply(std::string const& command)
    {
        require(command.find_first_not_of('x', 2) == command.size() - 1 && command.back() == '.',
                rule::right_results, "a command has changed");
        ballast.resize(4000 * static_cast<std::size_t>(command.at(1)));
        return ++values.at(static_cast<std::size_t>(command.at(0)));
    }
    counts all() const { return values; }
    void serialize(auto& archive, unsigned) { archive& values& ballast; }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&counters::all};
};

/// The base of recipes that count. It knows which values each counter may have.
class counting_recipe : public recipe {
public:
    explicit counting_recipe(cell& c) : cell_(c) {}

protected:
    using completion = std::function<void(error_code)>;
    using result_handler = std::function<void(error_code, long)>;

    /// Every eighth command has an idempotency key, so that keys expire too. It is sent twice.
    template <class Command = std::string>
    void count(auto& service, request r, reply done)
    {
        std::string text(cell_.given.command_bytes, 'x');
        text[0] = static_cast<char>(r.key);
        text[1] = static_cast<char>(cell_.given.state_factor);
        text.back() = '.';
        Command const command(std::move(text));
        auto& known = model_.at(r.key);
        ++known.sent;
        result_handler counted = [&known, before = known.highest,
                                  done = std::move(done)](error_code ec, long value) {
            if (!ec)
                known.acknowledge(value, before);
            done(ec);
        };
        if (r.id % 8 != 0)
            return service.async_execute(command, std::move(counted));
        auto const send = [&service, command, key = std::to_string(r.id)](result_handler then) {
            service.async_execute_once(key, command, std::move(then));
        };
        send([send, counted](error_code failed, long first) {
            if (failed)
                return counted(failed, 0);
            send([counted, first](error_code ec, long second) {
                require(ec || second == first, rule::right_results, "a key has a second result");
                counted(ec, first);
            });
        });
    }

    void compare(char const* place, counts const& found)
    {
        for (std::size_t key = 0; key != keys_max; ++key) {
            auto& known = model_[key];
            require(found.at(key) >= known.highest && found[key] <= known.sent, rule::right_results,
                    place, " has ", found[key], " after ", known.sent, " commands and the result ",
                    known.highest);
            known.sent = known.highest = found[key];
            known.results.clear();
        }
    }

    /// Runs an operation that must succeed.
    void complete(char const* what, std::function<void(completion)> const& operation)
    {
        std::optional<error_code> result;
        operation([&](error_code ec) { result = ec; });
        cell_.await(what, [&] { return result.has_value(); });
        require(!*result, rule::recovers, what, " fails: ", result->message());
    }

    cell& cell_;
    simulation::cluster& machines_ = cell_.machines;

private:
    struct counter_model {
        long sent = 0, highest = 0;
        std::set<long> results{}; ///< Since the last comparison.

        void acknowledge(long value, long before)
        {
            require(value > before && results.insert(value).second, rule::right_results,
                    "a command is lost: a counter reaches ", value, " again");
            require(value <= sent, rule::right_results, sent, " commands count to ", value);
            highest = std::max(highest, value);
        }
    };
    std::vector<counter_model> model_{keys_max};
};

/// The handler of an async_open that must succeed.
inline auto when_open(std::function<void()> then)
{
    return [then = std::move(then)](error_code ec, auto const&...) {
        require(!ec, rule::recovers, "an opening fails: ", ec.message());
        then();
    };
}

} // namespace month

#endif
