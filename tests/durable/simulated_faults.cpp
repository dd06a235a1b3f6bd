// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Durable states and snapshots on disks whose faults outlast the call in which they happen: what was
// acknowledged is there afterwards, or the store says what is lost.

#include "support/lasting_faults.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/snapshot/store.hpp>

#include <boost/serialization/vector.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <optional>
#include <set>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace {

namespace simulation = perdure::simulation;
using namespace std::chrono_literals;
using perdure::errc;
using perdure::error_code;
using perdure::tests::kept_promises;
using perdure::tests::lasting_fault;

template <class T>
std::string text(T const& value)
{
    std::ostringstream out;
    out << value;
    return out.str();
}

/// What the process knows of its store, across all its lives.
struct knowledge {
    std::set<std::uint64_t> acknowledged;
    std::uint64_t given = 0;
    int stores = 1; ///< One that says that it lost something is left, for a new one.
};

/// What the two services below share: a store that is opened, used until it fails, and opened anew.
class service {
protected:
    service(simulation::world w, std::shared_ptr<knowledge> k, kept_promises& p, bool damages)
        : world_(std::move(w)),
          known_(std::move(k)),
          promises_(p),
          damages_(damages),
          pause_(world_)
    {
    }
    std::string directory() const { return "/store" + std::to_string(known_->stores); }
    // The store has said that something is lost.
    void lose(std::string const& report)
    {
        if (!damages_)
            promises_.violation = "it did not open: " + report;
        ++promises_.losses;
        ++known_->stores;
        known_->acknowledged.clear();
    }
    template <class F>
    void wait(F then)
    {
        pause_.expires_after(1ms);
        pause_.async_wait([then](error_code ec) {
            if (!ec)
                then();
        });
    }

    simulation::world world_;
    std::shared_ptr<knowledge> known_;
    kept_promises& promises_;
    bool damages_;
    simulation::world::timer pause_;
};

/// The numbers that were added.
struct numbers {
    std::vector<std::uint64_t> all;
    std::size_t apply(std::vector<std::uint64_t> const& command)
    {
        all.push_back(command.front());
        return all.size();
    }
    void serialize(auto& archive, unsigned) { archive& all; }
};

class adder : service {
    using store = perdure::basic_durable<numbers, std::vector<std::uint64_t>, simulation::world>;

public:
    adder(simulation::world w, std::shared_ptr<knowledge> k, kept_promises& p, bool damages)
        : service(std::move(w), std::move(k), p, damages)
    {
    }
    void start()
    {
        perdure::durable_options o;
        o.directory = directory();
        o.snapshot_every_bytes = 5'000;
        o.log.segment_bytes = std::uint64_t{16} * 1024;
        o.log.record_bytes_max = o.log.waiting_bytes_max = 4096;
        o.log.idle_seal_after = 2ms;
        store_ = std::make_shared<store>(world_, o);
        store_->async_open([this](error_code ec, perdure::durable_report const& report) {
            if (ec == perdure::condition::corruption ||
                (damages_ && ec == boost::system::errc::io_error))
                lose(text(report));
            if (ec)
                return wait([this] { start(); });
            ++promises_.openings;
            look(report);
            for (int i = 0; i != under_way; ++i)
                add();
        });
    }

private:
    static constexpr int under_way = 3;

    void look(perdure::durable_report const& report)
    {
        std::set<std::uint64_t> found;
        for (auto const n : store_->state().all)
            if (!found.insert(n).second || n > known_->given)
                promises_.violation =
                    "command " + std::to_string(n) + " was applied twice, or never given";
        std::size_t missing = 0;
        for (auto const n : known_->acknowledged)
            missing += !found.contains(n);
        // The last group: nothing was written behind it that says that it was durable.
        auto const may_miss =
            damages_ && report.log.outcome == perdure::recovery_outcome::torn_tail ? under_way : 0;
        if (missing > static_cast<std::size_t>(may_miss))
            promises_.violation = std::to_string(missing) + " of " +
                                  std::to_string(known_->acknowledged.size()) +
                                  " commands that were acknowledged are not there; " + text(report);
        known_->acknowledged = std::move(found);
    }
    void add()
    {
        auto const number = ++known_->given;
        store_->async_execute(std::vector<std::uint64_t>(1 + number % 20, number),
                              [this, s = store_.get(), number](error_code ec, std::size_t) {
                                  if (s != store_.get())
                                      return; // It was given up.
                                  if (ec == errc::no_space)
                                      return starve();
                                  if (ec)
                                      return wait([this] { start(); });
                                  known_->acknowledged.insert(number);
                                  ++promises_.kept;
                                  add();
                              });
    }
    void starve()
    {
        ++hungry_;
        wait([this] {
            for (auto n = std::exchange(hungry_, 0); n != 0; --n)
                add();
        });
    }

    std::shared_ptr<store> store_;
    int hungry_ = 0; // Commands that wait for space.
};

/// Saves one number after the other, with ballast.
class saver : service {
    using bytes = std::vector<std::byte>;

public:
    saver(simulation::world w, std::shared_ptr<knowledge> k, kept_promises& p, bool damages)
        : service(std::move(w), std::move(k), p, damages)
    {
    }
    void start()
    {
        store_.emplace(world_, directory());
        store_->async_load_newest<bytes>(
            perdure::bytes_codec{},
            [this](error_code ec, perdure::loaded_snapshot<bytes> const& s) {
                auto const unreadable = damages_ && ec == boost::system::errc::io_error;
                if (unreadable)
                    lose(text(s.report));
                if (ec && ec != errc::no_snapshot && ec != errc::no_good_snapshot)
                    return wait([this] { start(); });
                ++promises_.openings;
                std::uint64_t found = 0;
                if (s.value)
                    std::memcpy(&found, s.value->data(), sizeof found);
                auto const newest =
                    known_->acknowledged.empty() ? 0 : *known_->acknowledged.rbegin();
                // Put aside by a load that did not come to tell it.
                bool const told = s.report.fell_back() || (damages_ && s.report.aside_before != 0);
                if (found > known_->given || (found < newest && !told))
                    promises_.violation = "number " + std::to_string(newest) +
                                          " was saved, and found is " + std::to_string(found) +
                                          "; " + text(s.report) + "; " + ec.message();
                else if (found < newest && !only_suspected(s.report)) {
                    lose(text(s.report));
                    return wait([this] { start(); });
                }
                // Where nothing may be written, one that was not saved to the end is seen, and may go with the power.
                error_code refused;
                world_.blocking_files().sync_directory(directory(), refused);
                if (!refused)
                    known_->acknowledged = {found}; // Durable from now on.
                save();
            });
    }

private:
    // Loads that did not end, because of power cuts: the snapshot is innocent, and tried no more.
    static bool only_suspected(perdure::snapshot_report const& r)
    {
        return std::all_of(r.passed.begin(), r.passed.end(),
                           [](auto const& p) { return p.crashed_before; });
    }
    void save()
    {
        auto const number = ++known_->given;
        bytes state(number % 4 == 0 ? 100 : 40'000);
        std::memcpy(state.data(), &number, sizeof number);
        store_->async_save_bytes(std::move(state), number,
                                 [this, number](error_code ec, perdure::snapshot_info const&) {
                                     if (ec)
                                         return wait([this] { save(); });
                                     known_->acknowledged.insert(number);
                                     ++promises_.kept;
                                     save();
                                 });
    }

    std::optional<perdure::basic_snapshot_store<simulation::world>> store_;
};

template <class Service>
void search(std::set<std::string_view> const& except = {})
{
    perdure::tests::search_lasting_faults(
        "tests/run.sh durable/simulated_faults --", 30,
        [](simulation::cluster& cluster, lasting_fault const& f, kept_promises& p) {
            auto known = std::make_shared<knowledge>();
            cluster.add("service", [known, &p, damages = f.damages](simulation::world w) {
                auto s = std::make_unique<Service>(w, known, p, damages);
                s->start();
                return s;
            });
            return known;
        },
        except);
}

} // namespace

TEST_CASE("durable: whatever outlasts the call in which it happens, what was acknowledged is there",
          "[durable][sim]")
{
    search<adder>();
}

TEST_CASE("snapshot_store: whatever outlasts the call in which it happens, what was saved is there",
          "[snapshot][sim]")
{
    search<saver>();
}
