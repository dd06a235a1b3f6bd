// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_MACHINE_HPP
#define PERDURE_TESTS_SEARCH_MACHINE_HPP

#include "search/run.hpp"
#include "search/world.hpp"
#include <perdure/simulation/cluster.hpp>
#include <perdure/simulation/disk_files.hpp>

#include <boost/asio/post.hpp>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace search {

namespace simulation = perdure::simulation;

/// Files by path, with their bytes.
using file_set = std::map<std::string, std::vector<std::byte>>;

/// A simulated machine with one process, and all that can be done to it.
class machine {
public:
    /// Runs at each start. Its result lives until the process ends.
    using program = std::function<std::shared_ptr<void>(machine&)>;

    machine(simulation::cluster& all, std::string its_name) : name(std::move(its_name)), all_(all)
    {
    }

    std::string const name;
    machine_faults faults;
    bool has_host_name = false;

    void install(program main)
    {
        all_.add(name, [this, main = std::move(main)](simulation::world const& w) {
            world_.emplace(w, faults);
            waiting_.clear();
            in_next_handler_ = nullptr;
            return main(*this);
        });
    }

    /// The World of the latest start.
    search::world const& world() const { return *world_; }
    bool is_up() const { return all_.is_up(name); }
    simulation::disk& disk() const { return all_.disk(name); }
    std::string ip_address() const { return all_.address(name).to_string(); }
    std::string host() const { return text(ip_address(), has_host_name ? domain : ""); }
    /// As a user writes it in options, such as "10.0.0.1:7000".
    std::string address(int port) const { return text(host(), ':', port); }

    // -- the program

    /// Runs `f` on the process's loop. Nothing happens if the process is down, or ends first.
    void post(std::function<void()> f) const
    {
        if (is_up())
            perdure::asio::post(world_->get_executor(), std::move(f));
    }
    /// As post(), after a pause.
    void post_after(duration pause, std::function<void()> f) const
    {
        all_.after(pause, [this, f = std::move(f), start = all_.incarnations(name)] {
            if (start == all_.incarnations(name))
                post(f);
        });
    }
    /// As post(), or from inside the next handler() that runs. Use it to close, move or destroy objects.
    void at_any_step(random_stream& random, std::function<void()> f)
    {
        if (random.chance(0.6))
            return post(std::move(f));
        in_next_handler_ = std::move(f);
    }

    /// A completion handler that must be called once, unless the process ends. It notes errors, and then calls `f`.
    template <class... Results>
    std::function<void(error_code, Results...)>
    handler(std::string const& operation,
            std::type_identity_t<std::function<void(error_code, Results...)>> f = {})
    {
        auto const id = ++operations_;
        waiting_.emplace(id, operation);
        return [this, id, f = std::move(f)](error_code ec, Results... results) {
            complete(id, ec);
            if (f)
                f(ec, std::move(results)...);
            interrupt();
        };
    }
    /// Runs the function that at_any_step() has put off. Call it last in callbacks that may do such things.
    void interrupt()
    {
        if (auto const f = std::exchange(in_next_handler_, nullptr)) {
            note("  ", name, ", in a handler:");
            f();
        }
    }
    /// Drops that function, because the faults end.
    void cancel_interrupt() { in_next_handler_ = nullptr; }
    /// The oldest operation of this process that has not completed. Empty if there is none.
    std::string pending() const
    {
        return is_up() && !waiting_.empty() ? waiting_.begin()->second : std::string();
    }

    // -- the operator

    void start() const
    {
        if (!is_up())
            all_.restart(name);
    }
    void kill() const { end(&simulation::cluster::kill); }
    void cut_power() const { end(&simulation::cluster::crash); }
    void restart() const
    {
        kill();
        start();
    }

    /// The files whose paths begin with `prefix`.
    file_set files(std::string const& prefix = {}) const
    {
        file_set found;
        for (auto const& path : disk().paths())
            if (path.starts_with(prefix))
                found.emplace(path, disk().contents(path));
        return found;
    }
    /// Replaces the files whose paths begin with `prefix`: to wipe, to unmount, or to go back to an image.
    void replace_files(std::string const& prefix, file_set const& others) const
    {
        for (auto const& path : disk().paths())
            if (path.starts_with(prefix))
                remove(path);
        for (auto const& [path, bytes] : others)
            disk().put(path, bytes);
    }
    void remove(std::string const& path) const
    {
        error_code ec;
        simulation::interval const now{all_.now(), all_.now()};
        auto const slash = path.rfind('/');
        disk().remove(path, now, ec);
        disk().sync_directory(slash == path.npos ? "" : path.substr(0, slash), now, ec);
    }
    /// The paths that end so, sorted. Unfinished snapshots are left out, because an opening removes them.
    std::vector<std::string> paths(std::string_view ending) const
    {
        auto all = disk().paths();
        std::erase_if(all, [&](auto const& path) {
            return !path.ends_with(ending) || path.find("/.tmp-") != path.npos;
        });
        return all;
    }
    /// Flips one bit that was written, in the file at `path`. The result undoes that, if the byte is still there.
    std::function<void()> rot(std::string const& path, random_stream& random) const
    {
        auto const bytes = disk().contents(path);
        auto used = bytes.size();
        while (used != 0 && bytes[used - 1] == std::byte{0})
            --used;
        if (used == 0)
            return [] {};
        auto const at = random.below(used);
        note("  ", name, ": a bit flips in ", path, " at ", at, " of ", used);
        disk().flip(path, at);
        return [this, path, at, rotten = disk().contents(path)[at]] {
            if (disk().exists(path) && disk().size(path) > at &&
                disk().contents(path)[at] == rotten)
                disk().flip(path, at);
        };
    }
    /// Makes one page of the file at `path` unreadable. The result undoes that, if the page is still there.
    std::function<void()> spoil(std::string const& path, random_stream& random) const
    {
        auto const pages = disk().written_pages(path);
        if (pages.empty())
            return [] {};
        auto const at = pages[random.below(pages.size())];
        auto const before = disk().contents(path);
        note("  ", name, ": ", path, " cannot be read at ", at);
        disk().spoil(path, at);
        return [this, path, at, before] {
            error_code ec;
            std::byte first{};
            auto file =
                simulation::disk_files(disk()).open(path, perdure::open_mode::read_write, ec);
            if (!ec && file.read_at(at, {&first, 1}, ec) == 0 && ec) {
                auto bytes = disk().contents(path);
                for (auto i = at;
                     i != std::min<std::uint64_t>({at + 4096, bytes.size(), before.size()}); ++i)
                    bytes[i] = before[i];
                disk().put(path, bytes);
            }
        };
    }
    /// Other programs take the disk's space, but for so many bytes.
    void fill_disk(std::uint64_t left) const
    {
        make_room();
        auto const capacity = all_.options().disk.capacity, taken = disk().taken() + left;
        if (taken < capacity)
            disk().put("others", std::vector<std::byte>(capacity - taken));
    }
    /// The disk does nothing else for about this long, or until the power is cut.
    void stall_disk(duration time) const
    {
        auto const& o = all_.options().disk;
        all_.world_of(name).async_file_job(
            [syncs = time / (o.sync_min + o.sync_tail)](auto& lent, error_code& ec) {
                for (auto left = syncs; left != 0; --left)
                    lent.sync_directory("none", ec);
            },
            [](error_code) {});
    }
    void make_room() const { remove("others"); }

private:
    void end(void (simulation::cluster::*how)(std::string_view)) const
    {
        if (is_up())
            reached("kills");
        (all_.*how)(name);
    }
    void complete(std::uint64_t id, error_code ec)
    {
        auto const operation = waiting_.extract(id);
        require(!operation.empty(), "a handler was called twice, or after its process ended");
        require(ec != errc::broken_invariant, "a check failed: ", ec.what());
        if (ec) {
            reached("error: " + ec.message());
            note("  ", name, ": ", operation.mapped(), ": ", ec);
        }
    }

    simulation::cluster& all_;
    std::optional<search::world> world_;
    std::uint64_t operations_ = 0;
    std::map<std::uint64_t, std::string> waiting_;
    std::function<void()> in_next_handler_;
};

} // namespace search

#endif
