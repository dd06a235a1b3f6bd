#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# The peer of benchmark_replicated: three members of etcd on this machine, and etcd's own benchmark client.
#
#   etcd.sh install              etcd from Debian's package, the client from the Go modules of etcd
#   etcd.sh start DIRECTORY      and its members' data there
#   etcd.sh put CLIENTS TOTAL    prints how many writes of 256 bytes a second the leader takes from so many clients
#   etcd.sh read CLIENTS TOTAL   the same for confirmed reads
#   etcd.sh stop DIRECTORY
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
client=$root/build/benchmarks/etcd-client/benchmark

# Prints the leader's address, because a follower would add a hop.
leader() {
    local address
    for address in 127.0.0.1:2379{1,2,3}; do
        if [[ $(curl -s --noproxy '*' "http://$address/metrics") == *'etcd_server_is_leader 1'* ]]; then echo "$address"; return; fi
    done
    return 1
}

case $1 in
install)
    cd "$root"
    source scripts/system.sh
    source scripts/toolchains.sh
    refresh_package_lists
    need etcd etcd-server
    need curl curl
    install_needed
    if [[ ! -x $client ]]; then
        need_go
        say "building etcd's benchmark client"
        mkdir -p "$(dirname "$client")"
        cd "$(dirname "$client")"
        [[ -e go.mod ]] || go mod init example.invalid/etcd-client
        go get go.etcd.io/etcd/v3/tools/benchmark@v3.7.5
        go build -o "$client" go.etcd.io/etcd/v3/tools/benchmark
    fi ;;
start)
    mkdir -p "$2"
    cd "$2"
    for i in 1 2 3; do
        etcd --name m$i --data-dir m$i --listen-client-urls http://127.0.0.1:2379$i --advertise-client-urls http://127.0.0.1:2379$i \
            --listen-peer-urls http://127.0.0.1:2380$i --initial-advertise-peer-urls http://127.0.0.1:2380$i \
            --initial-cluster m1=http://127.0.0.1:23801,m2=http://127.0.0.1:23802,m3=http://127.0.0.1:23803 \
            --quota-backend-bytes 8000000000 >m$i.log 2>&1 </dev/null &
        echo $! >m$i.pid
    done
    for (( i = 0; i != 100; ++i )); do
        address=$(leader) && "$client" put --endpoints "$address" --total 1 >/dev/null 2>&1 && exit 0
        sleep 0.2
    done
    exit 1 ;;
put | read)
    what=(put --key-size 8 --val-size 256 --key-space-size 1024)
    [[ $1 == put ]] || what=(range key --consistency l)
    address=$(leader)
    "$client" "${what[@]}" --endpoints "$address" --conns "$2" --clients "$2" --total "$3" 2>/dev/null |
        sed -n 's/.*Requests\/sec:[^0-9]*\([0-9.]*\).*/\1/p' ;;
stop)
    for i in 1 2 3; do kill "$(cat "$2/m$i.pid")" 2>/dev/null || true; done
    sleep 0.5
    rm -rf "$2" ;;
esac
