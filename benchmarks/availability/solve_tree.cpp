// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// For scram.py. Reads the files of an Open-PSA model, and prints its probability, the milliseconds
// that solving it took, and the part of those that evaluated the finished diagram.

#include <perdure/availability/open_psa.hpp>
#include <perdure/availability/structure/diagram.hpp>

#include <chrono>
#include <deque>
#include <exception>
#include <fstream>
#include <iostream>
#include <iterator>
#include <span>
#include <string>
#include <vector>

int main(int argc, char** argv)
try {
    namespace availability = perdure::availability;
    using namespace std::chrono_literals;
    using std::chrono::steady_clock;
    std::deque<std::string> texts;
    std::vector<availability::open_psa_file> files;
    for (char const* const name : std::span(argv + 1, argv + argc)) {
        std::ifstream file(name);
        texts.emplace_back(std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>());
        files.push_back({.name = name, .text = texts.back()});
    }
    auto const model = availability::read_open_psa_files(files);

    auto const begin = steady_clock::now();
    availability::diagram const diagram(model.tree);
    auto const built = steady_clock::now();
    double const probability = diagram.evaluate().yes;
    auto const end = steady_clock::now();
    std::cout << probability << ' ' << (end - begin) / 1.0ms << ' ' << (end - built) / 1.0ms
              << '\n';
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
