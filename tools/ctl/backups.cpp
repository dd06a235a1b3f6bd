// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "backups.hpp"

#include "../inspect/asked_time.hpp"
#include "../inspect/backup_end.hpp"
#include "../inspect/log_keys.hpp"
#include <perdure/backup/detail/backup_manifest.hpp>
#include <perdure/backup/detail/backup_names.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/sharded/backup.hpp>
#include <perdure/sharded/detail/backup_survey.hpp>
#include <perdure/sharded/detail/map_status.hpp>
#include <perdure/sharded/detail/restore_node.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/snapshot/s3.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/system/errc.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <span>
#include <sstream>
#include <stdexcept>
#include <string_view>
#include <system_error>
#include <unistd.h>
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
object_list look_at(std::string const& place, error_code& ec)
{
    object_list objects;
    if (place.starts_with(s3_scheme)) {
        auto backend = s3_at(place, {.read_only = true});
        backend.open(ec);
        if (!ec)
            objects = backend.list(ec);
    } else {
        perdure::directory_backend backend(perdure::posix_files<>(), place);
        objects = perdure::detail::list_unlocked(backend, ec);
    }
    if (ec == errors::no_such_file_or_directory)
        ec = {};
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
        // The member may need minutes. If the tool is stopped meanwhile, it must leave no lock in S3.
        auto const list = source.begin();
        backend_.open(ec_);
        if (ec_ == errc::locked)
            check(ec_, place_, "another backup uses it, or was interrupted; name a new place");
        auto const left = ec_ ? object_list() : backend_.list(ec_);
        check(ec_, place_, check_place);
        require_free(place_, left);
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
        auto const key = verify(list.files.back());
        put(manifest.owner, perdure::as_bytes(manifest.owner));
        put(backup_manifest::name_of(1), manifest.encode());
        remove(mark);
        return place_ + " has group " + std::to_string(manifest.state.log.high) + " up to entry " +
               std::to_string(list.last) + ", in " + std::to_string(bytes) + " bytes" +
               (key ? ", encrypted with key " + std::to_string(*key) : "");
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

    /// Reads the snapshot back, and compares its checksums. Returns its key, if it is encrypted.
    std::optional<std::uint32_t> verify(file const& f)
    {
        auto snapshot = backend_.find(stored_name(f), ec_);
        check_step();
        auto const frame = perdure::detail::read_frame(snapshot, f.size, ec_);
        std::map<std::uint64_t, typename Backend::object> packs;
        auto const file_of = [&](perdure::detail::snapshot_chunk const& c) {
            if (c.pack != 0 && !packs.contains(c.pack))
                packs.emplace(c.pack, backend_.find(stored_name({c.pack, true}), ec_));
            return c.pack == 0 ? &snapshot : &packs.at(c.pack);
        };
        perdure::detail::snapshot_files::verify_chunks(frame, file_of, ec_);
        check(ec_, "the copy of the snapshot",
              "check the member's disk and the storage, and repeat the backup");
        if (!perdure::detail::snapshot_format::is_encrypted(frame.header.flags))
            return std::nullopt;
        return frame.header.key_id;
    }

    Backend backend_;
    std::string place_;
    error_code ec_;
};

// -- restore

perdure::restore_point point_of(arguments const& a)
{
    perdure::restore_point to;
    if (!a.time.empty()) {
        auto const time = inspect::read_asked_time(a.time);
        require(time.has_value(),
                "--time is '" + a.time + "', but must be a time such as 2026-12-22T15:04:05Z");
        to.unix_ms = time.value_or(inspect::asked_time()).unix_ms;
    }
    to.last = a.position.value_or(to.last);
    to.must_reach_last = a.position.has_value();
    to.history = a.history;
    to.continues_backup = a.continues_backup;
    to.accepts_lag = a.accepts_lag;
    to.type = a.type;
    to.packing.encryption = inspect::read_log_keys(a.log_keys, require);
    return to;
}

std::string text_of(std::vector<perdure::restorable_range> const& ranges)
{
    std::string text;
    for (auto const& r : ranges) {
        text += (text.empty() ? "history " : "\nhistory ") + std::to_string(r.history) +
                ": positions " + std::to_string(r.first) + " to " + std::to_string(r.last);
        if (r.first_unix_ms != 0)
            text += ", times " + inspect::time_text(r.first_unix_ms) + " to " +
                    inspect::time_text(r.last_unix_ms);
    }
    return text;
}

std::string entry_text(perdure::position at, std::uint64_t unix_ms)
{
    return "entry " + std::to_string(at) +
           (unix_ms == 0 ? "" : ", sent at " + inspect::time_text(unix_ms));
}

/// A private directory that is removed with this object.
class scratch_directory {
public:
    scratch_directory()
    {
        if (::mkdtemp(path_.data()) == nullptr)
            check({errno, boost::system::system_category()}, path_, "set TMPDIR");
    }
    scratch_directory(scratch_directory const&) = delete;
    scratch_directory& operator=(scratch_directory const&) = delete;
    ~scratch_directory()
    {
        std::error_code ignored;
        std::filesystem::remove_all(path_, ignored);
    }
    std::string const& path() const noexcept { return path_; }

private:
    std::string path_ = (std::filesystem::temp_directory_path() / "perdure-verify-XXXXXX").string();
};

/// The commands that only read a backup.
template <class Backend>
class backup_reader {
public:
    backup_reader(Backend backend, arguments const& a, perdure::restore_point to)
        : backend_(std::move(backend)), arguments_(a), to_(std::move(to))
    {
    }

    /// For a shard, whose watermark says whether it has reached the wanted time.
    std::string verify_shard()
    {
        checks_end_ = false;
        return verify();
    }

    std::string run(bool is_group)
    {
        auto const& a = arguments_;
        if (a.command == "verify")
            return verify();
        if (a.command == "restore") {
            auto const done = restore(a.directory, to_);
            if (auto const loss = lost_end(done); !loss.empty())
                std::cerr << loss << '\n';
            return a.directory + " has " + state_text(done) +
                   (is_group ? ". Give it to the member with the lowest id, and empty directories "
                               "to the others"
                             : "");
        }
        auto const all = ranges();
        if (all.empty())
            throw failure(exit_code::no, a.backup + " has no complete state; use another backup");
        return text_of(all);
    }

private:
    std::vector<perdure::restorable_range> ranges()
    {
        error_code ec;
        auto all = perdure::list_backup(backend_, ec, to_.packing);
        check(ec, arguments_.backup, check_place);
        return all;
    }

    /// A one-off backup has no times, and only one history.
    std::string state_text(perdure::restored_backup const& done) const
    {
        bool const is_one_off = done.unix_ms == 0 && done.history == 1 && to_.history == 0;
        return "the state up to " + entry_text(done.records.last, done.unix_ms) +
               (is_one_off ? "" : ", of history " + std::to_string(done.history));
    }

    std::string lost_end(perdure::restored_backup const& done)
    {
        return inspect::lost_end(backend_, to_.packing, done, arguments_.backup);
    }

    /// Whether the running backup has given up this point, and all before it.
    bool has_expired(perdure::restore_point const& to)
    {
        return std::ranges::none_of(
            ranges(), [&](auto const& r) { return r.history == to.history && r.first <= to.last; });
    }

    /// Restores the wanted state, and then older ones until it has read all objects of its history.
    std::string verify()
    {
        std::string text;
        std::vector<perdure::restorable_range> own;
        for (auto to = to_; to.last != 0;) {
            perdure::restored_backup done;
            try {
                done = restore(scratch_directory().path(), to);
            } catch (failure const&) {
                if (text.empty() || !has_expired(to))
                    throw;
                break;
            }
            if (!done.damaged.empty() || !done.unreadable.empty())
                throw failure(exit_code::no, arguments_.backup + " gives " + state_text(done) +
                                                 ", but has damaged or unreadable objects; check "
                                                 "the storage and the keys, and take a snapshot");
            if (text.empty()) {
                if (auto const loss = lost_end(done); !loss.empty())
                    throw failure(exit_code::no, loss);
                text = arguments_.backup + " is sound, and gives " + state_text(done);
            }
            auto unread = (std::min)(done.records.first,
                                     (std::max<perdure::position>)(done.records.last, 1)) -
                          1;
            // One part may span several snapshots, and a restore reads only the newest of them.
            if (!done.snapshots.empty() && done.snapshots.front() > 2)
                unread = (std::max)(unread, done.snapshots.front() - 2);
            to = {.last = 0, .packing = to.packing, .history = done.history};
            own = ranges();
            std::erase_if(own, [&](auto const& r) { return r.history != done.history; });
            for (auto const& r : own) {
                if (r.follows_loss)
                    throw failure(exit_code::no, arguments_.backup +
                                                     " has lost objects, and restores only:\n" +
                                                     text_of(own));
                if (r.first <= unread)
                    to.last = (std::min)(unread, r.last);
            }
        }
        if (own.size() > 1)
            text += ". The state could not send some older records, so it restores only:\n" +
                    text_of(own);
        else if (!own.empty() && own.front().first != own.front().last)
            text +=
                ". It reaches back to " + entry_text(own.front().first, own.front().first_unix_ms);
        return text;
    }

    perdure::restored_backup restore(std::string const& directory, perdure::restore_point const& to)
    {
        auto const& a = arguments_;
        std::random_device random;
        error_code ec;
        auto done = perdure::restore_backup(backend_, directory, to,
                                            (std::uint64_t{random()} << 32U) + random(), ec);
        for (auto const& name : done.damaged)
            std::cerr << name << " is damaged\n";
        for (auto const& name : done.unreadable)
            std::cerr << name << " cannot be read\n";
        if (auto const why = perdure::detail::explanation_of(ec); ec == errors::file_exists)
            throw failure(exit_code::no, (why.empty() ? directory + " is not empty" : why) +
                                             "; name a new or empty directory");
        if (ec == errc::wrong_key)
            throw failure(exit_code::no, a.backup +
                                             " is encrypted; give its keys with --log-keys: " +
                                             perdure::detail::explanation_of(ec));
        if (ec == errc::wrong_type)
            throw failure(exit_code::no,
                          a.backup + " holds another type than '" + a.type + "'; check the name");
        if (ec == errc::acknowledged_data_lost)
            throw failure(exit_code::no, a.backup + ": " + perdure::detail::explanation_of(ec));
        if (ec == errc::no_snapshot) {
            auto const all = ranges();
            bool const has_others =
                std::ranges::any_of(all, [&](auto const& r) { return r.history != done.history; });
            throw failure(
                exit_code::no,
                a.backup +
                    (!a.time.empty() ? " has no state as of that time"
                     : a.position    ? " has no state at that position"
                                     : " has no complete state") +
                    (all.empty()
                         ? "; use another backup"
                         : " in history " + std::to_string(done.history) + "; choose from these" +
                               (has_others ? ", and name the history with --history" : "") + ":\n" +
                               text_of(all)));
        }
        check(ec, "restoring " + a.backup + " into " + directory,
              "repeat the command, or use another backup");
        if (done.lacks_journal)
            std::cerr << a.backup << " may lack the commands in its node's journal\n";
        if (done.next_is_undated)
            std::cerr << "the next entries have no exact time, and may be older than --time; use "
                         "--position to get them\n";
        if (done.first_late != 0)
            std::cerr << "entry " << done.first_late
                      << " is restored although its time is after --time, because a clock went "
                         "back; use --position to leave it out\n";
        if (checks_end_ && to.unix_ms != perdure::restore_point().unix_ms &&
            done.unix_ms < to.unix_ms &&
            inspect::ends_before(backend_, to.packing, done.history, done.records.last + 1))
            std::cerr << inspect::ends_before_time << '\n';
        return done;
    }

    Backend backend_;
    arguments const& arguments_;
    perdure::restore_point to_;
    bool checks_end_ = true;
};

// -- a cluster's backup

/// The options of the node that `restore` prepares, as far as they decide where shards go.
perdure::sharded_options node_options(arguments const& a, std::uint32_t shards)
{
    require(a.id != 0 && !a.nodes.empty(),
            a.backup + " has a cluster, so each first node restores its share; name it and all "
                       "first nodes, as in --node 2 --nodes 1,2,3");
    perdure::sharded_options o{.directory = a.directory, .self = a.id, .shards = shards};
    if (a.copies != 0)
        o.copies = a.copies;
    std::istringstream list(a.nodes);
    for (std::string entry; std::getline(list, entry, ',');) {
        std::istringstream fields(entry);
        std::string id, zone, weight;
        std::getline(std::getline(std::getline(fields, id, ':'), zone, ':'), weight);
        // Addresses do not affect the placement, but must differ.
        o.nodes.push_back({positive_number("an id in --nodes", id), "node" + id + ":1", zone,
                           weight.empty() ? 1 : weight_in("a weight in --nodes", weight)});
    }
    return o;
}

/// The same commands for the prefix of a sharded_backup. `Connect` is a shard_storage for it.
template <class Connect>
class cluster_reader {
public:
    cluster_reader(Connect connect, std::string place, arguments const& a,
                   perdure::restore_point to)
        : connect_(std::move(connect)), place_(std::move(place)), arguments_(a), to_(std::move(to))
    {
    }

    /// Nothing if the prefix has no cluster.
    std::optional<std::string> run()
    {
        auto const& a = arguments_;
        shards_ = count_shards();
        if (shards_ == 0)
            return std::nullopt;
        require(!a.position, "each shard has its own positions, so use --time for a cluster");
        if (a.command == "restore")
            return restore();
        survey_.read_shards(shards_, to_, [](std::uint32_t) { return true; });
        if (to_.history == 0 && !survey_.outdated().empty() && a.command == "verify")
            throw failure(exit_code::no, a.backup + " cannot restore the whole cluster: " +
                                             perdure::detail::outdated_text(survey_));
        return a.command == "verify" ? verify() : times();
    }

private:
    std::string name_of(std::uint32_t shard) const
    {
        return perdure::detail::backup_name(shard, shards_);
    }

    /// 0 if there are none.
    std::uint32_t count_shards() const
    {
        auto const counts = survey_.counts();
        require(arguments_.shards != 0 || counts.size() <= 1,
                arguments_.backup + " has clusters with different numbers of shards, so name one "
                                    "with --shards");
        auto const count = arguments_.shards != 0 ? arguments_.shards
                           : counts.empty()       ? perdure::sharded_options().shards
                                                  : *counts.begin();
        require(count <= perdure::detail::shards_max, "a cluster has at most 8192 shards");
        auto const shards = static_cast<std::uint32_t>(count);
        error_code unread; // The caller reports a prefix that cannot be read.
        bool const exists =
            counts.contains(shards) ||
            (!counts.empty() && arguments_.command == "restore") || // It explains the refusal.
            !look_at(place_ + perdure::detail::backup_name(0, shards), unread).empty();
        return exists ? shards : 0;
    }

    static std::string end_text(std::uint64_t complete_ms)
    {
        return complete_ms != 0 ? "All shards are complete up to " + inspect::time_text(complete_ms)
                                : "It does not say how far its shards have come, so compare their "
                                  "times; perdure 0.8 has written it, or it lacks cluster/";
    }

    std::string lag_text() const
    {
        std::string text;
        for (auto const n : survey_.lagging(to_.unix_ms))
            if (auto const& s = survey_.shards()[n]; s.end.last != 0)
                text += "\nshard " + std::to_string(n) +
                        (s.has_lost_end ? " has lost its newest objects" : " lags") +
                        ", and is complete up to " + inspect::time_text(s.reached_ms);
        return text;
    }

    std::string times() const
    {
        for (auto const& f : survey_.faults())
            check(f.cause, place_ + f.storage, check_place);
        std::string text;
        std::vector<std::uint32_t> empty;
        std::uint64_t first_ms = 0;
        for (std::uint32_t n = 0; n != shards_; ++n) {
            auto const& s = survey_.shards()[n];
            for (auto const& r : s.ranges)
                text += "shard " + std::to_string(n) + ", " + text_of({r}) + '\n';
            first_ms = (std::max)(first_ms, s.end.first_unix_ms);
            if (s.end.last == 0)
                empty.push_back(n);
        }
        if (!empty.empty())
            throw failure(exit_code::no, text + arguments_.backup +
                                             " has no complete state of shard " +
                                             perdure::detail::list_text(empty));
        return text + arguments_.backup + " has " + std::to_string(shards_) +
               " shards, without a gap from " + inspect::time_text(first_ms) + " on. " +
               end_text(survey_.complete_ms()) + lag_text();
    }

    /// It continues after a fault, so that one run names all shards that need attention.
    std::string verify()
    {
        std::string faults;
        auto code = exit_code::no;
        for (std::uint32_t n = 0; n != shards_; ++n) {
            auto own = arguments_;
            own.backup = place_ + name_of(n);
            try {
                if (error_code ec; look_at(own.backup, ec).empty() && !ec)
                    throw failure(exit_code::no, own.backup + " is missing");
                std::cerr << backup_reader(survey_.storage_of(n, shards_, to_.packing), own, to_)
                                 .verify_shard()
                          << '\n';
            } catch (failure const& f) {
                code = faults.empty() ? f.code : code;
                faults += '\n' + std::string(f.what());
            }
        }
        for (auto const& f : survey_.faults())
            faults += '\n' + place_ + f.storage + " cannot be read: " + f.cause.message();
        if (!to_.accepts_lag)
            faults += lag_text();
        if (!faults.empty())
            throw failure(code, arguments_.backup + " cannot restore the whole cluster:" + faults);
        return arguments_.backup + " is sound, and has " + std::to_string(shards_) + " shards. " +
               end_text((std::min)(survey_.complete_ms(), to_.unix_ms)) + lag_text();
    }

    std::string restore()
    try {
        boost::asio::io_context io;
        auto const done = perdure::restore_shards(
            io, node_options(arguments_, shards_), connect_, to_,
            [](std::uint32_t n, perdure::restored_backup const& shard) {
                for (auto const& name : shard.damaged)
                    std::cerr << "shard " << n << ": " << name << " is damaged\n";
                for (auto const& name : shard.unreadable)
                    std::cerr << "shard " << n << ": " << name << " cannot be read\n";
                std::cerr << "shard " << n << " is restored up to "
                          << entry_text(shard.records.last, shard.unix_ms) << '\n';
            });
        return arguments_.directory + " has the share of node " + std::to_string(arguments_.id) +
               ": " + std::to_string(done.share.size()) + " of " + std::to_string(shards_) +
               " shards. " + end_text(done.complete_unix_ms) +
               (done.lagging.empty()
                    ? ""
                    : ". Shard " + perdure::detail::list_text(done.lagging) + " may lack commands");
    } catch (std::invalid_argument const& e) {
        throw failure(exit_code::wrong_usage,
                      e.what() + std::string("; check --node, --nodes and --copies"));
    } catch (boost::system::system_error const& e) {
        auto const ec = e.code();
        bool const is_refusal = ec == errc::acknowledged_data_lost || ec == errc::no_snapshot ||
                                ec == errc::wrong_key || ec == errc::wrong_type ||
                                ec == errors::file_exists;
        throw failure(is_refusal ? exit_code::no : exit_code::error, e.what());
    }

    Connect connect_;
    std::string place_;
    arguments const& arguments_;
    perdure::restore_point to_;
    perdure::detail::shard_connector erased_ = perdure::detail::connector_of(connect_);
    /// While one client lives, the next ones reuse its connection and its credentials.
    std::unique_ptr<perdure::detail::backup_storage> first_client_ = erased_("");
    perdure::detail::backup_survey survey_{erased_};
    std::uint32_t shards_ = 0;
};

auto in_directory(std::string const& place)
{
    return [place](std::string const& name) {
        return perdure::directory_backend(perdure::posix_files<>(), place + name);
    };
}
auto in_s3(std::string const& place)
{
    return [place](std::string const& name) { return s3_at(place + name, {.read_only = true}); };
}

/// Nothing if there is no cluster's backup.
std::optional<std::string> read_cluster(arguments const& a, perdure::restore_point const& to)
{
    auto const place = with_slash(a.backup);
    if (!place.starts_with(s3_scheme))
        return cluster_reader(in_directory(place), place, a, to).run();
    auto text = cluster_reader(in_s3(place), place, a, to).run();
    // A program's prefix need not end with a slash, but a bucket's name does.
    if (!text && place != a.backup && a.backup.find('/', s3_scheme.size()) != a.backup.npos)
        text = cluster_reader(in_s3(a.backup), a.backup, a, to).run();
    return text;
}

/// Reads one shard as a group, with the commands that only its cluster's journals have. Nothing if
/// the place is no shard's.
std::optional<std::string> read_shard(std::string const& place, arguments const& a,
                                      perdure::restore_point const& to)
{
    using namespace perdure::detail;
    auto const at = place.rfind("shard-");
    if (at == place.npos)
        return std::nullopt;
    auto const prefix = place.substr(0, at);
    auto const numbers = numbers_in(place.substr(at));
    auto const shard = static_cast<std::uint32_t>(numbers[0]);
    auto const shards = static_cast<std::uint32_t>(numbers[1]);
    bool const is_s3 = place.starts_with(s3_scheme);
    if (place != prefix + backup_name(shard, shards) || shard >= shards || shards > shards_max ||
        (is_s3 && prefix.find('/', s3_scheme.size()) == prefix.npos))
        return std::nullopt;
    auto const connect = is_s3 ? connector_of(in_s3(prefix)) : connector_of(in_directory(prefix));
    backup_survey survey(connect);
    // Only a lag shows that a whole journal is missing, and only the other shards show a lag.
    auto const is_wanted = [shard](std::uint32_t n) { return n == shard; };
    bool const wants_end = a.command != "times" && !a.position;
    if (wants_end && survey.counts().contains(shards))
        survey.read_shards(shards, to, is_wanted);
    else
        survey.read_journals(is_wanted);
    std::string flaws;
    for (auto const& f : survey.faults()) {
        if (f.is_outage)
            check(f.cause, prefix + f.storage, check_place);
        if (!f.storage.starts_with("shard-"))
            flaws += '\n' + prefix + f.storage + " cannot be read: " + f.cause.message();
    }
    if (std::ranges::contains(survey.lagging(to.unix_ms), shard))
        flaws += "\nit lags, and is complete up to " +
                 inspect::time_text(survey.shards()[shard].reached_ms);
    if (!flaws.empty() && wants_end && !to.accepts_lag)
        throw failure(exit_code::no,
                      a.backup +
                          " may lack commands; to take what it has, pass --accept-lag:" + flaws);
    if (!flaws.empty())
        std::cerr << a.backup << " may lack commands:" << flaws << '\n';
    return backup_reader(survey.storage_of(shard, shards, to.packing), a, to).run(true);
}

} // namespace

std::string store_backup(arguments const& a, backup_source& source)
{
    bool const is_s3 = a.backup.starts_with(s3_scheme);
    auto const place = is_s3 ? with_slash(a.backup) : a.backup;
    error_code ec;
    auto const found = look_at(place, ec);
    check(ec, place, check_place);
    require_free(place, found);
    if (is_s3) // An interrupted backup has left its lock.
        return backup_writer(s3_at(place, {.take_over = !found.empty()}), place).run(source);
    return backup_writer(perdure::directory_backend(perdure::posix_files<>(), place), place)
        .run(source);
}

std::string read_backup(arguments const& a)
{
    auto const to = point_of(a);
    bool const is_s3 = a.backup.starts_with(s3_scheme);
    auto place = is_s3 ? with_slash(a.backup) : a.backup;
    error_code ec;
    auto objects = look_at(place, ec);
    if (!ec && objects.empty() &&
        place != a.backup) // A program's prefix need not end with a slash.
        objects = look_at(place = a.backup, ec);
    auto const histories = names::by_history(objects);
    bool const has_owner =
        !objects.empty() && names::any_starts_with(histories.rbegin()->second, "owner-");
    // S3 denies a missing object to clients that may not list.
    if (!has_owner && (!ec || ec == errors::permission_denied))
        if (auto text = read_cluster(a, to))
            return std::move(*text);
    check(ec, place, check_place);
    if (names::is_unfinished(objects))
        throw failure(exit_code::no,
                      a.backup + " is a backup that has not finished; use another one");
    if (!has_owner)
        throw failure(exit_code::no,
                      a.backup +
                          " has no backup of a group or a durable state, nor of a cluster; "
                          "check the name. A cluster's backup from perdure 0.8 may need --shards");
    bool const is_group = names::is_of_group(histories.rbegin()->second); // It may be a shard.
    require(a.id == 0 && a.nodes.empty() && a.copies == 0 && a.shards == 0 &&
                (is_group || !a.accepts_lag),
            a.backup + " has no cluster, so it takes none of --node, --nodes, --copies, --shards "
                       "and --accept-lag");
    if (auto text = is_group ? read_shard(with_slash(a.backup), a, to) : std::nullopt)
        return std::move(*text);
    if (is_s3)
        return backup_reader(s3_at(place, {.read_only = true}), a, to).run(is_group);
    return backup_reader(perdure::directory_backend(perdure::posix_files<>(), place), a, to)
        .run(is_group);
}

} // namespace ctl
