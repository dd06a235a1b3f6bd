# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Sourced by the commands that use hosts.py, from the root of the checkout.
source scripts/system.sh

isolated=(unshare --net --pid --mount-proc --kill-child)
export PYTHONPATH=$PWD/tests/support:$PWD/tests/system/network PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1

# Installs the tools, or exits with 77 if this machine refuses such hosts.
need_hosts() {
    "${isolated[@]}" true || { echo "skipped: this machine refuses private namespaces"; exit 77; }
    {
        refresh_package_lists
        need_test_tools
        need ip iproute2
        install_needed
    } >&2
    python3 tests/system/network/hosts.py
}

# run_on_hosts <Python script> <arguments>: all processes end with the script, because they share its PID namespace.
run_on_hosts() {
    if [[ " $* " =~ \ (--help|-h)\  ]]; then exec python3 "$@"; fi
    need_hosts
    exec "${isolated[@]}" python3 "$@"
}
