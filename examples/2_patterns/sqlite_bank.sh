#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# sqlite_bank.sh BANK PERDURE_CTL: kills the leader, wipes a member, and restores the bank to just before a bad transfer.
# The sqlite3 shell checks the books in each copy.
set -euo pipefail
bank=$(realpath "$1") ctl=$(realpath "$2")
work=$(mktemp -d)
cd "$work"
trap 'kill -9 $(jobs -p) 2>/dev/null || true; wait 2>/dev/null; rm -rf "$work"' EXIT
export PERDURE_CTL_AT=127.0.0.1:7141,127.0.0.1:7142,127.0.0.1:7143

fail() { echo "$*" >&2; exit 1; }
start() { for member; do "$bank" serve "$member" & pids[member]=$!; done; }
crash() { kill -9 "${pids[$1]}"; wait "${pids[$1]}" 2>/dev/null || true; }
pay() { for key; do "$bank" pay "order-$key" ann bob 10 >/dev/null; done; }
eventually() {
    local deadline=$((SECONDS + 60))
    until "$@" >answer 2>&1; do
        (( SECONDS < deadline )) || fail "$* fails: $(cat answer)"
        sleep 0.2
    done
}
is_backed_up() { [[ $("$ctl" times backup | sed -nE 's/.*positions [0-9]+ to ([0-9]+).*/\1/p' | tail -n 1) -ge $1 ]]; }
# A running member locks its database, so this stops them.
check_books() {
    eventually "$ctl" health
    "$ctl" snapshot >/dev/null # Each member has then applied its commands.
    kill "${pids[@]}"
    for member in 1 2 3; do
        wait "${pids[member]}"
        books=$(sqlite3 "bank-$member/database/state.sqlite" "PRAGMA integrity_check" \
            "SELECT name, cents FROM accounts ORDER BY name" "SELECT count(*), sum(cents) FROM transfers" | xargs)
        echo "  member $member: $books"
        [[ $books == "$1" ]] || fail "expected $1"
    done
}

start 1 2 3
eventually "$ctl" health
pay 1 2 3
if "$bank" pay overdraft ann bob 5000 2>/dev/null; then fail "an overdraft was accepted"; fi

leader=$("$ctl" status --json | grep -oE '"leader": ?[0-9]+' | sed -n '1s/[^0-9]//gp')
echo "killing the leader, member $leader"
crash "$leader"
pay 3 4 5 # The repeated order has no second effect.
start "$leader"
eventually "$ctl" health

wiped=$((leader % 3 + 1))
echo "wiping member $wiped"
"$ctl" snapshot >/dev/null
crash $wiped
rm -r bank-$wiped
pay 6 7
start $wiped

bad=$("$bank" pay mistake ann bob 900)
echo "a bad transfer at position $bad leaves ann $("$bank" balance ann) cents"
eventually is_backed_up "$bad" # A backup lags by its interval, and a restore refuses a position that it lacks.
"$ctl" restore backup restored --position $((bad - 1))
check_books "ok ann|30 bob|1970 8|970"

echo "continuing from position $((bad - 1))"
mkdir old
mv bank-? backup old
mv restored bank-1
start 1 2 3
pay 7 8
check_books "ok ann|920 bob|1080 8|80"
