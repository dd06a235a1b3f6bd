// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_ARCHIVE_COMMAND_CODEC_HPP
#define PERDURE_DURABLE_ARCHIVE_COMMAND_CODEC_HPP

#include <perdure/durable/detail/commands/byte_command.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/commands/versions.hpp>
#include <perdure/error.hpp>
#include <perdure/fwd.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/codec.hpp>

#include <boost/system/system_error.hpp>

#include <cstddef>
#include <cstdint>
#include <exception>
#include <optional>
#include <span>
#include <vector>

namespace perdure {

/** The default command codec: the portable archive, for whatever Boost.Serialization can serialize.
 *
 *  Encoding throws what the command's `serialize` throws; then nothing is logged, and the command completes with
 *  errc::cannot_encode, or the code of a boost::system::system_error.
 */
template <class Command>
struct archive_command_codec {
    /// The bytes of a command's record. Throws what its `serialize` throws.
    static std::vector<std::byte> encode(Command const& command)
    {
        memory_sink sink;
        portable_codec{}.encode(command, sink);
        return sink.release();
    }

    /** The bytes for programs that may be older than this one: see command_forms.
     *
     *  Throws errc::unsupported_version if they have no such command, or lack a field that it has filled: see unsaved.
     */
    static std::vector<std::byte> encode(Command const& command,
                                         detail::command_forms const& readers)
    {
        std::vector<std::byte> bytes;
        auto const refuse = [](char const* why) {
            throw boost::system::system_error(make_error_code(errc::unsupported_version), why);
        };
        auto write = [&]<class T>(T const& value) {
            if constexpr (detail::is_variant<T>)
                if (detail::version_of<T>() == readers.version && value.index() >= readers.alternatives)
                    refuse("a member of the group does not know this command");
            if constexpr (requires { highest_alternative_in(value); }) // It carries other commands.
                if (highest_alternative_in(value) >= readers.alternatives)
                    refuse("a member of the group does not know this message");
            auto const encoded = [&readers](T const& v, detail::member_watch* members) {
                memory_sink sink;
                context_of(sink) = {members, &readers.classes};
                portable_codec{}.encode(v, sink);
                return sink.release();
            };
            detail::member_watch members;
            bytes = encoded(value, &members);
            bool const has_doubts = members.has_doubts();
            if (has_doubts)
                members.begin_copy();
            bool is_readable = false;
            // A type may write its newest fields whatever version it is asked for: nobody could read that.
            try {
                T read{};
                memory_source source(bytes);
                portable_codec{}.decode(source, read);
                is_readable = encoded(read, has_doubts ? &members : nullptr).size() == bytes.size();
            } catch (std::exception const&) { // As if it had come to something else.
            }
            if (!is_readable)
                refuse("its type does not write the version that a member of the group reads");
            if (has_doubts)
                members.end_copy();
            members.refuse_forgotten();
        };
        detail::write_version(command, readers.version, write);
        return bytes;
    }

    /// What encode writes; see has_previous_version.
    static constexpr std::uint16_t version() noexcept { return detail::version_of<Command>(); }

    /// Reads the bytes of this or an older version and takes them up to Command.
    static std::optional<Command> decode(std::span<std::byte const> bytes,
                                         std::uint16_t written = version())
    {
        try {
            if constexpr (detail::byte_command<Command>) {
                std::optional<Command> read;
                if (written == version())
                    detail::read_byte_command(bytes, read);
                return read;
            } else {
                auto read = [bytes](auto& value) {
                    memory_source source(bytes);
                    portable_codec{}.decode(source, value);
                };
                return detail::read_version<Command>(written, read);
            }
        } catch (std::exception const&) {
            return std::nullopt;
        }
    }
};

} // namespace perdure

#endif
