#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh

usage() {
    cat <<'USAGE'
examples/run.sh: builds and runs a demonstration; it needs GCC 16 or Clang 22, and installs missing libraries on Debian and Ubuntu.

  examples/run.sh                    runs three cache servers, and kills and freezes one: examples/1_tutorial/cache.cpp
  examples/run.sh --help             this text

Any other argument runs the failover test, which kills, freezes and restarts six processes under load. It needs CMake 4.4:

  examples/run.sh --failover         stores the first 100 MB of the system's C and C++ headers
  examples/run.sh DIRECTORY          stores that directory tree instead
  examples/run.sh --mode standby     two machines, a primary and its standby, in place of six
  examples/run.sh --minutes 5        draws faults from exponential times for five minutes
  examples/run.sh -- --help          shows that program's own options

Exit status: 0 nothing acknowledged was lost, 1 something was, 2 wrong usage, 3 a tool is too old, or something cannot be installed here.
USAGE
}

# with_clock COMMAND...: a file can take a minute, and the compiler prints nothing meanwhile.
with_clock() (
    (for (( seconds = 15; ; seconds += 15 )); do sleep 15 >/dev/null 2>&1; echo "still building, $seconds s"; done) &
    clock=$!
    trap 'kill "$clock" 2>/dev/null' EXIT
    "$@"
)

build=build/examples

# One command without CMake, as you would compile a copy of the program.
run_cache() {
    local source=examples/1_tutorial/cache.cpp program=$build/cache
    need_compiler "${CXX:-g++}"
    refresh_package_lists
    need /usr/include/xxhash.h libxxhash-dev
    need_boost
    install_needed
    if [[ ! -x $program || -n $(find include "$source" -newer "$program" -print -quit) ]]; then
        say "building $source: about a minute"
        mkdir -p "$build"
        with_clock ${CXX:-g++} ${CXXFLAGS:-} -std=c++23 -I include "${boost_flags[@]}" "$source" -o "$program" -lboost_serialization -pthread || exit 3
    fi
    say "running it"
    exec "$program"
}

run_failover() {
    local log
    need_build_tools
    refresh_package_lists
    install_needed
    say "configuring $build"
    follow_boost "$build"
    log=$(cmake -S . -B "$build" -G Ninja -DCMAKE_BUILD_TYPE=Release -DPERDURE_BUILD_EXAMPLES=ON 2>&1) || { echo "$log"; exit 3; }
    say "building the failover test: about four minutes the first time, on two cores"
    NINJA_STATUS='[%f of %t, %e s] ' with_clock cmake --build "$build" --target failover | cat
    say "running it"
    exec "$build/tests/system/failover/failover" "$@"
}

case ${1:-} in --help|-h) usage; exit 0 ;; esac
if (( $# == 0 )); then run_cache; fi
if [[ $1 == --failover ]]; then shift; fi
if [[ ${1:-} == -- ]]; then shift; fi
run_failover "$@"
