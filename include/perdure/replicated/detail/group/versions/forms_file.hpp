// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_VERSIONS_FORMS_FILE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_VERSIONS_FORMS_FILE_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <cstddef>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Writes the file `forms`, so that you can go back to perdure 0.3: see released_members. A write
/// that fails is repeated at the next start.
template <class World>
class forms_file : public std::enable_shared_from_this<forms_file<World>> {
public:
    forms_file(World world, std::string directory)
        : world_(std::move(world)), directory_(std::move(directory))
    {
    }

    /// Writes one file at a time. The last bytes that arrive meanwhile go into the next write.
    void write(std::vector<std::byte> bytes)
    {
        if (std::exchange(writing_, true))
            return void(next_ = std::move(bytes));
        world_.file_job(
            [directory = directory_, bytes = std::move(bytes)](auto& files, error_code& ec) {
                write_small_file(files, directory, "forms", bytes, ec);
            },
            [self = this->shared_from_this()](error_code) { self->written(); });
    }

    /// No write follows the one in flight.
    void stop() noexcept { next_.clear(); }

    /// Calls `f` as soon as no write is in flight.
    void when_idle(shared_function<void()> f)
    {
        if (writing_)
            idle_ = std::move(f);
        else
            f();
    }

private:
    void written()
    {
        writing_ = false;
        if (idle_)
            std::exchange(idle_, nullptr)();
        else if (!next_.empty())
            write(std::exchange(next_, {}));
    }

    World world_;
    std::string directory_;
    bool writing_ = false;
    std::vector<std::byte> next_;
    shared_function<void()> idle_;
};

} // namespace perdure::detail

#endif
