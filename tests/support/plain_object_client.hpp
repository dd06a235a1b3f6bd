// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_PLAIN_OBJECT_CLIENT_HPP
#define PERDURE_TESTS_SUPPORT_PLAIN_OBJECT_CLIENT_HPP

#include <perdure/snapshot/detail/objects/http_object_client.hpp>

#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace test {

/// HTTP without TLS and signatures, so that a script can play the server.
struct plain_http {
    using verb = perdure::detail::http::verb;
    using answer_type = perdure::detail::http_answer;

    static constexpr std::string_view scheme = "http";
    static constexpr std::string_view port = "80"; // Not named in requests.
    // Whether a server that takes no connection or says nothing is asked again.
    static constexpr bool is_patient = false;

    static perdure::detail::blocking_http make_connection()
    {
        return perdure::detail::blocking_http();
    }
    static std::string escaped(std::string const& path, std::string const& key)
    {
        return perdure::detail::escaped_path(path, "?+") + perdure::detail::escaped_path(key);
    }
    // Gets ready for the next request. What stands in its way; empty: nothing.
    static std::string prepare() { return {}; }
    // What an answer means, as a status.
    static unsigned status_of(verb /* method */, answer_type const& answer)
    {
        return answer.result_int();
    }
    // Whether the same request may do after an answer of that status.
    static bool is_try_again(verb /* method */, answer_type const& /* answer */, unsigned status)
    {
        return perdure::detail::is_try_again(status);
    }
    // What the answer alone does not say to a person.
    static std::string advice(verb /* method */, answer_type const& /* answer */) { return {}; }
    // Adds headers that depend on the others, or on the time.
    void complete(std::string_view /* method */, std::string_view /* target */,
                  std::span<std::byte const> /* body */,
                  perdure::detail::http::fields& /* headers */) const
    {
    }
};

/// The base of s3_client, for servers that take requests as they are.
class plain_object_client : public perdure::detail::basic_http_object_client<plain_http> {
public:
    explicit plain_object_client(perdure::detail::http_object_options options)
        : basic_http_object_client(std::move(options))
    {
    }

private:
    // See object_storage::renewer().
    friend basic_http_object_client<plain_http> sibling_of(plain_object_client& c,
                                                           std::type_identity<plain_object_client>)
    {
        return c.sibling();
    }
};

} // namespace test

#endif
