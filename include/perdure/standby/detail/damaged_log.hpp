// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_DAMAGED_LOG_HPP
#define PERDURE_STANDBY_DETAIL_DAMAGED_LOG_HPP

#include <perdure/repair/repair.hpp>
#include <perdure/standby/detail/message.hpp>
#include <perdure/wal/closed_log_copy.hpp>
#include <perdure/world/any_world.hpp>
#include <perdure/world/detail/driver.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* A log that cannot be opened, because it has lost records. It gets them from the primary. */
template <class World>
class damaged_log final : public driver<damaged_log<World>, World> {
    using base = driver<damaged_log, World>;
    using base::file_job;

public:
    /// The data that file jobs work on, one job at a time.
    struct on_disk {
        on_disk(any_files const& files, wal_options const& options, std::uint64_t salt,
                error_code& ec)
            : log(files, options, salt), report(log.open(ec))
        {
        }
        closed_log_copy<any_files> log;
        recovery_report report;
        std::optional<repair> missing{}; ///< The records to request from the primary.
        std::uint64_t found = 0;
    };
    using ask_function = std::function<void(standby_format::repair_ask)>;
    using mended_function = std::function<void(error_code, bool whole)>;

    /// @param mended  is called at the end of mend(); `whole`: nothing is missing up to the position that both logs share
    damaged_log(World const& world, std::shared_ptr<on_disk> log, ask_function ask,
                mended_function mended)
        : base(world),
          disk_(std::move(log)),
          id_(disk_->log.id()),
          pause_(world),
          ask_(std::move(ask)),
          mended_(std::move(mended))
    {
    }

    wal_format::log_id id() const noexcept { return id_; }
    position last() const noexcept { return disk_->report.recovered.last; }
    /// How many records the primary has given.
    std::uint64_t found() const noexcept { return disk_->found; }

    /// Requests the lost records up to `common`. Later records are not repaired, but put aside as
    /// they are.
    void mend(position common)
    {
        common_ = common;
        disk_->log.ask_up_to(common);
        disk_->missing.emplace(disk_->log,
                               repair_options{.answer_bytes = 1 << 20, .compare = false});
        ask();
    }

    void take(std::span<std::byte const> answer)
    {
        file_job(
            [d = disk_, bytes = std::vector<std::byte>(answer.begin(), answer.end())](
                any_files&, error_code& ec) {
                error_code kept;
                d->missing->take(
                    bytes,
                    [&](repair_item const& item) {
                        if (!kept)
                            d->found += d->log.keep(item, kept);
                    },
                    ec);
                if (!ec)
                    ec = kept;
            },
            [this](error_code ec) {
                if (ec)
                    return mended_(ec, false);
                this->set(pause_, disk_->missing->pause(), [this] { ask(); });
            });
    }

private:
    void ask()
    {
        if (auto const question = disk_->missing->next())
            return ask_({.bytes = *question});
        // If not, the primary has trimmed some records, or the local ones may not be its own.
        bool const whole = disk_->log.lost().empty() && !disk_->log.uncertain();
        if (!whole && last() <= common_)
            return mended_({}, whole); // A copy takes its place.
        file_job([d = disk_](any_files&, error_code& ec) { d->log.finish(ec); },
                 [this, whole](error_code ec) { mended_(ec, whole); });
    }

    std::shared_ptr<on_disk> disk_;
    wal_format::log_id id_; ///< A copy, because jobs may be using the log.
    alarm<World> pause_;
    ask_function ask_;
    mended_function mended_;
    position common_ = 0;
};

} // namespace perdure::detail

#endif
