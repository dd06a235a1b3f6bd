// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A member for ctl.py, which counts all the time, and prints each count.
//
//     ctl_member ID [admin] [backup] [shared] [tls] [encrypted] [continuous] [picky] ID=ADDRESS...
//
// It also writes each count to a named state, and adds the revision to the file `revisions`. `tls`
// reads ID.pem, ID.key and authority.pem. `continuous` sends a backup to the directory `continuous`,
// and adds each count that is safe there to the file `safe`. The member ends with the script that has started it.
// With `picky`, the third count throws, and with `flood`, the member first sends commands that throw.

#include <perdure/backup/backup.hpp>
#include <perdure/replicated/coordination.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/replicated/tls.hpp>
#include <perdure/secret.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/wal/aes_gcm.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <fstream>
#include <iostream>
#include <memory>
#include <stdexcept>
#include <string>
#include <unistd.h>
#include <utility>
#include <vector>

namespace {

struct counter {
    static inline bool is_picky = false;
    long value = 0;
    long apply(long by)
    {
        if (by < 0 || (is_picky && value == 2 && by == 1))
            throw std::domain_error("a bad count");
        return value += by;
    }
    void serialize(auto& archive, unsigned) { archive& value; }
    static constexpr bool exactly_once = true;
};

perdure::replicated_options options_of(std::vector<std::string> const& words)
{
    auto const id = [](std::string const& text) {
        return static_cast<perdure::member_id>(std::stoul(text));
    };
    auto const& self = words.at(0);
    perdure::replicated_options o{
        .directory = "data-" + self, .self = id(self), .group = "counters"};
    for (auto const& word : words)
        if (auto const sign = word.find('='); sign != std::string::npos)
            o.members.push_back({id(word), word.substr(sign + 1)});
        else if (word == "admin")
            o.remote_admin = true;
        else if (word == "backup")
            o.remote_backup = true;
        else if (word == "encrypted")
            o.storage.log.packing.encryption = std::make_shared<perdure::aes_gcm_encryption>(
                7, perdure::aes_gcm_encryption::key{std::byte{0xab}});
        else if (word == "shared")
            o.connections = std::make_shared<perdure::shared_connections>();
        else if (word == "keys")
            o.storage.sessions.keys = 10;
        else if (word == "tls")
            o.network.security = perdure::tls({self + ".pem", self + ".key", "authority.pem"});
        else if (word == "secret")
            o.network.security = perdure::secret("counters.secret");
        else if (word == "accept_new" || word == "use_new")
            o.network.security =
                perdure::changing_secret(perdure::no_secret, "counters.secret",
                                         word == "use_new" ? perdure::secret_step::use_new
                                                           : perdure::secret_step::accept_new);
    return o;
}

} // namespace

int main(int argc, char** argv)
{
    auto const script = ::getppid();
    boost::asio::io_context io(1);
    std::vector<std::string> const words(argv + 1, argv + argc);
    counter::is_picky = std::ranges::count(words, "picky") != 0;
    perdure::replicated<counter, long> total(io, options_of(words));
    perdure::coordination settings(total, "settings");
    perdure::backup copy(io, total, [] {
        return perdure::directory_backend(perdure::posix_files<>(), "continuous");
    });
    bool is_idle = false;
    total.async_open([&](perdure::error_code ec, auto const&) {
        if (ec)
            throw boost::system::system_error(ec);
        if (std::ranges::count(words, "continuous") != 0)
            copy.async_open([](perdure::error_code) {});
        if (std::ranges::count(words, "keys") != 0)
            for (int key = 0; key != 10; ++key)
                total.async_execute_once(std::to_string(key), 0, [](perdure::error_code, long) {});
        if (std::ranges::count(words, "flood") != 0)
            for (long n = 1; n <= 2000; ++n)
                total.async_execute(-n, [](perdure::error_code, long) {
                    std::ofstream("threw", std::ios::app) << '\n';
                });
        is_idle = true;
    });
    auto const note = [](char const* file, auto number) {
        std::ofstream(file, std::ios::app) << std::to_string(number) + '\n';
    };
    while (::getppid() == script) {
        io.restart();
        io.run_for(std::chrono::milliseconds(50));
        if (std::exchange(is_idle, false))
            total.async_execute(1, [&](perdure::error_code ec, long count) {
                is_idle = true;
                if (ec)
                    return;
                std::cout << count << '\n' << std::flush;
                copy.async_reach(total.status().applied, [=](perdure::error_code failed) {
                    if (!failed)
                        note("safe", count);
                });
                settings.async_set("the secret count", std::to_string(count), {},
                                   [=](perdure::error_code failed, std::uint64_t revision) {
                                       if (!failed)
                                           note("revisions", revision);
                                   });
            });
    }
}
