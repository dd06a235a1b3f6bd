#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Released programs divide src.hpp with the older PERDURE_COMPILE_ macros, and may leave some out. Each such choice must still link.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh

refresh_package_lists
need_build_tools
need clang++-16 clang-16
install_needed

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
printf '%s\n' WORKFLOW GROUP STATE STORAGE LOG SNAPSHOT CALLS | xargs -P "$(nproc)" -I{} \
    clang++-16 -std=c++20 -I include -DPERDURE_SEPARATE_COMPILATION -DPERDURE_COMPILE_{} -c cmake/perdure.cpp -o "$work/{}"

cd "$work"
echo 'int main() {}' >main.cpp
for objects in "LOG SNAPSHOT STATE GROUP WORKFLOW CALLS" SNAPSHOT "SNAPSHOT CALLS" STORAGE "STORAGE GROUP" "STORAGE WORKFLOW"; do
    echo "linking $objects"
    clang++-16 "${boost_flags[@]}" main.cpp $objects -lboost_serialization -pthread
done
