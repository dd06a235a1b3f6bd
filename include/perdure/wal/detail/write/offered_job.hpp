// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_OFFERED_JOB_HPP
#define PERDURE_WAL_DETAIL_WRITE_OFFERED_JOB_HPP

#include <perdure/wal/detail/write/group_job.hpp>
#include <perdure/world/detail/any_files.hpp>

#include <mutex>
#include <optional>
#include <utility>

namespace perdure::detail {

/// A write that the loop has started, and that a thread in a blocking call may finish. That thread
/// cannot know whether the file job has run or ever will, so both call run().
class offered_job {
public:
    explicit offered_job(group_job<any_files> job) : job_(std::move(job)) {}

    /// Only the first call writes. The other one waits for it.
    void run(any_files& files)
    {
        std::lock_guard lock(mutex_);
        if (!job_) // Then it writes no member, because take_result() may be reading them.
            return;
        result_ = (*job_)(files);
        job_.reset();
    }

    /// For the one caller that finishes the write, after run() or the file job's end.
    /// `ec`: the file job's error.
    write_result take_result(error_code const& ec)
    {
        return job_ ? job_->not_run(ec) : std::move(result_);
    }

private:
    std::mutex mutex_;
    std::optional<group_job<any_files>> job_;
    write_result result_;
};

} // namespace perdure::detail

#endif
