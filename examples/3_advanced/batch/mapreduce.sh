#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/../../.."
source scripts/system.sh
source scripts/toolchains.sh
source examples/3_advanced/batch/common.sh

if [[ ${1:-} == --help || ${1:-} == -h ]]; then
    cat <<'USAGE'
examples/3_advanced/batch/mapreduce.sh [MEGABYTES]: counts words by MapReduce on a YARN cluster of this machine, whose tasks are killed meanwhile; the
result has to be that of one process alone. Gets Hadoop 3.5 (110 MB) by Maven, in build/hadoop.
USAGE
    exit 0
fi
need_maven
prepare "${1:-400}"
if [[ ! -d build/hadoop/lib ]]; then
    say "getting Hadoop"
    mvn -q -f examples/3_advanced/batch/pom.xml dependency:copy-dependencies -DoutputDirectory="$PWD/build/hadoop/lib"
fi
mkdir -p "$work/classes"
javac -cp 'build/hadoop/lib/*' -d "$work/classes" examples/3_advanced/batch/MapReduce.java
cat >"$work/classes/log4j.properties" <<'LOG'
log4j.rootLogger=WARN, stderr
log4j.appender.stderr=org.apache.log4j.ConsoleAppender
log4j.appender.stderr.target=System.err
log4j.appender.stderr.layout=org.apache.log4j.PatternLayout
log4j.appender.stderr.layout.ConversionPattern=%d %p %c: %m%n
LOG

say "counting ${#files[@]} files"
# The shuffle service of YARN listens on every address, so the cluster has a network of its own, which is this machine alone.
unshare --map-root-user --net sh -c 'ip link set lo up && exec "$@"' sh java -Xmx700m -Djava.net.preferIPv4Stack=true -Dhadoop.log.dir="$work/logs" -Dtest.build.data="$work/cluster" \
    -cp "$work/classes:$PWD/build/hadoop/lib/*" MapReduce "$work" "$program" "$work/shared" "${files[@]}" 2>"$work/mapreduce.log" &
job=$!
kill_some "$job" "java.*$work.*YarnChild"
judge
