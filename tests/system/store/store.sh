#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# store.sh STORE WATCH [BEFORE]: nodes that are asked by redis-cli, redis-benchmark, a client library and a browser while one of them is
# killed, frozen and loses its disk, and another one takes the place of the first. They begin with the version BEFORE, and each restart
# upgrades one.
set -euo pipefail
new=$(realpath "$1") old=$(realpath "${3:-$1}") watch=$(realpath "$2") money=$(realpath "$(dirname "$0")/money.py")
cd "$(dirname "$0")/../../.."
source scripts/system.sh
refresh_package_lists
need redis-cli redis-tools
need curl curl
need chromium chromium
need /usr/bin/python3 python3
/usr/bin/python3 -c 'import redis' 2>/dev/null || perdure_packages+=(python3-redis)
install_needed >/dev/null

work=$(mktemp -d)
cd "$work"
trap 'kill -9 $(jobs -p) 2>/dev/null || true; wait 2>/dev/null; rm -rf "$work"' EXIT
start() { # NODE [NODES]
    local hosts
    mapfile -t hosts < <(yes 127.0.0.1 | head -n "${2:-3}")
    "$program" "$1" "${hosts[@]}" >>"said-$1" 2>&1 & pids[$1]=$!
}
ask() { redis-cli -p "640$1" "${@:2}"; }
fail() { echo "$*"; tail said-*; exit 1; }
# expect WHAT COMMAND...: what the command prints, within 30 s.
expect() {
    local got=
    for (( i = 0; i != 150; ++i )); do
        got=$("${@:2}" 2>&1) && [[ $got == "$1" ]] && return
        sleep 0.2
    done
    fail "'${*:2}' gives '$got'; '$1' was expected"
}

program=$old
for node in 1 2 3; do start $node; done
program=$new
expect OK ask 1 set greeting hello
expect hello ask 2 get greeting
expect 5 ask 3 append number 12345
expect 12346 ask 1 incr number
expect 2 ask 2 exists greeting number nothing
expect OK ask 1 set short lived px 300
sleep 0.4
expect '' ask 2 get short

together() { printf '%s\n' multi "$@" exec | redis-cli -p 6403; }
expect $'OK\nQUEUED\nQUEUED\nQUEUED\nOK\n3\nhello' together 'set number 123' 'strlen number' 'get greeting'

# typed BYTES: the answer to these, as printf writes them, on one line.
typed() {
    exec 3<>/dev/tcp/127.0.0.1/6401
    printf "$1" >&3
    { timeout 2 cat <&3 || true; } | tr -s '\r\n' ' '
}
expect '+OK $11 hello world ' typed 'SET greeting "hello world"\nGET greeting\n'
expect '+OK $5 a"b c ' typed 'SET greeting "a\\"b\\x20c"\r\nGET greeting\r\n'
expect "-ERR unknown command 'FOO +OK' +PONG " typed '*1\r\n$8\r\nFOO\r\n+OK\r\n*-1\r\nPING\r\n'
expect '+OK +QUEUED +OK ' typed 'MULTI\r\nSET greeting bye\r\nquit\r\nEXEC\r\n'
expect '-ERR Protocol error: unbalanced quotes in request ' typed 'GET "greeting\r\n'
head -c 20000000 /dev/zero | tr '\0' x >picture
set_picture() { ask 2 -x set picture <picture; }
expect OK set_picture
expect 20000000 ask 3 strlen picture

redis-benchmark -p 6401 -t set,get,incr,mset -n 2000 -c 20 -q -P 4 | tr '\r' '\n' | grep 'requests per second'

# Some clients whose whole history is judged, others that move money, and a client library that counts. It gives a count again if it got no
# answer, so none may be missing.
"$watch" 45 6401 6402 6403 6404 >watched &
watching=$!
/usr/bin/python3 "$money" 45 6401 6402 6403 6404 >moved 2>&1 &
transfers=$!
/usr/bin/python3 - <<'END' &
import redis, time
clients = [redis.Redis(port=6401 + i, socket_timeout=1, retry_on_timeout=False) for i in range(4)]
acknowledged = 0
end = time.time() + 45
i = 0
while time.time() < end:
    try:
        clients[i % 4].incr("count")
        acknowledged += 1
    except redis.exceptions.RedisError:
        i += 1  # another node
open("counted", "w").write(str(acknowledged))
END
counting=$!
sleep 3
kill -9 "${pids[1]}"; echo "node 1 was killed"
sleep 4
start 1
sleep 3
kill -STOP "${pids[2]}"; echo "node 2 is frozen"
sleep 3
kill -CONT "${pids[2]}"
sleep 2
kill -9 "${pids[3]}"
wait "${pids[3]}" || rm -rf store-3
start 3; echo "node 3 lost its disk"
sleep 4

expect OK ask 1 set upgraded yes
[[ $old == "$new" ]] || expect "ERR unknown command 'expireat'" ask 1 expireat upgraded 1 # Node 2 does not know it.
kill "${pids[2]}"
wait "${pids[2]}" || fail "node 2 ended with $?"
start 2
vanishes() { ask 1 expireat upgraded 1 >/dev/null && ask 2 exists upgraded; }
expect 0 vanishes
echo "all nodes were upgraded, and know a new command"

moving() { curl -s "127.0.0.1:840$1/status" | grep -o '"moving":[0-9]*'; }
expect '"moving":0' moving 1
start 4 4
expect OK ask 2 node add 4 127.0.0.1
sleep 2
expect '"moving":0' moving 4
echo "node 4 has its shards"
expect OK ask 2 node remove 1
sleep 2
expect '"moving":0' moving 4
kill "${pids[1]}"; echo "node 1 has none, and was stopped"

wait $watching || fail "$(cat watched)"
cat watched
wait $counting
acknowledged=$(cat counted)
for (( i = 0; i != 50; ++i )); do found=$(ask 4 get count) && [[ $found =~ ^[0-9]+$ ]] && break; sleep 0.2; done
(( found >= acknowledged )) || fail "$acknowledged counts were acknowledged, and $found are there"
echo "$found counts are there, $acknowledged were acknowledged"

wait $transfers || fail "$(cat moved)"
cat moved
promised() { for node in 2 3 4; do curl -s "127.0.0.1:840$node/status"; done | grep -o '"promised":[1-9][0-9]*' || true; }
expect '' promised
echo "nothing is in doubt"

page=$(chromium --headless --no-sandbox --disable-gpu --virtual-time-budget=3000 --dump-dom http://127.0.0.1:8402/ 2>/dev/null)
grep -q '8 of 8 shards have a leader' <<<"$page" || fail "the page shows: $page"
echo "the page shows 8 shards with their leaders"
for node in 2 3 4; do kill "${pids[$node]}"; done
for node in 1 2 3 4; do wait "${pids[$node]}" || fail "node $node ended with $?"; done
