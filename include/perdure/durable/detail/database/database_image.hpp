// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_IMAGE_HPP
#define PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_IMAGE_HPP

#include <perdure/durable/detail/database/database_files.hpp>
#include <perdure/durable/detail/database/database_notes.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/embedded_database.hpp>
#include <perdure/snapshot/portable_iarchive.hpp>
#include <perdure/snapshot/portable_oarchive.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A file of a copy.
struct copied_file {
    std::string name;
    std::uint64_t size = 0;

    static void check_name(std::string_view text)
    {
        if (text.empty() || text.size() > 200 || text == "." || text == ".." ||
            text.find_first_of(std::string_view("/\\:\0", 4)) != text.npos)
            throw_archive_error(
                errc::malformed,
                "a database's file needs a name of 1 to 200 bytes, without a directory");
    }
};

/// The result of embedded_database::freeze, shared by the database's thread and those that read it.
class frozen_database {
public:
    explicit frozen_database(embedded_database::frozen_copy copy,
                             embedded_database::file_check own_check = {},
                             std::string directory = {})
        : copy_(std::move(copy)), check_(std::move(own_check)), directory_(std::move(directory))
    {
        for (auto const& file : copy_) {
            copied_file::check_name(file.name);
            files_.push_back({file.name, file.size});
        }
    }

    std::vector<copied_file> const& files() const noexcept { return files_; }

    /// @param file  an index into files()
    void read(std::size_t file, std::uint64_t offset, std::span<std::byte> out)
    {
        std::lock_guard const lock(mutex_);
        if (is_released_)
            throw_if(make_error_code(boost::system::errc::operation_canceled), "the copy");
        copy_[file].read(offset, out);
    }
    /// Throws if the database finds damage in the file.
    void check(std::size_t file)
    {
        std::lock_guard const lock(mutex_);
        if (check_ && !is_released_)
            check_(directory_ + '/' + files_[file].name, [this] { return is_released_.load(); });
    }
    /// Waits for a read, and fails all later ones.
    void release() noexcept
    {
        is_released_ = true;
        std::lock_guard const lock(mutex_);
        copy_.clear();
    }

private:
    std::vector<copied_file> files_;
    std::atomic<bool> is_released_ = false;
    std::mutex mutex_;
    embedded_database::frozen_copy copy_;
    embedded_database::file_check check_;
    std::string directory_;
};

/// Decides what the load of a snapshot does. Only an opening changes it, between its loads.
struct database_loading {
    std::optional<database_files> files;
    std::optional<database_header> found; ///< Of a database that the opening may keep.
    bool is_opening = true;
    bool may_replace = true;
    std::size_t unfit = 0;      ///< The snapshots that are sound, but do not fit the database.
    std::exception_ptr failure; ///< This disk could not take a copy.
    std::atomic<bool> has_ended = false;
    std::atomic<bool> has_outgrown_offer = false; ///< So the next member gets a stored copy.
    embedded_database::file_check check{};
};

/* A database in a snapshot: docs/formats/durable.md#databases.
 *
 * A *checkpoint* only names the commands that the database had when it was synced. A *copy* also has
 * its files. A load fails if it cannot lead to a database, so that the store tries an older snapshot.
 * The checkpoint of another member leads to the files that came with it: see database_offer.
 */
class database_image final : public any_state {
public:
    explicit database_image(std::shared_ptr<database_loading> loading)
        : loading_(std::move(loading))
    {
    }

    command_chain commands;
    std::shared_ptr<frozen_database> frozen; ///< To save a copy.
    std::optional<database_files::unpacked>
        copy; ///< After a load, if it must replace the database.

    void save(portable_oarchive& ar) const override
    {
        ar << magic << commands.last << commands.hash;
        for (std::size_t i = 0; frozen && i != frozen->files().size(); ++i)
            save_file(ar, i);
        ar << std::uint8_t{0};
    }

    void load(portable_iarchive& ar, std::uint16_t, bool sliced) override
    {
        std::uint64_t front = 0;
        ar >> front >> commands.last >> commands.hash;
        if (front != magic || sliced)
            throw_archive_error(errc::wrong_type, "the snapshot is not of a database");
        piece p;
        bool more = p.read(ar);
        if (loading_->found && loading_->found->continues(commands)) {
            while (more)
                more = p.read(ar);
        } else if (more && loading_->may_replace) {
            unpack(ar, p);
        } else if (!loading_->may_replace || !find_received()) {
            if (loading_->is_opening)
                ++loading_->unfit;
            throw_archive_error(errc::wrong_log, "the snapshot does not fit the database");
        }
    }

    void take(any_state&) override {}

private:
    static constexpr std::uint64_t magic = 0x4245'5255'4452'4550; // "PERDUREB"
    static constexpr std::size_t piece_bytes_max = 1 << 20, piece_bytes = 1 << 16;

    struct piece {
        std::string file;
        std::vector<std::byte> bytes;

        /// Returns false after the last one.
        bool read(portable_iarchive& ar)
        {
            std::uint8_t name_size = 0;
            std::uint32_t size = 0;
            ar >> name_size;
            if (name_size == 0)
                return false;
            file.resize(name_size);
            ar.load_binary(file.data(), file.size());
            copied_file::check_name(file);
            ar >> size;
            if (size > piece_bytes_max)
                throw_archive_error(errc::malformed, "a piece of a database exceeds 1 MiB");
            bytes.resize(size);
            if (size != 0)
                ar.load_binary(bytes.data(), size);
            return true;
        }
    };

    void save_file(portable_oarchive& ar, std::size_t index) const
    {
        auto const& file = frozen->files()[index];
        frozen->check(index);
        std::vector<std::byte> bytes;
        std::uint64_t offset = 0;
        do {
            bytes.resize(
                static_cast<std::size_t>(std::min<std::uint64_t>(file.size - offset, piece_bytes)));
            ar << static_cast<std::uint8_t>(file.name.size());
            ar.save_binary(file.name.data(), file.name.size());
            ar << static_cast<std::uint32_t>(bytes.size());
            if (!bytes.empty()) {
                frozen->read(index, offset, bytes);
                ar.save_binary(bytes.data(), bytes.size());
            }
            offset += bytes.size();
        } while (offset != file.size);
    }

    /// An opening must not take an error of `f(ec)` for a fault of the snapshot.
    template <class F>
    void on_disk(F f)
    {
        try {
            error_code ec;
            if (loading_->has_ended)
                ec = errc::closed;
            else
                f(ec);
            throw_if(ec, "unpacking a copy");
        } catch (...) {
            if (loading_->is_opening)
                loading_->failure = std::current_exception();
            throw;
        }
    }

    bool find_received()
    {
        on_disk([&](error_code&) { copy = loading_->files->find_received(commands); });
        return copy.has_value();
    }

    void unpack(portable_iarchive& ar, piece& p)
    {
        auto& disk = *loading_->files;
        try {
            on_disk([&](error_code&) { copy = disk.begin_unpacking(); });
            while (unpack_file(ar, p)) {
            }
        } catch (...) { // The disk may be full.
            copy.reset();
            on_disk([&](error_code&) { disk.remove_unused(); });
            throw;
        }
    }

    /// Returns whether `p` begins another file.
    bool unpack_file(portable_iarchive& ar, piece& p)
    {
        any_files::file file;
        on_disk([&](error_code&) { file = loading_->files->add_file(*copy, p.file); });
        auto const& name = copy->names.back();
        bool more = true;
        for (std::uint64_t size = 0; more && p.file == name; more = p.read(ar)) {
            on_disk([&](error_code& ec) { file.write_at(size, p.bytes, ec); });
            file.start_write_back(size, p.bytes.size());
            size += p.bytes.size();
        }
        on_disk([&](error_code& ec) { file.sync(sync_mode::all, ec); });
        return more;
    }

    std::shared_ptr<database_loading> loading_;
};

} // namespace perdure::detail

#endif
