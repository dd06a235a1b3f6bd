// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* One pod of an autoscaled service. The pods find each other by one DNS name, and keep a weighted ring of
 * their service addresses, for work that any pod can do. On SIGTERM, a pod drains before it leaves.
 *
 *   detector_pods POD_NAME POD_IP DNS_NAME PORT WEIGHT SECRET_FILE
 */

#include <perdure/detector/follow_event.hpp>
#include <perdure/detector/heartbeats.hpp>
#include <perdure/ring/fleet_ring.hpp>
#include <perdure/secret.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>

#include <chrono>
#include <csignal>
#include <exception>
#include <iostream>
#include <string>

namespace {

namespace asio = boost::asio;

struct settings {
    std::string name, ip, dns_name, port, weight, secret_file;

    std::string at(std::string const& number) const
    {
        return (ip.find(':') == std::string::npos ? ip : '[' + ip + ']') + ':' + number;
    }
};

class pod {
public:
    //[ pod
    pod(asio::io_context& io, settings const& s)
        : self_{.name = s.name, .data = s.at("8080") + ' ' + s.weight},
          peers_(io, {.cluster = perdure::id_of("orders"),
                      .node = perdure::id_of(s.name),
                      .listen = s.at(s.port),
                      .join = {.seeds = {s.dns_name + ':' + s.port}},
                      .on_problem = [](std::string const& text) { std::cerr << text << '\n'; },
                      .description = self_,
                      .observers = true,
                      .security = perdure::secret(s.secret_file)}),
          drained_(io)
    {
        ring_.set(perdure::id_of(s.name), self_.data);
        show();
        peers_.open();
        follow();
    }
    //]

    //[ drain
    // The pod first leaves every ring, and answers the requests that are still on their way.
    void drain()
    {
        self_.data.clear();
        peers_.describe(self_);
        ring_.remove(perdure::id_of(self_.name));
        drained_.expires_after(std::chrono::seconds(1));
        drained_.async_wait([this](perdure::error_code) {
            peers_.leave();
            peers_.close();
        });
    }
    //]

private:
    //[ follow
    void follow()
    {
        peers_.async_wait_event([this](perdure::error_code ec, perdure::peer_event const& event) {
            if (!ec && perdure::follow_event(ring_, peers_, event))
                show();
            if (ec != asio::error::operation_aborted)
                follow();
        });
    }
    //]

    // A service would send each request to ring_.node_for(key).
    void show() const
    {
        std::cout << "owners";
        for (int key = 0; key != 200 && !ring_.empty(); ++key)
            std::cout << ' ' << ring_.node_for("order/" + std::to_string(key));
        std::cout << "; pods " << ring_.size() << std::endl;
    }

    perdure::node_description self_;
    perdure::heartbeats peers_;
    perdure::fleet_ring ring_;
    asio::steady_timer drained_;
};

} // namespace

int main(int argc, char** argv)
try {
    if (argc != 7) {
        std::cerr << "usage: " << argv[0] << " POD_NAME POD_IP DNS_NAME PORT WEIGHT SECRET_FILE\n";
        return 2;
    }
    asio::io_context io;
    asio::signal_set stop(io, SIGTERM, SIGINT);
    pod self(io, {argv[1], argv[2], argv[3], argv[4], argv[5], argv[6]});
    stop.async_wait([&](perdure::error_code, int) { self.drain(); });
    io.run();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
