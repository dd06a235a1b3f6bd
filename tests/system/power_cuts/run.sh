#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/../../.."
source scripts/system.sh

all=(ext4 ext4-writeback xfs btrfs)
usage() {
    cat <<USAGE
tests/system/power_cuts/run.sh [--cuts N] [--programs DIR] [SYSTEM...]: cuts the power of a modelled disk under real file systems
(${all[*]}). It touches only its own image files, and needs root, loop devices and /dev/fuse.

  --cuts N         of each subject, in each of two rounds; the default is 30
  --programs DIR   takes the two programs from there, relative to the checkout, and compiles nothing

Exit status: 0 no cut loses data and each control does, 1 failed, 2 wrong usage, 3 a package is missing,
77 skipped, because the machine refuses a mount.
USAGE
}
refuse() { echo "tests/system/power_cuts/run.sh: $1" >&2; exit 2; }

cuts=30 programs= systems=()
while (( $# )); do
    case $1 in
        --help|-h) usage; exit 0 ;;
        --cuts) cuts=${2:-}; shift 2 || refuse "--cuts needs a number" ;;
        --programs) programs=${2:-}; shift 2 || refuse "--programs needs a directory" ;;
        *) [[ $1 != *" "* && " ${all[*]} " == *" $1 "* ]] || refuse "'$1' is no file system; there are ${all[*]}"; systems+=("$1"); shift ;;
    esac
done
[[ $cuts =~ ^[1-9][0-9]*$ ]] || refuse "--cuts is '$cuts'; it must be a number, from 1"
(( ${#systems[@]} )) || systems=("${all[@]}")

# The mounts end with their namespace, and the group's ports are free in it.
isolated() { unshare --mount --net "$@"; }
run_cuts() { isolated python3 -B -u tests/system/power_cuts/cuts.py "$@"; }
isolated true || { echo "skipped: this machine refuses private mounts"; exit 77; }

refresh_package_lists
need_test_tools
need /usr/include/fuse3/fuse.h libfuse3-dev
need ip iproute2
need mkfs.ext4 e2fsprogs
[[ ${systems[*]} != *xfs* ]] || need mkfs.xfs xfsprogs
[[ ${systems[*]} != *btrfs* ]] || need mkfs.btrfs btrfs-progs
install_needed

status=0 mountable=()
for system in "${systems[@]}"; do
    if run_cuts "$system"; then mountable+=("$system"); elif (( $? == 77 )); then status=77; else exit 1; fi
done
if [[ -z $programs ]] && (( ${#mountable[@]} )); then
    programs=build/dev/tests/system
    cmake --preset dev >/dev/null
    cmake --build build/dev --parallel 2 --target power_cuts_recorder power_cuts_subject
fi
for system in "${mountable[@]}"; do run_cuts "$system" --programs "$programs" --cuts "$cuts" || status=1; done
exit $status
