// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_SNAPSHOT_ENGINE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_SNAPSHOT_ENGINE_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/snapshot/detail/store/content.hpp>
#include <perdure/snapshot/detail/store/state_class.hpp>
#include <perdure/snapshot/options.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/snapshot/slices.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/call_target.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

/* A store of snapshots, behind the templates of basic_snapshot_store, which turn the user's type into one of these. */
namespace perdure::detail {

/// A value that is saved.
struct snapshot_value {
    virtual ~snapshot_value() = default;
    virtual void encode(byte_sink&) const = 0; ///< May throw.
    /// For a value that was encoded earlier, after encode(): its next chunk, or an empty one.
    virtual chunk_buffer take_chunk() const { return {}; }
};

/// A state that is encoded a slice at a time; see slice_generator.
struct slice_source {
    virtual ~slice_source() = default;
    virtual bool encode_some(portable_oarchive&) = 0; ///< May throw.
};

/// Reads values of a type by a codec; see snapshot_codec.
struct snapshot_loader {
    virtual ~snapshot_loader() = default;
    virtual std::uint32_t codec() const = 0;
    virtual bool reads(std::uint32_t version) const = 0;
    /// Starts again with fresh values for this many partitions. Returns false if that number is not
    /// supported.
    virtual bool begin(std::uint32_t partitions) = 0;
    virtual void decode(std::uint32_t partition, byte_source&) = 0; ///< May throw.
    virtual void clear() = 0;
    virtual state_class owner() const { return {}; } ///< See snapshot_header::owner.
};

/// A save that was prepared. The handler is pushed into `waiting` before it starts.
struct snapshot_save {
    explicit snapshot_save(asio::any_io_executor e) : waiting(std::move(e)) {}
    virtual ~snapshot_save() = default;
    /// Starts the save. `position` names the log records that it includes, and the codec decodes
    /// it.
    virtual void start(std::uint64_t position, std::uint32_t codec,
                       std::uint32_t codec_version) = 0;

    waiter_queue<void(error_code, snapshot_info)> waiting;
    state_class owner; ///< See snapshot_header::owner. Set it before start().
};

/// A prepared load, used in the same way.
struct snapshot_load {
    explicit snapshot_load(asio::any_io_executor e) : waiting(std::move(e)) {}
    virtual ~snapshot_load() = default;
    virtual void start() = 0;

    waiter_queue<void(error_code, snapshot_info, snapshot_report)> waiting;
};

/// Calls `load` with the bytes of a published snapshot, and returns why that fails, in words. It
/// blocks, may run beside the store's operations, and may outlive the store.
using snapshot_read_function = shared_function<std::string(
    std::uint64_t id, std::function<void(byte_source&)> const& load, error_code&)>;

class snapshot_engine : public call_target {
public:
    virtual ~snapshot_engine() = default;

    virtual asio::any_io_executor const& executor() const noexcept = 0;
    /// The store's owner is gone.
    virtual void cancel_all() = 0;
    void abandon() { cancel_all(); }

    /// The next save shares no chunk with older snapshots, because one of these is damaged.
    virtual void share_nothing() = 0;
    /// The class versions in which to encode a value now; null: the newest. Any thread may call it.
    virtual class_versions const* written_versions() const noexcept = 0;
    /// The trial of the options, or else `usual` within the limits of memory; empty if both are. Any
    /// thread may call it. Use the result only while the store exists.
    virtual std::function<void(byte_source&)>
    trial(std::function<void(byte_source&)> usual) const = 0;
    /// Encodes the value before it returns. `load` is its trial, unless the options have one or it is empty.
    virtual std::shared_ptr<snapshot_save> save(snapshot_value const&,
                                                std::function<void(byte_source&)> load) = 0;
    /// One source a partition; on the loop, or on `elsewhere`. If that is empty, in file jobs of their own.
    virtual std::shared_ptr<snapshot_save> save(std::vector<std::unique_ptr<slice_source>>,
                                                slice_options,
                                                std::optional<asio::any_io_executor> elsewhere) = 0;
    /// The loader is called off the loop; partitions side by side on `elsewhere`, if there is one.
    virtual std::shared_ptr<snapshot_load> load(std::shared_ptr<snapshot_loader>,
                                                std::optional<asio::any_io_executor> elsewhere) = 0;

    // For the snapshots of a log; see durable_snapshots.
    virtual std::shared_ptr<snapshot_load> load_for_log(std::shared_ptr<snapshot_loader>,
                                                        std::uint64_t log_start) = 0;
    virtual std::shared_ptr<snapshot_load> settle() = 0;
    /// Calls `encode` off the loop, with a sink that leads to the file, and then `encoded` on the loop.
    /// It calls neither if the save ends before that. Nor does it call `encoded` if the value must not
    /// change until its trial has ended: see member_watch::may_copy_static. If `encoded` is empty, nobody waits for the
    /// encoding, so the save gives way to other writers of its disk.
    virtual std::shared_ptr<snapshot_save> stream(shared_function<void(byte_sink&)> encode,
                                                  shared_function<void()> encoded) = 0;
    virtual std::optional<std::vector<std::uint64_t>> kept() const = 0;
    virtual kept_keys const& keys() const = 0;
    /// Null if the back end takes one call at a time.
    virtual snapshot_read_function reader() const = 0;
    /// See durable_snapshots.
    virtual void drop_older(shared_function<void(bool)> done) = 0;
    virtual void close(shared_function<void()>) = 0;

    // Blocking: nothing else may be under way.
    virtual snapshot_info load_newest(snapshot_loader&, snapshot_report&, error_code&) = 0;
    virtual std::vector<std::uint64_t> ids(error_code&) = 0;
    virtual snapshot_content read(std::uint64_t id, error_code&) = 0;
    virtual void put_aside(std::uint64_t id, error_code&) = 0;
    virtual snapshot_counters counters() const = 0;
};

/// @throws std::invalid_argument naming field, value and rule of the options.
template <class World>
std::shared_ptr<snapshot_engine> make_snapshot_engine(World const&, std::string directory,
                                                      snapshot_options);
template <class World, snapshot_backend Backend>
std::shared_ptr<snapshot_engine> make_snapshot_engine(World const&, Backend, snapshot_options);

} // namespace perdure::detail

#endif
