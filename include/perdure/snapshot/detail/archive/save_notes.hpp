// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_SAVE_NOTES_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_SAVE_NOTES_HPP

#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/member_watch.hpp>
#include <perdure/snapshot/detail/archive/shape_watch.hpp>

#include <cstddef>
#include <vector>

namespace perdure::detail {

/// What the watches have seen of a value that is encoded before its save begins.
class save_notes {
public:
    /// `encode()` writes the value to `sink`. @param readers  see portable_oarchive::write_for
    template <class Encode>
    void record(byte_sink& sink, class_versions const* readers, Encode encode)
    {
        shape_watch watch;
        shape_watch_of(sink) = &watch;
        context_of(sink) = {&members_, readers};
        encode();
        shape_watch_of(sink) = nullptr;
        context_of(sink) = {};
        shapes_ = watch.take_record();
    }

    member_watch& members() noexcept { return members_; }

    /// Gives the notes to the sink that gets the value's bytes.
    void pass_to(byte_sink& sink) const
    {
        if (auto* const watch = shape_watch_of(sink))
            watch->adopt(shapes_);
        if (auto* const members = context_of(sink).members)
            *members = members_;
    }

private:
    std::vector<std::byte> shapes_;
    member_watch members_ = member_watch::of_snapshot();
};

} // namespace perdure::detail

#endif
