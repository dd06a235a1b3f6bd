#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh
source tests/released/history.sh

usage() {
    cat <<'USAGE'
tests/released.sh: a program written against a released commit compiles and works with today's headers, and what it stored
opens, whole. Takes the examples and public tests of every commit in tests/released/commits.txt from git's history, builds
them against include/, and runs them; lets programs of that commit write every format, which today's headers read, and the other
way round; has processes of both work together; and runs the released tests of the tools on today's tools.

  tests/released.sh                   everything that is not the same in the checkout: before a release; hours without a compiler cache
  tests/released.sh --quick           every format, the tutorials and the golden files, with Clang 16
  tests/released.sh --quick --newest  the same for the newest release, and only the stored data of the others: CI runs this
  tests/released.sh --since 0.5.0     only that release and the later ones
  tests/released.sh --store           first writes the stored data of each release that has none, and then reads all stored data
  tests/released.sh --filter wal      only what has a name that matches the regular expression; names are printed

Exit status: 0 all of it works, 1 something does not, or a released commit is missing, 2 wrong usage, 3 something cannot be
installed here.
USAGE
}

options=() since=
while (( $# )); do
    case $1 in
        --quick) options+=(--quick); need clang++-16 clang-16; shift ;;
        --newest) options+=(--newest); shift ;;
        --store) options+=(--store --quick --filter ^stored/); need clang++-16 clang-16; shift ;;
        --filter) options+=(--filter "${2:-}"); shift 2 || { usage >&2; exit 2; } ;;
        --since) since=${2:-}; shift 2 || { usage >&2; exit 2; } ;;
        --help|-h) usage; exit 0 ;;
        *) echo "tests/released.sh: unknown argument '$1'" >&2; usage >&2; exit 2 ;;
    esac
done

releases=$(released_commits | awk -v since="$since" 'found = found || since == "" || $2 == since')
if [[ -z $releases ]]; then
    echo "tests/released.sh: --since is '$since'; the releases are $(released_commits | cut -d ' ' -f 2 | xargs)" >&2
    exit 2
fi

refresh_package_lists
need_test_tools
need git git
need mold mold
need xz xz-utils
[[ " ${options[*]} " == *" --quick "* ]] || { need_servers; need redis-server redis-server; }
install_needed

status=0
while read -r commit version; do
    if ! have_commit "$commit"; then
        echo "$version: fails, because commit $commit is neither in this clone nor at its origin; git fetch --unshallow may help"
        status=1
    else
        options+=(--release "$commit" "$version")
    fi
done <<<"$releases"
python3 -B tests/released/check.py "${options[@]}" </dev/null || status=$(( status ? status : $? ))
exit $status
