#!/bin/sh
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# The preStop hook of kubernetes.yaml. Kubernetes runs it for updates and evictions too, and those must move no data.
# If it fails, the pod stops with its copies, and its volume stays. Scale out again, or drain the node by hand.
set -eu
replicas=$(kubectl get statefulset meters --output 'jsonpath={.spec.replicas}')
if [ "$SELF" -gt "$replicas" ] && [ "$replicas" -ge 3 ]; then
    exec perdure-ctl node drain "$SELF" --timeout 3500
fi
