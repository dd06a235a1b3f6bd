// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_DIRECTORY_HPP
#define PERDURE_DURABLE_DETAIL_STATE_DIRECTORY_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/durable/detail/command_alternatives.hpp>
#include <perdure/durable/detail/manifest.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/system/errc.hpp>

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The files of a state. Functions that take `Files` block, so they run in file jobs.
 *
 *     manifest     the identity of the data
 *     commands     a copy of the manifest's list of commands, which perdure 0.2 and 0.3 check
 *     log/         the log. Its lock is the lock of the whole directory
 *     snapshots/
 */
class state_directory {
public:
    /// The files in the root that every copy and every backup carries.
    static constexpr std::string_view manifest_name = "manifest";
    static constexpr std::string_view commands_name = "commands";

    explicit state_directory(std::string root) : root_(std::move(root)) {}

    std::string const& root() const noexcept { return root_; }
    std::string log() const { return root_ + "/log"; }
    std::string snapshots() const { return root_ + "/snapshots"; }
    std::string path(std::string_view name) const { return root_ + '/' + std::string(name); }

    /// The stored identity of a directory.
    struct identity {
        /// Nothing if a released version wrote the directory, or if the file is damaged. It is
        /// stale if it names another log than the directory has.
        std::optional<detail::manifest> manifest;
        std::vector<listed_command> commands;
        bool has_commands_file = false;
    };

    /// @par Errors  those of reading, and unsupported_version.
    template <class Files>
    identity read_identity(Files& files, error_code& ec) const
    {
        identity found;
        if (auto const bytes = read(files, manifest_name, ec)) {
            error_code damaged;
            found.manifest = manifest_format::decode(*bytes, damaged);
            if (damaged)
                found.manifest.reset();
            if (damaged == errc::unsupported_version)
                ec = damaged;
        }
        if (ec)
            return {};
        // A released version updates only this file.
        auto const text = read(files, commands_name, ec);
        found.has_commands_file = text.has_value();
        if (text)
            found.commands = commands_in(as_text(*text));
        else if (found.manifest)
            found.commands = found.manifest->commands;
        if (found.manifest)
            found.manifest->commands = found.commands;
        return found;
    }

    /// After a crash, each file is the old one or the new one. `with_commands` may be false if the
    /// file `commands` is up to date.
    template <class Files>
    void write_manifest(Files& files, manifest const& m, bool with_commands, error_code& ec) const
    {
        ec = {};
        if (with_commands && !m.commands.empty())
            write_small_file(files, root_, std::string(commands_name),
                             as_bytes(text_of_commands(m.commands)), ec);
        if (!ec)
            write_small_file(files, root_, std::string(manifest_name), manifest_format::encode(m),
                             ec);
    }

private:
    /// Returns nothing if there is no such file.
    template <class Files>
    std::optional<std::vector<std::byte>> read(Files& files, std::string_view name,
                                               error_code& ec) const
    {
        auto bytes = read_small_file(files, path(name), ec);
        if (!ec)
            return bytes;
        if (ec == boost::system::errc::no_such_file_or_directory)
            ec = {};
        return std::nullopt;
    }

    std::string root_;
};

} // namespace perdure::detail

#endif
