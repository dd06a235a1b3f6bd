#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Builds SeaweedFS, a second S3 server to try things on, unless it is there. It takes half an hour of a core.
set -euo pipefail
source "$(dirname "$0")/seaweedfs.sh"
if [[ -x $seaweedfs ]]; then exit; fi
source "$(dirname "$0")/toolchains.sh"
need_go
module=$(mktemp -d)
trap 'rm -rf "$module"' EXIT
mkdir -p "$(dirname "$seaweedfs")"
cd "$module"
# `go install` refuses what replaces modules, as SeaweedFS does: it is built as a dependency.
go mod init seaweedfs.invalid/build
go mod edit -replace github.com/tyler-smith/go-bip39=github.com/cosmos/go-bip39@v1.0.0
go get -tool "github.com/seaweedfs/seaweedfs/weed@$seaweedfs_version"
go build -p "${JOBS:-$(nproc)}" -ldflags '-s -w' -o "$seaweedfs" github.com/seaweedfs/seaweedfs/weed
