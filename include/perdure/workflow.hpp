// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_HPP
#define PERDURE_WORKFLOW_HPP

// Everything of the part "workflow".
#include <perdure/workflow/options.hpp>
#include <perdure/workflow/replicated_workflows.hpp>
#include <perdure/workflow/result.hpp>
#include <perdure/workflow/step_info.hpp>
#include <perdure/workflow/steps.hpp>
#include <perdure/workflow/work_pool.hpp>
#include <perdure/workflow/work_pool_options.hpp>
#include <perdure/workflow/worker.hpp>
#include <perdure/workflow/workflow.hpp>
#include <perdure/workflow/workflows.hpp>

#endif
