// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_OBJECT_BACKEND_HPP
#define PERDURE_SNAPSHOT_OBJECT_BACKEND_HPP

#include <perdure/snapshot/backend.hpp>
#include <perdure/snapshot/detail/objects/object_upload.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

/** Snapshots in a store of whole objects; models `snapshot_backend`.
 *
 *  Parts are immutable objects. One small object, the catalogue (docs/formats/object_store.md), names what is
 *  published; publishing, removing and putting aside each replace it under the condition that it is the one
 *  that was read. So nothing is visible by halves, and an owner that was replaced can publish nothing more.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <object_client Client>
class object_backend {
    using storage = detail::object_storage<Client>;

public:
    /// Touches nothing before open.
    object_backend(Client client, object_backend_options options = {})
        : storage_(std::make_shared<storage>(std::move(client), std::move(options)))
    {
    }
    object_backend(object_backend&&) noexcept = default;
    object_backend& operator=(object_backend&& other) noexcept
    {
        close();
        storage_ = std::move(other.storage_);
        return *this;
    }
    ~object_backend() { close(); }

    /// An object that is being written; see snapshot_backend.
    class upload {
    public:
        upload() = default;
        /// Adds bytes at the end.
        void append(std::span<std::span<std::byte const> const> parts, error_code& ec)
        {
            written_->append(parts, ec);
        }
        /// Publishes the object durably and atomically, if its name is free; else `file_exists`.
        void commit(error_code& ec) { written_->commit(ec); }

    private:
        friend class object_backend;
        std::unique_ptr<detail::object_upload<Client>> written_;
    };

    /// An object that is read; see snapshot_backend.
    class object {
    public:
        object() = default;
        std::uint64_t size(error_code& ec) const
        {
            ec = {};
            return entry_.size;
        }
        /// Fills `to` from `offset` on; fewer bytes only at the end.
        std::size_t read_at(std::uint64_t offset, std::span<std::byte> out, error_code& ec)
        {
            ec = {};
            std::size_t done = 0;
            while (done != out.size() && offset < entry_.size && !ec) {
                auto const key = storage_->part_key(entry_.id, offset / entry_.part_bytes);
                auto const at = offset % entry_.part_bytes;
                auto const end = (std::min)(entry_.part_bytes, at + entry_.size - offset);
                auto const some = out.subspan(
                    done, static_cast<std::size_t>(std::min<std::uint64_t>(out.size() - done, end - at)));
                std::size_t n = 0;
                if constexpr (requires(Client& c) { c.read_on(key, at, end, some, ec); })
                    n = storage_->client().read_on(key, at, end, some, ec);
                else
                    n = storage_->client().get_range(key, at, some, ec);
                done += n;
                offset += n;
                if (ec == boost::system::errc::no_such_file_or_directory)
                    ec = {};
                if (!ec && n != some.size())
                    break; // A part was cut or lost: the reader finds out.
            }
            return done;
        }

    private:
        friend class object_backend;
        std::shared_ptr<storage> storage_;
        detail::object_catalogue::entry entry_;
    };

    /// Makes the back end ready and takes its lock.
    void open(error_code& ec) { storage_->open(ec); }

    /// Every object that is there, with those put aside.
    std::vector<stored_object> list(error_code& ec)
    {
        storage_->read_own(ec);
        return ec ? std::vector<stored_object>() : listed();
    }

    /// Begins an object; nobody sees it before commit.
    upload create(std::string const& name, error_code& ec)
    {
        ec = {};
        auto id = std::exchange(storage_->reserved_id, 0);
        bool const needs_id = id == 0 || storage_->owner == 0;
        if (needs_id)
            storage_->update(
                [&](detail::object_catalogue& c, error_code&) {
                    id = c.next_id++;
                    c.pending.push_back({id, 0});
                },
                ec);
        upload u;
        u.written_ =
            std::make_unique<detail::object_upload<Client>>(storage_, name, ec ? 0 : id);
        if (needs_id && !ec && storage_->batches) // A backup repeats failed uploads for ever.
            storage_->remove_orphans();
        return u;
    }

    /// An object to read.
    object find(std::string const& name, error_code& ec)
    {
        object o;
        auto const* const e = storage_->catalogue.find(name);
        if (e == nullptr || e->put_aside) {
            ec = make_error_code(boost::system::errc::no_such_file_or_directory);
            return o;
        }
        ec = {};
        o.storage_ = storage_;
        o.entry_ = *e;
        return o;
    }

    /// Takes an object away; no error if there is none. If the store fails to delete its bytes, that is
    /// an error, and the next removal or opening repeats the deletion.
    void remove(std::string const& name, error_code& ec) { storage_->remove({&name, 1}, ec); }

    /// Hides an object from find and keeps its bytes.
    void put_aside(std::string const& name, error_code& ec)
    {
        storage_->update(
            [&](detail::object_catalogue& c, error_code& refused) {
                auto* const e = c.find(name);
                if (e == nullptr || e->put_aside)
                    refused = make_error_code(boost::system::errc::no_such_file_or_directory);
                else
                    e->put_aside = true;
            },
            ec);
    }

    /// What it talks to.
    Client& client() { return storage_->client(); }

private:
    // For backups, which store and remove many small objects, and look after their lock.
    friend storage& storage_of(object_backend& b) { return *b.storage_; }
    // Lets objects be read without open(), which might take the storage from its owner.
    friend std::vector<stored_object> list_unlocked(object_backend& b, error_code& ec)
    {
        if (b.storage_->owner != 0 || b.storage_->options.read_only)
            return b.list(ec);
        b.storage_->read(ec);
        if (!ec)
            return b.listed();
        b.storage_->catalogue = {}; // Its owner may have changed.
        if (ec == boost::system::errc::no_such_file_or_directory) // An opening would make it.
            ec = {};
        return {};
    }

    std::vector<stored_object> listed() const
    {
        std::vector<stored_object> all;
        all.reserve(storage_->catalogue.entries.size());
        for (auto const& e : storage_->catalogue.entries)
            all.push_back({e.name, e.size, e.put_aside});
        return all;
    }

    void close() noexcept
    {
        if (storage_)
            storage_->close();
    }

    std::shared_ptr<storage> storage_;
};

} // namespace perdure

#endif
