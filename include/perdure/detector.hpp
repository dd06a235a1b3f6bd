// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_HPP
#define PERDURE_DETECTOR_HPP

// Everything of the part "detector".
#include <perdure/detector/authentication.hpp>
#include <perdure/detector/bertier.hpp>
#include <perdure/detector/check.hpp>
#include <perdure/detector/check_result.hpp>
#include <perdure/detector/chen.hpp>
#include <perdure/detector/configure.hpp>
#include <perdure/detector/description.hpp>
#include <perdure/detector/detector.hpp>
#include <perdure/detector/estimator.hpp>
#include <perdure/detector/event.hpp>
#include <perdure/detector/exponential.hpp>
#include <perdure/detector/fixed_timeout.hpp>
#include <perdure/detector/follow_event.hpp>
#include <perdure/detector/heartbeat.hpp>
#include <perdure/detector/heartbeat_sender.hpp>
#include <perdure/detector/heartbeat_trace.hpp>
#include <perdure/detector/heartbeats.hpp>
#include <perdure/detector/metrics.hpp>
#include <perdure/detector/monitor.hpp>
#include <perdure/detector/phi_accrual.hpp>
#include <perdure/detector/prober.hpp>
#include <perdure/detector/quality.hpp>
#include <perdure/detector/quality_svg.hpp>
#include <perdure/detector/replay.hpp>
#include <perdure/detector/two_window.hpp>
#include <perdure/detector/watchdog.hpp>
#include <perdure/detector/work_monitor.hpp>

#endif
