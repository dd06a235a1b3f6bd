// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_PROTOBUF_PIECES_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_PROTOBUF_PIECES_HPP

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/message.h>
#include <google/protobuf/wire_format_lite.h>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Cuts the wire format of a message into small messages of the same type. All of them parse exactly
 * if the whole does, so checking a large state needs no second one.
 *
 * Any run of whole fields is a message. A run from an inner message gets the tags of the outer ones
 * around it, so it keeps its depth. Long `bytes` are left out, because they are always valid. The
 * lite runtime has no descriptors, so there only the outermost message is cut.
 */
template <class Message, class Accept>
class protobuf_pieces {
public:
    static constexpr std::size_t piece_bytes = 1 << 16;

    explicit protobuf_pieces(Accept accept) : accept_(std::move(accept)) {}

    /// Returns whether `accept(std::string_view)` is true for all pieces.
    /// @param bytes  fewer than 2 GiB
    bool all_of(std::string_view bytes)
    {
        if constexpr (has_descriptors)
            if (bytes.size() > piece_bytes)
                return cut(bytes, Message::GetDescriptor());
        return bytes.size() > piece_bytes ? cut(bytes, nullptr) : accept_(bytes);
    }

private:
    using wire = google::protobuf::internal::WireFormatLite;
    static constexpr bool has_descriptors = std::derived_from<Message, google::protobuf::Message>;

    bool cut(std::string_view fields, [[maybe_unused]] google::protobuf::Descriptor const* type)
    {
        google::protobuf::io::CodedInputStream in(
            reinterpret_cast<std::uint8_t const*>(fields.data()), static_cast<int>(fields.size()));
        std::size_t given = 0;
        auto const give_until = [&](std::size_t end) {
            auto const begin = std::exchange(given, end);
            return give(fields.substr(begin, end - begin));
        };
        while (true) {
            auto const begin = static_cast<std::size_t>(in.CurrentPosition());
            if (begin - given >= piece_bytes && !give_until(begin))
                return false;
            auto const tag = in.ReadTag();
            std::uint32_t size = 0;
            bool const is_field = wire::GetTagWireType(tag) == wire::WIRETYPE_LENGTH_DELIMITED
                                      ? in.ReadVarint32(&size) && in.Skip(static_cast<int>(size))
                                      : tag != 0 && wire::SkipField(&in, tag);
            if (!is_field)
                return give_until(fields.size());
            if constexpr (has_descriptors) {
                auto const* const field =
                    size > piece_bytes ? type->FindFieldByNumber(wire::GetTagFieldNumber(tag))
                                       : nullptr;
                if (!field || (field->type() != google::protobuf::FieldDescriptor::TYPE_MESSAGE &&
                               field->type() != google::protobuf::FieldDescriptor::TYPE_BYTES))
                    continue;
                if (!give_until(
                        begin)) // Even an empty run, which ends a recursion that is too deep.
                    return false;
                given = static_cast<std::size_t>(in.CurrentPosition());
                outer_tags_.push_back(tag);
                auto const* const inner = field->message_type();
                if (inner && !cut(fields.substr(given - size, size), inner))
                    return false;
                outer_tags_.pop_back();
            }
        }
    }

    bool give(std::string_view run)
    {
        if (outer_tags_.empty())
            return accept_(run);
        std::string piece;
        for (auto tag = outer_tags_.rbegin(); tag != outer_tags_.rend(); ++tag)
            piece.insert(0, varint(*tag) + varint(piece.size() + run.size()));
        return accept_(std::string_view(piece.append(run)));
    }

    static std::string varint(std::size_t n)
    {
        std::string bytes;
        for (; n >= 0x80; n >>= 7)
            bytes.push_back(static_cast<char>(n | 0x80));
        bytes.push_back(static_cast<char>(n));
        return bytes;
    }

    Accept accept_;
    std::vector<std::uint32_t> outer_tags_;
};

/// See protobuf_pieces::all_of.
template <class Message, class Accept>
bool all_protobuf_pieces(std::string_view bytes, Accept accept)
{
    return protobuf_pieces<Message, Accept>(std::move(accept)).all_of(bytes);
}

} // namespace perdure::detail

#endif
