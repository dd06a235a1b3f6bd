#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# tests/search/against.sh COMMIT [SECONDS [SERVICE...]]: runs today's search on the headers of another commit, for so much processor time in each
# service (60; group). It prints the known failures that it met, and the symptoms of all others. Their schedules are in build/search-COMMIT.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh

commit=$(git rev-parse --quiet --verify --short "${1:-}^{commit}") || { sed -n '4,5s/^# //p' "$0" >&2; exit 2; }
refresh_package_lists
need_test_tools
install_needed

build=build/search-$commit
mkdir -p "$build"
git archive "$commit" include cmake/perdure.cpp | tar -x -C "$build"
services=${*:3}
services=${services:-group}
cmake "-DOUTPUT=$build/search.cpp" "-DSOURCES=$(printf "$PWD/tests/search/%s.cpp\n" $services | paste -sd ,)" -P tests/support/together.cmake
printf '%s\n' "$build/search.cpp" "$build/cmake/perdure.cpp" tests/support/main.cpp | xargs -P "$(nproc)" -I{} bash -c '
    ccache g++ -std=c++23 -Og -w -DPERDURE_SEPARATE_COMPILATION -DXXH_NO_INLINE_HINTS=1 -DBOOST_ASIO_NO_DEPRECATED -DPERDURE_TEST_DATA=\"tests/data\" \
        -I "$0/include" -I tests -c "$1" -o "$0/$(basename "$1").o"' "$build" {}
g++ "$build"/*.o -o "$build/search" $([[ -e /usr/include/catch2/catch_session.hpp ]] && echo -lCatch2) \
    -lboost_serialization -lcrypto -llz4 -lzstd -pthread

for service in $services; do
    # Faults that were fixed since that commit are failures here.
    PERDURE_SEEDS=1000000 PERDURE_SECONDS=${2:-60} "$build/search" --file "search/$service.cpp" >"$build/$service.log" || true
    grep "^$service: .* seeds passed" "$build/$service.log"
    grep -E '^known failure|^  seed [0-9]+:' "$build/$service.log" || true
done
