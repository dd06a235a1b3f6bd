#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Installs the peers, and builds the programs that run.py names.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh
source scripts/toolchains.sh
build=$PWD/build/headline

refresh_package_lists
need_build_tools
need_databases
need /usr/include/dqlite.h libdqlite-dev
need /usr/include/libmemcached/memcached.h libmemcached-dev
need /usr/include/leveldb/db.h libleveldb-dev
need /etc/ssl/certs/ca-certificates.crt ca-certificates
need redis-server redis-server
need scram scram
install_needed

cmake -S . -B "$build" -G Ninja -DCMAKE_BUILD_TYPE=Release -DCMAKE_CXX_FLAGS_RELEASE="-O2 -DNDEBUG" \
    -DPERDURE_BUILD_BENCHMARKS=ON >/dev/null

# build_go <directory> <program>
build_go() {
    need_go
    say "building $2"
    CGO_ENABLED=0 go build -C "benchmarks/$1" -buildvcs=false -o "$build/benchmarks/$2"
}

# build_rust <directory> <file>
build_rust() {
    need_rust
    say "building $2"
    cargo build --quiet --release --locked --manifest-path "benchmarks/$1/Cargo.toml" --target-dir "$build/rust"
    cp "$build/rust/release/$2" "$build/benchmarks"
}

targets=()
for program; do
    case $program in
        memberlist) build_go membership/memberlist memberlist_node ;;
        ring_go) build_go ring/go ring_go ;;
        ring_rust) build_rust ring/rust ring_rust ;;
        snapshot_rust) build_rust snapshot/rust libsnapshot_rust.so ;;
        wal_rust) build_rust wal/rust libwal_rust.so ;;
        dragonboat | hashicorp) build_go "replicated/peers/$program" "${program}_member" ;;
        *) targets+=("$program") ;;
    esac
done
if (( ${#targets[@]} )); then cmake --build "$build" --parallel "$(nproc)" --target "${targets[@]}"; fi
