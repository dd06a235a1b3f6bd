// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A closed IPv4 network, which forwards packets between tun devices. Many kernels lack netem, and
// it could neither forget connections nor count their bytes.
//
//   network_wire DESCRIPTOR...      the devices of the hosts; host N has the addresses 10.77.N.x
//
// The program answers each line of its input with one line. hosts.py describes the requests.

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <ctime>
#include <deque>
#include <iostream>
#include <map>
#include <poll.h>
#include <random>
#include <span>
#include <sstream>
#include <stdexcept>
#include <string>
#include <unistd.h>
#include <vector>

namespace {

using bytes = std::span<unsigned char const>;

// The kernel hands over a burst of TCP segments as one packet, after a virtio_net_hdr. This saves
// most system calls.
constexpr std::size_t virtio_header = 10;
constexpr std::size_t ip_header = 20;

double now()
{
    return std::chrono::duration<double>(std::chrono::steady_clock::now().time_since_epoch())
        .count();
}

std::uint32_t big_endian(bytes field)
{
    std::uint32_t number = 0;
    for (auto const byte : field)
        number = number << 8U | byte;
    return number;
}

/// A rate limit. Its queue holds 96 kB and another 20 ms of traffic.
struct bottleneck {
    double rate = 0; ///< In bytes a second; 0: no limit.
    double free_at = 0;

    /// Advances `time` to the packet's departure. Returns false if the queue is full.
    bool pass(double& time, std::size_t size)
    {
        if (rate == 0)
            return true;
        if (free_at - time > 0.02 + 96'000 / rate)
            return false;
        time = free_at = std::max(free_at, time) + static_cast<double>(size) / rate;
        return true;
    }
};

struct connection {
    std::uint32_t counted = 0; ///< The sequence number after the last counted byte.
    bool forgotten = false;
};

struct packet {
    double due = 0;
    std::vector<unsigned char> content{};
};

/// One direction between two hosts.
struct path {
    double delay = 0;
    double loss = 0;
    std::deque<packet> in_flight{};
    std::map<std::uint32_t, connection> connections{}; ///< By both ports.
    std::uint64_t payload = 0; ///< TCP's bytes, without its own retransmissions.

    /// Counts a segment. Returns false if its connection is forgotten.
    bool track(bytes tcp, std::size_t size)
    {
        auto& known = connections[big_endian(tcp.first(4))];
        auto const end = big_endian(tcp.subspan(4, 4)) + static_cast<std::uint32_t>(size);
        bool const is_syn = (tcp[13] & 2U) != 0;
        if (is_syn)
            known = {.counted = end + 1};
        auto const fresh = end - known.counted;
        if (size != 0 && static_cast<std::int32_t>(fresh) > 0) {
            payload += fresh;
            known.counted = end;
        }
        return !known.forgotten;
    }

    void forget()
    {
        for (auto& [ports, known] : connections)
            known.forgotten = true;
    }
};

struct host {
    int device = -1;
    bottleneck up{}, down{};
    std::vector<path> to{};
};

class wire {
public:
    explicit wire(std::span<char*> descriptors)
    {
        for (auto const* text : descriptors)
            hosts_.push_back({std::stoi(text), {}, {}, std::vector<path>(descriptors.size())});
    }

    /// Runs until the input ends.
    void run()
    {
        std::vector<pollfd> watched(hosts_.size() + 1, {STDIN_FILENO, POLLIN, 0});
        for (std::size_t i = 0; i != hosts_.size(); ++i)
            watched[i].fd = hosts_[i].device;
        for (std::string request;;) {
            timespec const pause{0, static_cast<long>(deliver() * 1e9)};
            ppoll(watched.data(), watched.size(), &pause, nullptr);
            for (std::size_t i = 0; i != hosts_.size(); ++i)
                if (watched[i].revents != 0)
                    receive(hosts_[i]);
            if (watched.back().revents == 0)
                continue;
            if (!std::getline(std::cin, request))
                return;
            std::cout << answer(request) << std::endl;
        }
    }

private:
    void receive(host& from)
    {
        for (int i = 0; i != 64; ++i) { // Then the other hosts have their turn.
            auto const size = read(from.device, buffer_.data(), buffer_.size());
            if (size <= 0)
                return;
            route(from, bytes(buffer_).first(static_cast<std::size_t>(size)));
        }
    }

    void route(host& from, bytes content)
    {
        auto const ip = content.subspan(virtio_header);
        bool const is_plain_ipv4 = ip[0] == 0x45;
        if (!is_plain_ipv4 || ip[16] != 10 || ip[17] != 77 || ip[18] >= hosts_.size())
            return;
        auto& way = from.to[ip[18]];
        auto size = ip.size();
        bool const is_tcp = ip[9] == 6;
        if (is_tcp) {
            auto const tcp = ip.subspan(ip_header);
            auto const headers = ip_header + std::size_t{tcp[12]} / 16 * 4;
            auto const payload = size - headers;
            if (!way.track(tcp, payload))
                return;
            std::uint16_t segment = 0;
            std::memcpy(&segment, &content[4], sizeof segment);
            if (segment != 0) // A real link carries the headers of each segment.
                size += (payload - 1) / segment * headers;
        }
        auto time = now();
        if (!std::bernoulli_distribution(way.loss)(random_) && from.up.pass(time, size) &&
            hosts_[ip[18]].down.pass(time, size))
            way.in_flight.push_back({time + way.delay, {content.begin(), content.end()}});
    }

    /// Returns the seconds until the next packet is due.
    double deliver()
    {
        auto const time = now();
        double pause = 0.5;
        for (auto& from : hosts_) {
            for (std::size_t to = 0; to != hosts_.size(); ++to) {
                auto& queue = from.to[to].in_flight;
                for (; !queue.empty() && queue.front().due <= time; queue.pop_front()) {
                    auto const& content = queue.front().content;
                    if (write(hosts_[to].device, content.data(), content.size()) < 0)
                        std::cerr << "host " << to << " refuses a packet\n";
                }
                if (!queue.empty())
                    pause = std::min(pause, queue.front().due - time);
            }
        }
        return pause;
    }

    std::string answer(std::string const& request)
    {
        std::istringstream words(request);
        std::string verb;
        std::size_t from = 0, to = 0;
        words >> verb >> from;
        if (verb == "card") {
            words >> hosts_.at(from).up.rate >> hosts_.at(from).down.rate;
            return "done";
        }
        words >> to;
        auto& way = hosts_.at(from).to.at(to);
        if (verb == "count")
            return std::to_string(way.payload);
        if (verb == "path")
            words >> way.delay >> way.loss;
        else if (verb == "forget")
            way.forget();
        else
            throw std::invalid_argument("the wire has no request " + request);
        return "done";
    }

    std::vector<host> hosts_;
    std::array<unsigned char, virtio_header + 65'536> buffer_{};
    std::minstd_rand random_;
};

} // namespace

int main(int argc, char** argv)
{
    wire(std::span(argv + 1, argv + argc)).run();
}
