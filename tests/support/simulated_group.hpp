// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_SIMULATED_GROUP_HPP
#define PERDURE_TESTS_SUPPORT_SIMULATED_GROUP_HPP

#include "support/catch.hpp"
#include <perdure/replicated/options.hpp>
#include <perdure/simulation/cluster.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

/** The simulated machines of a group. A test's fixture derives from it, and installs its program.
 *
 *  The machines are destroyed after that fixture's members, so the destructor of a process must not
 *  use those.
 *  @tparam FirstName  the name of the machine of member 1; the other names count up from it
 */
template <char FirstName = 'a'>
class simulated_group {
public:
    /// Makes the process, at each start of a machine. The options have `listed` as their members,
    /// and the directory "state".
    using member_program = std::function<std::shared_ptr<void>(perdure::simulation::world const&,
                                                               perdure::replicated_options)>;

    explicit simulated_group(std::uint64_t seed = 1, perdure::simulation::options const& o = {})
        : machines(seed, o)
    {
    }

    static std::string name(perdure::member_id id)
    {
        return {static_cast<char>(FirstName + id - 1)};
    }
    perdure::member_address address_of(perdure::member_id id, int port = 7000)
    {
        return {id, machines.address(name(id)).to_string() + ':' + std::to_string(port)};
    }
    std::vector<perdure::member_address> addresses(perdure::member_id count, int port = 7000)
    {
        std::vector<perdure::member_address> all;
        for (perdure::member_id id = 1; id <= count; ++id)
            all.push_back(address_of(id, port));
        return all;
    }

    /// Lists the members 1 to `count`, and starts the program on their machines.
    void install(perdure::member_id count, member_program program)
    {
        listed = addresses(count);
        program_ = std::move(program);
        for (perdure::member_id id = 1; id <= count; ++id)
            add_machine(id);
    }
    /// Starts the installed program on one more machine.
    void add_machine(perdure::member_id id)
    {
        machines.add(name(id), [this, id](perdure::simulation::world const& w) {
            auto made = program_(w, {.directory = "state", .self = id, .members = listed});
            set_process(id, made);
            return made;
        });
    }
    /// Adds a machine without a program, on which the test constructs objects.
    void add_idle_machine(std::string const& machine)
    {
        machines.add(machine, [](perdure::simulation::world const&) {});
    }
    /// The program's result; empty while the machine is down.
    template <class Process>
    std::shared_ptr<Process> process_of(perdure::member_id id) const
    {
        return std::static_pointer_cast<Process>(processes_.at(id).lock());
    }

    /// Calls `start` with a handler, and runs the machines until that handler is called. A deferred
    /// operation is such a `start`.
    template <class Result, class Start>
    std::pair<perdure::error_code, Result>
    wait_for(Start start, perdure::simulation::duration limit = std::chrono::seconds(20))
    {
        std::optional<std::pair<perdure::error_code, Result>> got;
        std::move(start)(
            [&](perdure::error_code ec, auto const&... r) { got.emplace(ec, Result(r...)); });
        REQUIRE(machines.run_until([&] { return got.has_value(); }, limit));
        return std::move(got).value();
    }
    /// The same, without the result.
    template <class Start>
    perdure::error_code error_of(Start start)
    {
        auto const without_result = [&](auto done) {
            std::move(start)([done](perdure::error_code ec, auto const&...) { done(ec); });
        };
        return wait_for<bool>(without_result).first;
    }

    std::vector<perdure::member_address> listed;

protected:
    /// For a program that uses process_of() before it returns.
    void set_process(perdure::member_id id, std::shared_ptr<void> const& p) { processes_[id] = p; }

private:
    member_program program_;
    std::map<perdure::member_id, std::weak_ptr<void>> processes_;

public:
    perdure::simulation::cluster machines;
};

#endif
