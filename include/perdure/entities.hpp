// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ENTITIES_HPP
#define PERDURE_ENTITIES_HPP

// Everything of the part "entities".

#include <perdure/entities/context.hpp>
#include <perdure/entities/dead_letter.hpp>
#include <perdure/entities/entities.hpp>
#include <perdure/entities/entity_ref.hpp>
#include <perdure/entities/event.hpp>
#include <perdure/entities/options.hpp>

#endif
