#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -uo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh
source scripts/stages.sh
source scripts/toolchains.sh

usage() {
    cat <<'USAGE'
tests/compilers.sh: tries compilers with the system's Boost; by default g++ and system-clang, which tests/run.sh describes.

  tests/compilers.sh [COMPILER...]            runs tests/run.sh with each
  tests/compilers.sh --short [COMPILER...]    each compiles every header in two files of one program, and builds and runs the tutorial

For Debian 13 with another Boost, run `tests/bare.sh trixie --boost 1.88 -- tests/compilers.sh --short`.
USAGE
}

try=all_tests
case ${1:-} in --short) try=short; shift ;; --help|-h) usage; exit 0 ;; -*) usage >&2; exit 2 ;; esac

all_tests() { tests/run.sh --compiler "$1" --with large; }

# One cell of the table. Not the tests, but everything that a user includes.
short() {
    local compiler=$1 build=build/table-$(basename "${1//+/x}")-$boost log
    log=$(mktemp)
    if [[ $compiler == system-clang ]]; then need_clang; compiler=$clang; fi
    if ! { cmake -S . -B "$build" -G Ninja -DCMAKE_BUILD_TYPE=Debug -DCMAKE_CXX_FLAGS_DEBUG=-O0 -DCMAKE_CXX_COMPILER="$compiler" \
               -DPERDURE_BUILD_TESTS=ON -DPERDURE_BUILD_EXAMPLES=ON &&
           targets=$(ninja -C "$build" -t targets all | sed -n 's/^\(example_1_tutorial_[a-z_]*\): .*/\1/p') &&
           ninja -C "$build" test_headers_linked $targets &&
           ctest --test-dir "$build" --output-on-failure --no-tests=error -R '^(headers/linked|example/1_tutorial/)'; } >"$log" 2>&1; then
        grep -E 'error|Error|FAILED|failed' "$log" | head -20
        rm -f "$log"
        return 1
    fi
    rm -f "$log"
}

refresh_package_lists
need_test_tools
compilers=("$@")
if (( $# == 0 )); then compilers=(g++ system-clang); fi
install_needed
boost=$(boost_release)
for compiler in "${compilers[@]}"; do stage "$compiler, Boost $boost" "$try" "$compiler"; done
finish_stages
