#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/../../.."
source scripts/system.sh
source scripts/toolchains.sh

if [[ ${1:-} == --help || ${1:-} == -h ]]; then
    cat <<'USAGE'
examples/3_advanced/hdfs/hdfs.sh [SECONDS]: snapshots in an HDFS of this machine, with a namenode and three datanodes, of which one after the other is
killed, and so is the program. What was saved has to be there. Gets HDFS 3.5 (104 MB) by Maven, in build/hdfs.
USAGE
    exit 0
fi
need_maven
need_compiler g++
need curl curl
need /usr/include/xxhash.h libxxhash-dev
need_boost
refresh_package_lists
install_needed
mkdir -p build
g++ -std=c++23 -O1 -I include examples/3_advanced/hdfs/main.cpp -o build/snapshots_in_hdfs -lboost_serialization -lpthread
if [[ ! -d build/hdfs ]]; then
    say "getting HDFS"
    mvn -q -f examples/3_advanced/hdfs/pom.xml dependency:copy-dependencies -DoutputDirectory="$PWD/build/hdfs"
fi
jars=$PWD/build/hdfs program=$PWD/build/snapshots_in_hdfs
work=$(mktemp -d)
cd "$work"
declare -A pids
trap 'kill -KILL "${pids[@]}" 2>/dev/null || true; cd /; rm -rf "$work"' EXIT

port=25070
setting() { echo "<property><name>$1</name><value>$2</value></property>"; }
mkdir conf
{ echo '<configuration>'; setting fs.defaultFS hdfs://127.0.0.1:$((port + 1)); setting hadoop.tmp.dir "$work/tmp"; echo '</configuration>'; } >conf/core-site.xml
{
    echo '<configuration>'
    setting dfs.namenode.name.dir "file://$work/name"
    setting dfs.namenode.http-address 127.0.0.1:$port
    setting dfs.namenode.rpc-address 127.0.0.1:$((port + 1))
    setting dfs.datanode.hostname 127.0.0.1
    setting dfs.namenode.datanode.registration.ip-hostname-check false
    setting dfs.replication 2
    setting dfs.permissions.enabled false
    # A dead datanode is noticed after some 15 s; with the usual settings that takes ten minutes.
    setting dfs.heartbeat.interval 1
    setting dfs.namenode.heartbeat.recheck-interval 2000
    echo '</configuration>'
} >conf/hdfs-site.xml
hadoop() { exec java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Djava.net.preferIPv4Stack=true -Dhadoop.log.dir="$work" -cp "$work/conf:$jars/*" "$@"; }
(hadoop org.apache.hadoop.hdfs.server.namenode.NameNode -format -nonInteractive) >format.log 2>&1 || { tail format.log; exit 1; }
start() {
    if [[ $1 == namenode ]]; then
        hadoop org.apache.hadoop.hdfs.server.namenode.NameNode >>"$1.log" 2>&1 </dev/null &
    else
        local p=$((port + 10 * ${1#datanode-}))
        hadoop org.apache.hadoop.hdfs.server.datanode.DataNode -D dfs.datanode.data.dir="file://$work/$1" -D dfs.datanode.http.address=127.0.0.1:$p \
            -D dfs.datanode.address=127.0.0.1:$((p + 1)) -D dfs.datanode.ipc.address=127.0.0.1:$((p + 2)) >>"$1.log" 2>&1 </dev/null &
    fi
    pids[$1]=$!
    disown # Or the shell tells of each that is killed.
}
end() {
    kill -KILL "${pids[$1]}"
    while kill -0 "${pids[$1]}" 2>/dev/null; do sleep 0.05; done
}

say "starting a namenode and three datanodes"
parts=(namenode datanode-1 datanode-2 datanode-3)
for part in "${parts[@]}"; do start "$part"; done
until curl -s "http://127.0.0.1:$port/jmx?qry=Hadoop:service=NameNode,name=FSNamesystemState" | grep -q '"NumLiveDataNodes" : 3'; do sleep 0.5; done

say "whether the back end keeps the promises of all"
"$program" 127.0.0.1 $port /check --check

say "whether HDFS refuses the late rename of a removal"
ask() { curl -s -X PUT "http://127.0.0.1:$port/webhdfs/v1$1?user.name=perdure&$2"; }
ask /late op=MKDIRS >/dev/null
[[ $(ask /late 'op=RENAME&renameoptions=NONE&destination=/gone/removed') == *'destination parent'* ]] ||
    { echo "HDFS renames into a directory that is gone"; exit 1; }

say "saving for ${1:-90} s, while one after the other is killed"
save() { "$program" 127.0.0.1 $port /accounts >>saved 2>>errors & pids[program]=$!; disown; }
: >saved
save
faults=0
for (( end = SECONDS + ${1:-90}; SECONDS < end; )); do
    sleep 6
    if (( faults % 3 == 2 )); then
        end program
        last=$(awk '/^saved/ {n = $2} END {print n + 0}' saved)
        lines=$(wc -l <saved)
        save
        for (( i = 0; i != 1200; ++i )); do
            loaded=$(awk -v from="$lines" 'NR > from && /^loaded/ {print $2}' saved)
            [[ -z $loaded ]] || break
            sleep 0.1
        done
        # What was being saved may be there too.
        if [[ -z $loaded ]] || (( loaded < last || loaded > last + 1 )); then
            echo "saved $last, loaded ${loaded:-nothing}"
            tail errors
            exit 1
        fi
    else
        part=${parts[faults / 3 * 2 % 4 + faults % 3]}
        end "$part"
        sleep 2
        start "$part"
    fi
    faults=$((faults + 1))
done
echo "$(grep -c ^saved saved) snapshots saved, $faults processes killed, $(grep -c ^loaded saved) times the newest one was loaded"
