#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Builds an OpenTelemetry Collector that receives OTLP and writes a file, unless it is there. It takes five minutes of a core.
set -euo pipefail
release=v0.165.0
directory=${XDG_CACHE_HOME:-$HOME/.cache}/perdure/collector
[[ -x $directory/otelcol ]] && exit
source "$(dirname "$0")/toolchains.sh"
need_go
mkdir -p "$directory"
cd "$directory"
cat >builder.yaml <<EOF
dist: {name: otelcol, output_path: .}
receivers: [{gomod: go.opentelemetry.io/collector/receiver/otlpreceiver $release}]
exporters: [{gomod: github.com/open-telemetry/opentelemetry-collector-contrib/exporter/fileexporter $release}]
EOF
go run "go.opentelemetry.io/collector/cmd/builder@$release" --config builder.yaml
