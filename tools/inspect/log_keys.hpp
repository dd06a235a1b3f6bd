// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_LOG_KEYS_HPP
#define PERDURE_TOOLS_INSPECT_LOG_KEYS_HPP

#include "../common/plain_text.hpp"
#include <perdure/bytes/codec.hpp>
#include <perdure/wal/aes_gcm.hpp>

#include <boost/algorithm/hex.hpp>

#include <algorithm>
#include <cstdint>
#include <fstream>
#include <memory>
#include <sstream>
#include <string>

namespace inspect {

/// A file has the 32 bytes, or 64 hexadecimal digits.
perdure::aes_gcm_encryption::key read_key(std::string const& path, auto require)
{
    std::ifstream in(path, std::ios::binary);
    std::string text(130, '\0');
    in.read(text.data(), static_cast<std::streamsize>(text.size()));
    text.resize(static_cast<std::size_t>(in.gcount()));
    perdure::aes_gcm_encryption::key key{};
    if (text.size() == key.size()) {
        std::ranges::copy(perdure::as_bytes(text), key.begin());
        return key;
    }
    text.erase(text.find_last_not_of(" \r\n") + 1);
    require(text.size() == 2 * key.size() &&
                text.find_first_not_of("0123456789abcdefABCDEF") == std::string::npos,
            path + " must be a readable file with a key of 32 bytes or 64 hexadecimal digits");
    boost::algorithm::unhex(text, reinterpret_cast<unsigned char*>(key.data()));
    return key;
}

/// Reads the value of --log-keys. Null if it is empty. `require(holds, message)` throws for wrong usage.
std::shared_ptr<perdure::aes_gcm_encryption> read_log_keys(std::string const& value, auto require)
{
    std::shared_ptr<perdure::aes_gcm_encryption> keys;
    std::istringstream list(value);
    for (std::string item; std::getline(list, item, ',');) {
        auto const sign = item.find('=');
        auto const id = tool::detail::number_in<std::uint32_t>(item.substr(0, sign));
        require(sign != std::string::npos && id,
                "--log-keys has '" + item + "', but takes ID=FILE");
        if (auto const key = read_key(item.substr(sign + 1), require); keys)
            keys->add(*id, key);
        else
            keys = std::make_shared<perdure::aes_gcm_encryption>(*id, key);
    }
    return keys;
}

} // namespace inspect

#endif
