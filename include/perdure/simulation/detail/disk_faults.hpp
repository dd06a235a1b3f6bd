// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_DISK_FAULTS_HPP
#define PERDURE_SIMULATION_DETAIL_DISK_FAULTS_HPP

#include <perdure/simulation/disk.hpp>
#include <perdure/simulation/options.hpp>
#include <perdure/simulation/random.hpp>

#include <cstdint>
#include <string_view>

namespace perdure::simulation::detail {

/** The faults of a machine's disk that outlast the call in which they happen.
 *
 *  They draw from a stream of their own, and nothing while their options are 0: a run without them
 *  does not depend on them.
 */
class disk_faults {
public:
    disk_faults(std::uint64_t seed, std::string_view machine) : random_(seed, machine) {}

    bool happens(double probability) { return probability != 0 && random_.chance(probability); }
    /// Draws how many of `n` bytes a failed call has transferred.
    std::uint64_t part_of(std::uint64_t n) { return random_.below(n + 1); }

    /// Whether the file system takes no changes, after an error.
    bool is_read_only() const noexcept { return read_only_; }
    void become_read_only() noexcept { read_only_ = true; }

    struct damage {
        std::uint64_t pages_unreadable = 0, bits_flipped = 0;
    };
    /// Starts the machine after a power cut. Its cache is empty, so damage on the disk becomes
    /// visible.
    damage start(disk& d, disk_options const& o)
    {
        read_only_ = false;
        damage done;
        if (o.page_unreadable == 0 && o.page_rotten == 0)
            return done;
        for (auto const& path : d.paths())
            for (auto const offset : d.written_pages(path)) {
                if (happens(o.page_rotten)) {
                    // The last page may end before the byte that was drawn.
                    auto const at = offset + random_.below(page_size);
                    d.flip(path, at < d.size(path) ? at : offset,
                           static_cast<int>(random_.below(8)));
                    ++done.bits_flipped;
                }
                if (happens(o.page_unreadable)) {
                    d.spoil(path, offset);
                    ++done.pages_unreadable;
                }
            }
        return done;
    }

private:
    random_stream random_;
    bool read_only_ = false;
};

} // namespace perdure::simulation::detail

#endif
