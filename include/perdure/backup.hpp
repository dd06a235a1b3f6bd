// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_HPP
#define PERDURE_BACKUP_HPP

// Continuous backups of a durable state or a group, and restores to a point in time.

#include <perdure/backup/backup.hpp>
#include <perdure/backup/backup_options.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/backup/restore_options.hpp>

#endif
