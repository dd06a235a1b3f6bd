// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_CTL_PROBE_HPP
#define PERDURE_TOOLS_CTL_PROBE_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/link/peer_format.hpp>
#include <perdure/world/detail/any_streams.hpp>
#include <perdure/world/detail/host_port.hpp>

#include <boost/asio/buffer.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <array>
#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace ctl {

/// Asks an address which member listens there. It greets member 0, and reads the refusal.
class probe : public std::enable_shared_from_this<probe> {
public:
    probe(perdure::detail::any_world world, std::string at)
        : address(std::move(at)), world_(std::move(world)), stream_(world_)
    {
    }

    void start(perdure::member_id self)
    {
        unsent_ = perdure::detail::peer_format::encode({.from = self, .guest = true}, out_);
        perdure::detail::host_port name;
        name.parse(address);
        perdure::detail::resolve(
            world_, name.host, std::to_string(name.port),
            [p = shared_from_this()](perdure::error_code ec, std::vector<endpoint> found) {
                p->places_ = std::move(found);
                p->connect(ec ? ec : boost::asio::error::host_not_found);
            });
    }
    /// Only the first outcome counts.
    void end(perdure::error_code ec)
    {
        if (ec == perdure::errc::bad_magic && perdure::detail::begins_tls(in_.front()))
            ec = perdure::errc::not_authentic;
        if (!std::exchange(has_ended, true)) {
            cause = ec;
            refusal = proof_of(stream_).refusal;
        }
        stream_.close(ec);
    }

    std::string address;
    bool has_ended = false;
    bool was_connected = false;
    perdure::error_code cause; ///< Why it has no answer.
    std::string refusal;       ///< See peer_proof.
    perdure::member_id id = 0; ///< 0 without an answer.
    std::string cluster;

private:
    using endpoint = boost::asio::ip::tcp::endpoint;

    /// Tries the next of the name's addresses. @param ec  why the last one failed
    void connect(perdure::error_code ec)
    {
        // The failure of another address would hide that the member has refused the secret.
        if (has_ended || next_place_ == places_.size() || ec == perdure::errc::not_authentic)
            return end(ec);
        stream_ = perdure::detail::any_stream(world_);
        stream_.async_connect(places_[next_place_++],
                              [p = shared_from_this()](perdure::error_code failed) {
                                  p->was_connected = !failed;
                                  failed ? p->connect(failed) : p->write();
                              });
    }
    void write()
    {
        stream_.async_write_some(boost::asio::buffer(unsent_.data(), unsent_.size()),
                                 [p = shared_from_this()](perdure::error_code ec, std::size_t n) {
                                     if (ec)
                                         return p->end(ec);
                                     p->unsent_ = p->unsent_.subspan(n);
                                     p->unsent_.empty() ? p->read() : p->write();
                                 });
    }
    void read()
    {
        stream_.async_read_some(
            boost::asio::buffer(in_) + received_,
            [p = shared_from_this()](perdure::error_code ec, std::size_t n) {
                p->received_ += n;
                perdure::detail::peer_format::greeting g;
                if (!ec && decode(std::span(p->in_).first(p->received_), g, ec) == 0 && !ec)
                    return p->read();
                if (!ec && !p->has_ended) {
                    p->id = g.from;
                    p->cluster = g.cluster;
                }
                p->end(ec);
            });
    }

    perdure::detail::any_world world_;
    perdure::detail::any_stream stream_;
    std::vector<endpoint> places_;
    std::size_t next_place_ = 0;
    std::array<std::byte, perdure::detail::peer_format::greeting_bytes_max> out_{}, in_{};
    std::span<std::byte const> unsent_;
    std::size_t received_ = 0;
};

} // namespace ctl

#endif
