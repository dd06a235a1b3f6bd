#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh

usage() {
    cat <<'USAGE'
benchmarks/run.sh: builds and runs the benchmarks, and saves their tables in build/benchmarks/results.

  benchmarks/run.sh            all of them; installs the peers (RocksDB, LevelDB, dqlite, Redis, libmemcached) where Debian has them
  benchmarks/run.sh ring wal   only these; the others keep their tables
  benchmarks/run.sh --print    only to the screen

Each program measures ours, the peers and the floors in turns in one run. On a shared machine believe the ratios.
USAGE
}

print= names=()
while (( $# )); do
    case $1 in
        --help|-h) usage; exit 0 ;;
        --print) print=yes; shift ;;
        -*) echo "benchmarks/run.sh: unknown argument '$1'" >&2; usage >&2; exit 2 ;;
        *) names+=("$1"); shift ;;
    esac
done

refresh_package_lists
need_build_tools
if [[ ${names[*]} != calls ]]; then # That one has no peers.
    need_databases
    need /usr/include/dqlite.h libdqlite-dev
    need /usr/include/leveldb/db.h libleveldb-dev
    need /usr/include/libmemcached/memcached.h libmemcached-dev
    need /usr/include/lz4.h liblz4-dev
    need /usr/include/zstd.h libzstd-dev
    need /usr/include/openssl/evp.h libssl-dev
    need /usr/bin/redis-server redis-server
    need valgrind valgrind
    need etcd etcd-server
fi
install_needed

build=build/benchmarks
cmake -S . -B "$build" -G Ninja -DCMAKE_BUILD_TYPE=Release -DPERDURE_BUILD_BENCHMARKS=ON >/dev/null
if (( ! ${#names[@]} )); then
    for fragment in benchmarks/*.cmake; do names+=("$(basename "$fragment" .cmake)"); done
fi
targets=()
for name in "${names[@]}"; do
    [[ -e benchmarks/$name.cmake ]] || { echo "there is no benchmark '$name'" >&2; exit 2; }
    targets+=("benchmark_$name")
done
say "building ${names[*]}"
cmake --build "$build" --target "${targets[@]}"

results=$build/results
mkdir -p "$results"
for name in "${names[@]}"; do
    say "$name"
    out=$(mktemp)
    if [[ $name == replicated ]] && benchmarks/etcd.sh install; then export PERDURE_ETCD=$PWD/benchmarks/etcd.sh; fi
    if [[ $name == engines ]]; then export PERDURE_ETCD=$PWD/scripts/etcd.sh; fi
    if [[ $name == workflow ]] && benchmarks/dbos.sh install; then export PERDURE_DBOS=$PWD/benchmarks/dbos.sh; fi
    if [[ $name == transaction ]] && benchmarks/postgresql.sh install; then
        export PERDURE_POSTGRESQL="$PWD/benchmarks/postgresql.sh $build/benchmarks/benchmark_transaction"
    fi
    if [[ $name == engines ]] && scripts/versitygw_install.sh; then
        source scripts/versitygw.sh
        server=$(mktemp -d -p "$build")
        pushd "$server" >/dev/null
        versitygw_start 24071
        popd >/dev/null
        export PERDURE_S3=http://127.0.0.1:24071
    fi
    driver=()
    if [[ $name == databases ]]; then driver=(benchmarks/databases/measure.py); fi
    "${driver[@]}" "$build/benchmarks/benchmark_$name" | tee "$out"
    if [[ $name == transaction && -n ${PERDURE_POSTGRESQL:-} ]]; then
        { echo; benchmarks/postgresql.sh "$build/benchmarks/benchmark_transaction" 11 callers; } | tee -a "$out"
    fi
    if [[ $name == replicated ]]; then benchmarks/replicated/compare.sh | tee -a "$out"; fi
    if [[ $name == heartbeats ]]; then benchmarks/membership/compare.sh | tee -a "$out"; fi
    if [[ $name == engines && -n ${PERDURE_S3:-} ]]; then
        versitygw_stop
        rm -rf "$server"
    fi
    if [[ -z $print ]]; then
        {
            echo "## $name"
            echo
            echo "\`benchmarks/run.sh $name\`, $(date -u +%Y-%m-%d), $(nproc) cores of $(sed -n 's/^model name\s*: //p' /proc/cpuinfo | head -1) (shared),"
            echo "$(. /etc/os-release; echo "$PRETTY_NAME"), $(g++ --version | head -1), -O3."
            echo
            # Markdown shows a table only between blank lines.
            awk '{ is_row = /^\|/ } NR > 1 && is_row != was_row { print "" } { print; was_row = is_row }' "$out" | cat -s
            echo
        } >"$results/$name.md"
        say "saved as $results/$name.md"
    fi
    rm -f "$out"
done
