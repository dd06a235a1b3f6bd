// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_DATABASES_FLOOR_REPLICATION_HPP
#define PERDURE_BENCHMARKS_DATABASES_FLOOR_REPLICATION_HPP

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <fcntl.h>
#include <stdexcept>
#include <string>
#include <unistd.h>
#include <vector>

namespace benchmark {

/// The least work that makes a batch durable on three processes: one message, one synced write and
/// one answer. It has one blocking thread, and no consensus, checksum or encoding.
class floor_replication {
public:
    using batch = std::vector<std::uint64_t>;

    floor_replication(std::string const& directory, std::string const& port)
        : file_(::open((directory + "/log").c_str(), O_CREAT | O_WRONLY, 0600)),
          acceptor_(io_, endpoint(port))
    {
    }
    floor_replication(floor_replication const&) = delete;
    floor_replication& operator=(floor_replication const&) = delete;
    ~floor_replication() { ::close(file_); }

    void lead(std::vector<std::string> const& ports)
    {
        for (auto const& port : ports) {
            followers_.emplace_back(io_).connect(endpoint(port));
            followers_.back().set_option(tcp::no_delay(true));
        }
    }

    void replicate(batch const& commands)
    {
        std::size_t const count = commands.size();
        std::array const message{boost::asio::buffer(&count, sizeof count),
                                 boost::asio::buffer(commands)};
        for (auto& follower : followers_)
            boost::asio::write(follower, message);
        store(commands);
        std::array<char, 1> answer{};
        for (auto& follower : followers_)
            boost::asio::read(follower, boost::asio::buffer(answer));
    }

    /// Returns when the leader is gone.
    void follow(auto apply)
    {
        auto leader = acceptor_.accept();
        leader.set_option(tcp::no_delay(true));
        boost::system::error_code ended;
        batch commands;
        std::size_t count = 0;
        while (boost::asio::read(leader, boost::asio::buffer(&count, sizeof count), ended) != 0) {
            commands.resize(count);
            boost::asio::read(leader, boost::asio::buffer(commands));
            store(commands);
            boost::asio::write(leader, boost::asio::buffer("!", 1));
            apply(commands);
        }
    }

private:
    using tcp = boost::asio::ip::tcp;

    static tcp::endpoint endpoint(std::string const& port)
    {
        return {boost::asio::ip::address_v4::loopback(),
                static_cast<std::uint16_t>(std::stoul(port))};
    }

    /// It overwrites the same block, so the file system has nothing to allocate.
    void store(batch const& commands) const
    {
        if (::pwrite(file_, commands.data(), commands.size() * sizeof commands[0], 0) < 0 ||
            ::fdatasync(file_) != 0)
            throw std::runtime_error("cannot write the floor's log");
    }

    int file_;
    boost::asio::io_context io_;
    tcp::acceptor acceptor_;
    std::vector<tcp::socket> followers_;
};

} // namespace benchmark

#endif
