#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Checks the examples' manifests against the schemas of Kubernetes, and the order service's unit with systemd's own parser. It installs both checkers.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source scripts/system.sh
example=examples/3_advanced/orders
validator=build/kubernetes-validate
fail() { printf '%s\n' "$@" >&2; exit 1; }

refresh_package_lists
need systemd-analyze systemd
python3 -c 'import ensurepip' 2>/dev/null || perdure_packages+=(python3-venv)
install_needed
[[ -x $validator/bin/pip ]] || python3 -m venv $validator
$validator/bin/pip install --quiet --disable-pip-version-check kubernetes-validate==1.37.0 # It contains the schemas.

# The validator only warns of a kind that it does not know, so count the objects that pass.
for version in 1.28 1.37; do
    for manifest in $example/kubernetes.yaml examples/2_patterns/sharded_meters/kubernetes.yaml; do
        report=$($validator/bin/kubernetes-validate --strict --kubernetes-version $version "$manifest") || fail "$report"
        [[ $(grep -c '^INFO .* passed' <<<"$report") == $(grep -c '^kind:' "$manifest") ]] || fail "$report"
        echo "$report"
    done
done

# systemd wants the program to exist, and only warns of a setting that it does not know.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
sed 's|=/usr/local/bin/orders |=/bin/true |' $example/orders.service >"$work/orders.service"
report=$(systemd-analyze verify "$work/orders.service" 2>&1) && [[ $report != *orders.service* ]] || fail "$report"
echo "orders.service is valid"
