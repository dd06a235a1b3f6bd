// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_ETCD_HPP
#define PERDURE_REPLICATED_ETCD_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

// Needs Boost.JSON: link perdure::replicated_etcd.

#include <perdure/detail/bad_value.hpp>
#include <perdure/detail/redacted.hpp>
#include <perdure/error.hpp>
#include <perdure/fwd.hpp>
#include <perdure/replicated/any_coordination.hpp>
#include <perdure/replicated/detail/coordination/etcd_engine.hpp>
#include <perdure/replicated/detail/coordination/etcd_gateway.hpp>
#include <perdure/replicated/detail/link/link_security.hpp>
#include <perdure/replicated/peer_link_options.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/host_port.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <algorithm>
#include <chrono>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure {

/// The addresses of an etcd, and the timeouts for it.
struct etcd_options {
    /// The client addresses of its members: each an address or a name with a port, or a URL. List
    /// all of them, so that any may fail.
    std::vector<std::string> members{"127.0.0.1:2379"};
    std::string user{}; ///< The user's name. Empty: etcd needs no authentication.
    /// The user's password. Without `security` it is sent as plain text, like everything else.
    std::string password{};
    /// TLS for members that use https: `perdure::tls({.authorities = "etcd-ca.pem"})`. Add a
    /// certificate and its key if they require one; see tls.hpp. A secret() is refused.
    std::shared_ptr<stream_security const> security{};
    /// The timeout of one attempt, after which the client tries the next member. It doubles after a
    /// round of all members. With the longest duration, only `patience` limits the wait.
    /// Too high: calls wait long at a frozen member. Too low: slow answers are given up.
    std::chrono::nanoseconds silence_max = std::chrono::milliseconds(500);
    /// The timeout of a call, across all members. At most a day, or the longest duration for no
    /// limit.
    /// Too high: callers wait long in an outage.
    /// Too low: calls fail during an election, and commands have an unknown outcome.
    std::chrono::nanoseconds patience = std::chrono::seconds(10);
};

/** An etcd client for settings, locks and leader election. It needs etcd 3.4 or newer.
 *
 *      perdure::etcd group(io, {.members = {"10.0.0.1:2379", "10.0.0.2:2379", "10.0.0.3:2379"}});
 *      auto const lease = co_await group.async_lock("counter/primary");
 *
 *  Locks and elections work with etcd's own clients: `etcdctl lock counter/primary` waits in the
 *  same queue. For a value that is bound to a lease, coordinated_value::lease is etcd's id of that
 *  lease. It equals the epoch only for a lease without a lock.
 *
 *  @par Permissions
 *  The user's role needs `readwrite` on your settings, on each lock's name followed by `/`, and on
 *  the key `perdure/last-change`. To get, list, watch or look up a leader, `read` is enough.
 *
 *      etcdctl role grant-permission app readwrite --prefix settings/
 *      etcdctl role grant-permission app readwrite --prefix counter/primary/
 *      etcdctl role grant-permission app readwrite perdure/last-change
 *
 *  If you use both etcd_options::user and a client certificate, the certificate must have no common
 *  name. Otherwise the gateway refuses it.
 *
 *  @par Errors         unavailable: no member with a majority answered; nothing was changed.
 *                      timed_out: the change may have been made. closed. The system's
 *                      permission_denied and invalid_argument. too_large, no_space: etcd's own
 *                      limits. acknowledged_data_lost: etcd was restored from older files, so its
 *                      revision is below one that this process has seen; the change may have been
 *                      made. This error ends when etcd reaches that revision again. OpenSSL's
 *                      errors: the TLS handshake fails with every member. wrong_cluster: all
 *                      addresses lead to a different etcd than the one that answered first. After
 *                      no_space the change may have been made, because etcd applies the write that
 *                      exceeds its quota.
 *  @par Thread safety  async_ functions: any thread. All others, and destruction: on its executor, which
 *                      must be a strand if several threads run the loop.
 *
 *  To the others, destroying it looks like a crash. Its operations end with `operation_aborted`,
 *  and its leases end after their time to live. Object and loop may be destroyed in any order.
 */
template <class World>
class basic_etcd : public any_coordination {
public:
    using executor_type = typename detail::executor_of_world<World>::type;

    /// Does no I/O. @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source>
    basic_etcd(Source&& source, etcd_options const& options)
        : basic_etcd(std::make_shared<detail::etcd_engine>(
              detail::erase_source<World>(source).with(streams(source, options)), checked(options)))
    {
    }

    executor_type get_executor() const noexcept
    {
        return detail::unerased<executor_type>(engine_->executor());
    }

    /** Releases all leases, which others see at once, and ends waiting operations with
     *  errc::closed. If etcd does not answer, it still succeeds, and the leases expire.
     *
     *  @par Completion signature  void(error_code)
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_close(Token&& token = {})
    {
        return detail::ask<>(
            engine_, [](auto& e, auto const& who) { e.close(who); }, std::forward<Token>(token));
    }

private:
    explicit basic_etcd(std::shared_ptr<detail::etcd_engine> e)
        : any_coordination(e), engine_(std::move(e))
    {
    }

    template <class Source>
    static std::shared_ptr<detail::streams_inside const> streams(Source&& source,
                                                                 etcd_options const& o)
    {
        auto const plain = detail::streams_of<World>(source);
        return o.security ? o.security->over(plain) : plain;
    }

    static detail::etcd_gateway::settings checked(etcd_options const& o)
    {
        detail::option_check const require{"etcd_options::"};
        auto const refuse_member = [](std::string_view m, char const* why) {
            throw std::invalid_argument("etcd_options::members has '" + detail::redacted(m) + "'" +
                                        why);
        };
        auto const no_limit = (std::chrono::nanoseconds::max)();
        // A century is as good as no limit, and adding it to a time point does not overflow.
        auto const patience =
            (std::min<std::chrono::nanoseconds>)(o.patience, std::chrono::hours(24 * 365 * 100));
        detail::etcd_gateway::settings s{
            {}, o.user, o.password, (std::min)(o.silence_max, patience), patience};
        bool const has_tls = detail::protects(o.security);
        // Of the kinds that protect anything, only a secret signs heartbeats.
        require(!has_tls || o.security->signers().empty(), "security", "a secret",
                "certificates from tls(), because etcd knows no such secrets");
        for (std::string_view m : o.members) {
            std::string_view const scheme = has_tls ? "https://" : "http://";
            if (m.starts_with(scheme))
                m.remove_prefix(scheme.size());
            if (m.starts_with("https://"))
                refuse_member(m, ", but security has no certificates; see tls()");
            if (!s.members.emplace_back().parse(m))
                refuse_member(m, "; an address or a name with a port, such as 10.0.0.1:2379");
        }
        require(!s.members.empty(), "members", "empty", "name those that take clients");
        require(o.silence_max >= std::chrono::milliseconds(1) &&
                    (o.silence_max <= o.patience || o.silence_max == no_limit),
                "silence_max", o.silence_max,
                "from 1 ms to `patience`, or the longest duration for no limit");
        require(o.patience >= std::chrono::milliseconds(1) &&
                    (o.patience <= std::chrono::hours(24) || o.patience == no_limit),
                "patience", o.patience, "from 1 ms to a day, or the longest duration for no limit");
        return s;
    }

    std::shared_ptr<detail::etcd_engine> engine_;
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
