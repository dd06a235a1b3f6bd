// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* The floor of replication, for members.py: one thread in each process, with blocking calls.
 *
 * The first member makes one batch of all commands in flight, and sends it to the others. Each
 * member computes its checksum, appends it to a file, syncs that, and counts the commands. They end
 * when the first member and one other have synced. There are no elections, snapshots or recovery.
 *
 * Two variables give other limits:
 *
 *   DIRECT  it writes with direct I/O, into blocks that were written before
 *   THREAD  it waits in poll, while a second thread writes and syncs: a loop that the disk never blocks
 */

#include "floor_log.hpp"
#include "member.hpp"
#include <perdure/bytes/crc32c.hpp>

#include <algorithm>
#include <arpa/inet.h>
#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <iostream>
#include <memory>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <span>
#include <string>
#include <sys/socket.h>
#include <thread>
#include <unistd.h>

namespace {

using benchmark::batch_buffer;
using benchmark::fail;
using benchmark::floor_log;
using benchmark::load;

std::atomic<std::size_t> applied{0};

struct batch_header {
    std::uint32_t commands = 0;
    std::uint32_t bytes = 0; ///< After the header.
    std::uint32_t checksum = 0;
};

void turn_on(int socket, int level, int option)
{
    int const yes = 1;
    if (::setsockopt(socket, level, option, &yes, sizeof yes) != 0)
        fail("setsockopt");
}

/// The first member's connection to the one that has `port`, or that member's end of it.
int connection(std::string const& port, bool accepts)
{
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(static_cast<std::uint16_t>(std::stoi(port)));
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    auto const* const at = reinterpret_cast<sockaddr const*>(&address);
    for (int tries = 0; tries != 100; ++tries) {
        int const s = ::socket(AF_INET, SOCK_STREAM, 0);
        if (s < 0)
            break;
        turn_on(s, SOL_SOCKET, SO_REUSEADDR);
        turn_on(s, IPPROTO_TCP, TCP_NODELAY); // An accepted socket inherits it.
        if (accepts && ::bind(s, at, sizeof address) == 0 && ::listen(s, 1) == 0)
            return ::accept(s, nullptr, nullptr);
        if (!accepts && ::connect(s, at, sizeof address) == 0)
            return s;
        ::close(s);
        std::this_thread::sleep_for(std::chrono::milliseconds(100));
    }
    fail("connecting the members");
}

void send_all(int socket, std::span<std::byte const> bytes)
{
    if (::send(socket, bytes.data(), bytes.size(), MSG_NOSIGNAL) != std::ssize(bytes))
        std::_Exit(1); // The other member has ended.
}

/// At least one byte, and as many as have arrived.
std::size_t receive(int socket, std::span<std::byte> into)
{
    auto const count = ::recv(socket, into.data(), into.size(), 0);
    if (count <= 0)
        std::_Exit(1);
    return static_cast<std::size_t>(count);
}

/// Waits as an event loop does, if the log has a thread. Otherwise the next call blocks.
void wait_for(int descriptor, floor_log const& log)
{
    if (pollfd wanted{descriptor, POLLIN, 0}; log.has_thread())
        ::poll(&wanted, 1, -1);
}

/// Syncs all complete batches that have arrived, and answers with one byte for each.
[[noreturn]] void follow(int leader, floor_log& log)
{
    auto const memory = std::make_unique<batch_buffer>();
    std::span<std::byte> const buffer = *memory;
    for (std::size_t filled = 0;;) {
        wait_for(leader, log);
        filled += receive(leader, buffer.subspan(filled));
        std::size_t complete = 0, batches = 0, commands = 0;
        for (batch_header h; filled - complete >= sizeof h; ++batches) {
            std::memcpy(&h, &buffer[complete], sizeof h);
            if (filled - complete < sizeof h + h.bytes)
                break;
            if (perdure::crc32c(buffer.subspan(complete + sizeof h, h.bytes)) != h.checksum)
                fail("checking a batch");
            complete += sizeof h + h.bytes;
            commands += h.commands;
        }
        if (batches == 0)
            continue;
        log.begin_append(*memory, complete);
        wait_for(log.descriptor(), log);
        log.end_append();
        send_all(leader, buffer.first(batches));
        applied += commands;
        filled -= complete;
        std::memmove(buffer.data(), buffer.data() + complete, filled);
    }
}

class leader {
public:
    leader(benchmark::member_arguments const& given, floor_log& log)
        : command_(std::as_bytes(std::span(given.command))),
          log_(log),
          awaited_{{{connection(given.ports[1], false), POLLIN, 0},
                    {connection(given.ports[2], false), POLLIN, 0},
                    {log.descriptor(), POLLIN, 0}}}
    {
    }

    void run(load commands)
    {
        while (auto const count = make_batch(commands)) {
            for (std::size_t i = 0; i != synced_.size(); ++i)
                send_all(awaited_[i].fd, batch_);
            log_.begin_append(*memory_, batch_.size());
            wait_for_log_and_one_follower();
            applied += count;
            auto const given_at = commands.now(), now = load::clock::now();
            for (std::size_t i = 0; i != count; ++i)
                commands.ended(given_at, now);
        }
        commands.answer();
    }

private:
    std::size_t make_batch(load& commands)
    {
        batch_header h;
        std::size_t size = sizeof h;
        for (; commands.give(); ++h.commands, size += command_.size()) {
            if (size + command_.size() > memory_->size())
                fail("fitting the commands in flight into 16 MiB");
            std::memcpy(memory_->data() + size, command_.data(), command_.size());
        }
        batch_ = {memory_->data(), size};
        h.bytes = static_cast<std::uint32_t>(size - sizeof h);
        h.checksum = perdure::crc32c(batch_.subspan(sizeof h));
        std::memcpy(batch_.data(), &h, sizeof h);
        return h.commands;
    }

    void wait_for_log_and_one_follower()
    {
        bool writing = log_.has_thread();
        for (++sent_; writing || std::max(synced_[0], synced_[1]) != sent_;) {
            ::poll(awaited_.data(), awaited_.size(), -1);
            for (std::size_t i = 0; i != synced_.size(); ++i)
                if (awaited_[i].revents != 0)
                    synced_[i] += receive(awaited_[i].fd, answers_);
            if (awaited_.back().revents != 0) {
                log_.end_append();
                writing = false;
            }
        }
    }

    std::span<std::byte const> command_;
    floor_log& log_;
    std::array<pollfd, 3> awaited_; // The two followers, and the log.
    std::unique_ptr<batch_buffer> memory_ = std::make_unique<batch_buffer>();
    std::span<std::byte> batch_;
    std::array<std::byte, 256> answers_{};
    std::size_t sent_ = 0; // These two count batches.
    std::array<std::size_t, 2> synced_{};
};

} // namespace

int main(int, char** argv)
{
    benchmark::member_arguments const given(argv);
    std::filesystem::create_directories(given.directory);
    floor_log log(given.directory);
    std::string order;
    if (given.self != 1) {
        std::jthread const following(
            [&] { follow(connection(given.ports[given.self - 1], true), log); });
        while (std::cin >> order)
            benchmark::answer_status(1, 0, applied);
        std::_Exit(0);
    }
    for (leader first(given, log); std::cin >> order;) {
        if (order == "run")
            first.run(load(std::cin));
        else
            benchmark::answer_status(1, 1, applied);
    }
}
