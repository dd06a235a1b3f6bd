// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_DATABASES_DQLITE_CLIENT_HPP
#define PERDURE_BENCHMARKS_DATABASES_DQLITE_CLIENT_HPP

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>

#include <cstdint>
#include <cstring>
#include <sqlite3.h>
#include <stdexcept>
#include <string>
#include <vector>

namespace benchmark {

/// Version 1 of dqlite's wire protocol, on a little-endian machine. Debian's library has no client.
class dqlite_client {
public:
    explicit dqlite_client(std::uint16_t port)
    {
        socket_.connect({boost::asio::ip::address_v4::loopback(), port});
        socket_.set_option(boost::asio::ip::tcp::no_delay(true));
        send(word(1));
        call(request::open, text("bench") + word(0) + text("volatile"));
    }

    void add_voter(std::uint64_t id, std::string const& address)
    {
        call(request::add, word(id) + text(address));
        call(request::assign, word(id) + word(0));
    }

    void script(std::string const& sql) { call(request::exec_sql, word(0) + text(sql)); }
    std::uint64_t prepare(std::string const& sql)
    {
        return word_at(call(request::prepare, word(0) + text(sql)), 0);
    }

    /// Returns the number of changed rows.
    std::uint64_t execute(std::uint64_t statement, std::vector<std::uint64_t> const& values)
    {
        auto body = word(statement) + padded(static_cast<char>(values.size()) +
                                             std::string(values.size(), SQLITE_INTEGER));
        for (auto const value : values)
            body += word(value);
        return word_at(call(request::exec, body), 1);
    }

private:
    enum class request { open = 3, prepare = 4, exec = 5, exec_sql = 8, add = 12, assign = 13 };

    static std::string word(std::uint64_t n)
    {
        return {reinterpret_cast<char const*>(&n), sizeof n};
    }
    static std::string padded(std::string const& s) { return s + std::string(-s.size() % 8, '\0'); }
    static std::string text(std::string const& s) { return padded(s + '\0'); }
    static std::uint64_t word_at(std::string const& s, std::size_t at)
    {
        std::uint64_t n = 0;
        std::memcpy(&n, &s.at(8 * at), sizeof n);
        return n;
    }

    void send(std::string const& bytes) { boost::asio::write(socket_, boost::asio::buffer(bytes)); }
    std::string receive(std::size_t words)
    {
        std::string bytes(8 * words, '\0');
        boost::asio::read(socket_, boost::asio::buffer(bytes));
        return bytes;
    }

    std::string call(request kind, std::string const& body)
    {
        send(word(body.size() / 8 | static_cast<std::uint64_t>(kind) << 32) + body);
        auto const header = word_at(receive(1), 0);
        auto answer = receive(header & 0xffffffff);
        if ((header >> 32 & 0xff) == 0)
            throw std::runtime_error("dqlite: " + answer.substr(8));
        return answer;
    }

    boost::asio::io_context io_;
    boost::asio::ip::tcp::socket socket_{io_};
};

} // namespace benchmark

#endif
