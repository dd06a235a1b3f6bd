#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# views.sh COMPILER INCLUDE_DIRECTORY: counts the warnings for views.cpp, with perdure as system headers and with -Werror.
set -euo pipefail
source=$(dirname "$0")/views.cpp
said=$(LC_ALL=C "$1" -std=c++20 -Werror -DPERDURE_SEPARATE_COMPILATION -isystem "$2" -S -o /dev/null "$source" 2>&1) || { echo "$said"; exit 1; }
warned=$(grep -c 'warning: .*returns a view or a pointer' <<<"$said" || true) wanted=$(grep -c '// warns$' "$source")
(( warned == wanted )) || { printf '%s\n%d warnings, not %d\n' "$said" "$warned" "$wanted"; exit 1; }
