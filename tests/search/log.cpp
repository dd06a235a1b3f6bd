// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A log on one machine, with all levels of durability, trims, holds, retention and a consumer. Another process tails it.

#include "search/search.hpp"
#include "search/storage_options.hpp"
#include "search/storage_service.hpp"
#include "support/disk_world.hpp"
#include <perdure/wal.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>

namespace {

using namespace search;
using perdure::durability;
using perdure::position;

class log_service final : storage_service {
    using log = perdure::basic_wal<world>;
    using consumer = perdure::basic_log_consumer<world>;

public:
    explicit log_service(run const& r) : storage_service(r)
    {
        draw(r, cluster_, options_);
        r.draw("record_bytes", record_bytes_, {0, 3'000, 20'000}, 3);
        if (options_.retention.empty() && r.has("log.retention"))
            options_.retention = r.random_for("retention").chance(0.5)
                                     ? perdure::retention_limits{.records_max = 5}
                                     : perdure::retention_limits{.age_max = 1h};
        if (r.drew("consume") && r.has("declared_consumer", 8)) {
            options_.consumers = {{"mailer"}};
            unheld_before_ = 1;
        }
    }

    void run_all()
    {
        add_actions();
        play(100);
        held_from_ = 0; // A process that is down or ends soon drops what is posted.
        machine_.post([this] { release(); });
        if (run_.drew("disk.capacity") || run_.drew("fill_disk") || !judges_tailer())
            remove_consumer();
        must_append();
        check_age_limit();
        machine_.cut_power();
        machine_.start();
        must_append();
        check_tailer_catches_up();
        must_work("a trim", [this](auto const& done) { trim(state().durable_position(), done); });
        if (unheld_before_ && !has_random_errors()) {
            check_consumer_catches_up();
            check_replaced_log();
        }
        cluster_.finish(60s);
    }

private:
    log& state() { return *static_cast<log*>(object_.get()); }
    perdure::wal_options& log_options() override { return options_; }
    void move() override { object_ = std::make_shared<log>(std::move(state())); }
    void close(std::function<void(error_code)> done) override
    {
        state().async_close(machine_.handler<>("close", std::move(done)));
    }
    void check_closed() override
    {
        append(1, durability::disk,
               [](error_code ec) { require(!!ec, "a closed log takes records"); });
    }

    void open() override
    {
        object_ = std::make_shared<log>(machine_.world(), options_);
        renew_hold();
        state().async_open(machine_.handler<perdure::recovery_report>(
            "open",
            [this, of = generation()](error_code ec, perdure::recovery_report const& report) {
                if (!opened(of, ec, text(report)) || !is_open_)
                    return;
                note("  opened: ", report);
                renew_hold();
                using enum perdure::recovery_outcome;
                require(report.outcome != torn_tail || state().next_position() > proven_,
                        "a torn tail has records that later ones prove durable; ", proven_);
                proven_ = std::min(proven_, state().next_position() - 1);
                check_records(excuses_loss(report));
            }));
    }

    void renew_hold()
    {
        error_code ec;
        if (held_from_ != 0)
            if (auto renewed = state().hold(held_from_, "reader", ec); !ec)
                hold_ = std::move(renewed);
    }
    void release()
    {
        held_from_ = 0;
        hold_.release();
    }

    /// Compares the whole log with the model, and settles the records whose fate was unknown.
    void check_records(bool has_reported_loss)
    {
        std::map<position, std::string> found;
        error_code ec;
        state().replay(
            [&](position at, std::span<std::byte const> bytes) {
                found.emplace(at, perdure::as_text(bytes));
            },
            ec);
        for (auto const& [at, record] : found) {
            require(given_.contains(record),
                    "a record appeared from nowhere, or a refused one came back; at ", at);
            require(!durable_.contains(at) || durable_[at] == record, "a record has changed; at ",
                    at);
        }
        for (auto const& [at, record] : tailed_)
            require(ec || !judges_tailer() || at < state().first_position() ||
                        (found.contains(at) && found[at] == record),
                    "a tailer has passed a record that was not durable; at ", at);
        if (has_reported_loss || (ec && is_damaged_)) {
            std::erase_if(durable_,
                          [&](auto const& entry) { return !found.contains(entry.first); });
            return release();
        }
        if (ec)
            return require(ec.category() != perdure::category(),
                           "an intact log cannot be read: ", ec);
        auto const first = state().first_position();
        require(held_from_ == 0 || first <= held_from_, "held records are lost; the log begins at ",
                first);
        require(!unheld_before_ || !judges_tailer() ||
                    first <= std::max(*unheld_before_, committing_ + 1),
                "a consumer's records are lost; the log begins at ", first);
        for (auto const& [at, record] : durable_)
            require(found.contains(at) ||
                        (at < first && (at <= trimmed_ || !options_.retention.empty())),
                    "acknowledged records are lost; at ", at);
        std::erase_if(durable_, [&](auto const& entry) { return entry.first < first; });
    }

    void append(std::uint64_t bytes, durability how, std::function<void(error_code)> const& done)
    {
        auto const id = ++last_id_;
        auto const record = text(id, ' ') + std::string(bytes, char('a' + id % 26));
        auto const before = durable_.empty() ? 0 : durable_.rbegin()->first;
        given_.insert(record);
        state().async_append(
            record, how,
            machine_.handler<position>(text("record ", id), [=, this, of = generation()](
                                                                error_code ec, position at) {
                if (ec && at == 0)
                    given_.erase(record);
                if (!ec && how == durability::disk) {
                    reached("acknowledged");
                    proven_ = std::max(proven_, before);
                    require(durable_.emplace(at, record).second, "a position is given twice; ", at);
                }
                done(ec);
                write_failed(of, ec);
            }));
    }

    void trim(position up_to, std::function<void(error_code)> const& done)
    {
        trimmed_ = std::max(trimmed_, up_to);
        state().async_trim(
            up_to, machine_.handler<>("trim", [=, this, of = generation()](error_code ec) {
                // A full disk is the usual reason for a trim. It then needs only the lock file.
                require(ec != errc::no_space || has_random_errors(), "a trim needs space");
                done(ec);
                write_failed(of, ec);
            }));
    }

    /// Simulated files keep the space that a kill left unwritten, so many kills fill a small disk.
    /// Only then does the program trim.
    void must_append()
    {
        must_work("an append", [this](auto const& done) {
            append(100, durability::disk, [this, done, of = generation()](error_code ec) {
                auto const capacity = cluster_.simulator().options().disk.capacity;
                if (ec == errc::no_space && machine_.disk().taken() > capacity / 2 &&
                    of == generation())
                    trim(state().durable_position(), [](error_code) {});
                done(ec);
            });
        });
    }

    void replay()
    {
        auto const each = [this, of = generation()](position at, std::span<std::byte const> bytes) {
            require(!is_destroyed(of), "a destroyed log calls its program");
            auto const known = durable_.find(at);
            require(known == durable_.end() || known->second == perdure::as_text(bytes),
                    "a record has changed; at ", at);
            machine_.interrupt();
        };
        state().async_replay(state().first_position(), each, machine_.handler<position>("replay"));
    }

    /// Each record waits for the one before, as on a busy connection.
    void append_in_a_run(std::uint64_t count)
    {
        append(1200, durability::disk, [this, count, of = generation()](error_code ec) {
            if (!ec && count != 1 && of == generation() && is_open_)
                append_in_a_run(count - 1);
        });
    }

    /// Damage may lose records that the tailer has passed, and hide others from it.
    bool judges_tailer() const { return !run_.drew("rot_log"); }

    /// The tailer outlives the writer's processes. A simulated file job makes all its changes at its
    /// start, so the tailer looks between two jobs.
    void tail()
    {
        if (!machine_.is_up())
            return read_tail();
        machine_.world().async_file_job([this](auto&, error_code&) { read_tail(); },
                                        [](error_code) {});
    }

    void read_tail()
    {
        if (!tailer_)
            tailer_.emplace(
                tailer_world_.emplace(tailer_io_, simulation::disk_files(machine_.disk())),
                perdure::log_tailer_options{.directory = options_.directory,
                                            .packing = options_.packing});
        for (bool more = true; more;) {
            more = false;
            if (!std::exchange(is_tailing_, true))
                start_tail_wait();
            // Only every second look lists the directory.
            tailer_world_->advance(500ms);
            tailer_io_.restart();
            tailer_io_.poll();
            if (auto const ec = std::exchange(tail_result_, std::nullopt)) {
                is_tailing_ = false;
                more = judge_tail(*ec);
            }
        }
    }

    /// As in a race with a timer, every second wait is cancelled after a few turns of the loop.
    void start_tail_wait()
    {
        tailer_->async_next(perdure::asio::bind_cancellation_slot(
            tail_signal_.slot(), [this](error_code ec) { tail_result_ = ec; }));
        if (++tail_waits_ % 2 != 0)
            return;
        tailer_io_.restart();
        for (auto turns = tail_waits_ / 2 % 5; turns != 0; --turns)
            tailer_io_.poll_one();
        tail_signal_.emit(perdure::asio::cancellation_type::total);
    }

    /// Returns whether the tailer may have more.
    bool judge_tail(error_code const& ec)
    {
        if (ec == perdure::asio::error::operation_aborted || (!ec && tail_waits_ % 3 == 0))
            return true; // The result is dropped.
        if (ec == errc::position_out_of_range &&
            tailer_->next_position() < tailer_->first_position()) {
            tailed_to_ = tailer_->first_position() - 1;
            require(!judges_tailer() || tailed_to_ <= trimmed_ || !options_.retention.empty(),
                    "a tailer takes records for trimmed; up to ", tailed_to_);
            tailer_->resume_at(tailed_to_ + 1);
            return true;
        }
        // A power cut may take back the directories that an opening has made.
        require(!ec || !judges_tailer() || ec == boost::system::errc::no_such_file_or_directory,
                "a tailer fails: ", ec.what());
        tailer_->visit([this](position at, std::span<std::byte const> bytes) {
            reached("tailed");
            std::string const record(perdure::as_text(bytes));
            require(given_.contains(record), "a tailer passes a refused record; at ", at);
            require(!judges_tailer() || tailed_to_ == 0 || at == tailed_to_ + 1, "a tailer passes ",
                    at, " after ", tailed_to_);
            tailed_[tailed_to_ = at] = record;
        });
        return !ec;
    }

    void check_tailer_catches_up()
    {
        if (!run_.drew("tail") || !judges_tailer())
            return;
        auto const wanted = durable_.rbegin()->first;
        must_append(); // Its seal proves the record before.
        for (int looks = 0; looks != 3; ++looks) {
            tail();
            cluster_.simulator().run_for(1s);
        }
        require(tailed_to_ >= wanted, "a tailer stays at ", tailed_to_, ", before ", wanted);
    }

    /// A consumer lives for a few seconds in the writer's process, and shares its faults.
    void consume()
    {
        auto const reader = std::make_shared<consumer>(
            machine_.world(), perdure::log_consumer_options{.directory = options_.directory,
                                                            .name = "mailer",
                                                            .poll_interval = 200ms,
                                                            .packing = options_.packing});
        machine_.post_after(3s, [reader] {});
        reader->async_open([this, weak = std::weak_ptr(reader)](error_code ec) {
            auto const alive = weak.lock();
            if (!alive || !judge_consumer(ec) || !is_open_)
                return;
            auto const last = alive->place().last;
            if (!unheld_before_) { // Earlier trims need not wait for it.
                unheld_before_ = state().trim_wanted();
                committed_ = committing_ = last;
            }
            require(!judges_tailer() || (committed_ <= last && last <= committing_),
                    "a consumer resumes after ", last, ", but has committed ", committed_);
            consume_next(alive);
        });
    }

    void consume_next(std::shared_ptr<consumer> const& reader)
    {
        reader->async_next([this, weak = std::weak_ptr(reader),
                            next = reader->next_position()](error_code ec) mutable {
            auto const alive = weak.lock();
            if (!alive)
                return;
            if (ec == errc::position_out_of_range && next < alive->first_position() &&
                alive->first_position() <= unheld_before_) {
                alive->resume_at(alive->first_position());
                return consume_next(alive);
            }
            if (!judge_consumer(ec))
                return;
            for (auto const& record : alive->records()) {
                require(!judges_tailer() || record.at == next || record.at <= unheld_before_,
                        "a consumer passes ", record.at, " in place of ", next);
                next = record.at + 1;
                tailed_[record.at] = perdure::as_text(record.bytes);
                require(given_.contains(tailed_[record.at]), "a consumer passes a refused record");
            }
            committing_ = std::max(committing_, next - 1);
            alive->async_commit([this, weak, last = next - 1](error_code failed) {
                require(failed != errc::no_space || has_random_errors(), "a commit needs space");
                if (!judge_consumer(failed))
                    return;
                reached("consumed");
                committed_ = last;
                if (auto const still = weak.lock())
                    consume_next(still);
            });
        });
    }

    /// Returns whether the operation has succeeded.
    bool judge_consumer(error_code const& ec)
    {
        consumer_error_ = ec == perdure::asio::error::operation_aborted ? consumer_error_ : ec;
        require(!ec || !judges_tailer() || is_replaced_ || ec == errc::locked ||
                    ec == errc::no_space || ec.category() != perdure::category(),
                "a consumer fails: ", ec.what());
        return !ec;
    }

    void remove_consumer()
    {
        if (!run_.drew("consume"))
            return;
        machine_.cut_power();
        machine_.replace_files(options_.directory + "/consumers", {});
        options_.consumers.clear();
        unheld_before_.reset();
        machine_.start();
    }

    void consume_for_a_while()
    {
        machine_.post([this] { consume(); });
        cluster_.simulator().run_for(4s);
    }

    void check_consumer_catches_up()
    {
        must_append();
        auto const wanted = durable_.rbegin()->first;
        for (int lives = 0; lives != 20 && committed_ < wanted; ++lives)
            consume_for_a_while();
        require(committed_ >= wanted, "a consumer stays at ", committed_, ", before ", wanted);
    }

    /// The log is lost, and the consumer's place is not.
    void check_replaced_log()
    {
        machine_.cut_power();
        machine_.replace_files(options_.directory + "/wal-", {});
        durable_.clear();
        tailed_.clear();
        auto const committed = committed_;
        proven_ = 0;
        unheld_before_ = 1;
        is_replaced_ = true;
        machine_.start();
        for (int records = 0; records != 5; ++records)
            must_append();
        must_work("a trim", [this](auto const& done) { trim(state().durable_position(), done); });
        consume_for_a_while();
        require(consumer_error_ == errc::wrong_log && committed_ == committed,
                "a consumer accepts another log: ", consumer_error_);
        require(state().first_position() == 1, "the place of another log has freed records");
        reached("replaced");
    }

    void trim_everything()
    {
        if (held_from_ != 0 || has_random_errors())
            return;
        trim(state().durable_position(), [](error_code) {});
    }

    /// An operator reads the whole log of a stopped process.
    void verify()
    {
        machine_.kill();
        // Only the log's disks count: the file that fill_disk made may go at any time.
        auto const before = machine_.files("disk");
        if (machine_.paths(perdure::wal_format::segment_suffix).empty())
            return machine_.start();
        auto const usual = options_;
        options_.read_only = options_.verify_everything = true;
        start_and_wait();
        machine_.kill();
        // Pages whose write failed change when they leave the cache.
        require(disk_.page_evicted != 0 || machine_.files("disk") == before,
                "an opening for reading has changed files");
        options_ = usual;
        machine_.start();
    }

    void check_age_limit()
    {
        if (options_.retention.age_max == 0ms || has_random_errors() ||
            !machine_.paths(".place").empty())
            return;
        for (int day = 0; day != 3; ++day) {
            cluster_.simulator().run_for(24h);
            must_work("an append", [this](auto const& done) { append(1, durability::disk, done); });
        }
        cluster_.simulator().run_for(1min);
        auto const segments = machine_.paths(perdure::wal_format::segment_suffix).size();
        if (segments <= 5)
            return;
        note_files();
        fail("records outlive their age limit; ", segments, " segments");
    }

    void add_actions()
    {
        auto const when_open = [this](std::function<void(random_stream&)> f) {
            return [this, f = std::move(f)](random_stream& random) {
                machine_.post([this, f, random]() mutable {
                    if (is_open_)
                        f(random);
                });
            };
        };
        auto const appends = [=, this](durability how) {
            return when_open([this, how](random_stream& random) {
                for (auto n = one_of(random, {1, 1, 3, 10}); n != 0; --n)
                    append(random.below(record_bytes_ + 1), how, [](error_code) {});
            });
        };
        cluster_.work("append", 20, appends(durability::disk));
        cluster_.fault("append_to_system", 8, appends(durability::os));
        cluster_.fault("append_to_memory", 8, appends(durability::memory));
        cluster_.fault("append_in_a_run", 4, when_open([this](random_stream& random) {
                           append_in_a_run(5 + random.below(25));
                       }));
        cluster_.fault("tail", 15, [this](random_stream&) { tail(); });
        cluster_.fault("consume", 15, when_open([this](random_stream&) { consume(); }));
        cluster_.fault("verify", 1, [this](random_stream&) { verify(); });
        cluster_.fault("replay", 5, when_open([this](random_stream&) { replay(); }));
        cluster_.fault("trim", 3, when_open([this](random_stream& random) {
                           trim(random.below(state().durable_position() + 1), [](error_code) {});
                       }));
        cluster_.fault("trim_everything", 3,
                       when_open([this](random_stream&) { trim_everything(); }));
        cluster_.fault("hold", 2, when_open([this](random_stream& random) {
                           release();
                           if (random.chance(0.3) || state().durable_position() == 0)
                               return;
                           error_code ec;
                           hold_ = state().hold(state().durable_position(), "reader", ec);
                           held_from_ = ec ? 0 : state().durable_position();
                       }));
    }

    perdure::wal_options options_{.directory = "disk1/log"};
    std::uint64_t record_bytes_ = 400, last_id_ = 0;
    std::set<std::string> given_; ///< Without the records that were refused.
    std::map<position, std::string> durable_;
    position trimmed_ = 0, held_from_ = 0;
    position proven_ = 0; ///< It was acknowledged before another acknowledged record was given.
    perdure::basic_log_hold<world> hold_;

    perdure::asio::io_context tailer_io_;
    std::optional<test::disk_world> tailer_world_;
    std::optional<perdure::basic_log_tailer<test::disk_world>> tailer_;
    std::optional<error_code> tail_result_;
    perdure::asio::cancellation_signal tail_signal_;
    unsigned tail_waits_ = 0;
    bool is_tailing_ = false;
    std::map<position, std::string> tailed_;
    position tailed_to_ = 0;

    std::optional<position> unheld_before_; ///< Unset until the consumer holds the log.
    position committed_ = 0, committing_ = 0;
    error_code consumer_error_;
    bool is_replaced_ = false;
};

void one_log(run const& r)
{
    log_service(r).run_all();
}

} // namespace

TEST_CASE("search: a log")
{
    search::seed_search("log", one_log)(1200);
}
