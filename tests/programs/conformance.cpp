// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The same calls on Linux and in the simulator must have the same results.

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/simulation/cluster.hpp>

#include <algorithm>
#include <arpa/inet.h>
#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <set>
#include <string>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <thread>
#include <unistd.h>
#include <vector>

namespace {

using namespace std::chrono_literals;

/// Makes calls and writes down their results.
struct observer {
    void note(int line, char const* call, long result)
    {
        std::string const error = result == -1 ? ::strerrorname_np(errno) : "";
        note(line, call, result == -1 ? error : std::to_string(result));
    }
    void note(int line, char const* call, std::string const& result)
    {
        lines.push_back(std::to_string(line) + ": " + call + " -> " + result);
    }

    std::vector<std::string> lines;
};
#define SEE(...) o.note(__LINE__, #__VA_ARGS__, __VA_ARGS__)

/// A descriptor that closes itself.
struct owned {
    owned(int n) : number(n) {}
    owned(owned const&) = delete;
    owned& operator=(owned const&) = delete;
    ~owned() { close(); }
    operator int() const { return number; }
    void close()
    {
        if (number >= 0)
            ::close(number);
        number = -1;
    }

    int number;
};

std::string text_of(long n, char const* bytes)
{
    return n < 0 ? ::strerrorname_np(errno) : '"' + std::string(bytes, std::size_t(n)) + '"';
}
std::string take(int from, std::size_t most = 100)
{
    std::string bytes(most, '\0');
    return text_of(::read(from, bytes.data(), most), bytes.data());
}
std::string receive(int from, std::size_t most, int flags)
{
    std::string bytes(most, '\0');
    return text_of(::recv(from, bytes.data(), most, flags), bytes.data());
}
long put(int to, std::string const& text)
{
    return ::write(to, text.data(), text.size());
}
long say(int to, std::string const& text)
{
    return ::send(to, text.data(), text.size(), MSG_NOSIGNAL);
}

/// All events, once one of `awaited` has come. Linux needs a moment for some, as the simulator does.
long events(int of, short awaited = 0)
{
    pollfd p{of, awaited, 0};
    if (awaited != 0)
        ::poll(&p, 1, 60'000);
    p.events = POLLIN | POLLOUT | POLLRDHUP;
    ::poll(&p, 1, 0);
    return p.revents;
}
long option(int of, int name, int level = SOL_SOCKET)
{
    int value = 0;
    socklen_t size = sizeof value;
    return ::getsockopt(of, level, name, &value, &size) == 0 ? value : -1;
}
long readable(int of)
{
    int n = 0;
    return ::ioctl(of, FIONREAD, &n) == 0 ? n : -1;
}
long opens(char const* path, int flags)
{
    return owned(::open(path, flags, 0644)) < 0 ? -1 : 0;
}
long size_of(char const* path)
{
    struct stat s {};
    return ::stat(path, &s) == 0 ? s.st_size : -1;
}

struct address {
    address() = default;
    address(char const* host, std::string const& port)
    {
        addrinfo hints{}, *found = nullptr;
        hints.ai_flags = AI_NUMERICHOST;
        if (::getaddrinfo(host, port.c_str(), &hints, &found) != 0)
            return;
        std::memcpy(&bytes, found->ai_addr, size = found->ai_addrlen);
        ::freeaddrinfo(found);
    }
    explicit address(int socket) { ::getsockname(socket, get(), &size); }
    explicit address(std::string const& path) : size(socklen_t(2 + path.size()))
    {
        bytes.ss_family = AF_UNIX;
        path.copy(reinterpret_cast<sockaddr_un&>(bytes).sun_path, 100);
    }

    sockaddr* get() { return reinterpret_cast<sockaddr*>(&bytes); }
    std::string part(bool wants_host)
    {
        std::array<char, 100> host{}, port{};
        ::getnameinfo(get(), size, host.data(), 100, port.data(), 100,
                      NI_NUMERICHOST | NI_NUMERICSERV);
        return wants_host ? host.data() : port.data();
    }
    std::string host() { return part(true); }
    std::string port() { return part(false); }

    sockaddr_storage bytes{};
    socklen_t size = sizeof bytes;
};
long bind_to(int s, address a)
{
    return ::bind(s, a.get(), a.size);
}
long connect_to(int s, address a)
{
    return ::connect(s, a.get(), a.size);
}
long send_to(int s, std::string const& text, address a)
{
    return ::sendto(s, text.data(), text.size(), 0, a.get(), a.size);
}
std::string peer_of(int s)
{
    address a;
    return ::getpeername(s, a.get(), &a.size) == 0 ? a.host() : ::strerrorname_np(errno);
}

struct tcp_pair {
    static int connected(int listener, int client)
    {
        bind_to(listener, {"127.0.0.1", "0"});
        ::listen(listener, 5);
        connect_to(client, address(listener));
        return ::accept(listener, nullptr, nullptr);
    }

    owned listener = ::socket(AF_INET, SOCK_STREAM, 0), a = ::socket(AF_INET, SOCK_STREAM, 0);
    owned b = connected(listener, a);
};

void tcp_opening(observer& o)
{
    owned const s = ::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    SEE(events(s));
    SEE(take(s));
    SEE(say(s, "x"));
    SEE(::shutdown(owned(::socket(AF_INET, SOCK_STREAM, 0)), SHUT_RDWR));
    SEE(::accept(s, nullptr, nullptr));
    SEE(peer_of(s));
    SEE(option(s, SO_TYPE));
    SEE(::fcntl(s, F_GETFD));
    SEE(::fcntl(s, F_GETFL));
    SEE(::lseek(s, 0, SEEK_SET));
    SEE(::fsync(s));
    SEE(bind_to(s, {"127.0.0.1", "0"}));
    SEE(bind_to(s, {"127.0.0.1", "0"}));

    owned const refused = ::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    SEE(connect_to(refused, address(s)));
    SEE(events(refused, POLLOUT));
    SEE(option(refused, SO_ERROR));
    SEE(option(refused, SO_ERROR));
    SEE(connect_to(owned(::socket(AF_INET, SOCK_STREAM, 0)), address(s)));

    SEE(::listen(s, 5));
    SEE(option(s, SO_ACCEPTCONN));
    SEE(events(s));
    SEE(::accept(s, nullptr, nullptr));
    SEE(bind_to(owned(::socket(AF_INET, SOCK_STREAM, 0)), address(s)));
    owned const c = ::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    SEE(connect_to(c, address(s)));
    SEE(events(c, POLLOUT));
    SEE(connect_to(c, address(s)));
    SEE(connect_to(c, address(s)));
    SEE(events(s, POLLIN));
    address from;
    owned const accepted = ::accept(s, from.get(), &from.size);
    SEE(from.port() == address(c).port());
    SEE(::fcntl(accepted, F_GETFL));
    SEE(peer_of(accepted));
    SEE(take(c));
    int const on = 1;
    SEE(::setsockopt(c, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on));
    SEE(option(c, TCP_NODELAY, IPPROTO_TCP));
    int const none = 0;
    SEE(::setsockopt(c, IPPROTO_TCP, TCP_KEEPCNT, &none, sizeof none));
    SEE(::setsockopt(c, SOL_SOCKET, SO_KEEPALIVE, &on, 1));
    owned const datagrams = ::socket(AF_INET, SOCK_DGRAM, 0);
    SEE(::setsockopt(datagrams, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on));
    SEE(connect_to(datagrams, address(s)));
    SEE(::shutdown(datagrams, SHUT_RDWR));
    SEE(events(datagrams));
    SEE(take(datagrams));
    SEE(put(datagrams, "x"));
}

void tcp_transfer(observer& o)
{
    tcp_pair p;
    SEE(put(p.a, "hello"));
    SEE(events(p.b, POLLIN));
    SEE(readable(p.b));
    SEE(receive(p.b, 3, MSG_PEEK));
    SEE(take(p.b, 2));
    SEE(put(p.a, " world"));
    SEE(receive(p.b, 9, MSG_WAITALL));
    SEE(receive(p.b, 9, MSG_DONTWAIT));
    timeval const soon{0, 20'000};
    SEE(::setsockopt(p.a, SOL_SOCKET, SO_RCVTIMEO, &soon, sizeof soon));
    SEE(take(p.a));

    std::string const large(20 << 20, 'x');
    std::string arrived;
    std::thread reader([&] { arrived = receive(p.b, large.size(), MSG_WAITALL); });
    SEE(put(p.a, large));
    reader.join();
    SEE(arrived == '"' + large + '"');

    SEE(::shutdown(p.a, SHUT_WR));
    SEE(say(p.a, "x"));
    SEE(events(p.b, POLLRDHUP));
    SEE(take(p.b));
    SEE(put(p.b, "last"));
    SEE(::shutdown(p.b, SHUT_WR));
    SEE(events(p.b));
    SEE(events(p.a, POLLRDHUP));
    SEE(take(p.a));
    SEE(take(p.a));
}

void tcp_ends(observer& o)
{
    tcp_pair closed;
    closed.b.close();
    SEE(events(closed.a, POLLRDHUP));
    SEE(say(closed.a, "x"));
    SEE(events(closed.a, POLLERR));
    SEE(take(closed.a));
    SEE(say(closed.a, "x"));
    SEE(events(closed.a));

    tcp_pair unread;
    put(unread.a, "x");
    events(unread.b, POLLIN);
    unread.b.close();
    SEE(events(unread.a, POLLERR));
    SEE(take(unread.a));
    SEE(take(unread.a));
    SEE(say(unread.a, "x"));
    SEE(peer_of(unread.a));

    tcp_pair aborted;
    linger const never{1, 0};
    ::setsockopt(aborted.b, SOL_SOCKET, SO_LINGER, &never, sizeof never);
    aborted.b.close();
    SEE(take(aborted.a));

    tcp_pair shared;
    owned copy = ::dup(shared.b);
    shared.b.close();
    SEE(put(copy, "still open"));
    SEE(take(shared.a));
    copy.close();
    SEE(take(shared.a));
}

void udp(observer& o)
{
    owned const a = ::socket(AF_INET, SOCK_DGRAM, 0), b = ::socket(AF_INET, SOCK_DGRAM, 0);
    SEE(say(owned(::socket(AF_INET, SOCK_DGRAM, 0)), "x"));
    SEE(::listen(a, 1));
    SEE(bind_to(b, {"127.0.0.1", "0"}));
    SEE(bind_to(a, address(b)));
    SEE(events(b));
    SEE(send_to(a, std::string(65508, 'x'), address(b)));
    SEE(send_to(a, "a long message", address(b)));
    SEE(events(b, POLLIN));
    SEE(readable(b));
    char first = 0;
    SEE(::recv(b, &first, 1, MSG_PEEK | MSG_TRUNC));
    address from;
    iovec part{&first, 1};
    msghdr m{from.get(), from.size, &part, 1, nullptr, 0, 0};
    SEE(::recvmsg(b, &m, 0));
    SEE(m.msg_flags);
    from.size = m.msg_namelen;
    SEE(from.host());
    SEE(from.port() == address(a).port());
    SEE(receive(b, 10, MSG_DONTWAIT));
    SEE(connect_to(a, address(b)));
    SEE(address(a).host());
    SEE(say(a, ""));
    SEE(take(b));
    SEE(send_to(owned(::socket(AF_INET, SOCK_DGRAM, 0)), "stranger", address(a)));
    SEE(send_to(b, "peer", address(a)));
    SEE(take(a));
}

void ipv6(observer& o)
{
    owned const s = ::socket(AF_INET6, SOCK_STREAM, 0), u = ::socket(AF_INET6, SOCK_DGRAM, 0);
    SEE(bind_to(s, {"::1", "0"}));
    SEE(::listen(s, 5));
    owned const c = ::socket(AF_INET6, SOCK_STREAM, 0);
    SEE(connect_to(c, address(s)));
    SEE(peer_of(owned(::accept(s, nullptr, nullptr))));
    tcp_pair old;
    owned const mapped = ::socket(AF_INET6, SOCK_STREAM, 0);
    SEE(connect_to(mapped, {"::ffff:127.0.0.1", address(old.listener).port()}));
    SEE(address(mapped).host());
    SEE(peer_of(owned(::accept(old.listener, nullptr, nullptr))));
    SEE(bind_to(u, {"::1", "0"}));
    SEE(send_to(u, "to itself", address(u)));
    SEE(take(u));
}

void unix_sockets(observer& o)
{
    owned s = ::socket(AF_UNIX, SOCK_STREAM, 0);
    owned const c = ::socket(AF_UNIX, SOCK_STREAM, 0);
    address const name(std::string("socket"));
    SEE(connect_to(c, name));
    SEE(bind_to(s, name));
    SEE(connect_to(c, name));
    SEE(::listen(s, 5));
    SEE(connect_to(c, name));
    SEE(put(c, "early"));
    SEE(put(c, " bird"));
    owned accepted = ::accept(s, nullptr, nullptr);
    SEE(events(accepted));
    SEE(take(accepted));
    accepted.close();
    SEE(events(c));
    SEE(take(c));
    SEE(say(c, "x"));
    s.close();
    SEE(connect_to(owned(::socket(AF_UNIX, SOCK_STREAM, 0)), name));
    SEE(bind_to(owned(::socket(AF_UNIX, SOCK_STREAM, 0)), name));
    SEE(::unlink("socket"));
    SEE(bind_to(owned(::socket(AF_UNIX, SOCK_STREAM, 0)), name));

    for (int const type : {SOCK_DGRAM, SOCK_SEQPACKET, SOCK_STREAM}) {
        std::array<int, 2> ends{};
        SEE(::socketpair(AF_UNIX, type | SOCK_NONBLOCK, 0, ends.data()));
        owned const a = ends[0], b = ends[1];
        put(a, "first");
        put(a, "second");
        SEE(take(b, 3));
        SEE(take(b));
        SEE(take(b));
        while (put(a, std::string(10'000, 'x')) > 0) {
        }
        SEE(events(a));
        while (take(b, 10'000) != "EAGAIN") {
        }
        SEE(events(a));
    }
}

void pipes_and_counters(observer& o)
{
    std::array<int, 2> ends{};
    SEE(::pipe2(ends.data(), O_NONBLOCK));
    owned const in = ends[0];
    owned out = ends[1];
    SEE(events(in));
    SEE(events(out));
    SEE(take(in));
    SEE(take(out));
    SEE(put(in, "x"));
    SEE(say(out, "x"));
    SEE(put(out, "abc"));
    SEE(readable(in));
    fd_set reads, writes;
    FD_ZERO(&reads);
    FD_SET(in, &reads);
    writes = reads;
    FD_SET(out, &writes);
    timeval now{};
    SEE(::select(std::max<int>(in, out) + 1, &reads, &writes, nullptr, &now));
    SEE(FD_ISSET(in, &writes));
    owned const other = ::open("/dev/null", O_RDONLY);
    SEE(take(other));
    SEE(::dup2(in, other) == other);
    SEE(take(other, 1));
    out.close();
    SEE(events(in));
    SEE(take(in));
    SEE(events(in));
    SEE(take(in));
    SEE(::close(1000));
    SEE(events(1000));

    owned const counter = ::eventfd(2, EFD_NONBLOCK), timer = ::timerfd_create(CLOCK_MONOTONIC, 0);
    eventfd_t value = 0;
    SEE(::eventfd_write(counter, 3));
    SEE(take(counter, 4));
    SEE(::eventfd_read(counter, &value));
    SEE(long(value));
    SEE(take(counter));
    SEE(events(timer));
    itimerspec const once{{}, {0, 1'000'000}}, wrong{{}, {0, 2'000'000'000}};
    SEE(::timerfd_settime(timer, 0, &wrong, nullptr));
    SEE(::timerfd_settime(timer, 0, &once, nullptr));
    SEE(::read(timer, &value, sizeof value));
    SEE(long(value));
    SEE(events(timer));
}

void epoll(observer& o)
{
    owned const set = ::epoll_create1(0), outer = ::epoll_create1(0);
    auto const control = [](int in, int what, int of, unsigned wanted) {
        epoll_event e{wanted, {.u32 = 7}};
        return ::epoll_ctl(in, what, of, &e);
    };
    auto const next = [](int in, int milliseconds = 0) -> long {
        epoll_event e{};
        return ::epoll_wait(in, &e, 1, milliseconds) == 1 && e.data.u32 == 7 ? e.events : 0;
    };
    tcp_pair p;
    SEE(control(set, EPOLL_CTL_MOD, p.b, EPOLLIN));
    SEE(control(set, EPOLL_CTL_ADD, set, EPOLLIN));
    SEE(control(set, EPOLL_CTL_ADD, 1000, EPOLLIN));
    SEE(control(set, EPOLL_CTL_ADD, owned(::creat("file", 0644)), EPOLLIN));
    SEE(control(set, EPOLL_CTL_ADD, p.b, EPOLLIN));
    SEE(control(set, EPOLL_CTL_ADD, p.b, EPOLLIN));
    SEE(control(outer, EPOLL_CTL_ADD, set, EPOLLIN));
    SEE(next(set, 5));
    put(p.a, "x");
    SEE(next(outer, 60'000));
    SEE(next(set));
    SEE(next(set));
    SEE(control(set, EPOLL_CTL_MOD, p.b, EPOLLIN | EPOLLOUT | EPOLLET));
    SEE(next(set));
    SEE(next(set));
    put(p.a, "y");
    SEE(next(set, 60'000));
    SEE(control(set, EPOLL_CTL_MOD, p.b, EPOLLIN | EPOLLONESHOT));
    SEE(next(set));
    SEE(next(set));
    SEE(control(set, EPOLL_CTL_MOD, p.b, EPOLLIN));
    owned copy = ::dup(p.b);
    p.b.close();
    SEE(next(set)); // It watches what the number meant, and that is still open.
    copy.close();
    SEE(next(set));
    SEE(events(set));
}

void file_contents(observer& o)
{
    SEE(opens("a", O_RDONLY));
    owned const f = ::open("a", O_RDWR | O_CREAT | O_EXCL, 0644);
    SEE(opens("a", O_RDWR | O_CREAT | O_EXCL));
    SEE(put(f, "hello world"));
    SEE(take(f));
    SEE(::lseek(f, -5, SEEK_END));
    SEE(::lseek(f, -50, SEEK_CUR));
    SEE(take(f, 2));
    SEE(::pwrite(f, "!", 1, 13));
    SEE(::pwrite(f, "!", 1, -1));
    SEE(take(owned(::dup(f))));
    SEE(::lseek(f, 0, SEEK_CUR));
    std::array<char, 3> one{}, two{};
    std::array parts{iovec{one.data(), 3}, iovec{two.data(), 3}};
    SEE(::preadv(f, parts.data(), 2, 2));
    SEE(::writev(f, parts.data(), 2));
    SEE(put(owned(::open("a", O_WRONLY | O_APPEND)), "end"));
    SEE(take(owned(::open("a", O_RDONLY))));
    SEE(take(owned(::open("a", O_WRONLY))));
    SEE(put(owned(::open("a", O_RDONLY)), "x"));
    SEE(::ftruncate(owned(::open("a", O_RDONLY)), 0));
    SEE(::posix_fallocate(f, 0, 5000));
    SEE(size_of("a"));
    SEE(::fdatasync(f));

    auto* const view = static_cast<char*>(::mmap(nullptr, 5000, PROT_READ, MAP_SHARED, f, 0));
    auto* const mine =
        static_cast<char*>(::mmap(nullptr, 10, PROT_READ | PROT_WRITE, MAP_PRIVATE, f, 0));
    mine[0] = 'j';
    ::pwrite(f, "later", 5, 4094);
    SEE(std::string(view, 5) + std::string(view + 4094, 5) + std::string(mine, 5));
    SEE(::madvise(view, 5000, MADV_DONTNEED));
    SEE(std::string(view, 5));
    SEE(::munmap(view, 5000) + ::munmap(mine, 10));
    SEE(::pwrite(f, "again", 5, 4094));

    owned const g = ::open("a", O_RDONLY);
    SEE(::flock(f, LOCK_SH));
    SEE(::flock(g, LOCK_SH | LOCK_NB));
    SEE(::flock(g, LOCK_EX | LOCK_NB));
    SEE(::flock(f, LOCK_UN));
    SEE(::flock(g, LOCK_EX | LOCK_NB));
    SEE(::truncate("a", 4));
    SEE(::unlink("a"));
    SEE(take(g));
    put(owned(::creat("b", 0644)), "old");
    SEE(opens("b", O_WRONLY | O_TRUNC));
    SEE(size_of("b"));
}

void file_names(observer& o)
{
    namespace fs = std::filesystem;
    SEE(::mkdir("d/e", 0755));
    SEE(::mkdir("d", 0755));
    SEE(::mkdir("d", 0755));
    std::ofstream("d/f") << "text";
    SEE(::mkdir("d/f", 0755));
    SEE(opens("d/f/g", O_RDONLY));
    SEE(opens("d/f", O_RDONLY | O_DIRECTORY));
    SEE(opens("d", O_WRONLY));
    SEE(opens("", O_RDONLY));
    SEE(opens(std::string(300, 'n').c_str(), O_WRONLY | O_CREAT));
    SEE(::rmdir("d"));
    SEE(::rmdir("d/f"));
    SEE(::unlink("d"));
    SEE(::access("d/../d/./f", R_OK));
    SEE(::access("d/none", F_OK));
    owned const d = ::open("d", O_RDONLY);
    SEE(take(d));
    SEE(::fsync(d));
    SEE(take(owned(::openat(d, "f", O_RDONLY))));
    SEE(::rename("none", "g"));
    SEE(::rename("d", "d/inside"));
    SEE(fs::create_directories("d/x/y"));
    SEE(::rename("d/f", "d/x"));
    SEE(fs::copy_file("d/f", "d/x/copy"));
    SEE(::renameat2(AT_FDCWD, "d/f", d, "x/copy", RENAME_NOREPLACE));
    SEE(::mkdir("empty", 0755) + ::rename("d/x/y", "empty"));
    std::set<std::string> found;
    for (auto const& e : fs::recursive_directory_iterator("."))
        found.insert(e.path().string() + (e.is_directory() ? "/" : std::to_string(e.file_size())));
    for (auto const& name : found)
        SEE(name);
    SEE(::chdir("d/f"));
    SEE(::chdir("d/x"));
    SEE(fs::current_path().filename().string());
    SEE(size_of("../f"));
    SEE(fs::equivalent("copy", "../f"));
    SEE(::chdir("../.."));
    SEE(::rename("d", "moved"));
    SEE(::fsync(d));
    SEE(take(owned(::openat(d, "f", O_RDONLY))));
    SEE(long(fs::remove_all("moved")));
}

int volatile handled = 0;

void signals(observer& o)
{
    struct sigaction counting {
    }, before{};
    counting.sa_handler = [](int) { handled = handled + 1; };
    SEE(::sigaction(SIGKILL, &counting, nullptr));
    SEE(::sigaction(SIGUSR1, &counting, &before));
    SEE(::raise(SIGUSR1));
    SEE(handled);
    sigset_t one, none, pending;
    ::sigemptyset(&none);
    one = none;
    ::sigaddset(&one, SIGUSR1);
    ::pthread_sigmask(SIG_BLOCK, &one, nullptr);
    ::raise(SIGUSR1);
    ::raise(SIGUSR1);
    SEE(::sigpending(&pending) + ::sigismember(&pending, SIGUSR1));
    SEE(handled);
    SEE(::ppoll(nullptr, 0, nullptr, &none));
    SEE(handled);
    timespec const now{};
    SEE(::sigtimedwait(&one, nullptr, &now));
    ::raise(SIGUSR1);
    SEE(::sigtimedwait(&one, nullptr, &now));
    owned const reader = ::signalfd(-1, &one, SFD_NONBLOCK);
    SEE(take(reader, 128));
    ::raise(SIGUSR1);
    SEE(events(reader));
    signalfd_siginfo info{};
    SEE(::read(reader, &info, sizeof info) + info.ssi_signo);
    ::pthread_sigmask(SIG_UNBLOCK, &one, nullptr);
    SEE(handled);

    for (int const flags : {0, SA_RESTART}) {
        counting.sa_flags = flags;
        ::sigaction(SIGUSR1, &counting, nullptr);
        tcp_pair p;
        std::atomic<bool> has_read = false;
        std::thread other([&, reading = ::pthread_self()] {
            for (int i = 0; !has_read && (flags == 0 || i != 3); ++i) {
                std::this_thread::sleep_for(2ms);
                ::pthread_kill(reading, SIGUSR1);
            }
            put(p.a, "x");
        });
        SEE(take(p.b));
        has_read = true;
        other.join();
    }
    ::sigaction(SIGUSR1, &before, nullptr);
}

void compare(void (*scenario)(observer&))
{
    observer simulated, real;
    perdure::simulation::cluster machines(1);
    machines.add_program("a", [&] { scenario(simulated); });
    machines.run_for(1h);
    CHECK(machines.exit_status("a") == 0);

    temporary_directory const directory;
    auto const before = std::filesystem::current_path();
    std::filesystem::current_path(directory.path());
    scenario(real);
    std::filesystem::current_path(before);

    REQUIRE(real.lines.size() > 5);
    REQUIRE(simulated.lines.size() == real.lines.size());
    for (std::size_t i = 0; i != real.lines.size(); ++i)
        CHECK(simulated.lines[i] == real.lines[i]);
}

} // namespace

TEST_CASE("TCP connections open as on Linux")
{
    compare(tcp_opening);
}
TEST_CASE("TCP connections transfer as on Linux")
{
    compare(tcp_transfer);
}
TEST_CASE("TCP connections end as on Linux")
{
    compare(tcp_ends);
}
TEST_CASE("UDP works as on Linux")
{
    compare(udp);
}
TEST_CASE("IPv6 works as on Linux")
{
    if (bind_to(owned(::socket(AF_INET6, SOCK_STREAM, 0)), {"::1", "0"}) != 0)
        SKIP("this machine has no IPv6");
    compare(ipv6);
}
TEST_CASE("Unix sockets work as on Linux")
{
    compare(unix_sockets);
}
TEST_CASE("pipes, select, counters and timers work as on Linux")
{
    compare(pipes_and_counters);
}
TEST_CASE("epoll works as on Linux")
{
    compare(epoll);
}
TEST_CASE("files are read and written as on Linux")
{
    compare(file_contents);
}
TEST_CASE("files are named as on Linux")
{
    compare(file_names);
}
TEST_CASE("signals arrive as on Linux")
{
    compare(signals);
}
