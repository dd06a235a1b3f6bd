#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# The life of a sharded service, on hosts in closed network namespaces. --help describes the arguments.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source tests/system/network/hosts.sh
source scripts/versitygw.sh
export VERSITYGW=$versitygw
run_on_hosts tests/system/network/cluster.py "$@"
