#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/../../.."
source scripts/system.sh
source scripts/toolchains.sh
source scripts/seaweedfs.sh

usage() {
    cat <<USAGE
tests/system/orders/long_run.sh [--minutes N] [--programs DIR]: runs three members of the optimised order service on this machine, with
TLS and a backup in S3, at a steady load. Member 3 is restarted five times; the others never are. Results and the restored backup must be
right, the group healthy, and memory, disk, descriptors and latency level. Samples, plot and logs go to a new directory in build/long_run.

  --minutes N      the duration, at most 1440; the default is 120, which needs about 3 GB of disk
  --programs DIR   takes orders and perdure-ctl from there, relative to the checkout, and compiles nothing

Exit status: 0 passed, 1 failed, 2 wrong usage, 3 a package is missing, 77 right, but too short to judge growth, which needs an hour.
USAGE
}
refuse() { echo "tests/system/orders/long_run.sh: $1" >&2; exit 2; }

minutes=120 programs= build=$PWD/build/long_run script=$PWD/tests/system/orders/long_run.py
while (( $# )); do
    case $1 in
        --help|-h) usage; exit 0 ;;
        --minutes) minutes=${2:-}; shift 2 || refuse "--minutes needs a number" ;;
        --programs) programs=${2:-}; shift 2 || refuse "--programs needs a directory" ;;
        *) refuse "'$1' is no option; there are --minutes and --programs" ;;
    esac
done
[[ $minutes =~ ^[1-9][0-9]{0,3}$ && $minutes -le 1440 ]] || refuse "the duration is '$minutes'; it must be from 1 to 1440 minutes"
[[ -z $programs || -x $programs/orders && -x $programs/perdure-ctl ]] || refuse "$programs must have the programs orders and perdure-ctl"

refresh_package_lists
need_test_tools
need curl curl
need gnuplot gnuplot-nox
install_needed
conda_packages drills seaweedfs=4.18
seaweedfs=$toolchains/drills/bin/weed

mkdir -p "$build"
if [[ -z $programs ]]; then
    programs=$build/programs
    cmake -B "$build" -G Ninja -DCMAKE_BUILD_TYPE=Release -DPERDURE_BUILD_EXAMPLES=ON -DCMAKE_RUNTIME_OUTPUT_DIRECTORY="$programs" >/dev/null
    cmake --build "$build" --parallel 2 --target orders perdure-ctl
fi
programs=$(realpath "$programs") s3_port=$((28000 + $$ % 400 * 10))
work=$(mktemp -d -p "$build" run-XXXX)
trap '[[ -z ${seaweedfs_pid:-} ]] || seaweedfs_stop KILL || true; rm -rf "$work"/{data,1,2,3}' EXIT
cd "$work"
echo "samples.csv, long_run.svg and the logs go to $work"
seaweedfs_start $s3_port -volume.max=0
python3 -B -u "$script" "$programs" $s3_port "$minutes"
