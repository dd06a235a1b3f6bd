// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_DEPOSING_CALL_HPP
#define PERDURE_STANDBY_DETAIL_DEPOSING_CALL_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/replicated/peer_link.hpp>
#include <perdure/standby/detail/message.hpp>
#include <perdure/standby/detail/pair_files.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/driver.hpp>

#include <chrono>
#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <utility>

namespace perdure::detail {

/* Calls a replaced primary until that one has heard of the promotion (fencing).
 *
 * It sends a hello, because that names the log. So it does no harm to another state's primary that
 * has got the address since. It has its own link, because the new primary may have none.
 */
template <class World>
class deposing_call : public driver<deposing_call<World>, World> {
    using base = driver<deposing_call, World>;
    using base::on_loop, base::world_;

public:
    /// @param hello      with this machine's log and epochs
    /// @param is_needed  false once another object has taken the call over
    deposing_call(World world, std::string directory, member_address replaced,
                  standby_format::hello hello, shared_function<bool()> is_needed = nullptr)
        : base(std::move(world)),
          directory_(std::move(directory)),
          replaced_(std::move(replaced)),
          hello_(std::move(hello)),
          is_needed_(std::move(is_needed))
    {
    }

    bool has_ended() const noexcept { return !link_; }
    member_id replaced() const noexcept { return replaced_.id; }

    void start(peer_link_options network)
    {
        network.listen.clear();
        network.peers = {replaced_};
        network.on_event = nullptr;
        error_code ignored; // Only listening can fail.
        link_.emplace(world_, std::move(network)).open(ignored);
        repeat();
        receive();
    }

    /// The replaced primary has heard, so no later start calls it again.
    void finish()
    {
        if (has_ended())
            return;
        link_.reset();
        world_.file_job(
            [directory = directory_](any_files& files, error_code& ec) {
                pair_files(files, directory).forget_replaced_primary(ec);
            },
            [](error_code) {});
    }

private:
    void repeat()
    {
        if (is_needed_ && !is_needed_())
            return link_.reset();
        if (!std::exchange(is_sending_, true)) // It waits for a connection.
            link_->async_send(replaced_.id, standby_format::encode(hello_),
                              on_loop([this](error_code) { is_sending_ = false; }));
        this->set(alarm_, std::chrono::seconds(1), [this] { repeat(); });
    }

    void receive()
    {
        link_->async_receive(on_loop([this](error_code ec, peer_message const& m) {
            if (!ec)
                has_heard(m.bytes) ? finish() : receive();
        }));
    }

    /// A hello comes from a standby, and a welcome from a primary that this epoch does not depose.
    bool has_heard(std::span<std::byte const> message) const
    {
        using namespace standby_format;
        if (is(kind::hello, message) || is(kind::welcome, message))
            return true;
        if (!is(kind::refusal, message))
            return false;
        error_code ec;
        auto const m = decode<refusal>(message, ec);
        return !ec && !hello_.epochs.newest().deposes({m.number, m.primary});
    }

    std::string directory_;
    member_address replaced_;
    standby_format::hello hello_;
    shared_function<bool()> is_needed_;
    bool is_sending_ = false;
    std::optional<basic_peer_link<World>> link_;
    alarm<World> alarm_{world_};
};

} // namespace perdure::detail

#endif
