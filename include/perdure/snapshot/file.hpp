// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_FILE_HPP
#define PERDURE_SNAPSHOT_FILE_HPP

#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/detail/store/partition_source.hpp>
#include <perdure/snapshot/detail/store/reader.hpp>
#include <perdure/snapshot/detail/store/replaced_file.hpp>
#include <perdure/snapshot/detail/store/unreadable.hpp>
#include <perdure/snapshot/detail/store/writer.hpp>
#include <perdure/snapshot/options.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/temporary_file.hpp>
#include <perdure/world/files.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/system/system_error.hpp>

#include <optional>
#include <string>
#include <utility>

namespace perdure {

namespace detail {

template <class Files>
inline constexpr bool are_posix_files = false;
template <class Calls>
inline constexpr bool are_posix_files<posix_files<Calls>> = true;

// An upload that replaces one file: a temporary beside it, sync, rename, sync of the directory.
template <world_file_operations Files>
class replacing_upload {
public:
    replacing_upload(Files files, std::string path, error_code& ec) : path_(std::move(path))
    {
        if constexpr (are_posix_files<Files>) {
            replaced_.emplace(path_, ec);
            if (ec)
                return;
            path_ = replaced_->path();
            if (auto successor = replaced_->make_successor(ec); !ec) {
                file_ = {std::move(files), std::move(successor), ec};
                replaced_->take_over_rights();
            }
        } else {
            auto const name = [&](int n) { return path_ + ".tmp-" + std::to_string(n); };
            file_ = {std::move(files), name, ec};
        }
    }

    void append(std::span<std::span<std::byte const> const> parts, error_code& ec)
    {
        file_.append(parts, ec);
    }

    void commit(error_code& ec)
    {
        file_.finish(ec);
        if (ec)
            return;
        auto const slash = path_.rfind('/');
        file_.publish(slash == std::string::npos ? "."
                      : slash == 0               ? "/"
                                                 : path_.substr(0, slash),
                      path_, rename_mode::replace, ec);
    }

private:
    std::string path_;
    std::optional<replaced_file> replaced_;
    temporary_file<Files> file_;
};

} // namespace detail

/** Saves a value to one file, atomically and durably.
 *
 *  When it returns without an error, the file holds the new value, also after a power cut. Otherwise it holds
 *  the old value, complete, or does not exist as before; only if making the new name durable failed may it be either.
 *  Blocks. Two processes that save the same path at once both succeed, and one value stays.
 *
 *  What stands at the path keeps its mode, and its owner as far as the process may give files away. A symbolic link stays,
 *  and what it leads to is replaced.
 *
 *  @par Errors  errc::cannot_encode: the type threw. errc::too_large: objects lie deeper than archive_limits::depth_max.
 *               is_a_directory, operation_not_supported: no regular file stands there, but a directory, device, pipe or socket.
 *               Else what the system reported.
 */
template <class T, class Codec = portable_codec, world_file_operations Files = posix_files<>>
    requires snapshot_codec<Codec, T>
void save(std::string const& path, T const& value, error_code& ec,
          snapshot_options const& options = {}, Codec const& codec = {}, Files files = {})
{
    check(options);
    if (!options.written_versions.empty()) // No trial would notice a dropped field.
        detail::throw_bad_value("snapshot_options::written_versions", "set", "empty, or use a snapshot_store");
    detail::snapshot_header h;
    h.type = options.type;
    h.schema_version = options.schema_version;
    h.log_id = options.log_id;
    h.codec = codec.id();
    h.codec_version = codec.version();
    h.creator = "perdure";
    ec = {};
    if (options.encrypts.value_or(false))
        detail::chunk_cipher::prepare(h, *options.keys, {}, ec);
    if (ec)
        return;
    detail::replacing_upload<Files> upload(std::move(files), path, ec);
    if (ec)
        return;
    detail::snapshot_writer<detail::replacing_upload<Files>> writer(std::move(upload), std::move(h),
                                                            options.compression, options.keys.get());
    error_code written;
    detail::translate_encode(
        [&] {
            detail::chunk_sink sink([&](detail::chunk_buffer b) {
                if (!written)
                    writer.append(b.bytes(), written);
                return b;
            });
            codec.encode(value, sink);
            sink.finish();
        },
        ec);
    if (!ec)
        ec = written;
    if (!ec)
        writer.commit(ec);
}

/// The same; throws boost::system::system_error.
template <class T>
void save(std::string const& path, T const& value, snapshot_options const& options = {})
{
    error_code ec;
    save(path, value, ec, options);
    if (ec)
        throw boost::system::system_error(
            ec, "perdure::save(\"" + path + "\")" +
                    (ec == boost::system::errc::operation_not_supported
                         ? ": only a regular file can be replaced, and this is none"
                         : ""));
}

/** Loads a value that save wrote. Each chunk is verified before the type sees it, for a large file by a second thread.
 *
 *  @par Errors  condition::corruption: the file is not what was saved. errc::wrong_type: of another type or codec.
 *               errc::wrong_log: of another log. errc::wrong_key: `options.keys` lacks its key.
 *               errc::unsupported_version: written by a newer program. no_such_file_or_directory. Else
 *               what the system reported. The result is then a default-constructed value. If this program cannot read an
 *               intact file, the error's what() has the reason.
 */
template <class T, class Codec = portable_codec, world_file_operations Files = posix_files<>>
    requires snapshot_codec<Codec, T> && std::default_initializable<T>
[[nodiscard]] T load(std::string const& path, error_code& ec, snapshot_options const& options = {},
                     Codec const& codec = {}, Files files = {})
{
    check(options);
    auto file = files.open(path, open_mode::read, ec);
    if (ec)
        return T();
    auto known = options.decompressors;
    if (options.compression.decompress != nullptr)
        known.push_back(options.compression);
    std::uint64_t const size = file.size(ec);
    auto const frame = ec ? detail::snapshot_frame() : detail::read_frame(file, size, ec);
    detail::no_packs packs;
    detail::chunk_reader chunks(file, frame, known, packs, options.keys.get());
    if (!ec)
        chunks.lacks_keys() ? chunks.verify_without_keys(ec) : chunks.authenticate(ec);
    if (ec)
        return T();
    auto const explain = [&](std::string const& reason) {
        ec = detail::explained(ec, detail::unreadable(path, reason));
    };
    auto const& h = frame.header;
    if (!detail::same_type(options, h) || h.codec != codec.id() || frame.footer.partitions != 1)
        ec = errc::wrong_type;
    else if (!detail::same_log(options, h))
        ec = errc::wrong_log;
    else if (!codec.reads(h.codec_version))
        ec = errc::unsupported_version;
    if (ec) {
        error_code damage;
        chunks.verify(damage);
        if (damage)
            ec = damage;
        else
            explain(frame.footer.partitions != 1 ? detail::partitions_reason : detail::header_reason(options, h));
        return T();
    }
    detail::partition_source source(chunks, frame, 0);
    if constexpr (std::is_same_v<Files, posix_files<>>) // Others may be simulated.
        source.read_ahead();
    // With a single return, compilers do not move the value, so pointers to its members stay valid.
    auto const decoded = [&]() -> T {
        T fresh{};
        codec.decode(source, fresh);
        if (source.verify_rest()) // The type has caught the error, or has not read that far.
            throw boost::system::system_error(source.read_error());
        return fresh;
    };
    try {
        return decoded();
    } catch (...) {
        detail::translate_decode([] { throw; }, ec);
        if (source.verify_rest())
            ec = source.read_error();
        else
            explain(detail::with_place(detail::thrown_reason(), source.where()));
    }
    return T();
}

/// The same; throws boost::system::system_error.
template <class T>
[[nodiscard]] T load(std::string const& path, snapshot_options const& options = {})
{
    error_code ec;
    T value = load<T>(path, ec, options);
    if (ec)
        throw boost::system::system_error(ec, "perdure::load(\"" + path + "\")");
    return value;
}

} // namespace perdure

#endif
