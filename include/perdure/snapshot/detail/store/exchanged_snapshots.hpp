// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_EXCHANGED_SNAPSHOTS_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_EXCHANGED_SNAPSHOTS_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/store/make_snapshot_engine.hpp>
#include <perdure/snapshot/detail/store/save_operation.hpp>
#include <perdure/snapshot/detail/store/stored_snapshot.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/snapshot/options.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <utility>

namespace perdure::detail {

/// A directory of snapshots that can also be received from other machines, and sent to them.
template <class World>
class exchanged_snapshots final
    : public stored_snapshots<World, directory_backend<typename World::files>> {
    using base = stored_snapshots<World, directory_backend<typename World::files>>;
    using typename base::state;

public:
    using arriving = save_operation<state>;
    using opened =
        stored_snapshot<directory_backend<typename World::files>, std::string (*)(std::uint64_t)>;

    exchanged_snapshots(World const& world, std::string directory, snapshot_options options)
        : base(world, directory_backend(world.blocking_files(), std::move(directory)),
               std::move(options))
    {
    }

    /// For an owner that keeps other processes and objects out itself. Call it before any operation.
    void do_without_lock() const
    {
        this->shared()->has_no_lock = true;
        skip_lock(this->shared()->inventory().backend);
    }

    /// A save of bytes that come encoded. `load` reads the snapshot on another thread before it counts; if it throws, there is none.
    std::shared_ptr<arriving> take(std::function<void(byte_source&)> load) const
    {
        return new_shared<arriving>(this->shared(), std::move(load));
    }

    /// opened::read_at. If the bytes are bad, the next snapshot shares none with older ones. For file jobs.
    std::size_t read_at(opened& from, std::uint64_t offset, std::span<std::byte> out,
                        error_code& ec) const
    {
        auto const n = from.read_at(offset, out, ec);
        if (ec == condition::corruption || is_read_error(ec)) {
            auto const lock = this->shared()->lock(ec);
            this->shared()->catalogue.share_nothing();
        }
        return n;
    }

    /// Calls f(error_code, std::shared_ptr<opened>) with the newest one whose frame is whole.
    template <class F>
    void open_newest(F f) const
    {
        // The files belong to the catalogue.
        struct kept {
            std::shared_ptr<state> owner;
            std::unique_ptr<opened> snapshot;
        };
        // A large save holds the lock during its sync, for which the log's syncs must not wait.
        this->shared()->world.apart().file_job(
            [owner = this->shared()](auto&, error_code& ec) {
                auto const lock = owner->lock(ec);
                if (ec)
                    return std::shared_ptr<opened>();
                auto const k = new_shared<kept>(kept{owner, newest(owner->catalogue, ec)});
                return std::shared_ptr<opened>(k, k->snapshot.get());
            },
            std::move(f));
    }

private:
    using catalogue = typename state::catalogue_type;

    static std::unique_ptr<opened> newest(catalogue& all, error_code& ec)
    {
        auto const ids = all.ids(ec);
        if (!ec)
            ec = errc::no_snapshot;
        std::unique_ptr<opened> found;
        for (auto id = ids.rbegin(); id != ids.rend(); ++id) {
            found = std::make_unique<opened>(all.backend(), catalogue::name_of(*id),
                                             &catalogue::pack_of, all.known(),
                                             all.options().keys.get(), ec);
            if (ec != condition::corruption)
                break;
        }
        return ec ? nullptr : std::move(found);
    }
};

} // namespace perdure::detail

#endif
