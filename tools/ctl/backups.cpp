// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "backups.hpp"

#include "../inspect/asked_time.hpp"
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/snapshot/s3.hpp>
#include <perdure/standby/detail/backup_manifest.hpp>
#include <perdure/standby/detail/backup_names.hpp>
#include <perdure/standby/restore_backup.hpp>
#include <perdure/wal/aes_gcm.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <charconv>
#include <fstream>
#include <iostream>
#include <map>
#include <memory>
#include <random>
#include <span>
#include <sstream>
#include <string_view>
#include <system_error>
#include <utility>

namespace ctl {
namespace {

using perdure::errc;
using perdure::error_code;
using perdure::stored_object;
using perdure::detail::backup_manifest;
using perdure::detail::snapshot_files::name_of;
using object_list = std::vector<stored_object>;
namespace names = perdure::detail::backup_names;
namespace errors = boost::system::errc;

void check(error_code const& ec, std::string const& thing, std::string const& remedy)
{
    if (ec)
        throw failure(exit_code::error, thing + ": " + ec.message() + "; " + remedy);
}

// -- places

constexpr std::string_view s3_scheme = "s3://";
constexpr char check_place[] = "check the name, your rights, and for S3 the AWS_... variables";

using s3_backend = perdure::object_backend<perdure::s3_client>;

s3_backend s3_at(std::string const& url, perdure::object_backend_options options)
{
    auto const place = url.substr(s3_scheme.size());
    auto const slash = (std::min)(place.find('/'), place.size());
    require(slash != 0, url + " names no bucket; write s3://bucket/prefix");
    auto client = perdure::s3_options_from_environment();
    client.bucket = place.substr(0, slash);
    client.on_failure = [](std::string_view line) { std::cerr << line << '\n'; };
    options.prefix = place.substr((std::min)(slash + 1, place.size()));
    return {perdure::s3_client(client), std::move(options)};
}

std::string with_slash(std::string const& url)
{
    return url.ends_with('/') ? url : url + '/';
}

/// The objects of a place, without taking its lock. There are none if it does not exist.
object_list look_at(std::string const& place)
{
    error_code ec;
    object_list objects;
    if (place.starts_with(s3_scheme)) {
        auto backend = s3_at(place, {.read_only = true});
        backend.open(ec);
        if (!ec)
            objects = backend.list(ec);
    } else {
        objects = perdure::directory_backend(perdure::posix_files<>(), place).list(ec);
    }
    if (ec != errors::no_such_file_or_directory)
        check(ec, place, check_place);
    return objects;
}

// -- backup

/// Whether a run of this command can have stored the object.
bool is_own(std::string const& name)
{
    return name == names::unfinished || name == backup_manifest::name_of(1) ||
           name.starts_with(names::series(1) + "snapshot-") ||
           name.starts_with(names::group_owner_prefix);
}

/// The objects of an interrupted backup may be replaced, and no others.
void require_free(std::string const& place, object_list const& objects)
{
    for (auto const& o : objects)
        if (!is_own(o.name) || !names::is_unfinished(objects))
            throw failure(exit_code::no, place + " is not empty, because it has " + o.name +
                                             "; give each backup a new place");
}

/// Fills a storage. A restore refuses it until the last step.
template <class Backend>
class backup_writer {
public:
    backup_writer(Backend backend, std::string place)
        : backend_(std::move(backend)), place_(std::move(place))
    {
    }

    std::string run(backup_source& source)
    {
        backend_.open(ec_);
        auto const left = ec_ ? object_list() : backend_.list(ec_);
        check(ec_, place_, check_place);
        require_free(place_, left);
        auto const list = source.begin();
        backup_manifest manifest;
        manifest.state = perdure::detail::manifest_format::decode(list.manifest, ec_);
        check(ec_, "the member's manifest", "use the perdure-ctl of its release");
        manifest.owner = names::group_owner(manifest.state.log);
        manifest.snapshots[stored_name(list.files.back())] = list.last + 1;

        std::string const mark(names::unfinished);
        if (left.empty())
            put(mark, perdure::as_bytes(mark));
        for (auto const& o : left)
            if (o.name != mark)
                remove(o.name);
        std::uint64_t bytes = 0;
        for (auto const& f : list.files) {
            copy(source, f);
            bytes += f.size;
        }
        bool const is_encrypted = verify(list.files.back());
        put(manifest.owner, perdure::as_bytes(manifest.owner));
        put(backup_manifest::name_of(1), manifest.encode());
        remove(mark);
        return place_ + " has group " + std::to_string(manifest.state.log.high) + " up to entry " +
               std::to_string(list.last) + ", in " + std::to_string(bytes) + " bytes" +
               (is_encrypted ? ", encrypted" : "");
    }

private:
    using file = backup_source::list::file;

    static std::string stored_name(file const& f)
    {
        return names::series(1) + name_of({f.id, f.is_pack});
    }
    void check_step() const { check(ec_, place_, "the backup is incomplete, so repeat it"); }

    void put(std::string const& name, std::span<std::byte const> bytes)
    {
        auto upload = backend_.create(name, ec_);
        if (!ec_)
            upload.append(std::span(&bytes, 1), ec_);
        if (!ec_)
            upload.commit(ec_);
        check_step();
    }
    void remove(std::string const& name)
    {
        backend_.remove(name, ec_);
        check_step();
    }

    void copy(backup_source& source, file const& f)
    {
        auto upload = backend_.create(stored_name(f), ec_);
        for (std::uint64_t offset = 0; !ec_ && offset < f.size;) {
            auto const piece = source.read(f, offset);
            std::span<std::byte const> const bytes(piece);
            offset += piece.size();
            if (piece.empty())
                ec_ = errc::truncated;
            else
                upload.append(std::span(&bytes, 1), ec_);
        }
        if (!ec_)
            upload.commit(ec_);
        check_step();
    }

    /// Reads the snapshot back, and compares its checksums. Returns whether it is encrypted.
    bool verify(file const& f)
    {
        auto snapshot = backend_.find(stored_name(f), ec_);
        check_step();
        auto const frame = perdure::detail::read_frame(snapshot, f.size, ec_);
        std::map<std::uint64_t, typename Backend::object> packs;
        auto const file_of = [&](perdure::snapshot_chunk const& c) {
            if (c.pack != 0 && !packs.contains(c.pack))
                packs.emplace(c.pack, backend_.find(stored_name({c.pack, true}), ec_));
            return c.pack == 0 ? &snapshot : &packs.at(c.pack);
        };
        perdure::detail::snapshot_files::verify_chunks(frame, file_of, ec_);
        check(ec_, "the copy of the snapshot",
              "check the member's disk and the storage, and repeat the backup");
        return perdure::snapshot_format::is_encrypted(frame.header.flags);
    }

    Backend backend_;
    std::string place_;
    error_code ec_;
};

// -- restore

/// A file has the 32 bytes, or 64 hexadecimal digits.
perdure::aes_gcm_encryption::key read_key(std::string const& path)
{
    std::ifstream in(path, std::ios::binary);
    std::string text(130, '\0');
    in.read(text.data(), static_cast<std::streamsize>(text.size()));
    text.resize(static_cast<std::size_t>(in.gcount()));
    perdure::aes_gcm_encryption::key key{};
    if (text.size() == key.size()) {
        std::ranges::copy(perdure::as_bytes(text), key.begin());
        return key;
    }
    text.erase(text.find_last_not_of(" \r\n") + 1);
    require(text.size() == 2 * key.size() &&
                text.find_first_not_of("0123456789abcdefABCDEF") == std::string::npos,
            path + " must be a readable file with a key of 32 bytes or 64 hexadecimal digits");
    for (std::size_t i = 0; i != key.size(); ++i)
        key[i] = static_cast<std::byte>(std::stoul(text.substr(2 * i, 2), nullptr, 16));
    return key;
}

perdure::restore_point point_of(arguments const& a)
{
    perdure::restore_point to;
    if (!a.time.empty()) {
        auto const time = inspect::read_asked_time(a.time);
        require(time.has_value(),
                "--time is '" + a.time + "', but must be a time such as 2026-12-22T15:04:05Z");
        to.unix_ms = time.value_or(inspect::asked_time()).unix_ms;
    }
    std::shared_ptr<perdure::aes_gcm_encryption> keys;
    std::istringstream list(a.log_keys);
    for (std::string item; std::getline(list, item, ',');) {
        auto const sign = item.find('=');
        std::uint32_t id = 0;
        auto const* const end = item.data() + (std::min)(sign, item.size());
        auto const [after, ec] = std::from_chars(item.data(), end, id);
        require(sign != std::string::npos && ec == std::errc() && after == end,
                "--log-keys has '" + item + "', but takes ID=FILE");
        if (auto const key = read_key(item.substr(sign + 1)); keys)
            keys->add(id, key);
        else
            keys = std::make_shared<perdure::aes_gcm_encryption>(id, key);
    }
    to.packing.encryption = keys;
    return to;
}

template <class Backend>
std::string restore_from(Backend backend, arguments const& a, perdure::restore_point const& to)
{
    std::random_device random;
    error_code ec;
    auto const done = perdure::restore_backup(backend, a.directory, to,
                                              (std::uint64_t{random()} << 32U) + random(), ec);
    for (auto const& name : done.damaged)
        std::cerr << name << " is damaged\n";
    for (auto const& name : done.unreadable)
        std::cerr << name << " cannot be read\n";
    if (ec == errors::file_exists)
        throw failure(exit_code::no, a.directory + " is not empty; name a new or empty directory");
    if (ec == errc::wrong_key)
        throw failure(exit_code::no, a.backup + " is encrypted; give its keys with --log-keys");
    if (ec == errc::no_snapshot)
        throw failure(exit_code::no,
                      a.backup + (a.time.empty() ? " has no complete state; use another backup"
                                                 : " has no state as of that time; give a later "
                                                   "one, or leave out --time"));
    check(ec, "restoring " + a.backup + " into " + a.directory,
          ec == errc::locked ? "stop the members that send to it, or restore from a copy"
                             : "repeat the command, or use another backup");
    return a.directory + " has the state up to entry " + std::to_string(done.records.last) +
           (done.unix_ms == 0 ? "" : ", sent at " + inspect::time_text(done.unix_ms)) +
           ". Give it to the member with the lowest id, and empty directories to the others";
}

} // namespace

std::string store_backup(arguments const& a, backup_source& source)
{
    bool const is_s3 = a.backup.starts_with(s3_scheme);
    auto const place = is_s3 ? with_slash(a.backup) : a.backup;
    auto const found = look_at(place);
    require_free(place, found);
    if (is_s3) // An interrupted backup has left its lock.
        return backup_writer(s3_at(place, {.take_over = !found.empty()}), place).run(source);
    return backup_writer(perdure::directory_backend(perdure::posix_files<>(), place), place)
        .run(source);
}

std::string restore(arguments const& a)
{
    auto const to = point_of(a);
    bool const is_s3 = a.backup.starts_with(s3_scheme);
    auto place = is_s3 ? with_slash(a.backup) : a.backup;
    auto objects = look_at(place);
    if (objects.empty() && place != a.backup) // A program's prefix need not end with a slash.
        objects = look_at(place = a.backup);
    if (names::is_unfinished(objects))
        throw failure(exit_code::no,
                      a.backup + " is a backup that has not finished; use another one");
    if (!names::is_of_group(objects))
        throw failure(exit_code::no, a.backup + " has no backup of a group; check the name. "
                                                "perdure-inspect restores a durable state");
    if (is_s3)
        return restore_from(s3_at(place, {.read_only = true}), a, to);
    return restore_from(perdure::directory_backend(perdure::posix_files<>(), place), a, to);
}

} // namespace ctl
