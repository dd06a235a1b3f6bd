// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_HPP
#define PERDURE_REPLICATED_HPP

// Everything of the part "replicated".
#include <perdure/replicated/clients/client.hpp>
#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/consensus/configuration.hpp>
#include <perdure/replicated/consensus/decision.hpp>
#include <perdure/replicated/consensus/entry.hpp>
#include <perdure/replicated/consensus/log.hpp>
#include <perdure/replicated/consensus/message.hpp>
#include <perdure/replicated/consensus/message_codec.hpp>
#include <perdure/replicated/consensus/on_disk.hpp>
#include <perdure/replicated/consensus/quorum.hpp>
#include <perdure/replicated/consensus/replica.hpp>
#include <perdure/replicated/consensus/replica_effects.hpp>
#include <perdure/replicated/consensus/replica_options.hpp>
#include <perdure/replicated/coordination/coordination.hpp>
#include <perdure/replicated/coordination/coordination_lease.hpp>
#include <perdure/replicated/coordination/coordination_state.hpp>
#include <perdure/replicated/group/memory_budget.hpp>
#include <perdure/replicated/group/options.hpp>
#include <perdure/replicated/group/replicated.hpp>
#include <perdure/replicated/group/report.hpp>
#include <perdure/replicated/group/shared_log.hpp>
#include <perdure/replicated/group/status.hpp>
#include <perdure/replicated/link/peer_link.hpp>
#include <perdure/replicated/link/shared_connections.hpp>

#endif
