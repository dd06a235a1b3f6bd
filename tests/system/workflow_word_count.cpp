// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Counts the words of all files in a folder, by processes that are killed, stopped and started again at random: four workers, and the one that has the job.
 *
 *   workflow_word_count [folder [milliseconds between two faults [runs]]]
 *
 * Prints, with other numbers,
 *
 *   580 files, 155837938 words, 551610 different ones
 *   the same, while 6 processes were killed and 3 stood still; 4 files were counted once more
 */

#include <perdure/workflow.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <array>
#include <cctype>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <exception>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iostream>
#include <iterator>
#include <poll.h>
#include <random>
#include <signal.h>
#include <stdexcept>
#include <string>
#include <string_view>
#include <sys/wait.h>
#include <unistd.h>
#include <unordered_map>
#include <vector>

namespace asio = boost::asio;
namespace fs = std::filesystem;
using counts = std::unordered_map<std::string, std::uint64_t>;
using clock_type = std::chrono::steady_clock;

std::string address; // Of the one that has the job.
int news = -1; // Where processes write a 'c' for each file that they count, and an 'e' at the end.

void tell(char what)
{
    if (::write(news, &what, 1) != 1)
        std::_Exit(1);
}

/// Each letter in lower case; 0: it is none.
std::array<char, 256> const letters = [] {
    std::array<char, 256> all{};
    for (int c = 0; c != 256; ++c)
        all[c] = std::isalpha(c) ? static_cast<char>(std::tolower(c)) : '\0';
    return all;
}();

counts words_of(std::string const& file)
{
    std::ifstream in(file, std::ios::binary);
    if (!in)
        throw std::runtime_error("cannot read " + file);
    std::string text{std::istreambuf_iterator<char>(in), {}};
    std::unordered_map<std::string_view, std::uint64_t> seen;
    std::size_t length = 0;
    text += ' ';
    for (std::size_t i = 0; i != text.size(); ++i) {
        text[i] = letters[static_cast<unsigned char>(text[i])];
        if (text[i] != '\0') {
            ++length;
        } else if (length != 0) {
            ++seen[std::string_view(text).substr(i - length, length)];
            length = 0;
        }
    }
    return {seen.begin(), seen.end()};
}

void add(counts& sum, counts const& part)
{
    for (auto const& [word, n] : part)
        sum[word] += n;
}

counts read_counts(std::string const& file)
{
    counts all;
    std::ifstream in(file);
    for (std::string word; in >> word;)
        in >> all[word];
    return all;
}

/// Two workers may do this at the same time, and one may die in the middle: the file is there as a whole or not at all.
std::string write_counts(counts const& all, std::string const& name)
{
    auto const unfinished = name + "." + std::to_string(::getpid());
    std::ofstream out(unfinished);
    for (auto const& [word, n] : all)
        out << word << ' ' << n << '\n';
    out.close();
    if (!out)
        throw std::runtime_error("cannot write " + unfinished);
    fs::rename(unfinished, name);
    return name;
}

/// Large results are files, whose names are in the journal.
std::string name_of(perdure::step_info const& step)
{
    return "word_count/" + std::to_string(std::hash<std::string>()(step.key));
}

std::string count_words(perdure::step_info const& step, std::string const& file)
{
    tell('c');
    return write_counts(words_of(file), name_of(step));
}

std::string sum_up(perdure::step_info const& step, std::vector<std::string> const& parts)
{
    counts sum;
    for (auto const& part : parts)
        add(sum, read_counts(part));
    return write_counts(sum, name_of(step));
}

perdure::workflow<std::string> count_all(perdure::steps& run, std::vector<std::string> files)
{
    std::vector<std::string> parts;
    for (auto const& part : run.each("count", files, count_words))
        parts.push_back(co_await part);
    // A few at a time: who dies in the middle has lost little.
    while (parts.size() > 1) {
        std::vector<std::vector<std::string>> groups;
        for (std::size_t i = 0; i != parts.size(); ++i) {
            if (i % 8 == 0)
                groups.emplace_back();
            groups.back().push_back(parts[i]);
        }
        parts.clear();
        for (auto const& sum : run.each("sum up", groups, sum_up))
            parts.push_back(co_await sum);
    }
    co_return parts.at(0);
}

void work()
{
    asio::io_context io;
    perdure::worker worker(io, {.pool = address, .silence_max = std::chrono::milliseconds(500)});
    worker.add("count", count_words);
    worker.add("sum up", sum_up);
    worker.open();
    io.run();
}

asio::awaitable<void> serve(asio::io_context& io, std::vector<std::string> files)
{
    perdure::work_pool pool(io, {.listen = address, .silence_max = std::chrono::milliseconds(500)});
    pool.open();
    perdure::workflows jobs(io, {.directory = "word_count"});
    jobs.provide(pool);
    jobs.add("count all", 1, count_all);
    co_await jobs.async_open();
    co_await jobs.async_start("the job", count_all, files); // Only the first time.
    auto const result = co_await jobs.async_result("the job");
    if (result.failed())
        std::cerr << result.error() << std::endl;
    else
        fs::copy_file(result.get<std::string>(), "word_count/result",
                      fs::copy_options::overwrite_existing);
    tell('e');
}

void have_job(std::vector<std::string> const& files)
{
    asio::io_context io;
    asio::co_spawn(io, serve(io, files), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
}

struct faults {
    std::size_t killed = 0, stopped = 0;
};

/// Until the job is done. Returns how many files were begun.
std::size_t count_with_faults(std::vector<std::string> const& files, unsigned long pause,
                              faults& done)
{
    fs::remove_all("word_count");
    fs::create_directory("word_count");
    {
        asio::io_context io;
        asio::ip::tcp::acceptor free(io, {asio::ip::address_v4::loopback(), 0});
        address = "127.0.0.1:" + std::to_string(free.local_endpoint().port());
    }
    std::array<int, 2> pipe{};
    if (::pipe(pipe.data()) != 0)
        throw std::runtime_error("no pipe is left");
    news = pipe[1];

    std::array<pid_t, 5> processes{};
    auto const begin = [&](std::size_t which) {
        processes[which] = ::fork();
        if (processes[which] != 0)
            return;
        try {
            which == 0 ? have_job(files) : work();
        } catch (std::exception const& e) {
            std::cerr << e.what() << std::endl;
        }
        std::_Exit(0);
    };
    for (std::size_t i = 0; i != processes.size(); ++i)
        begin(i);

    std::size_t begun = 0;
    std::mt19937 chance(std::random_device{}());
    auto next_fault = clock_type::now();
    for (bool ended = false; !ended;) {
        auto const left =
            std::chrono::ceil<std::chrono::milliseconds>(next_fault - clock_type::now());
        pollfd from{.fd = pipe[0], .events = POLLIN, .revents = 0};
        if (left.count() > 0 && ::poll(&from, 1, static_cast<int>(left.count())) == 1) {
            char what = 0;
            ended = ::read(pipe[0], &what, 1) != 1 || what == 'e';
            begun += what == 'c';
            continue;
        }
        next_fault = clock_type::now() + std::chrono::milliseconds(chance() % (2 * pause + 1));
        auto const which = chance() % processes.size();
        switch (chance() % 4) {
        case 0:
            ++done.killed;
            ::kill(processes[which], SIGKILL);
            ::waitpid(processes[which], nullptr, 0);
            begin(which);
            break;
        case 1:
            ++done.stopped;
            ::kill(processes[which], SIGSTOP);
            break;
        default:
            for (auto const p : processes)
                ::kill(p, SIGCONT);
        }
    }
    for (auto const p : processes) {
        ::kill(p, SIGKILL);
        ::waitpid(p, nullptr, 0);
    }
    ::close(pipe[0]);
    ::close(pipe[1]);
    return begun;
}

int main(int argc, char** argv)
{
    std::vector<std::string> files;
    for (auto const& f : fs::recursive_directory_iterator(argc > 1 ? argv[1] : "."))
        if (f.is_regular_file())
            files.push_back(f.path().string());
    counts expected; // As one process alone counts.
    for (auto const& f : files)
        add(expected, words_of(f));
    std::uint64_t words = 0;
    for (auto const& [word, n] : expected)
        words += n;
    std::cout << files.size() << " files, " << words << " words, " << expected.size()
              << " different ones" << std::endl;

    auto const pause = argc > 2 ? std::strtoul(argv[2], nullptr, 10) : 50;
    auto const runs = argc > 3 ? std::strtoul(argv[3], nullptr, 10) : 1;
    bool all_the_same = true;
    for (unsigned long run = 0; run != runs; ++run) {
        faults happened;
        auto const begun = count_with_faults(files, pause, happened);
        bool const same = read_counts("word_count/result") == expected;
        std::cout << (same ? "the same" : "SOMETHING ELSE") << ", while " << happened.killed
                  << " processes were killed and " << happened.stopped << " stood still; "
                  << begun - files.size() << " files were counted once more" << std::endl;
        all_the_same = all_the_same && same;
    }
    return all_the_same ? 0 : 1;
}
