#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh
source scripts/toolchains.sh

seeds=${1:-100}
if [[ ! $seeds =~ ^[1-9][0-9]*$ ]]; then
    cat <<'USAGE'
tests/evidence/porcupine.sh [SEEDS]: records histories of a simulated group, and lets perdure's checker and Porcupine judge each.
It runs SEEDS seeds (100) without a bug, and a quarter as many with each of four planted bugs.

Exit status: 0 the checkers agree, 1 they do not, 2 wrong usage, 3 something cannot be installed or built here.
USAGE
    if [[ $seeds == --help || $seeds == -h ]]; then exit 0; else exit 2; fi
fi

need_go
refresh_package_lists
need /etc/ssl/certs/ca-certificates.crt ca-certificates
install_needed
tests/evidence/bugs.sh build --search search/linearizability ${PERDURE_JOBS:+--jobs "$PERDURE_JOBS"}
build=$PWD/build/evidence
(cd tests/evidence/porcupine && go build -buildvcs=false -o "$build/porcupine" .) || exit 3

cd "$build" # The search finds its data from there.
rm -rf "$build/histories"
mkdir "$build/histories"
record() {
    local seed
    for seed in $(seq "$2"); do
        PERDURE_BUG=$1 PERDURE_SEED=$seed PERDURE_SEEDS=1 PERDURE_RECORD=$build/histories/$1-$seed \
            PERDURE_KEEP=all "$build/search_linearizability" >/dev/null 2>&1 || true # The file has its verdict.
        if [[ $1 == none && $(head -n 1 "$build/histories/$1-$seed") != holds ]]; then
            echo "the history of seed $seed is not linearizable, without a planted bug" >&2
            exit 1
        fi
    done
}
record none "$seeds"
for bug in etcd-20418 redisraft-22 kafka-101 nuraft-57; do record $bug $(((seeds + 3) / 4)); done
"$build/porcupine" "$build"/histories/*
