// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_WORKFLOW_PROCESSES_HPP
#define PERDURE_TESTS_SEARCH_WORKFLOW_PROCESSES_HPP

#include "search/cluster.hpp"
#include "search/workflow_options.hpp"
#include "search/workflow_program.hpp"
#include <perdure/workflow.hpp>

#include <boost/asio/co_spawn.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

// The two kinds of process: servers keep workflows, and crews run workers.
namespace search::workflow {

using flows = perdure::basic_workflows<world>;
using group_flows = perdure::basic_replicated_workflows<world>;

inline constexpr int group_port = 7000, pool_port = 7300;

/// All that a server reads when it starts.
struct deployment {
    perdure::workflow_options options{.directory = "workflows"};
    std::optional<perdure::replicated_options> group{};
    std::optional<perdure::work_pool_options> pool{};
    std::size_t sets = 1; ///< With two, the second `workflows` object joins the group of the first.
    std::uint32_t version = 1;
    bool has_changed_program = false;
};

class server {
public:
    using call = std::function<void(flows&)>;

    server(site s, perdure::member_id id, deployment const& deployed)
        : site_(std::move(s)), id_(id), deployed_(deployed)
    {
        host().install([this](machine&) {
            site_.has_changed_program = deployed_.has_changed_program;
            version_ = deployed_.version;
            make_pool();
            open();
            return std::shared_ptr<void>(nullptr, [this](void*) {
                destroy();
                pool_.reset();
            });
        });
    }

    machine& host() const { return *site_.host; }
    bool has_changed_program() const { return site_.has_changed_program; }
    auto program() const { return has_changed_program() ? changed_program : right_program; }
    bool is_open(std::size_t set) const { return sets_[set].is_open; }
    bool has_left() const { return has_left_; }
    bool has_pool_in_memory() const { return pool_token_.use_count() != 1; }
    bool leads() const { return deployed_.group && is_open(0) && member(0).status().leader == id_; }
    group_flows& member(std::size_t set) const
    {
        return static_cast<group_flows&>(*sets_[set].object);
    }
    std::vector<perdure::workflow_status> list(std::size_t set) const
    {
        return is_open(set) ? sets_[set].object->list() : std::vector<perdure::workflow_status>();
    }

    /// A caller's request. It waits until this server has its workflows open.
    void serve(std::size_t set, call f)
    {
        sets_[set].backlog.push_back(std::move(f));
        host().post([this, set] { serve_backlog(set); });
    }

    /// As machine::handler. It also opens new objects if a write error has stopped the workflows.
    template <class Result>
    std::function<void(error_code, Result)>
    handler(std::string const& operation,
            std::type_identity_t<std::function<void(error_code, Result)>> f)
    {
        return host().handler<Result>(operation, [this, f = std::move(f),
                                                  of = generation_](error_code ec, Result result) {
            f(ec, std::move(result));
            if (!ec || ec == errc::result_forgotten || deployed_.group || of != generation_ ||
                is_closing_)
                return;
            require(outside::current->may_cut_off, "a call fails, although no write failed: ", ec);
            reopen();
        });
    }

    void reopen()
    {
        destroy();
        open();
    }

    /// Destroys the pool too, with the tasks that it has.
    void reopen_with_pool()
    {
        destroy();
        pool_.reset();
        make_pool();
        open();
    }

    void close_and_reopen(duration pause)
    {
        if (std::exchange(is_closing_, true))
            return;
        for (auto& set : sets_)
            set.is_open = false;
        // As the manual advises, workflows close before the object that owns their group.
        if (deployed_.sets == 1)
            return close_first(pause);
        auto const go_on = [this, pause, of = generation_](error_code) {
            if (of == generation_)
                close_first(pause);
        };
        if (is_leaving_)
            after_leaving_ = go_on;
        else
            sets_[1].object->async_close(host().handler<>("close", go_on));
    }

    /// Closes the second set for the rest of this process's life. The server stays in the group.
    void leave()
    {
        if (!std::exchange(sets_[1].is_open, false))
            return;
        has_left_ = is_leaving_ = true;
        sets_[1].object->async_close(
            host().handler<>("close", [this, of = generation_](error_code ec) {
                if (of != generation_)
                    return;
                is_leaving_ = false;
                if (auto const f = std::exchange(after_leaving_, nullptr))
                    f(ec);
            }));
    }

    void move()
    {
        if (deployed_.group)
            sets_[0].object = std::make_shared<group_flows>(std::move(member(0)));
        else
            sets_[0].object = std::make_shared<flows>(std::move(*sets_[0].object));
    }

private:
    struct workflow_set {
        std::shared_ptr<flows> object;
        bool is_open = false;
        std::deque<call> backlog;
    };

    void make_pool()
    {
        if (auto o = deployed_.pool) {
            o->listen = text(host().ip_address(), ':', pool_port);
            // The pool's engine keeps its options, so this pointer shows how long it lives.
            o->security = {pool_token_, o->security.get()};
            pool_ = std::make_unique<perdure::work_pool>(host().world(), *o);
            open_pool(++pools_);
        }
    }
    void open_pool(long number)
    {
        if (number != pools_)
            return;
        try {
            pool_->open();
        } catch (boost::system::system_error const& e) {
            require(e.code() == perdure::asio::error::no_descriptors,
                    "a pool does not open: ", e.code());
            host().post_after(100ms, [this, number] { open_pool(number); });
        }
    }

    void close_first(duration pause)
    {
        sets_[0].object->async_close(
            host().handler<>("close", [this, pause, of = generation_](error_code) {
                if (of == generation_)
                    is_closed_ = true;
                host().post_after(pause, [this, of] {
                    if (of == generation_)
                        reopen();
                });
            }));
    }

    void serve_backlog(std::size_t set)
    {
        for (auto& s = sets_[set]; s.is_open && !s.backlog.empty();) {
            auto const f = std::move(s.backlog.front());
            s.backlog.pop_front();
            f(*s.object);
        }
    }

    void destroy()
    {
        outside::current->has_died |= !is_closed_;
        ++outside::current->life;
        ++generation_;
        is_closing_ = is_closed_ = is_leaving_ = has_left_ = false;
        after_leaving_ = nullptr;
        for (auto& set : sets_) {
            set.is_open = false;
            set.object.reset();
        }
    }

    void open()
    {
        auto options = deployed_.options;
        options.on_event = [this](perdure::workflow_event const& e) {
            outside::current->has_moved |= e.epoch > 1;
            host().interrupt();
        };
        if (auto group = deployed_.group) {
            group->self = id_;
            sets_[0].object = std::make_shared<group_flows>(host().world(), *group, options);
        } else {
            sets_[0].object = std::make_shared<flows>(host().world(), options);
        }
        if (deployed_.sets == 2)
            sets_[1].object = std::make_shared<group_flows>(member(0), "second", options);
        for (std::size_t set = 0; set != deployed_.sets; ++set) {
            auto& object = *sets_[set].object;
            object.add("script", version_, program());
            object.keep<counts, bump>("counts");
            object.provide(site_);
            if (pool_)
                object.provide(*pool_);
        }
        for (std::size_t set = 0; set != deployed_.sets; ++set)
            sets_[set].object->async_open(host().handler<perdure::workflow_report>(
                "open",
                [this, set, of = generation_](error_code ec, perdure::workflow_report const&) {
                    if (of != generation_ || is_closing_)
                        return;
                    if (ec)
                        return close_and_reopen(100ms);
                    sets_[set].is_open = true;
                    serve_backlog(set);
                }));
    }

    site site_;
    perdure::member_id id_;
    deployment const& deployed_;
    std::uint32_t version_ = 1;
    std::unique_ptr<perdure::work_pool> pool_;
    std::shared_ptr<void> pool_token_ = std::make_shared<int>();
    long pools_ = 0; ///< That it has made.
    std::array<workflow_set, 2> sets_;
    std::uint64_t generation_ = 0;
    bool is_closing_ = false, is_closed_ = false, is_leaving_ = false, has_left_ = false;
    std::function<void(error_code)> after_leaving_;
};

/// A process with one worker for each entry of `options`.
class crew {
public:
    crew(site s, std::vector<perdure::worker_options> options)
        : site_(std::move(s)), options_(std::move(options))
    {
        host().install([this](machine&) {
            hands_.resize(options_.size());
            for (std::size_t i = 0; i != options_.size(); ++i)
                hire(i);
            return std::shared_ptr<void>(nullptr, [this](void*) {
                outside::current->has_died = true;
                hands_.clear();
            });
        });
    }

    machine& host() const { return *site_.host; }

    /// Drains one worker, and then opens it again or replaces it.
    void drain(std::uint64_t choice, bool replaces)
    {
        auto const i = choice % hands_.size();
        if (std::exchange(hands_[i].is_draining, true))
            return;
        hands_[i].worker->async_drain(host().handler<>("drain", [this, i, replaces](error_code) {
            hands_[i].is_draining = false;
            replaces ? hire(i) : hands_[i].worker->open();
        }));
    }

private:
    struct hand {
        std::unique_ptr<perdure::worker> worker;
        bool is_draining = false;
    };

    void hire(std::size_t i)
    {
        auto& worker = hands_[i].worker =
            std::make_unique<perdure::worker>(host().world(), options_[i]);
        worker->provide(site_);
        auto const add_work = [&](std::string const& name) {
            site_.has_changed_program ? worker->add(name, work_of_another_type)
                                      : worker->add(name, work);
        };
        add_work("work");
        for (std::size_t place = 0; place != script_writer::length_max; ++place)
            add_work(text("work", place));
        worker->open();
    }

    site site_;
    std::vector<perdure::worker_options> options_;
    std::vector<hand> hands_;
};

} // namespace search::workflow

#endif
