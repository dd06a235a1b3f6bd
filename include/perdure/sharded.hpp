// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_HPP
#define PERDURE_SHARDED_HPP

// Everything of the part "sharded".

#include <perdure/sharded/backup.hpp>
#include <perdure/sharded/key.hpp>
#include <perdure/sharded/node.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/sharded/shard.hpp>
#include <perdure/sharded/sharded.hpp>
#include <perdure/sharded/status.hpp>

#endif
