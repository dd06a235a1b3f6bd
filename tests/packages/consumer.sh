#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Builds and runs the project in defaults/ with the newest CMake, GCC and Boost: once against the installed package, and once
# with FetchContent.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh
source scripts/toolchains.sh
checkout=$PWD place=$PWD/build/consumer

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
    CXX=$newest_gcc CMAKE_PREFIX_PATH=$newest step "$cmake" -S "$checkout/tests/packages/defaults" -B "$way" -G Ninja "$@"
    step grep -q "CXX_SCAN__consumer" "$way/build.ninja" # The scan for modules is on.
    step grep "^Boost_DIR:PATH=$newest/" "$way/CMakeCache.txt"
    step "$cmake" --build "$way"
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
