#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/.."
source tests/support/zig.sh

case ${1:-} in
    '') ;;
    --help|-h)
        cat <<'USAGE'
tests/musl.sh builds the tutorial's counter with zig, for Linux on aarch64 with musl and libc++. It runs the counter under qemu,
and kills and restarts it twice.

Exit status: 0 passed, 1 failed, 2 wrong usage, 3 something cannot be installed here.
USAGE
        exit 0 ;;
    *) echo "tests/musl.sh takes no argument but --help; '$1' was given" >&2; exit 2 ;;
esac

refresh_package_lists
need qemu-aarch64 qemu-user
use_zig build/musl aarch64-linux-musl

say "building the counter"
use_serialization
link_counter

say "the counter is killed and restarted"
restart_counter qemu-aarch64
echo passed
