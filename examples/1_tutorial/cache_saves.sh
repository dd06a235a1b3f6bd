#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# cache_saves.sh PROGRAM: the cache server must survive a failed save, repeat it, and save nothing while it is idle.
set -euo pipefail
program=$(realpath "$1")
base=$((4100 + $$ % 300 * 3)) # Concurrent runs get other ports.
work=$(mktemp -d)
cd "$work"
trap 'kill -9 $(jobs -p) 2>/dev/null || true; wait 2>/dev/null; cat output; rm -rf "$work"' EXIT

fail() { echo "$1"; exit 1; }
answers() { [[ $({ echo "$1" >&3 && head -1 <&3; } 2>/dev/null 3<>"/dev/tcp/127.0.0.1/$((base + 1))") == "$2" ]]; }
eventually() {
    until "$@"; do
        if (( SECONDS > 100 )) || ! kill -0 "$server"; then fail "never true: $*"; fi
        sleep 0.1
    done
}

"$program" 1 "$base" . >output 2>&1 &
server=$!
eventually answers ping "unknown request"

# A file in the place of the directory makes saves fail, even for root.
mv snapshots away
touch snapshots
for key in key{1..50}; do # The node owns a third of the keys.
    if answers "put $key lamp" ok; then break; fi
done
eventually grep -q "cannot save" output
answers "get $key" "value lamp" || fail "it does not answer after a failed save"

rm snapshots
mv -T away snapshots
eventually grep -q "saves again" output
saved=$(ls snapshots/*.snap)
sleep 2
[[ $(ls snapshots/*.snap) == "$saved" ]] || fail "it has saved an unchanged table"
