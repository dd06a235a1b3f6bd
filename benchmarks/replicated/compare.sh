#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Builds the members of perdure, dragonboat, hashicorp/raft and the floor, and runs compare.py with this script's arguments.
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
    say "building the members"
    cmake -S . -B "$build" -G Ninja -DCMAKE_BUILD_TYPE=Release -DPERDURE_BUILD_BENCHMARKS=ON >/dev/null
    cmake --build "$build" --target perdure_member sharded_member floor_member
    for peer in dragonboat hashicorp; do
        CGO_ENABLED=0 go build -C benchmarks/replicated/peers -buildvcs=false -o "$build/benchmarks/${peer}_member" "./$peer"
    done
} >&2 # The output has only the tables.
exec python3 -B benchmarks/replicated/compare.py "$@"
