// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DATABASE_ARRIVING_OFFER_HPP
#define PERDURE_DURABLE_DETAIL_DATABASE_ARRIVING_OFFER_HPP

#include <perdure/durable/detail/database/database_driver.hpp>
#include <perdure/durable/detail/database/database_offer.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/world/detail/any_world.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Writes the files of a database_offer to database/incoming/, while the next parts arrive.
 *
 * Invariant: the checkpoint is handed over only when an opening would find all of its files.
 */
class arriving_offer : public std::enable_shared_from_this<arriving_offer> {
public:
    /// See database_driver::receive.
    arriving_offer(any_world world, std::shared_ptr<database_loading> loading,
                   shared_function<void()> more, database_driver::arrived_function done)
        : world_(std::move(world)),
          loading_(std::move(loading)),
          more_(std::move(more)),
          done_(std::move(done))
    {
    }

    void add(std::span<std::byte const> part, bool is_last)
    {
        waiting_.insert(waiting_.end(), part.begin(), part.end());
        has_all_ = is_last;
        owes_request_ = !is_last;
        step();
    }

private:
    static constexpr std::size_t waiting_max = 4 << 20;

    // -- on the loop

    void step()
    {
        if (!is_writing_ && (has_all_ || !waiting_.empty()))
            start_job();
        if (waiting_.size() < waiting_max && std::exchange(owes_request_, false))
            more_();
    }

    void start_job()
    {
        is_writing_ = true;
        if (bytes_.empty())
            bytes_.swap(waiting_);
        else
            bytes_.insert(bytes_.end(), waiting_.begin(), waiting_.end());
        waiting_.clear();
        world_.file_job(
            [this, is_last = has_all_](any_files&, error_code& ec) { ec = run_job(is_last); },
            [self = shared_from_this(), is_last = has_all_](error_code ec) {
                if (ec || is_last)
                    return self->done_(ec, self->bytes_);
                self->is_writing_ = false;
                self->step();
            });
    }

    // -- off the loop

    error_code run_job(bool is_last)
    {
        if (loading_->has_ended)
            return errc::closed;
        error_code ec, ignored;
        translate_encode([&] { write(is_last); }, ec);
        if (ec && !loading_->has_ended) { // The disk may be full.
            file_ = {};
            copy_ = {};
            translate_encode([this] { loading_->files->remove_unused(); }, ignored);
        }
        return ec;
    }

    void write(bool is_last)
    {
        std::span<std::byte const> rest = bytes_;
        if (!listing_) {
            listing_ = offer_listing::take_from(rest);
            if (listing_)
                copy_ = loading_->files->begin_unpacking();
        }
        while (listing_ && next_ != listing_->files.size() && !rest.empty())
            rest = rest.subspan(write_to(listing_->files[next_], rest));
        bytes_.erase(bytes_.begin(), bytes_.end() - std::ssize(rest));
        if (is_last && listing_ && !bytes_.empty())
            accept();
        else if (is_last)
            throw_if(errc::truncated, "an offer");
    }

    /// The sender does not check an offer, because its receiver would time out meanwhile.
    void accept()
    {
        if (loading_->check)
            for (auto const& name : copy_.names)
                loading_->check(loading_->files->path_in(copy_, name),
                                [this] { return loading_->has_ended.load(); });
        loading_->files->add_receipt(copy_, listing_->commands);
    }

    /// Returns the number of bytes that belong to this file.
    std::size_t write_to(copied_file const& to, std::span<std::byte const> bytes)
    {
        if (offset_ == 0)
            file_ = loading_->files->add_file(copy_, to.name);
        auto const size =
            static_cast<std::size_t>(std::min<std::uint64_t>(bytes.size(), to.size - offset_));
        error_code ec;
        file_.write_at(offset_, bytes.first(size), ec);
        file_.start_write_back(offset_, size);
        offset_ += size;
        if (!ec && offset_ == to.size) {
            file_.sync(sync_mode::all, ec);
            file_ = {};
            offset_ = 0;
            ++next_;
        }
        throw_if(ec, to.name);
        return size;
    }

    any_world world_;
    std::shared_ptr<database_loading> loading_;
    shared_function<void()> more_;
    database_driver::arrived_function done_;
    std::vector<std::byte> waiting_;
    bool is_writing_ = false, has_all_ = false, owes_request_ = false;

    // These belong to the job while there is one.
    std::vector<std::byte> bytes_; ///< Not written. In the end, they are the checkpoint.
    std::optional<offer_listing> listing_;
    database_files::unpacked copy_;
    any_files::file file_;
    std::size_t next_ = 0;     ///< The index of that file in the listing.
    std::uint64_t offset_ = 0; ///< Its size so far.
};

} // namespace perdure::detail

#endif
