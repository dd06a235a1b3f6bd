#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh

if [[ ${1:-} == --help || ${1:-} == -h ]]; then
    cat <<'USAGE'
The tables of benchmarks/RESULTS.md:

  examples/tools/choosing_avoidance.sh [NODES [ZONES [FAILED]]]       ways to place data
  examples/tools/choosing_avoidance.sh --copies [ROUND_TRIP [SYNC]]   ways to keep one state on several machines; both in us
USAGE
    exit 0
fi
program=choosing_avoidance libraries=()
if [[ ${1:-} == --copies ]]; then program=choosing_copies libraries=(-lboost_serialization -lpthread); shift; fi
need_compiler g++
need /usr/include/xxhash.h libxxhash-dev
need_boost
if (( ${#perdure_packages[@]} )); then refresh_package_lists; fi
install_needed
mkdir -p build
g++ -std=c++23 -O1 -I include "examples/tools/$program.cpp" -o "build/$program" "${libraries[@]}"
exec "build/$program" "$@"
