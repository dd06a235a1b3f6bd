#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/../../.."
source tests/system/network/hosts.sh
source scripts/toolchains.sh

usage() {
    cat <<USAGE
tests/system/orders/long_run.sh [--minutes N] [--programs DIR]: runs the optimised order service on three hosts, with TLS and a backup
in S3, at a steady load. The hosts are closed network namespaces, which need root. Member 3 is restarted five times; the others never are.
Results and the restored backup must be right, the group healthy, and memory, disk, descriptors and latency level. Samples, plot and logs
go to a new directory in build/long_run.

  --minutes N      the duration, at most 1440; the default is 120, which needs about 3 GB of disk
  --programs DIR   takes orders, perdure-ctl and network_wire from there, relative to the checkout, and compiles nothing

Exit status: 0 passed, 1 failed, 2 wrong usage, 3 a package is missing, 77 this machine refuses such hosts, or the run was
right but too short to judge growth, which needs an hour.
USAGE
}
refuse() { echo "tests/system/orders/long_run.sh: $1" >&2; exit 2; }

export PERDURE_AGAIN="tests/system/orders/long_run.sh ${*@Q}"
minutes=120 programs= build=$PWD/build/long_run
while (( $# )); do
    case $1 in
        --help|-h) usage; exit 0 ;;
        --minutes) minutes=${2:-}; shift 2 || refuse "--minutes needs a number" ;;
        --programs) programs=${2:-}; shift 2 || refuse "--programs needs a directory" ;;
        *) refuse "'$1' is no option; there are --minutes and --programs" ;;
    esac
done
[[ $minutes =~ ^[1-9][0-9]{0,3}$ && $minutes -le 1440 ]] || refuse "the duration is '$minutes'; it must be from 1 to 1440 minutes"
needed=(orders perdure-ctl network_wire)
for name in "${needed[@]}"; do [[ -z $programs || -x $programs/$name ]] || refuse "$programs must have the programs ${needed[*]}"; done

need_hosts
need curl curl
need gnuplot gnuplot-nox
need pkill procps
install_needed
conda_packages drills seaweedfs=4.18

mkdir -p "$build"
if [[ -z $programs ]]; then
    programs=$build/programs
    cmake -B "$build" -G Ninja -DCMAKE_BUILD_TYPE=Release -DPERDURE_BUILD_EXAMPLES=ON -DPERDURE_BUILD_TESTS=ON \
        -DCMAKE_RUNTIME_OUTPUT_DIRECTORY="$programs" >/dev/null
    cmake --build "$build" --parallel 2 --target "${needed[@]}"
fi
programs=$(realpath "$programs") s3_port=$((28000 + $$ % 400 * 10))
work=$(mktemp -d -p "$build" run-XXXX)
echo "samples.csv, long_run.svg and the logs go to $work"
run_on_hosts tests/system/orders/long_run.py "$work" "$programs" "$toolchains/drills/bin/weed" $s3_port "$minutes" &
clean_up() {
    # The first process of a PID namespace ignores SIGTERM. It ends only after all others have.
    pkill -KILL -P $! || kill -KILL $! 2>/dev/null || true
    wait
    rm -rf "$work"/{data,1,2,3} /tmp/seaweedfs-*-${s3_port%0}?.sock
}
trap clean_up EXIT
wait $!
