#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/.."
source tests/support/cross_tests.sh

usage() {
    cat <<'USAGE'
tests/foreign.sh checks what machines of different kinds must agree on. It builds the tests of formats, hashes and golden files
with zig, and runs them under qemu. It also kills and restarts the tutorial's counter there.

  tests/foreign.sh                                     s390x (big-endian, 64 bits) and armhf (little-endian, 32 bits)
  tests/foreign.sh s390x                               one of them
  tests/foreign.sh s390x ring/golden wal/format        only these files of tests/; "counter" names the counter

Exit status: 0 passed, 1 failed, 2 wrong usage, 3 something cannot be installed here.
USAGE
}

case ${1:-} in
    s390x|armhf) machines=("$1"); shift ;;
    --help|-h) usage; exit 0 ;;
    '') machines=(s390x armhf) ;;
    *) usage >&2; exit 2 ;;
esac
declare -A triplet=([s390x]=s390x-linux-gnu [armhf]=arm-linux-gnueabihf) qemu=([s390x]=qemu-s390x [armhf]=qemu-arm)

tests=("$@")
for test in "${tests[@]}"; do
    is_test "$test" || { echo "tests/foreign.sh: there is no file tests/$test.cpp; name a test like wal/format" >&2; exit 2; }
done
if (( ! ${#tests[@]} )); then
    # The label says which tests hold a format; hashes and rings are held by the others.
    tests=(counter bytes/hash bytes/codec bytes/crc32c ring/known_answers ring/compatible)
    while IFS=: read -r file line; do
        [[ $line =~ perdure_test\(([a-z_0-9]+)\.cpp.*[[:space:]]format ]] || continue
        test=$(basename "$(dirname "$file")")/${BASH_REMATCH[1]}
        case $test in availability/*|fuzz/*) ;; *) tests+=("$test") ;; esac
    done < <(grep -r 'perdure_test(.*format' tests --include=CMakeLists.txt --include='*.cmake' | sort)
fi

# unpack_libraries <machine> <directory>: the distribution's C libraries of that machine. The directory appears only when it is complete.
unpack_libraries() {
    local work=$2.partial package
    local apt=(apt-get -q -o "Dir::State::lists=$work/lists" -o "Dir::Cache=$work" -o APT::Architectures::=amd64 -o "APT::Architectures::=$1"
               -o APT::Sandbox::User=root)
    say "unpacking the libraries of $1"
    rm -rf "$work"
    mkdir -p "$work/lists/partial"
    "${apt[@]}" update >"$work/apt.log" 2>&1 || true # A list that is being renewed does not matter; a missing package does.
    (cd "$work" && "${apt[@]}" download {libc6,libssl-dev,liblz4-dev,libzstd-dev}":$1" >>apt.log 2>&1) || { cat "$work/apt.log" >&2; exit 3; }
    for package in "$work"/*.deb; do dpkg --extract "$package" "$work/root"; done
    mv "$work/root" "$2"
    rm -rf "$work"
}

# The tests' files are in memory. qemu passes ext4's 64-bit offsets of directory entries on to a 32-bit program, and zig builds
# std::filesystem without _FILE_OFFSET_BITS=64, so it fails with EOVERFLOW there.
scratch=$(mktemp -d -p /dev/shm)
trap 'rm -rf "$scratch"' EXIT
cp -r --parents tests/data "$scratch"
run_cases() { (cd "$scratch" && TMPDIR=$scratch timeout 3600 "${emulator[@]}" "$@"); }

refresh_package_lists
for machine in "${machines[@]}"; do
    need "${qemu[$machine]}" qemu-user
    # zig links against the names of this glibc, and qemu loads the distribution's.
    use_zig "build/foreign/$machine" "${triplet[$machine]}.2.36"
    root=$PWD/build/foreign/$machine-libraries
    [[ -d $root ]] || unpack_libraries "$machine" "$root"
    borrow "$root"/usr/include/{openssl,lz4*.h,zstd*.h}
    compile+=(-D_FILE_OFFSET_BITS=64 -isystem "$root/usr/include/${triplet[$machine]}")
    libraries+=("$root/usr/lib/${triplet[$machine]}"/lib{crypto,lz4,zstd}.a)
    emulator=("${qemu[$machine]}" -L "$root")
    say "$machine"
    run_tests "${tests[@]}"
done
exit $failed
