#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/../../.."
source scripts/system.sh
source scripts/toolchains.sh
source scripts/seaweedfs.sh

all=(upgrade stalled-disks full-disks partitions certificates lost-majority restore)
usage() {
    cat <<USAGE
tests/system/orders/drills.sh [--megabytes N] [--build DIR] [DRILL...]: tests the order service's alert rules with promtool. Then it
takes three members through these drills, beside Prometheus and an S3 server, which it fetches with apt and micromamba:

  ${all[*]}

  --megabytes N   the size of the state: \$PERDURE_MEGABYTES, or else 500, which needs several GB of memory and disk
  --build DIR     takes the programs from this build, relative to the checkout, and compiles nothing
USAGE
}
refuse() { echo "tests/system/orders/drills.sh: $1" >&2; exit 2; }

export PERDURE_AGAIN="${PERDURE_MEGABYTES:+PERDURE_MEGABYTES=$PERDURE_MEGABYTES }tests/system/orders/drills.sh ${*@Q}"
megabytes=${PERDURE_MEGABYTES:-500} build= drills=()
while (( $# )); do
    case $1 in
        --help|-h) usage; exit 0 ;;
        --megabytes) megabytes=${2:-}; shift 2 || refuse "--megabytes needs a number" ;;
        --build) build=${2:-}; shift 2 || refuse "--build needs a directory" ;;
        *) [[ $1 != *" "* && " ${all[*]} " == *" $1 "* ]] || refuse "'$1' is no drill; there are ${all[*]}"; drills+=("$1"); shift ;;
    esac
done
[[ $megabytes =~ ^[1-9][0-9]*$ ]] || refuse "the size is '$megabytes'; it must be a number of megabytes, from 1"
(( ${#drills[@]} )) || drills=("${all[@]}")

refresh_package_lists
need_test_tools
need curl curl
install_needed
conda_packages drills seaweedfs=4.18
seaweedfs=$toolchains/drills/bin/weed
need_prometheus
promtool test rules examples/3_advanced/orders/alerts_test.yaml

if [[ -z $build ]]; then
    build=build/dev
    cmake --preset dev >/dev/null
    cmake --build $build --parallel 2 --target orders orders_before perdure-ctl perdure-inspect
fi
build=$(realpath -e "$build") script=$PWD/tests/system/orders/drills.py
s3_port=$((28000 + $$ % 400 * 10)) # So that several can run concurrently.
work=$(mktemp -d -p "$build")
trap '[[ -z ${seaweedfs_pid:-} ]] || seaweedfs_stop KILL || true; rm -rf "$work"' EXIT
cd "$work"
seaweedfs_start $s3_port -volume.max=0 # As many volumes as fit on the disk.
python3 -B -u "$script" "$build" $s3_port "$megabytes" "${drills[@]}"
