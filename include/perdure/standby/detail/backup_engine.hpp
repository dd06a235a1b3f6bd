// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_BACKUP_ENGINE_HPP
#define PERDURE_STANDBY_DETAIL_BACKUP_ENGINE_HPP

#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/standby/backup_options.hpp>
#include <perdure/world/any_world.hpp>
#include <perdure/world/detail/ask.hpp>

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Any snapshot_backend. A file and one other object may be sent concurrently. All functions block.
class backup_storage {
public:
    virtual ~backup_storage() = default;
    virtual std::vector<stored_object> open(error_code&) = 0;
    virtual std::size_t read(std::string const& name, std::span<std::byte> to, error_code&) = 0;
    virtual void put(std::string const& name, std::span<std::byte const>, error_code&) = 0;
    virtual void begin_file(std::string const& name, error_code&) = 0;
    virtual void append_to_file(std::span<std::byte const>, error_code&) = 0;
    virtual void end_file(error_code&) = 0;
    virtual void remove(std::string const& name, error_code&) = 0;
};

template <snapshot_backend Backend>
class backup_storage_of final : public backup_storage {
public:
    explicit backup_storage_of(Backend b) : backend_(std::move(b)) {}

    std::vector<stored_object> open(error_code& ec) override
    {
        backend_.open(ec);
        return ec ? std::vector<stored_object>() : backend_.list(ec);
    }
    std::size_t read(std::string const& name, std::span<std::byte> to, error_code& ec) override
    {
        auto object = backend_.find(name, ec);
        return ec ? 0 : object.read_at(0, to, ec);
    }
    void put(std::string const& name, std::span<std::byte const> bytes, error_code& ec) override
    {
        auto upload = backend_.create(name, ec);
        if (!ec)
            upload.append(std::span(&bytes, 1), ec);
        if (!ec)
            upload.commit(ec);
        if (ec == boost::system::errc::file_exists) // An earlier attempt has taken effect.
            ec = {};
    }
    void begin_file(std::string const& name, error_code& ec) override
    {
        file_.reset();
        auto upload = backend_.create(name, ec);
        if (!ec)
            file_.emplace(std::move(upload));
    }
    void append_to_file(std::span<std::byte const> bytes, error_code& ec) override
    {
        file_->append(std::span(&bytes, 1), ec);
        if (ec) // An unfinished upload takes space.
            file_.reset();
    }
    void end_file(error_code& ec) override
    {
        file_->commit(ec);
        file_.reset();
        if (ec == boost::system::errc::file_exists)
            ec = {};
    }
    void remove(std::string const& name, error_code& ec) override { backend_.remove(name, ec); }

private:
    Backend backend_;
    std::optional<typename Backend::upload> file_;
};

/// The engine of basic_backup, whose functions have the same names and document these.
class backup_engine : public call_target {
public:
    virtual ~backup_engine() = default;

    virtual asio::any_io_executor const& executor() const noexcept = 0;
    virtual void open(waiting<>) = 0;
    virtual void reach(position, waiting<>) = 0;
    virtual backup_status status() const = 0;
    /// The state's directory.
    virtual std::string const& directory() const noexcept = 0;
    virtual void abandon() = 0;
};

/// @throws std::invalid_argument naming field, value and rule.
template <class World>
std::shared_ptr<backup_engine>
make_backup_engine(World const&, std::shared_ptr<state_engine> const&,
                   std::unique_ptr<backup_storage>&, backup_options&);

/// Connects to a group's storage anew.
using storage_factory = std::function<std::unique_ptr<backup_storage>()>;

/// The same for a state in a group.
template <class World>
std::shared_ptr<backup_engine> make_backup_engine(World const&,
                                                  std::shared_ptr<state_engine> const&,
                                                  storage_factory&, backup_options&);

} // namespace perdure::detail

#endif
