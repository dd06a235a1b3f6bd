// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_STORAGE_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_STORAGE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/backup/detail/history_name.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/snapshot/object_client.hpp>
#include <perdure/world/detail/call_cancellation.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/asio/error.hpp>
#include <boost/system/errc.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure {

template <object_client Client>
class object_backend;

} // namespace perdure

namespace perdure::detail {

/// An object that is being read.
struct backup_object {
    shared_function<std::size_t(std::uint64_t, std::span<std::byte>, error_code&)> read_at;
};

/// A lock that outlasts a crash, as this process has last seen it. All is 0 for other locks.
struct lock_state {
    std::uint64_t holder = 0;      ///< 0: the lock is free.
    std::uint64_t own = 0;         ///< The holder after open().
    std::uint64_t revision = 0;    ///< Each change of the storage raises it, and renews the lease.
    std::chrono::seconds lease{0}; ///< 0: the lock does not expire.
    bool is_available = false;     ///< open() takes it, although it may have a holder.
};

/// Any snapshot_backend. A file and one other object may be sent concurrently. All functions block.
class backup_storage {
public:
    virtual ~backup_storage() = default;

    // -- with the names in the storage

    /// Takes the lock, and lists all objects.
    virtual std::vector<stored_object> open(error_code&) = 0;
    /// Whether list() leaves the lock to a writer that has it.
    virtual bool lists_unlocked() const = 0;
    /// Lists all objects for reading. It needs no open().
    virtual std::vector<stored_object> list(error_code&) = 0;
    /// Whether list() also has a shard's records from its cluster's journals: see backup_overlay.
    virtual bool lists_journals() const = 0;
    /// Returns how many of the first ones are gone.
    virtual std::size_t remove(std::span<std::string const> names, error_code&) = 0;

    // -- the lock

    /// Whether open() has taken it.
    virtual bool is_open() = 0;
    /// Whether open() has found that the storage would not stop a replaced writer.
    virtual bool is_unfenced() = 0;
    virtual lock_state lock(error_code&) = 0;
    /// Lets open() take it from this holder. @param revision  0: any
    virtual void may_replace(std::uint64_t holder, std::uint64_t revision) = 0;
    /// Makes open() take a lock that expires, if the storage has such locks.
    virtual void ask_for_lease(std::chrono::seconds) = 0;
    virtual void renew(error_code&) = 0;
    /// Renews the lease on another thread, concurrently with all these functions. May be empty.
    virtual shared_function<void()> renewer() = 0;
    /// Whether somebody has removed the objects since open(). Changes fail until the next open().
    virtual bool was_emptied() = 0;
    /// Returns true if the destructor may run later, and other back ends of this process can
    /// open the storage before it has run. This one does not block, and any thread may call it.
    virtual bool leave() = 0;

    // -- cancellation

    /// After the cancellation, uploads and reads fail, but the destructor still releases the lock.
    virtual void obey(call_cancellation const& c) { cancellation_ = c; }
    bool is_cancelled(error_code& ec) const
    {
        if (!cancellation_.ends_calls())
            return false;
        ec = boost::asio::error::operation_aborted;
        return true;
    }

    // -- with the names in one history

    void select(std::uint32_t history) noexcept { history_ = history; }
    std::string stored(std::string const& name) const
    {
        return backup_names::in_history(history_, name);
    }
    virtual backup_object find(std::string const& name, error_code&) = 0;
    virtual void put(std::string const& name, std::span<std::byte const>, error_code&) = 0;
    /// The caller will remove these objects after the next put(). An object store then takes them
    /// from its catalogue in the same request.
    virtual void expect_removal(std::vector<std::string> const& names) = 0;
    /// Whether put() works after open() was refused. Such a lock cannot be taken from its holder.
    virtual bool puts_unlocked() const = 0;
    virtual void begin_file(std::string const& name, error_code&) = 0;
    virtual void append_to_file(std::span<std::byte const>, error_code&) = 0;
    virtual void end_file(error_code&) = 0;
    void remove_one(std::string const& name, error_code& ec)
    {
        auto const full = stored(name);
        remove({&full, 1}, ec);
    }

private:
    std::uint32_t history_ = 1;
    call_cancellation cancellation_;
};

/// A directory is not listed at one instant, so a list counts when the next one confirms it.
template <class Files>
std::vector<stored_object> list_unlocked(directory_backend<Files>& directory, error_code& ec)
{
    std::vector<stored_object> objects;
    for (int attempt = 0; attempt != 8; ++attempt)
        if (auto const before = std::exchange(objects, directory.list(ec));
            !ec && before == objects)
            break;
    if (ec == boost::system::errc::no_such_file_or_directory) { // An opening would make it.
        ec = {};
        objects.clear();
    }
    return objects;
}

/// Whether it is one of perdure's back ends that has list_unlocked(). A derived class is not, because
/// that would bypass its functions.
template <class Backend>
inline constexpr bool is_own_backend = false;
template <class Files>
inline constexpr bool is_own_backend<directory_backend<Files>> = true;
template <class Client>
inline constexpr bool is_own_backend<object_backend<Client>> = true;

/// `Backend` may be a reference.
template <class Backend>
class backup_storage_of final : public backup_storage {
    using backend_type = std::remove_reference_t<Backend>;
    static constexpr bool is_own = is_own_backend<backend_type>;
    static constexpr bool has_catalogue = is_own && requires(backend_type& b) { storage_of(b); };

public:
    explicit backup_storage_of(Backend b) : backend_(std::forward<Backend>(b)) {}

    std::vector<stored_object> open(error_code& ec) override
    {
        if (is_cancelled(ec))
            return {};
        if constexpr (has_catalogue) {
            storage_of(backend_).batches = true;
            storage_of(backend_).was_emptied = false;
        }
        file_.reset();
        backend_.open(ec);
        is_open_ = !ec;
        is_locked_out_ = ec == errc::locked;
        return ec ? std::vector<stored_object>() : backend_.list(ec);
    }
    bool lists_unlocked() const override { return is_own; }
    bool lists_journals() const override
    {
        if constexpr (requires { has_found_journals(backend_); })
            return has_found_journals(backend_);
        else
            return false;
    }
    std::vector<stored_object> list(error_code& ec) override
    {
        if constexpr (is_own)
            return list_unlocked(backend_, ec);
        else
            return open(ec);
    }
    std::size_t remove(std::span<std::string const> names, error_code& ec) override
    {
        if (is_cancelled(ec))
            return 0;
        if constexpr (has_catalogue) {
            storage_of(backend_).remove(names, ec);
            // The storage repeats failed deletions at its next removal, so one name stays for that.
            std::size_t gone = ec ? 0 : names.size();
            while (gone + 1 < names.size() && !storage_of(backend_).catalogue.find(names[gone]))
                ++gone;
            return gone;
        } else {
            std::size_t gone = 0;
            for (; gone != names.size(); ++gone)
                if (backend_.remove(names[gone], ec); ec)
                    break;
            return gone;
        }
    }
    bool is_open() override
    {
        if constexpr (has_catalogue) // Another writer may have taken the lock.
            return is_open_ && storage_of(backend_).owner != 0;
        else
            return is_open_;
    }
    bool is_unfenced() override
    {
        if constexpr (has_catalogue)
            return storage_of(backend_).ignores_conditions;
        else
            return false;
    }
    lock_state lock([[maybe_unused]] error_code& ec) override
    {
        if constexpr (has_catalogue) {
            auto& s = storage_of(backend_);
            auto const& c = s.catalogue;
            auto const own = s.own_id(ec);
            return {c.owner, own, c.revision, std::chrono::seconds(c.lease_seconds),
                    s.options.take_over || c.owner == own || s.is_leaving(c.owner)};
        } else {
            return {};
        }
    }
    void may_replace([[maybe_unused]] std::uint64_t holder,
                     [[maybe_unused]] std::uint64_t revision) override
    {
        if constexpr (has_catalogue) {
            storage_of(backend_).dead_owner = holder;
            storage_of(backend_).dead_revision = revision;
        }
    }
    void ask_for_lease([[maybe_unused]] std::chrono::seconds length) override
    {
        if constexpr (has_catalogue)
            storage_of(backend_).lease_seconds = static_cast<std::uint32_t>(length.count());
    }
    void renew([[maybe_unused]] error_code& ec) override
    {
        if constexpr (has_catalogue)
            storage_of(backend_).update([](auto&, error_code&) {}, ec);
    }
    shared_function<void()> renewer() override
    {
        if constexpr (has_catalogue)
            return storage_of(backend_).renewer();
        else
            return nullptr;
    }
    bool was_emptied() override
    {
        if constexpr (has_catalogue)
            return storage_of(backend_).was_emptied;
        else
            return false;
    }
    void obey(call_cancellation const& c) override
    {
        backup_storage::obey(c);
        if constexpr (has_catalogue)
            storage_of(backend_).obey(c);
    }
    bool leave() override
    {
        if constexpr (has_catalogue)
            return storage_of(backend_).leave();
        else
            return false;
    }
    backup_object find(std::string const& name, error_code& ec) override
    {
        if (is_cancelled(ec))
            return {[why = ec](std::uint64_t, std::span<std::byte>, error_code& failed) {
                failed = why;
                return std::size_t{0};
            }};
        return {[object = backend_.find(stored(name), ec)](
                    std::uint64_t offset, std::span<std::byte> to, error_code& failed) mutable {
            return object.read_at(offset, to, failed);
        }};
    }
    void put(std::string const& name, std::span<std::byte const> bytes, error_code& ec) override
    {
        if (is_cancelled(ec))
            return;
        if constexpr (is_own && !has_catalogue)
            if (is_locked_out_)
                return write_small_file(files_of(backend_), snapshot_directory_of(backend_),
                                        stored(name), bytes, ec);
        auto upload = backend_.create(stored(name), ec);
        if (!ec)
            upload.append(std::span(&bytes, 1), ec);
        if (!ec)
            upload.commit(ec);
        if (ec == boost::system::errc::file_exists) // An earlier attempt has taken effect.
            ec = {};
    }
    void expect_removal([[maybe_unused]] std::vector<std::string> const& names) override
    {
        if constexpr (has_catalogue)
            storage_of(backend_).replaced = names;
    }
    bool puts_unlocked() const override { return is_own && !has_catalogue; }
    void begin_file(std::string const& name, error_code& ec) override
    {
        file_.reset();
        if (is_cancelled(ec))
            return;
        auto upload = backend_.create(stored(name), ec);
        if (!ec)
            file_.emplace(std::move(upload));
    }
    void append_to_file(std::span<std::byte const> bytes, error_code& ec) override
    {
        if (!is_cancelled(ec))
            file_->append(std::span(&bytes, 1), ec);
        if (ec) // An unfinished upload takes space.
            file_.reset();
    }
    void end_file(error_code& ec) override
    {
        file_->commit(ec);
        file_.reset();
        if (ec == boost::system::errc::file_exists)
            ec = {};
    }

private:
    Backend backend_;
    std::optional<typename backend_type::upload> file_;
    bool is_open_ = false, is_locked_out_ = false;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
