// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_BACKUP_STORE_HPP
#define PERDURE_TESTS_SEARCH_BACKUP_STORE_HPP

#include "search/backup_promises.hpp"
#include "search/cluster.hpp"
#include "search/ledger.hpp"
#include "search/run.hpp"
#include <perdure/backup/restore_backup.hpp>
#include <perdure/durable.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/snapshot/faulty_backend.hpp>
#include <perdure/snapshot/memory_backend.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <iterator>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace search {

/// Whether one history is a prefix of the other.
inline bool agree(std::vector<command_id> const& a, std::vector<command_id> const& b)
{
    auto const [in_a, in_b] = std::ranges::mismatch(a, b);
    return in_a == a.end() || in_b == b.end();
}

/// Whether the machine caused the error, so that a later start may work.
inline bool is_passing(error_code ec)
{
    return ec == errc::no_space || ec == errc::log_failed || ec == errc::locked ||
           (ec && ec.category() != perdure::category());
}

/// One prefix of an object store, and what the backups have said about it.
struct backup_store {
    using backend = perdure::faulty_backend<perdure::memory_backend>;

    std::shared_ptr<perdure::memory_objects> objects = std::make_shared<perdure::memory_objects>();
    std::shared_ptr<perdure::backend_faults> faults = std::make_shared<perdure::backend_faults>();
    perdure::position last = 0;          ///< The highest position that a backup has confirmed.
    std::vector<command_id> confirmed{}; ///< The history at the latest async_reach that succeeded.
    bool may_be_ahead = false;           ///< The directory went back, so it may fork.
    backup_promises promises{};
    std::uint32_t older_histories = 0;

    backend connect() const { return {perdure::memory_backend(objects), faults}; }

    /// Those that have not ended. The promises are about the first.
    std::vector<std::uint32_t> histories() const
    {
        namespace names = perdure::detail::backup_names;
        std::vector<perdure::stored_object> listed;
        for (auto const& [name, object] : objects->objects)
            listed.push_back({name});
        return names::current_histories(names::by_history(listed));
    }
    bool has_forked() const { return histories().size() > 1; }
    /// For restore_point::history.
    std::uint32_t promised_history() const { return has_forked() ? histories().front() : 0; }

    /// The same objects without their lock and their faults.
    backup_store copy() const
    {
        auto other = *this;
        other.objects = std::make_shared<perdure::memory_objects>(*objects);
        other.objects->locked = false;
        other.faults = std::make_shared<perdure::backend_faults>();
        return other;
    }

    /// A copy in which a restored or promoted state begins the next history.
    std::shared_ptr<backup_store> continued() const
    {
        auto next = std::make_shared<backup_store>();
        next->objects = copy().objects;
        next->older_histories =
            older_histories + (has_forked() ? static_cast<std::uint32_t>(histories().size()) : 1);
        return next;
    }

    /// Lets one of the next calls fail, or all from there on.
    void fail_soon(random_stream& random)
    {
        using namespace boost::system::errc;
        faults->fail_at = faults->calls + 1 + random.below(12);
        faults->from_there_on = random.chance(0.5);
        faults->after_effect = random.chance(0.5);
        faults->error = make_error_code(
            one_of(random, {io_error, no_space_on_device, no_such_file_or_directory}));
        promises.may_shorten = promises.may_shorten || faults->error == no_space_on_device;
        note("  call ", faults->fail_at - faults->calls, faults->from_there_on ? " and later" : "",
             " of the store: ", faults->error);
    }

    /// Flips a bit. New snapshots and the headers of objects are hit most often.
    void rot(random_stream& random) const
    {
        auto& all = objects->objects;
        auto const from_end = random.below(1 + random.below(all.size()));
        auto& [name, object] = *std::next(all.rbegin(), static_cast<std::ptrdiff_t>(from_end));
        object.bytes = std::make_shared<std::vector<std::byte>>(*object.bytes);
        auto const size = object.bytes->size();
        auto const at = random.below(random.chance(0.5) ? size : std::min<std::size_t>(size, 64));
        note("  a bit flips in a copy of ", name, " at ", at, " of ", size);
        object.bytes->at(at) ^= std::byte{1};
    }
};

/// An empty machine on which the operator restores backups, and opens them.
class restore_machine {
public:
    restore_machine(run const& r, cluster& c, perdure::durable_options const& storage)
        : cluster_(c),
          machine_(c["spare"]),
          storage_(storage),
          is_upgraded_(r.has("upgrade_commands"))
    {
        r.draw("restore.directory", directory_, {"disk1/"});
        machine_.install([this](machine&) { return program_ ? program_() : nullptr; });
    }

    /// Restores all, or up to a drawn point, and checks the state against the backup's promises.
    std::optional<books> restore(backup_store const& store, random_stream& random, bool to_point)
    {
        if (store.last == 0)
            return {};
        perdure::restore_point to;
        if (to_point && random.chance(0.5))
            to.last = 1 + random.below(store.last);
        else if (to_point)
            to.unix_ms = static_cast<std::uint64_t>(
                (cluster_.unix_time() - cluster::span(random, 5s).count()) / 1'000'000);
        auto const promised = store.copy();
        machine_.kill();
        cluster_.simulator().wipe(machine_.name);
        error_code ec;
        auto const report = restore_to(machine_.disk(), promised, to, ec);
        if (to_point && ec == errc::no_snapshot) {
            auto backend = promised.connect();
            for (auto const& r : perdure::list_backup(backend, ec, storage_.log.packing))
                require(r.history != report.history ||
                            ((to.last < r.first || to.last > r.last) &&
                             (to.unix_ms < r.first_unix_ms || to.unix_ms > r.last_unix_ms)),
                        "a listed point is not restored");
            return {};
        }
        require(!ec, "a confirmed backup is not restored: ", ec);
        require(to.unix_ms != perdure::restore_point().unix_ms
                    ? report.unix_ms <= to.unix_ms
                    : report.records.last >= std::min(to.last, promised.last) &&
                          report.records.last <= to.last,
                "a restore ends at the wrong record; at ", report.records.last, " of ",
                promised.last);
        machine_.cut_power();
        files = machine_.files();

        auto state = open<ledger, command>(ec);
        require(!ec, "a restored state does not open: ", ec, "; ", ec.what());
        reached("restores");
        require(agree(state.history, promised.confirmed), "a restored state has another history");
        require(to_point || state.history.size() >= promised.confirmed.size(),
                "a restored state lacks confirmed commands");
        if (is_upgraded_) {
            machine_.replace_files("", files);
            auto const other = open<upgraded_ledger, upgraded_command>(ec);
            require(ec || (other.history == state.history && !other.difference(state)),
                    "restored commands change their meaning");
        }
        return state;
    }

    /// Opens the files of a restore that ran elsewhere.
    books open_restored(file_set const& restored)
    {
        machine_.kill();
        cluster_.simulator().wipe(machine_.name);
        machine_.replace_files("", restored);
        error_code ec;
        auto state = open<ledger, command>(ec);
        require(!ec, "a restored state does not open: ", ec, "; ", ec.what());
        return state;
    }

    /// A restore from a store with faults fails, or has all that was confirmed.
    void restore_despite_faults(backup_store const& faulty) const
    {
        simulation::disk scratch;
        error_code ec;
        auto const report = restore_to(scratch, faulty, {}, ec);
        require(ec || report.records.last >= faulty.last, "a restore hides a loss; it ends at ",
                report.records.last, " of ", faulty.last);
    }

    file_set files; ///< Of the latest restore, before they were opened.

private:
    /// A later program has put a new alternative among the old ones, so it should be refused.
    struct inquiry {
        command_id id = 0;
        int customer = 0;
        void serialize(auto& archive, unsigned) { archive& id& customer; }
    };
    using upgraded_command =
        std::variant<write, inquiry, order, change_account, chain, throwing, unreadable>;
    struct upgraded_ledger : ledger {
        std::uint64_t apply_one(command const& c) { return books::apply(c); }
        std::uint64_t apply_one(inquiry const&) const { return length(); }
        std::uint64_t apply(upgraded_command const& c)
        {
            return std::visit([this](auto const& one) { return this->apply_one(one); }, c);
        }
    };

    perdure::restored_backup restore_to(simulation::disk& disk, backup_store const& from,
                                        perdure::restore_point to, error_code& ec) const
    {
        auto backend = from.connect();
        to.history = from.promised_history();
        if (storage_.encrypts_copies)
            to.packing = storage_.log.packing;
        auto const salt = static_cast<std::uint64_t>(cluster_.unix_time());
        return perdure::restore_backup(backend, directory_, std::move(to), salt, ec,
                                       simulation::disk_files(disk));
    }

    template <class State, class Command>
    books open(error_code& ec)
    {
        books found;
        std::optional<error_code> result;
        program_ = [&] {
            auto state = std::make_shared<perdure::basic_durable<State, Command, world>>(
                machine_.world(), storage_);
            state->async_open(machine_.handler<perdure::durable_report>(
                "open",
                [&, opened = state.get()](error_code failed, perdure::durable_report const&) {
                    result = failed;
                    if (!failed)
                        found = opened->state();
                }));
            return state;
        };
        for (int tries = 20; tries != 0 && (!result || is_passing(*result)); --tries) {
            result.reset();
            machine_.start();
            require(cluster_.wait([&] { return result.has_value(); }, 60s),
                    "an operation never completes: opening a restored state");
            machine_.kill();
        }
        ec = *result;
        program_ = nullptr;
        return found;
    }

    cluster& cluster_;
    machine& machine_;
    perdure::durable_options const& storage_;
    bool const is_upgraded_;
    std::string directory_ = "disk1";
    std::function<std::shared_ptr<void>()> program_;
};

} // namespace search

#endif
