// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_HELD_VERSIONS_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_HELD_VERSIONS_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/versioned_class.hpp>

#include <boost/core/demangle.hpp>

#include <atomic>
#include <cstdint>
#include <utility>

namespace perdure::detail {

/* The older class versions in which a state is saved, so that an older program can load it.
 *
 * Such a snapshot lacks the newer fields. They may have values once the state has read data with a
 * newer version, as after the rollback of a later deployment. So that releases the hold. The older
 * program cannot read that data anyway.
 *
 * Thread-safe, because snapshots are encoded and decoded beside the loop.
 */
class held_versions {
public:
    /// @param option  the name of the option that lists them
    /// @throws std::invalid_argument if the program saves no class of a listed name
    held_versions(class_versions limits, char const* option) : limits_(std::move(limits))
    {
        for (auto const& limit : limits_) {
            auto const* known = versioned_class::newest;
            while (known && known->name != limit.name)
                known = known->next;
            if (!known)
                throw_bad_value(option, boost::core::demangle(limit.name.c_str()),
                                "a class with a version that this program saves");
        }
    }

    /// For portable_oarchive::write_for. Null if there is no hold, or once it is released.
    class_versions const* for_saving() const noexcept
    {
        return is_released_ || limits_.empty() ? nullptr : &limits_;
    }

    /// An archive has read a class, whose name is that of class_version.
    void on_read(char const* name, std::uint32_t version) noexcept
    {
        for (auto const& limit : limits_)
            if (version > limit.version && limit.name == name)
                is_released_ = true;
    }

private:
    class_versions const limits_;
    std::atomic<bool> is_released_ = false;
};

} // namespace perdure::detail

#endif
