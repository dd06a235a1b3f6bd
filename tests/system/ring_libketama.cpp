// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A drop-in for libketama: reads its file of servers, and finds every key where its clients put it.
//
//   ring_libketama [FILE OF SERVERS]      keys on standard input, one a line; without a file, libketama's own
//                                  eight servers and ten keys
//
// Prints for each key its hash, its point and its server, as libketama's test program does, and what
// leaving libketama's weights behind would gain.

#include <perdure/ring/hash_ring.hpp>
#include <perdure/ring/ketama.hpp>

#include <charconv>
#include <cstdio>
#include <exception>
#include <fstream>
#include <iostream>
#include <sstream>
#include <string>
#include <vector>

namespace {

char const* const own_servers = "#------ Server -------\t-Mem-#\n"
                                "10.0.1.1:11211\t600\n10.0.1.2:11211\t300\n10.0.1.3:11211\t200\n"
                                "10.0.1.4:11211\t350\n10.0.1.5:11211\t1000\n10.0.1.6:11211\t800\n"
                                "10.0.1.7:11211\t950\n10.0.1.8:11211\t100\n";

/// The next line that is not empty, whatever ends it and whichever editor saved it.
bool next_line(std::istream& in, std::string& line, int& number)
{
    do {
        line.clear();
        char c = 0;
        while (in.get(c) && c != '\n' && c != '\r')
            line += c;
        if (c == '\r' && in.peek() == '\n')
            in.get(c);
        if (++number == 1 && line.starts_with("\xef\xbb\xbf")) // a byte order mark
            line.erase(0, 3);
        if (line.find('\0') != line.npos)
            throw std::runtime_error("line " + std::to_string(number) + " is no text; save it as UTF-8");
    } while (line.empty() && in);
    return !line.empty();
}

/// libketama's format: an address, blanks, a weight; lines that begin with # are comments. Spreadsheets put commas or
/// semicolons for the blanks, and quotes.
std::vector<perdure::compatible_host> read_servers(std::istream& in)
{
    std::vector<perdure::compatible_host> servers;
    int number = 0;
    for (std::string line; next_line(in, line, number);) {
        for (std::size_t at; (at = line.find("\xc2\xa0")) != line.npos;) // a no-break space
            line.replace(at, 2, " ");
        for (char& c : line)
            if (c == ';' || c == ',' || c == '"')
                c = ' ';
        std::istringstream words(line);
        perdure::compatible_host server;
        std::string weight, more;
        if (!(words >> server.name) || server.name[0] == '#')
            continue;
        words >> weight;
        auto const [end, error] = std::from_chars(weight.data(), weight.data() + weight.size(), server.weight);
        if (error != std::errc() || end != weight.data() + weight.size() || server.weight == 0 || words >> more ||
            server.name.find(':') == std::string::npos)
            throw std::runtime_error("line " + std::to_string(number) + " is '" + line +
                                     "'; expected an address with its port, and a weight, a whole number above 0");
        servers.push_back(server);
    }
    if (servers.empty())
        throw std::runtime_error("there is no server; expected lines such as 10.0.1.1:11211 600");
    return servers;
}

/// How much moves when a server leaves, of all keys, and how much of that between those that stay.
template <class Before, class After>
void report(char const* what, Before const& before, After const& after, std::string const& gone)
{
    int moved = 0, between = 0;
    constexpr int keys = 100000;
    for (int k = 0; k != keys; ++k) {
        auto const key = std::to_string(k);
        if (before.node_for(key) != after.node_for(key)) {
            ++moved;
            between += before.node_for(key) != gone;
        }
    }
    std::printf("%-14s %5.2f %% of the keys move, %.2f %% for no reason\n", what,
                100.0 * moved / keys, 100.0 * between / keys);
}

} // namespace

int main(int argc, char** argv)
try {
    std::istringstream own(own_servers);
    std::ifstream file;
    if (argc > 1) {
        file.open(argv[1]);
        if (!file)
            throw std::runtime_error(std::string("cannot read ") + argv[1]);
    }
    perdure::libketama_ring const ring(read_servers(argc > 1 ? static_cast<std::istream&>(file) : own));
    std::printf("%zu servers, %llu points\n", ring.size(),
                static_cast<unsigned long long>(ring.points_count()));

    auto const points = ring.points();
    auto const look_up = [&](std::string const& key) {
        auto const hash = ring.hash_of(key);
        auto point = points.front();
        for (auto const& p : points)
            if (p.hash >= hash) {
                point = p;
                break;
            }
        std::printf("%s: %llu %llu %s\n", key.c_str(), static_cast<unsigned long long>(hash >> 32),
                    static_cast<unsigned long long>(point.hash >> 32), ring.node_for(key).c_str());
    };
    if (argc > 1) {
        int number = 0;
        for (std::string key; next_line(std::cin, key, number);) {
            key.erase(key.find_last_not_of(" \t") + 1); // memcached's keys have no blanks
            if (!key.empty())
                look_up(key);
        }
    } else
        for (int k = 0; k != 10; ++k)
            look_up(std::to_string(k));

    if (ring.size() == 1)
        return 0;
    // What its weights cost: the smallest server leaves.
    auto const* smallest = &ring.hosts().front();
    for (auto const& h : ring.hosts())
        if (h.weight < smallest->weight)
            smallest = &h;
    auto after = ring;
    after.remove(smallest->name);
    double total = 0;
    perdure::hash_ring ours({.points_per_weight = 160}); // as many as libketama
    for (auto const& h : ring.hosts())
        total += static_cast<double>(h.weight);
    for (auto const& h : ring.hosts())
        ours.add(h.name, static_cast<double>(h.weight) / total * static_cast<double>(ring.size()));
    auto ours_after = ours;
    ours_after.remove(smallest->name);
    std::printf("%s leaves, which has %.2f %% of the weight:\n", smallest->name.c_str(),
                100 * static_cast<double>(smallest->weight) / total);
    report("libketama_ring", ring, after, smallest->name);
    report("hash_ring", ours, ours_after, smallest->name);
} catch (std::exception const& e) {
    std::fprintf(stderr, "%s\n", e.what());
    return 1;
}
