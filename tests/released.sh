#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh
source tests/released/history.sh

usage() {
    cat <<'USAGE'
tests/released.sh checks three things with today's headers. tests/released/commits.txt lists the releases.

  stored/     the data of every release opens whole
  example/    the last release's examples build and run. Those that need a server or Java only build
  upgrade/    a group, a standby and a sharded cluster upgrade from the last release under load, and go back with their data.
              Each build also reads what the other has written

  tests/released.sh               all of it
  tests/released.sh --quick       all stored data, the upgrades under load, three exchanges of data, the counter, and the tutorials
                                  that the checkout has changed: CI runs this
  tests/released.sh --filter wal  only the checks whose names match the regular expression; the names are printed
  tests/released.sh --store       only writes the stored data of the last release, with that release's headers

Today's programs link the engines of build/dev, which the script first brings up to date.
CMAKE_BUILD_PARALLEL_LEVEL limits the number of compilers.

Exit status: 0 all of it works, 1 something does not, or the last release is missing, 2 wrong usage, 3 something cannot be
installed here.
USAGE
}

case $#:${1:-} in
    0: | 1:--quick | 1:--store | 2:--filter) options=("$@") ;;
    1:--help | 1:-h) usage; exit 0 ;;
    *) usage >&2; exit 2 ;;
esac

refresh_package_lists
need_test_tools
need clang++-22 clang-22
need git git
need mold mold
need xz xz-utils
if [[ ${1:---filter} == --filter ]]; then # For the example of a gRPC service.
    need_grpc
    need pkg-config pkgconf
    need /usr/lib/python3/dist-packages/grpc python3-grpcio
fi
install_needed

read -r commit version < <(released_commits | tail -n 1)
if ! have_commit "$commit"; then
    echo "$version: commit $commit is neither in this clone nor at its origin; git fetch --unshallow may help" >&2
    exit 1
fi
if [[ ${1:-} != --store ]]; then
    tests/run.sh --list >/dev/null # It configures build/dev.
    cmake --build build/dev --target released_engines --parallel "${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}"
fi
if [[ ${1:-} == --quick ]]; then # tests/full.sh runs the tutorials that are unchanged.
    changed=$(git diff --name-only --no-renames "$commit" -- 'examples/1_tutorial/*.cpp' | sed 's/.*\//|/; s/\.cpp$//' | tr -d '\n')
    options=(--filter "^stored/|^upgrade/(rolling_(?!backup)|client_members|detector_members|digests)|^example/1_tutorial/(counter$changed)")
fi
mapfile -t versions < <(released_commits | cut -d ' ' -f 2)
exec python3 -B tests/released/check.py --commit "$commit" --versions "${versions[@]}" "${options[@]}" </dev/null
