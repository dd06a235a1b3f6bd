// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_SNAPSHOT_CHOICE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_SNAPSHOT_CHOICE_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/content.hpp>
#include <perdure/snapshot/detail/store/snapshot_inventory.hpp>
#include <perdure/snapshot/detail/store/snapshot_listing.hpp>
#include <perdure/snapshot/detail/store/unreadable.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/world/detail/explained.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure::detail {

/* One load: load() chooses a snapshot and decodes it, and settle() carries out its verdicts.
 *
 * A snapshot is *damaged* if it fails twice, the second time after another one was read well, or
 * after all have failed. It is *suspected* if `load_attempts` loads of it were interrupted. That
 * proves nothing, because a supervisor or a power cut may have ended the process.
 *
 * Invariants:
 *   1. A suspected snapshot is tried before the load gives up, and stays unless an older one loads.
 *   2. With a log, load() changes nothing but marks, and only damaged snapshots are put aside.
 */
template <snapshot_backend Backend>
class snapshot_choice {
public:
    /// @param log_start  for the snapshots of a log, the lowest position from which it can replay.
    snapshot_choice(snapshot_inventory<Backend>& store, std::optional<std::uint64_t> log_start)
        : store_(&store), log_start_(log_start)
    {
    }

    std::vector<std::string> changed_types; ///< For the report. `decode` fills it.

    /// See snapshot_catalogue::load_newest_of.
    /// @param read  the inventory's read() or verified(). `decode` gets its result. After verified(),
    ///              it reads and verifies the whole file, and returns the reason if it rejects intact bytes.
    template <class Read, class Refusal, class Decode>
    snapshot_info load(Read read, Refusal&& refusal, Decode&& decode, error_code& ec)
    {
        store_->open(ec);
        if (!ec)
            all_ = store_->scan(ec);
        for (int round = 0; !ec; ++round) {
            if (auto info = try_each(read, refusal, decode, ec); loaded_ != 0)
                return info;
            if (!ec && round == 2)
                ec = make_error_code(boost::system::errc::resource_unavailable_try_again);
        }
        snapshot_info none;
        if (ec == errc::no_good_snapshot) {
            for (auto const& [id, v] : verdicts_) // The newest comes last.
                if (!v.passed.detail.empty())
                    none.detail = v.passed.detail;
        } else if (ec == refused_) {
            none.detail = refusal_detail_;
        }
        if (!none.detail.empty())
            ec = explained(ec, none.detail);
        return none;
    }

    /// Without a log: the final report of a load that has ended with `ec`.
    snapshot_report conclude(error_code const& ec)
    {
        return !ec || ec == errc::no_good_snapshot ? settle() : report();
    }

    snapshot_report report() const
    {
        snapshot_report result;
        result.candidates = static_cast<std::uint32_t>(all_.snapshots().size());
        result.aside_before = all_.aside;
        result.changed_types = changed_types;
        for (auto at = verdicts_.rbegin(); at != verdicts_.rend() && at->first > loaded_; ++at)
            result.passed.push_back(at->second.passed);
        return result;
    }

    /// Without a log, after any load. With a log, only after the state was recovered.
    snapshot_report settle()
    {
        // If nothing could be read, the store itself may be failing. But a store that fails does
        // not return a snapshot's first bytes and then a wrong checksum, twice.
        bool const trusted = loaded_ != 0 || log_start_;
        // Without a log, the program continues from the older state, so a suspected snapshot must
        // not come back.
        bool const replaces = loaded_ != 0 && !log_start_;
        for (auto& [id, v] : verdicts_)
            if (id > loaded_ &&
                (v.damaged ? trusted || v.wrong_checksum : replaces && v.passed.crashed_before))
                put_aside(v.passed);
        // The marks of older snapshots count interruptions that were not their fault.
        for (auto& [id, state] : all_.ids)
            if (id <= loaded_)
                store_->remove_marks(id, std::exchange(state.marks, {}));
        return report();
    }

private:
    struct verdict {
        passed_over passed;
        bool damaged = false;
        bool wrong_checksum = false; ///< In both reads.
    };

    /// Loads nothing after an error, or if a snapshot that had failed has become readable.
    template <class Read, class Refusal, class Decode>
    snapshot_info try_each(Read read, Refusal& refusal, Decode& decode, error_code& ec)
    {
        // An error rules out all older snapshots, but a newer, suspected one still gets its turn.
        error_code postponed;
        std::uint64_t oldest = 0;
        auto const postpones = [&](std::uint64_t id) {
            if (!ec || !has_newer_suspect(id))
                return false;
            postponed = std::exchange(ec, {});
            oldest = id;
            return true;
        };
        for (auto const id : order()) {
            if (auto const at = verdicts_.find(id);
                id < oldest || (at != verdicts_.end() && !at->second.passed.crashed_before))
                continue;
            auto const content = read_before_decoding(read, id, refusal, ec);
            if (is_damage(ec)) {
                pass(id, std::exchange(ec, {}), false);
                continue;
            }
            if (!ec) {
                ec = refusal_of(content.header(), refusal);
                if (ec)
                    note_refusal(id, ec, header_reason(store_->options, content.header()));
            }
            if (postpones(id))
                continue;
            // Another program or a later attempt may read it, so an older one would lose data.
            if (ec || !confirm_damage(ec))
                return {};
            if (read_error_ && content.header().position < log_start_.value_or(0))
                continue;
            begin_decoding(id);
            constexpr bool reads_again = std::is_same_v<decltype(content), verified_snapshot const>;
            std::string reason;
            if constexpr (reads_again)
                reason = decode(content, ec);
            else
                decode(content, ec);
            // With a log, a fallback has only worked once the state is recovered. If that fails
            // again and again, the mark makes the suspected snapshots take their turn.
            if (ec || !log_start_ || !has_newer_suspect(id))
                store_->remove_marks(id, std::exchange(all_.ids[id].marks, {}));
            // Intact bytes stay in place for the right program.
            if (ec == errc::cannot_decode || (reads_again && is_damage(ec))) {
                pass(id, std::exchange(ec, {}), false);
                if (!reason.empty())
                    verdicts_[id].passed.detail = unreadable(store_->path_of(id), reason);
                continue;
            }
            if (!reason.empty())
                note_refusal(id, ec, reason);
            if (postpones(id))
                continue;
            if (ec)
                return {};
            loaded_ = id;
            store_->unusable.erase(id);
            store_->damaged.erase(id);
            return content.info();
        }
        if (!confirm_damage(ec))
            return {};
        if (postponed) {
            ec = postponed;
            return {};
        }
        // The whole disk may be failing for a while. But a log from position 1 needs no snapshot.
        if (read_error_ && log_start_.value_or(0) != 1)
            ec = read_error_;
        else
            ec = all_.aside != 0 || !verdicts_.empty() ? errc::no_good_snapshot : errc::no_snapshot;
        return {};
    }

    /// A `decode` that reads the file also finds its damage, so the usual load reads the chunks once.
    /// But only a snapshot that is known to be intact may be refused, or count against another one.
    template <class Read, class Refusal>
    auto read_before_decoding(Read read, std::uint64_t id, Refusal& refusal, error_code& ec)
    {
        if constexpr (std::is_same_v<decltype((store_->*read)(id, ec)), verified_snapshot>) {
            if (verdicts_.empty() && !has_newer_suspect(id) && all_.ids[id].marks.empty()) {
                auto outline = store_->outline(id, ec);
                if (ec || !refusal_of(outline.header(), refusal))
                    return outline;
            }
        }
        return (store_->*read)(id, ec);
    }

    /// Newest first. But suspected snapshots come after the others that can replace them, and take
    /// turns, so that one that does crash the program blocks no other.
    std::vector<std::uint64_t> order()
    {
        constexpr auto last_of_all = std::uint64_t{1} << 63;
        std::vector<std::uint64_t> ids, ranks; // Ranks ascend.
        for (auto const id : all_.snapshots()) {
            error_code ignored;
            bool const useless = log_start_ && has_newer_suspect(id) &&
                                 store_->position_of(id, ignored).value_or(0) < *log_start_;
            std::uint64_t const rank =
                (useless ? last_of_all : 0) + (is_suspected(id) ? all_.ids[id].marks.size() : 0);
            auto const at = std::lower_bound(ranks.begin(), ranks.end(), rank) - ranks.begin();
            ranks.insert(ranks.begin() + at, rank);
            ids.insert(ids.begin() + at, id);
        }
        return ids;
    }

    /// Only a log makes up for a snapshot that may become readable again.
    bool is_damage(error_code const& ec) const
    {
        return ec == condition::corruption || (log_start_ && is_read_error(ec));
    }
    bool is_suspected(std::uint64_t id) const
    {
        return all_.has(id) && all_.ids.at(id).marks.size() >= store_->options.load_attempts;
    }
    bool has_newer_suspect(std::uint64_t id) const
    {
        for (auto at = all_.ids.upper_bound(id); at != all_.ids.end(); ++at)
            if (is_suspected(at->first))
                return true;
        return false;
    }

    template <class Refusal>
    error_code refusal_of(snapshot_header const& h, Refusal& refusal) const
    {
        if (!same_type(store_->options, h))
            return errc::wrong_type;
        return same_log(store_->options, h) ? error_code(refusal(h)) : errc::wrong_log;
    }

    /// Reads the snapshots again that have failed once. Returns whether all fail again.
    bool confirm_damage(error_code& ec)
    {
        for (auto& [id, v] : verdicts_) {
            if (v.damaged || v.passed.reason == errc::cannot_decode)
                continue;
            error_code again;
            store_->verified(id, again);
            if (!is_damage(again)) {
                ec = again;
                auto const acquitted = id;
                store_->unusable.erase(acquitted);
                verdicts_.erase(acquitted);
                return false;
            }
            if (is_read_error(again))
                read_error_ = again;
            v.damaged = true;
            store_->damaged.insert(id);
            v.wrong_checksum = again == errc::checksum_mismatch && again == v.passed.reason;
        }
        return true;
    }

    void begin_decoding(std::uint64_t id)
    {
        verdicts_.erase(id);
        for (auto at = all_.ids.upper_bound(id); at != all_.ids.end(); ++at)
            if (is_suspected(at->first) && !verdicts_.contains(at->first))
                pass(at->first, errc::cannot_decode, true);
        auto const limit = store_->options.load_attempts;
        if (all_.ids[id].marks.size() > limit) // All have had their turn: marks must not pile up.
            for (auto& [other, state] : all_.ids)
                while (state.marks.size() > limit) {
                    store_->remove_marks(other, {*state.marks.rbegin()});
                    state.marks.erase(*state.marks.rbegin());
                }
        store_->mark(id, all_.ids[id].marks);
    }

    void pass(std::uint64_t id, error_code reason, bool crashed)
    {
        store_->unusable.insert(id);
        verdicts_[id] = {{id, reason, false, crashed}};
    }

    void note_refusal(std::uint64_t id, error_code const& ec, std::string const& reason)
    {
        refused_ = ec;
        refusal_detail_ = unreadable(store_->path_of(id), reason);
    }

    void put_aside(passed_over& snapshot)
    {
        error_code failed;
        if (!snapshot.put_aside)
            store_->put_aside(snapshot.id, failed);
        snapshot.put_aside = !failed;
    }

    snapshot_inventory<Backend>* store_;
    std::optional<std::uint64_t> log_start_;
    snapshot_listing all_;
    id_map<std::uint64_t, verdict> verdicts_;
    error_code read_error_; ///< Of a damaged snapshot.
    error_code refused_;    ///< Of the last intact snapshot that ruled out older ones.
    std::string refusal_detail_;
    std::uint64_t loaded_ = 0;
};

} // namespace perdure::detail

#endif
