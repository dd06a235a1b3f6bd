#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# s3.sh PROGRAM [GIB]: an S3 server with which PROGRAM keeps snapshots while both are killed. With GIB only one snapshot of that size.
# PERDURE_S3_SERVER is versitygw, or seaweedfs, which only has to conform: it takes up to half a minute to begin anew when it was killed.
set -euo pipefail
program=$(realpath "$1")
server=${PERDURE_S3_SERVER:-versitygw}
source "$(dirname "$0")/../../../scripts/$server.sh"
[[ -x ${!server} ]] || { echo "skipped: $server is not installed; scripts/${server}_install.sh builds it"; exit 77; }
command -v curl >/dev/null || { echo "skipped: curl is not installed"; exit 77; }
work=$(mktemp -d)
cd "$work"
worker=
trap 'kill -KILL $worker 2>/dev/null || true; "${server}_stop" KILL || true; cd /; rm -rf "$work"' EXIT
port=$((20000 + $$ % 1000 * 10)) # Another one for who runs this at the same time.
endpoint=http://127.0.0.1:$port
"${server}_start" $port
if (( $# > 1 )); then "$program" large $endpoint "$2"; exit; fi

"$program" conform $endpoint
"$program" backup $endpoint
if [[ $server != versitygw ]]; then exit; fi

# A backup without take_over survives ten kills, and a start during an outage.
start_counter() {
    : >counted
    "$program" count $endpoint >>counted 2>>out &
    worker=$!
    disown
}
kill_counter() {
    kill -KILL $worker
    while kill -0 $worker 2>/dev/null; do sleep 0.01; done
}
# await_counter CONDITION: until a line of the counter meets this condition of awk.
await_counter() {
    local deadline=$((SECONDS + 60))
    until [[ -n $(awk "NR == 3 { third = \$2 } NR >= 3 && $1" counted) ]]; do
        (( SECONDS < deadline )) || { echo "the counter never had $1"; cat out; exit 1; }
        sleep 0.1
    done
}
for (( round = 0; round < 10; ++round )); do
    start_counter
    await_counter '$3 > third'
    sleep 0.$((RANDOM % 10))
    kill_counter
done
"${server}_stop" KILL
start_counter
await_counter 'NR == 50'
"${server}_start" $port
await_counter '$3 > third'
kill_counter
read -r time value _ < <(sed -n 3p counted)
restored=$("$program" restore $endpoint "$time" || true)
echo "after $round kills, a restore to a time within the outage gives $restored; the counter had $value"
[[ $restored == "$value" ]]

: >acknowledged

# A server that was killed while it assembled an object confirms a repeated request, although the object does not exist.
is_assembling() { local found=(data/snapshots/.sgwtmp/multipart/*/*.inprogress); [[ -e ${found[0]} ]]; }
for (( tries = 1; ; ++tries )); do
    rm -rf data/snapshots/.sgwtmp/multipart/*/*.inprogress # The last kill may have left one.
    "$program" once $endpoint acknowledged >>out 2>&1 &
    worker=$!
    until is_assembling || ! kill -0 $worker 2>/dev/null; do :; done
    "${server}_stop" KILL
    "${server}_start" $port
    wait $worker && "$program" check $endpoint acknowledged || { cat out; exit 1; }
    if grep -q 'confirms the object' out; then break; fi
    (( tries < 20 )) || { echo "none of $tries kills interrupted the assembly of an object"; exit 1; }
done

# A busy machine needs more rounds for enough snapshots.
for (( round = 0; round < 5 || (round < 30 && $(wc -l <acknowledged) <= 5); ++round )); do
    "$program" save $endpoint acknowledged >>out 2>&1 &
    worker=$!
    disown
    sleep 1.$((RANDOM % 10))
    "${server}_stop" KILL
    sleep 0.$((RANDOM % 10))
    "${server}_start" $port
    sleep 1.$((RANDOM % 10))
    # It ends by itself only if something is wrong.
    kill -KILL $worker 2>/dev/null || { cat out; exit 1; }
    while kill -0 $worker 2>/dev/null; do sleep 0.01; done
done
sleep 1 # The server may still be storing what the killed client sent.
"$program" check $endpoint acknowledged || { cat out; exit 1; }
saved=$(wc -l <acknowledged)
echo "$saved snapshots acknowledged, server and client killed $round times"
# The catalogue, two generations, at most one part that came when the storage had another owner, and no upload that was not finished. Asked of the server: some files that its own death left it lists no more.
ask() {
    curl -s --aws-sigv4 aws:amz:us-east-1:s3 -u test:testtest -H "x-amz-content-sha256: $(sha256sum </dev/null | cut -d' ' -f1)" "$endpoint/snapshots?$1"
}
objects=$(ask 'list-type=2&prefix=killed%2F' | grep -o '<Key>' | wc -l)
ask uploads= >uploads
unfinished=$(grep -c '<UploadId>' uploads || true)
echo "$objects objects are left; lines with uploads that were not finished: $unfinished"
(( saved > 5 && objects >= 3 && objects <= 4 && unfinished == 0 )) && grep -q ListMultipartUploadsResult uploads || { cat out uploads; exit 1; }
