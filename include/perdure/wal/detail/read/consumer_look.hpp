// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_READ_CONSUMER_LOOK_HPP
#define PERDURE_WAL_DETAIL_READ_CONSUMER_LOOK_HPP

#include <perdure/wal/detail/read/consumer_file.hpp>

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A writer's look at the files of its consumers. A file job runs it.
struct consumer_look {
    std::uint64_t number = 0; ///< Later requests have higher ones. 0: no look was requested.
    std::string directory{};
    std::vector<stored_consumer> consumers{}; ///< Before run(): those of the last look.
    std::vector<declared_consumer> declared{};
    reader_place start{}; ///< Of a declared consumer without a file.
    error_code error{};
    std::uint64_t free_bytes = 0;

    template <class Files>
    void run(Files& files)
    {
        auto found = read_consumers(files, directory, consumers, error);
        // A directory that was moved keeps its consumers, and its old name must not come back.
        bool const lacks_all = !error && found.empty() && !(consumers.empty() && declared.empty());
        if (!lacks_all || has_directory(files)) {
            consumers = std::move(found);
            add_declared(files);
        }
        if (!consumers.empty())
            free_bytes = files.free_space(directory);
    }

private:
    template <class Files>
    bool has_directory(Files& files) const
    {
        error_code ec;
        files.list(directory, ec);
        return ec != boost::system::errc::no_such_file_or_directory;
    }

    template <class Files>
    void add_declared(Files& files)
    {
        for (auto const& d : declared) {
            bool exists = false;
            for (auto const& c : consumers)
                exists = exists || c.name == d.name;
            if (exists || error)
                continue;
            error_code ignored; // The declaration holds the records, and the next look tries again.
            create_consumer(files, directory, d.name, start, ignored);
            consumers.push_back({d.name, start});
        }
    }
};

} // namespace perdure::detail

#endif
