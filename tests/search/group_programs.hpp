// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_GROUP_PROGRAMS_HPP
#define PERDURE_TESTS_SEARCH_GROUP_PROGRAMS_HPP

#include "search/group_members.hpp"
#include "search/ledger.hpp"
#include <perdure/backup/backup.hpp>
#include <perdure/replicated/client.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/snapshot/memory_backend.hpp>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>

// The programs that keep a ledger in a group. Their results show which program and which version of `apply` made them.
namespace search {

struct ledger_result {
    std::uint64_t place = 0; ///< In the history.
    std::uint64_t version = 0;
    bool is_foreign = false;

    /// Members compare results only if these are numbers.
    std::uint64_t packed() const { return place * 8 + version * 2 + (is_foreign ? 1 : 0); }
    static ledger_result unpack(std::uint64_t n) { return {n / 8, n / 2 % 4, n % 2 != 0}; }
};

/// The program before an upgrade. It knows only the first kinds of command.
using old_command = std::variant<write, order>;
struct old_ledger : books {
    using wrapped_state = books; // Real programs would have one name in both releases.
    static constexpr bool apply_is_strong = true;
    std::uint64_t apply(old_command const& c)
    {
        auto const place = std::visit([this](auto const& one) { return books::apply(one); }, c);
        return ledger_result{place, 1}.packed();
    }
    std::uint64_t state_digest() const { return history.size(); }
};

/// The program after it. A foreign one has other results: it runs in another group, or on a member by mistake.
template <bool IsForeign>
struct new_ledger : books {
    using wrapped_state = books;
    static constexpr bool apply_is_strong = true;
    static constexpr bool exactly_once = true;
    static constexpr std::uint8_t apply_version = 2;
    std::uint64_t apply(command const& c, std::uint8_t version = apply_version)
    {
        return ledger_result{books::apply(c), version, IsForeign}.packed();
    }
    std::uint64_t state_digest() const { return history.size(); }
    std::uint64_t length() const { return ledger_result{history.size(), 0, IsForeign}.packed(); }
    static constexpr std::tuple queries{&new_ledger::length};
};

/// Nothing for an ordinary command, a client's number, or an idempotency key.
using identity = std::variant<std::monostate, perdure::client_command, std::string>;
using result_function = std::function<void(error_code, std::uint64_t)>;

/// A member or a client. The results are packed.
struct ledger_access {
    virtual ~ledger_access() = default;
    virtual void execute(identity const& id, command const& c, result_function done) = 0;
    virtual void query_length(result_function done) = 0;
};

void execute_on(auto& object, identity const& id, command const& c, result_function done)
{
    if (id.index() == 0)
        object.async_execute(c, std::move(done));
    else if (auto const* const key = std::get_if<std::string>(&id))
        object.async_execute_once(*key, c, std::move(done));
    else
        object.async_execute_once(std::get<perdure::client_command>(id), c, std::move(done));
}

struct ledger_member : member_object, ledger_access {
    virtual books const& state() const = 0;
    /// Once the member is open.
    virtual void back_up(world const& w, std::function<perdure::memory_backend()> connect,
                         perdure::backup_options const& o) = 0;

    /// Before it opens.
    virtual void add_state(std::string const& name) = 0;

    std::optional<perdure::basic_backup<world>> backup;
    /// A ledger of another type: in the same group, or in another one that shares the connections.
    std::unique_ptr<ledger_member> beside;
};

template <class State, class Command = command>
struct ledger_member_of final
    : member_object_of<perdure::basic_replicated<State, Command, world>, ledger_member> {
    using ledger_member_of::member_object_of::member_object_of;

    books const& state() const override { return this->held->state(); }
    void add_state(std::string const& name) override
    {
        this->beside =
            std::make_unique<ledger_member_of<old_ledger, old_command>>(*this->held, name);
    }
    void back_up(world const& w, std::function<perdure::memory_backend()> connect,
                 perdure::backup_options const& o) override
    {
        this->backup.emplace(w, *this->held, std::move(connect), o).async_open([](error_code) {});
    }
    void execute(identity const& id, command const& c, result_function done) override
    {
        if constexpr (std::is_same_v<Command, command>)
            execute_on(*this->held, id, c, std::move(done));
        else if (id.index() != 0 || c.index() >= std::variant_size_v<Command>)
            // Never inline, because the handler may destroy this object.
            perdure::asio::post(this->held->get_executor(),
                                [done] { done(errc::unsupported_version, 0); });
        else
            this->held->async_execute(c.index() == 0 ? Command(std::get<0>(c)) : std::get<1>(c),
                                      std::move(done));
    }
    void query_length(result_function done) override
    {
        this->held->async_query(
            [](State const& s) { return ledger_result{s.history.size()}.packed(); },
            std::move(done));
    }
};

class ledger_client final : public ledger_access {
    using state = new_ledger<false>;

public:
    ledger_client(world const& w, perdure::replicated_client_options const& o) : client_(w, o) {}

    void execute(identity const& id, command const& c, result_function done) override
    {
        execute_on(client_, id, c,
                   result_function([was = was_answered, done](error_code ec, std::uint64_t n) {
                       *was = *was || !ec;
                       done(ec, n);
                   }));
    }
    void query_length(result_function done) override
    {
        client_.async_query (&state::length)(std::move(done));
    }

    /// Then it has chosen its group.
    std::shared_ptr<bool> const was_answered = std::make_shared<bool>();

private:
    perdure::basic_replicated_client<state, command, world> client_;
};

} // namespace search

#endif
