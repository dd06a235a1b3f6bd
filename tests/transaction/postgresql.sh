#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# postgresql.sh PROGRAM: runs PROGRAM beside a PostgreSQL.
set -euo pipefail
program=$(realpath "$1")
source "$(dirname "$0")/../../scripts/postgresql.sh"
command -v initdb >/dev/null || { echo "skipped: PostgreSQL is not installed"; exit 77; }
work=$(mktemp -d)
cd "$work"
trap 'postgresql_stop immediate || true; (cd standby && postgresql_stop immediate) || true; rm -rf "$work"' EXIT
export PERDURE_POSTGRESQL_PORT=$((20000 + $$ % 10000)) # Another one for who runs this at the same time.
export PERDURE_POSTGRESQL="hostaddr=127.0.0.1 port=$PERDURE_POSTGRESQL_PORT user=postgres dbname=postgres"
postgresql_create
postgresql_start "$PERDURE_POSTGRESQL_PORT" max_prepared_transactions=16 fsync=off
standby_port=$((PERDURE_POSTGRESQL_PORT - 10000))
export PERDURE_POSTGRESQL_STANDBY="hostaddr=127.0.0.1 port=$standby_port user=postgres dbname=postgres"
mkdir standby
( # A server that stays in recovery, and answers queries.
    cd standby
    postgresql_create
    "${postgresql_user[@]}" touch data/standby.signal
    postgresql_start "$standby_port" max_prepared_transactions=16 fsync=off
)
"$program" "${@:2}"
