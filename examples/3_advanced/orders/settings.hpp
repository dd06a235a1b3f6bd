// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef ORDERS_SETTINGS_HPP
#define ORDERS_SETTINGS_HPP

// The settings that a service needs in production: a name, an identity, a secret, a backup and a
// log of events. docs/operations.md lists the environment variables.

#include "shop.hpp"
#include <perdure/backup.hpp>
#include <perdure/replicated.hpp>

#include <boost/asio/io_context.hpp>

#include <iostream>
#include <memory>
#include <span>
#include <string>

/// Writes one line of the log. systemd and Kubernetes add the time.
inline constexpr auto log_event = [](auto const& event) { std::cout << event << std::endl; };

/// Null without ORDERS_SECRET. perdure then refuses to listen beyond loopback.
std::shared_ptr<perdure::stream_security const> service_secret();

/// Each of `members` is "ID=ADDRESS". Throws if a setting is wrong, and warns of missing ones.
perdure::replicated_options group_options(std::string const& self, std::string const& directory,
                                          std::span<std::string const> members);

/// The continuous backup of the whole group, not yet open. Null without ORDERS_BACKUP.
std::unique_ptr<perdure::backup> make_backup(boost::asio::io_context& io,
                                             replicated_shop const& group);

#endif
