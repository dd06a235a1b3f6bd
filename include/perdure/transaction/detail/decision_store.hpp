// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_DETAIL_DECISION_STORE_HPP
#define PERDURE_TRANSACTION_DETAIL_DECISION_STORE_HPP

#include <perdure/durable/durable.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/error.hpp>
#include <perdure/transaction/commit_log.hpp>

#include <functional>
#include <utility>

namespace perdure::detail {

/// The type name of the state that holds the decisions, unless the program names another.
inline constexpr char const* decisions_type = "perdure transactions/1";

/* Stores the decisions of transactions, on the coordinator's disk or in a group. Destroying it ends
 * its operations.
 */
class decision_store {
public:
    decision_store() = default;
    decision_store(decision_store const&) = delete;
    decision_store& operator=(decision_store const&) = delete;
    virtual ~decision_store() = default;

    /// Whether other coordinators decide there too, so that `state()` may lag.
    virtual bool shared() const noexcept = 0;
    virtual commit_log const& state() const = 0;
    /// The engine of that state.
    virtual state_engine const& engine() const noexcept = 0;
    virtual void open(std::function<void(error_code, durable_report)>) = 0;
    virtual void execute(commit_command, std::function<void(error_code, commit_answer)>) = 0;
    /// Waits until `state()` has all that is decided now.
    virtual void catch_up(std::function<void(error_code)>) = 0;
    virtual void close(std::function<void(error_code)>) = 0;
};

/// In a basic_durable or basic_replicated.
template <class Store, bool Shared>
class decisions_in final : public decision_store {
public:
    template <class World, class Options>
    decisions_in(World const& world, Options options) : store_(world, std::move(options))
    {
    }

    Store& store() noexcept { return store_; }
    bool shared() const noexcept override { return Shared; }
    commit_log const& state() const override { return store_.state(); }
    state_engine const& engine() const noexcept override
    {
        if constexpr (Shared)
            return *engine_of(store_);
        else
            return *durable_access::engine(store_);
    }
    void open(std::function<void(error_code, durable_report)> f) override
    {
        store_.async_open([f = std::move(f)](error_code ec, auto r) {
            durable_report report;
            if constexpr (Shared) {
                report.log = std::move(r.log);
                report.snapshots = std::move(r.snapshots);
                report.detail = std::move(r.detail);
            } else {
                report = std::move(r);
            }
            f(ec, std::move(report));
        });
    }
    void execute(commit_command c, std::function<void(error_code, commit_answer)> f) override
    {
        store_.async_execute(std::move(c), std::move(f));
    }
    void catch_up(std::function<void(error_code)> f) override
    {
        if constexpr (Shared)
            store_.async_query([](commit_log const&) { return true; },
                               [f = std::move(f)](error_code ec, bool) { f(ec); });
        else
            f({});
    }
    void close(std::function<void(error_code)> f) override { store_.async_close(std::move(f)); }

private:
    Store store_;
};

} // namespace perdure::detail

#endif
