// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_METRICS_HPP
#define PERDURE_METRICS_HPP

// write_metrics for all parts. Except for the detector, it only declares their classes: include the parts that you use as well.
#include <perdure/availability/metrics.hpp>
#include <perdure/backup/metrics.hpp>
#include <perdure/detector/metrics.hpp>
#include <perdure/durable/metrics.hpp>
#include <perdure/replicated/metrics.hpp>
#include <perdure/retry/metrics.hpp>
#include <perdure/sharded/metrics.hpp>
#include <perdure/standby/metrics.hpp>
#include <perdure/transaction/metrics.hpp>
#include <perdure/wal/metrics.hpp>
#include <perdure/workflow/metrics.hpp>
#include <perdure/world/metrics.hpp>

#endif
