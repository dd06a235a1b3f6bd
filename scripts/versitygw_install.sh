#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Builds versitygw, the S3 server of tests, examples and benchmarks, unless it is there. It takes eight minutes of a core.
set -euo pipefail
source "$(dirname "$0")/versitygw.sh"
[[ -x $versitygw ]] && exit
source "$(dirname "$0")/toolchains.sh"
need_go
GOBIN=$(dirname "$versitygw") go install github.com/versity/versitygw/cmd/versitygw@v1.12.0
