// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// What members of a group send and store: whatever the bytes, they are refused, or mean something that can be written down and read
// again.
//
// Input: one byte that says what it is, then its bytes.

#include "fuzz/fuzz.hpp"
#include "replicated/consensus/records.hpp"
#include "replicated/group/group_examples.hpp"
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/commands/common_forms.hpp>
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/replicated/detail/clients/client_message.hpp>
#include <perdure/replicated/detail/consensus/log_record.hpp>
#include <perdure/replicated/detail/consensus/message_codec.hpp>
#include <perdure/replicated/detail/group/admin/admin_message.hpp>
#include <perdure/replicated/detail/group/health/hash_comparison.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/replicated/detail/group/network/read_link.hpp>
#include <perdure/replicated/detail/group/versions/group_settings.hpp>

#include <span>
#include <vector>

using namespace perdure;
using perdure::detail::decode_durable_record;
using perdure::detail::decode_log_point;
using perdure::detail::decode_log_record;
using perdure::detail::decode_message;
using perdure::detail::encode_durable_record;
using perdure::detail::encode_message;
using perdure::detail::log_point;
using perdure::detail::message;
using perdure::detail::shared_bytes;
using test::encode_log_record;

namespace {

using bytes = std::vector<std::byte>;

/// `read(bytes, ec)` and `write(value)` are of one format.
template <class Read, class Write>
void check(std::span<std::byte const> in, Read read, Write write)
{
    error_code ec;
    auto const value = read(in, ec);
    if (ec)
        return;
    bytes const once = write(value);
    auto const again = read(once, ec);
    fuzz::require(!ec, "what was written is read");
    fuzz::require(write(again) == once, "and means the same");
}

/// A member leaves the entries of an accept encoded, which must not change what it accepts.
void check_received(std::span<std::byte const> in)
{
    error_code ec, decoded_ec;
    bytes received, decoded;
    encode_message(detail::decode_received(in, ec), received);
    encode_message(decode_message(shared_bytes::copy(in), decoded_ec), decoded);
    fuzz::require(ec == decoded_ec && received == decoded, "both readers agree");
}

/// The items before a malformed one count.
template <class Item>
void check_read_batch(std::span<std::byte const> in)
{
    auto const rewritten = [](std::span<std::byte const> batch) {
        bytes all;
        detail::read_batch::for_each<Item>(batch, [&all](std::uint32_t group, Item const& item) {
            detail::read_batch::append(all, group, item);
        });
        return all;
    };
    auto const once = rewritten(in);
    fuzz::require(once.size() <= in.size() && rewritten(once) == once, "a batch means the same");
}

template <class Decode>
auto or_error(Decode decode)
{
    return [decode](std::span<std::byte const> in, error_code& ec) {
        auto const found = decode(in);
        if (!found)
            ec = errc::malformed;
        return found ? *found : typename decltype(decode(in))::value_type();
    };
}

} // namespace

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    namespace group = perdure::detail::group_message;
    if (size == 0)
        return 0;
    auto const in = fuzz::bytes(data + 1, size - 1);
    auto const without_kind = [](auto const&... values) {
        auto all = group::encode(values...);
        all.erase(all.begin());
        return all;
    };
    namespace client = perdure::detail::client_message;
    auto const without_client_kind = [](auto const& value) {
        auto all = client::encode(value);
        all.erase(all.begin());
        return all;
    };
    namespace admin = perdure::detail::admin_message;
    auto const without_admin_kind = [](auto const& value) {
        auto all = admin::encode(value);
        all.erase(all.begin());
        return all;
    };
    switch (data[0] % 16) {
    case 0:
        check(
            in, [](auto b, error_code& ec) { return decode_message(shared_bytes::copy(b), ec); },
            [](message const& m) {
                bytes all;
                encode_message(m, all);
                return all;
            });
        check_received(in);
        break;
    case 1:
        check(in, decode_log_record, encode_log_record);
        break;
    case 2:
        check(in, decode_log_point, [](log_point const& p) { return encode(p); });
        break;
    case 3:
        check(in, decode_configuration, [](configuration const& c) { return encode(c); });
        break;
    case 4:
        check(
            in,
            [](auto b, error_code& ec) {
                perdure::detail::durable_image image;
                memory_source source(b);
                perdure::detail::translate_decode(
                    [&] { group_examples::codec(true).decode(source, image); }, ec);
                if (image.sliced || image.resume.empty())
                    ec = errc::malformed; // This state is saved as a whole.
                return image;
            },
            [](perdure::detail::durable_image const& image) {
                return group_examples::snapshot(image.resume, *image.loaded);
            });
        break;
    case 5:
        check(in, or_error(group::decode_ask), without_kind);
        check(in, or_error(group::decode_turn), without_kind);
        check(in,
              or_error([](auto b) { return perdure::detail::decode_fields<group::verdict>(b); }),
              [](auto const& v) { return perdure::detail::encode_fields(v); });
        break;
    case 6:
        check(in, or_error(group::decode_checked_part), without_kind);
        break;
    case 7:
        check(in, or_error(group::decode_change), without_kind);
        check(in, or_error(group::decode_results),
              [&](auto const& d) { return without_kind(group::kind::results, d); });
        check(in, or_error([](auto b) {
                  return perdure::detail::decode_fields<perdure::detail::hash_report>(b);
              }),
              [](auto const& r) { return perdure::detail::encode_fields(r); });
        break;
    case 8:
        check(in, or_error([](auto b) { return perdure::detail::decode_command_forms(b); }),
              [](perdure::detail::command_forms const& f) { return perdure::detail::encode(f); });
        check(in, or_error(decode_durable_record), encode_durable_record);
        check(in, or_error(perdure::detail::decode_group_settings),
              [](perdure::detail::group_settings const& s) { return encode(s); });
        check(in, or_error(perdure::detail::decode_announcement),
              [](perdure::detail::announcement const& a) { return encode(a); });
        break;
    case 9:
        check(in, or_error(group::decode_groups),
              [](group::group_list const& l) { return group::encode(l); });
        check(in, or_error(group::decode_process_response),
              [](group::process_response const& r) { return group::encode(r); });
        check_read_batch<detail::read_request>(in);
        check_read_batch<detail::read_response>(in);
        break;
    case 10:
        check(in, or_error(client::decode_welcome), without_client_kind);
        break;
    case 11:
    case 12:
        check(in, or_error([what = static_cast<client::kind>(data[0] % 16)](auto b) {
                  return client::decode_request(what, b);
              }),
              without_client_kind);
        break;
    case 13:
        check(in, or_error(client::decode_answer), without_client_kind);
        check(in, or_error(client::decode_probe), without_client_kind);
        check(in, or_error(client::decode_probe_response), without_client_kind);
        break;
    case 14:
        check(in, or_error(admin::decode_request), without_admin_kind);
        break;
    case 15:
        check(in, or_error(admin::decode_answer), without_admin_kind);
        check(in, or_error(admin::decode_backup_list),
              [](admin::backup_list const& l) { return admin::encode(l); });
        break;
    }
    return 0;
}
