#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Our other tests link compiled engines with assertions. This check builds two programs from headers alone, as users do, and runs them:
# the README's demonstration, and the tutorial's group with the flags of a deployment.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh

refresh_package_lists
need_build_tools
install_needed

group=build/deployed/replicated
mkdir -p "${group%/*}"
ccache g++ -std=c++23 -O2 -DNDEBUG -pthread -I include -c examples/1_tutorial/replicated.cpp -o "$group.o" &
compiler=$!
trap wait EXIT
examples/run.sh

say "the optimised group"
wait "$compiler"
g++ "$group.o" -o "$group" -lboost_serialization -pthread
timeout 300 examples/1_tutorial/replicated.sh "$PWD/$group"
