// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_DETAIL_DECISION_NOTES_HPP
#define PERDURE_TRANSACTION_DETAIL_DECISION_NOTES_HPP

#include <perdure/transaction/commit_log.hpp>
#include <perdure/transaction/detail/change_fingerprint.hpp>

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail {

/* Facts that coordinators keep in a commit_log beside its decisions. They are ordinary commands
 * with reserved names. See docs/formats/transaction.md.
 */
struct decision_notes {
    /// The disk that a participant's name stands for.
    struct disk {
        std::uint64_t generation = 0; ///< Counts the name's disks; 0: it has none yet.
        std::uint64_t identity = 0;
    };

    /// The start of all notes about a participant's disk.
    static std::string disk_prefix(std::string const& name)
    {
        return std::string("\0disk ", 6) + std::to_string(name.size()) + ' ' + name + ' ';
    }

    /// `life` and `number` make the command unique, so that it overwrites no earlier claim.
    static commit_command claim(std::string const& prefix, disk d, std::uint64_t life,
                                std::uint64_t number)
    {
        return {commit_command::kind::begin,
                prefix + std::to_string(d.generation) + ' ' + std::to_string(d.identity) + ' ' +
                    std::to_string(life) + '-' + std::to_string(number),
                {},
                0};
    }

    /// The order of the log decides: the first claim of the highest generation counts.
    static disk disk_of(commit_log const& log, std::string const& prefix)
    {
        disk found;
        std::uint64_t found_at = 0;
        for (auto at = log.coordinators_.lower_bound(prefix);
             at != log.coordinators_.end() && at->first.starts_with(prefix); ++at) {
            disk d;
            auto const* const end = at->first.data() + at->first.size();
            if (auto const read =
                    std::from_chars(at->first.data() + prefix.size(), end, d.generation);
                read.ptr != end)
                std::from_chars(read.ptr + 1, end, d.identity);
            if (d.generation > found.generation ||
                (d.generation == found.generation && at->second.life < found_at)) {
                found = d;
                found_at = at->second.life;
            }
        }
        return found;
    }

    /// One start of a coordinator. A restored log repeats lives, so each has a random stamp too.
    struct start {
        std::uint64_t life = 0;
        std::uint64_t stamp = 0;
    };

    /// Records a start, and the number of decisions that the coordinator's earlier lives can have seen.
    static commit_command started(commit_log const& log, start s, std::string const& coordinator)
    {
        return {commit_command::kind::begin,
                start_prefix(s) + std::to_string(log.decisions()) + ' ' + coordinator,
                {},
                0};
    }

    /// Records that the log comes from a backup.
    static commit_command restored()
    {
        return {commit_command::kind::begin, commit_log::restored_note(), {}, 0};
    }

    static bool is_restored(commit_log const& log)
    {
        return log.coordinators_.contains(commit_log::restored_note());
    }
    static bool precedes_restore(commit_log const& log, std::uint64_t life)
    {
        auto const note = log.coordinators_.find(commit_log::restored_note());
        return note != log.coordinators_.end() &&
               life <= (std::max)(note->second.life, note->second.fence);
    }
    static bool precedes_restore(commit_log const& log, std::string_view key)
    {
        return precedes_restore(log, log.birth(key).first);
    }

    /// As commit_log::key, with the evidence that is_lost() and is_reused() need.
    static std::string key(commit_log const& log, std::string_view id, start s,
                           std::uint64_t number, bool single = false,
                           std::optional<transaction_fingerprint> changes = {})
    {
        auto made = log.key(id, s.life, number, single);
        made.insert(made.find_first_of("!/"), '.' + std::to_string(s.stamp) + '.' +
                                                  std::to_string(log.decisions()) +
                                                  (changes ? changes->text() : std::string()));
        return made;
    }

    /// Whether a key's coordinator ran before a restore, or knew records that this log lacks. The
    /// key's decision may then be missing, so an abort must not be presumed.
    static bool is_lost(commit_log const& log, std::string_view key)
    {
        if (precedes_restore(log, key))
            return true;
        auto const life = log.birth(key).first;
        auto const dot = key.substr(0, key.find('/')).find('.');
        if (dot == key.npos) // An older release stored it.
            return life > log.last_life_;
        key.remove_prefix(dot + 1);
        auto const prefix = start_prefix({life, take_number(key)});
        auto const seen = take_number(key);
        auto at = log.coordinators_.lower_bound(prefix);
        if (at == log.coordinators_.end() || !at->first.starts_with(prefix))
            return true;
        auto const coordinator = read_start(at->first).second;
        while (++at != log.coordinators_.end() && at->first.starts_with(start_tag))
            if (auto const next = read_start(at->first); next.second == coordinator)
                return seen > next.first;
        return seen > log.decisions();
    }

    /// An `end` or `abort`. The log keeps the newest ids as texts, and the others as hashes.
    static commit_command finishing(commit_command::kind what, std::string key,
                                    std::uint64_t ids_kept)
    {
        auto const texts = (std::min<std::uint64_t>)(ids_kept, 10'000);
        return {what, std::move(key), {std::to_string(ids_kept - texts)}, texts};
    }

    /// Records that a try of this id releases its reservations. Unlike an abort, it stops no other
    /// try.
    static commit_command release(std::string_view id, std::uint64_t ids_kept)
    {
        return finishing(commit_command::kind::abort, '/' + released(id), ids_kept);
    }

    /// The number of the last decision or release of a try of this id; 0 if none is known.
    static std::uint64_t last_try(commit_log const& log, std::string const& id)
    {
        auto const number = [&](std::string const& name) -> std::uint64_t {
            auto const at = log.known_.find(name);
            return at == log.known_.end() ? 0 : at->second.number;
        };
        return (std::max)(number(id), number(released(id)));
    }

    /// Whether the log would refuse to commit a call that began after so many decisions.
    static bool is_stopped(commit_log const& log, std::string const& id, std::uint64_t began)
    {
        return began < log.last_decision(id);
    }

    /// Whether a participant may not know that this id is committed.
    static bool is_untold(commit_log const& log, std::string const& id)
    {
        auto const at = log.known_.find(id);
        return at != log.known_.end() && !log.ended_.contains(at->second.number);
    }

    /// Whether this id is known to be committed with other changes.
    static bool is_reused(commit_log const& log, std::string const& id,
                          transaction_fingerprint changes)
    {
        if (!log.committed(id))
            return false;
        if (is_untold(log, id))
            for (auto const& [key, names] : log.untold())
                if (commit_log::id_of(key) == id)
                    return changes.differs_from(
                        transaction_fingerprint::in_key(key).value_or(changes));
        constexpr auto mask = transaction_fingerprint::hash_mask;
        auto const own = changes.with_id(id);
        return !log.fingerprints_.contains(own) &&
               log.fingerprints_.contains_any(own & ~mask, own | mask);
    }

private:
    static constexpr std::string_view start_tag{"\0start ", 7};

    /// The life is padded, so that starts sort in their order.
    static std::string start_prefix(start s)
    {
        auto const life = std::to_string(s.life);
        return std::string(start_tag).append(20 - life.size(), '0') + life + ' ' +
               std::to_string(s.stamp) + ' ';
    }
    /// The number of decisions, and the coordinator's name.
    static std::pair<std::uint64_t, std::string_view> read_start(std::string_view note)
    {
        note.remove_prefix(start_tag.size());
        take_number(note); // The life.
        take_number(note); // The stamp.
        auto const decisions = take_number(note);
        return {decisions, note};
    }
    /// Removes a number and the separator after it.
    static std::uint64_t take_number(std::string_view& text)
    {
        std::uint64_t n = 0;
        auto const* const end = std::from_chars(text.data(), text.data() + text.size(), n).ptr;
        text.remove_prefix(
            (std::min)(text.size(), static_cast<std::size_t>(end - text.data()) + 1));
        return n;
    }

    static std::string released(std::string_view id)
    {
        return std::string("\0released ", 10).append(id);
    }
};

} // namespace perdure::detail

#endif
