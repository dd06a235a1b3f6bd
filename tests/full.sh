#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -uo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh
source scripts/stages.sh

parts=(bytes ring placement availability world detector retry repair wal snapshot durable replicated standby workflow transaction simulation)

# Each row has the words that choose it, its name, and its command. Rows for `services` first install the servers.
checks() {
    local part
    for part in "${parts[@]}"; do
        echo "$part | $part: long searches, examples and benchmarks | PERDURE_THOROUGH=1 tests/run.sh --all --without services '$part(\\b|_)'"
    done
    cat <<'CHECKS'
searches replicated workflow retry | long searches across parts | PERDURE_THOROUGH=1 tests/run.sh --all evidence/
searches wal | the search: logs | PERDURE_THOROUGH=1 tests/run.sh search/log
searches replicated | the search: groups and coordination | PERDURE_THOROUGH=1 tests/run.sh search/{group,coordination}
searches wal | log: 2 000 kills | PERDURE_CYCLES=2000 tests/run.sh wal/kill_soak
searches durable | durable state, 2 000 seeds | PERDURE_SEEDS=2000 tests/run.sh search/durable durable/keys
searches replicated | groups, 2 000 seeds | PERDURE_SEEDS=2000 tests/run.sh search/linearizability
searches replicated | the replica, explored further | PERDURE_BOUNDS="2 1 1 1 0 0" tests/run.sh evidence/explored
searches placement | placement, 20 000 random clusters | PERDURE_SEEDS=20000 tests/run.sh placement/{load_report,loss,movement_plan,placement_codec,placement_map,replica_ring}
searches placement | placement, 3 000 rebalances with failures | PERDURE_SEEDS=3000 tests/run.sh placement/rebalance
searches simulation | Porcupine, 2 000 histories | tests/evidence/porcupine.sh 1000
programs simulation | RocksDB in the simulator | tests/programs/rocksdb.sh
databases durable replicated | SQLite and RocksDB under kills and power cuts, and the bank | tests/run.sh --all databases/ sqlite_bank
searches | soak, 30 minutes | tests/soak.sh 0.5
services retry | retry with Redis and PostgreSQL | tests/run.sh retry/services
services snapshot | snapshots in an S3 server | scripts/versitygw_install.sh && tests/run.sh snapshot/services snapshot_s3
services replicated | coordination by etcd | PERDURE_THOROUGH=1 tests/run.sh replicated/etcd_servers coordination_etcd
services replicated | coordination by the newest etcd | PERDURE_THOROUGH=1 tests/servers.sh --newest-etcd
services transaction | transactions with PostgreSQL | tests/run.sh transaction/postgresql transaction_postgresql
services workflow | traces in an OpenTelemetry Collector | scripts/collector_install.sh && tests/run.sh workflow_traces
services world | metrics in Prometheus | . scripts/system.sh && . scripts/toolchains.sh && need_prometheus && tests/run.sh metrics/prometheus
services snapshot | a task of Spark, whose processes are killed | examples/3_advanced/batch/spark.sh
services snapshot | a task of MapReduce, whose processes are killed | examples/3_advanced/batch/mapreduce.sh
services snapshot | snapshots in HDFS, whose processes are killed | examples/3_advanced/hdfs/hdfs.sh
large | large test files, with all their seeds | PERDURE_THOROUGH=1 tests/run.sh --label large
examples | all examples that need no server | tests/run.sh --label example --without services
examples replicated | a gRPC service, whose leader is killed | examples/3_advanced/grpc/run.sh
examples | the order service's files for Kubernetes and systemd | tests/system/orders/validate.sh
drills examples replicated standby | the order service's alerts and drills, with 500 MB or PERDURE_MEGABYTES | tests/system/orders/drills.sh
fuzzers | each fuzzer for ten seconds | tests/fuzz.sh --quick
examples system | system tests that need no server | tests/run.sh --label system --without services
examples system | failover simulation, 2 000 seeds | tests/run.sh failover_simulation && build/dev/tests/system/failover/failover_simulation --seeds 2000
examples system | failover, random faults, 5 minutes | examples/run.sh --minutes 5
benchmarks | benchmarks, with tiny sizes | tests/run.sh --label benchmark
benchmarks | groups beside other libraries, in two short turns | benchmarks/replicated/compare.sh --only one --turns 2 --seconds 0.1
benchmarks | the detector beside memberlist, with few nodes | benchmarks/membership/compare.sh --nodes 5 --peers 20 --seconds 1 --crashes 1
bugs | planted bugs, at the recorded seeds | tests/evidence/bugs.sh replay
bugs | planted bugs, searched anew | tests/evidence/bugs.sh search
headers | headers: linked twice, without compiled engines, and their cost | tests/run.sh --label headers
headers compilers | headers with the newest GCC and with libc++ | tests/headers/newest.sh
packages | projects that use the package, a subdirectory, a copy or pkg-config | tests/run.sh --label packages
packages | the vcpkg port | packaging/vcpkg/run.sh
released | released programs and data | tests/released.sh
compilers | Debian's compilers | tests/compilers.sh
compilers | newest GCC and Boost | tests/run.sh --compiler newest-gcc --with large
compilers | the tests of tests/run.sh under the address sanitizer | tests/run.sh --compiler newest-clang --sanitizer address
compilers availability placement ring | arithmetic under the address sanitizer | tests/run.sh --compiler newest-clang --sanitizer address --all availability/ placement/ ring/
foreign | formats on a big-endian and on a 32-bit machine | tests/foreign.sh
windows | Windows, by MinGW-w64 and Wine | tests/windows.sh
macos | the headers as macOS sees them | tests/macos.sh
CHECKS
}

topics() { checks | cut -d '|' -f 1 | tr -s ' ' '\n' | awk '!seen[$0]++'; }

usage() {
    cat <<USAGE
tests/full.sh: the checks that are too slow for .ci/run, or need real servers. It installs what they need on Debian and Ubuntu.

  tests/full.sh                   everything; many hours on two cores
  tests/full.sh PART...           only the checks of these parts or topics
  tests/full.sh --list [PART...]  prints the commands, each of which also works alone

$(topics | xargs | fold -s -w 120)

Exit status: 0 all passed, 1 something failed, 2 wrong usage.
USAGE
}

install_servers() {
    refresh_package_lists
    need redis-server redis-server
    need etcd etcd-server
    need /usr/lib/postgresql postgresql
    need /usr/sbin/pgbouncer pgbouncer
    need curl curl
    install_needed
}

list= asked=()
for argument; do
    case $argument in
        --help|-h) usage; exit 0 ;;
        --list) list=yes ;;
        --table) exec tests/compilers.sh --short "${@:2}" ;;
        *) if ! topics | grep -Fx -- "${argument#--}" >/dev/null; then
               echo "tests/full.sh: '$argument' is no part or topic; there are $(topics | xargs)" >&2
               exit 2
           fi
           asked+=("${argument#--}") ;;
    esac
done

is_asked() {
    local topic
    for topic in "${asked[@]}"; do [[ " $1 " == *" $topic "* ]] && return; done
    (( ${#asked[@]} == 0 ))
}

has_servers=
while IFS='|' read -r -u 3 words name command; do
    is_asked "$words" || continue
    if [[ -n $list ]]; then echo "${command# } #${name% }"; continue; fi
    if [[ $words == services* && -z $has_servers ]]; then stage "installing the servers" install_servers; has_servers=yes; fi
    name=${name# }
    stage "${name% }" eval "$command"
done 3< <(checks)
[[ -n $list ]] || finish_stages
