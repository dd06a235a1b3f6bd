// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef STORE_SHARD_HPP
#define STORE_SHARD_HPP

#include "redis.hpp"
#include <perdure/snapshot/member_access.hpp>
#include <perdure/snapshot/unsaved.hpp>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

// The test also builds the previous version, and upgrades from it.
#ifndef STORE_VERSION
#define STORE_VERSION 3
#endif

namespace store {

/// A request that changes a shard.
struct change {
    redis::request words{};
    /// Milliseconds since 1970, by the clock of the process that received it, so that all members
    /// use the same time.
    std::int64_t now = 0;

    void serialize(auto& archive, unsigned) { archive& words& now; }
};

/// Upper case, as commands and options are compared.
inline std::string upper(std::string_view text)
{
    std::string result(text);
    for (char& c : result)
        c = 'a' <= c && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
    return result;
}

/* A share of all keys, as a state machine that `perdure::sharded` keeps on several machines.
 *
 * Time only moves forward here: it is the latest time that any request has carried.
 *
 * A shard takes part in transactions. Preparing calculates the new values at once, and locks their
 * keys until the commit or abort. Meanwhile, other changes of these keys wait here, in order.
 */
class shard {
public:
    /// A read of a locked key has two answers. The outcome of `transaction` decides which one is
    /// right.
    struct answer {
        std::string text{};
        std::string transaction{}; ///< Its key; empty if there is only one answer.
        std::string if_committed{};

        void serialize(auto& archive, unsigned) { archive& text& transaction& if_committed; }
    };

    /// Version 2 knows EXPIREAT and PEXPIREAT, and in version 3 FLUSHALL waits for transactions. A group applies its changes as the
    /// older version did until all its members have the newer one.
    static constexpr int apply_version = STORE_VERSION;

    /// Applies a change, and returns its reply.
    std::string apply(change const& c, std::uint8_t version = apply_version)
    {
        version_ = version;
        now_ = std::max(now_, c.now);
        remove_ended();
        auto const& w = c.words;
        auto const name = upper(w[0]);
        if (name == "PREPARE")
            return prepare(w);
        if (name == "COMMIT" || name == "ABORT") {
            end(w[1], name == "COMMIT");
            return redis::ok;
        }
        if (name == "FLUSHALL" || name == "FLUSHDB") {
            auto const is_free = [&](std::string const& key) { return !held_.contains(key); };
            std::erase_if(values_, [&](auto const& v) { return is_free(v.first); });
            std::erase_if(ending_, [&](auto const& e) { return is_free(e.second); });
            for (auto& [key, h] : held_)
                h.waiting.emplace_back(++last_waiting_, redis::request{"DEL", key});
            if (version_ >= 3 && !held_.empty()) // Until then, reads would still find these keys.
                return later + std::to_string(last_waiting_) + "*\r\n";
            return redis::ok;
        }
        if (auto const h = held_.find(w[1]); h != held_.end()) {
            h->second.waiting.emplace_back(++last_waiting_, w);
            return later + std::to_string(last_waiting_) + "\r\n";
        }
        return run(w);
    }

    /// Returns the reply to a read.
    answer ask(redis::request const& w, std::int64_t now) const
    {
        auto const name = upper(w[0]);
        if (name == "DBSIZE")
            return {redis::integer(static_cast<std::int64_t>(values_.size()))};
        if (name == "PROMISED") {
            std::string keys;
            for (auto const& [transaction, unused] : promised_)
                keys += transaction + "\n";
            return {redis::bulk(keys)};
        }
        if (name == "LATE") {
            auto const number = std::strtoull(w[1].c_str(), nullptr, 10);
            if (w[1].ends_with('*'))
                return {waits_up_to(number) ? later + w[1] + "\r\n" : redis::ok};
            auto const at = late_.find(number);
            return {at != late_.end() ? at->second : later + w[1] + "\r\n"};
        }
        auto const h = held_.find(w[1]);
        if (h == held_.end())
            return {reply(w, find(w[1]), now)};
        auto const& by = h->second.by;
        auto text = reply(w, find(w[1]), now);
        auto if_committed = reply(w, find(promised_.at(by).values, w[1]), now);
        if (text == if_committed)
            return {std::move(text)};
        return {std::move(text), by, std::move(if_committed)};
    }

    /// The numbers of keys, and of transactions that are prepared but neither committed nor aborted.
    std::pair<std::uint64_t, std::uint64_t> counts() const
    {
        return {values_.size(), promised_.size()};
    }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&shard::ask, &shard::counts};

    void serialize(auto& archive, unsigned)
    {
        archive& now_& values_& ending_& changes_& promised_& held_& last_waiting_& late_;
        perdure::unsaved(archive, version_);
    }

    /// Begins the reply to a change that waits for a transaction. A number follows, with which LATE
    /// fetches the real reply. With a star, the number stands for all changes up to it.
    inline static std::string const later = "-LATER ";
    /// The reply to PREPARE if another transaction holds one of the keys.
    inline static std::string const held =
        redis::error("TRYAGAIN nothing was changed: another transaction uses the same keys");
    /// The reply to PREPARE if a watched key has changed.
    inline static std::string const changed = redis::none;
    /// Whether the reply to PREPARE is none of these, nor an error; then the replies to its requests are in it.
    static bool promises(std::string const& reply)
    {
        return reply.starts_with('$') && reply != changed;
    }

private:
    friend perdure::member_access; // So perdure notices a member that `serialize` forgets.

    struct value {
        std::string text{};
        std::int64_t until = 0;    ///< Its expiry; 0: never.
        std::uint64_t version = 0; ///< Unique in this shard.

        void serialize(auto& archive, unsigned) { archive& text& until& version; }
    };
    using all_values = std::map<std::string, value>;

    struct promise {
        std::set<std::string> keys{};
        all_values values{}; ///< The keys' new values; a deleted key has none.

        void serialize(auto& archive, unsigned) { archive& keys& values; }
    };
    struct hold {
        std::string by{}; ///< A transaction.
        std::vector<std::pair<std::uint64_t, redis::request>> waiting{};

        void serialize(auto& archive, unsigned) { archive& by& waiting; }
    };
    static constexpr std::size_t late_max = 10'000;

    struct refused {
        char const* why;
    };

    // -- transactions

    /// Handles PREPARE, with a transaction and packed requests. Without a transaction, it commits
    /// at once.
    std::string prepare(redis::request const& w)
    {
        shard after;
        after.version_ = version_;
        after.now_ = now_;
        after.changes_ = changes_;
        promise p;
        std::string replies;
        for (auto const& one : redis::unpack(w, 2)) {
            auto const& key = one[1];
            if (held_.contains(key))
                return held;
            auto const* const v = find(key);
            if (p.keys.insert(key).second && v)
                after.values_.emplace(key, *v);
            if (one[0] != "WATCHED")
                replies += after.run(one);
            else if (one[2] != reply({"VERSION", key}, v, now_))
                return changed;
        }
        changes_ = after.changes_;
        p.values = std::move(after.values_);
        if (w[1].empty())
            make(p);
        else {
            for (auto const& key : p.keys)
                held_[key].by = w[1];
            promised_[w[1]] = std::move(p);
        }
        return redis::bulk(replies);
    }
    bool waits_up_to(std::uint64_t number) const
    {
        return std::ranges::any_of(held_, [number](auto const& h) {
            return !h.second.waiting.empty() && h.second.waiting.front().first <= number;
        });
    }
    void make(promise const& p)
    {
        for (auto const& key : p.keys)
            if (auto const* const v = find(p.values, key)) {
                end_at(key, v->until);
                values_[key] = *v;
            } else
                remove(key);
    }
    void end(std::string const& transaction, bool commit)
    {
        auto const p = promised_.extract(transaction);
        if (p.empty())
            return; // The decision has arrived before.
        if (commit)
            make(p.mapped());
        remove_ended(); // Time has passed since PREPARE.
        for (auto const& key : p.mapped().keys) {
            auto const h = held_.extract(key);
            for (auto const& [number, words] : h.mapped().waiting)
                late_[number] = run(words);
        }
        while (late_.size() > late_max)
            late_.erase(late_.begin());
    }

    // -- requests of one key

    std::string run(redis::request const& w)
    {
        auto const name = upper(w[0]);
        try {
            if (name == "SET")
                return set(w);
            if (name == "SETEX" || name == "PSETEX")
                return put(w[1], w[3], now_ + lifetime(w[2], name == "SETEX" ? 1000 : 1));
            if (name == "SETNX")
                return find(w[1]) ? redis::integer(0) : (put(w[1], w[2], 0), redis::integer(1));
            if (name == "GETSET" || name == "GETDEL") {
                auto const* const old = find(w[1]);
                auto reply = old ? redis::bulk(old->text) : redis::none;
                name == "GETSET" ? void(put(w[1], w[2], 0)) : void(remove(w[1]));
                return reply;
            }
            if (name == "DEL" || name == "UNLINK")
                return redis::integer(remove(w[1]));
            if (name == "APPEND") {
                auto const* const old = find(w[1]);
                if (old && old->text.size() + w[2].size() > redis::word_max)
                    throw refused{"ERR string exceeds maximum allowed size"};
                auto& v = at(w[1]);
                v.text += w[2];
                return redis::integer(static_cast<std::int64_t>(v.text.size()));
            }
            if (name == "INCR" || name == "DECR")
                return add(w[1], name == "INCR" ? 1 : -1);
            if (name == "INCRBY" || name == "DECRBY") {
                auto const by = number(w[2]);
                if (by == std::numeric_limits<std::int64_t>::min())
                    return redis::error("ERR decrement would overflow");
                return add(w[1], name == "INCRBY" ? by : -by);
            }
            bool const absolute = version_ >= 2 && (name == "EXPIREAT" || name == "PEXPIREAT");
            if (name == "EXPIRE" || name == "PEXPIRE" || absolute) {
                auto const until =
                    (absolute ? 0 : now_) + duration(w[2], name[0] == 'P' ? 1 : 1000);
                if (!find(w[1]))
                    return redis::integer(0);
                until <= now_ ? void(remove(w[1])) : end_at(w[1], until);
                return redis::integer(1);
            }
            if (name == "PERSIST") {
                auto const* const v = find(w[1]);
                bool const ended = v && v->until != 0;
                if (ended)
                    end_at(w[1], 0);
                return redis::integer(ended);
            }
            return reply(w, find(w[1]), now_);
        } catch (refused const& r) {
            return redis::error(r.why);
        }
    }

    /// Returns the reply to a read of a key that has this value, or none.
    std::string reply(redis::request const& w, value const* v, std::int64_t now) const
    {
        auto const name = upper(w[0]);
        if (v && v->until != 0 && v->until <= now)
            v = nullptr;
        if (name == "GET")
            return v ? redis::bulk(v->text) : redis::none;
        if (name == "STRLEN")
            return redis::integer(v ? static_cast<std::int64_t>(v->text.size()) : 0);
        if (name == "EXISTS")
            return redis::integer(v != nullptr);
        if (name == "TYPE")
            return v ? "+string\r\n" : "+none\r\n";
        if (name == "VERSION")
            return redis::integer(v ? static_cast<std::int64_t>(v->version) : 0);
        if (name == "TTL" || name == "PTTL") {
            if (!v || v->until == 0)
                return redis::integer(v ? -1 : -2);
            auto const left = v->until - std::max(now, now_);
            return redis::integer(name == "TTL" ? (left + 500) / 1000 : left);
        }
        return redis::error("ERR unknown command '" + w[0] + "'");
    }

    static std::int64_t number(std::string_view text)
    {
        std::int64_t n = 0;
        auto const [end, ec] = std::from_chars(text.data(), text.data() + text.size(), n);
        if (ec != std::errc() || end != text.data() + text.size())
            throw refused{"ERR value is not an integer or out of range"};
        return n;
    }
    static std::int64_t duration(std::string_view text, std::int64_t unit)
    {
        auto const n = number(text);
        auto const most = std::numeric_limits<std::int64_t>::max() / 2 / unit;
        if (n > most || n < -most)
            throw refused{"ERR invalid expire time in command"};
        return n * unit;
    }
    static std::int64_t lifetime(std::string_view text, std::int64_t unit)
    {
        auto const time = duration(text, unit);
        if (time <= 0)
            throw refused{"ERR invalid expire time in command"};
        return time;
    }

    static value const* find(all_values const& all, std::string const& key)
    {
        auto const at = all.find(key);
        return at == all.end() ? nullptr : &at->second;
    }
    value const* find(std::string const& key) const { return find(values_, key); }
    /// Returns the value for a change, with a new version.
    value& at(std::string const& key)
    {
        auto& v = values_[key];
        v.version = ++changes_;
        return v;
    }

    std::string put(std::string const& key, std::string const& text, std::int64_t until)
    {
        end_at(key, until);
        values_[key].text = text;
        return redis::ok;
    }
    bool remove(std::string const& key)
    {
        if (!find(key))
            return false;
        end_at(key, 0);
        values_.erase(key);
        return true;
    }
    void remove_ended()
    {
        while (!ending_.empty() && ending_.begin()->first <= now_)
            remove(std::string(ending_.begin()->second));
    }
    void end_at(std::string const& key, std::int64_t until)
    {
        auto& v = at(key);
        if (v.until != 0)
            ending_.erase({v.until, key});
        v.until = until;
        if (until != 0)
            ending_.emplace(until, key);
    }

    std::string set(redis::request const& w)
    {
        auto const* const old = find(w[1]);
        std::int64_t until = 0;
        bool only_new = false, only_old = false, get = false;
        for (std::size_t i = 3; i < w.size(); ++i) {
            auto const option = upper(w[i]);
            if (option == "NX")
                only_new = true;
            else if (option == "XX")
                only_old = true;
            else if (option == "GET")
                get = true;
            else if (option == "KEEPTTL")
                until = old ? old->until : 0;
            else if ((option == "EX" || option == "PX") && i + 1 < w.size())
                until = now_ + lifetime(w[++i], option == "EX" ? 1000 : 1);
            else if ((option == "EXAT" || option == "PXAT") && i + 1 < w.size())
                until = lifetime(w[++i], option == "EXAT" ? 1000 : 1);
            else
                return redis::error("ERR syntax error");
        }
        auto const before = old ? redis::bulk(old->text) : redis::none;
        if ((only_new && old) || (only_old && !old))
            return get ? before : redis::none;
        put(w[1], w[2], until);
        return get ? before : redis::ok;
    }

    std::string add(std::string const& key, std::int64_t by)
    {
        auto const* const old = find(key);
        auto const n = old ? number(old->text) : 0;
        std::int64_t sum = 0;
        if (__builtin_add_overflow(n, by, &sum))
            return redis::error("ERR increment or decrement would overflow");
        at(key).text = std::to_string(sum);
        return redis::integer(sum);
    }

    std::uint8_t version_ = 1; ///< Of the change that is applied just now, so it is not stored.
    std::int64_t now_ = 0;
    all_values values_;
    std::set<std::pair<std::int64_t, std::string>> ending_; ///< Keys by their expiry.
    std::uint64_t changes_ = 0;

    std::map<std::string, promise> promised_;   ///< By their transactions.
    std::map<std::string, hold> held_;          ///< Their keys.
    std::uint64_t last_waiting_ = 0;            ///< Counts changes that had to wait.
    std::map<std::uint64_t, std::string> late_; ///< Replies to the last ones.
};

} // namespace store

#endif
