// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_LOG_COMMITTED_COMMANDS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_LOG_COMMITTED_COMMANDS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/log/command_reader.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/group/group_core.hpp>
#include <perdure/replicated/detail/group/log/older_entries.hpp>

#include <boost/asio/error.hpp>

#include <cstddef>
#include <deque>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The command_reader of a member. It takes entries from memory or from the disk, as a backup does,
/// and passes over those that had no effect, such as a command that was committed twice.
class committed_commands final : public command_reader {
public:
    /// @param resume    the log_point before `from`; empty at the beginning of the log
    /// @param step      makes the member take a step
    /// @param may_save  whether a snapshot may be stored now
    committed_commands(group_core& core, position from, std::vector<std::byte> const& resume,
                       shared_function<void()> wake, shared_function<void()> step,
                       shared_function<bool()> may_save)
        : core_(core),
          stream_(core.older().follow(from, std::move(wake))),
          step_(std::move(step)),
          may_save_(std::move(may_save))
    {
        if (!resume.empty())
            point_ = decode_log_point(resume, failure_);
    }

    bool prepare(error_code& ec) override
    {
        ec = may_save_() ? failure_ : asio::error::operation_aborted;
        auto const& replica = core_.consensus();
        auto& s = *stream_;
        piece_ = std::exchange(s.entries, {});
        if (piece_.empty() && s.first > replica.log().base())
            for (auto& e : replica.log().entries(s.first, replica.point().index, piece_bytes))
                piece_.push_back(std::move(e));
        s.first += piece_.size();
        bool const needs_disk = s.first <= replica.log().base();
        if (needs_disk && core_.older().is_only_on_disk(s.first)) {
            s.wants_more = true; // The disk works while this piece is applied.
            step_();
        } else if (needs_disk && piece_.empty() && !ec) {
            ec = errc::position_out_of_range;
        }
        return !piece_.empty() || !needs_disk;
    }

    void read(any_files&, visitor const& visit, error_code& ec) override
    {
        for (auto const& e : piece_) {
            bool const is_command = e.kind != entry_kind::configuration;
            if (!is_command)
                point_.members = decode_configuration(e.bytes.view(), ec);
            if (ec)
                return;
            visit(++point_.index, is_command && point_.take(e.from) ? e.bytes.view()
                                                                    : std::span<std::byte const>());
        }
    }

private:
    /// The loop decodes a piece from memory, which must not delay its commands.
    static constexpr std::size_t piece_bytes = 1 << 20;

    group_core& core_;
    std::shared_ptr<entry_stream> stream_;
    shared_function<void()> step_;
    shared_function<bool()> may_save_;
    error_code failure_;
    log_point point_; ///< After the last entry that was read.
    std::deque<log_entry> piece_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
