#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh

usage() {
    cat <<'USAGE'
tests/packages/starter.sh runs the manual's own commands in a temporary directory. It installs perdure there, builds and runs a copy of
the starter's durable program and its test, and tries the CMake lines of docs/packages.md.

  --replicated    also builds the starter's replicated program, and runs it on three processes
  --services      also builds copies of the order service and the gRPC service
USAGE
}
replicated= services=
for argument; do
    case $argument in
        --replicated) replicated=yes ;;
        --services) services=yes ;;
        --help | -h) usage; exit 0 ;;
        *) usage >&2; exit 2 ;;
    esac
done

refresh_package_lists
need_build_tools
need make make
need git git
if [[ -n $services ]]; then need_grpc; need pkg-config pkgconf; need_python; fi
install_needed

checkout=$PWD place=$(realpath "$(mktemp -d)")
trap 'rm -rf "$place"' EXIT
export DESTDIR=$place/system CMAKE_PREFIX_PATH=$place/system/usr/local
export CXXFLAGS="-Wall -Wextra -Werror" CTEST_OUTPUT_ON_FAILURE=1 CMAKE_BUILD_PARALLEL_LEVEL=${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}
# All projects below share one compilation of each engine.
export CMAKE_CXX_COMPILER_LAUNCHER=ccache CCACHE_BASEDIR=$place

# block <page> <mark>: the code after the comment <!-- mark -->. Fails if there is none.
block() {
    sed -n "/^<!-- $2 -->\$/,/^\`\`\`\$/p" "$checkout/$1" | sed '1,2d; $d' | grep . || { echo "$1 has no block '$2'" >&2; return 1; }
}

# follow <page> <mark> [directory]: runs each line of that block, starting there or in the clone. The system's packages are installed already.
follow() {
    local lines line
    say "$1: $2"
    lines=$(block "$@" | sed '/apt-get/d; s/sudo //g')
    cd "${3:-$place/perdure}"
    while read -r -u 3 line; do
        eval "$line" >"$place/log" 2>&1 || { cat "$place/log"; echo "failed: $line"; exit 1; }
    done 3<<<"$lines"
}

# The system may have another perdure.
found_our_package() { grep "^perdure_DIR:PATH=$DESTDIR/" build/CMakeCache.txt; }

# uses_precompiled_header <target>: GCC ignores one that does not fit without a warning, but its preprocessor names one that does.
uses_precompiled_header() {
    local object=CMakeFiles/$1.dir/$1.cpp.o command
    command=$(ninja -C build -t commands -s "$object")
    if grep -q -e -include-pch <<<"$command"; then return; fi # Clang fails instead of ignoring it.
    (cd build && eval "${command/-o $object -c/-E -fpch-preprocess}") >"$place/log"
    grep '^#pragma GCC pch_preprocess' "$place/log" || { echo "failed: $1.cpp does not use its precompiled header"; exit 1; }
}

# configure <mark> <options of CMake...>: makes a project of the counter and that block of docs/packages.md.
configure() {
    say "docs/packages.md: $*"
    cd "$(mktemp -d -p "$place")"
    cp "$checkout/examples/1_tutorial/counter.cpp" .
    printf '%s\n' "cmake_minimum_required(VERSION 4.4)" "project(my_service CXX)" "$(block docs/packages.md scan)" \
        "add_executable(my_service counter.cpp)" >CMakeLists.txt
    block docs/packages.md "$1" | sed "s|<address>|$place/perdure|; s|<commit>|$commit|" >>CMakeLists.txt
    cmake -B build -G Ninja --log-level=ERROR "${@:2}"
}

# Unlike a real clone, this one includes uncommitted changes.
git init -q -b main "$place/perdure"
cp -r CMakeLists.txt cmake examples include "$place/perdure"
cd "$place/perdure"
git add .
git -c user.name=perdure -c user.email=perdure@example.org commit -q -m perdure
commit=$(git rev-parse HEAD)

follow docs/packages.md reader
follow docs/packages.md install
for page in README.md docs/tutorial.md; do diff <(block docs/packages.md install) <(block $page install); done

follow docs/tutorial.md starter
grep "100% tests passed" "$place/log" # CTest also succeeds without any test.
found_our_package
"$checkout/examples/1_tutorial/counter.sh" build/durable
uses_precompiled_header durable
uses_precompiled_header counter_test
if [[ -n $replicated ]]; then
    follow docs/tutorial.md replicated "$PWD"
    uses_precompiled_header replicated
    "$checkout/examples/1_tutorial/replicated.sh" build/replicated
fi

configure find_package
found_our_package
cmake --build build
"$checkout/examples/1_tutorial/counter.sh" build/my_service
configure FetchContent
found_our_package
configure FetchContent -DFETCHCONTENT_TRY_FIND_PACKAGE_MODE=NEVER
diff -r "$checkout/include" build/_deps/perdure-src/include

if [[ -n $services ]]; then
    follow docs/operations.md orders
    found_our_package
    python3 -B "$checkout/tests/system/orders/protocols.py" "$PWD/build/orders"
    follow docs/hosts.md grpc
    found_our_package
    ls build/{grpc_server,stock.py,stock_pb2.py}
fi
echo passed
