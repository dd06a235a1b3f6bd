// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_WORKFLOW_STATE_HPP
#define PERDURE_WORKFLOW_DETAIL_WORKFLOW_STATE_HPP

#include <perdure/bytes/crc32c.hpp>
#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/workflow/detail/applied_own_state.hpp>
#include <perdure/workflow/detail/delivery_message.hpp>
#include <perdure/workflow/detail/end_watchers.hpp>
#include <perdure/workflow/detail/journal.hpp>
#include <perdure/workflow/detail/workflow_program.hpp>
#include <perdure/world/detail/explained.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Its fields are numbers, bytes and text.
template <>
inline constexpr bool is_plain_command<workflow_command> = true;

/// Of the state that holds the journals, unless the program names another.
inline constexpr char const* journal_type = "perdure workflows/1";

using workflow_codec = archive_command_codec<workflow_command>;
using journal_command = command_of<workflow_journals, workflow_command, workflow_codec>;

/* The stored state of workflows: their journals, and the program's own states.
 */
class workflow_state final : public any_state {
public:
    explicit workflow_state(std::shared_ptr<workflow_program const> p) : program_(std::move(p))
    {
        reset_journals();
    }

    workflow_journals journals;
    mutable end_watchers ends;                   ///< Of this process; not stored.
    mutable std::weak_ptr<delivery_inbox> inbox; ///< Likewise.
    /// Likewise. It is called as soon as a command has ended a workflow.
    mutable std::function<void(workflow_journals const&, std::string const& id)> on_end;

    applied_own_state const& own(std::string const& name) const
    {
        if (auto const found = own_.find(name); found != own_.end())
            return *found->second;
        auto found = unchanged_.find(name);
        if (found == unchanged_.end())
            found =
                unchanged_
                    .emplace(name, std::make_unique<applied_own_state>(program_->own_state(name)))
                    .first;
        return *found->second;
    }
    /// How often a snapshot has replaced the journals. References to them do not survive that.
    std::uint64_t replacements() const noexcept { return replacements_; }
    workflow_program const& program() const noexcept { return *program_; }

    /// `digest`: of the result, if it is a change. `held` hears of the versions in a change.
    workflow_applied apply(workflow_command const& c, std::uint64_t& digest,
                           held_versions* held = nullptr)
    {
        ends.observe(journals, c);
        if (c.epoch == delivery_message::epoch && c.entry.name == delivery_message::step_name)
            if (auto const messages = inbox.lock())
                messages->emplace_back(c.id, c.entry.result);
        if (c.what != workflow_command::kind::change)
            return apply_to_journals(c);
        bool const by_step = !c.id.empty();
        if (by_step && !journals.takes(c))
            return {};
        auto done = to_change(c.change.state).apply(c.change, digest, held);
        if (by_step && !done.refusal) {
            auto step = c;
            step.what = workflow_command::kind::add;
            step.entry.result = done.result;
            step.entry.error = done.reason;
            journals.apply(step);
        }
        return done;
    }

    void save(portable_oarchive& ar) const override
    {
        bool const is_extended = rules_of(journals.format()).has_extensions;
        auto const count = static_cast<std::uint32_t>(own_.size() + (is_extended ? 1 : 0));
        ar << journals << count;
        if (is_extended) {
            std::string const name = format_2;
            ar << name;
            const_cast<workflow_journals&>(journals).serialize_format_2(ar); // It only reads them.
        }
        for (auto const& [name, state] : own_) {
            ar << name;
            state->save(ar);
        }
    }
    void load(portable_iarchive& ar, std::uint16_t, bool) override
    {
        std::uint32_t count = 0;
        own_.clear();
        reset_journals();
        ++replacements_;
        ar >> journals >> count;
        for (std::string name; count != 0; --count) {
            ar >> name;
            if (name == format_2)
                journals.serialize_format_2(ar);
            else
                to_change(name).load(ar);
        }
    }
    bool raise_tokens(std::uint64_t floor) override
    {
        raise_fencing_tokens(journals, floor);
        return true;
    }
    void take(any_state& other) override
    {
        auto& o = static_cast<workflow_state&>(other);
        std::swap(journals, o.journals); // The engine destroys `other` beside the loop.
        // The program may hold references to its states, so only their values are replaced.
        for (auto const& type : program_->home->own_states) {
            bool const has_changed = o.own_.contains(type.name);
            to_change(type.name).take(o.to_change(type.name));
            if (!has_changed)
                unchanged_.insert(own_.extract(type.name));
        }
        ++replacements_;
    }
    std::uint64_t digest() const override
    {
        std::uint64_t sum = 0;
        for (auto const& type : program_->home->own_states)
            sum += own(type.name).digest();
        return sum;
    }

    /// Replays each workflow when its journal is longest: before it ends, or after the last command.
    std::vector<std::string> rehearsed(any_command const* next) const override
    {
        std::vector<std::string> lines;
        auto const add = [&](std::string const& id) {
            auto const j = journals.living().find(id);
            if (j != journals.living().end() && id != ended_ids_journal)
                lines.push_back("workflow " + id + ' ' +
                                text_of(*program_->replayed(id, j->second)));
        };
        if (!next)
            for (auto const& [id, journal] : journals.living())
                add(id);
        else if (auto const& c = static_cast<journal_command const*>(next)->command;
                 c && (c->what == workflow_command::kind::end ||
                       c->what == workflow_command::kind::again))
            add(c->id);
        return lines;
    }

private:
    /// A snapshot has the fields of format 2 under this name, among the program's own states.
    static constexpr char const* format_2 = "perdure workflows/2";

    workflow_applied apply_to_journals(workflow_command const& c)
    {
        using kind = workflow_command::kind;
        auto done = journals.apply(c, c.what == kind::begin && is_shared(c.id));
        if (on_end && done.taken != 0 && (c.what == kind::end || c.what == kind::terminate))
            on_end(journals, c.id);
        return done;
    }

    void reset_journals()
    {
        journals = {};
        journals.keeps_backlogs_ = true;
    }

    /// Whether other workflows of the group may have had this id. All states of a group apply one
    /// log, so all members give the same answer.
    bool is_shared(std::string const& id) const
    {
        auto const fits = [&](any_state const& state) {
            auto const* const other = dynamic_cast<workflow_state const*>(&state);
            return other && other != this && other->journals.may_have_had(id);
        };
        any_state const& first = host ? *host : *this;
        return fits(first) || std::ranges::any_of(first.beside, [&](auto const& named) {
                   return fits(*named.second);
               });
    }

    applied_own_state& to_change(std::string const& name)
    {
        if (!own_.contains(name)) {
            own(name);
            own_.insert(unchanged_.extract(name));
        }
        return *own_.at(name);
    }

    static std::string text_of(workflow_run const& run)
    {
        if (!run.parked().empty())
            return "is parked: " + run.parked();
        if (auto const& next = run.next())
            return "begins again with " + std::to_string(crc32c(next->arguments));
        if (auto const& end = run.outcome())
            return end->failed ? "fails: " + end->error
                               : "returns " + std::to_string(crc32c(end->result));
        return "waits for " + run.waiting_text();
    }

    std::shared_ptr<workflow_program const> program_;
    std::map<std::string, std::unique_ptr<applied_own_state>> own_;
    /// Made when they are read. They are not saved, so a program without them can still load the snapshot.
    mutable std::map<std::string, std::unique_ptr<applied_own_state>> unchanged_;
    std::uint64_t replacements_ = 0;
};

struct sent_command {
    workflow_command* moved;
    workflow_program const* sender;
};

/// Extends a command of the journals, so that it also applies to the program's own states.
template <class Command>
class of_workflows : public Command {
public:
    of_workflows() = default;
    of_workflows(completion_route&& r, sent_command c)
        : Command(std::move(r), c.moved), program(c.sender)
    {
    }

    /// Refuses the command unless all members read its format.
    void append_to(std::vector<std::byte>& record, command_forms const* readers,
                   std::uint16_t version) override
    {
        using kind = workflow_command::kind;
        if (readers && readers->apply < journal_format)
            throw boost::system::system_error(explained(
                errc::unsupported_version,
                "the workflows, which wait until all members read journals of format 2; upgrade "
                "each member, and start or remove those that are down"));
        if (auto const& change = this->command->change; this->command->what == kind::change)
            program->own_state(change.state).commands.at(change.command).check_change(change);
        if (!readers || this->command->what != kind::change)
            return Command::append_to(record, readers, version);
        auto written = *this->command;
        program->write_for(written.change, *readers);
        if (this->becomes_decoded) // The state must get what a replay will read.
            this->command->change = written.change;
        auto const bytes = workflow_codec::encode(written);
        record.insert(record.end(), bytes.begin(), bytes.end());
    }
    void apply(any_state& s, apply_info const&) override
    {
        digest_ = 0;
        auto& state = static_cast<workflow_state&>(s);
        std::get<1>(this->result) =
            state.apply(*this->command, digest_, this->archives ? this->archives->held : nullptr);
    }
    plain_result plain() const override { return {.number = digest_}; }

    /// The submitting program, which is needed to encode the command.
    workflow_program const* program = nullptr;

private:
    std::uint64_t digest_ = 0;
};

inline durable_types types_of_workflows(std::shared_ptr<workflow_program const> const& program)
{
    auto types = types_of<workflow_journals, workflow_command, workflow_codec>();
    types.new_state = [program](state_use) -> any_state* { return new workflow_state(program); };
    types.new_command = []() -> any_command* { return new of_workflows<journal_command>; };
    types.apply_version = journal_format; // Members negotiate it.
    types.forms = [program] {
        auto forms = forms_of<workflow_journals, workflow_command, workflow_codec>();
        forms.apply = journal_format;
        forms.inside = program->forms();
        return forms;
    };
    return types;
}

} // namespace perdure::detail

#endif
