// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_FROM_S3_HPP
#define PERDURE_TOOLS_INSPECT_FROM_S3_HPP

#include "arguments.hpp"
#include "output.hpp"
#include <perdure/error.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace inspect {

/** Makes a directory of what perdure::basic_backup has sent to the first path, which is s3://bucket/prefix, and prints what it was.
 *
 *  A slash at the end of the prefix may be left out if there is no other backup that is called so.
 *
 *  @param last    no record after this one
 *  @param losses  gets a message for each damaged object that was left out, and for a lost end
 *  @throws bad_usage if the URL does not say which backup; std::invalid_argument if the variables do not say which server
 */
perdure::error_code restore_from_s3(arguments const& a, std::uint64_t last, output& out,
                                    std::vector<std::string>& losses);

} // namespace inspect

#endif
