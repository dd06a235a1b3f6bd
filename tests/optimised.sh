#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Builds all engines as a user deploys them: with the newest GCC and Boost, -O2 and NDEBUG. Then runs five tutorials with them.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh
source scripts/toolchains.sh
(( $# == 0 )) || { echo "tests/optimised.sh takes no arguments" >&2; exit 2; }

refresh_package_lists
need_test_tools
install_needed
need_newest_gcc
cmake --preset dev -B build/optimised -DCMAKE_CXX_COMPILER="$newest_gcc" -DCMAKE_PREFIX_PATH="$newest" -DCMAKE_CXX_FLAGS_RELEASE="-O2 -DNDEBUG" >/dev/null
exec python3 tests/support/run.py build/optimised --name '1_tutorial/(detector|retry|replicated|standby|workflow)$'
