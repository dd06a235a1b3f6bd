#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
#
# Writes tests/data/released/VERSION with that release's headers, for tests/standby/upgrade.cpp. Never change what is there.
#   tests/released/upgrade/write.sh VERSION
set -euo pipefail
cd "$(dirname "$0")/../../.."
version=${1:?the version, as in tests/released/commits.txt}
commit=$(awk -v version="$version" '$2 == version {print $1}' tests/released/commits.txt)
out=tests/data/released/$version
work=build/released/upgrade
[[ -n $commit && ! -e $out ]] || { echo "$version is not released, or $out exists" >&2; exit 2; }

build() { # PROGRAM FLAGS...
    "${CXX:-g++}" -std=c++23 "${@:2}" tests/released/upgrade/write.cpp -lboost_serialization -pthread -o "$work/$1"
}
mkdir -p "$work/$version"
git archive "$commit" include | tar -x -C "$work/$version"
build "$version/write" "-I$work/$version/include"
[[ -e $work/newest ]] || build newest -Iinclude -DOLDER_COMMAND

kinds=(closed killed)
[[ $version == 0.1.0 ]] || kinds=(closed member backed)
for kind in "${kinds[@]}"; do
    "$work/$version/write" "$kind" "$out/$kind"
done
# The release continues a directory and a backup that have manifests, and adds a type of command.
"$work/newest" "${kinds[-1]}" "$out/stale"
"$work/$version/write" "${kinds[-1]}" "$out/stale"
