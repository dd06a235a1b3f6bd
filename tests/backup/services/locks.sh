#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# locks.sh PROGRAM [CASE...]: runs locks.py against an S3 server on this machine. It waits for real leases, so it takes two minutes.
set -euo pipefail
program=$(realpath "$1")
here=$(dirname "$(realpath "$0")")
source "$here/../../../scripts/versitygw.sh"
[[ -x $versitygw ]] || { echo "skipped: versitygw is not installed; scripts/versitygw_install.sh builds it"; exit 77; }
unshare --map-root-user --mount --uts true || { echo "skipped: a copy with the same path and host name needs namespaces"; exit 77; }
work=$(mktemp -d)
cd "$work"
trap 'versitygw_stop KILL || true; cd /; rm -rf "$work"' EXIT
port=$((20000 + $$ % 1000 * 10))
versitygw_start $port
python3 -B "$here/locks.py" "$program" $port "${@:2}"
