#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Installs what bugs.py needs, and runs it: tests/evidence/bugs.sh --help
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh

refresh_package_lists
need_test_tools
install_needed
exec python3 tests/evidence/bugs.py "$@"
