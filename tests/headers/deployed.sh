#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Our other tests link compiled engines with assertions. This check builds the tutorial's group from headers alone, with the flags of a
# deployment, and runs it.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh

refresh_package_lists
need_build_tools
install_needed

group=build/deployed/replicated
mkdir -p "${group%/*}"
ccache g++ -std=c++23 -O2 -DNDEBUG -pthread -I include -c examples/1_tutorial/replicated.cpp -o "$group.o"
g++ "$group.o" -o "$group" -lboost_serialization -pthread
timeout 300 examples/1_tutorial/replicated.sh "$PWD/$group"
