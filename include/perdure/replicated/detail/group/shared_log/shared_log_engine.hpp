// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_SHARED_LOG_ENGINE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_SHARED_LOG_ENGINE_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/detail/volume.hpp>
#include <perdure/wal/options.hpp>

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace perdure {

struct replicated_options;

namespace detail {

class any_world;
class durable_log;
struct log_place;
template <class World>
class log_share;

/// What a shared log tells a member. The member must not call the log meanwhile.
enum class shared_log_news : std::uint8_t {
    needs_snapshot, ///< See save_planner.
    has_place,      ///< See save_places.
    cannot_read,    ///< Damage keeps the member's records from being moved.
};

using log_share_factory =
    std::unique_ptr<durable_log>(any_world const&, replicated_options const&, log_place const&,
                                 shared_function<void(shared_log_news)> const&);
template <class World>
std::unique_ptr<durable_log> make_log_share(World const&, replicated_options const&,
                                            log_place const&,
                                            shared_function<void(shared_log_news)> const&);

/// The functions of shared_log, which its engine implements.
class shared_log_engine {
public:
    virtual std::vector<std::string> unused() const = 0;
    virtual bool forget(std::string const& group) = 0;

protected:
    ~shared_log_engine() = default;
};

/// The contents of a shared_log.
struct shared_log_state {
    log_share_factory* make_share; ///< Members call only this, so that they do not compile it.
    wal_options options;
    std::weak_ptr<shared_log_engine> engine{};        ///< While a member uses it.
    shared_function<void(volume const&)> on_volume{}; ///< Gets each measurement. It may be empty.
};

} // namespace detail
} // namespace perdure

#endif
