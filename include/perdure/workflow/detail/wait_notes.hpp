// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_WAIT_NOTES_HPP
#define PERDURE_WORKFLOW_DETAIL_WAIT_NOTES_HPP

#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/workflow/detail/asked_step.hpp>
#include <perdure/workflow/detail/journal.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Records that a coroutine has begun to wait for a sleep or a signal. Other entries record only
 * ends, so without it a wrong program could take any way after the last of them.
 *
 * A note is a signal that no workflow waits for. Other entries may
 * overtake it, so it names its own position.
 */
struct wait_note {
    static constexpr std::string_view signal_name{"\0waits", 6};

    struct wait {
        std::string name{};
        std::uint32_t number = 0;
        void serialize(auto& archive, unsigned) { archive& name& number; }
    };
    struct deadline {
        std::uint32_t number = 0; ///< Of its sleep.
        sleep_time time{};
        void serialize(auto& archive, unsigned) { archive& number& time.until& time.length; }
    };

    std::uint64_t seed = 0;      ///< Of its round. A stored round may hold notes of an earlier one.
    std::uint32_t position = 0;  ///< The coroutine had received so many entries.
    std::vector<wait> awaited{}; ///< The sleeps and signals of its `co_await`.
    /// The steps and sleeps that had not ended: the highest number for each name.
    std::map<std::string, std::uint32_t> under_way{};
    std::vector<deadline> deadlines{}; ///< Of those sleeps, unless an earlier note has them.

    void serialize(auto& archive, unsigned)
    {
        archive& seed& position& awaited& under_way& deadlines;
    }
};

/// The notes of one round.
class wait_notes {
public:
    static bool is_note(workflow_entry const& e) noexcept
    {
        return e.what == workflow_entry::kind::signal && e.name == wait_note::signal_name;
    }

    void read(workflow_entry const& e, std::uint64_t seed)
    {
        auto note = archive_command_codec<wait_note>::decode(e.result);
        if (!note || note->seed != seed)
            return;
        for (auto const& d : note->deadlines)
            deadlines_.emplace(std::pair(d.number, start_of(d.time)), d.time);
        if (!last_ || last_->position <= note->position)
            last_ = std::move(*note);
    }

    bool has_note_since(std::uint32_t position) const noexcept
    {
        return last_ && last_->position >= position;
    }

    /// A sleep that begins later than the recorded one is another one, although it has its number.
    std::optional<sleep_time> deadline_of(std::uint32_t sleep, sleep_time const& asked) const
    {
        auto const at = deadlines_.lower_bound({sleep, start_of(asked)});
        if (at == deadlines_.end() || at->first.first != sleep)
            return std::nullopt;
        return at->second;
    }

    /// The wait that a replay must reach, or null. It forgets a note that is overruled.
    wait_note const* binding(workflow_journal const& j)
    {
        if (last_ && is_overruled(j))
            last_.reset();
        return last_ ? &*last_ : nullptr;
    }

    /// The program has left the recorded wait, so the journal needs a new note.
    void withdraw() noexcept
    {
        last_.reset();
        has_withdrawn_ = true;
    }
    bool has_withdrawn() const noexcept { return has_withdrawn_; }

private:
    static std::int64_t start_of(sleep_time const& t) noexcept { return t.until - t.length; }

    /// A later step overrules the last note, because a process that ignores notes may have taken
    /// another way, and then no program would fit both.
    bool is_overruled(workflow_journal const& j) const
    {
        auto const is_later = [this](auto const& step) {
            auto const known = last_->under_way.find(step.name);
            return known == last_->under_way.end() || step.number > known->second;
        };
        auto const backlog = j.backlog_size();
        for (std::size_t i = (std::max)(last_->position, backlog) - backlog; i < j.entries.size();
             ++i)
            if (j.entries[i].what == workflow_entry::kind::step && is_later(j.entries[i]))
                return true;
        // The record of an attempt can outlive a step that an operator has given up.
        for (auto const& tried : j.attempts)
            if (is_later(tried) && std::ranges::none_of(j.entries, [&](workflow_entry const& e) {
                    return e.what == workflow_entry::kind::step && e.number == tried.number &&
                           e.name == tried.name;
                }))
                return true;
        return false;
    }

    std::optional<wait_note> last_;
    /// By the number and the start of the sleep.
    std::map<std::pair<std::uint32_t, std::int64_t>, sleep_time> deadlines_;
    bool has_withdrawn_ = false;
};

} // namespace perdure::detail

#endif
