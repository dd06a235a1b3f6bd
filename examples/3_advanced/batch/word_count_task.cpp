// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A task of Spark or MapReduce that does not start over when its machine or process dies. It counts
 * the words of one file, and resumes from the last checkpoint of any earlier attempt.
 *
 *   TASK=7 ATTEMPT=1 word_count_task INPUT SHARED
 *
 * The engine may run two attempts of one task concurrently. So each has its own checkpoints, and
 * the first to finish publishes the result as SHARED/part-7. SHARED is a directory that all
 * machines see.
 */

#include <perdure/snapshot/file.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/serialization/map.hpp>
#include <boost/serialization/string.hpp>

#include <cctype>
#include <cstdint>
#include <cstdlib>
#include <exception>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <map>
#include <span>
#include <stdexcept>
#include <string>

namespace fs = std::filesystem;

namespace {

constexpr std::size_t block_bytes = 1 << 20; // Read at once.
constexpr int blocks_a_checkpoint = 4;

struct progress {
    std::uint64_t offset = 0;                   // The bytes counted so far.
    std::map<std::string, std::uint64_t> words; // Their counts.
    std::string begun;                          // A word that may continue.
    void serialize(auto& archive, unsigned) { archive& offset& words& begun; }
};

std::string needed(char const* variable)
{
    char const* const value = std::getenv(variable);
    if (!value || !*value)
        throw std::runtime_error(std::string(variable) + " is not set; the engine has to tell it");
    return value;
}

/// Loads the newest readable checkpoint of any attempt at this task.
progress begin_from(fs::path const& checkpoints, std::string const& task)
{
    progress best;
    for (auto const& file : fs::directory_iterator(checkpoints)) {
        if (!file.path().filename().string().starts_with("task-" + task + "-"))
            continue;
        perdure::error_code ec;
        if (auto found = perdure::load<progress>(file.path(), ec);
            !ec && found.offset > best.offset)
            best = std::move(found);
    }
    return best;
}

void count(progress& p, std::string const& text)
{
    for (char const c : text) {
        if (std::isalpha(static_cast<unsigned char>(c))) {
            p.begun += static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
        } else if (!p.begun.empty()) {
            ++p.words[p.begun];
            p.begun.clear();
        }
    }
    p.offset += text.size();
}

/// Returns false if another attempt has already published its result.
bool publish(fs::path const& own, fs::path const& result, progress const& p)
{
    std::string text;
    for (auto const& [word, n] : p.words)
        text += word + ' ' + std::to_string(n) + '\n';

    perdure::posix_files<> files;
    perdure::error_code ec, ignored;
    files.remove(own, ignored); // An attempt with the same number may have left it.
    auto file = files.open(own, perdure::open_mode::create_new, ec);
    if (!ec)
        file.write_at(0, std::as_bytes(std::span(text)), ec);
    if (!ec) // No later attempt replaces the result, so a power cut must not leave a part of it.
        file.sync(perdure::sync_mode::all, ec);
    if (!ec)
        files.rename(own, result, perdure::rename_mode::no_replace, ec);
    files.remove(own, ignored);
    bool const first = !ec;
    if (first || fs::exists(result))
        files.sync_directory(result.parent_path(), ec);
    if (ec)
        throw std::runtime_error("cannot publish " + result.string() + ": " + ec.message());
    return first;
}

void run(fs::path const& input, fs::path const& shared)
{
    auto const task = needed("TASK"), attempt = needed("ATTEMPT");
    auto const checkpoints = shared / "checkpoints";
    fs::create_directories(checkpoints);
    auto const name = "task-" + task + "-attempt-" + attempt;

    std::ifstream in(input, std::ios::binary);
    if (!in)
        throw std::runtime_error("cannot read " + input.string());
    auto p = begin_from(checkpoints, task);
    auto const from = p.offset;
    in.seekg(static_cast<std::streamoff>(from));
    std::ofstream work(
        shared / "work",
        std::ios::app); // A letter for each block, to know afterwards what was done twice.
    std::string block(block_bytes, '\0');
    for (int blocks = 1; in.read(block.data(), block_bytes), in.gcount() != 0; ++blocks) {
        count(p, block.substr(0, static_cast<std::size_t>(in.gcount())));
        work << 'x' << std::flush;
        if (blocks % blocks_a_checkpoint == 0)
            perdure::save(checkpoints / name, p);
    }
    if (!in.eof()) // An error ends the loop too.
        throw std::runtime_error("cannot read " + input.string() + " from byte " +
                                 std::to_string(p.offset));
    count(p, "\n"); // The last word ends with the file.
    bool const first = publish(shared / ("." + name), shared / ("part-" + task), p);
    std::cout << "task " << task << ", attempt " << attempt << ": counted from byte " << from
              << (first ? "" : "; another attempt was done before") << std::endl;
}

} // namespace

int main(int argc, char** argv)
{
    if (argc != 3) {
        std::cerr << "TASK=number ATTEMPT=number word_count_task INPUT SHARED\n";
        return 2;
    }
    try {
        run(argv[1], argv[2]);
    } catch (std::exception const& e) {
        std::cerr << "word_count_task: " << e.what() << '\n';
        return 1;
    }
}
