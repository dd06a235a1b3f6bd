// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RELEASED_DATA_ENCRYPTION_HPP
#define PERDURE_TESTS_RELEASED_DATA_ENCRYPTION_HPP

#include "data.hpp"
#include <perdure/wal/aes_gcm.hpp>
#include <perdure/wal/packing.hpp>

#include <filesystem>
#include <memory>
#include <string>

inline perdure::log_packing encrypted_packing()
{
    perdure::log_packing packing;
    packing.encryption =
        std::make_shared<perdure::aes_gcm_encryption>(1, perdure::aes_gcm_encryption::key{});
    return packing;
}

/// @throws std::runtime_error if a file below `directory` has the text.
inline void expect_hidden(std::string const& directory, std::string const& text)
{
    for (auto const& file : std::filesystem::recursive_directory_iterator(directory))
        expect(!file.is_regular_file() ||
                   read_text(file.path().string()).find(text) == std::string::npos,
               file.path().string() + " is not encrypted");
}

#endif
