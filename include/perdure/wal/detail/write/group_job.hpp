// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_GROUP_JOB_HPP
#define PERDURE_WAL_DETAIL_WRITE_GROUP_JOB_HPP

#include <perdure/wal/detail/recover/disk_plans.hpp>
#include <perdure/wal/detail/write/log_files.hpp>

#include <boost/assert.hpp>

#include <memory>
#include <utility>

namespace perdure::detail {

/** Seals and writes one group, and perhaps syncs it; in a new segment if the one in use is full.
 *
 *  It runs off the loop, or in the thread that leads. So what takes time in proportion to a group's
 *  size is done here: to move it to another segment, pack it, copy it, give its memory back.
 */
template <class Files>
struct group_job : group_plan {
    std::shared_ptr<log_files<Files>> disk;

    write_result operator()(Files& fs)
    {
        BOOST_ASSERT(disk && "a job runs once");
        write_result r;
        r.outcome = begins ? begin(fs, r, r.cause) : write_and_sync(fs, r, r.cause);
        if (r.outcome == job_outcome::short_of_space && !trimmed.empty())
            remove_trimmed(fs, r);
        if (look)
            look->run(fs);
        r.look = std::move(look);
        r.group = std::move(group);
        disk.reset(); // The loop may come to this job's end much later, and the log be gone.
        return r;
    }

    /// The result of a job that the World did not run.
    write_result not_run(error_code const& cause)
    {
        write_result r;
        r.outcome = short_if(is_shortage(cause));
        r.cause = cause;
        r.group = std::move(group);
        return r;
    }

private:
    static job_outcome short_if(bool is_harmless) noexcept
    {
        return is_harmless ? job_outcome::short_of_space : job_outcome::failed;
    }

    job_outcome begin(Files& fs, write_result& r, error_code& ec)
    {
        r.chain = disk->begin(fs, seal.now_ms, ec);
        return ec ? short_if(is_shortage(ec)) : job_outcome::begun;
    }

    void remove_trimmed(Files& fs, write_result& r)
    {
        error_code ec;
        disk->note_front(seal.front, ec);
        if (!ec)
            disk->remove(fs, trimmed, r.shortage.removal.emplace());
    }

    job_outcome write_and_sync(Files& fs, write_result& r, error_code& ec)
    {
        BOOST_ASSERT(link.empty() || at == wal_format::page_bytes);
        BOOST_ASSERT(!next || !link.empty());
        disk->forget_loss(fs);
        disk->settle_cut(fs, ec);
        if (ec)
            return short_if(lacks_descriptors(ec));
        auto* const witness = group.records() != 0 ? disk->witness.get() : nullptr;
        if (witness)
            witness->before_records(fs, ec);
        if (ec)
            return short_if(is_shortage(ec));
        auto& own = seal_group(r, ec);
        if (ec)
            return job_outcome::failed;
        if (next && !enter_next(fs, r, ec))
            return job_outcome::failed;
        if (ec)
            return job_outcome::short_of_space;
        write(own, ec);
        if (ec)
            return short_if(ec == errc::no_space && undo(r));
        if (sync)
            disk->sync(ec);
        else
            disk->leave();
        if (!ec && checks_name)
            disk->check_name(ec);
        if (ec)
            return job_outcome::failed;
        if (!sync)
            return job_outcome::written;
        r.synced = true;
        if (notes_sync || is_idle_seal || !link.empty())
            disk->note_end(notes_sync ? group.last() : seal.claimed, is_idle_seal);
        if (witness)
            witness->after_records(fs, {seal.segment.sequence, group.last()});
        return job_outcome::written;
    }

    void write(group_builder& own, error_code& ec)
    {
        auto const start = at + link.size();
        if (!link.empty())
            disk->leave_room_for_link(start);
        if (sync)
            disk->write_for_sync(start, own, is_in_a_run, ec);
        else
            disk->write(start, own.bytes(), ec);
        // The link comes last: from then on the segment counts, and the one before ends where it says.
        if (!ec && link.size() != 0)
            disk->write_link(at, link.bytes(), ec);
    }

    // After a write that found no space. Returns whether the log is intact.
    bool undo(write_result& r)
    {
        if (!r.rotated && !disk->rewrite(synced, written))
            return false;
        bool failed = false;
        r.shortage.may_count = !disk->retract(at + link.size() + r.size, failed);
        return !failed;
    }

    // Returns whether the log is intact. An error is a shortage then.
    bool enter_next(Files& fs, write_result& r, error_code& ec)
    {
        r.shortage.next_max = disk->exceeded_share(fs, *next, share);
        if (r.shortage.next_max)
            ec = errc::no_space;
        else
            disk->prepare(fs, *next, ec);
        if (ec) {
            r.shortage.lacks_next = ec == errc::no_space;
            return is_shortage(ec) && !disk->cannot_prepare(*next);
        }
        bool const left = disk->rotate(used, footer, ec);
        r.rotated = !ec;
        return !ec || (!left && disk->rewrite(synced, written));
    }

    // Returns the group as it goes into the file. After an error, do not write the result.
    group_builder& seal_group(write_result& r, error_code& ec)
    {
        group.rebind(seal.segment);
        auto& out = seal.packs ? disk->pack(group, seal.segment, ec) : group;
        r.digest = ec ? seal.digest : out.finish(seal.digest, seal.claimed, seal.front, seal.now_ms);
        r.size = ec ? 0 : out.size();
        return out;
    }
};

} // namespace perdure::detail

#endif
