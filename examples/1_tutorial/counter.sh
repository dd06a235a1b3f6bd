#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# counter.sh PROGRAM: kills it twice while it counts. It must give no number twice, and only a kill may swallow one.
set -euo pipefail
program=$(realpath "$1")
work=$(mktemp -d)
cd "$work"
trap 'kill -9 $(jobs -p) 2>/dev/null || true; wait 2>/dev/null; rm -rf "$work"' EXIT

for life in 1 2 3; do
    : >"counts-$life"
    "$program" >>"counts-$life" &
    for (( i = 0; i != 600; ++i )); do # Until it has given three numbers.
        if (( $(wc -l <"counts-$life") >= 3 )); then break; fi
        sleep 0.1
    done
    kill -9 $!
    wait $! 2>/dev/null || true
done
cat counts-*
awk '{ if ($2 != last + 1 && !(FNR == 1 && NR > 1 && $2 == last + 2)) wrong = 1; last = $2 } END { exit wrong || NR < 9 }' counts-*
