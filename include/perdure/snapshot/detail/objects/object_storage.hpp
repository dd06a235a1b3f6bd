// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_OBJECTS_OBJECT_STORAGE_HPP
#define PERDURE_SNAPSHOT_DETAIL_OBJECTS_OBJECT_STORAGE_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/snapshot/detail/objects/leaving_owners.hpp>
#include <perdure/snapshot/detail/objects/object_catalogue.hpp>
#include <perdure/snapshot/object_client.hpp>
#include <perdure/world/detail/call_cancellation.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/system.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <future>
#include <span>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure::detail {

struct no_pieces {};
template <class Client>
struct pieces_of {
    using type = no_pieces;
    static constexpr std::size_t bytes_min = 1;
    static constexpr std::size_t count_max = 1;
};
template <pieces_client Client>
struct pieces_of<Client> {
    using type = typename Client::pieces;
    static constexpr std::size_t bytes_min = Client::piece_bytes_min;
    static constexpr std::size_t count_max = Client::pieces_max;
};

/* The objects of one prefix: the catalogue, which has one owner at a time, and the parts that it names. */
template <object_client Client>
class object_storage {
    using pieces = pieces_of<Client>;

public:
    object_storage(Client c, object_backend_options o)
        : options(std::move(o)), client_(std::move(c))
    {
        if (options.part_bytes == 0)
            throw std::invalid_argument(
                "object_backend_options.part_bytes is 0; a part holds at least a byte");
        options.part_bytes = (std::max)(options.part_bytes, pieces::bytes_min);
    }
    ~object_storage() { leaving_owners::of_process().remove(owner_id_); }

    // One call may run beside the caller; every other one waits for it.
    Client& client()
    {
        if (background_.valid())
            background_.get();
        return client_;
    }
    template <class Call>
    void in_background(Call call)
    {
        client();
        // If no thread can be started, the call runs when it is awaited.
        background_ = std::async(std::launch::async | std::launch::deferred,
                                 [this, call = std::move(call)] { call(client_); });
    }

    object_backend_options options;
    object_catalogue catalogue;
    std::string tag;
    std::uint64_t owner = 0; // 0: not open
    // Saves writes of the catalogue: each commit reserves the next id, and removed ids leave the
    // catalogue with its next change.
    bool batches = false;
    std::uint64_t reserved_id = 0;        // Pending, and given to no upload yet. 0: none.
    std::vector<std::uint64_t> uploading; // The ids of the uploads that may still commit.
    std::vector<std::string> replaced;    // The next commit removes these entries.
    std::uint64_t dead_owner = 0;         // An opening may replace this one,
    std::uint64_t dead_revision = 0;      // but only in this revision, unless that is 0.
    bool ignores_conditions = false;      // The opening has found this out about the store.
    std::uint32_t lease_seconds = 0;      // See object_catalogue. Set it before the opening.
    bool was_emptied = false;             // See replace_missing(). Changes fail while it is set.

    // The owner's number in every attempt to open.
    std::uint64_t own_id(error_code& ec)
    {
        for (std::uint64_t id = 0; !ec && owner_id_ == 0; owner_id_ = id)
            draw(id, ec);
        return owner_id_;
    }
    // Announces that another thread will close it. That thread may be in a call now.
    // Returns false if the client may use the program's objects, which could be gone by then.
    // The second argument of is_self_contained() excludes derived clients.
    bool leave()
    {
        bool may_leave = false;
        if constexpr (requires(Client const& c) {
                          is_self_contained(c, std::type_identity<Client>());
                      })
            may_leave = is_self_contained(client_, std::type_identity<Client>());
        if (may_leave)
            leaving_owners::of_process().add(owner_id_);
        return may_leave;
    }

    bool is_leaving(std::uint64_t id) const
    {
        return id != 0 && std::ranges::count(leaving_owners::of_process().all(), id) != 0;
    }
    // Lets the cancellation end the calls of perdure's own clients.
    void obey([[maybe_unused]] call_cancellation const& cancellation)
    {
        if constexpr (requires { cancellation_of(client_); })
            cancellation_of(client()) = cancellation;
    }

    // A function that renews the lease, and that another thread may call during a long call of
    // this object. It shares nothing: the next change finds its tag stale, and reads the catalogue.
    // Empty if the client has no sibling. The second argument of sibling_of() excludes derived clients.
    shared_function<void()> renewer()
    {
        if constexpr (requires { sibling_of(client_, std::type_identity<Client>()); }) {
            auto sibling = sibling_of(client(), std::type_identity<Client>());
            return [other = new_shared<decltype(sibling)>(std::move(sibling)),
                    key = catalogue_key(), own = owner, is_bare = wants_bare_tags_] {
                error_code ec; // The owner's own calls report the store's faults.
                std::string current;
                auto const bytes = other->get(key, current, ec);
                auto found = ec ? object_catalogue() : decode_object_catalogue(bytes, ec);
                if (ec || found.owner != own)
                    return;
                ++found.revision;
                if (is_bare)
                    std::erase(current, '"');
                other->put_if(key, current, encode_object_catalogue(found), ec);
            };
        } else {
            return nullptr;
        }
    }

    std::string catalogue_key() const { return options.prefix + "catalogue"; }
    std::string part_key(std::uint64_t id, std::uint64_t n) const
    {
        return options.prefix + "part-" + std::to_string(id) + '-' + std::to_string(n);
    }

    // The size of every part but the last.
    std::uint64_t part_size() const
    {
        return std::uint64_t{options.part_bytes} * pieces::count_max;
    }

    // Reads the catalogue. A failure leaves the copy in memory unchanged.
    void read(error_code& ec)
    {
        std::string current;
        auto const bytes = client().get(catalogue_key(), current, ec);
        auto found = ec ? object_catalogue() : decode_object_catalogue(bytes, ec);
        if (batches && owner != 0 && is_missing(ec))
            replace_missing(ec);
        // A cache has answered. Its catalogue lacks objects that this owner has published.
        if (!ec && owner != 0 && found.owner == owner && found.revision < catalogue.revision)
            ec = make_error_code(boost::system::errc::resource_unavailable_try_again);
        if (ec)
            return;
        catalogue = std::move(found);
        tag = std::move(current);
        outcome_unknown_ = false;
    }

    // The same, but checks ownership. With the tag of another owner's catalogue, the next change
    // would steal it.
    void read_own(error_code& ec)
    {
        read(ec);
        if (!ec && !options.read_only && (owner == 0 || catalogue.owner != owner)) {
            owner = 0;
            ec = errc::locked;
        }
    }

    // Ceph returns tags in quotes, but matches them only without.
    put_outcome replace(std::string const& key, std::string if_tag,
                        std::span<std::byte const> bytes, error_code& ec)
    {
        if (wants_bare_tags_)
            std::erase(if_tag, '"');
        return client().put_if(key, if_tag, bytes, ec);
    }

    // Changes the catalogue. If the response is lost, checks whether the change was made.
    template <class Change>
    void update(Change change, error_code& ec)
    {
        error_code failed;
        for (int attempt = 0; attempt != 5; ++attempt) {
            if (check_owner(ec); ec)
                return;
            if (owner == 0) { // Another owner has taken over.
                ec = errc::locked;
                return;
            }
            if (was_emptied) {
                ec = make_error_code(boost::system::errc::no_such_file_or_directory);
                return;
            }
            auto next = catalogue;
            // This is another owner if the change takes the catalogue over.
            auto const before = catalogue.owner;
            ec = {};
            change(next, ec);
            if (ec)
                return;
            forget_removed(next);
            next.owner = owner;
            next.lease_seconds = lease_seconds;
            ++next.revision;
            auto const bytes = encode_object_catalogue(next);
            outcome_unknown_ = true;
            auto const used = tag;
            auto const put = replace(catalogue_key(), used, bytes, ec);
            if (!ec && put.stored) {
                catalogue = std::move(next);
                tag = put.tag;
                outcome_unknown_ = false;
                return;
            }
            failed = ec;
            read(ec);
            if (ec) {
                ec = failed ? failed : ec;
                return;
            }
            if (catalogue == next)
                return;                                    // It was stored.
            if (before != owner && !failed && tag == used) // The store refuses its own tag.
                wants_bare_tags_ = !wants_bare_tags_;
            bool const was_released = before != owner && catalogue.owner == 0;
            if (catalogue.owner != owner && catalogue.owner != before && !was_released) {
                owner = 0;
                ec = errc::locked;
                return;
            }
        }
        // Without tags nothing can be changed under a condition.
        ec = failed        ? failed
             : tag.empty() ? make_error_code(boost::system::errc::not_supported)
                           : make_error_code(boost::system::errc::resource_unavailable_try_again);
        if (!failed)
            ec = explained(ec, tag.empty()
                                   ? "the object store returns no ETag"
                                   : "the object store refuses the catalogue's ETag in If-Match");
    }

    // Reads the catalogue again after a change with an unknown outcome.
    void make_sure(error_code& ec)
    {
        if (outcome_unknown_ && owner != 0)
            read_own(ec);
    }

    // Removes an upload that was never published. If this fails, the next opening repeats it.
    void remove_parts(std::uint64_t id, std::uint64_t count)
    {
        error_code ignored;
        for (std::uint64_t n = 0; n != count; ++n)
            remove_part(part_key(id, n), true, ignored);
        if (!batches || owner == 0)
            return;
        // A backup repeats failed uploads for ever. The newest ones stay pending, because a part
        // may still be on its way to the store.
        constexpr std::size_t abandoned_max = 64;
        abandoned_.push_back(id);
        if (abandoned_.size() <= abandoned_max)
            return;
        leftovers_.push_back({abandoned_.front(), 0});
        abandoned_.erase(abandoned_.begin());
        error_code later; // The next removal repeats and reports it.
        remove_leftovers(later);
    }

    // Removes the pending ids that failed changes have left. Call it only after a change has
    // succeeded, because an earlier one could take effect until then.
    void remove_orphans()
    {
        auto const before = leftovers_.size();
        for (auto const& u : catalogue.pending) {
            auto const is_in = [&](auto const& ids) { return std::ranges::count(ids, u.id) != 0; };
            if (u.id != reserved_id && !is_in(uploading) && !is_in(abandoned_) &&
                !is_in(removed_) && std::ranges::count(leftovers_, u) == 0)
                leftovers_.push_back(u);
        }
        error_code later; // The next removal repeats and reports it.
        if (leftovers_.size() != before)
            remove_leftovers(later);
    }

    // Moves these entries to the pending uploads, whose parts the next removal deletes.
    static void unlist(object_catalogue& c, std::span<std::string const> names)
    {
        std::erase_if(c.entries, [&](object_catalogue::entry const& e) {
            if (e.put_aside || std::ranges::find(names, e.name) == names.end())
                return false;
            c.pending.push_back({e.id, (std::max<std::uint64_t>)(e.parts(), 1)});
            return true;
        });
    }

    // Removes objects with one change of the catalogue, and repeats the deletions that have failed.
    void remove(std::span<std::string const> names, error_code& ec)
    {
        ec = {};
        make_sure(ec);
        auto const is_named = [&](object_catalogue::entry const& e) {
            return !e.put_aside && std::ranges::find(names, e.name) != names.end();
        };
        if (!ec && std::ranges::any_of(catalogue.entries, is_named))
            update([&](object_catalogue& c, error_code&) { unlist(c, names); }, ec);
        if (ec || owner == 0)
            return;
        for (auto const& u : catalogue.pending) // Uploads in flight have no number of parts.
            if (u.parts != 0 && std::ranges::count(removed_, u.id) == 0 &&
                std::ranges::count(leftovers_, u) == 0)
                leftovers_.push_back(u);
        if (!leftovers_.empty())
            remove_leftovers(ec);
        if (ec)
            unlist_leftovers();
        else if (!unlisted_.empty())
            remove_unlisted(ec);
    }

    /// Takes ownership of the catalogue, and deletes the parts of uncommitted uploads and removed
    /// objects.
    void open(error_code& ec)
    {
        ec = {};
        if (owner != 0)
            return;
        if (options.read_only)
            return read(ec);
        std::uint32_t distance = 0;
        draw(distance, ec);
        auto replaceable = leaving_owners::of_process().all();
        // An earlier attempt of this object may have taken it, and lost the answer.
        replaceable.insert(replaceable.end(), {std::uint64_t{0}, dead_owner, own_id(ec)});
        if (ec)
            return;
        read(ec);
        if (is_missing(ec)) {
            catalogue = {};
            auto const put =
                client().put_new(catalogue_key(), encode_object_catalogue(catalogue), ec);
            tag = put.tag;
            auto const failed = ec;
            if (ec || !put.stored || put.tag.empty())
                read(ec);
            if (ec && failed)
                ec = failed;
        }
        if (!ec && std::ranges::count(replaceable, catalogue.owner) == 0 && !options.take_over)
            ec = errc::locked;
        if (ec)
            return;
        owner = owner_id_;
        reserved_id = 0;
        abandoned_.clear();
        uploading.clear(); // They are pending, so their parts go.
        checks_owner_ = checks_presence_ = false;
        std::string stale_tag;
        update(
            [&](object_catalogue& c, error_code& refused) {
                if (dead_revision != 0 && c.revision != dead_revision && c.owner != owner) {
                    refused = errc::locked; // The owner was alive after all.
                    return;
                }
                leftovers_ = c.pending;
                stale_tag = tag;
                // The catalogue may be new or an old copy, so its next ids may have been used. A
                // random distance avoids their parts, and removals that are still on their way.
                c.next_id += distance;
            },
            ec);
        if (ec) {
            owner = 0;
            return;
        }
        test_conditions(stale_tag);
        // A late renewal would overwrite a new owner's catalogue there.
        if (error_code later; ignores_conditions && std::exchange(lease_seconds, 0) != 0)
            update([](object_catalogue&, error_code&) {}, later);
        error_code later; // The next removal repeats and reports it.
        remove_leftovers(later);
    }

    void close() noexcept
    {
        if (owner == 0)
            return;
        try {
            error_code ec;
            if constexpr (requires { cancellation_of(client_); })
                cancellation_of(client()).begin_grace();
            batches = false; // A missing catalogue stays missing now.
            if (tag.empty()) // The store did not return a tag.
                read_own(ec);
            // After a renewer(), or a change whose answer was lost, the tag may be an old one.
            for (int reads = 0; !release(ec) && !ec && reads != 2; ++reads)
                read_own(ec);
        } catch (...) {
            // It stays locked; `take_over` opens it.
        }
        owner = 0;
    }

private:
    template <class Number>
    static void draw(Number& n, error_code& ec)
    {
        if (int const failed = detail::fill_random(&n, sizeof n); failed != 0)
            ec = error_code(failed, boost::system::system_category());
    }

    // Some stores report a missing object as "permission denied" to clients that may not list objects.
    static bool is_missing(error_code const& ec)
    {
        return ec == boost::system::errc::no_such_file_or_directory ||
               ec == boost::system::errc::permission_denied;
    }

    // Somebody may have emptied the store. Only a conditional write proves that, and it keeps the lock.
    void replace_missing(error_code& why)
    {
        if (checks_owner_ && why != boost::system::errc::no_such_file_or_directory)
            return;
        auto empty = catalogue;
        empty.entries.clear();
        empty.owner = owner;
        ++empty.revision;
        error_code ec;
        auto const put = client().put_new(catalogue_key(), encode_object_catalogue(empty), ec);
        if (ec ? !is_missing(ec) : put.stored)
            was_emptied = outcome_unknown_ = true;
        else if (ec)
            why = ec;
    }

    // Sends two writes that the store must refuse. They repeat the catalogue, so they change nothing.
    void test_conditions(std::string const& stale_tag)
    {
        auto const bytes = encode_object_catalogue(catalogue);
        error_code ec;
        ignores_conditions = replace(catalogue_key(), stale_tag, bytes, ec).stored ||
                             (!ec && client().put_new(catalogue_key(), bytes, ec).stored);
        checks_owner_ = ignores_conditions || ec;
        checks_presence_ = !checks_owner_ && may_replace_missing(stale_tag);
    }

    // MinIO before September 2025 does. A change would then restore a catalogue without its parts.
    bool may_replace_missing(std::string const& any_tag)
    {
        auto const key = options.prefix + "probe-" + std::to_string(owner);
        std::byte const content{};
        error_code ec;
        if (!replace(key, any_tag, {&content, 1}, ec).stored && (!ec || is_missing(ec)))
            return false;
        client().remove(key, ec);
        return true;
    }

    // Stands in for conditions that were not proved. Another owner may still come before the write.
    void check_owner(error_code& ec)
    {
        ec = {};
        if ((checks_owner_ || checks_presence_) && owner != 0)
            read_own(ec);
        if (ec ==
            boost::system::errc::resource_unavailable_try_again) // An older one of this owner.
            ec = {};
    }

    // Stops at the first failure, because the whole store may be away. That upload is tried last then.
    void remove_leftovers(error_code& ec)
    {
        while (!ec && !leftovers_.empty()) {
            auto const u = leftovers_.back();
            leftovers_.pop_back();
            // The last part goes first, so that count_parts() finds the others after a failure.
            for (auto n = u.parts != 0 ? u.parts : count_parts(u.id, ec); !ec && n != 0; --n)
                remove_part(part_key(u.id, n - 1), u.parts == 0 || !batches, ec);
            if (ec)
                leftovers_.insert(leftovers_.begin(), u);
            else
                removed_.push_back(u.id);
        }
        error_code ignored; // The next change forgets them too.
        if (!batches)
            update([](object_catalogue&, error_code&) {}, ignored);
    }

    // Each change sends the whole catalogue, so it must not grow while the store refuses deletions.
    void unlist_leftovers()
    {
        constexpr std::size_t listed_max = 256, unlisted_max = std::size_t{1} << 20;
        for (; batches && leftovers_.size() > listed_max; leftovers_.pop_back()) {
            removed_.push_back(leftovers_.back().id);
            if (unlisted_.size() != unlisted_max)
                unlisted_.push_back(leftovers_.back());
        }
    }
    // Only some, because new objects wait meanwhile.
    void remove_unlisted(error_code& ec)
    {
        for (; !unlisted_.empty() && leftovers_.size() < 64; unlisted_.pop_back())
            leftovers_.push_back(unlisted_.back());
        remove_leftovers(ec);
    }

    // Of an uncommitted upload. The first missing part counts, because it may have pieces.
    std::uint64_t count_parts(std::uint64_t id, error_code& ec)
    {
        std::uint64_t n = 0;
        for (std::byte first{}; !ec; ++n)
            client().get_range(part_key(id, n), 0, {&first, 1}, ec);
        if (is_missing(ec))
            ec = {};
        return n;
    }

    void remove_part(std::string const& key, [[maybe_unused]] bool may_have_pieces, error_code& ec)
    {
        if constexpr (pieces_client<Client>)
            if (error_code ignored; may_have_pieces) // The right to list them is optional.
                client().drop_pieces(key, ignored);
        client().remove(key, ec);
    }

    // `next` will replace the catalogue.
    void forget_removed(object_catalogue& next)
    {
        std::erase_if(removed_, [&](std::uint64_t id) {
            return std::erase_if(next.pending, [id](auto const& u) { return u.id == id; }) == 0;
        });
    }

    // Returns whether the lock is released. The conditional write fails after a takeover.
    bool release(error_code& ec)
    {
        check_owner(ec);
        if (ec || owner == 0)
            return owner == 0;
        auto free = catalogue;
        forget_removed(free);
        free.owner = 0;
        free.lease_seconds = 0;
        ++free.revision;
        return replace(catalogue_key(), tag, encode_object_catalogue(free), ec).stored;
    }

    Client client_;
    std::atomic<std::uint64_t> owner_id_{0};
    bool wants_bare_tags_ = false, checks_owner_ = false, checks_presence_ = false;
    bool outcome_unknown_ = false; // The stored catalogue may differ from the last one read.
    std::vector<object_catalogue::upload> leftovers_; // Pending, and their parts must go.
    std::vector<object_catalogue::upload> unlisted_;  // The same, but no longer in the catalogue.
    std::vector<std::uint64_t> removed_;   // Ids that leave pending with the next change.
    std::vector<std::uint64_t> abandoned_; // Pending ids of failed uploads.
    std::future<void> background_;
};

} // namespace perdure::detail

#endif
