#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/.."
source tests/support/cross_tests.sh

all_parts=(bytes ring placement availability world retry detector wal snapshot durable)
usage() {
    cat <<USAGE
tests/windows.sh builds tests for Windows with zig, which brings MinGW-w64 and libc++, and runs them under Wine. It also kills and
restarts the tutorial's counter there.

  tests/windows.sh                            the counter, and ${all_parts[*]}
  tests/windows.sh ring wal                   only these parts
  tests/windows.sh wal/format counter         only these files of tests/, and the counter

For a whole part, it also compiles the part's headers after windows.h and its macros. It leaves out the files that need POSIX, OpenSSL,
ICU, pugixml, LZ4 or Zstandard, which zig does not bring, and those that run in the simulator, where nothing depends on the system.
Cases with the tag [posix] never run.

Exit status: 0 passed, 1 failed, 2 wrong usage, 3 something cannot be installed here.
USAGE
}

left_out='<(openssl|sys|netinet|arpa)/|<(unistd|fcntl|signal|poll|lz4|zstd)\.h>|pugixml|open_psa|tools/availability/|ketama\.hpp|owners\.hpp|create_symlink'
left_out+='|/(lz4|zstd|aes_gcm|tls|s3)\.hpp|scripted_http_server|aligned_alloc|operator new|perdure/simulation'

(( $# )) || set -- counter "${all_parts[@]}"
parts=() tests=()
for argument; do
    if [[ $argument == --help || $argument == -h ]]; then
        usage
        exit 0
    elif [[ " ${all_parts[*]} " == *" $argument "* ]]; then
        parts+=("$argument")
        mapfile -t -O ${#tests[@]} tests < <(grep -LE "$left_out" "tests/$argument"/*.cpp | sed 's|^tests/||; s|\.cpp$||')
    elif is_test "$argument"; then
        tests+=("$argument")
    else
        echo "tests/windows.sh: '$argument' is neither a test like wal/format, nor one of counter ${all_parts[*]}" >&2
        exit 2
    fi
done
mapfile -t tests < <(printf '%s\n' "${tests[@]}" | sort -u)

refresh_package_lists
need wine wine
need /usr/lib/wine wine64
use_zig build/windows x86_64-windows-gnu
test_flags=(-DEDQUOT=ENOSPC) # The log's tests know of quotas.
libraries+=(-lws2_32 -lmswsock)
emulator=(wine)
export WINEPREFIX=$PWD/build/wine WINEDEBUG=-all,err+all
trap 'wineserver -k 2>/dev/null || true' EXIT

# Now and then Wine fails to start a program. Only a run in which Catch2 reported nothing is repeated.
run_cases() {
    local attempt status log=$build/attempt.log
    for attempt in 1 2 3; do
        timeout 1200 wine "$@" '~[posix]' >"$log" 2>&1 && status=0 || status=$?
        cat "$log"
        if (( status == 0 )) || grep -qE 'Filters:|Catch|test cases:|Unhandled' "$log"; then break; fi
        echo "attempt $attempt ended with status $status before any test"
        wineserver -k 2>/dev/null || true
        wineserver -w || true
    done
    return $status
}

for part in "${parts[@]}"; do
    { printf '#include <%s>\n' winsock2.h windows.h
      { grep -rLE 'openssl|pugixml|google/protobuf|<sqlite3|<rocksdb/|ketama\.hpp|open_psa|lz4\.h|zstd\.h' "include/perdure/$part.hpp" "include/perdure/$part" || true; } |
          grep -v /detail/ | sort | sed 's|^include/\(.*\)|#include <\1>|'
    } >"$build/${part}_after_windows_h.cpp"
    compile_later "${part}_after_windows_h" "$build/${part}_after_windows_h.cpp"
done
run_tests "${tests[@]}"
for part in "${parts[@]}"; do
    if compiled "${part}_after_windows_h"; then report "${part}_after_windows_h" passed; fi
done
exit $failed
