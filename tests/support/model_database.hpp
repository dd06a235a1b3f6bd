// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_MODEL_DATABASE_HPP
#define PERDURE_TESTS_SUPPORT_MODEL_DATABASE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/durable/detail/database/database_edge.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace database_model {

/// The weakest database that the concept allows: a file of transactions, which only sync() syncs.
/// It also asserts the order of calls that the concept promises.
class journal final : public perdure::embedded_database {
public:
    std::vector<std::uint64_t> rows;
    std::uint64_t sync_count = 0;
    bool syncs = true;
    bool has_fault = false;        ///< The command has met a fault of this machine.
    bool ends_transaction = false; ///< The command undoes all earlier ones too.

    bool is_idle() const { return file_.is_open() && !in_transaction_; }

    void open(perdure::detail::any_files const& world_files, std::string const& directory,
              bool is_new) override
    {
        BOOST_ASSERT(!file_.is_open());
        auto files = world_files;
        for (auto const* const name : {"/empty", "/rows"}) {
            file_ = files.open(
                directory + name,
                is_new ? perdure::open_mode::create_new : perdure::open_mode::read_write, ec_);
            if (ec_ == boost::system::errc::no_such_file_or_directory)
                ec_ = perdure::errc::malformed;
            check();
        }
        stored_.resize(file_.size(ec_));
        check();
        file_.read_at(0, stored_, ec_);
        check();
        std::size_t end = 0;
        for (perdure::byte_reader in(stored_);; end = stored_.size() - in.remaining()) {
            auto const changes = in.bytes(in.u32());
            if (in.u32() != ~perdure::crc32c(changes) || !in.ok())
                break;
            redo(changes);
        }
        has_torn_end_ = end != stored_.size();
        stored_.resize(end);
    }
    void close() noexcept override
    {
        BOOST_ASSERT(copies_.use_count() == 1);
        file_ = {};
        rows.clear();
        notes_.clear();
        in_transaction_ = false;
    }
    std::map<std::uint64_t, std::string> notes() override { return notes_; }
    std::map<std::uint64_t, std::string> const& stored_notes() const { return notes_; }

    void begin() override
    {
        BOOST_ASSERT(is_idle());
        in_transaction_ = true;
        committed_rows_ = rows.size();
        changes_.clear();
    }
    void begin_command() override { savepoint_ = rows.size(); }
    bool end_command(bool keep) override
    {
        BOOST_ASSERT(in_transaction_);
        if (std::exchange(has_fault, false))
            throw std::runtime_error("a page cannot be read");
        in_transaction_ = !std::exchange(ends_transaction, false);
        if (!keep)
            rows.resize(in_transaction_ ? savepoint_ : committed_rows_);
        return in_transaction_;
    }
    void put_note(std::uint64_t key, std::string_view bytes) override { add('p', key, bytes); }
    void erase_note(std::uint64_t key) override { add('e', key, {}); }
    void commit() override
    {
        for (auto i = committed_rows_; i != rows.size(); ++i)
            add('r', rows[i], {});
        rows.resize(committed_rows_);
        redo(changes_);
        in_transaction_ = false;
        auto const end = stored_.size();
        if (std::exchange(has_torn_end_, false)) {
            file_.truncate(end, ec_);
            check();
            sync();
        }
        perdure::byte_writer out(stored_);
        out.sized_bytes(changes_);
        out.u32(~perdure::crc32c(changes_));
        file_.write_at(end, std::span(stored_).subspan(end), ec_);
        check();
    }

    void sync() override
    {
        BOOST_ASSERT(is_idle());
        ++sync_count;
        if (syncs)
            file_.sync(perdure::sync_mode::all, ec_);
        check();
    }
    frozen_copy freeze() override
    {
        BOOST_ASSERT(copies_.use_count() == 1);
        auto const read = [bytes = stored_, counted = copies_](std::uint64_t offset,
                                                               std::span<std::byte> out) {
            BOOST_ASSERT(offset + out.size() <= bytes.size());
            std::copy_n(bytes.data() + offset, out.size(), out.data());
        };
        return {frozen_file{"empty", 0, nullptr}, frozen_file{"rows", stored_.size(), read}};
    }
    std::uint64_t data_hash() const noexcept override
    {
        std::uint64_t hash = 0;
        for (auto const row : rows)
            hash = hash * 1'000'003 + row;
        return 2 * hash + 1;
    }

private:
    void check()
    {
        if (ec_)
            throw boost::system::system_error(std::exchange(ec_, {}));
    }
    void add(std::uint8_t kind, std::uint64_t number, std::string_view text)
    {
        BOOST_ASSERT(in_transaction_);
        perdure::byte_writer out(changes_);
        out.u8(kind);
        out.u64(number);
        out.sized_text(text);
    }
    void redo(std::span<std::byte const> changes)
    {
        for (perdure::byte_reader in(changes); in.remaining() != 0;) {
            auto const kind = in.u8();
            auto const number = in.u64();
            auto const text = in.sized_text(in.remaining());
            if (kind == 'r')
                rows.push_back(number);
            else if (kind == 'p')
                notes_[number] = text;
            else
                notes_.erase(number);
        }
    }

    perdure::detail::any_files::file file_;
    perdure::error_code ec_;
    std::vector<std::byte> stored_, changes_;
    std::map<std::uint64_t, std::string> notes_;
    std::size_t committed_rows_ = 0, savepoint_ = 0;
    bool in_transaction_ = false, has_torn_end_ = false;
    std::shared_ptr<int> copies_ = std::make_shared<int>();
};

/// Makes a database of one row, as a service has it before it uses perdure.
inline void create(perdure::detail::any_files files, std::string const& directory,
                   std::uint64_t row)
{
    perdure::error_code ec;
    files.create_directories(directory, ec);
    journal own;
    own.open(files, directory, true);
    own.begin();
    own.rows.push_back(row);
    own.commit();
}

struct insert {
    enum ending { succeeds, throws, ends_transaction };
    std::uint64_t row = 0;
    ending then = succeeds;
    std::string ballast{};
    void serialize(auto& archive, unsigned) { archive& row& then& ballast; }
};

struct table {
    static constexpr bool exactly_once = true;

    std::function<void(journal&)> in_apply{};
    journal data{};

    perdure::embedded_database& database() { return data; }

    /// Returns the number of rows.
    std::uint64_t apply(insert const& c)
    {
        data.rows.push_back(c.row);
        if (in_apply)
            in_apply(data);
        data.ends_transaction = c.then == insert::ends_transaction;
        if (c.then != insert::succeeds)
            throw std::runtime_error("this command is refused");
        return data.rows.size();
    }
    std::vector<std::uint64_t> rows() const
    {
        BOOST_ASSERT(data.is_idle());
        return data.rows;
    }
    static constexpr std::tuple queries{&table::rows};
};

} // namespace database_model

#endif
