#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Another name for lint.sh.
exec "$(dirname "$0")/lint.sh" "$@"
