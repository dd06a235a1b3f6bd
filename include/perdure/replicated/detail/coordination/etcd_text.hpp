// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_COORDINATION_ETCD_TEXT_HPP
#define PERDURE_REPLICATED_DETAIL_COORDINATION_ETCD_TEXT_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/coordination_state.hpp>

#include <boost/archive/iterators/base64_from_binary.hpp>
#include <boost/archive/iterators/binary_from_base64.hpp>
#include <boost/archive/iterators/dataflow_exception.hpp>
#include <boost/archive/iterators/transform_width.hpp>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>
#include <boost/system/errc.hpp>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

// The messages of etcd's JSON gateway, and its encoding of bytes and numbers:
// https://etcd.io/docs/v3.5/dev-guide/api_grpc_gateway/

namespace perdure::detail {

namespace json = boost::json;

inline std::string to_base64(std::string_view bytes)
{
    namespace i = boost::archive::iterators;
    using text = i::base64_from_binary<i::transform_width<std::string_view::const_iterator, 6, 8>>;
    std::string result(text(bytes.begin()), text(bytes.end()));
    return result.append((3 - bytes.size() % 3) % 3, '=');
}

/// Empty if the text is not valid base64.
inline std::string from_base64(std::string_view text)
{
    namespace i = boost::archive::iterators;
    using bytes = i::transform_width<i::binary_from_base64<std::string_view::const_iterator>, 8, 6>;
    while (text.ends_with('='))
        text.remove_suffix(1);
    std::string result;
    try {
        bytes at(text.begin());
        for (auto left = text.size() * 6 / 8; left != 0; --left)
            result += *at++;
    } catch (i::dataflow_exception const&) {
        return {};
    }
    return result;
}

// -- fields that may be missing, because the gateway omits values that are 0, false or empty

inline json::object const& object_in(json::object const& from, std::string_view name)
{
    static json::object const none;
    auto const* const found = from.if_contains(name);
    return found && found->is_object() ? found->get_object() : none;
}
inline json::array const& array_in(json::object const& from, std::string_view name)
{
    static json::array const none;
    auto const* const found = from.if_contains(name);
    return found && found->is_array() ? found->get_array() : none;
}
inline std::string_view text_in(json::object const& from, std::string_view name)
{
    auto const* const found = from.if_contains(name);
    return found && found->is_string() ? std::string_view(found->get_string()) : std::string_view();
}
/// The gateway sends 64-bit integers as strings, and smaller ones as numbers.
inline std::uint64_t number_in(json::object const& from, std::string_view name)
{
    auto const* const found = from.if_contains(name);
    if (found && found->is_int64())
        return static_cast<std::uint64_t>(found->get_int64());
    auto const text = text_in(from, name);
    std::uint64_t n = 0;
    std::from_chars(text.data(), text.data() + text.size(), n);
    return n;
}
inline json::object const& first_in(json::array const& all)
{
    static json::object const none;
    return !all.empty() && all[0].is_object() ? all[0].get_object() : none;
}

/// Converts etcd's "KeyValue".
inline coordinated_value value_of(json::object const& kv)
{
    return {from_base64(text_in(kv, "key")), from_base64(text_in(kv, "value")),
            number_in(kv, "mod_revision"), number_in(kv, "lease")};
}

/// The fields of a range request for all keys that begin with a prefix.
inline json::object keys_under(std::string_view prefix)
{
    std::string end(prefix);
    while (!end.empty() && end.back() == '\xff')
        end.pop_back();
    if (!end.empty())
        ++end.back();
    std::string const zero(1, '\0'); // As range_end, it means "no upper bound".
    return {{"key", to_base64(prefix.empty() ? zero : prefix)},
            {"range_end", to_base64(end.empty() ? zero : end)}};
}

/// The key of a lease in a lock's queue, as etcd's own clients name it.
inline std::string etcd_queue_key(std::string const& queue, std::uint64_t lease)
{
    char digits[16];
    auto* const end = std::to_chars(digits, digits + sizeof digits, lease, 16).ptr;
    return queue + '/' + std::string(digits, end);
}

/// The requests that let a write take effect at most once. etcd_engine explains them.
namespace etcd_marks {

/// Every write also stores a unique mark (a request id) under this key.
inline constexpr std::string_view key = "perdure/last-change";

inline json::object range()
{
    return {{"key", to_base64(key)}};
}
inline json::object operation(char const* name)
{
    return {{name, range()}};
}
inline json::object has_generation(std::uint64_t generation)
{
    return {{"key", to_base64(key)},
            {"target", "CREATE"},
            {"create_revision", std::to_string(generation)}};
}
inline std::uint64_t generation_in(json::object const& range)
{
    return number_in(first_in(array_in(range, "kvs")), "create_revision");
}

inline json::object write_request(coordination_command const& c, std::uint64_t lease,
                                  std::string const& mark, std::uint64_t generation)
{
    bool const erase = c.what == coordination_command::kind::erase;
    auto const changed = to_base64(c.key);
    json::array conditions;
    conditions.push_back(has_generation(generation));
    if (c.seen != coordination_command::any)
        conditions.push_back(json::object{
            {"key", changed}, {"target", "MOD"}, {"mod_revision", std::to_string(c.seen)}});
    json::object change{{"key", changed}};
    if (erase) // So a mark always means that something was erased.
        conditions.push_back(json::object{
            {"key", changed}, {"target", "MOD"}, {"result", "GREATER"}, {"mod_revision", "0"}});
    else
        change["value"] = to_base64(c.value);
    if (lease != 0)
        change["lease"] = std::to_string(lease);
    json::object const make_change{
        {erase ? "request_delete_range" : "request_put", std::move(change)}};
    auto put_mark = operation("request_put");
    put_mark["request_put"].get_object()["value"] = mark;
    return {{"compare", std::move(conditions)},
            {"success", json::array{make_change, put_mark}},
            {"failure", json::array{operation("request_range")}}};
}

} // namespace etcd_marks

// -- errors

/// Whether a refusal concerns a recognised user, so that another token would not help.
inline bool lacks_rights(json::object const& body)
{
    return number_in(body, "code") == 7;
}

/// Whether a sign-in failed only because etcd does not ask for one.
inline bool is_authentication_off(json::object const& body)
{
    return text_in(body, "message").ends_with("authentication is not enabled");
}

/// Whether a status may follow a request that was interrupted, and so may have taken effect. For a
/// cancelled request, older gateways send 408, and newer ones 499.
inline bool may_be_interrupted(unsigned status)
{
    return status >= 500 || status == 408 || status == 499;
}

/// The error code for a status other than 200. With condition::transient, another try or another
/// member may succeed.
inline error_code error_of_etcd(unsigned status, json::object const& body)
{
    namespace errors = boost::system::errc;
    auto const& inner = object_in(body, "error"); // Streaming endpoints nest their errors.
    auto const& error = inner.empty() ? body : inner;
    auto const code = (std::max)(number_in(error, "code"), number_in(error, "grpc_code"));
    auto const text = text_in(error, "message");
    auto const mentions = [&](std::string_view what) { return text.find(what) != text.npos; };
    if (mentions("lease not found"))
        return errc::lease_expired;
    if (mentions("too large") || status == 413)
        return errc::too_large;
    if (mentions("space exceeded"))
        return errc::no_space;
    // The gateway refuses a client certificate with a common name, because etcd takes that for the
    // user's name.
    if (mentions("auth: ") || mentions("auth token") || mentions("auth store") ||
        mentions("authentication failed") || mentions("user name") || mentions("permission") ||
        mentions("CommonName"))
        return make_error_code(errors::permission_denied);
    switch (code) { // A gRPC status code.
    case 3:
        return make_error_code(errors::invalid_argument);
    case 7:
    case 16:
        return make_error_code(errors::permission_denied);
    case 8: // Other exhausted resources mean the message size limit, in several wordings.
        return mentions("too many requests") ? errc::unavailable : errc::too_large;
    case 9: // This member cannot do it now, for example as a learner.
        return errc::unavailable;
    case 11: // The revision was compacted.
        return errc::position_out_of_range;
    default:
        if (status == 401 || status == 403) // From a proxy.
            return make_error_code(errors::permission_denied);
        return may_be_interrupted(status) || status == 429
                   ? make_error_code(errc::unavailable)
                   : make_error_code(errors::protocol_error);
    }
}

} // namespace perdure::detail

#endif
