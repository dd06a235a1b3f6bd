#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# The peer of benchmark_workflow: DBOS, workflows in Python that keep their steps in a PostgreSQL with its own defaults, on this machine.
#
#   dbos.sh install              DBOS from PyPI, PostgreSQL from Debian's package
#   dbos.sh run WORKFLOWS STEPS  prints how many steps a second so many workflows do that begin at once
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
python=$root/build/benchmarks/dbos/bin/python
port=54323

case $1 in
install)
    cd "$root"
    source scripts/system.sh
    refresh_package_lists
    need_python
    python3 -c 'import ensurepip' 2>/dev/null || perdure_packages+=(python3-venv)
    need /usr/lib/postgresql postgresql
    install_needed
    if [[ ! -x $python ]]; then
        say "installing DBOS"
        python3 -m venv build/benchmarks/dbos
        "$python" -m pip install -q dbos==3.9.0
    fi ;;
run)
    source "$root/scripts/postgresql.sh"
    work=$(mktemp -d)
    cd "$work"
    trap 'postgresql_stop || true; rm -rf "$work"' EXIT
    postgresql_create
    postgresql_start $port
    # Threads do twice as many as its coroutines; their number and that of connections make no difference.
    "$python" - $port "$2" "$3" <<'END'
import sys
import time
from dbos import DBOS

port, workflows, steps = map(int, sys.argv[1:])
DBOS(config={"name": "benchmark", "application_version": "1", "log_level": "ERROR",
             "system_database_url": f"postgresql://postgres@127.0.0.1:{port}/dbos"})

@DBOS.step()
def one(i):
    return i

@DBOS.workflow()
def count(until):
    return sum(one(i) for i in range(until))

DBOS.launch()
begin = time.monotonic()
begun = [DBOS.start_workflow(count, steps) for _ in range(workflows)]
assert {w.get_result() for w in begun} == {sum(range(steps))}
print(workflows * steps / (time.monotonic() - begin))
DBOS.destroy()
END
    ;;
esac
