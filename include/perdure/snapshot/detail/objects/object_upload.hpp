// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_OBJECTS_OBJECT_UPLOAD_HPP
#define PERDURE_SNAPSHOT_DETAIL_OBJECTS_OBJECT_UPLOAD_HPP

#include <perdure/snapshot/detail/objects/object_storage.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* An object that is being written, as immutable parts that stay invisible until the object is in
 * the catalogue.
 */
template <object_client Client>
class object_upload {
    using pieces = pieces_of<Client>;

public:
    /// @param id  identifies its parts; 0 if there is nothing to discard
    object_upload(std::shared_ptr<object_storage<Client>> storage, std::string name,
                  std::uint64_t id)
        : storage_(std::move(storage)), name_(std::move(name)), id_(id)
    {
        if (id_ != 0)
            storage_->uploading.push_back(id_);
    }
    object_upload(object_upload const&) = delete;
    object_upload& operator=(object_upload const&) = delete;
    // The catalogue still lists the upload as pending, so the next opening looks for leftovers.
    ~object_upload()
    {
        std::erase(storage_->uploading, id_);
        // After a failed commit, the object may be published anyway, now or later.
        if (id_ == 0 || commit_requested_ || storage_->owner == 0)
            return;
        try {
            storage_->remove_parts(id_, parts_ + 1);
        } catch (...) {
        }
    }

    /// Adds bytes at the end.
    void append(std::span<std::span<std::byte const> const> parts, error_code& ec)
    {
        ec = {};
        buffer_.reserve(storage_->options.part_bytes);
        for (auto p : parts)
            while (!p.empty() && !ec) {
                auto const room = storage_->options.part_bytes - buffer_.size();
                auto const some = p.first((std::min)(room, p.size()));
                buffer_.insert(buffer_.end(), some.begin(), some.end());
                size_ += some.size();
                p = p.subspan(some.size());
                if (buffer_.size() == storage_->options.part_bytes)
                    store(false, ec);
            }
    }

    /// Publishes the object durably and atomically, if its name is free; else `file_exists`.
    void commit(error_code& ec)
    {
        ec = {};
        auto const replaced = std::exchange(storage_->replaced, {});
        if (!buffer_.empty() || sending_)
            store(true, ec);
        if (ec)
            return;
        auto const revision = storage_->catalogue.revision;
        std::uint64_t reserved = storage_->reserved_id;
        storage_->update(
            [&](object_catalogue& c, error_code& refused) {
                if (c.find(name_) != nullptr) {
                    refused = make_error_code(boost::system::errc::file_exists);
                    return;
                }
                if (std::ranges::count(storage_->uploading, id_) == 0) {
                    refused = errc::locked; // Another owner has had the storage meanwhile.
                    return;
                }
                commit_requested_ = true;
                std::erase_if(c.pending, [&](auto const& u) { return u.id == id_; });
                storage_->unlist(c, replaced);
                c.add({name_, id_, size_, storage_->part_size(), false});
                if (storage_->batches && storage_->reserved_id == 0) {
                    reserved = c.next_id++;
                    c.pending.push_back({reserved, 0});
                }
            },
            ec);
        if (!ec) {
            std::erase(storage_->uploading, std::exchange(id_, 0));
            storage_->reserved_id = reserved;
        }
        // A new owner may have cleared the reserved id before these parts arrived.
        if (auto const& now = storage_->catalogue;
            storage_->batches && ec == errc::locked && now.revision > revision &&
            std::ranges::count(now.entries, id_, &object_catalogue::entry::id) == 0)
            storage_->remove_parts(id_, parts_);
    }

private:
    // A multipart upload, and its latest piece.
    struct sending {
        typename pieces::type to;
        std::vector<std::byte> bytes;
        error_code failed;
    };

    // Stores the buffer, either as a whole part or as one piece of a part.
    void store(bool last, error_code& ec)
    {
        if constexpr (pieces_client<Client>) {
            if (!last || sending_)
                return store_piece(last, ec);
        }
        store_part(ec);
    }

    // Sent while the next one is filled.
    void store_piece(bool last, error_code& ec)
    {
        auto const key = storage_->part_key(id_, parts_);
        constexpr bool digests = requires { Client::digest(buffer_); };
        std::string digest;
        if constexpr (digests)
            if (!buffer_.empty())
                digest = Client::digest(buffer_);
        auto* client = &storage_->client();
        if (!sending_) {
            sending_ = std::make_shared<sending>();
            sending_->to = client->begin_pieces(key, sending_->failed);
        }
        if (!sending_->failed && !buffer_.empty()) {
            std::swap(buffer_, sending_->bytes);
            buffer_.clear();
            storage_->in_background([s = sending_, digest = std::move(digest)](Client& c) {
                if constexpr (digests)
                    c.put_piece(s->to, s->bytes, digest, s->failed);
                else
                    c.put_piece(s->to, s->bytes, s->failed);
            });
            if (!last && size_ % storage_->part_size() != 0)
                return;
            client = &storage_->client();
        }
        ec = sending_->failed;
        if (ec)
            return;
        if (!client->publish_pieces(sending_->to, ec).stored && !ec)
            ec = key_is_taken();
        if (!ec) {
            ++parts_;
            sending_.reset();
        }
    }

    void store_part(error_code& ec)
    {
        auto const key = storage_->part_key(id_, parts_);
        auto const put = [&] { return storage_->client().put_new(key, buffer_, ec); };
        bool stored = put().stored;
        if (ec)
            stored = put().stored;
        if (!ec && !stored && !is_there(key, ec) && !ec)
            overwrite(key, ec);
        if (!ec) {
            ++parts_;
            buffer_.clear();
        }
    }

    // Replaces a truncated write. A removal is no way to do that: if the client repeats it, the
    // first request may arrive after the new part.
    void overwrite(std::string const& key, error_code& ec)
    {
        std::string tag;
        storage_->client().get(key, tag, ec);
        if (!ec && !storage_->replace(key, tag, buffer_, ec).stored && !ec)
            ec = key_is_taken();
    }

    // The next upload has other keys, so it may succeed.
    static error_code key_is_taken()
    {
        // file_exists would say that the object is published.
        return make_error_code(boost::system::errc::resource_unavailable_try_again);
    }

    // Whether the stored part equals the buffer. It usually does, because only the answer was lost.
    bool is_there(std::string const& key, error_code& ec)
    {
        std::vector<std::byte> there(buffer_.size() + 1);
        auto const n = storage_->client().get_range(key, 0, there, ec);
        return n == buffer_.size() && std::equal(buffer_.begin(), buffer_.end(), there.begin());
    }

    std::shared_ptr<object_storage<Client>> storage_;
    std::string name_;
    std::vector<std::byte> buffer_;
    std::uint64_t id_;
    std::uint64_t parts_ = 0;
    std::uint64_t size_ = 0;
    bool commit_requested_ = false;    // A commit was requested.
    std::shared_ptr<sending> sending_; // the part that is not finished
};

} // namespace perdure::detail

#endif
