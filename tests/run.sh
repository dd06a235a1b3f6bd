#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh

usage() {
    cat <<'USAGE'
tests/run.sh: builds and runs tests, with fixed seeds and short searches. It needs GCC 16 or Clang 22, CMake 4.4 and Python 3.15,
but no server. It installs missing libraries on Debian and Ubuntu. CONTRIBUTING.md describes the slower checks.

  tests/run.sh                             the five components, durable states, the simulator, and each service's search
  tests/run.sh --with extended             also the other tests of the services; every other choice includes these too
  tests/run.sh wal ring                    tests whose names have a word that begins so; these are regular expressions
  tests/run.sh wal/recovery                compiles and runs only that file
  tests/run.sh wal/recovery -- '*torn*'    the same, with arguments for Catch2

  --all                  also the slow tests: examples, tools, benchmarks, packages, and those with real servers
  --label LABEL          only the tests with this label, slow or not; may be repeated
  --with LABEL           also the slow tests with this label
  --without LABEL        no tests with this label
  --list                 only prints the names of the chosen tests
  --build-only           only builds their programs
  --sanitizer address    AddressSanitizer and UndefinedBehaviorSanitizer; pure arithmetic only with --all
  --sanitizer thread     ThreadSanitizer, on the tests that use threads
  --compiler NAME        a program, or one of these, which need micromamba: newest-gcc and newest-clang come with the newest Boost
                         and Catch2, and system-clang is the newest Clang with the system's libraries

PERDURE_SEED sets the first seed of a search, and PERDURE_SEEDS their number. PERDURE_THOROUGH=1 makes all searches long.

Exit status: 0 all passed, 1 a test failed or was skipped, 2 wrong usage, 3 a tool is too old, or something cannot be installed here.
USAGE
}

sanitizer= compiler= only= all=OFF choice=()
while (( $# )); do
    case $1 in
        --sanitizer|--compiler|--label|--with|--without|--filter)
            if (( $# < 2 )); then echo "tests/run.sh: $1 needs a value" >&2; exit 2; fi ;;&
        --sanitizer) sanitizer=$2; shift ;;
        --compiler) compiler=$2; shift ;;
        --label|--with|--without) choice+=("$1=$2"); shift ;;
        --filter) choice+=("--name=$2"); shift ;; # The same as a name.
        --list|--build-only) only=$1 ;;
        --quick) ;; # The same as nothing.
        --all) all=ON choice+=(--all) ;;
        --) shift; choice+=("${@/#/--argument=}"); break ;;
        --help|-h) usage; exit 0 ;;
        -*) echo "tests/run.sh: unknown option '$1'" >&2; usage >&2; exit 2 ;;
        *) choice+=("--name=$1") ;;
    esac
    shift
done
case $sanitizer in ''|address|thread) ;; *) echo "--sanitizer is '$sanitizer'; allowed are address and thread" >&2; exit 2 ;; esac
if [[ -z $sanitizer$compiler${choice[*]} ]]; then choice=(--without=extended); fi

preset=${sanitizer:-dev}
build=build/$preset${compiler:+-$(basename "${compiler//+/x}")}
options=("-DPERDURE_SANITIZE_ALL=$all")
use_toolchain() { compiler=$1 options+=("-DCMAKE_PREFIX_PATH=$2" "-DBoost_ROOT=$2"); }
case $compiler in
    newest-gcc) source scripts/toolchains.sh; need_newest_gcc; use_toolchain "$newest_gcc" "$newest" ;;
    newest-clang) source scripts/toolchains.sh; need_newest_clang; use_toolchain "$newest_clang" "$newest" ;;
    system-clang) source scripts/toolchains.sh; need_clang; compiler=$clang ;;
esac
CXX=${compiler:-${CXX:-}} need_test_tools
refresh_package_lists
install_needed

say "configuring $build" >&2
follow_boost "$build"
log=$(cmake --preset "$preset" -B "$build" "${options[@]}" ${compiler:+"-DCMAKE_CXX_COMPILER=$compiler"} 2>&1) || { echo "$log"; exit 3; }
exec python3 tests/support/run.py "$build" $only "${choice[@]}"
