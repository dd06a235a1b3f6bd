// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_REPAIR_ANSWER_REPAIR_HPP
#define PERDURE_WAL_DETAIL_REPAIR_ANSWER_REPAIR_HPP

#include <perdure/repair/repair.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/detail/format/directory_source.hpp>
#include <perdure/wal/detail/read/log_cursor.hpp>
#include <perdure/wal/detail/read/log_keys.hpp>
#include <perdure/wal/detail/write/log_view.hpp>

#include <algorithm>
#include <cstddef>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The records of an open log at one moment, as a copy for repair.
template <class Files>
class chain_copy final : public repair_copy {
public:
    chain_copy(Files& files, std::string directory, std::vector<chain_segment> chain,
               position front, log_packing const& packing)
        : source_(files, std::move(directory)), cursor_(std::move(chain), packing), front_(front)
    {
    }

    void read(std::span<key_range const> ranges, visitor const& visit, error_code& ec) override
    {
        ec = {};
        for (auto range : log_keys::positions(ranges)) {
            range.first = (std::max)(range.first, front_);
            auto const pass = [&](position p, std::span<std::byte const> bytes) {
                auto const key = log_keys::of(p);
                return visit({key, 0, bytes});
            };
            if (!range.empty() && (!cursor_.read(source_, range, pass, ec) || ec))
                return;
        }
    }

private:
    directory_source<Files> source_;
    log_cursor cursor_;
    position front_;
};

/** Answers a question of a repair from a log that is open: of a closed_log_copy on another machine, say.
 *  The answer has only durable records, because after a power cut others may get their positions.
 *
 *  @par Completion signature        void(error_code, std::vector<std::byte>): the answer.
 *  @par Errors                      those of answer_repair; closed; acknowledged_data_lost where the log cannot be read.
 *  @par Per-operation cancellation  until the reading starts.
 *  @par Executor                    the handler's associated executor, else the log's.
 *  @par Thread safety               from the log's executor.
 */
template <class World, asio::completion_token_for<void(error_code, std::vector<std::byte>)> Token =
                           asio::deferred_t>
[[nodiscard]] auto async_answer_repair(basic_wal<World>& log, std::vector<std::byte> question,
                                       Token&& token = {})
{
    auto& engine = *detail::log_access::engine(log);
    detail::log_view<any_world> const view{engine};
    return view.world().async_file_job(
        [question = std::move(question), is_open = engine.is_open(),
         chain = view.durable_chain(engine.front()), front = engine.front(),
         directory = view.directory(), packing = view.packing()](any_files& files, error_code& ec) {
            ec = errc::closed;
            if (!is_open)
                return std::vector<std::byte>();
            detail::chain_copy<any_files> copy(files, directory, chain, front, packing);
            return answer_repair(copy, question, ec);
        },
        std::forward<Token>(token));
}

} // namespace perdure::detail

#endif
