// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Large files are freed in steps, but only if nobody can miss their bytes.

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/world/detail/gradual_remover.hpp>
#include <perdure/world/detail/lent_remover.hpp>
#include <perdure/world/faulty_calls.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/io_context.hpp>

#include <cerrno>
#include <chrono>
#include <cstdint>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <memory>
#include <optional>
#include <signal.h>
#include <string>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/wait.h>
#include <system_error>
#include <thread>
#include <type_traits>
#include <unistd.h>

namespace {

using namespace std::chrono_literals;
using perdure::error_code;
using perdure::detail::gradual_remover;
using perdure::detail::removed_file;

constexpr std::uint64_t whole = std::uint64_t{5} << 20;
constexpr perdure::detail::removal_limits patient{
    .reserve_bytes = 0, .sync_timeout = 1h, .only_ext4 = false};

perdure::posix_file<> opened(std::string const& path, int flags = O_RDONLY)
{
    return {{}, ::open(path.c_str(), flags)};
}

constexpr long ext4 = 0xef53, overlay = 0x794c7630;

long file_system_of(std::string const& path)
{
    struct statfs volume {};
    REQUIRE(::statfs(path.c_str(), &volume) == 0);
    return volume.f_type;
}

template <class Condition>
bool eventually(Condition const& condition)
{
    auto const deadline = std::chrono::steady_clock::now() + 60s;
    while (std::chrono::steady_clock::now() < deadline) {
        if (condition())
            return true;
        std::this_thread::sleep_for(1ms);
    }
    return false;
}

// O_PATH shows a file after its removal, without counting as a user.
struct large_file {
    large_file()
    {
        std::ofstream(path).put('x');
        std::filesystem::resize_file(path, whole);
        watch = opened(path, O_PATH);
    }

    std::string link() const { return "/proc/self/fd/" + std::to_string(watch.native_handle()); }
    /// Whether this process has it open for writing.
    bool is_held() const
    {
        for (auto const& e : std::filesystem::directory_iterator("/proc/self/fd")) {
            std::error_code closed;
            struct stat mode {};
            if (std::filesystem::equivalent(e.path(), link(), closed) &&
                ::lstat(e.path().c_str(), &mode) == 0 && (mode.st_mode & S_IWUSR) != 0)
                return true;
        }
        return false;
    }
    std::uint64_t size_at_release() const
    {
        REQUIRE(eventually([this] { return !is_held(); }));
        return std::filesystem::file_size(link());
    }
    void report_sync(gradual_remover& to, bool succeeded = true) const
    {
        to.on_sync(opened(directory.path()).native_handle(), to.last_removal(), succeeded);
    }

    temporary_directory directory{};
    std::string path = directory / "large";
    perdure::posix_file<> watch{};
};

} // namespace

// The remover must not make posix_files costly to create or copy.
[[maybe_unused]] constexpr perdure::posix_files<> constant_files{};
static_assert(std::is_trivially_copyable_v<perdure::posix_files<>>);

TEST_CASE("removal: unused files shrink, even after the thread has ended", "[world][threads]")
{
    gradual_remover remover(patient);
    for (int round = 0; round != 2; ++round) {
        large_file const file;
        CHECK(remover.unlink(file.path) == 0);
        CHECK(remover.unlink(file.path) == -ENOENT);
        CHECK(file.is_held());
        file.report_sync(remover);
        CHECK(file.size_at_release() == 0);
    }
}

TEST_CASE("removal: a file with another user keeps its bytes", "[world][threads]")
{
    large_file const file;
    auto limits = patient;
    limits.only_ext4 = file_system_of(file.path) == overlay; // Its leases overlook mappings.
    gradual_remover remover(limits);
    auto const size_after_removing = [&](std::string const& path) {
        CHECK(remover.unlink(path) == 0);
        file.report_sync(remover);
        return file.size_at_release();
    };
    auto const other = file.directory / "other";
    SECTION("a reader")
    {
        auto const reader = opened(file.path);
        CHECK(size_after_removing(file.path) == whole);
    }
    SECTION("a mapping")
    {
        auto* const map =
            ::mmap(nullptr, whole, PROT_READ, MAP_SHARED, opened(file.path).native_handle(), 0);
        CHECK(size_after_removing(file.path) == whole);
        ::munmap(map, whole);
    }
    SECTION("another process")
    {
        auto reader = opened(file.path);
        auto const child = ::fork();
        if (child == 0)
            ::_exit(static_cast<int>(::sleep(120)));
        REQUIRE(child > 0);
        reader = {};
        CHECK(size_after_removing(file.path) == whole);
        ::kill(child, SIGKILL);
        ::waitpid(child, nullptr, 0);
    }
    SECTION("a hard link")
    {
        std::filesystem::create_hard_link(file.path, other);
        CHECK(size_after_removing(file.path) == whole);
    }
    SECTION("a hard link that appears just before the unlink")
    {
        removed_file held(file.path, whole);
        std::filesystem::create_hard_link(file.path, other);
        std::filesystem::remove(file.path);
        CHECK(!held.shorten(1));
    }
    SECTION("the target of a removed symbolic link")
    {
        std::filesystem::create_symlink(file.path, other);
        CHECK(size_after_removing(other) == whole);
    }
}

TEST_CASE("removal: a file keeps its bytes while a power cut can bring its name back",
          "[world][threads]")
{
    large_file const file;
    auto limits = patient;
    limits.sync_timeout = 100ms;
    gradual_remover remover(limits);
    large_file const elsewhere;
    remover.unlink(elsewhere.path);
    auto const before = remover.last_removal();
    remover.unlink(file.path);
    SECTION("another directory was synced")
    {
        elsewhere.report_sync(remover);
    }
    SECTION("the sync began before the removal")
    {
        remover.on_sync(opened(file.directory.path()).native_handle(), before, true);
    }
    SECTION("the first sync has failed")
    {
        file.report_sync(remover, false);
        file.report_sync(remover);
    }
    CHECK(file.size_at_release() == whole);
}

TEST_CASE("removal: it is immediate when space is short, or too many files wait",
          "[world][threads]")
{
    large_file const first, second;
    auto limits = patient;
    bool fills_quota = false;
    SECTION("little free space")
    {
        limits.reserve_bytes = std::uint64_t{1} << 62;
    }
    SECTION("a full queue")
    {
        limits.files_max = 1;
    }
    SECTION("a full quota")
    {
        fills_quota = true;
    }
    gradual_remover remover(limits);
    remover.unlink(first.path);
    if (fills_quota) {
        auto const faults = std::make_shared<perdure::call_faults>();
        faults->fail_any(EDQUOT, 1);
        error_code ec;
        perdure::posix_files(perdure::faulty_calls({faults}))
            .open(first.path, perdure::open_mode::create, ec);
        CHECK(first.size_at_release() == whole);
    }
    auto const deferred = remover.last_removal();
    CHECK(remover.unlink(second.path) == 0);
    CHECK(!second.is_held());
    CHECK(remover.last_removal() == deferred);
}

TEST_CASE("removal: an opening during a step sends the program no signal", "[world][threads]")
{
    large_file const file;
    removed_file held(file.path, whole);
    std::filesystem::remove(file.path);
    std::jthread steps;
    {
        perdure::detail::quiet_thread const guard;
        steps = std::jthread([&](std::stop_token const& stop) {
            while (!stop.stop_requested())
                held.shorten(0);
        });
    }
    // Only the lease refuses this opening. Its SIGIO would end the test.
    CHECK(eventually([&] { return !opened(file.link(), O_RDONLY | O_NONBLOCK).is_open(); }));
}

TEST_CASE("removal: a child that was forked without notice removes at once, and can end", "[world]")
{
    large_file const parents, childs;
    std::optional<gradual_remover> remover(std::in_place, patient);
    remover->unlink(parents.path);
    auto const child = ::fork();
    if (child == 0) {
        ::alarm(60);
        bool const at_once = remover->unlink(childs.path) == 0 && remover->last_removal() == 1;
        remover.reset();
        ::execlp(at_once ? "true" : "false", "result", nullptr); // Skips the sanitizers' reports.
        ::_exit(2);
    }
    int status = -1;
    REQUIRE(::waitpid(child, &status, 0) == child);
    CHECK(status == 0);
    parents.report_sync(*remover);
    CHECK(parents.size_at_release() == 0);
}

TEST_CASE("removal: a system_world uses steps on ext4, and holds nothing at a fork or its end",
          "[world][threads]")
{
    std::optional<boost::asio::io_context> io(std::in_place);
    auto files = perdure::system_world(*io).blocking_files();
    large_file const before_fork, before_end, after_end;
    error_code ec;
    files.remove(before_fork.path, ec);
    io->notify_fork(boost::asio::execution_context::fork_prepare);
    CHECK(!before_fork.is_held());
    io->notify_fork(boost::asio::execution_context::fork_parent);

    auto const shrinks = [&] {
        large_file const file;
        files.remove(file.path, ec);
        files.sync_directory(file.directory.path(), ec);
        return file.size_at_release() == 0;
    };
    if (file_system_of(after_end.path) != ext4)
        CHECK(!shrinks());
    else if (files.free_space(after_end.path) > std::uint64_t{2} << 30)
        CHECK(eventually(shrinks)); // A busy disk may sync too late.

    files.remove(before_end.path, ec);
    io.reset();
    CHECK(!before_end.is_held());
    files.remove(after_end.path, ec);
    CHECK(!ec);
    CHECK(!after_end.is_held());
}

TEST_CASE("removal: contexts share no remover, and reuse those of earlier ones", "[world]")
{
    std::optional<perdure::detail::lent_remover> first(std::in_place);
    perdure::detail::lent_remover const second;
    auto const* const returned = first->get();
    CHECK(returned != second.get());
    first.reset();
    CHECK(perdure::detail::lent_remover().get() == returned);
}
