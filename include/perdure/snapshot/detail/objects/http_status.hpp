// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_OBJECTS_HTTP_STATUS_HPP
#define PERDURE_SNAPSHOT_DETAIL_OBJECTS_HTTP_STATUS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/http_connection.hpp>

#include <boost/beast/http/status.hpp>
#include <boost/config.hpp>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>

// Maps HTTP status codes to errors.

namespace perdure::detail {

// Whether the status asks for a retry, or comes from a proxy that could not reach the server.
inline bool is_try_again(unsigned status) noexcept
{
    return status == 408 || status == 409 || status == 429 || status == 500 ||
           (status >= 502 && status <= 504);
}

// Answers that no other error describes; the value is the status.
class http_status_category final : public boost::system::error_category {
public:
    char const* name() const noexcept override { return "perdure.http"; }
    std::string message(int status) const override
    {
        return "the object store answered " + std::to_string(status) + ' ' +
               std::string(http::obsolete_reason(static_cast<http::status>(status)));
    }
    boost::system::error_condition default_error_condition(int) const noexcept override
    {
        return make_error_condition(boost::system::errc::io_error);
    }
    bool equivalent(int status, boost::system::error_condition const& c) const noexcept override
    {
        return c == default_error_condition(status) ||
               (c == make_error_condition(condition::transient) &&
                is_try_again(static_cast<unsigned>(status)));
    }
};

BOOST_SYMBOL_VISIBLE inline error_code error_of_status(unsigned status)
{
    static http_status_category const others;
    switch (status) {
    case 401:
    case 403:
        return make_error_code(boost::system::errc::permission_denied);
    case 404:
    case 410:
        return make_error_code(boost::system::errc::no_such_file_or_directory);
    case 429:
    case 503:
        return errc::overloaded;
    case 507:
        return errc::no_space;
    default:
        return {static_cast<int>(status), others};
    }
}

// Describes an unexpected answer: its status, the target of a redirect, and the start of the body,
// which names the cause.
inline std::string text_of(http_answer const& answer)
{
    auto text = std::to_string(answer.result_int()) + ' ' + std::string(answer.reason());
    if (auto const to = std::string(answer[http::field::location]); !to.empty())
        text += ", to '" + to + "', which is not followed";
    if (!answer.body().empty())
        text += ": " + std::string(body_of(answer).substr(0, 300));
    std::replace_if(
        text.begin(), text.end(), [](char c) { return c >= 0 && c < ' '; }, ' ');
    return text;
}

// The error for `status`, with the server's own status, and with S3's code and message.
inline error_code error_of_answer(unsigned status, http_answer const& answer)
{
    std::string_view const body = body_of(answer);
    auto const element = [body](std::string_view tag) {
        auto const at = body.find(tag);
        auto const rest = at == body.npos ? std::string_view() : body.substr(at + tag.size(), 200);
        std::string text(rest.substr(0, rest.find('<')));
        std::replace_if(
            text.begin(), text.end(), [](unsigned char c) { return c < ' '; }, ' ');
        return text.empty() ? text : ", " + text;
    };
    auto const brief =
        "the server answered " + std::to_string(answer.result_int()) + element("<Code>");
    // Messages may name keys or times, and explained() has room for only so many texts.
    static std::atomic<std::uint32_t> seen[128];
    auto const whole = brief + element("<Message>");
    auto const hash = crc32c(as_bytes(whole)) | 1U;
    for (auto& slot : seen)
        if (std::uint32_t held = 0; slot.compare_exchange_strong(held, hash) || held == hash)
            return explained(error_of_status(status), whole);
    return explained(error_of_status(status), brief);
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
