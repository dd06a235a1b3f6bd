// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "settings.hpp"

#include <perdure/replicated/tls.hpp>
#include <perdure/secret.hpp>
#include <perdure/snapshot/s3.hpp>

#include <charconv>
#include <cstdint>
#include <cstdlib>
#include <limits>
#include <memory>
#include <span>
#include <stdexcept>
#include <string>
#include <system_error>

namespace {

/// Empty if the variable is not set. The service then runs, but logs the `risk`.
std::string setting(std::string const& name, char const* risk = nullptr)
{
    auto const* const found = std::getenv(name.c_str());
    std::string value = found ? found : "";
    if (value.empty() && risk)
        log_event("warning: " + name + " is not set, so " + risk);
    return value;
}

template <class Number>
Number positive(std::string const& what, std::string const& text)
{
    Number n = 0;
    auto const [end, error] = std::from_chars(text.data(), text.data() + text.size(), n);
    if (error != std::errc() || end != text.data() + text.size() || n == 0)
        throw std::invalid_argument(what + " is '" + text + "'; it must be a number from 1 to " +
                                    std::to_string(std::numeric_limits<Number>::max()));
    return n;
}

} // namespace

std::shared_ptr<perdure::stream_security const> service_secret()
{
    auto const file = setting("ORDERS_SECRET");
    return file.empty() ? nullptr : perdure::secret(file);
}

perdure::replicated_options group_options(std::string const& self, std::string const& directory,
                                          std::span<std::string const> members)
{
    perdure::replicated_options o{.directory = directory,
                                  .self = positive<perdure::member_id>("ID", self)};
    for (auto const& member : members) {
        auto const sign = member.find('=');
        if (sign == std::string::npos)
            throw std::invalid_argument("a member is '" + member + "'; write ID=ADDRESS");
        o.members.push_back({positive<perdure::member_id>("a member's ID", member.substr(0, sign)),
                             member.substr(sign + 1)});
    }

    o.group = setting("ORDERS_GROUP", "members of other groups can connect");
    if (auto const id = setting("ORDERS_JOINS", "empty disks can found a new group"); !id.empty())
        o.joins = positive<std::uint64_t>("ORDERS_JOINS", id);
    o.network.security = service_secret();
    if (auto const files = setting("ORDERS_TLS"); !files.empty())
        o.network.security = perdure::tls({.certificate = files + "/node.pem",
                                           .key = files + "/node.key",
                                           .authorities = files + "/members.pem"});
    o.remote_admin = o.remote_backup = true; // For perdure-ctl.

    o.storage.on_health = log_event;
    o.storage.on_event = log_event;
    o.storage.log.on_event = log_event;
    o.network.on_event = log_event;
    return o;
}

std::unique_ptr<perdure::backup> make_backup(boost::asio::io_context& io,
                                             replicated_shop const& group)
{
    auto url = setting("ORDERS_BACKUP", "there is no backup");
    if (url.empty())
        return nullptr;
    std::string const scheme = "s3://";
    if (!url.starts_with(scheme) || url == scheme || url[scheme.size()] == '/')
        throw std::invalid_argument("ORDERS_BACKUP is '" + url + "'; write s3://BUCKET/PREFIX");
    if (!url.ends_with('/'))
        url += '/';
    auto const slash = url.find('/', scheme.size());
    auto s3 = perdure::s3_options_from_environment();
    s3.bucket = url.substr(scheme.size(), slash - scheme.size());

    perdure::backup_options options;
    if (auto const history = setting("ORDERS_HISTORY"); !history.empty())
        options.history = positive<std::uint32_t>("ORDERS_HISTORY", history);

    auto const connect = [s3, prefix = url.substr(slash + 1)] {
        return perdure::object_backend(perdure::s3_client(s3),
                                       {.prefix = prefix, .take_over = true});
    };
    connect(); // It does no I/O. Wrong options must fail now, not when this member first leads.
    return std::make_unique<perdure::backup>(io, group, connect, options);
}
