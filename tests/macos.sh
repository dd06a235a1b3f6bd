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
tests/macos.sh compiles the public headers for macOS on arm64, and links the tutorial's counter. It uses zig, which brings Apple's
system headers and LLVM's libc++. Nothing is run. It leaves out simulation/programs.hpp, which needs Linux.

Exit status: 0 passed, 1 failed, 2 wrong usage, 3 something cannot be installed here.
USAGE
        exit 0 ;;
    *) echo "tests/macos.sh takes no argument but --help; '$1' was given" >&2; exit 2 ;;
esac

refresh_package_lists
need_protobuf
need_databases
use_zig build/macos aarch64-macos.11.0
# With C++20's modules on, Apple's math.h includes only a part of libc++'s float.h, whose guard then hides the rest.
compile+=(-Xclang -fno-cxx-modules)
borrow /usr/include/{cereal,google,rocksdb,lz4.h,pugiconfig.hpp,pugixml.hpp,sqlite3.h,zstd.h,zstd_errors.h} /usr/include/postgresql/*.h
# Debian keeps OpenSSL's configuration in another directory.
mkdir "$build/include/openssl"
ln -s /usr/include/openssl/* "/usr/include/$(g++ -print-multiarch)"/openssl/* "$build/include/openssl"

say "compiling the headers"
mapfile -t headers < <(find include -name '*.hpp' ! -path '*/detail/*' ! -name src.hpp ! -name programs.hpp | sort)
printf '#include <%s>\n' "${headers[@]#include/}" >"$build/all.cpp"
"${compile[@]}" -Wall -Wextra -Werror -ferror-limit=0 -c "$build/all.cpp" -o "$build/all.o"

say "building the counter"
use_serialization
link_counter
echo "${#headers[@]} headers compile for macOS, and the counter links"
