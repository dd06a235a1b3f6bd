// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_DETAIL_PARTICIPANT_LINKS_HPP
#define PERDURE_TRANSACTION_DETAIL_PARTICIPANT_LINKS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/transaction/commit_log.hpp>
#include <perdure/transaction/detail/decision_notes.hpp>
#include <perdure/transaction/detail/decision_store.hpp>
#include <perdure/transaction/options.hpp>
#include <perdure/transaction/participant.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/post.hpp>

#include <algorithm>
#include <any>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* A coordinator's only way to its participants. It checks the identity of each answer.
 *
 * Invariants:
 *   1. an answer counts only if the decision log names the disk that gave it, or if the participant
 *      has no identity;
 *   2. no callback runs after stop();
 *   3. a contradiction is kept until a result or a report has named it.
 */
class participant_links : public std::enable_shared_from_this<participant_links> {
public:
    using keys_function = std::function<void(error_code, std::vector<std::string> const&)>;

    participant_links(asio::any_io_executor executor, transaction_options const& options)
        : executor_(std::move(executor)), on_contradiction_(options.on_contradiction)
    {
    }

    void add(std::string const& name, transaction_participant& p)
    {
        if (!all_.emplace(name, link{&p, decision_notes::disk_prefix(name)}).second)
            throw std::invalid_argument(
                "transactions::add: there is a participant of this name: '" + name +
                "'; give each its own");
        names_.emplace(&p, name);
    }
    void start(decision_store& log, std::uint64_t life) noexcept
    {
        log_ = &log;
        life_ = life;
    }
    void stop()
    {
        log_ = nullptr;
        for (auto& [name, l] : all_) {
            l.claimants.clear();
            l.askers.clear();
        }
    }

    std::vector<std::string> names() const
    {
        std::vector<std::string> all;
        all.reserve(all_.size());
        for (auto const& [name, unused] : all_)
            all.push_back(name);
        return all;
    }
    bool contains(std::string const& name) const { return all_.contains(name); }
    /// Null if it was not added.
    std::string const* name_of(transaction_participant const& p) const
    {
        auto const at = names_.find(&p);
        return at == names_.end() ? nullptr : &at->second;
    }
    bool decides_alone(std::string const& name) const { return all_.at(name).to->decides_alone(); }
    bool prepares_in_order(std::string const& name) const
    {
        return all_.at(name).to->prepares_in_order();
    }
    server_places places(std::string const& name) const
    {
        return all_.at(name).to->places_of_server();
    }
    static change_fingerprint fingerprint_of(transaction_part const& part)
    try {
        return part.by().fingerprint_of_change(part.change());
    } catch (...) { // Its prepare reports a change that cannot be encoded.
        return {};
    }
    refusal_details refusal(std::string const& name) const
    {
        return all_.at(name).to->details_of_refusal();
    }
    /// It changes when one of these participants refuses while it holds a surplus reservation.
    std::uint64_t doubtful_refusals(std::vector<std::string> const& names) const
    {
        std::uint64_t sum = 0;
        for (auto const& name : names)
            sum += all_.at(name).to->doubtful_refusals();
        return sum;
    }

    /// While this is on, a disk that answers under this name replaces the one in the log.
    void accept_disk(std::string const& name, bool on) { all_.at(name).accepts_disk = on; }

    template <class F>
    void prepare(std::string const& name, std::string const& key, std::vector<std::any> changes,
                 F f)
    {
        all_.at(name).to->prepare(key, std::move(changes), checked<vote>(name, std::move(f)));
    }
    template <class F>
    void decide(std::string const& name, std::string const& key, bool commit, F f)
    {
        auto done = [this, name, key, f = std::move(f)](error_code ec, bool agreed) {
            if (!ec && !agreed)
                contradicted(name, key);
            f(ec, agreed);
        };
        all_.at(name).to->decide(key, commit, checked<bool>(name, std::move(done)));
    }
    void in_doubt(std::string const& name, keys_function f)
    {
        all_.at(name).to->in_doubt(checked<std::vector<std::string>>(name, std::move(f)));
    }

    /// Reports the keys of the tries of `id` that a participant holds. Calls of one turn of the
    /// loop share one list, so that a burst of refusals does not take quadratic time.
    void tries(std::string const& name, std::string id, keys_function f)
    {
        auto& askers = all_.at(name).askers;
        askers.emplace_back(std::move(id), std::move(f));
        if (askers.size() == 1)
            asio::post(executor_, [self = shared_from_this(), name] {
                if (self->log_)
                    self->ask_for_tries(name);
            });
    }

    std::uint64_t contradictions() const noexcept { return contradictions_; }
    /// The participant of each contradiction that the program has not seen in a result or report.
    std::vector<std::string> take_unreported() { return std::exchange(unreported_, {}); }
    /// For a callback of decide() that puts its contradiction into a result.
    void mark_reported() { unreported_.pop_back(); }
    /// For a result or report whose wait was cancelled. Several waits may have shared it, so it counts once.
    void report_again(std::vector<std::string> names)
    {
        for (auto const& name : unreported_)
            if (auto const same = std::ranges::find(names, name); same != names.end())
                names.erase(same);
        unreported_.insert(unreported_.end(), names.begin(), names.end());
    }
    /// Completes a wait for a transaction_result or a transaction_report, if it has not been cancelled.
    template <class Result>
    void hand_over(waiting<Result> const& who, error_code ec, Result const& result)
    {
        if (who->empty())
            report_again(result.contradicted);
        who->complete_all(ec, result);
    }

private:
    struct link {
        transaction_participant* to = nullptr;
        std::string prefix{}; ///< Of the notes about its disk.
        bool accepts_disk = false;
        /// The answers that wait for a claim to be written.
        std::vector<std::function<void(error_code)>> claimants{};
        std::vector<std::pair<std::string, keys_function>> askers{}; ///< See tries().
    };

    template <class Result, class F>
    std::function<void(error_code, Result)> checked(std::string const& name, F f)
    {
        return [self = shared_from_this(), &entry = *all_.find(name),
                f = std::move(f)](error_code ec, Result result) {
            if (!self->log_)
                return;
            auto const identity = ec ? 0 : entry.second.to->identity();
            if (identity == 0 || identity == self->disk_of(entry.second).identity)
                return f(ec, result);
            self->claim(entry.first, identity,
                        [f, result = std::move(result)](error_code why) { f(why, result); });
        };
    }

    void contradicted(std::string const& name, std::string const& key)
    {
        ++contradictions_;
        unreported_.push_back(name);
        if (on_contradiction_)
            asio::post(executor_, [self = shared_from_this(), name, key] {
                if (self->log_)
                    self->on_contradiction_(name, std::string(commit_log::id_of(key)));
            });
    }

    decision_notes::disk disk_of(link const& l) const
    {
        return decision_notes::disk_of(log_->decisions(), l.prefix);
    }

    error_code verdict(std::string const& name, std::uint64_t identity) const
    {
        if (identity == disk_of(all_.at(name)).identity)
            return {};
        return explained(errc::wrong_log,
                         "the participant '" + name +
                             "' has another disk than before; mount the right one, "
                             "or call async_accept_disk if it is gone for good");
    }

    /// Records a name's first disk, or the one that an operator has accepted.
    void claim(std::string const& name, std::uint64_t identity, std::function<void(error_code)> f)
    {
        auto& l = all_.at(name);
        auto const before = disk_of(l);
        if (before.generation != 0 && !l.accepts_disk)
            return f(verdict(name, identity));
        l.claimants.emplace_back([this, name, identity, f = std::move(f)](error_code ec) {
            f(ec ? ec : verdict(name, identity));
        });
        if (l.claimants.size() != 1)
            return;
        log_->write(
            decision_notes::claim(l.prefix, {before.generation + 1, identity}, life_, ++claims_),
            [self = shared_from_this(), &l](error_code ec, commit_answer const&) {
                if (ec == errc::result_forgotten) // It was applied, and the state has the result.
                    ec = {};
                for (auto const& answer : std::exchange(l.claimants, {}))
                    if (self->log_)
                        answer(ec);
            });
    }

    void ask_for_tries(std::string const& name)
    {
        in_doubt(name, [this, askers = std::exchange(all_.at(name).askers, {})](
                           error_code ec, std::vector<std::string> const& keys) {
            std::map<std::string_view, std::vector<std::string>> by_id;
            for (auto const& [id, unused] : askers)
                by_id.try_emplace(id);
            for (auto const& key : keys)
                if (auto const at = by_id.find(commit_log::id_of(key));
                    at != by_id.end() && log_->decisions().owns(key))
                    at->second.push_back(key);
            for (auto const& [id, f] : askers)
                if (log_)
                    f(ec, by_id[id]);
        });
    }

    asio::any_io_executor executor_;
    decltype(transaction_options::on_contradiction) on_contradiction_;
    std::uint64_t contradictions_ = 0;
    std::vector<std::string> unreported_;
    decision_store* log_ = nullptr; ///< Between start() and stop().
    std::uint64_t life_ = 0, claims_ = 0;
    std::map<std::string, link> all_;
    std::map<transaction_participant const*, std::string> names_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
