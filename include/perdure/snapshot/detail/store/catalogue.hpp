// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_CATALOGUE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_CATALOGUE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/snapshot/detail/store/incremental_writer.hpp>
#include <perdure/snapshot/detail/store/partition_source.hpp>
#include <perdure/snapshot/detail/store/reader.hpp>
#include <perdure/snapshot/detail/store/snapshot_choice.hpp>
#include <perdure/snapshot/detail/store/snapshot_inventory.hpp>
#include <perdure/snapshot/detail/store/writer.hpp>
#include <perdure/snapshot/options.hpp>
#include <perdure/snapshot/report.hpp>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <exception>
#include <functional>
#include <map>
#include <new>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/** The snapshots of one store on any back end: which there are, which is good, which may go.
 *
 *  Blocking, used from one thread at a time; basic_snapshot_store drives it off the loop.
 *
 *  Objects of the back end: `snapshot-<id, 20 digits>.snap`; `snapshot-<id>.pack` with chunks that
 *  snapshots from that id on share; and `snapshot-<id>.attempt-<n>` while the n-th load of that
 *  snapshot has not ended well. Other names, and ids above 2^62, are a stranger's and left alone.
 *
 *  @par Invariants
 *  1. An id is given once: the next one is above every id that is or was seen, also of those put aside.
 *  2. A good snapshot is removed only when `generations` newer ones were published durably. One that a load of this object
 *     passed over is not among them; it is removed when it is older than all good ones that stay. One whose trial has not
 *     ended is not among them either, and stays. Only a state on a full disk asks for snapshot_inventory::drop_older.
 *  3. One that was put aside is never removed here. One bad read, or one incomplete listing, proves nothing.
 *  4. A pack is published before a snapshot refers to it, and removed only after the last one that
 *     does was removed.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <snapshot_backend Backend>
class snapshot_catalogue {
public:
    /// Writes one snapshot, alone or sharing chunks; see snapshot_writer.
    class writer {
    public:
        /// Adds 1 to chunk_size raw bytes to a partition. The first error stays.
        void append(std::span<std::byte const> raw, error_code& ec, std::uint16_t partition = 0)
        {
            whole_ ? whole_->append(raw, ec, partition) : shared_->append(raw, ec, partition);
        }
        /// In how many parts the state is encoded, 1 to partitions_max; 1 if this is not called.
        void partitions(std::uint32_t n) noexcept
        {
            whole_ ? whole_->partitions(n) : shared_->partitions(n);
        }

    private:
        friend class snapshot_catalogue;
        friend void reserve_shapes(writer& w)
        {
            if (w.whole_)
                reserve_shapes(*w.whole_);
        }
        friend void add_shapes(writer& w, std::vector<std::byte> shapes)
        {
            w.whole_ ? add_shapes(*w.whole_, std::move(shapes)) : add_shapes(*w.shared_, std::move(shapes));
        }
        friend typename Backend::upload* upload_of(writer& w) noexcept
        {
            return w.whole_ ? upload_of(*w.whole_) : upload_of(*w.shared_);
        }
        using whole = snapshot_writer<typename Backend::upload>;
        using incremental = incremental_writer<Backend>;
        writer(snapshot_header h, whole&& w) : header_(std::move(h)), whole_(std::move(w)) {}
        writer(snapshot_header h, incremental&& w) : header_(std::move(h)), shared_(std::move(w)) {}
        snapshot_header header_;
        // One of the two. Every program with a state compiles this class, and a std::variant compiles more slowly.
        std::optional<whole> whole_;
        std::optional<incremental> shared_;
    };

    /// Touches nothing. Throws std::invalid_argument as validate.
    snapshot_catalogue(Backend backend, snapshot_options options)
        : store_(std::move(backend), std::move(options))
    {
    }

    /// Makes the back end ready. Every function does it first; again: no effect.
    void open(error_code& ec) { store_.open(ec); }

    /// Begins a snapshot under the next id.
    std::optional<writer> begin(std::uint64_t position, std::uint32_t codec,
                                std::uint32_t codec_version, error_code& ec,
                                state_class const& owner = {})
    {
        open(ec);
        if (!ec && store_.next_id > listing::id_max)
            ec = errc::too_large; // It would not be seen again.
        if (ec)
            return std::nullopt;
        snapshot_header h;
        h.id = store_.next_id;
        h.position = position;
        h.type = options().type;
        h.schema_version = options().schema_version;
        h.codec = codec;
        h.codec_version = codec_version;
        h.log_id = options().log_id;
        h.creator = creator();
        h.owner = owner;
        if (options().encrypts.value_or(false))
            detail::chunk_cipher::prepare(h, *options().keys, std::exchange(store_.salt, {}), ec);
        if (ec)
            return std::nullopt;
        if (options().incremental.enabled)
            return begin_incremental(std::move(h), ec);
        auto upload = store_.backend.create(name_of(h.id), ec);
        if (error_code ignored; ec == errc::locked)
            store_.scan(ignored); // The next id must be above those of the other process.
        if (ec)
            return std::nullopt;
        ++store_.next_id;
        return writer(h, typename writer::whole(std::move(upload), h, options().compression,
                                                options().keys.get()));
    }

    /** Publishes a snapshot, then removes those that are too old and packs that none needs.
     *
     *  With options().trial_load it is loaded first, and removed again if that fails.
     *  An error of the removal is not one of the save: the next save tries again.
     */
    snapshot_info publish(writer& w, error_code& ec)
    {
        auto info = commit(w, ec);
        if (ec || !options().trial_load)
            return info;
        auto why = trial(info.id, ec);
        info = settle(std::move(info), std::move(why), ec);
        if (!ec)
            open(ec); // Reports a check that failed during the removal.
        return info;
    }

    /** publish in three steps, where a trial load shall not hold up others: commit, which is all without
     *  options().trial_load; trial; settle.
     */
    snapshot_info commit(writer& w, error_code& ec)
    {
        BOOST_ASSERT(w.whole_.has_value() != w.shared_.has_value());
        auto info = w.whole_ ? w.whole_->commit(ec) : w.shared_->commit(ec);
        if (ec)
            return info;
        if (auto& shared = w.shared_) {
            store_.sharing.saved(info.id, shared->shared());
            store_.counters.bytes_written += shared->counters().bytes_written;
            store_.counters.chunks_written += shared->counters().chunks_written;
            store_.counters.chunks_shared += shared->counters().chunks_shared;
        } else {
            store_.counters.bytes_written += info.size;
            store_.counters.chunks_written += info.chunks;
        }
        BOOST_ASSERT(info.id != 0);
        ++store_.counters.snapshots;
        store_.published(w.header_);
        if (options().trial_load) {
            store_.on_trial.insert(info.id);
            std::set<std::uint64_t> marks;
            store_.mark(info.id, marks); // If the trial ends the process, the next one knows.
        } else {
            ec = store_.remove_old();
        }
        return info;
    }

    /// Loads a snapshot by options().trial_load, and forgets it; as below.
    std::string trial(std::uint64_t id, error_code& ec) { return trial(id, options().trial_load, ec); }
    /// Has `load` read a snapshot; returns why that fails, in words. May run beside the catalogue's other functions, if
    /// the back end can `find` beside its own.
    std::string trial(std::uint64_t id, std::function<void(byte_source&)> const& load, error_code& ec)
    {
        detail::snapshot_frame frame;
        auto object = store_.find(id, frame, ec);
        if (ec)
            return "it cannot be read back";
        auto packs = store_.packs();
        detail::chunk_reader chunks(object, frame, store_.known, packs, options().keys.get());
        for (std::uint32_t p = 0; p != frame.footer.partitions; ++p) {
            detail::partition_source source(chunks, frame, p);
            std::string said;
            try {
                load(source);
                continue;
            } catch (std::bad_alloc const&) {
                ec = make_error_code(boost::system::errc::not_enough_memory);
                said = "there is no memory for another copy of the state";
            } catch (std::exception const& e) {
                ec = errc::cannot_decode;
                said = e.what();
            } catch (...) {
                ec = errc::cannot_decode;
            }
            if (source.read_error())
                ec = source.read_error();
            return detail::with_place(said, source.where());
        }
        return {};
    }

    /// After a trial that ended with `ec` and `why`: takes the snapshot away if it failed, then removes old ones.
    snapshot_info settle(snapshot_info info, std::string why, error_code const& ec)
    {
        store_.end_trial(info.id, !ec);
        if (ec) {
            if ((ec == condition::corruption && ec != errc::cannot_decode) || detail::is_read_error(ec))
                share_nothing_ = true; // A chunk rots that later snapshots would share.
            info = {};
            info.detail = std::move(why);
        }
        store_.remove_old();
        return info;
    }

    /// Of this object.
    snapshot_counters const& counters() const noexcept { return store_.counters; }

    /** Finds the newest snapshot that is intact and that `decode` accepts.
     *
     *  decode(snapshot_content const&, error_code&) gets verified bytes of the right type and codec. They are all
     *  in memory, unlike in the loads of a basic_snapshot_store.
     *
     *  @par Errors  see basic_snapshot_store::load_newest.
     */
    template <class Reads, class Decode>
    snapshot_info load_newest(std::uint32_t codec, Reads&& reads, Decode&& decode,
                              snapshot_report& report, error_code& ec)
    {
        return load_newest_of(
            [&](snapshot_header const& h) {
                return h.codec != codec            ? error_code(errc::wrong_type)
                       : !reads(h.codec_version) ? error_code(errc::unsupported_version)
                                                   : error_code();
            },
            decode, report, ec);
    }

    /** The same for several codecs: `refusal(snapshot_header const&)` returns no error for what
     *  `decode` can read, else errc::wrong_type or errc::unsupported_version.
     */
    template <class Refusal, class Decode>
    snapshot_info load_newest_of(Refusal&& refusal, Decode&& decode, snapshot_report& report,
                                 error_code& ec)
    {
        report = {};
        detail::snapshot_choice<Backend> choice(store_, std::nullopt);
        auto info = choice.load(&detail::snapshot_inventory<Backend>::read, refusal, decode, ec);
        report = choice.conclude(ec);
        return info;
    }

    /// The snapshots that are there, oldest first; nothing is verified.
    std::vector<std::uint64_t> ids(error_code& ec)
    {
        open(ec);
        return ec ? std::vector<std::uint64_t>() : store_.scan(ec).snapshots();
    }

    /// A chunk was found bad that the next snapshot would share: it shares none.
    void share_nothing() noexcept { share_nothing_ = true; }

    /// Reads and verifies one snapshot; nothing is marked or put aside.
    snapshot_content read(std::uint64_t id, error_code& ec)
    {
        open(ec);
        return ec ? snapshot_content() : store_.read(id, ec);
    }

    /// Puts a snapshot aside by hand, so that the next load passes it over.
    void put_aside(std::uint64_t id, error_code& ec)
    {
        open(ec);
        if (!ec)
            store_.put_aside(id, ec);
    }

    /// Where the snapshots are.
    Backend& backend() noexcept { return store_.backend; }
    /// What the snapshot with an id is called there.
    static std::string name_of(std::uint64_t id) { return listing::name_of(id); }
    /// What the pack is called whose chunks snapshots from that id on share.
    static std::string pack_of(std::uint64_t id) { return listing::pack_of(id); }
    /// The ways to decompress.
    std::span<compressor const> known() const noexcept { return store_.known; }
    /// As given.
    snapshot_options const& options() const noexcept { return store_.options; }

private:
    using listing = detail::snapshot_listing;

    friend detail::snapshot_inventory<Backend>& inventory_of(snapshot_catalogue& c) noexcept
    {
        return c.store_;
    }

    std::optional<writer> begin_incremental(snapshot_header h, error_code& ec)
    {
        auto const all = store_.scan(ec);
        if (ec)
            return std::nullopt;
        h.id = store_.next_id++;
        BOOST_ASSERT(!all.ids.contains(h.id) && !all.packs.contains(h.id));
        BOOST_ASSERT(h.id > all.newest_aside);
        auto const every = options().incremental.full_every;
        auto base = std::exchange(share_nothing_, false) || (every != 0 && h.id % every == 0)
                        ? nullptr
                        : store_.base(all, h);
        store_.sharing.pin(base);
        return writer(h, typename writer::incremental(store_.backend, name_of(h.id), pack_of(h.id), h,
                                                      options().compression, options().incremental,
                                                      std::move(base), options().keys.get()));
    }

    static std::string creator()
    {
        return "perdure " + std::to_string(PERDURE_VERSION_MAJOR) + '.' +
               std::to_string(PERDURE_VERSION_MINOR) + '.' + std::to_string(PERDURE_VERSION_PATCH);
    }

    detail::snapshot_inventory<Backend> store_;
    bool share_nothing_ = false; // in the next snapshot
};

} // namespace perdure::detail

#endif
