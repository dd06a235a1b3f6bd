#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh

usage() {
    cat <<'USAGE'
scripts/boost.sh: supplies Boost 1.81 or newer on Debian and Ubuntu, and removes no package.

It installs the distribution's Boost if the system has none. If the system's is too old, it unpacks a newer one into build/boost.
It writes the compiler's options for that Boost to build/boost.flags; pass them as @build/boost.flags.
To use another Boost, set Boost_ROOT to the directory that has its include/ and lib/.

Exit status: 0 Boost is there, 2 wrong usage, 3 it cannot be installed here.
USAGE
}
case $* in
    '') ;;
    --help | -h) usage; exit 0 ;;
    *) usage >&2; exit 2 ;;
esac

refresh_package_lists
need_boost json program_options # The tools can then be built with it too.
install_needed
mkdir -p build
for flag in "${boost_flags[@]}"; do sed 's/[^[:alnum:]/_.,=-]/\\&/g' <<<"$flag"; done >build/boost.flags
echo "Boost $(boost_release "$boost_root") is in $boost_root"
