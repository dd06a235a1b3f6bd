#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Builds the nodes of perdure and hashicorp/memberlist, and runs compare.py with this script's arguments.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh
source scripts/toolchains.sh
build=$PWD/build/benchmarks

{
    refresh_package_lists
    need_build_tools
    need_python
    need /etc/ssl/certs/ca-certificates.crt ca-certificates
    install_needed
    need_go
    cmake -S . -B "$build" -G Ninja -DCMAKE_BUILD_TYPE=Release -DPERDURE_BUILD_BENCHMARKS=ON >/dev/null
    cmake --build "$build" --target perdure_node
    CGO_ENABLED=0 go build -C benchmarks/membership/memberlist -buildvcs=false -o "$build/benchmarks/memberlist_node"
} >&2 # The output has only the table.
exec python3 -B benchmarks/membership/compare.py "$build/benchmarks" "$@"
