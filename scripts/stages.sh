# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Sourced by the scripts that run several checks and print a table. A check passes or fails. One that the machine forbids exits with
# status 77, and the table shows it as skipped.

stages_began=$SECONDS stages_passed=0 stages_failed=0 stages_skipped=0 stages_table= stages_failures=

stage_row() { printf '%-56s %-7s %4d:%02d\n' "$1" "$2" $(($3 / 60)) $(($3 % 60)); }

# stage <name> <command...>
stage() {
    local name=$1 began=$SECONDS result=passed output
    output=$(mktemp)
    shift
    printf '\n######## %s: %s\n' "$name" "$*"
    if ("$@") </dev/null > >(tee "$output") 2>&1; then # A pipeline would wait for a server that the command has left running.
        ((++stages_passed))
    elif (( $? == 77 )); then
        result=skipped
        ((++stages_skipped))
    else
        result=FAILED
        ((++stages_failed))
        sleep 1 # For tee.
        stages_failures+=$(printf '\n######## %s failed:\n' "$name"; grep -v ' passes$' "$output" | tail -n 20)$'\n'
    fi
    rm "$output"
    stages_table+=$(stage_row "$name" $result $((SECONDS - began)))$'\n'
}

# Repeats the end of each failed stage, and prints the table, with minutes and seconds. Fails unless there were stages, and none of them failed.
finish_stages() {
    printf '%s\n%s' "$stages_failures" "$stages_table"
    stage_row total "" $((SECONDS - stages_began))
    (( stages_skipped == 0 )) || echo "$stages_skipped skipped"
    echo "$stages_passed passed, $stages_failed failed"
    (( stages_passed + stages_skipped > 0 && stages_failed == 0 ))
}

# Other people's fault trees and recorded histories may lie beside the checkout. Their tests report it if they are missing.
if [[ -d ../shared/aralia ]]; then export PERDURE_ARALIA=${PERDURE_ARALIA:-$PWD/../shared/aralia}; fi
if [[ -d ../shared/histories ]]; then export PERDURE_HISTORIES=${PERDURE_HISTORIES:-$PWD/../shared/histories}; fi
