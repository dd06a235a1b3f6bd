// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_FILES_HPP
#define PERDURE_SIMULATION_FILES_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/direct_io.hpp>
#include <perdure/detail/directory_identity.hpp>
#include <perdure/simulation/detail/incarnation.hpp>
#include <perdure/simulation/disk.hpp>
#include <perdure/world/files.hpp>

#include <boost/asio/error.hpp>
#include <boost/assert.hpp>
#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::simulation {

/** The files of a simulated process. Models `world_file_operations`; see there for the meaning.
 *
 *  Inside a file job every operation takes a drawn time; outside (World::blocking_files) none.
 *  Operations fail with the probabilities of disk_options and with the errors of the real World
 *  (EIO, errc::no_space). After the process has crashed they all fail with asio::error::operation_aborted and
 *  touch nothing.
 *
 *  @par Thread safety  All objects of one cluster belong to one thread.
 */
class files {
public:
    class file;

    /// The files of that process.
    explicit files(detail::incarnation_ptr p) noexcept : incarnation_(std::move(p)) {}

    file open(std::string const& path, open_mode mode, error_code& ec);

    void rename(std::string const& from, std::string const& to, rename_mode how, error_code& ec)
    {
        if (auto const c = write_call(ec))
            c.disk->rename(from, to, how, c.when, ec);
    }
    void remove(std::string const& path, error_code& ec)
    {
        if (auto const c = write_call(ec))
            c.disk->remove(path, c.when, ec);
    }
    std::vector<directory_entry> list(std::string const& path, error_code& ec)
    {
        auto const c = read_call(ec);
        return c ? c.disk->list(path, ec) : std::vector<directory_entry>();
    }
    void create_directories(std::string const& path, error_code& ec)
    {
        ec = {};
        for (std::size_t n = 0; n != path.size() && !ec;) {
            auto const begin = n;
            n = (std::min)(path.find('/', n + 1), path.size());
            auto const c = write_call(ec);
            if (!c)
                return;
            auto const part = path.substr(0, n);
            auto const made = c.disk->make_directory(part, c.when, ec);
            // Its creator may have been killed before or during its sync, or the sync has failed.
            if (made || (!ec && !c.disk->is_name_synced(part, c.when.end)))
                sync_directory(path.substr(0, begin), ec);
        }
    }
    /// As mkdir: one directory, which is not synced. Errors: file_exists, no_such_file_or_directory.
    void make_directory(std::string const& path, error_code& ec)
    {
        auto const c = write_call(ec);
        if (c && c.disk->exists(path))
            ec = boost::system::errc::make_error_code(boost::system::errc::file_exists);
        else if (c)
            c.disk->make_directory(path, c.when, ec);
    }
    /// As rmdir: an empty directory. Errors: directory_not_empty, not_a_directory.
    void remove_directory(std::string const& path, error_code& ec)
    {
        if (auto const c = write_call(ec))
            c.disk->remove_directory(path, c.when, ec);
    }
    void sync_directory(std::string const& path, error_code& ec)
    {
        if (auto const c = sync_call(ec); c && !ec) {
            c.disk->sync_directory(path, c.when, ec);
            if (!ec)
                c.machine->record(event::directory_synced);
        }
    }
    /// The unused part of disk_options::capacity. It takes no time.
    std::uint64_t free_space(std::string const&) const
    {
        if (!incarnation_ || !incarnation_->is_alive())
            return 0;
        return o().capacity - (std::min)(o().capacity, incarnation_->machine().disk.taken());
    }

private:
    friend struct perdure::detail::directory_identity;

    std::string identify_directory(std::string const& path) const
    {
        if (!incarnation_ || !incarnation_->is_alive())
            return {};
        auto const& m = incarnation_->machine();
        return std::to_string(m.id) + ':' + std::to_string(m.power_losses) + ':' + path;
    }

    // One call: the machine and its disk if the call is to be done at all, and when.
    struct call {
        detail::machine* machine = nullptr;
        simulation::disk* disk = nullptr;
        interval when{};
        explicit operator bool() const noexcept { return disk != nullptr; }
    };

    call begin(duration min, duration tail, error_code& ec) const
    {
        ec = {};
        if (!incarnation_ || !incarnation_->is_alive()) {
            ec = asio::error::operation_aborted;
            return {};
        }
        auto& m = incarnation_->machine();
        auto time = min + m.disk_random.exponential(tail);
        auto const stall = m.disk_random.exponential(o().stall_mean);
        auto const stalls =
            m.disk_random.chance(o().stall) && incarnation_->file_clock().is_inside();
        if (stalls) {
            time += stall;
            m.record(event::disk_stalled, 0, static_cast<std::uint64_t>(stall.count()));
        }
        m.disk.settle(m.now());
        return {&m, &m.disk, incarnation_->file_clock().charge(m.now(), time)};
    }
    static bool fails(call const& c, double probability, event what, error_code& ec)
    {
        if (!c.machine->disk_random.chance(probability))
            return false;
        c.machine->record(what);
        ec = boost::system::errc::make_error_code(boost::system::errc::io_error);
        auto& faults = c.machine->faults;
        if (what != event::read_failed && !faults.is_read_only() &&
            faults.happens(c.machine->all.options.disk.read_only)) {
            faults.become_read_only();
            c.machine->record(event::file_system_read_only);
        }
        return true;
    }
    // False, with an error, if the file system takes no changes.
    static bool takes_changes(call const& c, error_code& ec)
    {
        if (!c.machine->faults.is_read_only())
            return true;
        ec = boost::system::errc::make_error_code(boost::system::errc::read_only_file_system);
        return false;
    }
    call read_call(error_code& ec) const
    {
        auto const c = begin(o().read_min, o().read_tail, ec);
        return c && fails(c, o().read_error, event::read_failed, ec) ? call() : c;
    }
    // A call that changes names: fails as a whole.
    call write_call(error_code& ec) const
    {
        auto const c = begin(o().write_min, o().write_tail, ec);
        if (c && (!takes_changes(c, ec) || fails(c, o().write_error, event::write_failed, ec)))
            return {};
        if (c)
            c.machine->record(event::name_changed);
        return c;
    }
    // Of a failed sync the call is still made, with `ec` set.
    call sync_call(error_code& ec) const
    {
        auto const c = begin(o().sync_min, o().sync_tail, ec);
        if (c && !takes_changes(c, ec))
            return {};
        if (c)
            fails(c, o().sync_error, event::sync_failed, ec);
        return c;
    }
    disk_options const& o() const noexcept
    {
        static disk_options const dead;
        return incarnation_ && incarnation_->is_alive() ? incarnation_->machine().all.options.disk
                                                        : dead;
    }

    detail::incarnation_ptr incarnation_;
};

/// An open file of a simulated process. Models `world_file`.
class files::file {
public:
    file() = default;
    file(file&& other) noexcept
        : owner_(std::move(other.owner_)),
          id_(std::exchange(other.id_, 0)),
          writable_(other.writable_),
          locked_(std::exchange(other.locked_, false)),
          untold_(std::exchange(other.untold_, {}))
    {
    }
    file& operator=(file&& other) noexcept
    {
        if (this != &other) {
            release();
            owner_ = std::move(other.owner_);
            id_ = std::exchange(other.id_, 0);
            writable_ = other.writable_;
            locked_ = std::exchange(other.locked_, false);
            untold_ = std::exchange(other.untold_, {});
        }
        return *this;
    }
    ~file() { release(); }

    bool is_open() const noexcept { return id_ != 0; }

    void write_at(std::uint64_t offset, std::span<std::byte const> bytes, error_code& ec)
    {
        write_at(offset, std::span(&bytes, 1), ec);
    }
    void write_at(std::uint64_t offset, std::span<std::span<std::byte const> const> parts,
                  error_code& ec)
    {
        write_some_at(offset, parts, ec);
    }
    /// As write_at(). Returns how many bytes were written, which may be some even after an error.
    std::uint64_t write_some_at(std::uint64_t offset,
                                std::span<std::span<std::byte const> const> parts, error_code& ec)
    {
        auto const c = begin(owner_.o().write_min, owner_.o().write_tail, ec);
        if (!c || !require_writable(ec))
            return 0;
        std::uint64_t total = 0;
        for (auto const part : parts)
            total += part.size();
        auto allowed = admit(c, offset, total, ec);
        evict(c, offset, allowed);
        if (auto const n = c.disk->writable(id_, offset, allowed); n != allowed) {
            allowed = n;
            ec = boost::system::errc::make_error_code(boost::system::errc::io_error);
        }
        auto const written = allowed;
        for (auto const part : parts) {
            auto const n = std::min<std::uint64_t>(part.size(), allowed);
            auto const bytes = part.first(static_cast<std::size_t>(n));
            if (n != 0) {
                c.disk->write(id_, offset, bytes, c.when);
                c.machine->record(event::file_written, 0, n, detail::digest(bytes));
            }
            offset += n;
            allowed -= n;
        }
        return written;
    }
    std::size_t read_at(std::uint64_t offset, std::span<std::byte> bytes, error_code& ec)
    {
        auto const c = require_open(ec) ? owner_.read_call(ec) : call();
        if (!c)
            return 0;
        evict(c, offset, bytes.size());
        return c.disk->read(id_, offset, bytes, ec);
    }
    void sync(sync_mode mode, error_code& ec)
    {
        if (mode == sync_mode::none) {
            begin({}, {}, ec);
            return;
        }
        auto const c = require_open(ec) ? owner_.sync_call(ec) : call();
        if (!c)
            return;
        if (ec) {
            crash_report dropped;
            c.disk->fail_sync(id_, c.when, drawn_crash(c.machine->disk_random, owner_.o()),
                              dropped);
            c.machine->record(event::page_dropped, 0, dropped.pages_lost);
        } else {
            c.disk->sync(id_, c.when);
            c.machine->record(event::file_synced);
            tell(ec);
        }
    }
    std::uint64_t size(error_code& ec)
    {
        auto const c = begin({}, {}, ec);
        return c ? c.disk->size(id_) : 0;
    }
    void allocate(std::uint64_t offset, std::uint64_t n, error_code& ec)
    {
        auto const c = begin(owner_.o().write_min, owner_.o().write_tail, ec);
        if (!c || !require_writable(ec) || !takes_changes(c, ec))
            return;
        if (c.machine->faults.happens(owner_.o().no_space) ||
            c.disk->fitting(id_, offset, n, owner_.o().capacity) != n)
            set_no_space(c, ec);
        else if (offset + n <= c.disk->size(id_) ||
                 !fails(c, owner_.o().write_error, event::write_failed, ec))
            c.disk->allocate(id_, offset, n, c.when);
    }
    void truncate(std::uint64_t n, error_code& ec)
    {
        auto const c = begin(owner_.o().write_min, owner_.o().write_tail, ec);
        if (!c || !require_writable(ec) || !takes_changes(c, ec))
            return;
        if (n <= c.disk->size(id_) || !fails(c, owner_.o().write_error, event::write_failed, ec))
            c.disk->resize(id_, n, c.when);
    }
    void lock(error_code& ec)
    {
        auto const c = begin({}, {}, ec);
        if (!c || locked_)
            return;
        locked_ = c.disk->lock(id_);
        if (!locked_)
            ec = errc::locked;
    }
    void close(error_code& ec)
    {
        ec = {};
        if (!require_open(ec))
            return;
        tell(ec);
        release();
    }

private:
    friend class files;
    friend struct perdure::detail::direct_io;
    file(files owner, disk::file_id id, bool writable) noexcept
        : owner_(std::move(owner)), id_(id), writable_(writable)
    {
    }

    // Before its sync, a direct write is no safer than any other.
    bool write_direct(std::uint64_t offset, perdure::detail::direct_io::parts parts, error_code& ec)
    {
        BOOST_ASSERT(perdure::detail::direct_io::is_aligned(offset, parts));
        write_at(offset, parts, ec);
        return true;
    }
    bool require_open(error_code& ec) const
    {
        if (id_ == 0)
            ec = boost::system::errc::make_error_code(boost::system::errc::bad_file_descriptor);
        return id_ != 0;
    }
    bool require_writable(error_code& ec) const
    {
        if (!writable_)
            ec = boost::system::errc::make_error_code(boost::system::errc::bad_file_descriptor);
        return writable_;
    }
    call begin(duration min, duration tail, error_code& ec) const
    {
        return require_open(ec) ? owner_.begin(min, tail, ec) : call();
    }
    static void set_no_space(call const& c, error_code& ec)
    {
        c.machine->record(event::disk_full);
        ec = errc::no_space;
    }
    // How many of `n` bytes at `offset` are taken, from the first on; with an error if not all.
    std::uint64_t admit(call const& c, std::uint64_t offset, std::uint64_t n, error_code& ec)
    {
        auto const& o = owner_.o();
        auto& faults = c.machine->faults;
        if (!takes_changes(c, ec))
            return 0;
        if (untold_ && faults.happens(0.5)) { // Else the next one tells, or the sync.
            tell(ec);
            return faults.part_of(n);
        }
        auto taken = n;
        if (fails(c, o.write_error, event::write_failed, ec))
            taken = c.machine->disk_random.below(n + 1);
        if (faults.happens(o.no_space)) {
            set_no_space(c, ec);
            taken = faults.part_of(taken);
        }
        auto const fitting = c.disk->fitting(id_, offset, taken, o.capacity);
        if (fitting != taken)
            set_no_space(c, ec);
        if (!ec || !faults.happens(o.told_late))
            return fitting;
        c.machine->record(event::write_given_up);
        c.disk->give_up(id_, offset, n, c.when.end);
        if (!untold_)
            untold_ = ec;
        ec = {};
        return n;
    }
    // The error of an earlier write takes the place of a success.
    void tell(error_code& ec)
    {
        if (!untold_ || !owner_.incarnation_->is_alive())
            return;
        owner_.incarnation_->machine().record(event::error_told_late);
        ec = std::exchange(untold_, {});
    }
    void evict(call const& c, std::uint64_t offset, std::uint64_t n) const
    {
        auto const likely = owner_.o().page_evicted;
        if (likely != 0)
            c.machine->count(event::page_evicted, c.disk->evict(id_, offset, n, [&] {
                return c.machine->faults.happens(likely);
            }));
    }
    void release() noexcept
    {
        auto const id = std::exchange(id_, 0);
        auto const& p = owner_.incarnation_;
        if (id == 0 || !p->is_alive())
            return;
        if (std::exchange(locked_, false))
            p->machine().disk.unlock(id);
        p->machine().disk.close(id);
    }

    files owner_{nullptr};
    disk::file_id id_ = 0;
    bool writable_ = false;
    bool locked_ = false;
    error_code untold_; // of a write that has reported success
};

inline files::file files::open(std::string const& path, open_mode mode, error_code& ec)
{
    auto const c = read_call(ec);
    auto const may = c && (mode == open_mode::read || takes_changes(c, ec));
    auto const id = may ? c.disk->open(path, mode, c.when, ec) : 0;
    return id ? file(*this, id, mode != open_mode::read) : file();
}

} // namespace perdure::simulation

#include <perdure/detail/restore_qt_macros.hpp>

#endif
