#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# The peer of benchmark_transaction: two databases of a PostgreSQL with its own defaults, on this machine.
#
#   postgresql.sh install               from Debian's package
#   postgresql.sh PROGRAM TRANSACTIONS  prints how many transactions a second the program does over both
#   postgresql.sh PROGRAM TURNS callers prints its comparison with two-phase commit on plain libpq
set -euo pipefail
cd "$(dirname "$0")/.."
if [[ $1 == install ]]; then
    source scripts/system.sh
    refresh_package_lists
    need /usr/lib/postgresql postgresql
    install_needed
    exit
fi
program=$(realpath "$1")
source scripts/postgresql.sh
work=$(mktemp -d -p .)
cd "$work"
trap 'postgresql_stop immediate || true; cd ..; rm -rf "$work"' EXIT
port=54324
postgresql_create
postgresql_start $port max_prepared_transactions=600 max_connections=600
at() { echo "hostaddr=127.0.0.1 port=$port user=postgres dbname=$1"; }
for database in a b; do
    psql -q "$(at postgres)" -c "CREATE DATABASE $database"
    psql -q "$(at $database)" -c 'CREATE TABLE account (id int PRIMARY KEY, cents bigint)' \
        -c 'INSERT INTO account SELECT id, 0 FROM generate_series(0, 1023) AS id'
done
"$program" "${3:-postgresql}" "$2" "$(at a)" "$(at b)"
