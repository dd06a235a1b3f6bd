// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_CONSUMERS_HPP
#define PERDURE_TOOLS_INSPECT_CONSUMERS_HPP

#include "arguments.hpp"
#include "output.hpp"
#include <perdure/wal/detail/read/log_tail.hpp>
#include <perdure/world/posix_files.hpp>

#include <algorithm>
#include <limits>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace inspect {

/// Lists, moves and removes the consumers of a log. It needs no keys, and the writer may run.
class log_consumers {
    using files = perdure::posix_files<>;

public:
    log_consumers(std::string directory, output& out) : directory_(std::move(directory)), out_(out)
    {
    }

    /// @throws bad_usage, or std::runtime_error if it has failed.
    void run(arguments const& a)
    {
        if ((a.move && a.remove) || a.move.has_value() != a.numbers.contains("--position") ||
            (a.apply && !a.move && !a.remove))
            throw bad_usage{"consumers takes --move NAME with --position N, or --remove NAME"};
        auto const all = perdure::detail::read_consumers(files_, directory_, {}, ec_);
        check(directory_);
        if (!a.move && !a.remove)
            return list(all);
        auto const& name = a.move ? *a.move : *a.remove;
        if (std::ranges::count(all, name, &perdure::detail::stored_consumer::name) == 0)
            throw bad_usage{"the log has no consumer '" + name + "'"};
        if (a.move)
            move(name, a.number("--position", 0), a.apply);
        else
            remove(name, a.apply);
    }

private:
    void check(std::string const& what) const
    {
        if (ec_ == perdure::errc::locked)
            throw std::runtime_error(what + " is running; stop it first");
        if (ec_)
            throw std::runtime_error(what + ": " + ec_.message());
    }

    /// The log's segments, up to its last durable record.
    std::vector<perdure::detail::chain_segment> read_chain()
    {
        namespace detail = perdure::detail;
        auto const notes = detail::log_lock<files>::peek(files_, directory_);
        detail::directory_source source(files_, directory_);
        source.list(ec_);
        check(directory_);
        std::vector<detail::chain_segment> chain; // The newest first, at first.
        for (auto s = source.segments().rbegin(); s != source.segments().rend(); ++s) {
            if (!chain.empty() && chain.back().link.sequence != s->sequence)
                continue;
            auto found = detail::read_beginning(source, s->sequence, ec_);
            if (ec_ != boost::system::errc::no_such_file_or_directory) // Else a trim was quicker.
                check(directory_);
            if (found && !chain.empty())
                end_at(*found, {chain.back().link.used_bytes, chain.back().link.last});
            if (found)
                chain.push_back(*found);
        }
        if (chain.empty())
            throw std::runtime_error(directory_ + " has no segment that can be read");
        std::ranges::reverse(chain);
        detail::head_scan head(chain.back().header, chain.back().link,
                               detail::tail_records::durable);
        head.scan(source, std::numeric_limits<perdure::position>::max(),
                  notes.log == head.header().log ? notes.end : detail::end_note(), true, ec_);
        check(directory_);
        end_at(chain.back(), head.proven());
        return chain;
    }

    void list(std::vector<perdure::detail::stored_consumer> const& all)
    {
        auto const chain = read_chain();
        for (auto const& consumer : all) {
            auto const s = status_of(consumer, chain, chain.back().positions.last);
            out_.row("consumer", {{"name", s.name},
                                  {"committed", s.committed},
                                  {"lag_records", s.lag_records},
                                  {"lag_bytes", s.lag_bytes},
                                  {"error", s.error ? s.error.message() : std::string()}});
        }
    }

    void move(std::string const& name, perdure::position next, bool applies)
    {
        auto const chain = read_chain();
        auto const first = chain.front().link.last + 1, end = chain.back().positions.last + 1;
        if (next < first || next > end)
            throw bad_usage{"--position takes the next record to read, from " +
                            std::to_string(first) + " to " + std::to_string(end)};
        if (applies) {
            auto file = lock(name);
            file.read(ec_);
            if (ec_ == perdure::errc::checksum_mismatch) // A move is the remedy for that.
                ec_ = {};
            if (!ec_)
                file.commit({next - 1, chain.back().header.log}, ec_);
            check("the consumer " + name);
        }
        out_.item("move", {{"name", name}, {"next", next}, {"done", done(applies)}});
    }

    void remove(std::string const& name, bool applies)
    {
        if (applies) {
            auto const file = lock(name);
            files_.remove(perdure::detail::consumer_path(directory_, name), ec_);
            if (!ec_)
                files_.sync_directory(perdure::detail::consumers_path(directory_), ec_);
            check("the consumer " + name);
        }
        out_.item("remove", {{"name", name},
                             {"done", done(applies)},
                             {"note", "a consumer that the writer declares comes back"}});
    }

    perdure::detail::consumer_file<files> lock(std::string const& name)
    {
        perdure::detail::consumer_file<files> file;
        file.lock(files_, directory_, name, ec_);
        check("the consumer " + name);
        return file;
    }
    static char const* done(bool applies) { return applies ? "yes" : "nothing: --apply does it"; }

    std::string directory_;
    output& out_;
    files files_;
    perdure::error_code ec_;
};

} // namespace inspect

#endif
