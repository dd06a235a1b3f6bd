// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_PAIR_FILES_HPP
#define PERDURE_STANDBY_DETAIL_PAIR_FILES_HPP

#include <perdure/detail/fields.hpp>
#include <perdure/durable/detail/directory/epochs.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/peer_link_options.hpp>
#include <perdure/standby/detail/standby_effects.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/system/errc.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The files in which a primary and its standbys remember each other: docs/formats/standby.md.
 *
 *     disk              a standby's random number, which a new copy of the state does not change
 *     turned-away       another process has had this standby's place
 *     standby-<id>      on a primary: the disk that has this place
 *     replaced-primary  the primary that has not yet heard of this machine's promotion
 *     deposed           the epoch that has replaced this primary
 *
 * Each is a separate file, because deleting it is an operator's step. The functions block.
 */
template <class Files>
class pair_files {
public:
    pair_files(Files& files, std::string directory)
        : files_(files), directory_(std::move(directory))
    {
    }

    /// @param random  becomes the number of a disk that has none
    standby_disk open_disk(std::uint64_t random, error_code& ec)
    {
        bool const was_turned_away = read(turned_away, ec).has_value();
        auto const id = ec ? 0 : read_or_write(disk, random | 1, ec);
        return {ec ? 0 : id, was_turned_away};
    }
    void set_turned_away(bool yes, error_code& ec)
    {
        yes ? write_small_file(files_, directory_, turned_away, {}, ec) : remove(turned_away, ec);
    }

    /// Gives a free place to this disk. @returns the disk that has the place; 0: none.
    std::uint64_t claim(member_id standby, std::uint64_t its_disk, error_code& ec)
    {
        return read_or_write(place + std::to_string(standby), its_disk, ec);
    }

    /// Call it before the new epoch is stored.
    /// @param has_followed  another primary may have replaced standbys since this one led
    void prepare_promotion(member_address const& replaced, bool has_followed, error_code& ec)
    {
        for (auto const& e : files_.list(directory_, ec))
            if (!ec && (e.name == turned_away || e.name == deposed ||
                        (has_followed && e.name.starts_with(place))))
                remove(e.name, ec);
        if (!ec)
            write_small_file(files_, directory_, replaced_primary,
                             encode_fields(replaced.id, replaced.address), ec);
    }
    /// Its address is empty if there is none to call.
    member_address read_replaced_primary(error_code& ec)
    {
        auto const bytes = read(replaced_primary, ec).value_or(std::vector<std::byte>());
        byte_reader in(bytes);
        member_address found;
        field_reader{in}(found.id, found.address);
        return in.ok() && found.id != 0 && host_port().parse(found.address) ? found
                                                                            : member_address();
    }
    void forget_replaced_primary(error_code& ec) { remove(replaced_primary, ec); }

    void write_successor(primary_epoch const& e, error_code& ec)
    {
        write_small_file(files_, directory_, deposed, encode_fields(e.number, e.primary), ec);
    }
    /// Its number is 0 if there is none.
    primary_epoch read_successor(error_code& ec)
    {
        auto const bytes = read(deposed, ec).value_or(std::vector<std::byte>());
        byte_reader in(bytes);
        primary_epoch e;
        field_reader{in}(e.number, e.primary);
        return e;
    }

private:
    static constexpr char const* disk = "disk";
    static constexpr char const* turned_away = "turned-away";
    static constexpr char const* place = "standby-";
    static constexpr char const* replaced_primary = "replaced-primary";
    static constexpr char const* deposed = "deposed";

    std::optional<std::vector<std::byte>> read(std::string const& name, error_code& ec)
    {
        auto bytes = read_small_file(files_, directory_ + '/' + name, ec);
        if (!ec)
            return bytes;
        if (ec == boost::system::errc::no_such_file_or_directory)
            ec = {};
        return std::nullopt;
    }

    /// The number in a file, which survives a power cut. A missing file gets `fresh`, unless that is 0.
    std::uint64_t read_or_write(std::string const& name, std::uint64_t fresh, error_code& ec)
    {
        if (auto const bytes = read(name, ec)) {
            files_.sync_directory(directory_, ec); // Its writer may have been killed before that.
            return byte_reader(*bytes).u64() | 1;
        }
        if (!ec && fresh != 0)
            write_small_file(files_, directory_, name, encode_fields(fresh), ec);
        return fresh;
    }

    void remove(std::string const& name, error_code& ec)
    {
        files_.remove(directory_ + '/' + name, ec);
        if (!ec || ec == boost::system::errc::no_such_file_or_directory)
            files_.sync_directory(directory_, ec);
    }

    Files& files_;
    std::string directory_;
};

} // namespace perdure::detail

#endif
