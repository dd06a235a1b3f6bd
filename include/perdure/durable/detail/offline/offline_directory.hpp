// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_OFFLINE_OFFLINE_DIRECTORY_HPP
#define PERDURE_DURABLE_DETAIL_OFFLINE_OFFLINE_DIRECTORY_HPP

#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/state_recovery.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/catalogue.hpp>
#include <perdure/snapshot/detail/store/make_snapshot_engine.hpp>
#include <perdure/snapshot/detail/store/snapshot_edge.hpp>
#include <perdure/snapshot/detail/store/writer.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/wal/detail/repair/closed_log.hpp>
#include <perdure/world/detail/any_world.hpp>

#include <boost/system/system_error.hpp>

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <utility>

namespace perdure::detail {

/// Reads or writes the directory of a state without an engine, as a restore in a program needs it.
/// All functions block, and throw boost::system::system_error.
class offline_directory {
public:
    /// @param options  have passed checked()
    offline_directory(any_world world, durable_options options)
        : world_(std::move(world)), options_(std::move(options))
    {
        options_.log.directory = paths_.log();
        options_.snapshots.trial_load = nullptr; // It would need memory for another state.
    }

    any_world const& world() const noexcept { return world_; }
    durable_options const& options() const noexcept { return options_; }

    /// Refuses the data of another class, or with other commands, as an opening does.
    void check_owner(durable_types const& types)
    {
        error_code ec;
        auto stored = paths_.read_identity(files_, ec);
        check(ec, paths_.root());
        if (auto const other =
                stored.manifest ? other_owner(*stored.manifest, options_.log.type, class_of(types))
                                : "";
            !other.empty())
            check(errc::wrong_type, other);
        if (auto const moved = merge_commands(stored.commands, listed_commands(types));
            !moved.empty())
            check(errc::wrong_type, text_of_moved(moved, paths_.root()));
    }

    /// The newest snapshot, if there is one. `next` becomes the first position that it lacks.
    std::optional<durable_image> load(durable_codec const& codec, position& next)
    {
        value_loader<durable_image, trial_codec> loader({codec});
        snapshot_report report;
        error_code ec;
        auto const info = make_snapshot_engine(world_, paths_.snapshots(), options_.snapshots)
                              ->load_newest(loader, report, ec);
        next = ec ? 1 : codec.next_position(info.position);
        if (ec == errc::no_snapshot)
            return std::nullopt;
        check(ec, "its snapshot" + (report.passed.empty() ? "" : ", " + report.passed[0].detail));
        return loader.take();
    }

    /// Calls `bool f(position, std::span<std::byte const>)` for each record, until it returns false.
    template <class F>
    void read_log(F f)
    {
        error_code ec;
        directory_source<any_files> source(files_, paths_.log());
        source.list(ec);
        check(ec, paths_.log());
        auto const& o = options_.log;
        auto const log = log_recovery(source, {.packing = o.packing, .type = o.type}).run();
        check(log.error, paths_.log());
        bool wants_more = true;
        for (log_reader reader(log.readable, log.front, o.packing);
             wants_more && !ec && reader.advance(source, ec);)
            reader.visit([&](position at, std::span<std::byte const> record) {
                wants_more = wants_more && f(at, record);
            });
        check(ec, paths_.log());
    }

    /// Makes a new directory: a snapshot, and a log with one record at `image.complete`.
    void write(durable_codec const& codec, durable_image const& image,
               std::span<std::byte const> record)
    {
        error_code ec;
        snapshot_catalogue store(directory_backend(files_, paths_.snapshots()), options_.snapshots);
        auto writer =
            store.begin(codec.stored_position(image.complete), codec.id(), codec.version(), ec);
        check(ec, paths_.snapshots());
        chunk_sink sink([&](chunk_buffer chunk) {
            writer.value().append(chunk.bytes(), ec);
            check(ec, paths_.snapshots());
            return chunk;
        });
        codec.encode(image, sink);
        sink.finish();
        store.publish(writer.value(), ec);
        if (!ec)
            write_log(
                files_, options_.log, {world_.entropy(), world_.entropy() | 1}, image.complete,
                world_.entropy(), [record](auto&& add, error_code&) { add(record); }, ec);
        if (!ec)
            files_.sync_directory(paths_.root(), ec);
        check(ec, paths_.root());
    }

private:
    struct trial_codec : durable_codec {
        void decode(byte_source& source, durable_image& image) const
        {
            image.use = state_use::trial;
            durable_codec::decode(source, image);
        }
    };

    static void check(error_code const& ec, std::string const& what)
    {
        if (ec)
            throw boost::system::system_error(ec, what);
    }

    any_world world_;
    any_files files_ = world_.blocking_files();
    durable_options options_;
    state_directory paths_{options_.directory};
};

} // namespace perdure::detail

#endif
