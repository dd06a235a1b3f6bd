#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
installed=$here/../../build/benchmarks/restate

seconds=20 warm_up=10 in_flight=256 partitions=3 partition_copies=1 processes=1 protocol=http2 state=eager
port=25100 # The first of 40. restate_load.js knows the offsets.

usage() {
    cat <<USAGE
The peer of benchmark_entities: transfers between 100 000 virtual objects on three nodes of Restate, on this machine. A call debits one
account, and sends the credit to another. Two nodes sync each record. It prints "transfers_per_second N", and fails if a balance is wrong.
It needs Linux, unshare, ip and Node.js 26, and installs Restate with npm in build/.

  --install             only installs
  --seconds N           the length of the measurement ($seconds)
  --warm-up N           the seconds of load before it ($warm_up)
  --in-flight N         concurrent calls ($in_flight)
  --partitions N        ($partitions)
  --partition-copies N  the nodes that apply each partition's log; with 1, no node stands by ($partition_copies)
  --processes N         of the service, 1 to 9 ($processes)
  --protocol NAME       from Restate to the service: http2, http2-buffered or http1 ($protocol)
  --state NAME          eager sends the state with each call, and lazy on request ($state)
USAGE
}

fail() { echo "$2" >&2; exit "$1"; }

arguments=("$@") only_installs=
while (( $# )); do
    case $1=${2:-} in
        --help=* | -h=*) usage; exit 0 ;;
        --install=*) only_installs=yes; shift; continue ;;
        --protocol=http2 | --protocol=http2-buffered | --protocol=http1 | --state=eager | --state=lazy) ;;
        --processes=[1-9] | --partition-copies=[1-3]) ;;
        --seconds=* | --warm-up=* | --in-flight=* | --partitions=*)
            [[ ${2:-} =~ ^[1-9][0-9]*$ ]] || fail 2 "$1 needs a positive whole number." ;;
        *) fail 2 "'$1 ${2:-}' is no option, or has a wrong value. See --help." ;;
    esac
    name=${1#--}
    declare "${name//-/_}=$2"
    shift 2
done

node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)' || fail 3 "This benchmark needs Node.js 26 or later."
mkdir -p "$installed"
cp "$here"/package*.json "$here"/restate_*.js "$installed"
cd "$installed"
if ! cmp -s package-lock.json node_modules/perdure-installed; then
    # The only install script would report the installation to Scarf.
    npm ci --ignore-scripts --no-audit --no-fund --no-update-notifier >&2
    cp package-lock.json node_modules/perdure-installed
fi
[[ -z $only_installs ]] || exit 0

# No option stops a node from asking GitHub for the newest release. So all processes run in a network that has only its own loopback.
if [[ -z ${PERDURE_OWN_NETWORK:-} ]]; then
    unshare --map-root-user --net true || fail 3 "This benchmark needs a network namespace. Allow user namespaces, or run it as root."
    PERDURE_OWN_NETWORK=yes exec unshare --map-root-user --net "$here/restate.sh" "${arguments[@]}"
fi
PATH=$PATH:/usr/sbin ip link set lo up

programs() { echo "$PWD"/node_modules/@restatedev/"$1"-*-*/bin/"$1"; }

work=$(mktemp -d)
started=()
clean_up() {
    local status=$?
    { kill -KILL "${started[@]}"; wait "${started[@]}"; } 2>/dev/null || true # The service's workers end with their primary.
    (( status == 0 )) || tail -n 10 "$work"/*.log >&2
    rm -rf "$work"
}
trap clean_up EXIT

for id in 1 2 3; do
    cat >"$work/$id.toml" <<END
node-name = "node$id"
force-node-id = $id
cluster-name = "${work##*/}"
base-dir = "$work"
auto-provision = false
listen-mode = "tcp"
bind-ip = "127.0.0.1"
advertised-host = "127.0.0.1"
bind-port = $((port + id))
disable-telemetry = true
disable-prometheus = true
log-filter = "warn"
rocksdb-disable-statistics = true
rocksdb-perf-level = "disable"
rocksdb-disable-wal-compression = true
rocksdb-disable-l0-l1-compression = true
rocksdb-block-size = "4 KiB"
default-journal-retention = "0s"
[metadata-client]
addresses = ["http://127.0.0.1:$((port + 1))", "http://127.0.0.1:$((port + 2))", "http://127.0.0.1:$((port + 3))"]
[ingress]
bind-port = $((port + 10 + id))
[admin]
bind-port = $((port + 20 + id))
disable-web-ui = true
[networking]
disable-compression = true
[log-server]
rocksdb-disable-wal-fsync = false
[worker]
max-command-batch-size = 256
[bifrost.replicated-loglet]
readahead-records = 1000
read-batch-size = "1 MiB"
END
    "$(programs restate-server)" --no-logo --config-file "$work/$id.toml" &>"$work/node$id.log" &
    started+=($!)
done
NODE_ENV=production RESTATE_LOGGING=ERROR node restate_service.js $((port + 30)) "$processes" "$protocol" "$state" &>"$work/service.log" &
started+=($!)

control() { "$(programs restatectl)" --address "http://127.0.0.1:$((port + 1))" --yes "$@"; }
for (( attempt = 1; ; ++attempt )); do
    sleep 0.5
    kill -0 "${started[@]}" || fail 1 "A process has ended at its start."
    control provision --num-partitions "$partitions" --log-provider replicated --log-replication 2 \
        --partition-replication "$partition_copies" &>"$work/provision.log" && break
    (( attempt < 60 )) || fail 1 "The cluster cannot be provisioned."
done

node restate_load.js "$port" "$processes" "$protocol" "$in_flight" "$warm_up" "$seconds"
