#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# etcd_servers.sh PROGRAM: runs PROGRAM beside three members of an etcd, which it kills and freezes. ETCD names another one than `etcd`.
# Cases that need a quiet machine run only with PERDURE_THOROUGH.
set -euo pipefail
program=$(realpath "$1")
PERDURE_ETCD=$(realpath "$(dirname "$0")/../../../scripts/etcd.sh")
source "$PERDURE_ETCD"
command -v "${ETCD:-etcd}" >/dev/null || { echo "skipped: etcd is not installed"; exit 77; }
work=$(mktemp -d)
cd "$work"
trap 'etcd_stop; cd tls && etcd_stop; rm -rf "$work"' EXIT
PERDURE_ETCD_PORT=$((20000 + $$ % 1000 * 10)) # Another one for who runs this at the same time.
export PERDURE_ETCD PERDURE_ETCD_PORT
# Leases of 2 s must not depend on the disk's speed. The test kills only processes, and those lose nothing without syncs.
export ETCD_UNSAFE_NO_FSYNC=true
export ETCD_PRE_VOTE=true # The default since etcd 3.5. Without it, a restarted member can delay an election beyond a lease.
export ETCD_BCRYPT_COST=4 # The fastest check of passwords.
etcd_start $PERDURE_ETCD_PORT 3

# One more etcd, which takes TLS alone, for the name localhost. Its authority has signed for a client too.
mkdir tls
signed() { # NAME AS
    openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -keyout "$1.key" -out request.pem
    openssl x509 -req -in request.pem -CA authority.pem -CAkey authority.key -CAcreateserial -days 2 -extfile <(echo "subjectAltName=DNS:$2") -out "$1.pem"
}
(
    cd tls
    for name in stranger authority; do
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj "/CN=$name" -keyout "$name.key" -out "$name.pem"
    done
    signed server localhost
    signed client client
) 2>tls/log || { cat tls/log; exit 1; }
(cd tls && ETCD_TLS=. etcd_start $((PERDURE_ETCD_PORT + 6)))
if (( $# == 1 )) && [[ -z ${PERDURE_THOROUGH:-} ]]; then set -- "$1" '~[timed]'; fi
"$program" "${@:2}"
