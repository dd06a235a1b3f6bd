// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_WORLD_HPP
#define PERDURE_TESTS_SEARCH_WORLD_HPP

#include <perdure/simulation/world.hpp>

#include <memory>
#include <string>
#include <utility>

namespace search {

/// Troubles of one machine that the simulator's own disk does not have.
struct file_faults {
    std::string read_only{};     ///< Nothing below this directory can be changed. Empty: none.
    bool no_descriptors = false; ///< No file or directory can be opened.
    int sync_repeats = 0;        ///< A slow disk takes the time of so many more syncs.
};

class files : public perdure::simulation::files {
    using base = perdure::simulation::files;
    using error_code = perdure::error_code;

    static bool refuses(bool fault, boost::system::errc::errc_t error, error_code& ec)
    {
        ec = fault ? make_error_code(error) : error_code();
        return fault;
    }
    static bool can_change(file_faults const* f, std::string const& path, error_code& ec)
    {
        return !refuses(f && !f->read_only.empty() && (path + '/').starts_with(f->read_only + '/'),
                        boost::system::errc::read_only_file_system, ec);
    }
    bool can_open(error_code& ec) const
    {
        return !refuses(faults_->no_descriptors, boost::system::errc::too_many_files_open, ec);
    }

public:
    files(base f, file_faults const* faults) : base(std::move(f)), faults_(faults) {}

    class file : public base::file {
    public:
        file() = default;
        file(base::file f, std::string path, file_faults const* faults)
            : base::file(std::move(f)), path_(std::move(path)), faults_(faults)
        {
        }
        void write_at(std::uint64_t offset, auto bytes, error_code& ec)
        {
            if (can_change(faults_, path_, ec))
                base::file::write_at(offset, bytes, ec);
        }
        void allocate(std::uint64_t offset, std::uint64_t n, error_code& ec)
        {
            if (can_change(faults_, path_, ec))
                base::file::allocate(offset, n, ec);
        }
        void truncate(std::uint64_t n, error_code& ec)
        {
            if (can_change(faults_, path_, ec))
                base::file::truncate(n, ec);
        }
        void sync(perdure::sync_mode mode, error_code& ec)
        {
            base::file::sync(mode, ec);
            for (int i = 0; !ec && i != faults_->sync_repeats; ++i)
                base::file::sync(mode, ec);
        }

    private:
        std::string path_;
        file_faults const* faults_ = nullptr;
    };

    file open(std::string const& path, perdure::open_mode mode, error_code& ec)
    {
        if (!can_open(ec) || (mode != perdure::open_mode::read && !can_change(faults_, path, ec)))
            return {};
        return {base::open(path, mode, ec), path, faults_};
    }
    void rename(std::string const& from, std::string const& to, perdure::rename_mode how,
                error_code& ec)
    {
        if (can_change(faults_, from, ec))
            base::rename(from, to, how, ec);
    }
    void remove(std::string const& path, error_code& ec)
    {
        if (can_change(faults_, path, ec))
            base::remove(path, ec);
    }
    std::vector<perdure::directory_entry> list(std::string const& path, error_code& ec)
    {
        return can_open(ec) ? base::list(path, ec) : std::vector<perdure::directory_entry>();
    }
    void create_directories(std::string const& path, error_code& ec)
    {
        if (can_open(ec))
            base::create_directories(path, ec);
    }
    void sync_directory(std::string const& path, error_code& ec)
    {
        if (can_open(ec))
            base::sync_directory(path, ec);
    }

private:
    file_faults const* faults_;
};

/// The simulator's World with file_faults.
class world : public perdure::simulation::world {
    using base = perdure::simulation::world;

public:
    using files = search::files;

    world(base w, file_faults const& faults) : base(std::move(w)), faults_(&faults) {}

    world apart() const { return {base::apart(), *faults_}; }
    files blocking_files() const { return {base::blocking_files(), faults_}; }

    template <class Job, class Token = perdure::asio::deferred_t>
    [[nodiscard]] auto async_file_job(Job job, Token&& token = {}) const
    {
        return base::async_file_job(
            [job = std::move(job), faults = faults_](base::files& lent,
                                                     perdure::error_code& ec) mutable {
                files faulty(lent, faults);
                return job(faulty, ec);
            },
            std::forward<Token>(token));
    }

private:
    file_faults const* faults_;
};

static_assert(perdure::complete_world<world>);

} // namespace search

#endif
