#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
#   postgresql.sh PROGRAM       runs PROGRAM beside a PostgreSQL: directly, and then through PgBouncer under an alias
#   postgresql.sh kill|start    for PROGRAM: stops both servers as in a crash, or starts them again
set -euo pipefail
PERDURE_POSTGRESQL_SCRIPT=$(realpath "$0")
source "$(dirname "$0")/../../scripts/postgresql.sh"
start_servers() {
    postgresql_start "$PERDURE_POSTGRESQL_PORT" max_prepared_transactions=64 fsync=off
    pgbouncer_start $((PERDURE_POSTGRESQL_PORT + 1)) "$PERDURE_POSTGRESQL_PORT" teller
}
kill_servers() { pgbouncer_stop; postgresql_stop immediate; }
case $1 in kill|start) "$1_servers"; exit ;; esac

program=$(realpath "$1")
for server in initdb pgbouncer; do
    command -v $server >/dev/null || { echo "skipped: $server is not installed; tests/servers.sh installs it"; exit 77; }
done
work=$(mktemp -d)
cd "$work"
trap 'kill_servers || true; (cd standby && postgresql_stop immediate) || true; rm -rf "$work"' EXIT
port=$((10000 + $$ % 3000 * 3)) # Concurrent runs get other ports.
at() { echo "hostaddr=127.0.0.1 port=$1 user=postgres dbname=$2"; }
PERDURE_POSTGRESQL_STANDBY=$(at $((port + 2)) postgres)
export PERDURE_POSTGRESQL_PORT=$port PERDURE_POSTGRESQL_SCRIPT PERDURE_POSTGRESQL_STANDBY
postgresql_create --no-sync
"${postgresql_user[@]}" mkdir standby
cp -a data standby
( # A server that stays in recovery, and answers queries.
    cd standby
    "${postgresql_user[@]}" touch data/standby.signal
    postgresql_start $((port + 2)) max_prepared_transactions=64 fsync=off
)
start_servers
psql -qX "$(at $port postgres)" -c "CREATE ROLE tenant" -c "CREATE USER teller IN ROLE tenant" -c "CREATE DATABASE empty"
status=0
for connection in "$(at $port postgres)" "$(at $((port + 1)) alias)"; do
    echo "$connection"
    PERDURE_POSTGRESQL=$connection "$program" "${@:2}" || status=1
done
exit $status
