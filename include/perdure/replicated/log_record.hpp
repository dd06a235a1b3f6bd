// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_LOG_RECORD_HPP
#define PERDURE_REPLICATED_LOG_RECORD_HPP

#include <perdure/replicated/consensus/log_record.hpp>

#endif
