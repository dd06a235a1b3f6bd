// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_STATE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_STATE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/snapshot/catalogue.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/world/any_world.hpp>

#include <algorithm>
#include <concepts>
#include <utility>
#include <vector>

namespace perdure::detail {

// Something that a store has begun and that waits for file jobs.
class store_operation {
public:
    virtual void cancel() = 0;

protected:
    ~store_operation() = default;
};

/* What a store shares with its operations. The catalogue belongs to the blocking side as long as
 * there are any; everything else to the loop's.
 */
template <class World, snapshot_backend Backend = directory_backend<typename World::files>>
class store_state {
public:
    using catalogue_type = snapshot_catalogue<Backend>;
    // Others have one connection, and take one call at a time.
    static constexpr bool reads_beside =
        std::same_as<Backend, directory_backend<typename World::files>>;

    store_state(World w, catalogue_type c) : world(std::move(w)), catalogue(std::move(c)) {}

    World world;
    catalogue_type catalogue;
    bool shares_nothing = false; // In the next save. Only file jobs may tell the catalogue.

    bool idle() const noexcept { return operations_.empty(); }
    void add(store_operation& o)
    {
        PERDURE_COSTLY_ASSERT(std::ranges::find(operations_, &o) == operations_.end());
        operations_.push_back(&o);
    }
    void remove(store_operation& o) noexcept { std::erase(operations_, &o); }

    void cancel_all()
    {
        // Completions are posted, so none changes the list here.
        for (store_operation* o : operations_)
            o->cancel();
    }

private:
    std::vector<store_operation*> operations_;
};

} // namespace perdure::detail

#endif
