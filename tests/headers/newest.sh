#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/toolchains.sh

usage() {
    cat <<'USAGE'
tests/headers/newest.sh [CHECK...]: checks the headers with the newest compilers and the newest Boost. It installs those with micromamba.
Without arguments it runs all checks, two at once.

  gcc       GCC compiles all public headers and the engines without a warning
  modules   they pass GCC's scan for modules, which CMake runs by default
  libcxx    Clang compiles them with libc++, without a warning
  listed    idioms.cpp tries every public asynchronous operation
  idioms    Clang compiles idioms.cpp

Exit status: 0 all passed, 1 a check failed, 2 unknown argument, 3 the tools cannot be installed here.
USAGE
}

for check in "$@"; do
    case $check in
        gcc | modules | libcxx | listed | idioms) ;;
        --help | -h) usage; exit 0 ;;
        *) usage >&2; exit 2 ;;
    esac
done

need_newest_clang
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mapfile -t headers < <(find include -name '*.hpp' -not -path '*/detail/*' -not -regex '.*/replicated/[^/]*' -not -name src.hpp \
    -not -name protobuf.hpp -not -name sqlite.hpp -not -name rocksdb.hpp -printf '%P\n' | sort) # These toolchains lack those libraries.
printf '#include <%s>\n' perdure/src.hpp "${headers[@]}" >"$work/all.cpp"
flags=(-std=c++23 -DPERDURE_SEPARATE_COMPILATION -Iinclude -isystem "$newest/include")
strict=(-fsyntax-only -Wall -Wextra -Werror)

check_gcc() { "$newest_gcc" "${flags[@]}" "${strict[@]}" "$work/all.cpp"; }
check_libcxx() { "$newest_clang" -stdlib=libc++ "${flags[@]}" "${strict[@]}" "$work/all.cpp"; }
check_idioms() { "$newest_clang" -stdlib=libc++ "${flags[@]}" "${strict[@]}" tests/headers/idioms.cpp; }

check_modules() {
    "$newest_gcc" "${flags[@]}" -E "$work/all.cpp" -o "$work/all.i" -MD -MF "$work/all.d" \
        -fmodules-ts -fdeps-format=p1689r5 -fdeps-file="$work/all.ddi" -fdeps-target=all.o
}

check_listed() {
    local header name tried found=0 missing=0
    for header in "${headers[@]}"; do
        # A paragraph of idioms.cpp names the headers whose operations it tries.
        tried=$(awk -v RS= -v header=" ${header#perdure/}" '/^\/\/ Tries/ && index($0, header)' tests/headers/idioms.cpp)
        for name in $(grep -Pzo '(\bauto|\w>)\s+\Kasync_\w+(?=\()' "include/$header" | sort -zu | tr '\0' ' '); do
            found=$((found + 1))
            grep -qE "TRY\(.*\b${name}[(<]" <<<"$tried" || { echo "idioms.cpp does not try $name of $header"; missing=1; }
        done
    done
    echo "$found operations"
    ((found > 0 && missing == 0))
}

# Runs the checks one after the other, and prints the output of each in one piece.
run() {
    local check status=0 TIMEFORMAT='%0U s'
    for check in "$@"; do
        if { time "check_$check"; } >"$work/$check.log" 2>&1; then
            echo "$check: passed, $(paste -sd ' ' "$work/$check.log")"
        else
            cat "$work/$check.log"
            echo "$check: FAILED"
            status=1
        fi
    done
    return $status
}

if (($# > 0)); then run "$@"; exit; fi
run listed idioms &
status=0
run modules gcc libcxx || status=1
wait $! || status=1
exit $status
