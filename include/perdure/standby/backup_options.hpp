// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_BACKUP_OPTIONS_HPP
#define PERDURE_STANDBY_BACKUP_OPTIONS_HPP

#include <perdure/backup/backup_options.hpp>

#endif
