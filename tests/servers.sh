#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh
source scripts/toolchains.sh

usage() {
    cat <<'USAGE'
tests/servers.sh: installs Debian's etcd, PostgreSQL and PgBouncer, and tests perdure's clients with its own servers on 127.0.0.1.

  tests/servers.sh                  both suites
  tests/servers.sh --build-only     only installs the servers, and builds both suites
  tests/servers.sh --newest-etcd    the suite of etcd, with its newest release; building that takes a few minutes

PERDURE_THOROUGH=1 uses short leases, which need a quiet machine. The exit status is that of tests/run.sh.
USAGE
}

case $* in
    '' | --build-only) ;;
    --newest-etcd) need_newest_etcd; ETCD=$newest_etcd exec tests/run.sh replicated/coordination/etcd_servers ;;
    --help|-h) usage; exit 0 ;;
    *) usage >&2; exit 2 ;;
esac
refresh_package_lists
need_servers
install_needed
exec tests/run.sh "$@" replicated/coordination/etcd_servers '^transaction/postgresql'
