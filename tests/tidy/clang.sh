#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh
source tests/released/history.sh

usage() {
    cat <<'USAGE'
tests/tidy/clang.sh: clang-format and clang-tidy, version 16, on the C++ files that are newer than the first released commit.
Older files keep the style of the hand that wrote them. ~/.cache/perdure/tidy remembers which sources have passed.

  tests/tidy/clang.sh              all new files
  tests/tidy/clang.sh FILE...      only these, new or not
  tests/tidy/clang.sh --fix ...    only formats them, which takes a moment

Exit status: 0 nothing to say, 1 there is, 3 the tools cannot be installed here.
USAGE
}

fix=
case ${1:-} in --help|-h) usage; exit 0 ;; --fix) fix=yes; shift ;; esac

files=("$@")
if (( $# == 0 )); then
    since=$(released_commits | awk 'NR == 1 {print $1}')
    if ! have_commit "$since"; then
        echo "skipped: what is new since $since cannot be told, because that commit is not in this clone; git fetch --unshallow"
        exit 0
    fi
    # What git takes for moved is not new.
    mapfile -t files < <({ git diff --name-only --diff-filter=A --find-renames "$since"
                           git ls-files --others --exclude-standard; } | grep -E '\.[ch]pp$' | sort -u)
    # What changed last comes first: who runs out of time has seen that.
    mapfile -t files < <({ git ls-files --others --exclude-standard; git log --format= --name-only "$since.."; } | awk '!seen[$0]++' |
                         grep -Fxf <(printf '%s\n' "${files[@]}"))
    if (( ${#files[@]} == 0 )); then echo "no new files"; exit 0; fi
fi

refresh_package_lists
need_build_tools
need clang-format-16 clang-format-16
need clang-tidy-16 clang-tidy-16
if ! compgen -G '/usr/include/catch2/catch*.hpp' >/dev/null; then perdure_packages+=(catch2); fi
install_needed

# clang-tidy needs half a minute for a source. So it skips one that has passed with the same headers, checks and flags.
check() {
    set -o pipefail
    local flags=(-std=c++20 -Iinclude -Itests -I. -isystem /usr/include/postgresql '-DPERDURE_TEST_DATA=""' -DBOOST_ASIO_NO_DEPRECATED)
    local inputs key=
    if [[ $1 != */new_headers.cpp ]]; then flags+=(-DPERDURE_SEPARATE_COMPILATION); fi
    if inputs=$(g++ -M -MT '' "${flags[@]}" "$1" 2>/dev/null | tr -s ' :\\' '\n'); then
        key=$({ clang-tidy-16 --version; echo "${flags[*]}"; grep -E "$new_headers" <<<"$inputs"; xargs cat .clang-tidy <<<"$inputs"; } |
              sha256sum | cut -c 1-64) || key=
    fi
    if [[ -n $key && -e $passed/$key ]]; then return; fi
    clang-tidy-16 --quiet --config-file=.clang-tidy --warnings-as-errors="*" --header-filter="$new_headers" "$1" -- "${flags[@]}" 2>&1 |
        { grep -vE "^[0-9]+ warnings? (generated|treated as)" || true; } || return 1
    if [[ -n $key ]]; then touch "$passed/$key" || true; fi
}

status=0
if [[ -n $fix ]]; then exec clang-format-16 -i "${files[@]}"; fi
clang-format-16 --dry-run -Werror "${files[@]}" || { status=1; echo "tests/tidy/clang.sh --fix formats them"; }

# Public headers are checked through one source that includes them all; others through the sources that include them.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
sources=()
for file in "${files[@]}"; do
    case $file in
        cmake/perdure.cpp | include/perdure/src.hpp) ;; # Always, below.
        *.cpp) sources+=("$file") ;;
        include/*) echo "#include <${file#include/}>" >>"$work/new_headers.cpp" ;;
    esac
done
# The templates of headers are looked at where the engines are compiled, once, and not again with each source.
if [[ -e $work/new_headers.cpp ]]; then sources=(cmake/perdure.cpp "$work/new_headers.cpp" "${sources[@]}"); fi
if (( ${#sources[@]} )); then
    # Only new headers are spoken of. How many warnings were suppressed in others, nobody needs to know.
    new_headers="($(IFS='|'; echo "${files[*]//./\\.}"))\$"
    passed=${XDG_CACHE_HOME:-$HOME/.cache}/perdure/tidy
    mkdir -p "$passed" || true
    export new_headers passed
    export -f check
    printf '%s\0' "${sources[@]}" | xargs -0 -P 2 -I{} bash -c 'check "$1"' - {} || status=1
fi
exit $status
