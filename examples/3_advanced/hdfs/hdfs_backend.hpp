// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef HDFS_BACKEND_HPP
#define HDFS_BACKEND_HPP

#include "webhdfs.hpp"
#include <perdure/snapshot/backend.hpp>

#include <algorithm>
#include <charconv>
#include <memory>
#include <utility>

namespace hdfs {

inline std::string const temporary = ".tmp-", aside = ".corrupt";

/// A directory that one owner has at a time.
class held_directory {
public:
    held_directory(hdfs::server where, std::string root, bool over)
        : server(std::move(where)), directory(std::move(root)), take_over(over)
    {
    }
    held_directory(held_directory const&) = delete;
    held_directory& operator=(held_directory const&) = delete;
    ~held_directory()
    {
        error_code ignored;
        if (owner != 0)
            server.move(held(owner), directory + "/free-" + std::to_string(owner), ignored);
    }

    std::string held(std::uint64_t n) const { return directory + "/held-" + std::to_string(n); }
    std::string path() const { return held(owner); }
    std::string path(std::string const& name) const { return path() + '/' + name; }
    /// Differs from the leftovers of earlier owners.
    std::string new_temporary()
    {
        return path(temporary + std::to_string(owner) + '-' + std::to_string(++temporaries));
    }

    struct place {
        std::uint64_t number = 0;
        bool is_free = true;
    };
    place newest(error_code& ec)
    {
        place last;
        for (auto const& f : server.list(directory, ec)) {
            place p{0, f.name.starts_with("free-")};
            auto const digits = f.name.substr(f.name.find('-') + 1);
            std::from_chars(digits.data(), digits.data() + digits.size(), p.number);
            // Only a real owner makes free-7. A held-7 beside it is the leftover of a slow opener.
            if (p.number > last.number || (p.number == last.number && p.is_free))
                last = p;
        }
        return last;
    }

    void take(error_code& ec)
    {
        auto const before = newest(ec);
        if (ec)
            return;
        if (!before.is_free && !take_over) {
            ec = perdure::errc::locked;
            return;
        }
        auto const from = (before.is_free ? directory + "/free-" : directory + "/held-") +
                          std::to_string(before.number);
        if (before.number == 0)
            server.ask(verb::put, from, "op=MKDIRS&permission=700", ec);
        auto const mine = before.number + 1;
        if (!ec && !server.move(from, held(mine), ec) && !ec)
            ec = perdure::errc::locked; // Somebody else was quicker,
        if (auto const now = ec ? place() : newest(ec); now.number != mine || now.is_free) {
            ec = ec ? ec : perdure::errc::locked; // or much quicker, and this is an empty one.
            return;
        }
        owner = mine;
        for (auto const& f : server.list(path(), ec)) // Left by abandoned uploads and removals.
            if (error_code ignored; f.name.starts_with(temporary))
                server.ask(verb::delete_, path(f.name), "op=DELETE&recursive=true", ignored);
    }

    /// A removed name may be written again, and a late DELETE would hit the new file. So the file
    /// moves into a directory, which is then deleted. A late RENAME has no destination, and fails.
    void remove(std::string const& name, error_code& ec)
    {
        finish_removal(ec);
        if (!ec)
            make_trash(ec);
        if (ec)
            return;
        removing = name;
        server.move(path(name), trash + "/removed", ec);
        if (!ec)
            finish_removal(ec);
    }
    void finish_removal(error_code& ec)
    {
        ec = {};
        if (removing.empty())
            return;
        server.ask(verb::delete_, trash, "op=DELETE&recursive=true", ec);
        if (!ec)
            removing = trash = "";
    }
    void make_trash(error_code& ec)
    {
        ec = {};
        if (trash.empty())
            trash = server.make_directory([this] { return new_temporary(); }, ec);
    }

    hdfs::server server;
    std::string directory;
    bool take_over;
    std::uint64_t owner = 0; ///< 0: not taken yet.
    std::uint64_t temporaries = 0;
    std::string trash;    ///< The directory for the next removal, or empty.
    std::string removing; ///< The name whose removal is unfinished, or empty.
};

/** Keeps snapshots in a directory of HDFS; models perdure::snapshot_backend.
 *
 *      perdure::snapshot_store store(io, hdfs::backend({.host = "namenode"}, "/snapshots/accounts"), {.type = "accounts"});
 *
 * Objects are in a directory named `held-7` while its seventh owner has it, and `free-7`
 * afterwards. An owner takes the directory by renaming it, which only one can do. The paths of the
 * previous owner then lead nowhere, so one that was frozen does no harm. HDFS cannot tell whether
 * an owner is alive, so after a crash the directory stays locked until a program sets `take_over`.
 */
class backend {
public:
    backend(server where, std::string directory, bool take_over = false)
        : state_(
              std::make_unique<held_directory>(std::move(where), std::move(directory), take_over))
    {
    }

    /// An object that is being written. Each piece is a separate file until all have arrived, so
    /// that it can be sent again under another name.
    class upload {
    public:
        void append(std::span<std::span<std::byte const> const> parts, error_code& ec)
        {
            for (auto const& part : parts)
                for (auto rest = part; !rest.empty() && !ec;) {
                    auto const n = std::min(rest.size(), piece_bytes - waiting_.size());
                    waiting_.append(reinterpret_cast<char const*>(rest.data()), n);
                    rest = rest.subspan(n);
                    if (waiting_.size() == piece_bytes)
                        send(ec);
                }
        }

        void commit(error_code& ec)
        {
            if (!waiting_.empty() || pieces_.empty())
                send(ec);
            if (!ec && pieces_.size() > 1) {
                std::string sources;
                for (auto at = pieces_.begin() + 1; at != pieces_.end(); ++at)
                    sources += (sources.empty() ? "" : ",") + *at;
                to_->server.ask(verb::post, pieces_[0], "op=CONCAT&sources=" + escaped(sources),
                                ec);
                error_code unknown;
                if (ec && to_->server.length(pieces_[0], unknown) == static_cast<long>(sent_))
                    ec = {}; // An attempt took effect, and its answer was lost.
            }
            if (!ec && to_->removing == name_)
                to_->finish_removal(ec); // Its RENAME may still arrive.
            if (!ec && to_->server.length(to_->path(name_) + aside, ec) >= 0)
                ec = make_error_code(boost::system::errc::file_exists);
            else if (!ec)
                to_->server.rename(pieces_[0], to_->path(name_), sent_, ec);
            // HDFS creates missing directories, so a replaced owner would write to one that nobody
            // reads.
            if (!ec && to_->newest(ec).number != to_->owner && !ec)
                ec = perdure::errc::locked;
        }

    private:
        friend backend;
        upload(held_directory* to, std::string name) : to_(to), name_(std::move(name)) {}

        void send(error_code& ec)
        {
            pieces_.push_back(
                to_->server.create([this] { return to_->new_temporary(); }, waiting_, ec));
            sent_ += waiting_.size();
            waiting_.clear();
        }

        held_directory* to_;
        std::string name_, waiting_;
        std::vector<std::string> pieces_;
        std::uint64_t sent_ = 0;
    };

    /// A stored object, which can be read in parts.
    class object {
    public:
        std::uint64_t size(error_code& ec) const
        {
            ec = {};
            return size_;
        }
        std::size_t read_at(std::uint64_t offset, std::span<std::byte> to, error_code& ec) const
        {
            auto const n = std::min<std::uint64_t>(to.size(), size_ - std::min(size_, offset));
            if (n != 0)
                from_->server.read(path_, offset, to.first(n), ec);
            return ec ? 0 : n;
        }

    private:
        friend backend;
        object(held_directory* from, std::string path, std::uint64_t size)
            : from_(from), path_(std::move(path)), size_(size)
        {
        }
        held_directory* from_;
        std::string path_;
        std::uint64_t size_;
    };

    void open(error_code& ec)
    {
        ec = {};
        if (state_->owner == 0)
            state_->take(ec);
    }

    std::vector<perdure::stored_object> list(error_code& ec)
    {
        std::vector<perdure::stored_object> all;
        for (auto& f : state_->server.list(state_->path(), ec)) {
            if (f.name.starts_with(temporary))
                continue;
            bool const bad = f.name.ends_with(aside);
            if (bad)
                f.name.resize(f.name.size() - aside.size());
            all.push_back({std::move(f.name), f.size, bad});
        }
        std::ranges::sort(all, {}, &perdure::stored_object::name);
        return all;
    }

    upload create(std::string const& name, error_code& ec)
    {
        error_code later;
        state_->finish_removal(later); // Its file is not listed, but may fill the space quota.
        state_->make_trash(ec);        // Before uploads use up the quota of names.
        return {state_.get(), name};
    }

    object find(std::string const& name, error_code& ec)
    {
        auto const size = state_->server.length(state_->path(name), ec);
        if (!ec && size < 0)
            ec = make_error_code(boost::system::errc::no_such_file_or_directory);
        return {state_.get(), state_->path(name), static_cast<std::uint64_t>(std::max(size, 0L))};
    }

    void remove(std::string const& name, error_code& ec) { state_->remove(name, ec); }

    void put_aside(std::string const& name, error_code& ec)
    {
        if (!state_->server.move(state_->path(name), state_->path(name) + aside, ec) && !ec)
            ec = make_error_code(boost::system::errc::no_such_file_or_directory);
    }

private:
    static constexpr std::size_t piece_bytes = std::size_t{64} << 20;
    std::unique_ptr<held_directory> state_;
};

} // namespace hdfs

#endif
