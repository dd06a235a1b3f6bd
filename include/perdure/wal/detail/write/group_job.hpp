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

    write_result operator()(Files& fs, error_code& ec)
    {
        BOOST_ASSERT(disk && "a job runs once");
        write_result r;
        ec = {};
        if (begins)
            r.begun = disk->begin(fs, seal.now_ms, ec);
        else
            disk->settle_cut(fs, ec);
        if (ec)
            r.failed = !(begins ? is_shortage(ec) : lacks_descriptors(ec));
        else if (!begins)
            write_and_sync(fs, r, ec);
        if (ec && !r.failed && !trimmed.empty())
            make_room(fs, r);
        r.group = std::move(group);
        disk.reset(); // The loop may come to this job's end much later, and the log be gone.
        return r;
    }

private:
    void make_room(Files& fs, write_result& r)
    {
        error_code ec;
        disk->note_front(seal.front, ec);
        r.removed = !ec;
        if (r.removed)
            disk->remove(fs, trimmed, r.removal);
    }

    void write_and_sync(Files& fs, write_result& r, error_code& ec)
    {
        BOOST_ASSERT(link.empty() || at == wal_format::page_bytes);
        BOOST_ASSERT(!next || !link.empty());
        auto* const witness = group.records() != 0 ? disk->witness.get() : nullptr;
        if (witness)
            witness->before_records(fs, ec);
        if (ec) {
            r.failed = !is_shortage(ec);
            return;
        }
        write(fs, r, ec);
        if (!ec && sync) {
            disk->sync(ec);
            r.synced = !ec;
            r.failed = r.failed || ec;
            if (r.synced)
                disk->note_end(seal.claimed, is_idle_seal);
            if (r.synced && witness)
                witness->after_records(fs, {seal.segment.sequence, group.last()});
        } else if (!ec) {
            disk->leave();
        }
        BOOST_ASSERT(ec || !r.failed);
    }

    void write(Files& fs, write_result& r, error_code& ec)
    {
        auto& own = seal_group(r, ec);
        if (ec) {
            r.failed = true;
            return;
        }
        if (next)
            enter_next(fs, r, ec);
        if (ec)
            return;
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
        r.failed = ec && (ec != errc::no_space || (!r.rotated && !disk->rewrite(synced, written)));
        r.may_count = ec && !r.failed && !disk->retract(at + link.size() + r.size, r.failed);
    }

    void enter_next(Files& fs, write_result& r, error_code& ec)
    {
        disk->prepare(fs, *next, ec);
        if (ec) {
            r.failed = !is_shortage(ec) || disk->cannot_prepare(*next);
            r.lacks_next = ec == errc::no_space;
            return;
        }
        bool const left = disk->rotate(used, footer, ec);
        r.rotated = !ec;
        r.failed = ec && (left || !disk->rewrite(synced, written));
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
