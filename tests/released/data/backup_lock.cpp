// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A backup has crashed with the lock of an object store. If that lock has a lease, a copy of the
// state's directory takes it when the lease ends. Without a lease, only the same path on the same
// host takes it back, by the file `backup-locks`.

#include "data.hpp"
#include "directory_client.hpp"
#include "run.hpp"
#include "wallet.hpp"
#include <perdure/backup/backup.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/snapshot/detail/objects/object_catalogue.hpp>

#include <boost/asio/ip/host_name.hpp>
#include <boost/asio/redirect_error.hpp>

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <span>
#include <string>
#include <utility>

namespace asio = boost::asio;

namespace {

constexpr int commands = 20;

/// The end of a line in `backup-locks`.
std::string place(std::string const& host, std::string const& path)
{
    return ' ' + host + ' ' + path + '\n';
}

/// Changes where the owner has run, and keeps its number. The reader has another host name and path
/// than the writer, so the stored file names neither.
void move_owner(std::string const& file, std::string text, std::string const& from,
                std::string const& to)
{
    expect(text.ends_with(from), file + " does not end with" + from);
    text.replace(text.size() - from.size(), from.size(), to);
    write_file(file, std::as_bytes(std::span(text)));
}

std::string const other_host = "another.invalid", other_path = "/another/state";

auto storage(std::string const& directory)
{
    return perdure::object_backend(directory_client(directory + "/storage"));
}

perdure::durable_options options(std::string const& directory)
{
    return {.directory = directory, .log = {.segment_bytes = 8192}};
}

/// Returns the lease that the lock had.
std::uint32_t exchange_lease(std::string const& root, std::uint32_t seconds)
{
    auto const file = root + "/storage/catalogue";
    perdure::error_code ec;
    auto catalogue = perdure::detail::decode_object_catalogue(read_file(file), ec);
    expect(!ec && catalogue.owner != 0, file + " is not locked");
    std::swap(catalogue.lease_seconds, seconds);
    write_file(file, perdure::detail::encode_object_catalogue(catalogue));
    return seconds;
}

enum class ending { crashes, is_refused, waits, continues };

asio::awaitable<void> back_up(asio::io_context& io, std::string directory, ending how)
{
    durable_wallet state(io, options(directory + "/state"));
    co_await state.async_open();
    perdure::backup copy(io, state, storage(directory), {.every = std::chrono::milliseconds(1)});
    perdure::error_code ec;
    co_await copy.async_open(asio::redirect_error(asio::use_awaitable, ec));
    if (how == ending::is_refused) {
        expect(ec == perdure::errc::locked, "a clone's backup opens with: " + ec.message());
        co_return;
    }
    if (how == ending::waits) {
        expect(ec == perdure::errc::locked, "a copy's backup opens with: " + ec.message());
        for (int second = 0; ec == perdure::errc::locked && second != 60; ++second) {
            co_await pause_for(std::chrono::seconds(1));
            co_await copy.async_reach(state.applied(),
                                      asio::redirect_error(asio::use_awaitable, ec));
        }
    }
    expect(!ec, "the owner's backup opens with: " + ec.message());
    for (int n = 0; n != commands; ++n)
        co_await state.async_execute(10L);
    co_await copy.async_reach(state.applied());
    directory_client::is_cut_off = how == ending::crashes;
}

asio::awaitable<void> check(asio::io_context& io, std::string directory)
{
    durable_wallet state(io, options(directory));
    co_await state.async_open();
    expect(state.state().cents == 2L * commands * 10, "the restored state has another value");
}

void restore(std::string const& root)
{
    auto from = storage(root);
    perdure::error_code ec;
    perdure::restore_backup(from, root + "/restored", {}, 1, ec);
    expect(!ec, "restoring: " + ec.message());
    run([&](asio::io_context& io) { return check(io, root + "/restored"); });
}

void take_after_lease(std::string const& root)
{
    auto const copy = root + "-copy";
    std::filesystem::copy(root, copy, std::filesystem::copy_options::recursive);
    expect(exchange_lease(copy, 1) == 90, "the lock lacks its lease"); // 90 seconds take too long.
    run([&](asio::io_context& io) { return back_up(io, copy, ending::waits); });
    restore(copy);
}

} // namespace

void write(std::string const& directory)
{
    auto const root = std::filesystem::absolute(directory).string(), state = root + "/state";
    std::filesystem::create_directory(root + "/storage");
    run([&](asio::io_context& io) { return back_up(io, root, ending::crashes); });
    auto const file = state + "/backup-locks";
    move_owner(file, read_text(file), place(asio::ip::host_name(), state),
               place(other_host, other_path));
}

void read(std::string const& directory)
{
    auto const root = std::filesystem::absolute(directory).string(), state = root + "/state";
    auto const file = state + "/backup-locks", stored = read_text(file);
    auto const open_after = [&](std::string const& host, std::string const& path, ending how) {
        move_owner(file, stored, place(other_host, other_path), place(host, path));
        run([&](asio::io_context& io) { return back_up(io, root, how); });
    };
    if (stored.find(" kernel:") != stored.npos) // The locks of 0.6.0 lack this line, and a lease.
        take_after_lease(root);
    exchange_lease(root, 0);
    open_after(other_host, state, ending::is_refused);
    open_after(asio::ip::host_name(), other_path, ending::is_refused);
    open_after(asio::ip::host_name(), state, ending::continues);
    restore(root);
}
