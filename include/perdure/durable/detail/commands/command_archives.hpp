// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_ARCHIVES_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_ARCHIVES_HPP

#include <perdure/error.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/store/unreadable.hpp>
#include <perdure/snapshot/portable_iarchive.hpp>
#include <perdure/snapshot/portable_oarchive.hpp>

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <utility>

namespace perdure::detail {

/* Does the work of portable_codec with archives that it keeps from one command to the next. Making
 * an archive allocates in Boost.Serialization, and costs as much as reading a short command.
 *
 * An archive that has met an exception, a pointer or a helper is destroyed at once. So nothing of
 * one command lasts into the next.
 */
class command_archives {
public:
    shape_watch* watch = nullptr; ///< The next decode() takes it.

    /// @param is_command  false for a result, which may have fields that this program lacks
    template <class T>
    void encode(T const& value, byte_sink& sink, bool is_command = true)
    {
        auto ar = borrow(out_, sink);
        ar->holds_command_ = is_command;
        *ar << value;
        ar->flush();
        if (ar->detach())
            out_ = std::move(ar);
    }

    /// @param original  see source_context
    template <class T>
    void decode(std::span<std::byte const> bytes, T& value, member_watch* original = nullptr)
    try {
        memory_source source(bytes);
        shape_watch_of(source) = std::exchange(watch, nullptr);
        context_of(source).original = original;
        auto ar = borrow(in_, source);
        report_versions(*ar, held);
        *ar >> value;
        if (ar->remaining() != 0)
            throw_archive_error(errc::malformed, "bytes are left over after the value");
        was_canonical = ar->is_canonical_;
        if (ar->detach())
            in_ = std::move(ar);
    } catch (boost::system::system_error const& e) {
        if (e.code() == errc::unsupported_version)
            refusal = thrown_reason();
        throw;
    }

    held_versions* held = nullptr; ///< It hears of the versions that decode() reads.
    bool was_canonical = false;    ///< This program would write the bytes of the last decode().
    std::string refusal;           ///< For people: decode() sets it if a command is too new.

private:
    template <class Archive, class Bytes>
    static std::unique_ptr<Archive> borrow(std::unique_ptr<Archive>& kept, Bytes& bytes)
    {
        if (kept) {
            kept->attach(bytes);
        } else {
            kept = std::make_unique<Archive>(bytes);
            kept->holds_command_ = true;
        }
        return std::move(kept);
    }

    std::unique_ptr<portable_oarchive> out_;
    std::unique_ptr<portable_iarchive> in_;
};

} // namespace perdure::detail

#endif
