// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/transaction/commit_log.hpp>
#include <perdure/transaction/prepared_state.hpp>

#include <string>
#include <variant>

using namespace perdure;

namespace {

struct take {
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& cents; }
};
struct add {
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& cents; }
};
struct account {
    long balance = 10, held = 0;

    bool prepare(take const& t) { return balance - held >= t.cents && (held += t.cents, true); }
    void commit(take const& t) { balance -= t.cents, held -= t.cents; }
    void abort(take const& t) { held -= t.cents; }
    bool prepare(add const&) { return true; }
    void commit(add const& a) { balance += a.cents; }
    void abort(add const&) {}
    void serialize(auto& archive, unsigned) { archive& balance& held; }
};

using bank = prepared_state<account, std::variant<take, add>>;
using did = bank::command::kind;

/// The same in another program, which has other fields.
struct take_later {
    using previous_version = take;
    take_later() = default;
    explicit take_later(take const& old) : cents(old.cents) {}
    long cents = 0;
    std::string reason = "none";
    void serialize(auto& archive, unsigned) { archive& reason& cents; }
};
struct account_later : account {
    using previous_version = account;
    account_later() = default;
    explicit account_later(account const& old) : account(old) {}
    std::string owner = "nobody";

    using account::abort;
    using account::commit;
    using account::prepare;
    bool prepare(take_later const& t) { return prepare(take{t.cents}); }
    void commit(take_later const& t) { commit(take{t.cents}); }
    void abort(take_later const& t) { abort(take{t.cents}); }
    void serialize(auto& archive, unsigned) { archive& owner& balance& held; }
};

} // namespace

TEST_CASE("transaction: G2 and G12 a vote stands, and what is not known is over",
          "[transaction][core]")
{
    bank b;
    CHECK(b.apply({did::prepare, "1", {take{7}}}));
    CHECK(b.apply({did::prepare, "1", {take{7}}})); // Again.
    CHECK(b.value().held == 7);
    CHECK_FALSE(b.apply({did::prepare, "2", {take{7}}})); // Another one holds that.
    CHECK(b.in_doubt().size() == 1);
    CHECK(b.apply({did::commit, "2"}));
    CHECK(b.apply({did::commit, "1"}));
    CHECK(b.apply({did::commit, "1"}));
    CHECK(b.value().balance == 3);
    CHECK(b.value().held == 0);
    CHECK_FALSE(b.apply({did::at_once, "", {take{2}, take{2}}})); // All or none.
    CHECK(b.value().held == 0);
    CHECK(b.apply({did::at_once, "", {add{1}, add{1}}}));
    CHECK_FALSE(b.apply({did::at_once, "", {take{6}}}));
    CHECK(b.value().balance == 5);
}

TEST_CASE("transaction: G14 what was promised is still held after a restart", "[transaction][core]")
{
    bank before;
    before.apply({did::prepare, "1", {take{7}}});
    auto after = archive_command_codec<bank>::decode(archive_command_codec<bank>::encode(before));
    REQUIRE(after);
    CHECK_FALSE(after->apply({did::prepare, "2", {take{7}}}));
    CHECK(after->apply({did::abort, "1"}));
    CHECK(after->apply({did::prepare, "2", {take{7}}}));
}

TEST_CASE("transaction: state and changes can be of an older program", "[transaction][core]")
{
    using before = prepared_state<account, take>;
    using after = prepared_state<account_later, take_later>;
    before old;
    old.apply({before::command::kind::prepare, "1", {take{7}}});
    auto now = archive_command_codec<after>::decode(archive_command_codec<before>::encode(old));
    REQUIRE(now);
    CHECK(now->in_doubt().at("1").changes.at(0).reason == "none");
    CHECK(now->apply({after::command::kind::commit, "1", {}}));
    CHECK(now->value().balance == 3);
    auto const c = archive_command_codec<after::command>::decode(
        archive_command_codec<before::command>::encode(
            {before::command::kind::at_once, "", {take{3}}}));
    REQUIRE(c);
    CHECK(now->apply(*c));
    CHECK(now->value().balance == 0);
}

TEST_CASE("transaction: G11 an operator decides, and a decision that differs is not hidden",
          "[transaction][core]")
{
    bank b;
    CHECK_FALSE(b.apply({did::force_commit, "1"})); // Nothing is in doubt.
    b.apply({did::prepare, "1", {take{7}}});
    CHECK_FALSE(b.apply({did::forget, "1"})); // Nobody decided.
    CHECK(b.apply({did::force_commit, "1"}));
    CHECK_FALSE(b.apply({did::force_abort, "1"}));
    CHECK(b.value().balance == 3);
    CHECK_FALSE(b.apply({did::abort, "1"}));
    CHECK_FALSE(b.apply({did::abort, "1"}));
    CHECK(b.value().balance == 3);
    CHECK(b.in_doubt().at("1").is == doubt::contradicted);
    CHECK(b.apply({did::forget, "1"}));
    CHECK(b.in_doubt().empty());

    b.apply({did::prepare, "2", {take{3}}});
    b.apply({did::force_abort, "2"});
    CHECK(b.in_doubt().at("2").is == doubt::forced_to_abort);
    CHECK(b.apply({did::abort, "2"})); // He was right.
    CHECK(b.in_doubt().empty());
    CHECK(b.value().held == 0);
}

TEST_CASE("transaction: G9 who changes nothing has one word to say", "[transaction][core]")
{
    vote_count votes({"a", "b", "c"});
    votes.handle("b", vote::nothing);
    votes.handle("c", vote::yes);
    votes.handle("x", vote::no);
    CHECK_FALSE(votes.unanimous());
    CHECK(votes.waiting() == std::vector<std::string>{"a"});
    votes.handle("a", vote::yes);
    votes.handle("a", vote::no); // Too late: it has promised.
    CHECK(votes.unanimous());
    CHECK(votes.prepared() == std::vector<std::string>{"a", "c"});
}

TEST_CASE("transaction: G13 a decision is kept until everybody knows, and its id for a while",
          "[transaction][core]")
{
    commit_log log;
    log.apply({commit_command::kind::begin, "", {}, 0xabcU});
    CHECK(log.key("order/17", 1, 1) == "0000000000000abc-1-1/order/17");
    auto const commit = [&](std::string const& id) {
        log.apply({commit_command::kind::commit, log.key(id, 1, 1), {"a"}, commit_log::alone});
        return log.key(id, 1, 1);
    };
    auto const old = commit("old");
    log.apply({commit_command::kind::begin, "", {}, 7}); // Another life, and the same name.
    CHECK(log.key("order/17", 2, 1) == "0000000000000abc-2-1/order/17");
    CHECK(log.owns(old));
    CHECK_FALSE(log.owns("0000000000000abd-1-1/old"));
    for (auto const* const id : {"1", "2", "3"})
        log.apply({commit_command::kind::end, commit(id), {}, 2});
    CHECK(log.decided_to_commit(old));
    CHECK(log.committed("old"));
    CHECK_FALSE(log.committed("1"));
    CHECK(log.committed("2"));
    CHECK(log.untold().size() == 1);
}

TEST_CASE("transaction: old ids are remembered as hashes, even in a snapshot",
          "[transaction][core]")
{
    using codec = archive_command_codec<commit_log>;
    commit_log log;
    for (int id = 0; id != 5000; ++id) {
        auto const key = log.key(std::to_string(id), 1, 1);
        log.apply({commit_command::kind::commit, key, {"a"}, commit_log::alone});
        log.apply({commit_command::kind::end, key, {"2000"}, 10});
    }
    auto const bytes = codec::encode(log);
    CHECK(bytes.size() < 3000 * 8 + 1000);
    auto loaded = codec::decode(bytes);
    REQUIRE(loaded);
    int wrong = 0;
    for (int id = 0; id != 6000; ++id)
        wrong += loaded->committed(std::to_string(id)) != (id >= 2000 && id < 5000);
    CHECK(wrong == 0);

    // A member that lags far behind tries an old id, and must not report "aborted".
    auto const late =
        loaded->apply({commit_command::kind::commit, log.key("2500", 1, 2), {"a"}, 0});
    CHECK_FALSE(late.committed);
    CHECK(late.id_committed);
}
