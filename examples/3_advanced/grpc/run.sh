#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/../../.."
source scripts/system.sh

usage() { echo "examples/3_advanced/grpc/run.sh: installs gRPC on Debian or Ubuntu, builds server.cpp, and runs client.py on three members."; }
case ${1:-} in
    "") ;;
    --help | -h) usage; exit 0 ;;
    *) usage >&2; exit 2 ;;
esac

refresh_package_lists
need_grpc
need pkg-config pkgconf
need /usr/lib/python3/dist-packages/grpc python3-grpcio
need /usr/lib/python3/dist-packages/google/protobuf python3-protobuf
install_needed
exec tests/run.sh example/3_advanced/grpc
