# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Sourced by what runs an S3 server of its own, SeaweedFS, in the current directory. Keys: test, testtest. Bucket: snapshots.
# It is built once, beside the checkouts: scripts/seaweedfs_install.sh.

seaweedfs_version=v0.0.0-20261109003541-7506e5f91cd6 # 4.53
seaweedfs=${XDG_CACHE_HOME:-$HOME/.cache}/perdure/seaweedfs-4.53/weed

# seaweedfs_start PORT [OPTION...]: on this machine only, also at the seven ports behind it; returns when it stores objects. That takes half a minute after it was killed.
seaweedfs_start() {
    local port=$1 i options=("${@:2}")
    if [[ $("$seaweedfs" server -h 2>&1) == *s3.port.lance* ]]; then options+=(-s3.port.lance=0); fi # Older versions lack it.
    seaweedfs_port=$port
    mkdir -p data
    cat >seaweedfs.json <<'KEYS'
{"identities": [{"name": "test", "credentials": [{"accessKey": "test", "secretKey": "testtest"}], "actions": ["Admin"]}]}
KEYS
    AWS_EC2_METADATA_DISABLED=true "$seaweedfs" server -dir=data -ip=127.0.0.1 -ip.bind=127.0.0.1 -filer -s3 -s3.config=seaweedfs.json \
        -s3.port="$port" -filer.port=$((port + 1)) -master.port=$((port + 2)) -volume.port=$((port + 3)) \
        -s3.port.grpc=$((port + 4)) -filer.port.grpc=$((port + 5)) -master.port.grpc=$((port + 6)) -volume.port.grpc=$((port + 7)) \
        -master.volumeSizeLimitMB=64 -master.telemetry=false -s3.port.iceberg=0 "${options[@]}" >>seaweedfs.log 2>&1 </dev/null &
    seaweedfs_pid=$!
    disown # Or the shell tells of each that is killed.
    for (( i = 0; i != 600; ++i )); do
        sleep 0.1
        kill -0 $seaweedfs_pid 2>/dev/null || break # Another server may have the port.
        seaweedfs_put "$port" snapshots || true # It may be there.
        if seaweedfs_put "$port" snapshots/ready; then return; fi
    done
    tail -n 20 seaweedfs.log
    return 1
}
seaweedfs_put() { # PORT PATH
    curl -s -f -o put.log --max-time 3 --aws-sigv4 aws:amz:us-east-1:s3 -u test:testtest -X PUT \
        -H "x-amz-content-sha256: $(sha256sum </dev/null | cut -d' ' -f1)" "http://127.0.0.1:$1/$2"
}
# seaweedfs_stop [SIGNAL]
seaweedfs_stop() {
    local i
    kill "-${1:-TERM}" "$seaweedfs_pid" 2>/dev/null
    while kill -0 "$seaweedfs_pid" 2>/dev/null; do sleep 0.05; done
    for (( i = 0; i != 8; ++i )); do rm -f /tmp/seaweedfs-*-$((seaweedfs_port + i)).sock; done # It leaves them.
}
