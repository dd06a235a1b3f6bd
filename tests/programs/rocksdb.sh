#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Runs RocksDB in the simulator. It needs the package librocksdb-dev.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh

refresh_package_lists
need_build_tools
need /usr/include/rocksdb/db.h librocksdb-dev
install_needed
mkdir -p build
"${CXX:-c++}" -std=c++23 -I include tests/programs/rocksdb.cpp -o build/programs_rocksdb -lrocksdb -pthread
build/programs_rocksdb
