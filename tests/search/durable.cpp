// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A durable state on one machine. The seed also draws how it is saved: whole, from a view, in slices, or by replay.

#include "search/model.hpp"
#include "search/search.hpp"
#include "search/storage_options.hpp"
#include "search/storage_service.hpp"
#include <perdure/durable.hpp>

#include <algorithm>
#include <array>
#include <functional>
#include <memory>
#include <optional>

namespace {

using namespace search;

struct viewed_ledger : books {
    static constexpr bool apply_is_strong = true;
    auto view() const
    {
        books copy = *this;
        for (auto& [key, one] : copy.accounts)
            one = std::make_shared<account>(*one);
        return [copy](perdure::portable_oarchive& archive) {
            archive << copy;
            return false;
        };
    }
    void load_slices(perdure::portable_iarchive& archive) { archive >> static_cast<books&>(*this); }
};

struct sliced_ledger : books {
    static constexpr bool apply_is_strong = true;
    static constexpr bool replay_is_idempotent = true;
    static constexpr bool exactly_once = true;
    std::uint64_t apply(command const& c)
    {
        change(c);
        auto const place = std::ranges::find(history, id_of(c)) - history.begin();
        if (place == std::ssize(history))
            history.push_back(id_of(c));
        return static_cast<std::uint64_t>(place) + 1;
    }
    auto slices() const
    {
        using perdure::ordered_slices, perdure::slices_in_turn;
        return slices_in_turn(
            slices_in_turn(perdure::sequence_slices(history, 8), ordered_slices(texts, 2)),
            slices_in_turn(ordered_slices(orders, 2), ordered_slices(accounts, 2)));
    }
    void load_slices(perdure::portable_iarchive& archive)
    {
        perdure::load_slices_of(archive, history);
        perdure::load_slices_of(archive, texts);
        perdure::load_slices_of(archive, orders);
        perdure::load_slices_of(archive, accounts);
    }
};

template <class State>
class durable_service final : storage_service {
    using store = perdure::basic_durable<State, command, world>;

public:
    explicit durable_service(run const& r)
        : storage_service(r),
          model_(r, {.unreadable = true, .long_lists = !perdure::fuzzy_state<State>})
    {
        draw(r, cluster_, options_);
        books::snapshots_by_replay = r.has("snapshots_by_replay", 2);
        options_.on_event = [](perdure::durable_event const& e) { note("  ", e); };
        if (perdure::fuzzy_state<State> && !r.drew("fill_disk") && !r.drew("disk.capacity") &&
            r.has("large_state", 2)) {
            account::ballast_bytes = 400'000;
            options_.slices = {.calls = 1, .chunks_ahead = 1};
        }
    }

    void run_all()
    {
        add_actions();
        play(100);
        must_work("a command", [this](auto const& done) { execute(write_command(), done); });
        must_work("a snapshot", [this](auto const& done) { snapshot(done); });
        machine_.cut_power();
        machine_.start();
        for (auto round = options_.snapshots.generations + 1; round != 0; --round) {
            must_work("a command", [this](auto const& done) { execute(write_command(), done); });
            must_work("a snapshot", [this](auto const& done) { snapshot(done); });
        }
        require(watched_length_ == state().state().history.size(), "a change was not reported");
        check_disk_use();
        cluster_.finish(60s);
    }

private:
    /// A client of async_execute_once. It repeats its command until it has a final answer.
    struct client {
        perdure::client_command identity{};
        std::optional<command> unanswered{};
    };

    store& state() { return *static_cast<store*>(object_.get()); }
    perdure::wal_options& log_options() override { return options_.log; }
    void move() override { object_ = std::make_shared<store>(std::move(state())); }
    void close(std::function<void(error_code)> done) override
    {
        state().async_close(machine_.handler<>("close", std::move(done)));
    }
    void check_closed() override
    {
        execute(write_command(),
                [](error_code ec) { require(!!ec, "a closed state takes commands"); });
    }

    void open() override
    {
        object_ = std::make_shared<store>(machine_.world(), options_);
        state().async_open(machine_.handler<perdure::durable_report>(
            "open",
            [this, of = generation()](error_code ec, perdure::durable_report const& report) {
                // The manifest follows the log's repair, so only this report names the dropped tail.
                was_warned_ |= ec && is_damaged_ &&
                               report.log.outcome == perdure::recovery_outcome::torn_tail &&
                               report.detail.starts_with("disk1/manifest: ");
                if (!opened(of, ec, text(report)))
                    return;
                note("  opened: ", report);
                if (excuses_loss(report.log))
                    forget_lost_commands();
                model_.observe_current(state().state(), "the opened state");
                check_snapshot(report);
                watched_length_ = 0;
                watch(0);
            }));
    }

    /// The log can hide the loss of a snapshot, so the state alone does not show it.
    void check_snapshot(perdure::durable_report const& report)
    {
        if (is_damaged_ || report.snapshots.fell_back() || report.snapshots.aside_before != 0)
            saved_ = 0;
        require(report.loaded.position >= saved_, "a saved snapshot is lost without a report; ",
                saved_);
    }

    /// Follows the changes of this object, as long as it lives.
    void watch(perdure::position since)
    {
        state().async_changed(since, [this, since, of = generation()](error_code ec,
                                                                      perdure::position at) {
            if (ec || of != generation() || !object_)
                return;
            require(since < at && at <= state().applied(), "a change has a wrong position; ", at);
            watched_length_ = state().state().history.size();
            watch(at);
        });
    }

    void forget_lost_commands()
    {
        model_.lost_after(state().state().history.size());
        for (auto& c : clients_)
            replace(c);
    }

    command write_command()
    {
        for (;;)
            if (auto c = model_.next(random_); c.index() == 0 && std::get<0>(c).text.size() < 8'000)
                return c;
    }

    auto completion(command_id id, std::function<void(error_code)> const& done)
    {
        return machine_.handler<std::uint64_t>(
            text("command ", id), [=, this, of = generation()](error_code ec, std::uint64_t place) {
                if (!ec)
                    model_.acknowledged(id, place);
                done(ec);
                write_failed(of, ec);
            });
    }

    void execute(
        command const& c, std::function<void(error_code)> const& done = [](error_code) {})
    {
        auto const id = id_of(c);
        state().async_execute(c, completion(id, [this, id, done](error_code ec) {
                                  if (ec == errc::closed || ec == errc::record_too_large ||
                                      ec == errc::no_space || ec == errc::apply_threw)
                                      model_.refused(id);
                                  done(ec);
                              }));
    }

    void snapshot(std::function<void(error_code)> const& done)
    {
        state().async_snapshot(machine_.handler<perdure::snapshot_info>(
            "snapshot",
            [this, done, of = generation()](error_code ec, perdure::snapshot_info const& info) {
                if (!ec)
                    saved_ = info.position;
                done(ec);
                write_failed(of, ec);
            }));
    }

    void query()
    {
        state().async_query(
            [](State const& s) -> std::uint64_t { return s.history.size(); },
            machine_.handler<std::uint64_t>(
                "query", [before = model_.length()](error_code ec, std::uint64_t length) {
                    require(ec || length >= before, "a query misses acknowledged commands");
                }));
    }

    void replace(client& c) { c = {{++last_client_, 1}}; }

    void execute_once(client& c)
    {
        // A client that was forgotten may have its first command applied again.
        auto const may_be_forgotten = options_.sessions.clients < 10;
        if (c.identity.client == 0 || (!c.unanswered && random_.chance(0.2)) ||
            (may_be_forgotten && c.unanswered && c.identity.sequence == 1))
            replace(c);
        if (!c.unanswered)
            c.unanswered = model_.next(random_);
        state().async_execute_once(
            c.identity, *c.unanswered,
            completion(id_of(*c.unanswered), [=, this, &c, sent = c.identity](error_code ec) {
                if (sent.client != c.identity.client || sent.sequence != c.identity.sequence)
                    return;
                require(ec != errc::session_expired || may_be_forgotten,
                        "a session expired within its limits");
                if (!ec || ec == errc::apply_threw || ec == errc::result_forgotten)
                    c = {{sent.client, sent.sequence + 1}};
                else if (ec == errc::session_expired || ec == errc::record_too_large)
                    replace(c);
            }));
    }

    void execute_with_key(bool repeat)
    {
        if (!keyed_ || !repeat || options_.sessions.keys_for < 1h)
            keyed_ = model_.next(random_);
        state().async_execute_once(
            text("key ", id_of(*keyed_)), *keyed_, completion(id_of(*keyed_), [](error_code ec) {
                require(ec != errc::key_reused, "a repeated command counts as another one");
            }));
    }

    void add_actions()
    {
        auto const in_program = [this](std::function<void()> f) {
            return [this, f = std::move(f)](random_stream& random) {
                machine_.post([this, f, random] {
                    random_ = random;
                    f();
                });
            };
        };
        cluster_.work("execute", 20, in_program([this] {
                          for (auto n = one_of(random_, {1, 1, 3, 10}); n != 0; --n)
                              execute(model_.next(random_));
                      }));
        cluster_.work("query", 2, in_program([this] { query(); }));
        cluster_.work("snapshot", 3, in_program([this] { snapshot([](error_code) {}); }));
        if constexpr (perdure::exactly_once_state<State>) {
            cluster_.fault("execute_once", 15, in_program([this] {
                               execute_once(clients_[random_.below(clients_.size())]);
                           }));
            cluster_.fault("execute_with_key", 15,
                           in_program([this] { execute_with_key(random_.chance(0.5)); }));
        }
        // Each snapshot that is kept must be usable, so all but the oldest may rot.
        cluster_.fault("rot_snapshots", 1, [this](random_stream& random) {
            // Earlier damage may have left the newest snapshot as the only copy.
            if (std::exchange(has_rotted_, true))
                return;
            machine_.cut_power();
            auto const all = machine_.paths(".snap");
            auto const spare = std::min<std::size_t>(all.size(), options_.snapshots.generations);
            for (auto n = spare < 2 ? 0 : 1 + random.below(spare - 1); n != 0; --n)
                machine_.rot(all[all.size() - n], random);
            machine_.start();
        });
        // Any snapshot may be missing or empty for one start. The state then has everything, or does not open.
        cluster_.fault("hide_snapshots", 1, [this](random_stream& random) {
            file_set all;
            auto const hide = [&] {
                auto left = all = machine_.files("disk1/snapshots/");
                for (auto const& path : machine_.paths(".snap"))
                    if (random.chance(0.7))
                        random.chance(0.5) ? left[path].clear() : void(left.erase(path));
                machine_.replace_files("disk1/snapshots/", left);
                for (auto const& path : machine_.paths(".snap"))
                    if (run_.has("unreadable_pages", 2))
                        machine_.spoil(path, random);
            };
            restart_with(hide, [&] { machine_.replace_files("disk1/snapshots/", all); });
        });
    }

    /// The last rounds left each generation with one command, so nothing else has a reason to stay.
    void check_disk_use()
    {
        cluster_.simulator().run_for(5s);
        if (has_random_errors())
            return;
        auto const generations = options_.snapshots.generations;
        auto const segments = machine_.paths(perdure::wal_format::segment_suffix).size();
        require(segments <= 2 * generations + 4, "the log is not trimmed; ", segments, " segments");
        auto const snapshots = machine_.paths(".snap").size();
        require(snapshots <= generations + 1, "old snapshots stay; ", snapshots, " of them");
    }

    perdure::durable_options options_{.directory = "disk1"};
    model model_;
    random_stream random_{0}; ///< Of the present step.
    std::array<client, 3> clients_{};
    std::uint64_t last_client_ = 0;
    std::optional<command> keyed_;
    perdure::position saved_ = 0;    ///< Of the last snapshot that completed.
    std::size_t watched_length_ = 0; ///< Of the history, at the last change that was reported.
};

void durable(run const& r)
{
    if (r.has("sliced_state"))
        durable_service<sliced_ledger>(r).run_all();
    else if (r.has("viewed_state"))
        durable_service<viewed_ledger>(r).run_all();
    else
        durable_service<ledger>(r).run_all();
}

} // namespace

TEST_CASE("search: a durable state")
{
    search::seed_search("durable", durable)(1200);
}
