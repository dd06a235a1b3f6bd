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

    /// Only the first call writes. The other one waits for it, and gets the same error.
    void run(any_files& files, error_code& ec)
    {
        std::lock_guard lock(mutex_);
        if (job_)
            result_ = (*job_)(files, ec_);
        job_.reset();
        ec = ec_;
    }

    /// For the one caller that finishes the write, after run() or the file job's end.
    write_result take_result() { return std::move(result_); }

private:
    std::mutex mutex_;
    std::optional<group_job<any_files>> job_;
    error_code ec_;
    write_result result_;
};

} // namespace perdure::detail

#endif
