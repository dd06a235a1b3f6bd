#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# mistakes.sh COMPILER INCLUDE_DIRECTORY NAME: checks that the errors for NAME.cpp are those in its comments, in their order.
set -euo pipefail
source=$(dirname "$0")/$3.cpp
said=$(LC_ALL=C "$1" -std=c++23 -fsyntax-only -DMISTAKES -DPERDURE_SEPARATE_COMPILATION -I"$2" "$source" 2>&1) || true
mapfile -t errors < <(grep ': error: ' <<<"$said")
mapfile -t wanted < <(sed -n 's|.*// error: ||p' "$source")
for i in "${!wanted[@]}"; do
    [[ ${errors[i]:-} == *"${wanted[i]}"* ]] || { printf '%s\nerror %d should say: %s\n' "$said" $((i + 1)) "${wanted[i]}"; exit 1; }
done
if grep -q '^// No other errors' "$source" && (( ${#errors[@]} != ${#wanted[@]} )); then printf '%s\nthere are too many errors\n' "$said"; exit 1; fi
