#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh
source scripts/toolchains.sh

all_parts=(bytes ring placement availability world retry detector wal snapshot durable)
usage() {
    cat <<USAGE
tests/windows.sh: compiles tests for Windows by mingw-w64, and runs them by Wine; installs what is missing on Debian and Ubuntu.

  tests/windows.sh             of ${all_parts[*]}
  tests/windows.sh ring ...    only of these

Each part's headers are compiled behind windows.h and its macros, too. A killed durable counter is started again, with the part durable.
Left out are files of tests that include headers of POSIX, OpenSSL, ICU, pugixml, LZ4 or Zstandard, which mingw-w64 does not bring, and those
that run in the simulator, where nothing depends on the system. Also tests marked [posix], and those marked [derived]: beside types
of anonymous namespaces GCC's std::type_info::before is no order there, and Boost.Serialization does not find derived classes.

Exit status: 0 all passed, 1 not, 2 wrong usage, 3 something cannot be installed here.
USAGE
}
parts=()
while (( $# )); do
    case $1 in
        --help|-h) usage; exit 0 ;;
        *) if [[ " ${all_parts[*]} " != *" $1 "* ]]; then
               echo "tests/windows.sh: '$1' is no part; there are ${all_parts[*]}" >&2
               exit 2
           fi
           parts+=("$1"); shift ;;
    esac
done
if (( ! ${#parts[@]} )); then parts=("${all_parts[@]}"); fi

refresh_package_lists
need_test_tools
need x86_64-w64-mingw32-g++-posix g++-mingw-w64-x86-64-posix
need wine wine
need /usr/lib/wine wine64
install_needed
need_newest_clang

build=build/windows
mkdir -p "$build/include"
# Headers that are the same for every system; the rest of this one's must stay away.
ln -sfn "$boost_include/boost" /usr/include/{catch2,xxhash.h} "$build/include"
export WINEPREFIX=$PWD/$build/wine WINEDEBUG=-all,err+all
trap 'wineserver -k 2>/dev/null || true' EXIT
export compile="ccache x86_64-w64-mingw32-g++-posix -std=c++23 -isystem $build/include -Iinclude -Itests -I. -Ibenchmarks
    -D_WIN32_WINNT=0x0A00 -DBOOST_ASIO_NO_DEPRECATED -DBOOST_ASIO_DISABLE_BOOST_DATE_TIME -DXXH_NO_INLINE_HINTS=1
    -DPERDURE_TEST_DATA=\"tests/data\" -Wall -Wextra -Wno-subobject-linkage -Wa,-mbig-obj"

failed=0
# objects FLAG... <files: compiles them, and prints the names of the objects.
objects() {
    xargs -P "$(nproc)" -I{} bash -c '
        object=$0/$(tr / _ <<<"${1%.cpp}").o
        echo "$object"
        $compile "${@:2}" -c "$1" -o "$object" 2>"$object.log" || { echo "$1 does not compile:"; grep -m 5 error "$object.log"; exit 1; } >&2
    ' "$build" {} "$@"
}
# GNU ld needs minutes for a program with many templates. This GCC ignores -fuse-ld, so it only prints the arguments for lld.
link() {
    x86_64-w64-mingw32-g++-posix -static -o "$@" -lws2_32 -lmswsock -fno-use-linker-plugin '-###' 2>&1 |
        sed -n 's|^ [^ ]*/collect2 ||p' | xargs "${newest_clang%/*}/ld.lld"
}

# Which parts have engines that are compiled once, and need Boost.Serialization.
engines=() library=()
if [[ " ${parts[*]} " =~ \ (retry|detector|wal|snapshot|durable)\  ]]; then
    sources=${XDG_CACHE_HOME:-$HOME/.cache}/perdure/boost_serialization-$(boost_version)
    say "compiling Boost.Serialization and perdure's engines"
    scripts/boost_serialization.sh "$sources"
    ln -sfn "$sources" "$build/serialization"
    mapfile -t library < <(find "$build/serialization/" -name '*.cpp' | grep -vE 'xml|_w[io]|_?w[io]archive' | objects -O1 -w -DNDEBUG)
    mapfile -t engines < <(objects -O1 -DPERDURE_SEPARATE_COMPILATION <<<cmake/perdure.cpp)
fi

left_out='<(openssl|sys|netinet|arpa)/|<(unistd|fcntl|signal|poll|lz4|zstd)\.h>|pugixml|open_psa|tools/availability/|ketama\.hpp|owners\.hpp|create_symlink'
left_out+='|/(lz4|zstd|aes_gcm|tls|s3)\.hpp|scripted_http_server|aligned_alloc|operator new|perdure/simulation'
# marked WORD: the files that CMake builds with that word, or a name that no file has.
marked() { cat "tests/$part"/{CMakeLists.txt,*.cmake} 2>/dev/null | sed -nE "s|^perdure_test\((\S+) .*\b$1\b.*|/\1|p; \$ a none"; }

# Now and then Wine fails to start a program. Only a run in which Catch2 reported nothing is repeated.
run_tests() {
    local status
    for attempt in 1 2 3; do
        timeout 1200 wine "$build/$1.exe" "~[posix]~[derived]" >"$build/$1.log" 2>&1 && return
        status=$?
        if grep -qE 'Filters:|Catch|test cases:|Unhandled' "$build/$1.log"; then break; fi
        echo "attempt $attempt ended with status $status before any test: $(tail -n 2 "$build/$1.log")"
        wineserver -k 2>/dev/null || true
        wineserver -w || true
    done
    return 1
}

main=$(objects -O1 <<<tests/support/main.cpp)
for part in "${parts[@]}"; do
    say "$part"
    flags=(-O1) linked=()
    # Compiled faster, where less is calculated.
    if [[ $part =~ ^(retry|detector|wal|snapshot|durable)$ ]]; then flags=(-O0 -DPERDURE_SEPARATE_COMPILATION) linked=("${engines[@]}"); fi
    if [[ $part == wal ]]; then flags+=(-DEDQUOT=ENOSPC); fi # The tests know of quotas.

    mapfile -t tests < <(grep -LE "$left_out" "tests/$part"/*.cpp || true)
    # Files that do not go with others, and those that compile as one.
    printf '%s\n' "${tests[@]}" | grep -Ff <(marked ALONE) >"$build/$part.list" || true
    mapfile -t tests < <(printf '%s\n' "${tests[@]}" | grep -vFf <(marked ALONE))
    number=0 bytes=0 sources= bytes_max=64000
    if [[ $part == snapshot ]]; then bytes_max=32000; fi # Its long names would overflow an object's string table.
    flush() {
        if [[ -z $sources ]]; then return; fi
        cmake "-DOUTPUT=$build/$part$((++number)).cpp.new" "-DSOURCES=${sources#,}" -P tests/support/together.cmake
        cmp -s "$build/$part$number.cpp.new" "$build/$part$number.cpp" || cp "$build/$part$number.cpp.new" "$build/$part$number.cpp"
        echo "$build/$part$number.cpp" >>"$build/$part.list"
        bytes=0 sources=
    }
    for source in "${tests[@]}"; do
        size=$(stat -c %s "$source")
        if (( bytes + size > bytes_max )); then flush; fi
        sources+=,$PWD/$source bytes=$((bytes + size))
    done
    flush
    { echo '#include <winsock2.h>'
      echo '#include <windows.h>'
      { grep -rLE 'openssl|pugixml|google/protobuf|<sqlite3|<rocksdb/|ketama\.hpp|open_psa|lz4\.h|zstd\.h' "include/perdure/$part.hpp" "include/perdure/$part" || true; } |
          grep -v /detail/ | sort | sed 's|^include/\(.*\)|#include <\1>|'
    } >"$build/behind_$part.cpp"
    objects -O0 <<<"$build/behind_$part.cpp" >/dev/null || failed=1

    mapfile -t made < <(objects "${flags[@]}" <"$build/$part.list")
    if ! link "$build/$part.exe" "${made[@]}" "$main" "${linked[@]}" "${library[@]}" 2>"$build/$part.log"; then
        echo "$part does not link:"; head -5 "$build/$part.log"; failed=1
        continue
    fi
    printf '%-14s ' "$part"
    run_tests "$part" || failed=1
    grep -E '^(All tests passed|test cases:|assertions:)' "$build/$part.log" || tail -n 5 "$build/$part.log"
done

# README's counter, killed and started again. What it did when it was killed may be counted and not printed.
if [[ " ${parts[*]} " == *" durable "* ]]; then
    say "a durable counter is killed twice"
    counter=$(objects -O0 -DPERDURE_SEPARATE_COMPILATION <<<examples/1_tutorial/counter.cpp)
    link "$build/counter.exe" "$counter" "${engines[@]}" "${library[@]}"
    rm -rf "$build/counter.state"
    for life in 1 2 3; do
        (cd "$build" && timeout -s KILL 3 wine counter.exe || true) 2>/dev/null | tr -d '\r' | tee "$build/counts-$life" | tail -n 1
    done
    cat "$build"/counts-? | awk '$2 <= last || $2 > last + 2 { wrong = 1 } { last = $2 } END { exit wrong || NR < 6 }' ||
        { echo "the counter did not go on where it was"; failed=1; }
fi
exit $failed
