// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "data.hpp"
#include <perdure/snapshot/file.hpp>
#include <perdure/snapshot/lz4.hpp>
#include <perdure/snapshot/store.hpp>
#include <perdure/snapshot/zstd.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <tuple>
#include <utility>
#include <variant>

namespace {

struct item {
    std::string name;
    double price = 0;
    void serialize(auto& archive, unsigned) { archive& name& price; }
    bool operator==(item const&) const = default;
};

struct shop {
    std::map<std::uint64_t, item> items;
    std::vector<std::uint32_t> numbers;
    std::optional<std::string> note;
    std::variant<int, std::string, item> choice;
    std::tuple<bool, std::chrono::milliseconds, std::pair<char, float>> rest;
    std::shared_ptr<item> best, also_best;

    void serialize(auto& archive, unsigned)
    {
        archive& items& numbers& note& choice& rest& best& also_best;
    }
    bool operator==(shop const& other) const
    {
        return std::tie(items, numbers, note, choice, rest, *best) ==
                   std::tie(other.items, other.numbers, other.note, other.choice, other.rest,
                            *other.best) &&
               (best == also_best) == (other.best == other.also_best);
    }
};

// As of a position; most of it is the same at all of them.
shop state_at(std::uint64_t position)
{
    shop s;
    for (std::uint64_t i = 0; i != 3000; ++i)
        s.items[i * i] = {"item " + std::to_string(i), static_cast<double>(i) / 7};
    s.items[position].name = "changed at " + std::to_string(position);
    s.numbers.assign(20'000, static_cast<std::uint32_t>(position));
    s.note = "\xc3\xa4 note";
    s.choice = item{"chosen", 1e-300};
    s.rest = {true, std::chrono::milliseconds(-5), {'c', 0.5F}};
    s.best = s.also_best = std::make_shared<item>(item{"best", 9});
    return s;
}

// The same, written while it may change.
struct sliced {
    std::map<std::uint64_t, item> items;
    auto slices() const { return perdure::ordered_slices(items); }
    void load_slices(perdure::portable_iarchive& archive)
    {
        perdure::load_slices_of(archive, items);
    }
};

std::vector<std::pair<std::string, perdure::snapshot_options>> kinds()
{
    std::vector<std::pair<std::string, perdure::snapshot_options>> all = {
        {"whole", {}}, {"shared", {}}, {"lz4", {}}, {"zstd", {}}, {"shared_zstd", {}}};
    all[0].second.type = "shop";
    all[0].second.schema_version = 3;
    all[1].second.incremental.enabled = all[4].second.incremental.enabled = true;
    all[2].second.compression = perdure::lz4_compression();
    all[3].second.compression = all[4].second.compression = perdure::zstd_compression();
    return all;
}

template <class Value, class Codec = perdure::portable_codec>
Value load(std::string const& directory, perdure::snapshot_options const& how,
           std::uint64_t position)
{
    boost::asio::io_context io;
    perdure::snapshot_store store(io, directory, how);
    perdure::error_code ec;
    auto found = store.load_newest<Value, Codec>(ec);
    expect(!ec, ec.message());
    expect(found.info.position == position && found.report.passed.empty(),
           "the newest is of position " + std::to_string(found.info.position));
    return std::move(*found.value);
}

void remove_newest(std::string const& directory)
{
    std::string newest;
    for (auto const& file : std::filesystem::directory_iterator(directory))
        if (file.path().extension() == ".snap")
            newest = std::max(newest, file.path().string());
    expect(std::filesystem::remove(newest), "there is no snapshot");
}

} // namespace

void write(std::string const& directory)
{
    perdure::save(directory + "/one.snap", state_at(1));
    auto const saved = [](perdure::error_code ec, perdure::snapshot_info const&) {
        expect(!ec, "saving: " + ec.message());
    };
    for (auto const& [name, how] : kinds()) {
        boost::asio::io_context io;
        perdure::snapshot_store store(io, directory + '/' + name, how);
        for (std::uint64_t position = 1; position <= 3; ++position) {
            store.async_save(state_at(position), position, saved);
            io.restart();
            io.run();
        }
    }
    boost::asio::io_context io;
    sliced const state{state_at(1).items};
    perdure::snapshot_store store(io, directory + "/sliced");
    store.async_save_in_slices(state.slices(), 7, {}, saved);
    io.run();
}

void read(std::string const& directory)
{
    expect(perdure::load<shop>(directory + "/one.snap") == state_at(1), "one.snap: other values");
    for (auto const& [name, how] : kinds()) {
        try {
            auto const path = directory + '/' + name;
            expect(load<shop>(path, how, 3) == state_at(3), "other values");
            remove_newest(path);
            expect(load<shop>(path, how, 2) == state_at(2), "other values in the one before");
        } catch (std::exception const& e) {
            throw std::runtime_error("the snapshots '" + name + "': " + e.what());
        }
    }
    expect(load<sliced, perdure::slices_codec>(directory + "/sliced", {}, 7).items ==
               state_at(1).items,
           "the one in slices has other values");
}
