// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_OBJECTS_CREDENTIAL_PROCESS_HPP
#define PERDURE_SNAPSHOT_DETAIL_OBJECTS_CREDENTIAL_PROCESS_HPP

#include <perdure/snapshot/detail/objects/command_output.hpp>

#include <algorithm>
#include <atomic>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <cstdlib>
#include <exception>
#include <fstream>
#include <map>
#include <mutex>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail {

/// The texts, numbers and words directly in a JSON object. Boost.JSON would make every program that
/// uses S3 link another library. Errors never quote the input, because it is secret.
inline std::map<std::string, std::string> json_members(std::string_view json)
{
    std::map<std::string, std::string> members;
    std::string name, token;
    int depth = 0;
    bool is_quoted = false;
    if (json.starts_with("\xef\xbb\xbf"))
        json.remove_prefix(3);
    for (auto i = json.find_first_not_of(" \t\r\n");
         i < json.size() && (depth != 0 || json[i] == '{'); ++i) {
        char const c = json[i];
        if (c == '"') {
            is_quoted = !is_quoted;
        } else if (is_quoted && c == '\\' && i + 1 != json.size()) {
            // Keys are printable ASCII, so other characters become a blank, which no key may have.
            unsigned code = std::string_view("\"\\/").find(json[++i]) == json.npos
                                ? ' '
                                : static_cast<unsigned char>(json[i]);
            if (json[i] == 'u' && i + 4 < json.size()) {
                std::from_chars(json.data() + i + 1, json.data() + i + 5, code, 16);
                i += 4;
            }
            token += code > ' ' && code < 127 ? static_cast<char>(code) : ' ';
        } else if (is_quoted || std::string_view("{}[]:, \t\r\n").find(c) == json.npos) {
            token += c;
        } else if (c == '{' || c == '[') {
            ++depth;
        } else if (depth > 1) {
            depth -= c == '}' || c == ']' ? 1 : 0;
            token.clear();
        } else if (c == ':') {
            name = std::exchange(token, {});
        } else if (c == ',' || c == '}') {
            members[std::exchange(name, {})] = token == "null" ? std::string() : token;
            token.clear();
            if (c == '}')
                return members;
        }
    }
    throw std::runtime_error("it prints no JSON object");
}

/// Reads a time of RFC 3339. One without a zone is in UTC.
inline std::chrono::sys_seconds expiration_time(std::string_view text)
{
    using std::chrono::hours, std::chrono::minutes, std::chrono::seconds;
    bool ok = true;
    auto const number = [&](std::size_t digits, unsigned most, std::string_view separators) {
        unsigned n = 0;
        ok = ok && text.size() >= digits &&
             std::from_chars(text.data(), text.data() + digits, n).ptr == text.data() + digits &&
             n <= most;
        text.remove_prefix(ok ? digits : text.size());
        if (!text.empty() && separators.find(text.front()) != separators.npos)
            text.remove_prefix(1);
        return n;
    };
    std::chrono::year_month_day const date{
        std::chrono::year(static_cast<int>(number(4, 9999, "-"))),
        std::chrono::month(number(2, 12, "-")), std::chrono::day(number(2, 31, "Tt "))};
    seconds time = hours(number(2, 23, ":"));
    time += minutes(number(2, 59, ":"));
    time += seconds(number(2, 60, ""));
    text.remove_prefix((std::min)(text.find_first_not_of(".0123456789"), text.size()));
    if (text.starts_with('+') || text.starts_with('-')) {
        int const sign = text.front() == '+' ? 1 : -1;
        text.remove_prefix(1);
        time -= sign * hours(number(2, 23, ":"));
        time -= sign * minutes(number(2, 59, ""));
    }
    if (!ok || !date.ok() || !(text.empty() || text == "Z" || text == "z"))
        throw std::runtime_error("its Expiration must be a time such as 2026-12-22T15:04:05Z");
    return std::chrono::sys_days(date) + time;
}

/// Keys from a command, as AWS's setting `credential_process` defines it. Any thread may use it.
class credential_process {
public:
    struct keys {
        std::string access_key{}, secret_key{}, session_token{};
        std::chrono::sys_seconds expires{};
    };

    credential_process(std::string command, std::chrono::seconds timeout)
        : command_(std::move(command)), timeout_(timeout)
    {
    }

    /// A new client expects new keys, because the old ones may be revoked. It gets them within a
    /// minute. This does not block.
    void on_new_client() noexcept { has_new_client_ = true; }

    /// Renews the keys in their last five minutes. The old ones serve while that fails.
    /// @throws std::runtime_error if there are no valid keys.
    keys at(std::chrono::sys_seconds now)
    {
        std::scoped_lock const lock(mutex_);
        if (has_new_client_.exchange(false))
            renew_at_ = (std::min<std::chrono::sys_seconds>)(renew_at_,
                                                             asked_at_ + std::chrono::minutes(1));
        if (now < renew_at_ && now < keys_.expires)
            return keys_;
        asked_at_ = now;
        try {
            keys_ = fetch(now);
        } catch (std::exception const& e) {
            if (now >= keys_.expires)
                throw std::runtime_error(std::string("credential_process: ") + e.what());
        }
        renew_at_ = (std::max<std::chrono::sys_seconds>)(keys_.expires - std::chrono::minutes(5),
                                                         now + std::chrono::minutes(1));
        return keys_;
    }

private:
    keys fetch(std::chrono::sys_seconds now) const
    {
        auto m = json_members(command_output(command_, timeout_));
        keys k{m["AccessKeyId"], m["SecretAccessKey"], m["SessionToken"],
               (std::chrono::sys_seconds::max)()};
        if (m["Version"] != "1" || k.access_key.empty() || k.secret_key.empty())
            throw std::runtime_error("it must print Version 1, AccessKeyId and SecretAccessKey");
        if (auto const& text = m["Expiration"]; !text.empty())
            k.expires = expiration_time(text);
        if (k.expires <= now)
            throw std::runtime_error("its keys have expired");
        return k;
    }

    std::string command_;
    std::chrono::seconds timeout_;
    std::mutex mutex_;
    keys keys_;
    std::chrono::sys_seconds asked_at_{}, renew_at_{};
    std::atomic<bool> has_new_client_ = false;
};

/// The `credential_process` of the current profile in AWS's file `config`. Empty if there is none.
inline std::string configured_credential_process()
{
    auto const variable = [](char const* name, std::string const& otherwise) {
        auto const* const value = std::getenv(name);
        return value != nullptr && *value != '\0' ? std::string(value) : otherwise;
    };
    auto const trimmed = [](std::string text) {
        text.erase(text.find_last_not_of(" \t\r") + 1);
        return text.erase(0, text.find_first_not_of(" \t\xef\xbb\xbf"));
    };
    auto const profile = variable("AWS_PROFILE", "default");
    std::ifstream in(variable("AWS_CONFIG_FILE",
                              variable("HOME", variable("USERPROFILE", "")) + "/.aws/config"));
    std::string command;
    bool is_current = false;
    for (std::string line; std::getline(in, line);) {
        line = trimmed(line);
        if (line.starts_with('[')) {
            auto const section = trimmed(line.substr(1, line.find(']') - 1));
            auto const name = section.starts_with("profile ") ? trimmed(section.substr(8)) : "";
            is_current = name == profile || name == '"' + profile + '"' ||
                         (section == "default" && profile == section);
        } else if (auto const sign = line.find('=');
                   is_current && sign != line.npos &&
                   trimmed(line.substr(0, sign)) == "credential_process") {
            command = trimmed(line.substr(sign + 1));
        }
    }
    return command;
}

} // namespace perdure::detail

#endif
