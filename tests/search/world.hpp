// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_WORLD_HPP
#define PERDURE_TESTS_SEARCH_WORLD_HPP

#include <perdure/simulation/world.hpp>
#include <perdure/world/detail/any_streams.hpp>

#include <boost/asio/append.hpp>
#include <boost/asio/post.hpp>

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace search {

/// Troubles of one machine that the simulator's own disk and network do not have.
struct machine_faults {
    std::string read_only{};     ///< Nothing below this directory can be changed. Empty: none.
    bool no_descriptors = false; ///< No file, directory or socket can be opened.
    int sync_repeats = 0;        ///< A slow disk takes the time of so many more syncs.
    bool no_names = false;       ///< The name server fails, after a second.
    /// Host names that this machine resolves to an address that they have left.
    std::map<std::string, std::string> old_addresses{};
    /// Asked at each write, if it is set. True: others have taken the disk's space just now.
    std::function<bool()> lacks_space{};
};

/// A host name is the machine's address with this ending.
inline constexpr std::string_view domain = ".search";

class files : public perdure::simulation::files {
    using base = perdure::simulation::files;
    using error_code = perdure::error_code;

    static bool refuses(bool fault, boost::system::errc::errc_t error, error_code& ec)
    {
        ec = fault ? make_error_code(error) : error_code();
        return fault;
    }
    static bool can_change(machine_faults const* f, std::string const& path, error_code& ec)
    {
        return !refuses(f && !f->read_only.empty() && (path + '/').starts_with(f->read_only + '/'),
                        boost::system::errc::read_only_file_system, ec);
    }
    static bool can_grow(machine_faults const* f, std::string const& path, error_code& ec)
    {
        if (can_change(f, path, ec) && f && f->lacks_space && f->lacks_space())
            ec = perdure::errc::no_space;
        return !ec;
    }
    bool can_open(error_code& ec) const
    {
        return !refuses(faults_->no_descriptors, boost::system::errc::too_many_files_open, ec);
    }

public:
    files(base f, machine_faults const* faults) : base(std::move(f)), faults_(faults) {}

    class file : public base::file {
    public:
        file() = default;
        file(base::file f, std::string path, machine_faults const* faults)
            : base::file(std::move(f)), path_(std::move(path)), faults_(faults)
        {
        }
        void write_at(std::uint64_t offset, auto bytes, error_code& ec)
        {
            if (can_grow(faults_, path_, ec))
                base::file::write_at(offset, bytes, ec);
        }
        void allocate(std::uint64_t offset, std::uint64_t n, error_code& ec)
        {
            if (can_grow(faults_, path_, ec))
                base::file::allocate(offset, n, ec);
        }
        void truncate(std::uint64_t n, error_code& ec)
        {
            if (can_change(faults_, path_, ec))
                base::file::truncate(n, ec);
        }
        void sync(perdure::sync_mode mode, error_code& ec)
        {
            base::file::sync(mode, ec);
            for (int i = 0; !ec && i != faults_->sync_repeats; ++i)
                base::file::sync(mode, ec);
        }

    private:
        std::string path_;
        machine_faults const* faults_ = nullptr;
    };

    file open(std::string const& path, perdure::open_mode mode, error_code& ec)
    {
        if (!can_open(ec) || (mode != perdure::open_mode::read && !can_change(faults_, path, ec)))
            return {};
        return {base::open(path, mode, ec), path, faults_};
    }
    void rename(std::string const& from, std::string const& to, perdure::rename_mode how,
                error_code& ec)
    {
        if (can_change(faults_, from, ec))
            base::rename(from, to, how, ec);
    }
    void remove(std::string const& path, error_code& ec)
    {
        if (can_change(faults_, path, ec))
            base::remove(path, ec);
    }
    std::vector<perdure::directory_entry> list(std::string const& path, error_code& ec)
    {
        return can_open(ec) ? base::list(path, ec) : std::vector<perdure::directory_entry>();
    }
    void create_directories(std::string const& path, error_code& ec)
    {
        if (can_open(ec))
            base::create_directories(path, ec);
    }
    void sync_directory(std::string const& path, error_code& ec)
    {
        if (can_open(ec))
            base::sync_directory(path, ec);
    }

private:
    machine_faults const* faults_;
};

class world;

class stream : public perdure::simulation::stream {
    using base = perdure::simulation::stream;

public:
    explicit stream(world const& w);
    stream(base accepted) : base(std::move(accepted)) {} // NOLINT(*-explicit-*): for handlers.

    void async_connect(endpoint const& peer, auto done)
    {
        if (!faults_ || !faults_->no_descriptors)
            return base::async_connect(peer, std::move(done));
        perdure::error_code const ec = perdure::asio::error::no_descriptors;
        perdure::asio::post(get_executor(), perdure::asio::append(std::move(done), ec));
    }

private:
    machine_faults const* faults_ = nullptr;
};

class acceptor : public perdure::simulation::acceptor {
    using base = perdure::simulation::acceptor;

public:
    explicit acceptor(world const& w);

    void open(endpoint const& local, perdure::error_code& ec)
    {
        if (faults_->no_descriptors)
            ec = perdure::asio::error::no_descriptors;
        else
            base::open(local, ec);
    }
    /// As on Linux, the call fails at once, and the connections stay in the queue.
    void async_accept(auto done)
    {
        if (!faults_->no_descriptors)
            return base::async_accept(std::move(done));
        perdure::error_code const ec = perdure::asio::error::no_descriptors;
        perdure::asio::post(
            get_executor(),
            perdure::asio::append(std::move(done), ec, perdure::simulation::stream(world_)));
    }

private:
    perdure::simulation::world world_;
    machine_faults const* faults_;
};

/// The simulator's World with machine_faults.
class world : public perdure::simulation::world {
    using base = perdure::simulation::world;

public:
    using files = search::files;
    using stream = search::stream;
    using acceptor = search::acceptor;

    world(base w, machine_faults const& faults) : base(std::move(w)), faults_(&faults) {}

    machine_faults const& faults() const { return *faults_; }
    world apart() const { return {base::apart(), *faults_}; }
    files blocking_files() const { return {base::blocking_files(), faults_}; }

    template <class Job, class Token = perdure::asio::deferred_t>
    [[nodiscard]] auto async_file_job(Job job, Token&& token = {}) const
    {
        return base::async_file_job(
            [job = std::move(job), faults = faults_](base::files& lent,
                                                     perdure::error_code& ec) mutable {
                files faulty(lent, faults);
                return job(faulty, ec);
            },
            std::forward<Token>(token));
    }

private:
    machine_faults const* faults_;
};

inline stream::stream(world const& w) : base(w), faults_(&w.faults()) {}
inline acceptor::acceptor(world const& w) : base(w), world_(w), faults_(&w.faults()) {}

static_assert(perdure::complete_world<world>);

} // namespace search

/// The search's name server. A World has no public way to resolve names.
template <>
inline void perdure::detail::streams_adapter<search::world>::resolve(
    std::string const& host, std::string const& port, std::unique_ptr<resolve_operation> o) const
{
    auto const& faults = world.faults();
    error_code failed = asio::error::host_not_found_try_again;
    if (!faults.no_names) {
        auto const old = faults.old_addresses.find(host);
        auto const address = old != faults.old_addresses.end()
                                 ? old->second
                                 : host.substr(0, host.rfind(search::domain));
        o->result.emplace_back(asio::ip::make_address(address, failed),
                               static_cast<std::uint16_t>(std::stoi(port)));
    }
    auto const timer = std::make_shared<search::world::timer>(world);
    timer->expires_after(std::chrono::milliseconds(failed ? 1000 : 1));
    timer->async_wait(
        [timer, failed, o = std::move(o)](error_code) mutable { o.release()->complete(failed); });
}

#endif
