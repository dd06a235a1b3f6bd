#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Measures the delivery of Chronicle Queue, for a comparison with benchmark_consumer.
set -euo pipefail
cd "$(dirname "$0")"
source ../../../scripts/toolchains.sh
need_maven
build=$(realpath -m ../../../build/chronicle)
[[ -d $build/jars ]] || mvn -q -B dependency:copy-dependencies -DoutputDirectory="$build/jars"
javac -d "$build" -cp "$build/jars/*" Delivery.java
queues=$(mktemp -d -p "$build")
trap 'rm -rf "$queues"' EXIT

# Without the first two, Chronicle reports its use to its makers.
flags=(-Dchronicle.analytics.disable=true -Dchronicle.announcer.disable=true -Dslf4j.internal.verbosity=ERROR)
flags+=(--enable-native-access=ALL-UNNAMED --sun-misc-unsafe-memory-access=allow)
for package in java.lang java.lang.reflect java.io java.util jdk.internal.misc jdk.internal.ref sun.nio.ch; do
    flags+=("--add-opens=java.base/$package=ALL-UNNAMED")
done
printf '| reader | median | 99th percentile | share of a core |\n|---|---|---|---|\n'
java "${flags[@]}" -cp "$build:$build/jars/*" Delivery "$queues"
