// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_HPP
#define PERDURE_RETRY_HPP

// Everything of the part "retry".
#include <perdure/retry/attempt.hpp>
#include <perdure/retry/backoff.hpp>
#include <perdure/retry/circuit_breaker.hpp>
#include <perdure/retry/event.hpp>
#include <perdure/retry/options.hpp>
#include <perdure/retry/retry.hpp>
#include <perdure/retry/retry_budget.hpp>
#include <perdure/retry/verdict.hpp>

#endif
