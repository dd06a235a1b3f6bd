// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_FORMS_FILE_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_FORMS_FILE_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/group/detail/member_forms.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/asio/bind_executor.hpp>

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Keeps a member's member_forms in the file `forms` of its directory.
template <class World>
class forms_file : public std::enable_shared_from_this<forms_file<World>> {
public:
    forms_file(World world, std::string directory, member_forms own)
        : forms(std::move(own)), world_(std::move(world)), directory_(std::move(directory))
    {
    }

    member_forms forms;

    /// A file that cannot be read counts as none.
    template <class F>
    void read(F then)
    {
        world_.async_file_job(
            [path = directory_ + "/forms"](auto& files, error_code& ec) {
                return read_small_file(files, path, ec);
            },
            asio::bind_executor(world_.get_executor(),
                                [self = this->shared_from_this(), then = std::move(then)](
                                    error_code, std::vector<std::byte> const& known) mutable {
                                    self->forms.read_file(known);
                                    then();
                                }));
    }

    /// Writes one file at a time. Changes that arrive meanwhile go into the next write.
    void write()
    {
        outdated_ = writing_;
        if (std::exchange(writing_, true))
            return;
        world_.async_file_job(
            [directory = directory_, bytes = forms.file()](auto& files, error_code& ec) {
                write_small_file(files, directory, "forms", bytes, ec);
            },
            asio::bind_executor(world_.get_executor(), [self = this->shared_from_this()](
                                                           error_code ec) { self->written(ec); }));
    }

    /// No write follows the one in flight.
    void stop() noexcept { outdated_ = false; }

    /// Calls `f` as soon as no write is in flight.
    void when_idle(std::function<void()> f)
    {
        if (writing_)
            idle_ = std::move(f);
        else
            f();
    }

private:
    void written(error_code ec)
    {
        writing_ = false;
        if (ec)
            forms.not_written();
        if (idle_)
            std::exchange(idle_, nullptr)();
        else if (outdated_)
            write();
    }

    World world_;
    std::string directory_;
    bool writing_ = false, outdated_ = false;
    std::function<void()> idle_;
};

} // namespace perdure::detail

#endif
