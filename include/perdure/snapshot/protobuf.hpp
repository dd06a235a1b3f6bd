// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_PROTOBUF_HPP
#define PERDURE_SNAPSHOT_PROTOBUF_HPP

// Needs Protocol Buffers: link perdure::snapshot_protobuf.

#include <perdure/error.hpp>
#include <perdure/snapshot/detail/archive/archive_types.hpp>
#include <perdure/snapshot/detail/archive/has_serialize.hpp>
#include <perdure/snapshot/detail/archive/protobuf_fields.hpp>
#include <perdure/snapshot/detail/archive/protobuf_pieces.hpp>
#include <perdure/snapshot/own_bytes.hpp>
#include <perdure/snapshot/portable_oarchive.hpp>

#include <climits>
#include <concepts>
#include <cstddef>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/message_lite.h>
#include <memory>
#include <string>
#include <string_view>

namespace perdure {

namespace detail {

/// A generated message. One for which the program has written a `serialize` keeps that,
/// so its stored data stays readable.
template <class T>
concept protobuf_message = std::derived_from<T, google::protobuf::MessageLite> &&
                           !serialize_probe::function<portable_oarchive, T>;

} // namespace detail

/** Makes every Protocol Buffers message a command, a member of a state, a result or a workflow's
 *  value. Equal messages have equal bytes, even with a `map`.
 *
 *  @par Upgrades  A command that sets a field or an enum value which this program or a member of its
 *                 group lacks is refused with errc::unsupported_version. Other values keep their
 *                 unknown fields. perdure cannot check the contents of an `Any`, or messages of the
 *                 lite runtime.
 *  @par Limits    protobuf's own: a message has less than 2 GiB, and is nested at most 100 deep. A
 *                 proto3 `string` is valid UTF-8. Saving holds the whole wire format in memory,
 *                 and parses it once to check this, about 64 KiB at a time.
 *  @par Thread safety  Distinct messages: safe. One message: safe for `save`.
 */
template <detail::protobuf_message Message>
struct own_bytes<Message> : detail::protobuf_fields::schema_of<Message> {
    /// The message's wire format. Required fields may be missing, as they are in a new state.
    /// Throws errc::too_large, or errc::malformed if load() would refuse the bytes.
    static std::string save(Message const& message)
    {
        std::size_t const size = message.ByteSizeLong();
        if (size > INT_MAX)
            detail::throw_archive_error(errc::too_large,
                                        "a protobuf message must have less than 2 GiB");
        std::string bytes(size, '\0');
        {
            google::protobuf::io::ArrayOutputStream array(bytes.data(), static_cast<int>(size));
            google::protobuf::io::CodedOutputStream out(&array);
            out.SetSerializationDeterministic(true);
            message.SerializeWithCachedSizes(&out);
        }
        // protobuf enforces these limits only when it parses, which is too late for a snapshot.
        std::unique_ptr<google::protobuf::MessageLite> const copy(message.New());
        auto const parses = [&copy](std::string_view piece) {
            return copy->ParsePartialFromArray(piece.data(), static_cast<int>(piece.size()));
        };
        if (!detail::all_protobuf_pieces<Message>(bytes, parses))
            detail::throw_archive_error(errc::malformed,
                                        "a protobuf message must have valid UTF-8 in its strings, "
                                        "and be nested at most 100 deep");
        return bytes;
    }

    /// Replaces the message. Throws errc::malformed.
    static void load(std::string_view bytes, Message& message)
    {
        if (bytes.size() > INT_MAX ||
            !message.ParsePartialFromArray(bytes.data(), static_cast<int>(bytes.size())))
            detail::throw_archive_error(errc::malformed,
                                        "the bytes are no protobuf message of this type");
    }
};

} // namespace perdure

#endif
