// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_REHEARSE_HPP
#define PERDURE_REPLICATED_REHEARSE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/applied_state.hpp>
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/detail/state_recovery.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/consensus/log_record.hpp>
#include <perdure/replicated/detail/consensus/lone_member.hpp>
#include <perdure/replicated/detail/group/log/log_place.hpp>
#include <perdure/replicated/detail/group/log/restored_log.hpp>
#include <perdure/snapshot/store.hpp>
#include <perdure/wal/closed_log_copy.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <ostream>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

/// The result of rehearse().
struct rehearsal_report {
    position first = 0;         ///< The first command that was applied; 0: there was none.
    position last = 0;          ///< The last command that was applied.
    std::uint64_t commands = 0; ///< The number of applied commands.
    /// The first command that this program cannot read or apply, so that it would not open the
    /// directory; 0: it applied all.
    position refused = 0;
    std::string detail{}; ///< For people: why that command was refused.
};

/// On one line, for people.
inline std::ostream& operator<<(std::ostream& out, rehearsal_report const& r)
{
    out << r.commands << " commands were applied";
    if (r.commands != 0)
        out << ", " << r.first << " to " << r.last;
    else if (r.refused == 0)
        out << ", so this rehearsal does not test `apply`";
    if (r.refused != 0)
        out << "; command " << r.refused << ' ' << r.detail;
    return out;
}

namespace detail {

/* Applies commands to a state, and writes a line about each: its position, and a checksum of its
 *  result.
 *
 *  The states are encoded at intervals, and a line with the word "state" has their checksum.
 *  A state may add lines: see any_state::rehearsed.
 */
class rehearsal {
public:
    /// `codec` and `options` outlive it.
    rehearsal(durable_codec const& codec, durable_options const& options, std::uint64_t state_every,
              std::ostream& digests)
        : types_(codec.types),
          state_every_(state_every),
          limits_(options.archive),
          state_(types_, options.sessions, state_use::trial),
          recovery_(options, codec, state_),
          digests_(digests)
    {
        if (types_.beside)
            for (auto const& type : *types_.beside)
                state_.add(type);
    }

    state_recovery<durable_types>& recovery() noexcept { return recovery_; }
    bool refused() const noexcept { return report_.refused != 0; }

    void apply(position at, std::span<std::byte const> record)
    {
        if (refused() || recovery_.skip(at))
            return;
        auto const header = decode_durable_record(record);
        if (header && !header->state.empty() && !types_.beside)
            return state_.skip(at); // It is for another state.
        bool const known = state_.whole();
        auto& command = commands_(types_, record);
        command.archives = &archives_; // They refuse the same commands as in an opening.
        if (known)
            add_lines_before(at, command, record);
        error_code refused;
        auto const ec = recovery_.replay(command, at, record, refused);
        if (refused)
            return refuse(at, recovery_.reason);
        if (skip_record_of(record))
            return;
        if (report_.commands++ == 0)
            report_.first = at;
        report_.last = at;
        if (!known)
            return; // The snapshot may hold effects of later commands.
        digests_ << at << ' '
                 << (ec ? static_cast<std::uint64_t>(ec.value()) : result_checksum(command))
                 << '\n';
        if (state_every_ != 0 && report_.commands % state_every_ == 0)
            add_state();
    }
    void refuse(position at, std::string reason)
    {
        report_.refused = at;
        report_.detail = std::move(reason);
        digests_ << at << " refused\n";
    }

    rehearsal_report finish()
    {
        if (!refused() && (state_every_ == 0 || report_.commands % state_every_ != 0))
            add_state();
        if (!refused() && state_.whole()) {
            add_lines(state_.reached(), state_.value().rehearsed(nullptr));
            for (auto const& [name, other] : state_.value().beside)
                add_lines(state_.reached(), other->rehearsed(nullptr));
        }
        digests_.flush();
        return std::move(report_);
    }

private:
    void add_lines_before(position at, any_command& command, std::span<std::byte const> record)
    {
        durable_record header;
        char const* reason = "";
        error_code ec;
        decode_command(types_, command, record, header, reason, ec);
        auto const& all = state_.value();
        if (!ec)
            add_lines(
                at,
                (command.state ? *all.beside.at(command.state->first) : all).rehearsed(&command));
    }
    void add_lines(position at, std::vector<std::string> lines)
    {
        for (auto& line : lines) {
            std::ranges::replace_if(
                line, [](unsigned char c) { return c < ' '; }, '?');
            digests_ << at << ' ' << line << '\n';
        }
    }

    std::uint64_t result_checksum(any_command const& command) const
    {
        if (!types_for(types_, command).exactly_once)
            return command.plain().digest();
        memory_sink sink; // All its results can be encoded.
        error_code ec;
        translate_encode([&] { command.save_result(sink); }, ec);
        return ec ? 0 : crc32c(sink.bytes());
    }

    void add_state()
    {
        if (!state_.whole())
            return;
        crc_sink sink;
        portable_oarchive ar(sink, limits_);
        state_.value().save(ar);
        for (auto const& [name, other] : state_.value().beside)
            other->save(ar);
        ar.flush();
        digests_ << state_.reached() << " state " << sink.sum << '\n';
    }

    struct crc_sink final : byte_sink {
        std::array<std::byte, 65536> buffer;
        std::uint32_t sum = 0;
        std::span<std::byte> exchange(std::size_t filled) override
        {
            sum = crc32c(std::span(buffer).first(filled), sum);
            return buffer;
        }
    };

    durable_types const& types_;
    std::uint64_t state_every_; ///< The interval, in commands.
    archive_limits limits_;
    applied_state<durable_types> state_;
    state_recovery<durable_types> recovery_;
    command_archives archives_;
    other_commands<durable_types> commands_;
    std::ostream& digests_;
    rehearsal_report report_;
};

/// The oldest readable snapshot from which this log continues. `first` is the log's first command.
/// If there is no such snapshot, `why` may hold the reason. `misread` is why an opening would refuse it.
inline std::optional<durable_image> oldest_image(durable_codec const& codec,
                                                 durable_options const& options, position first,
                                                 snapshot_info& info, error_code& why,
                                                 std::string& misread)
{
    asio::io_context io; // Nothing runs on it.
    snapshot_store store(io, state_directory(options.directory).snapshots(), options.snapshots);
    error_code ec;
    for (auto const id : store.ids(ec)) {
        auto const content = store.read(id, ec);
        if (ec || codec.next_position(content.header().position) < first)
            continue;
        durable_image image{.use = state_use::trial};
        segmented_source source(content.bytes());
        shape_watch watch(shapes_of(content));
        shape_watch_of(source) = &watch;
        translate_decode([&] { codec.decode(source, image); }, why);
        std::vector<std::string> harmless;
        misread =
            why ? "" : judge_changes(watch, options.snapshots.accepts_changed_types, harmless);
        if (!misread.empty())
            break;
        if (why)
            continue;
        info.id = id;
        info.position = content.header().position;
        return image;
    }
    return std::nullopt;
}

/// Calls `f` for each record of a log, and `gap` where records are lost. `f` returns whether it
/// wants more.
template <class Log, class F, class Gap>
void read_all(Log& log, F f, Gap gap, error_code& ec)
{
    key_range const everything[1];
    position next = 0;
    log.read(
        everything,
        [&](repair_item const& i) {
            auto const at = log.position_of(i);
            if (next != 0 && at != next)
                gap();
            next = at + 1;
            return f(at, i.bytes);
        },
        ec);
}

inline rehearsal_report rehearse(durable_types const& types, durable_options options,
                                 std::uint64_t state_every, std::ostream& digests, error_code& ec)
{
    if (types.database) {
        ec = explained(
            errc::wrong_type,
            "a database_state, which a rehearsal would change; open a restored backup instead");
        return {};
    }
    state_directory const directory(options.directory);
    posix_files<> files;
    if (log_place::find(files, options.directory, ec).binding) {
        ec = explained(errc::wrong_log,
                       "a member whose records are in a shared log; rehearse on the copy that "
                       "`perdure-inspect backup --shared-log` makes");
        return {};
    }
    options.log.directory = directory.log();
    options.log.read_only = true;
    closed_log_copy<posix_files<>> log({}, options.log, 0);
    log.open(ec);
    bool is_member = false; // The log has a group's entries, instead of commands.
    bool is_restored = false;
    position first = 0;
    if (!ec)
        read_all(
            log,
            [&](position at, std::span<std::byte const> record) {
                error_code other;
                decode_log_record(record, other);
                is_member = !other;
                is_restored = restored_log::owns(record);
                return first = at, false;
            },
            [] {}, ec);
    if (is_restored)
        ec = explained(errc::wrong_type,
                       "a group's restored backup, on which no member has run yet; rehearse on "
                       "the copy of a member that `perdure-inspect backup` makes");
    lone_member member;
    if (!ec && is_member) {
        read_all(
            log,
            [&](position, std::span<std::byte const> record) {
                member.replay(record, ec);
                return !ec;
            },
            [&] { member.replay_gap(); }, ec);
        first = member.log().base() + 1;
    }
    auto stored = ec ? state_directory::identity() : directory.read_identity(files, ec);
    if (ec)
        return {};

    durable_codec const codec{types, options.archive,
                              is_member ? snapshot_layout::of_member() : snapshot_layout()};
    rehearsal all(codec, options, state_every, digests);
    all.recovery().load_shapes(stored.shapes);
    all.recovery().choose_skipped(stored.manifest, stored.skipped);
    if (all.recovery().check_owner(stored.manifest) ||
        all.recovery().check_commands(stored.commands)) {
        all.refuse((std::max)(first, position{1}),
                   "cannot be read: " + all.recovery().report.detail);
        return all.finish();
    }
    position next = 1;
    log_point point;
    error_code why;
    snapshot_info info;
    std::string misread;
    auto image = oldest_image(codec, options, first, info, why, misread);
    // After the first close, the only snapshot has all commands, and the log still has them too.
    if (image && info.id == 1 && first == 1) {
        position last = is_member ? member.log().length() : 0;
        if (!is_member)
            read_all(
                log, [&](position at, std::span<std::byte const>) { return last = at, true; },
                [] {}, ec);
        if (last != 0 && codec.next_position(info.position) == last + 1)
            image.reset();
    }
    if (image && !ec) {
        if (is_member)
            point = decode_log_point(image->resume, ec);
        next = all.recovery().load(std::move(*image), info);
    }
    if (!misread.empty())
        all.refuse(next, "is in a snapshot that would be misread: " + misread);
    else if (first > next)
        all.refuse(next, why ? "is only in snapshots, which cannot be loaded: " + why.message()
                             : "is lost here, and there is no snapshot that has it");
    if (!is_member)
        read_all(
            log,
            [&](position, std::span<std::byte const> record) {
                all.recovery().look_ahead(record);
                return true;
            },
            [] {}, ec);
    if (!is_member && !ec)
        read_all(
            log,
            [&](position at, std::span<std::byte const> record) {
                if (at > next)
                    all.refuse(next, "is lost here");
                else if (at == next)
                    all.apply(next++, record);
                return !all.refused();
            },
            [] {}, ec);
    auto const& entries = member.log();
    // The last entries may not be committed yet, but most likely they will be.
    auto ahead = point;
    for (auto i = next; is_member && i <= entries.length() && !ec && !all.refused(); ++i)
        if (auto const e = entries.at(i); e.kind() == entry_kind::configuration)
            ahead.members = decode_configuration(e.bytes(), ec);
        else if (e.kind() == entry_kind::command && ahead.take(e.from()))
            all.recovery().look_ahead(e.bytes());
    for (auto i = next; is_member && i <= entries.length() && !ec && !all.refused(); ++i) {
        auto const e = entries.at(i);
        if (e.kind() == entry_kind::lost && i > entries.chosen())
            break;
        if (e.kind() == entry_kind::lost)
            all.refuse(i, "is lost here");
        else if (e.kind() == entry_kind::configuration)
            point.members = decode_configuration(e.bytes(), ec);
        else if (point.take(e.from()))
            all.apply(i, e.bytes());
    }
    return all.finish();
}

} // namespace detail

/** A dry run for upgrades: replays a service's commands on a copy of its data, to see whether a new
 *  program gives the same results.
 *
 *      std::ofstream digests("new.txt");
 *      std::cout << perdure::rehearse<shop, command>({.directory = "copy"}, digests, ec);
 *
 *  Run it in the old program and in the new one, each with its own file. Then
 *  `perdure-inspect compare old.txt new.txt` names the first command whose result differs. The
 *  replay begins with the oldest snapshot, or with the log if a state's first snapshot has all
 *  commands.
 *
 *  If several states share a group, this function replays only the first, unnamed one. The overload
 *  below replays all states, and workflows.
 *
 *  The comparison covers results that are numbers, enumerations or texts, all results of an
 *  exactly_once_state, and the encoded state at intervals. If the state's type has changed, its
 *  bytes differ in any case.
 *
 *  @param how      the options with which the program opens the state. `directory` holds a copy of
 *                  a durable or replicated state, which `perdure-inspect backup` makes. Its log and
 *                  snapshots are not changed.
 *  @param digests  gets a line for each command
 *  @param state_every  the state is also encoded after this many commands, and at the end; with 0,
 *                      only at the end. 1 takes long, and finds the first command that makes a
 *                      difference, whatever its result.
 *  @par Errors     no_such_file_or_directory, and the errors of opening a log. wrong_log: the
 *                  directory is no copy, and its records are in a shared_log. wrong_type: it is a
 *                  group's restored backup, on which no member has run yet.
 *  @par Memory     the state; for a replicated one also the log.
 *  @par Blocks     until it is done.
 */
template <class State, class Command, class Codec = archive_command_codec<Command>>
rehearsal_report rehearse(durable_options const& how, std::ostream& digests, error_code& ec,
                          std::uint64_t state_every = 1000)
{
    static_assert(!database_state<State>,
                  "a rehearsal would change the database; open a restored backup instead");
    return detail::rehearse(detail::types_of<State, Command, Codec>(), detail::checked(how),
                            state_every, digests, ec);
}

/** The same dry run for everything in one directory: all states of a group, and workflows.
 *
 *      perdure::replicated<shelves, delivery> shop(io, {.directory = "copy", .self = 1, .members = members});
 *      perdure::replicated_workflows orders(shop, "orders");
 *      orders.add("order", 1, order);
 *      std::cout << perdure::rehearse(shop, digests, ec);
 *
 *  It also replays each workflow from its journal, before it ends or after the last command, and
 *  writes a line about it: its result, the steps that it waits for, or why it is parked. No step
 *  runs, and no connection is made.
 *
 *  @param any  a `durable`, `replicated`, `coordination`, `workflows` or `replicated_workflows`,
 *              constructed as the program does it but with the copy as its directory, and not
 *              opened. A state_factory is asked for trial states.
 *  @par Errors  as above; closed.
 */
template <class Kept>
    requires requires(Kept const& k) { engine_of(k); }
rehearsal_report rehearse(Kept const& any, std::ostream& digests, error_code& ec,
                          std::uint64_t state_every = 1000)
{
    detail::state_engine const* const engine = engine_of(any);
    if (engine)
        return detail::rehearse(engine->host().types(), engine->options(), state_every, digests,
                                ec);
    ec = errc::closed;
    return {};
}

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
