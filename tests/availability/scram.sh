#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Compares perdure-availability with SCRAM. It builds the tool, unless the argument names one.
set -euo pipefail
tool=${1:+$(realpath "$1")}
cd "$(dirname "$0")/../.."
source scripts/system.sh

refresh_package_lists
need_build_tools
need_python
need scram scram
install_needed
if [[ -z $tool ]]; then
    tool=build/scram_availability
    mkdir -p build
    "${CXX:-c++}" -std=c++23 -I include tools/availability/main.cpp -o "$tool" -lpugixml -lboost_json -lboost_program_options -licuuc
fi
python3 tests/availability/scram.py "$tool"
