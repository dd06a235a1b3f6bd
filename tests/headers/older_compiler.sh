#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# older_compiler.sh COMPILER: whichever public header comes first, an older compiler or standard gets one error, which names the cure.
set -euo pipefail
cd "$(dirname "$0")/../../include"
compiler=$1

# expect WORDS HEADER FLAG...
expect() {
    local errors
    errors=$(LC_ALL=C "$compiler" -fsyntax-only -w -I. "${@:3}" -x c++ - <<<"#include <$2>" 2>&1 | grep 'error: ') || true
    if [[ $errors != *"perdure needs "*"$1"* || $errors == *$'\n'* ]]; then
        printf '%s with %s should give one error about %s, but gives:\n%s\n' "$2" "${*:3}" "$1" "$errors"
        exit 1
    fi
}

mapfile -t headers < <(find . -name '*.hpp' -not -path '*/detail/*' -not -name src.hpp -printf '%P\n')
for header in "${headers[@]}"; do expect C++23 "$header" -std=c++20; done
expect C++23 perdure/src.hpp -std=c++20 -DPERDURE_SEPARATE_COMPILATION
expect 'GCC 16' perdure/durable.hpp -std=c++23 -U__clang__ -U__GNUC__ -D__GNUC__=15
expect 'Clang 22' perdure/durable.hpp -std=c++23 -U__clang__ -D__clang__ -U__clang_major__ -D__clang_major__=21
expect exceptions perdure/durable.hpp -std=c++23 -fno-exceptions
echo "each of ${#headers[@]} headers gives one error"
