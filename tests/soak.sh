#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Installs what evidence/soak.py needs, and runs it: tests/soak.sh --help
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh

refresh_package_lists
need_test_tools
install_needed
exec python3 tests/evidence/soak.py "$@"
