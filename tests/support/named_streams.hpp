// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_NAMED_STREAMS_HPP
#define PERDURE_TESTS_SUPPORT_NAMED_STREAMS_HPP

#include <perdure/replicated/peer_link_options.hpp>
#include <perdure/world/detail/any_streams.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/ip/tcp.hpp>

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

/// Streams of a simulated process, where every name has the same addresses.
struct named_streams final : perdure::detail::streams_inside {
    using endpoints = std::vector<boost::asio::ip::tcp::endpoint>;
    using lookup = std::unique_ptr<perdure::detail::resolve_operation>;
    named_streams(std::shared_ptr<streams_inside const> s, endpoints e)
        : below(std::move(s)), found(std::move(e))
    {
    }
    void resolve(std::string const&, std::string const&,
                 std::unique_ptr<perdure::detail::resolve_operation> o) const override
    {
        o->result = found;
        if (delay)
            return delay(std::move(o));
        auto const executor = o->executor;
        perdure::detail::run_on(executor,
                                [o = std::move(o)]() mutable { o.release()->complete({}); });
    }
    std::unique_ptr<perdure::detail::stream_inside> make_stream() const override
    {
        return below->make_stream();
    }
    std::unique_ptr<perdure::detail::acceptor_inside> make_acceptor() const override
    {
        return below->make_acceptor();
    }
    std::shared_ptr<streams_inside const> below;
    endpoints found;
    std::function<void(lookup)> delay{}; ///< If it is set, it completes the lookups.
};

/// Gives named_streams to an object through its option `security`.
struct with_names final : perdure::stream_security {
    std::shared_ptr<perdure::detail::streams_inside const>
    over(std::shared_ptr<perdure::detail::streams_inside const> below) const override
    {
        auto streams = std::make_shared<named_streams>(std::move(below), found);
        streams->delay = delay;
        return streams;
    }
    named_streams::endpoints found;
    std::function<void(named_streams::lookup)> delay;
};

#endif
