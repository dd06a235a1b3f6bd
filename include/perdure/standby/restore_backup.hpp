// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_RESTORE_BACKUP_HPP
#define PERDURE_STANDBY_RESTORE_BACKUP_HPP

#include <perdure/backup/restore_backup.hpp>
#include <perdure/standby/epochs.hpp> // Released programs get it from here.

#endif
