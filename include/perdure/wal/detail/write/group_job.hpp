// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_GROUP_JOB_HPP
#define PERDURE_WAL_DETAIL_WRITE_GROUP_JOB_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/wal/detail/recover/disk_plans.hpp>
#include <perdure/wal/detail/write/log_files.hpp>

#include <boost/assert.hpp>

#include <array>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/** Seals and writes one group, and perhaps syncs it; in a new segment if the one in use is full or has
 *  failed.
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
        if (gives_up && must_wait(fs, ec)) {
            r.postponed = new_shared<group_plan>(std::move(static_cast<group_plan&>(*this)));
            disk.reset();
            return r;
        }
        if (begins)
            r.begun = disk->begin(fs, seal.now_ms, ec);
        else if (!ec)
            disk->settle_cut(fs, ec);
        if (ec)
            r.failed = gives_up || !(begins ? is_shortage(ec) : lacks_descriptors(ec));
        else if (!begins)
            write_and_sync(fs, r, ec);
        if (ec && !r.failed && !trimmed.empty())
            make_room(fs, r);
        before.clear();
        r.group = std::move(group);
        disk.reset(); // The loop may come to this job's end much later, and the log be gone.
        return r;
    }

private:
    // Makes the segment of a continuation. Returns whether a shortage has prevented that.
    bool must_wait(Files& fs, error_code& ec)
    {
        disk->move_on();
        disk->prepare(fs, *next, ec);
        return is_shortage(ec) && !disk->cannot_prepare(*next);
    }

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
        BOOST_ASSERT(gives_up ? next && sync : before.empty());
        r.digest = seal.digest;
        auto* const witness = group.records() != 0 ? disk->witness.get() : nullptr;
        if (witness)
            witness->before_records(fs, ec);
        if (ec) {
            r.failed = gives_up || !is_shortage(ec);
            return;
        }
        write(fs, r, ec);
        if (!ec && sync) {
            disk->sync(ec);
            r.synced = !ec;
            r.failed = r.failed || ec;
            if (r.synced)
                disk->note_end(seal.claimed, is_idle_seal);
            if (r.synced && witness && disk->is_in_first_directory())
                witness->after_records(fs, {seal.segment.sequence, group.last()});
        } else if (!ec) {
            disk->leave();
        }
        if (r.rotated || r.synced)
            unsynced->clear(); // The segment before was synced.
        if (keeps && !ec)
            unsynced->emplace_back().assign(group);
        BOOST_ASSERT(ec || !r.failed);
    }

    void write(Files& fs, write_result& r, error_code& ec)
    {
        // Packed groups share memory: those of a continuation are written one after the other.
        bool const at_once = before.empty() || !seal.packs;
        std::vector<std::span<std::byte const>> parts;
        group_builder* own = nullptr;
        if (at_once) {
            for (auto& g : before)
                parts.push_back(sealed(g, r, ec).bytes());
            own = &sealed(group, r, ec);
            if (!parts.empty()) // The usual group is alone, and needs no list.
                parts.push_back(own->bytes());
            if (ec) {
                r.failed = true;
                return;
            }
        }
        if (next)
            enter_next(fs, r, ec);
        if (ec)
            return;
        auto const start = at + link.size();
        if (!link.empty())
            disk->leave_room_for_link(start);
        if (before.empty() && sync) {
            disk->write_for_sync(start, *own, is_in_a_run, ec);
        } else if (before.empty()) {
            disk->write(start, std::array{own->bytes()}, ec);
        } else if (at_once) {
            disk->write(start, parts, ec);
        } else {
            for (auto& g : before)
                write_packed(g, r, ec);
            write_packed(group, r, ec);
        }
        // The link comes last: from then on the segment counts, and the one before ends where it says.
        if (!ec && link.size() != 0)
            disk->write_link(at, link.bytes(), ec);
        r.failed = ec && (gives_up || ec != errc::no_space ||
                          (!r.rotated && !disk->rewrite(synced, written)));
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
        bool left = true;
        if (gives_up)
            disk->give_up_active();
        else
            left = disk->rotate(used, footer, ec);
        r.rotated = !ec;
        r.failed = ec && (left || !disk->rewrite(synced, written));
    }

    void write_packed(group_builder& g, write_result& r, error_code& ec)
    {
        if (ec)
            return;
        auto const to = at + link.size() + r.size;
        auto const bytes = sealed(g, r, ec).bytes();
        if (!ec)
            disk->write(to, std::array{bytes}, ec);
    }

    // Returns the group as it goes into the file. After an error, do not write the result.
    group_builder& sealed(group_builder& g, write_result& r, error_code& ec)
    {
        if (ec)
            return g;
        g.rebind(seal.segment);
        group_builder* out = &g;
        if (seal.packs)
            out = &disk->pack(g, seal.segment, ec);
        if (ec)
            return g;
        r.digest = out->finish(r.digest, seal.claimed, seal.front, seal.now_ms);
        r.size += out->size();
        return *out;
    }
};

} // namespace perdure::detail

#endif
