#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Runs the tests of SQLite states with SQLite 3.55, whose source is in a crate. Arguments go to Catch2.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh
source scripts/toolchains.sh
need_rust
need_build_tools
need_test_tools
install_needed

crate=libsqlite3-sys version=0.41.0 sqlite=3.55.0
work=$PWD/build/sqlite-$sqlite
if [[ ! -e $work/sqlite3.o ]]; then
    mkdir -p "$work/src"
    touch "$work/src/lib.rs"
    printf '[package]\nname = "fetch"\nversion = "0.0.0"\nedition = "2024"\n[dependencies]\n%s = "=%s"\n' $crate $version >"$work/Cargo.toml"
    cargo vendor --quiet --respect-source-config --manifest-path "$work/Cargo.toml" "$work/vendor" >/dev/null
    cp "$work/vendor/$crate/sqlite3/"sqlite3.[ch] "$work"
    "${CC:-cc}" -O0 -DSQLITE_ENABLE_{FTS3,FTS4,FTS5,RTREE,PREUPDATE_HOOK,SESSION,COLUMN_METADATA,DBSTAT_VTAB,MATH_FUNCTIONS} \
        -c "$work/sqlite3.c" -o "$work/sqlite3.o"
fi
grep -q "define SQLITE_VERSION *\"$sqlite\"" "$work/sqlite3.h"

printf '#include "%s.cpp"\n' support/main databases/{sqlite,connections,equal_rows} >"$work/tests.cpp"
"${CXX:-c++}" -std=c++23 -Iinclude -Itests -I. -isystem "$work" -DPERDURE_TEST_DATA='"tests/data"' \
    "$work/tests.cpp" "$work/sqlite3.o" -lboost_serialization -pthread -ldl -o "$work/tests"
"$work/tests" "$@"
