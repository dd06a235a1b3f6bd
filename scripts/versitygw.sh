# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Sourced by what runs an S3 server of its own, versitygw, in the current directory. Keys: test, testtest. Bucket: snapshots.
# It is built once, beside the checkouts: scripts/versitygw_install.sh.

versitygw=${XDG_CACHE_HOME:-$HOME/.cache}/perdure/versitygw-1.12.0/versitygw

# versitygw_start PORT [OPTION...]: on this machine only; returns when it takes requests.
versitygw_start() {
    local port=$1
    shift
    mkdir -p data/snapshots
    AWS_EC2_METADATA_DISABLED=true ROOT_ACCESS_KEY=test ROOT_SECRET_KEY=testtest \
        "$versitygw" --quiet --keep-alive --port "127.0.0.1:$port" "$@" posix "$PWD/data" >>versitygw.log 2>&1 </dev/null &
    versitygw_pid=$!
    disown # Or the shell tells of each that is killed.
    for (( i = 0; i != 300; ++i )); do
        sleep 0.1
        kill -0 $versitygw_pid 2>/dev/null || break # Another server may have the port.
        if (: <"/dev/tcp/127.0.0.1/$port") 2>/dev/null; then return; fi
    done
    cat versitygw.log
    return 1
}
# versitygw_stop [SIGNAL]
versitygw_stop() {
    kill "-${1:-TERM}" "$versitygw_pid" 2>/dev/null
    while kill -0 "$versitygw_pid" 2>/dev/null; do sleep 0.05; done
}
