// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMAND_RECORD_HPP
#define PERDURE_DURABLE_DETAIL_COMMAND_RECORD_HPP

#include <perdure/bytes/crc32c.hpp>
#include <perdure/durable/detail/commands/command_archives.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/commands/common_forms.hpp>
#include <perdure/durable/detail/commands/later_attempt.hpp>
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/codec.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <new>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// A command as a record of the log. `Types` are durable_types: templates, so that who only includes them does not pay.

namespace perdure::detail {

/// The versions and features that a program reads in the records of one state.
struct record_reader {
    std::uint16_t version = 1;
    std::uint8_t apply = 1;
    bool keys = false;
    bool numbers = false;
};
struct record_refusal {
    errc code{};
    char const* reason = nullptr; ///< Null if the record is readable.
};

/// The one list of the headers that readers refuse, and that writers therefore hold back.
/// @param reader  null if the program lacks the record's state
inline record_refusal refusal_of(durable_record const& r, record_reader const* reader) noexcept
{
    if (!reader)
        return {errc::unsupported_version, "is for a state that this program does not have"};
    if (r.version > reader->version || r.apply > reader->apply)
        return {errc::unsupported_version, "is a command of a newer program"};
    if ((r.from && !reader->numbers) || (!r.key.text.empty() && !reader->keys))
        return {errc::cannot_decode,
                "came by async_execute_once, for which State::exactly_once has to be true"};
    return {};
}

/** Encodes a command into `record`. `ec` receives the error that its type threw.
 *
 *  @param header   has the fields about the client
 *  @param readers  see any_command::append_to
 */
template <class Types>
void encode_command(std::vector<std::byte>& record, Types const& types, any_command& command,
                    durable_record& header, command_forms const* readers, error_code& ec)
{
    ec = command.not_kept;
    if (ec)
        return;
    auto const& its = types_for(types, command);
    header.version = its.command_version;
    header.apply = its.apply_version;
    header.key = command.key;
    std::unique_ptr<command_forms> of_state;
    if (command.state) {
        header.state = command.state->first;
        if (readers) {
            auto forms = forms_named(*readers, readers->beside, command.state->first);
            if (!forms)
                return void(ec = errc::unsupported_version);
            of_state = std::make_unique<command_forms>(std::move(*forms));
            readers = of_state.get();
        }
    }
    if (readers) {
        header.version = (std::min)(header.version, readers->version);
        header.apply = readers->apply;
        record_reader const reader{readers->version, readers->apply, readers->keys,
                                   readers->numbers};
        if (refusal_of(header, &reader).reason)
            return void(ec = errc::unsupported_version);
    }
    bool encoded = false;
    translate_encode(
        [&] {
            assign_record_header(record, header);
            command.append_to(record, readers, header.version);
            encoded = true;
        },
        ec);
    if (!encoded && !ec)
        ec = errc::cannot_encode; // It threw a system_error without an error.
}

/// The same into a new record, which is empty after an error.
template <class Types>
std::vector<std::byte> encode_command(Types const& types, any_command& command,
                                      std::optional<client_command> const& from,
                                      std::uint32_t clients, command_forms const* readers,
                                      error_code& ec)
{
    std::vector<std::byte> record;
    durable_record header{.from = from, .clients = from ? clients : 0};
    encode_command(record, types, command, header, readers, ec);
    if (ec)
        record.clear();
    return record;
}

/// Sets any_command::is_spared if the command's key belongs to a later_attempt. `ec` receives
/// key_reused, or the error that the command's type threw.
/// @param its  the types of the command's state
template <class Types>
void spare_later_attempt(Types const& its, any_command& command, receiver_id to, error_code& ec)
{
    if (command.key.text.empty() || !its.compares_commands || command.is_spared ||
        command.not_kept || !later_attempt::has_key(command.key.text))
        return;
    std::uint32_t fingerprint = 0;
    translate_encode(
        [&] {
            if (its.fingerprint)
                return void(fingerprint = crc32c(as_bytes(its.fingerprint(command))));
            std::vector<std::byte> bytes;
            command.append_to(bytes, nullptr, its.command_version);
            auto const sorted = command.sorted(nullptr);
            fingerprint = crc32c(std::span(sorted ? *sorted : std::as_const(bytes)));
        },
        ec);
    if (ec)
        return;
    auto const v = later_attempt::judge(
        command.key.text, to, command.state ? command.state->first : std::string_view(), fingerprint);
    command.is_spared = v == later_attempt::verdict::spared;
    if (v == later_attempt::verdict::reused)
        ec = errc::key_reused;
}

/** Decodes the command of a record, which is null if it was malformed. `command` must be one of the
 *  state that the record names: see other_commands.
 *
 *  If this program cannot read it, `ec` is set, and `reason` continues "record 17 of the log". That
 *  text lasts until the command's archives decode again.
 */
template <class Types>
void decode_command(Types const& types, any_command& command, durable_record const* found,
                    char const*& reason, error_code& ec)
{
    auto const refuse = [&](errc why, char const* text) {
        ec = why;
        reason = text;
    };
    if (!found)
        return refuse(errc::cannot_decode, "was not written by a durable state");
    auto const& record = *found;
    auto const& its = types_for(types, command);
    record_reader const reader{its.command_version, its.apply_version, its.exactly_once,
                               its.exactly_once};
    bool const has_state =
        command.state ? record.state == command.state->first : record.state.empty();
    auto* const archives = command.archives;
    auto const refuse_as_newer = [&](errc why, std::string const& how) {
        refuse(why, (archives->refusal = "is a command of a newer program: " + how).c_str());
    };
    if (auto const r = refusal_of(record, has_state ? &reader : nullptr); r.reason) {
        if (!archives || !has_state || r.code != errc::unsupported_version)
            return refuse(r.code, r.reason);
        return refuse_as_newer(
            r.code, record.version > reader.version
                        ? newer_than_known(its.command->name(), record.version, reader.version)
                        : "its apply_version is " + std::to_string(record.apply) +
                              ", and this program has " + std::to_string(reader.apply));
    }
    if (archives) {
        archives->held = types.held.get();
        archives->refusal.clear();
    }
    bool decoded = false;
    try {
        decoded = command.decode(record.command, record.version);
    } catch (std::bad_alloc const&) {
        ec = make_error_code(boost::system::errc::not_enough_memory);
        reason = "could not be read for want of memory";
        return;
    } catch (...) { // As if it had said that they are none.
    }
    if (!decoded && archives && !archives->refusal.empty())
        refuse_as_newer(errc::cannot_decode, archives->refusal);
    else if (!decoded)
        refuse(errc::cannot_decode, "cannot be read as a command: has its type changed?");
}

/// The same from the record's bytes. `record` receives its fields.
template <class Types>
void decode_command(Types const& types, any_command& command, std::span<std::byte const> bytes,
                    durable_record& record, char const*& reason, error_code& ec)
{
    auto const found = decode_durable_record(bytes);
    if (found)
        record = *found;
    decode_command(types, command, found ? &record : nullptr, reason, ec);
}

/* Becomes each command that nobody waits for here: an object for each state. */
template <class Types>
class other_commands {
public:
    /// One for a record, or if this program does not have its state, any: that is then told from the record.
    any_command& operator()(Types const& types, std::span<std::byte const> record)
    {
        if (types.beside && !types.beside->empty())
            if (auto const r = decode_durable_record(record); r && !r->state.empty())
                if (auto const of = types.beside->find(std::string(r->state));
                    of != types.beside->end()) {
                    auto& c = beside_[of->first];
                    if (!c) {
                        c.reset(of->second.new_command());
                        c->state = &*of;
                    }
                    return *c;
                }
        if (!command_)
            command_.reset(types.new_command());
        return *command_;
    }

private:
    std::unique_ptr<any_command> command_;
    std::map<std::string, std::unique_ptr<any_command>> beside_;
};

} // namespace perdure::detail

#endif
