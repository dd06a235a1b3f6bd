#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Builds and installs the tools as a user does, without the dependencies of tests and examples, and starts each.
#   tests/packages/tools.sh DIRECTORY [options of CMake]
set -euo pipefail
checkout=$(cd "$(dirname "$0")/../.." && pwd)
place=$(realpath -m "$1")
shift
rm -rf "$place"/{build,first,moved}

cmake -S "$checkout" -B "$place/build" -G Ninja --no-warn-unused-cli -DPERDURE_BUILD_TOOLS=ON -DCMAKE_CXX_FLAGS_RELEASE=-O0 \
    -DCMAKE_DISABLE_FIND_PACKAGE_{PostgreSQL,Catch2}=ON "$@"
if grep -q -e -Werror "$place/build/build.ninja"; then
    echo "a warning of a newer compiler would stop a user's build"
    exit 1
fi
cmake --build "$place/build"
cmake --install "$place/build" --prefix "$place/first" >/dev/null
mv "$place/first" "$place/moved"

diff -r "$checkout/include" "$place/moved/include"
diff <(LC_ALL=C ls "$place/moved/bin") <(printf '%s\n' perdure-{availability,ctl,inspect,watch})
for tool in "$place"/moved/bin/*; do "$tool" --help; done
"$place/moved/bin/perdure-availability" "$checkout/tools/availability/three_tiers.txt" | grep nines
