// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_COORDINATION_STATE_HPP
#define PERDURE_REPLICATED_COORDINATION_STATE_HPP

#include <perdure/config.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure {

/// A key-value pair of a coordination.
struct coordinated_value {
    std::string key{};   ///< It may contain any bytes.
    std::string value{}; ///< It may contain any bytes.
    /// The revision of its last change. Revisions grow with every change in the whole group. 0:
    /// there is no such value.
    std::uint64_t revision = 0;
    std::uint64_t lease = 0; ///< The value is erased when this lease ends; 0: it stays.

    /// Saves or loads it.
    void serialize(auto& archive, unsigned) { archive& key& value& revision& lease; }
    friend bool operator==(coordinated_value const&, coordinated_value const&) = default;
};

/// All values under a prefix, as of one revision.
struct coordinated_values {
    std::uint64_t revision = 0; ///< The whole group's revision at the time of the read.
    std::vector<coordinated_value> values{}; ///< In the order of their keys.
};

/// A command that changes a coordination_state. All operations share this type, so that a service
/// sends one kind of request.
struct coordination_command {
    /// The operation.
    enum class kind : std::uint8_t {
        write = 1, ///< Sets `key` to `value`, bound to `lease`, if it has the revision `seen`.
        erase = 2, ///< Erases `key` if it has the revision `seen`.
        /// Grants a lease of `ttl` nanoseconds. With a `key`, also appends it to that lock's queue,
        /// with `value`.
        grant = 3,
        renew = 4, ///< Counts one more renewal of each of `leases`.
        end = 5,   ///< Ends `leases`, and erases the values that are bound to them.
        /// As `end`, but only for leases that have no more renewals than `leases` lists.
        expire = 6,
    };
    /// A value of `seen` that matches every revision.
    static constexpr std::uint64_t any = ~std::uint64_t(0);

    kind what = kind::write;  ///< Decides which of the fields below are used.
    std::string key{};        ///< The value's key, or the queue's name.
    std::string value{};      ///< The new value.
    std::uint64_t seen = any; ///< The revision that the value must have; 0: it must not exist.
    std::uint64_t lease = 0;  ///< The lease that the value is bound to; 0: none.
    std::uint64_t ttl = 0;    ///< The time to live, in nanoseconds.
    /// Ids of leases, with their numbers of renewals.
    std::map<std::uint64_t, std::uint64_t> leases{};

    /// Saves or loads it.
    void serialize(auto& archive, unsigned) { archive& what& key& value& seen& lease& ttl& leases; }
};

/// The result of a coordination_command.
struct coordination_result {
    /// The new revision, which is also the id of a new lease. 0: nothing was changed, because the
    /// value's revision was not `seen`.
    std::uint64_t revision = 0;
    /// Leases that the command named and that have ended or never existed.
    std::set<std::uint64_t> ended{};
};

/** The state of a `coordination`: a key-value store with leases, to which values can be bound.
 *
 *  A plain state machine for `replicated` and `durable`. It has no clock, so its driver renews
 *  leases and reports which have expired.
 *
 *  @par Complexity     logarithmic in values and leases.
 *  @par Thread safety  Distinct objects: safe. One object: concurrent reads are safe, changes
 *                      are not.
 */
class coordination_state {
public:
    /// The state of a lease.
    struct lease {
        std::uint64_t ttl = 0;        ///< The time to live, in nanoseconds.
        std::uint64_t renewals = 0;   ///< The number of renewals since it was granted.
        std::set<std::string> keys{}; ///< The keys that are bound to it.

        /// Saves or loads it.
        void serialize(auto& archive, unsigned) { archive& ttl& renewals& keys; }
    };

    /// The value of a key; revision 0 if there is none.
    coordinated_value get(std::string const& key) const
    {
        auto const at = values_.find(key);
        return at == values_.end() ? coordinated_value{key} : at->second;
    }
    /// All values whose keys begin with `prefix`, in the order of their keys.
    coordinated_values list(std::string const& prefix) const
    {
        coordinated_values found{revision_, {}};
        for (auto at = values_.lower_bound(prefix);
             at != values_.end() && at->first.starts_with(prefix); ++at)
            found.values.push_back(at->second);
        return found;
    }
    /// The value of the first lease in a queue; revision 0 if the queue is empty. See queue_key.
    coordinated_value first_in(std::string const& queue) const
    {
        auto const at = queues_.find(queue);
        return at == queues_.end() ? coordinated_value()
                                   : get(queue_key(queue, *at->second.begin()));
    }
    /// All existing leases, by id.
    std::map<std::uint64_t, lease> const& leases() const noexcept { return leases_; }
    /// The revision of the last change. It begins at 1.
    std::uint64_t revision() const noexcept { return revision_; }

    /** Calls f(key) for each change after a revision, oldest first.
     *
     *  @returns false, and calls nothing, if those changes were compacted. The state keeps the
     *  last 4096 changes, and none across a snapshot.
     */
    template <class F>
    bool changes_after(std::uint64_t revision, F f) const
    {
        if (revision < compacted_)
            return false;
        auto at = std::upper_bound(changes_.begin(), changes_.end(), revision,
                                   [](std::uint64_t r, auto const& c) { return r < c.first; });
        for (; at != changes_.end(); ++at)
            f(at->second);
        return true;
    }

    /// The key of a lease in a queue. These keys sort in the order in which the leases were
    /// granted.
    static std::string queue_key(std::string const& queue, std::uint64_t lease)
    {
        std::string key = queue + '/';
        for (int shift = 60; shift >= 0; shift -= 4)
            key += "0123456789abcdef"[lease >> shift & 15];
        return key;
    }

    /// The queue's name, if `key` has the form of a queue_key; else empty.
    static std::string_view queue_of(std::string_view key)
    {
        auto const digits = key.size() - (std::min)(key.size(), std::size_t(16));
        return digits != 0 && key[digits - 1] == '/' &&
                       key.find_first_not_of("0123456789abcdef", digits) == std::string_view::npos
                   ? key.substr(0, digits - 1)
                   : std::string_view();
    }

    /// See state_machine.
    coordination_result apply(coordination_command const& c)
    {
        using kind = coordination_command::kind;
        coordination_result result;
        switch (c.what) {
        case kind::write:
            if (c.lease != 0 && !leases_.contains(c.lease))
                result.ended.insert(c.lease);
            else if (revision_matches(c))
                result.revision = write(c.key, c.value, c.lease);
            break;
        case kind::erase:
            if (revision_matches(c))
                result.revision = erase(c.key);
            break;
        case kind::grant:
            result.revision = ++revision_;
            leases_[revision_].ttl = c.ttl;
            if (!c.key.empty())
                write(queue_key(c.key, result.revision), c.value, result.revision);
            break;
        case kind::renew:
        case kind::end:
        case kind::expire:
            for (auto const& [id, renewals] : c.leases)
                if (auto const at = leases_.find(id); at == leases_.end())
                    result.ended.insert(id);
                else if (c.what == kind::renew)
                    ++at->second.renewals;
                else if (c.what == kind::end || at->second.renewals <= renewals)
                    end(at);
            result.revision = revision_;
            break;
        }
        return result;
    }

    /// Saves or loads it.
    void serialize(auto& archive, unsigned)
    {
        archive& revision_& values_& leases_;
        if constexpr (std::remove_reference_t<decltype(archive)>::is_loading::value) {
            changes_.clear();
            compacted_ = revision_;
            queues_.clear();
            for (auto const& [key, v] : values_)
                enqueue(v);
        }
    }

private:
    friend void takes_only_own_commands(coordination_state*) {} // So none is ever skipped.
    // After a restore, later revisions must exceed those that the lost group gave out.
    friend void raise_fencing_tokens(coordination_state& s, std::uint64_t floor)
    {
        s.compacted_ = s.revision_ = (std::max)(s.revision_, floor);
        s.changes_.clear();
    }

    static constexpr std::size_t changes_kept = 4096;

    bool revision_matches(coordination_command const& c) const
    {
        if (c.seen == coordination_command::any)
            return true;
        auto const at = values_.find(c.key);
        return c.seen == (at == values_.end() ? 0 : at->second.revision);
    }

    std::uint64_t write(std::string const& key, std::string const& value, std::uint64_t lease)
    {
        auto& v = values_[key];
        unbind(v);
        v = {key, value, record_change(key), lease};
        enqueue(v);
        if (lease != 0)
            leases_[lease].keys.insert(key);
        return v.revision;
    }

    std::uint64_t erase(std::string const& key)
    {
        auto const at = values_.find(key);
        if (at == values_.end())
            return 0;
        unbind(at->second);
        values_.erase(at);
        return record_change(key);
    }

    void unbind(coordinated_value const& v)
    {
        if (auto const at = leases_.find(v.lease); at != leases_.end())
            at->second.keys.erase(v.key);
        if (auto const at = queues_.find(queue_with(v)); at != queues_.end()) {
            at->second.erase(v.lease);
            if (at->second.empty())
                queues_.erase(at);
        }
    }

    // The queue in which this value holds a place; else empty. Ordinary values may have similar
    // keys.
    static std::string queue_with(coordinated_value const& v)
    {
        std::string queue(v.lease == 0 ? std::string_view() : queue_of(v.key));
        return !queue.empty() && v.key == queue_key(queue, v.lease) ? queue : std::string();
    }
    void enqueue(coordinated_value const& v)
    {
        if (auto const queue = queue_with(v); !queue.empty())
            queues_[queue].insert(v.lease);
    }

    void end(std::map<std::uint64_t, lease>::iterator at)
    {
        auto const keys = std::move(at->second.keys);
        leases_.erase(at);
        for (auto const& key : keys)
            erase(key);
    }

    std::uint64_t record_change(std::string const& key)
    {
        changes_.emplace_back(++revision_, key);
        if (changes_.size() > changes_kept) {
            compacted_ = changes_.front().first;
            changes_.pop_front();
        }
        return revision_;
    }

    std::uint64_t revision_ = 1;
    std::map<std::string, coordinated_value> values_;
    std::map<std::uint64_t, lease> leases_;
    /// Derived from values_, so not stored.
    std::map<std::string, std::set<std::uint64_t>> queues_;
    std::deque<std::pair<std::uint64_t, std::string>> changes_; ///< The newest; not stored.
    std::uint64_t compacted_ = 0; ///< changes_ begins after this revision.
};

} // namespace perdure

#endif
