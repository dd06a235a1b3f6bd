#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# transaction_postgresql.sh PROGRAM: a PostgreSQL with two databases, killed while PROGRAM moves money between them. Nothing is lost, nothing stays in doubt.
set -euo pipefail
program=$(realpath "$1")
source "$(dirname "$0")/../../scripts/postgresql.sh"
command -v initdb >/dev/null || { echo "skipped: PostgreSQL is not installed"; exit 77; }
work=$(mktemp -d)
cd "$work"
trap 'postgresql_stop immediate || true; rm -rf "$work"' EXIT
port=$((10000 + $$ % 10000)) # Another one for who runs this at the same time.

start() { postgresql_start $port max_prepared_transactions=32 restart_after_crash=off; }
ask() { psql -h 127.0.0.1 -p $port -U postgres -At -d "$1" -c "$2"; }
at() { echo "hostaddr=127.0.0.1 port=$port user=postgres dbname=$1"; }

postgresql_create
start
for database in bank shop; do
    ask postgres "CREATE DATABASE $database" >/dev/null
    ask $database "CREATE TABLE account (cents bigint CHECK (cents >= 0))" >/dev/null
done
ask bank "INSERT INTO account VALUES (2000)" >/dev/null
ask shop "INSERT INTO account VALUES (0)" >/dev/null

mkdir run
"$program" "$(at bank)" "$(at shop)" >out 2>&1 &
for (( killed = 0; killed != 3; ++killed )); do
    sleep 0.1 # All payments may take only half a second.
    if ! kill -0 $! 2>/dev/null; then break; fi
    postgresql_stop immediate # Without a word to anybody, as in a crash.
    start
done
wait $! || { cat out; exit 1; }
cat out
echo "the databases were killed $killed times"
bank=$(ask bank "SELECT cents FROM account") shop=$(ask shop "SELECT cents FROM account")
savings=$(sed -n 's/ cents in the savings.*//p' out)
echo "$bank cents in the bank, $shop in the shop, $savings in the savings: $((bank + shop + savings)) of 2000"
doubt=$(ask postgres "SELECT count(*) FROM pg_prepared_xacts")
echo "$doubt transactions in doubt"
[[ $((bank + shop + savings)) == 2000 && $killed != 0 && $doubt == 0 ]] && grep -q ' 0 changes in doubt' out
