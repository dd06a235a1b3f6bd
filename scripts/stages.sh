# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Sourced by the scripts that run several checks and print a table. A check passes or fails. One that the machine forbids exits with
# status 77, and the table shows it as skipped. Stages may run concurrently, so their results are in files.

stages_began=$SECONDS stages_results=

minutes_of() { printf '%4d:%02d' $(($1 / 60)) $(($1 % 60)); }

begin_stages() {
    stages_results=$(mktemp -d)
    touch "$stages_results"/{table,failures}
}

# stage <name> <command...>
stage() {
    [[ -n $stages_results ]] || begin_stages
    local name=$1 began=$SECONDS result=passed output times user system TIMEFORMAT='%0U %0S'
    output=$(mktemp -p "$stages_results") times=$(mktemp -p "$stages_results")
    shift
    printf '\n######## %s: %s\n' "$name" "$*"
    if { time { ("$@") </dev/null > >(tee "$output") 2>&1; }; } 2>"$times"; then # A pipeline would wait for a server that is left running.
        :
    elif (( $? == 77 )); then
        result=skipped
    else
        result=FAILED
        sleep 1 # For tee.
        { printf '\n######## %s failed:\n' "$name"; grep -v ' passes$' "$output" | tail -n 20; } >>"$stages_results/failures"
    fi
    read -r user system < <(tail -n 1 "$times")
    printf '%-7s %-60s %s %s\n' $result "$name" "$(minutes_of $((SECONDS - began)))" "$(minutes_of $((user + system)))" >>"$stages_results/table"
}

# Repeats the end of each failed stage, and prints the table. Fails unless there were stages, and none of them failed.
finish_stages() {
    [[ -n $stages_results ]] || begin_stages
    local table=$stages_results/table passed failed skipped
    cat "$stages_results/failures"
    printf '\n%76s %7s\n' elapsed CPU
    cat "$table"
    printf '%-68s %s\n' total "$(minutes_of $((SECONDS - stages_began)))"
    passed=$(grep -c ^passed "$table") failed=$(grep -c ^FAILED "$table") skipped=$(grep -c ^skipped "$table") || true
    rm -r "$stages_results"
    (( skipped == 0 )) || echo "$skipped skipped"
    echo "$passed passed, $failed failed"
    (( passed + skipped > 0 && failed == 0 ))
}

# Other people's fault trees and recorded histories may lie beside the checkout. Their tests report it if they are missing.
if [[ -d ../shared/aralia ]]; then export PERDURE_ARALIA=${PERDURE_ARALIA:-$PWD/../shared/aralia}; fi
if [[ -d ../shared/histories ]]; then export PERDURE_HISTORIES=${PERDURE_HISTORIES:-$PWD/../shared/histories}; fi
