#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Checks the oldest supported compiler, GCC 12: all engines compile, the temporaries that it would destroy twice are refused, and the
# tutorial's group runs.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh

refresh_package_lists
need_build_tools
need g++-12 g++-12
install_needed

group=build/oldest/replicated
mkdir -p "${group%/*}"
ccache g++-12 -std=c++20 -pthread -I include -c examples/1_tutorial/replicated.cpp -o "$group.o" &
compiler=$!
trap wait EXIT

say "all engines"
g++-12 -std=c++20 -fsyntax-only -DPERDURE_SEPARATE_COMPILATION -I include cmake/perdure.cpp
say "temporaries in co_await"
tests/durable/refused/mistakes.sh g++-12 include temporaries

say "the group"
wait "$compiler"
g++-12 "$group.o" -o "$group" -lboost_serialization -pthread
timeout 300 examples/1_tutorial/replicated.sh "$PWD/$group"
