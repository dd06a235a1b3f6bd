// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/standby/detail/standby_core.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <variant>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::epoch_history;
namespace standby_format = perdure::detail::standby_format;

namespace {

namespace effect = detail::standby_effect;

/// A standby that has begun to open its state, whose log has ten records.
struct spare {
    spare()
    {
        epochs.begin({3, 1, 9, 1});
        REQUIRE(!core.open("state", 42, now));
        REQUIRE(next<effect::recover>());
        follower().on_recovered({}, epochs, true);
        REQUIRE(next<effect::open_state>());
    }

    detail::standby_follower& follower() { return core.follower(now); }
    /// Runs a step, and returns its first effect of this type, or null.
    template <class Effect>
    Effect const* next()
    {
        effects = core.step(now);
        REQUIRE(core.check_invariants() == 0);
        return find<Effect>();
    }
    template <class Effect>
    Effect const* find() const
    {
        for (auto const& e : effects)
            if (auto const* const found = std::get_if<Effect>(&e))
                return found;
        return nullptr;
    }
    template <class Message>
    void hear(Message m)
    {
        m.session = session;
        follower().on_message(
            std::make_shared<std::vector<std::byte> const>(standby_format::encode(m)));
    }
    /// Runs a step, and returns whether that has sent a hello.
    bool greets()
    {
        auto const* const sent = next<effect::send>();
        if (!sent || sent->hello_of == 0)
            return false;
        session = sent->hello_of;
        follower().on_hello_sent(session);
        return true;
    }
    void open_state()
    {
        follower().on_state_opened({}, {}, {log, 10});
        follower().on_connection(now);
        REQUIRE(greets());
    }
    void follow()
    {
        open_state();
        hear(standby_format::welcome{0, log, 10, 1, 10, epochs});
        REQUIRE(next<effect::complete_opening>());
    }

    time_point now{1h};
    wal_format::log_id log{7, 8};
    epoch_history epochs;
    std::uint64_t session = 0;
    detail::standby_core core{{2, 5s, {1s, 1000, {.type = "a", .commands = {{"0", {"x", "y"}}}}}}};
    std::vector<effect::any> effects;
};

} // namespace

TEST_CASE("standby core: a promotion waits for the records in flight", "[standby][core]")
{
    spare s;
    s.follow();
    std::vector<std::byte> const empty_record(4);
    s.hear(standby_format::records{0, 11, 0, 11, 1, empty_record});
    REQUIRE(s.next<effect::append>());
    REQUIRE(!s.core.promote(0, 77));
    CHECK(!s.next<effect::store_own_epoch>());
    s.follower().on_appended(s.session, 11, {}, 11);
    REQUIRE(s.next<effect::store_own_epoch>());
    CHECK(!s.find<effect::send>()); // The old primary must not acknowledge it.
    auto const epochs = s.find<effect::store_own_epoch>()->epochs;
    CHECK(epochs.newest() == primary_epoch{4, 2, 77, 12});
    CHECK(!s.core.status(s.now).promoted);
    s.core.on_own_epoch_stored({}, epochs, s.now);
    CHECK(s.next<effect::complete_promotion>());
    CHECK(s.core.status(s.now).promoted);
}

TEST_CASE("standby core: a close waits for the opening, and releases the state", "[standby][core]")
{
    spare s;
    REQUIRE(!s.core.close());
    CHECK(!s.next<effect::release>());
    s.follower().on_state_opened({}, {}, {s.log, 10});
    CHECK(s.next<effect::release>());
    CHECK(s.effects.size() == 1);
    s.core.on_released({});
    REQUIRE(s.next<effect::complete_opening>());
    CHECK(s.find<effect::complete_opening>()->ec == errc::closed);
    CHECK(s.find<effect::complete_closing>());
    CHECK(s.core.open("state", 1, s.now) == errc::closed);
}

TEST_CASE("standby core: a slow message does not end its session", "[standby][core]")
{
    spare s;
    s.follow();
    for (int i = 0; i != 50; ++i) {
        s.now += 200ms;
        CHECK(!s.greets());
        CHECK(s.find<effect::send>()); // So the primary keeps its log.
    }
    SECTION("but a new connection does")
    {
        s.follower().on_connection(s.now);
    }
    SECTION("but a primary that has forgotten it does")
    {
        s.hear(standby_format::refusal{0, 3, 1});
    }
    s.now += 200ms;
    CHECK(s.greets());
}

TEST_CASE("standby core: it waits ever longer for an answer about lost records", "[standby][core]")
{
    spare s;
    s.follower().on_state_opened(errc::segment_missing, {}, {});
    REQUIRE(s.next<effect::examine>());
    recovery_report damaged;
    damaged.outcome = recovery_outcome::damaged;
    s.follower().on_examined({}, damaged, {s.log, 10});
    s.follower().on_connection(s.now);
    REQUIRE(s.greets());
    for (auto const timeout : {1s, 2s, 4s}) {
        s.hear(standby_format::welcome{0, s.log, 10, 1, 10, s.epochs});
        REQUIRE(s.next<effect::begin_repair>());
        s.follower().on_repair_question({});
        auto const asked = s.now;
        while (!s.greets() && s.now < asked + 1min)
            s.now += 200ms;
        CHECK(s.now - asked == timeout);
    }
}

TEST_CASE("standby core: a shortage does not pass for damage beyond repair", "[standby][core]")
{
    spare s;
    s.follower().on_state_opened(errc::checksum_mismatch, {}, {});
    REQUIRE(s.next<effect::examine>());
    error_code const shortage = make_error_code(boost::system::errc::too_many_files_open);
    s.follower().on_examined(shortage, {}, {});
    CHECK(s.follower().failure() == shortage);
}

TEST_CASE("standby core: a state that lacks data is replaced, after its own records are put aside",
          "[standby][core]")
{
    position const common = GENERATE(8U, 10U);
    spare s;
    s.follower().on_state_opened(errc::acknowledged_data_lost, {}, {});
    REQUIRE(s.next<effect::examine>());
    s.follower().on_examined({}, {}, {s.log, 10});
    REQUIRE(s.greets());
    CHECK(s.core.promote(0, 1) == errc::overloaded);
    s.hear(standby_format::welcome{0, s.log, common, 1, 20, s.epochs});
    if (common == 8) {
        REQUIRE(s.next<effect::cut_back>());
        CHECK(s.find<effect::cut_back>()->end == position_range{9, 10});
        s.follower().on_cut_back({}, {9, 9}, false);
    }
    CHECK(s.next<effect::begin_copy>());
}

TEST_CASE("standby core: it refuses a primary whose records it would misread", "[standby][core]")
{
    auto const is_refused = [](detail::manifest const& primary) {
        spare s;
        s.open_state();
        s.hear(standby_format::welcome{0, s.log, 10, 1, 10, s.epochs,
                                       detail::manifest_format::encode(primary)});
        return s.next<effect::release>() && s.core.stopped_by() == errc::wrong_type;
    };
    CHECK(is_refused({.type = "b"}));
    CHECK(!is_refused({.owner = {"other", "", 1}})); // This program has a type.
    CHECK(!detail::conflict({.owner = {"other", "", 1}}, {.owner = {"own", "", 1}}).empty());
    CHECK(is_refused({.commands = {{"0", {"x", "new", "y"}}}}));
    CHECK(!is_refused({.type = "a", .commands = {{"0", {"x", "y", "new"}}}}));
}

TEST_CASE("standby core: it waits out a lack of file descriptors", "[standby][core]")
{
    spare s;
    s.open_state();
    s.epochs.begin({3, 1, 10, 11});
    s.hear(standby_format::welcome{0, s.log, 10, 1, 10, s.epochs});
    REQUIRE(s.next<effect::store_epochs>());
    s.follower().on_epochs_stored(make_error_code(boost::system::errc::too_many_files_open));
    s.now += 1s;
    CHECK(s.greets());
}

TEST_CASE("standby core: records that miss their place after a full disk do not stop it",
          "[standby][core]")
{
    // The log has refused record 11. The state reports that late if it still applies earlier ones.
    bool const is_cause_late = GENERATE(false, true);
    spare s;
    s.follow();
    std::vector<std::byte> const empty_record(4);
    for (position const at : {11U, 12U})
        s.hear(standby_format::records{0, at, 0, 12, 1, empty_record});
    REQUIRE(s.next<effect::append>());
    if (is_cause_late)
        s.follower().on_appended(s.session, 12, errc::position_out_of_range, 0);
    s.follower().on_appended(s.session, 11, errc::no_space, 0);
    if (!is_cause_late)
        s.follower().on_appended(s.session, 12, errc::position_out_of_range, 0);
    CHECK(s.core.status(s.now).cause == errc::no_space);
    s.now += 1s;
    CHECK(s.greets());
    REQUIRE(!s.core.promote(0, 77));
    CHECK(s.next<effect::store_own_epoch>());
}

TEST_CASE("standby core: it reports nothing while its disk hangs", "[standby][core]")
{
    spare s;
    s.follow();
    std::vector<std::byte> const empty_record(4);
    s.hear(standby_format::records{0, 11, 0, 11, 1, empty_record});
    REQUIRE(s.next<effect::append>());
    auto const answers_heartbeat = [&] {
        s.now += 400ms;
        s.hear(standby_format::records{0, 12, 0, 11, 0, {}});
        return s.next<effect::send>() != nullptr;
    };
    for (auto const expected : {true, true, false, false, false, false})
        CHECK(answers_heartbeat() == expected);
    s.follower().on_appended(s.session, 11, {}, 11);
    CHECK(s.next<effect::send>());
    for (int i = 0; i != 5; ++i)
        CHECK(answers_heartbeat());
}
