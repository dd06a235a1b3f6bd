// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_CLIENT_SESSIONS_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_CLIENT_SESSIONS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/durable/detail/commands/refused_clients.hpp>
#include <perdure/durable/detail/commands/remembered_keys.hpp>
#include <perdure/durable/sessions.hpp>
#include <perdure/error.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <string>
#include <utility>

namespace perdure::detail {

/** Which commands of which clients were applied, and their results: part of a durable state.
 *
 *  A pure function of the log, so that recovery comes to the same.
 *
 *  @par Complexity  logarithmic in the number of clients.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class client_sessions {
public:
    /// What to do with a client's command.
    enum class verdict : std::uint8_t {
        apply,     ///< It is new.
        repeated,  ///< It was applied; its result is kept.
        forgotten, ///< It was applied, or a later one was; its result is not kept.
        unknown,   ///< The client is not known, and this is not its first command.
    };

    /// What is to be done with a command.
    verdict judge(client_command const& c) const
    {
        auto const at = sessions_.find(c.client);
        if (at == sessions_.end())
            return c.sequence == 1 ? verdict::apply : verdict::unknown;
        if (c.sequence > at->second.last)
            return verdict::apply;
        return at->second.results.contains(c.sequence) ? verdict::repeated : verdict::forgotten;
    }

    /// The result of a command that is `repeated`.
    std::string const& result_of(client_command const& c) const
    {
        return sessions_.at(c.client).results.at(c.sequence);
    }

    /// A command was applied as the record at `position`.
    void applied(client_command const& c, std::uint64_t position, std::string result,
                 session_options const& limits)
    {
        applied(c, position, std::move(result), limits, {});
    }
    /// The same with the record's durable_record::key, so that evicted clients may leave tombstones.
    void applied(client_command const& c, std::uint64_t position, std::string result,
                 session_options const& limits, command_key const& key)
    {
        auto& s = sessions_[c.client];
        if (s.used != 0)
            by_use_.erase(s.used);
        s.used = position;
        s.last = c.sequence;
        s.results.emplace(c.sequence, std::move(result));
        while (s.results.size() > limits.results)
            s.results.erase(s.results.begin());
        by_use_.emplace(position, c.client);
        while (sessions_.size() > limits.clients) {
            if (key.leaves_tombstones)
                add_tombstone(by_use_.begin()->second, key);
            sessions_.erase(by_use_.begin()->second);
            by_use_.erase(by_use_.begin());
        }
    }

    /// Whether the client's session was evicted. Its first command is then not new, whatever judge() returns.
    bool has_tombstone(std::uint64_t client)
    {
        return evicted_.size() != 0 && !sessions_.contains(client) && evicted_.find(as_key(client));
    }

    std::size_t size() const noexcept { return sessions_.size(); }

    /// See remembered_keys::set_secret.
    void set_secret(std::uint64_t seed) noexcept
    {
        keys_.set_secret(seed);
        evicted_.set_secret(seed);
    }

    /// The commands that came with an idempotency key.
    detail::remembered_keys& keys() noexcept { return keys_; }
    /// The same, to read.
    detail::remembered_keys const& keys() const noexcept { return keys_; }

    /// The clients without a session whose commands have all thrown.
    detail::refused_clients& refused() noexcept { return refused_; }
    /// The same, to read.
    detail::refused_clients const& refused() const noexcept { return refused_; }

    /// The commands that were skipped, and whose skip_record is still to come. A snapshot from that
    /// time thus shows that it lacks their effects.
    std::set<std::uint64_t>& skipped() noexcept { return skipped_; }
    /// The same, to read.
    std::set<std::uint64_t> const& skipped() const noexcept { return skipped_; }

    /// The records of the commands that a group has skipped by a claim, by their positions. They
    /// stay until an operator confirms their skips.
    std::map<std::uint64_t, std::string>& unconfirmed() noexcept { return unconfirmed_; }
    /// The same, to read.
    std::map<std::uint64_t, std::string> const& unconfirmed() const noexcept { return unconfirmed_; }

    /// The last command whose skip_record has passed. A member that was away may repeat that record.
    /// A snapshot keeps this only while the skip is unconfirmed.
    std::uint64_t last_skip() const noexcept { return last_skip_; }
    /// Returns false if the state has the effect of that command.
    bool pass_skip(std::uint64_t command)
    {
        if (skipped_.erase(command) != 0 && command > last_skip_)
            last_skip_ = command;
        return command <= last_skip_;
    }

    /// Writes all sessions.
    template <class Archive>
    void save(Archive& ar) const
    {
        ar << static_cast<std::uint64_t>((sessions_.size() + refused_.by_client().size()) |
                                         (keys_.size() != 0 ? keys_follow : 0) |
                                         (evicted_.size() != 0 ? evicted_follow : 0) |
                                         (skipped_.empty() ? 0 : skipped_follow) |
                                         (unconfirmed_.empty() ? 0 : unconfirmed_follow));
        for (auto const& [client, used] : refused_.by_client()) {
            session const none{0, used, {}};
            ar << client << none.last << none.used << none.results;
        }
        for (auto const& [client, s] : sessions_)
            ar << client << s.last << s.used << s.results;
        if (keys_.size() != 0)
            keys_.save(ar);
        if (evicted_.size() != 0)
            evicted_.save(ar);
        if (!skipped_.empty())
            ar << static_cast<std::uint64_t>(skipped_.size());
        for (auto const at : skipped_)
            ar << at;
        if (!unconfirmed_.empty())
            ar << unconfirmed_;
    }
    /// Replaces all sessions by those of an archive. @param keeps_keys  see remembered_keys::load
    template <class Archive>
    void load(Archive& ar, std::uint64_t secret = 0, bool keeps_keys = true)
    {
        *this = {};
        set_secret(secret);
        std::uint64_t count = 0;
        ar >> count;
        for (auto left = count & (unconfirmed_follow - 1); left != 0; --left) {
            std::uint64_t client = 0;
            session s;
            ar >> client >> s.last >> s.used >> s.results;
            if (s.last == 0) {
                refused_.add(client, s.used, count);
                continue;
            }
            by_use_.emplace(s.used, client);
            sessions_.emplace(client, std::move(s));
        }
        if (count & keys_follow)
            keys_.load(ar, keeps_keys);
        if (count & evicted_follow)
            evicted_.load(ar, keeps_keys);
        std::uint64_t skipped = 0;
        if (count & skipped_follow)
            ar >> skipped;
        for (std::uint64_t at = 0; skipped != 0; --skipped) {
            ar >> at;
            skipped_.insert(at);
        }
        if (count & unconfirmed_follow)
            ar >> unconfirmed_;
        last_skip_ = unconfirmed_.empty() ? 0 : unconfirmed_.rbegin()->first;
    }

private:
    static constexpr std::uint64_t keys_follow = std::uint64_t(1) << 63; // in the number of sessions
    static constexpr std::uint64_t evicted_follow = std::uint64_t(1) << 62;
    static constexpr std::uint64_t skipped_follow = std::uint64_t(1) << 61;
    static constexpr std::uint64_t unconfirmed_follow = std::uint64_t(1) << 60;

    static std::string as_key(std::uint64_t client)
    {
        std::string key(sizeof client, '\0');
        store_little(std::as_writable_bytes(std::span(key)).data(), client);
        return key;
    }

    void add_tombstone(std::uint64_t client, command_key const& limits)
    {
        evicted_.expire(limits);
        if (auto const key = as_key(client); !evicted_.find(key))
            evicted_.add(key, limits.time, {});
        // Unlike new keys, new clients are never refused, so the oldest tombstones make room.
        while (evicted_.size() > limits.kept_max)
            evicted_.forget_oldest();
    }

    struct session {
        std::uint64_t last = 0; // the highest sequence number that was applied
        std::uint64_t used = 0; // the position of its record
        std::map<std::uint64_t, std::string> results;
    };

    std::map<std::uint64_t, session> sessions_;
    std::map<std::uint64_t, std::uint64_t> by_use_; // client by position
    detail::remembered_keys keys_;
    detail::remembered_keys evicted_; // the tombstones of clients
    detail::refused_clients refused_;
    std::set<std::uint64_t> skipped_;
    std::map<std::uint64_t, std::string> unconfirmed_;
    std::uint64_t last_skip_ = 0;
};

} // namespace perdure::detail

#endif
