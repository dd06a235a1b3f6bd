#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# rolling_update.sh OLD_PROGRAM NEW_PROGRAM: installs the YAML reader that rolling_update.py needs, and runs it.
set -euo pipefail
here=$(dirname "$0")
source "$here/../../../scripts/system.sh"
refresh_package_lists
/usr/bin/python3 -c 'import yaml' 2>/dev/null || perdure_packages+=(python3-yaml)
install_needed >/dev/null
exec /usr/bin/python3 -B "$here/rolling_update.py" "$@"
