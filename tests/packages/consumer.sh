#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Builds and runs the project in defaults/ with the newest CMake, GCC and Boost: once against the installed package, and once
# with FetchContent.
#   tests/packages/consumer.sh          links perdure::compiled_wal, and hides Boost.Serialization
#   tests/packages/consumer.sh --all    links perdure::compiled, which builds all engines
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh
source scripts/toolchains.sh
checkout=$PWD place=$PWD/build/consumer

case $* in
    "") engines=compiled_wal hide_serialization=ON ;;
    --all) engines=compiled hide_serialization=OFF ;;
    *) echo "usage: tests/packages/consumer.sh [--all]" >&2; exit 2 ;;
esac

refresh_package_lists
need ninja ninja-build
need git git
install_needed
need_newest_gcc
cmake=$newest/bin/cmake

step() { "$@" >"$place/log" 2>&1 || { cat "$place/log"; echo "failed: $*"; exit 1; }; }

# consume <way> <options of CMake...>
consume() {
    local way=$1
    shift
    CXX=$newest_gcc CMAKE_PREFIX_PATH=$newest step "$cmake" -S "$checkout/tests/packages/defaults" -B "$way" -G Ninja "$@" \
        -DENGINES=$engines -DCMAKE_DISABLE_FIND_PACKAGE_boost_serialization=$hide_serialization
    step grep -q "CXX_SCAN__consumer" "$way/build.ninja" # The scan for modules is on.
    if grep -m 1 "CXX_SCAN__perdure_compiled" "$way/build.ninja"; then echo "failed: the engines are scanned for modules"; exit 1; fi
    step grep "^Boost_DIR:PATH=$newest/" "$way/CMakeCache.txt"
    step "$cmake" --build "$way"
    if [[ $hide_serialization == ON ]]; then # Its headers lie among Boost's others here, but vcpkg installs them separately.
        step ninja -C "$way" -t deps
        if grep -E -m 3 'boost/(archive|serialization)/|(lib|-l)boost_serialization' log "$way/build.ninja"; then
            echo "failed: the log needs Boost.Serialization"
            exit 1
        fi
    fi
    step "$way/consumer"
    echo "$way: $(<log)"
}

rm -rf "$place"
mkdir -p "$place/repository"
cd "$place"

step "$cmake" -S "$checkout" -B package -G Ninja
step "$cmake" --install package --prefix "$place/prefix"
consume installed -DCMAKE_PREFIX_PATH="$place/prefix"

# A new repository has the changes that are not committed yet, too.
cp -r "$checkout"/{CMakeLists.txt,cmake,include} repository
step git -C repository init -b main
step git -C repository add .
step git -C repository -c user.name=perdure -c user.email=perdure@example.org commit -m perdure
consume fetched -DPERDURE_GIT="file://$place/repository"
