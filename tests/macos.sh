#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh

case ${1:-} in
    '') ;;
    --help|-h)
        cat <<'USAGE'
tests/macos.sh: compiles perdure's headers, by Clang on Linux, as macOS would see them: without the system calls and headers that it lacks,
and with those that only it has. Nothing is run.

Exit status: 0 they compile, 1 not, 2 wrong usage, 3 something cannot be installed here.
USAGE
        exit 0 ;;
    *) echo "tests/macos.sh takes no argument but --help; '$1' was given" >&2; exit 2 ;;
esac

refresh_package_lists
need_build_tools
need_protobuf
need_databases
need clang++-16 clang-16
install_needed

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mapfile -t headers < <(find include -name '*.hpp' ! -path '*/detail/*' ! -name src.hpp ! -name programs.hpp | sort)

# Headers that macOS has not are errors to whoever includes them as macOS.
for header in linux/{fs,futex,io_uring}.h malloc.h sys/{auxv,epoll,eventfd,inotify,prctl,sendfile,signalfd,sysinfo,timerfd,vfs}.h; do
    mkdir -p "$work/$(dirname "$header")"
    printf '#if defined(__APPLE__)\n#error "macOS has no <%s>"\n#endif\n#include_next <%s>\n' "$header" "$header" >"$work/$header"
done
mkdir -p "$work/sys"
: >"$work/sys/event.h"

{
    # As Linux: all that is not perdure's.
    grep -rhoE --exclude-dir=kernel '^#include <[^>]+>' include | grep -vE '<(perdure/|sys/event\.h|io\.h|boost/asio/windows/)' | sort -u
    echo '#include "tests/support/macos.hpp"'
    printf '#include <%s>\n' "${headers[@]#include/}"
} >"$work/all.cpp"

if clang++-16 -std=c++20 -fsyntax-only -ferror-limit=0 -Wall -Wextra -Wno-macro-redefined -Wno-builtin-macro-redefined -Wno-reserved-macro-identifier \
    -I "$work" -I include -I . -isystem /usr/include/postgresql "$work/all.cpp"; then
    echo "${#headers[@]} headers compile as on macOS"
else
    exit 1
fi
