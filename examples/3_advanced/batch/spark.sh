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
examples/3_advanced/batch/spark.sh [MEGABYTES]: counts words by Spark on this machine, whose executors are killed meanwhile; the result has to be that of
one process alone. Installs Spark 4.3 (490 MB) in build/spark.
USAGE
    exit 0
fi
need_java
prepare "${1:-400}"
need_python
if ! python3 -c 'import ensurepip' 2>/dev/null; then perdure_packages+=(python3-venv); fi
install_needed
if [[ ! -x build/spark/bin/spark-submit ]]; then
    say "installing Spark"
    python3 -m venv build/spark
    build/spark/bin/pip install -q pyspark==4.3.0
fi
SPARK_HOME=$(echo "$PWD"/build/spark/lib/python3*/site-packages/pyspark)
export SPARK_HOME PYSPARK_PYTHON=$PWD/build/spark/bin/python SPARK_LOCAL_IP=127.0.0.1 SPARK_DAEMON_MEMORY=256m
export SPARK_NO_DAEMONIZE=1 SPARK_MASTER_OPTS=-Dspark.master.rest.enabled=false AWS_EC2_METADATA_DISABLED=true

say "starting a master and two workers"
port=27077
in_background "$SPARK_HOME/bin/spark-class" org.apache.spark.deploy.master.Master --host 127.0.0.1 --port $port --webui-port $((port + 1))
for i in 2 3; do # Each on an address of its own, as Spark tries a task a second time only on another host.
    SPARK_LOCAL_IP=127.0.0.$i in_background "$SPARK_HOME/bin/spark-class" org.apache.spark.deploy.worker.Worker --host 127.0.0.$i \
        --port $((port + 10 * i)) --webui-port $((port + 10 * i + 1)) --cores 1 --memory 1g --work-dir "$work/worker-$i" spark://127.0.0.1:$port
done
until curl -s "http://127.0.0.1:$((port + 1))/json/" | grep -q '"aliveworkers" : 2'; do sleep 0.5; done

say "counting ${#files[@]} files"
"$SPARK_HOME/bin/spark-submit" --master spark://127.0.0.1:$port --conf spark.driver.host=127.0.0.1 --conf spark.driver.bindAddress=127.0.0.1 \
    --conf spark.executor.memory=512m --conf spark.speculation=true --conf spark.task.maxFailures=20 --conf spark.ui.enabled=false \
    --conf spark.cores.max=2 --conf spark.scheduler.minRegisteredResourcesRatio=1 \
    examples/3_advanced/batch/spark.py "$program" "$work/shared" "${files[@]}" >"$work/results" 2>"$work/spark.log" &
job=$!

# An idle executor loses nothing, so both are killed while both run a task. Each worker has its own session.
workers=("${background[@]:1}")
task_of() { pgrep -s "$1" -f "^$program "; }
killed=0
while kill -0 "$job" 2>/dev/null && (( killed < 4 )); do
    sleep 0.1
    if ! compgen -G "$work/shared/checkpoints/task-*" >/dev/null || ! task_of "${workers[0]}" >/dev/null; then continue; fi
    task=$(task_of "${workers[1]}") || continue
    for worker in "${workers[@]}"; do
        if pkill -KILL -P "$worker" -f CoarseGrainedExecutorBackend; then killed=$((killed + 1)); fi
    done
    # One task dies with its executor, as when a machine fails. The other one continues beside its next attempt.
    kill -KILL "${task%%$'\n'*}" 2>/dev/null || true
done
await_job "$job"
cat "$work/results"
repeated=$(grep -c "Spark has repeated" "$work/results" || true)
(( repeated >= 2 )) || { echo "Spark repeated $repeated tasks, and not one of each worker: pass more megabytes"; exit 1; }
judge
