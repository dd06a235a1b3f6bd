#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Groups of perdure and etcd on slow links. --help describes the arguments.
set -euo pipefail
cd "$(dirname "$0")/../.."
source tests/system/network/hosts.sh
need etcd etcd-server
run_on_hosts benchmarks/slow_links/compare.py "$@"
