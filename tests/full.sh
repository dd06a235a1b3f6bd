#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -uo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh
source scripts/stages.sh

# A part chooses the tests that have its name, and those in `also`.
parts=(bytes ring placement availability world detector retry repair wal snapshot durable databases backup replicated sharded entities standby workflow transaction simulation)
declare -A also=([wal]="search/log evidence/cut_write" [retry]=evidence/ [workflow]=evidence/ [databases]=sqlite_bank
    [durable]="search/{database,skips} databases/ sqlite_bank" [replicated]="search/{group,slow_links,coordination,linearizability} evidence/ databases/ sqlite_bank")
# These topics also run their rows of scripts/release.sh.
forwarded=(searches compilers drills fuzzers foreign windows macos)

# Each row has the words that choose it, its name, and its command. Rows for `services` first install the servers.
# Every test of the ordinary build is in exactly one row.
checks() {
    cat <<'CHECKS'
once | every test is in exactly one row | tests/full.sh --count
tests searches | the tests of all parts, with all their seeds | PERDURE_THOROUGH=1 tests/run.sh --all --without large --without programs --without example --without system --without benchmark --without headers --without packages --without services
searches | 200 more seeds of each service | PERDURE_SEED=121 PERDURE_SEEDS=200 tests/run.sh --label search '^search/'
large searches | large test files, with all their seeds | PERDURE_THOROUGH=1 tests/run.sh --label large
programs | unchanged programs in the simulator | PERDURE_THOROUGH=1 tests/run.sh --label programs
programs simulation | RocksDB in the simulator | tests/programs/rocksdb.sh
examples | all examples that need no server | tests/run.sh --label example --without services
examples replicated | a gRPC service, whose leader is killed | examples/3_advanced/grpc/run.sh
examples | the order service's files for Kubernetes and systemd | tests/system/orders/validate.sh
examples | copies of the starter, the order service and the gRPC service | tests/packages/starter.sh --replicated --services
examples system | system tests that need no server | tests/run.sh --label system --without services '^(?!month/)'
month | the manual's recipes on ordinary days | tests/run.sh month/all
system wal snapshot durable databases replicated | power cuts under real file systems | tests/system/power_cuts/run.sh
system replicated | network faults on hosts with real TCP | tests/system/network/run.sh
system replicated | the tutorial on three hosts, and strangers | tests/system/network/access.sh
system sharded | a cluster that grows, loses nodes and is restored | scripts/versitygw_install.sh && tests/system/network/cluster.sh
benchmarks | benchmarks, with tiny sizes | tests/run.sh --label benchmark
services retry | retry with Redis and PostgreSQL | tests/run.sh retry/services
services snapshot | snapshots in an S3 server | scripts/versitygw_install.sh && tests/run.sh snapshot/services snapshot_s3
services backup | the lock of a backup in an S3 server | scripts/versitygw_install.sh && tests/run.sh backup/services
services replicated | coordination by etcd | PERDURE_THOROUGH=1 tests/run.sh replicated/coordination/etcd_servers coordination_etcd
services transaction | transactions with PostgreSQL | tests/run.sh transaction/postgresql transaction_postgresql
services workflow | traces in an OpenTelemetry Collector | scripts/collector_install.sh && tests/run.sh --label services workflow_traces
services world | metrics in Prometheus | . scripts/system.sh && . scripts/toolchains.sh && need_prometheus && tests/run.sh metrics/prometheus
services availability | an objective, judged from Prometheus's samples | . scripts/system.sh && . scripts/toolchains.sh && need_prometheus && tests/run.sh tools/availability_prometheus
availability | fault trees and their curves, compared with SCRAM | tests/availability/scram.sh
headers | headers: alone, linked twice, and without compiled engines | tests/run.sh --label headers
headers replicated | a group from headers alone, optimised | tests/headers/deployed.sh
headers compilers | headers with the newest GCC and with libc++ | tests/headers/newest.sh
headers compilers | all engines with the newest GCC at -O2 | CXXFLAGS='-O2 -DNDEBUG' tests/packages/consumer.sh --all
address compilers | the address sanitizer on the tests that CI leaves out | tests/run.sh --compiler newest-clang --sanitizer address --with large --without address '^(?!availability/|placement/|ring/)'
address compilers availability placement ring | the address sanitizer on arithmetic | tests/run.sh --compiler newest-clang --sanitizer address --all availability/ placement/ ring/
threads compilers | the thread sanitizer on the tests that CI leaves out | tests/run.sh --compiler newest-clang --sanitizer thread --label large
packages | the package, a subdirectory, a copy and pkg-config | tests/run.sh --label packages
packages | the package and FetchContent, with the newest GCC and Boost | tests/packages/consumer.sh
packages | the vcpkg port | packaging/vcpkg/run.sh
packages | the Conan recipe | packaging/conan/run.sh
released | stored data of all releases; the last one's examples, and upgrades from it | tests/released.sh
lint | the linters, on files that have not changed too | tests/tidy/lint.sh
bugs | planted bugs, at the recorded seeds | tests/evidence/bugs.sh replay
CHECKS
}

topics() { { echo "${parts[*]}"; checks | cut -d '|' -f 1; echo "${forwarded[*]}"; } | tr -s ' ' '\n' | awk '!seen[$0]++'; }

usage() {
    cat <<USAGE
tests/full.sh: the regression checks, including those that are too slow for .ci/run. It installs what they need on Debian and Ubuntu.

  tests/full.sh                   every test once, with fixed seeds; hours on two cores
  tests/full.sh PART...           only the checks of these parts or topics
  tests/full.sh --list [PART...]  prints the commands, each of which also works alone
  tests/full.sh --count           only checks that the commands choose every test exactly once

$(topics | xargs | fold -s -w 120)

scripts/release.sh has other compilers and systems, drills, comparisons, and longer searches.
These topics also run their checks from there: ${forwarded[*]}.

Exit status: 0 all passed, 1 something failed, 2 wrong usage.
USAGE
}

install_servers() {
    refresh_package_lists
    need redis-server redis-server
    need_servers
    need curl curl
    install_needed
}

# As tests/run.sh --list, without the seconds that it takes to configure again.
list_tests() {
    local choice=()
    while (( $# )); do
        case $1 in --all) choice+=("$1") ;; --*) choice+=("$1=$2"); shift ;; *) choice+=("--name=$1") ;; esac
        shift
    done
    python3 tests/support/run.py build/dev --list "${choice[@]}"
}

# The test of gRPC does not count: it exists only once its script has installed gRPC.
count_tests() {
    local all chosen
    all=$(tests/run.sh --list --all '^(?!.*/grpc$)') || return 1
    chosen=$(checks | sed -n '/--sanitizer/d; /PERDURE_SEED=/d; s|.*tests/run.sh ||p' | while read -r choice; do eval "list_tests $choice" || exit; done) || return 1
    diff <(sort <<<"$all") <(sort <<<"$chosen") || { echo "tests after < are in no row, and those after > are in several"; return 1; }
    echo "$(wc -l <<<"$all") tests, each in one row"
}

list= asked=() names=() of_release=()
for argument; do
    word=${argument#--}
    case $argument in
        --help|-h) usage; exit 0 ;;
        --list) list=yes ;;
        --count) count_tests; exit ;;
        --table) exec tests/compilers.sh --short "${@:2}" ;;
        *) if ! topics | grep -Fx -- "$word" >/dev/null; then
               echo "tests/full.sh: '$argument' is no part or topic; there are $(topics | xargs)" >&2
               exit 2
           fi
           asked+=("$word")
           if [[ " ${parts[*]} " == *" $word "* ]]; then names+=("'$word(\\b|_)'" ${also[$word]:-}); fi
           if [[ " ${forwarded[*]} " == *" $word "* ]]; then of_release+=("$word"); fi ;;
    esac
done

asked_checks() {
    (( ${#names[@]} == 0 )) || echo "parts | long searches, examples and benchmarks of the parts | PERDURE_THOROUGH=1 tests/run.sh --all --without services ${names[*]}"
    checks | grep -E "^[^|]*\b($(IFS='|'; echo "${asked[*]:-\w+}")) "
    (( ${#of_release[@]} == 0 )) || echo "release | from the release check | scripts/release.sh ${of_release[*]}"
}

has_servers=
while IFS='|' read -r -u 3 words name command; do
    if [[ -n $list ]]; then echo "${command# } #${name% }"; continue; fi
    if [[ $words == services* && -z $has_servers ]]; then stage "installing the servers" install_servers; has_servers=yes; fi
    name=${name# }
    stage "${name% }" eval "$command"
done 3< <(asked_checks)
[[ -n $list ]] || finish_stages
