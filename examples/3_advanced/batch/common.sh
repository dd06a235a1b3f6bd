# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Sourced by spark.sh and mapreduce.sh: the program, its input, the faults, and the judgement.

# prepare MEGABYTES: `program`, 8 `files`, and a directory `work` that vanishes in the end with all that runs in the background.
prepare() {
    need_compiler g++
    need curl curl
    need_boost
    refresh_package_lists
    install_needed
    mkdir -p build
    program=$PWD/build/word_count_task
    g++ -std=c++23 -O2 -I include examples/3_advanced/batch/word_count_task.cpp -o "$program" -lboost_serialization -lpthread
    work=$(mktemp -d)
    background=()
    trap 'for p in "${background[@]}"; do kill -- -"$p" 2>/dev/null || true; done; wait; rm -rf "$work"' EXIT
    find /usr/include -name '*.h' -size +4k -print0 | sort -z | xargs -0 cat >"$work/all" 2>/dev/null || true
    files=()
    for i in {0..7}; do
        files+=("$work/input-$i")
        while (( $(stat -c %s "$work/input-$i" 2>/dev/null || echo 0) < $1 * 125000 )); do cat "$work/all" >>"$work/input-$i"; done
        truncate -s $(($1 * 125000 - i)) "$work/input-$i"
    done
    mkdir "$work/shared"
}

# in_background COMMAND...: in a process group of its own.
in_background() {
    setsid "$@" >>"$work/engine.log" 2>&1 </dev/null &
    background+=($!)
}

# kill_some PID PATTERN: until that process ends, now and then one of those that run tasks is killed: their command lines match the pattern.
kill_some() {
    local job=$1 victims victim
    killed=0
    while kill -0 "$job" 2>/dev/null; do
        sleep 4
        mapfile -t victims < <(pgrep -f "$2" || true)
        if [[ -e $work/shared/work ]] && (( ${#victims[@]} )) && kill -0 "$job" 2>/dev/null && (( killed < 6 )); then
            victim=${victims[RANDOM % ${#victims[@]}]}
            # With the program that it runs, as when a machine fails, or without: then that goes on beside the next attempt.
            if (( killed % 2 )); then pkill -KILL -P "$victim" || true; fi
            kill -KILL "$victim" 2>/dev/null && killed=$((killed + 1))
        fi
    done
    await_job "$job"
}

await_job() {
    wait "$1" || { tail -n 30 "$work"/*.log; echo "the job failed"; exit 1; }
}

judge() {
    say "the same by one process after the other"
    mkdir "$work/alone"
    for i in "${!files[@]}"; do
        TASK=$i ATTEMPT=0 "$program" "${files[i]}" "$work/alone" >/dev/null
        cmp "$work/alone/part-$i" "$work/shared/part-$i" || exit 1
    done
    local twice needed
    needed=$(stat -c %s "$work/alone/work")
    twice=$(($(stat -c %s "$work/shared/work") - needed))
    awk -v killed=$killed -v twice=$twice -v needed="$needed" 'BEGIN {
        printf "equal to the sequential result, though %d processes were killed; %.1f %% was counted twice\n", killed, 100 * twice / needed }'
}
