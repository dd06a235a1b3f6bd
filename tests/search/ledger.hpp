// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_LEDGER_HPP
#define PERDURE_TESTS_SEARCH_LEDGER_HPP

#include <perdure/snapshot/portable_iarchive.hpp>
#include <perdure/snapshot/portable_oarchive.hpp>
#include <perdure/snapshot/slices.hpp>

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

// The state of the searches. Each command has an id and sets what it touches, so that states in slices may replay it.
namespace search {

using command_id = std::uint64_t;

/// Sets an entry of a map.
struct write {
    command_id id = 0;
    int key = 0;
    std::string text{};
    void serialize(auto& archive, unsigned) { archive& id& key& text; }
};
/// Adds an entry to a multimap.
struct order {
    command_id id = 0;
    int customer = 0;
    void serialize(auto& archive, unsigned) { archive& id& customer; }
};
/// Sets a field of an object behind a shared pointer, or frees the object.
struct change_account {
    enum kind { credit, phone, removal };
    command_id id = 0;
    int key = 0;
    kind what = credit;
    void serialize(auto& archive, unsigned) { archive& id& key& what; }
};
/// Replaces a linked list.
struct chain {
    command_id id = 0;
    int length = 0;
    void serialize(auto& archive, unsigned) { archive& id& length; }
};
/// Makes `apply` throw before it has changed anything.
struct throwing {
    command_id id = 0;
    void serialize(auto& archive, unsigned) { archive& id; }
};
/// Can be written, but not read back.
struct unreadable {
    command_id id = 0;
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        archive& id;
        if (Archive::is_loading::value)
            throw std::runtime_error("this command cannot be read");
    }
};
using command = std::variant<write, order, change_account, chain, throwing, unreadable>;

inline command_id id_of(command const& c)
{
    return std::visit([](auto const& one) { return one.id; }, c);
}

struct account {
    /// Makes snapshots so large that commands are applied between their slices.
    static inline std::size_t ballast_bytes = 0;

    command_id credit = 0, phone = 0;
    void serialize(auto& archive, unsigned)
    {
        std::string ballast(ballast_bytes, 'b');
        archive& credit& phone& ballast;
    }
};
struct link {
    std::shared_ptr<link> next{};
    void serialize(auto& archive, unsigned) { archive& next; }
};

/// The data of a ledger, without the traits that choose how it is kept.
struct books {
    static inline bool snapshots_by_replay = false; ///< The seed draws it.

    std::vector<command_id> history; ///< The commands that took effect, in their order.
    std::map<int, std::string> texts;
    std::multimap<int, command_id> orders;
    std::map<int, std::shared_ptr<account>> accounts;
    std::shared_ptr<link> first_link;

    /// Returns the command's place in the history, from 1.
    std::uint64_t apply(command const& c)
    {
        change(c);
        history.push_back(id_of(c));
        return history.size();
    }
    void serialize(auto& archive, unsigned)
    {
        archive& history& texts& orders& accounts& first_link;
    }

    /// The name of a container that differs, or null.
    char const* difference(books const& other) const
    {
        auto const same_account = [](auto const& a, auto const& b) {
            return a.first == b.first && a.second->credit == b.second->credit &&
                   a.second->phone == b.second->phone;
        };
        return texts != other.texts                                          ? "map"
               : !std::ranges::is_permutation(orders, other.orders)          ? "multimap"
               : !std::ranges::equal(accounts, other.accounts, same_account) ? "shared pointers"
               : links() != other.links()                                    ? "list"
                                                                             : nullptr;
    }
    int links() const
    {
        int n = 0;
        for (auto const* at = first_link.get(); at; at = at->next.get())
            ++n;
        return n;
    }

protected:
    void change(command const& c)
    {
        if (auto const* const w = std::get_if<write>(&c)) {
            texts[w->key] = w->text;
        } else if (auto const* const o = std::get_if<order>(&c)) {
            auto const [from, to] = orders.equal_range(o->customer);
            if (std::none_of(from, to, [&](auto const& entry) { return entry.second == o->id; }))
                orders.emplace(o->customer, o->id);
        } else if (auto const* const a = std::get_if<change_account>(&c)) {
            if (a->what == change_account::removal)
                return void(accounts.erase(a->key));
            auto& one = accounts[a->key];
            if (!one)
                one = std::make_shared<account>();
            (a->what == change_account::credit ? one->credit : one->phone) = a->id;
        } else if (auto const* const list = std::get_if<chain>(&c)) {
            first_link = nullptr;
            for (int i = 0; i != list->length; ++i)
                first_link = std::make_shared<link>(link{first_link});
        } else if (std::holds_alternative<throwing>(c)) {
            throw std::runtime_error("this command is refused");
        }
    }
};

/// A state that is saved whole, and takes commands exactly once.
struct ledger : books {
    static constexpr bool exactly_once = true;
    static constexpr bool apply_is_strong = true;
    std::uint64_t length() const { return history.size(); }
    static constexpr std::tuple queries{&ledger::length};

    /// Makes snapshots so large that commands wait while one is written.
    static inline std::size_t ballast_bytes = 0;
    void serialize(auto& archive, unsigned version)
    {
        books::serialize(archive, version);
        std::string ballast(ballast_bytes, 'b');
        archive& ballast;
    }
};

} // namespace search

#endif
