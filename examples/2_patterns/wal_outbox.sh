#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0

# Kills both ends of the outbox halfway, and checks that each order arrives: wal_outbox.sh PROGRAM
set -euo pipefail
program=$(realpath "$1")
work=$(mktemp -d)
trap 'kill -9 $(jobs -p) 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"

touch received
"$program" consume 200 >>received &
consumer=$!
"$program" produce 100 >/dev/null &
producer=$!
until grep -qx 'order 50' received; do
    kill -0 "$consumer"
    sleep 0.01
done
{ kill -9 "$consumer" "$producer" || true; wait; } 2>/dev/null

mkdir moved
mv outbox moved
cd moved
mv ../received .
"$program" produce 200 >produced &
"$program" consume 200 >>received
wait $!
grep -x 'the outbox has had 200 orders' produced
diff <(awk '!seen[$0]++' received) <(seq -f 'order %g' 200)
[[ -z $("$program" consume 200) ]]

# The producer gets a new volume.
rm -r outbox
"$program" produce 250 >/dev/null
diff <("$program" consume 250) <(seq -f 'order %g' 250)
echo "all 200 orders have arrived in order"
