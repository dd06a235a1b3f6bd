#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -uo pipefail
if [[ ${1:-} == --registries ]]; then exec python3 "$(dirname "$0")/../packaging/registries.py" "${@:2}"; fi
cd "$(dirname "$0")/.."
source scripts/stages.sh # For the paths of other people's test data.

record=scripts/release_passed.tsv minutes=30

# Each row has the topics that choose it, what it shows, and its command.
claims() {
    cat <<CLAIMS
documents quick | licences, guards, includes, links and quoted code | python3 tests/tidy/tidy.py
documents quick | the Conan recipe and the vcpkg port are ready for their registries | packaging/check.py
documents quick | the site has no broken link, the reference no warning, and no public name lacks a comment | scripts/site.sh
packages quick | users' projects build by every other way, including vcpkg and Conan | tests/full.sh packages
macos quick | the headers compile for macOS, and the counter links | tests/macos.sh
headers quick | what each header costs a compiler | python3 tests/headers/cost.py
lint | the linters on all files; CI then leaves the unchanged ones out of clang-tidy | tests/tidy/lint.sh
ci | everything that a change must pass | .ci/run
full | the regression checks | tests/full.sh
released | stored data, the last release's examples, and upgrades from it | tests/full.sh released
compilers | GCC and Clang with Debian's Boost | tests/compilers.sh
compilers | the newest GCC and Boost | tests/run.sh --compiler newest-gcc --with large
services durable | states in SQLite 3.55 | tests/databases/newest_sqlite.sh
foreign | formats on a big-endian and on a 32-bit machine | tests/foreign.sh
foreign | a counter on aarch64 with musl survives two kills | tests/musl.sh
windows | Windows, by zig and Wine | tests/windows.sh
bare | README's commands on bare Debian 12 and 13 | tests/bare.sh
bare | the same beside Debian 12's own Boost, which stays | tests/bare.sh bookworm --with libboost-all-dev
bare | the tutorial and the starter there | tests/bare.sh bookworm --with libboost-all-dev --reader
services replicated | coordination by the newest etcd | PERDURE_THOROUGH=1 tests/servers.sh --newest-etcd
services snapshot | a task of Spark, whose processes are killed | examples/3_advanced/batch/spark.sh
services snapshot | a task of MapReduce, whose processes are killed | examples/3_advanced/batch/mapreduce.sh
services snapshot | snapshots in HDFS, whose processes are killed | examples/3_advanced/hdfs/hdfs.sh
drills examples replicated standby | the order service's alerts and drills, with 500 MB or PERDURE_MEGABYTES | tests/system/orders/drills.sh
examples system | processes that are killed, frozen and restarted lose nothing acknowledged | examples/run.sh --failover
examples system | failover, random faults, 5 minutes | examples/run.sh --minutes 5
searches examples system | failover simulation, 2 000 seeds | tests/run.sh failover_simulation && build/dev/tests/system/failover/failover_simulation --seeds 2000
searches wal | log: 2 000 kills | PERDURE_CYCLES=2000 tests/run.sh wal/kill_soak
searches durable | durable state, 5 000 seeds | PERDURE_SEEDS=5000 tests/run.sh search/durable
searches durable | idempotency keys, 2 000 seeds | PERDURE_SEEDS=2000 tests/run.sh durable/keys
searches replicated | groups, 2 000 seeds | PERDURE_SEEDS=2000 tests/run.sh search/linearizability
searches replicated | the replica, explored further | PERDURE_BOUNDS="2 1 1 1 0 0" tests/run.sh evidence/explored
searches placement | placement, 20 000 random clusters | PERDURE_SEEDS=20000 tests/run.sh placement/{load_report,loss,movement_plan,placement_codec,placement_map,replica_ring}
searches placement | placement, 3 000 rebalances with failures | PERDURE_SEEDS=3000 tests/run.sh placement/rebalance
searches comparisons simulation | Porcupine, 2 000 histories | tests/evidence/porcupine.sh 1000
hunts searches soak | searches at new seeds, and real kills | tests/soak.sh $(LC_ALL=C awk "BEGIN { print $minutes / 60 }")
hunts fuzzers | the fuzzers | tests/fuzz.sh --quick --minutes $minutes
hunts bugs | planted bugs, searched anew | tests/evidence/bugs.sh search --minutes $minutes
comparisons benchmarks | groups beside other libraries, in two short turns | benchmarks/replicated/compare.sh --only one --turns 2 --seconds 0.1
comparisons benchmarks | groups on slow links beside etcd, in two short rows | benchmarks/slow_links/compare.sh small-10-1 large-100-1
comparisons benchmarks | the detector beside memberlist, with few nodes | benchmarks/membership/compare.sh --nodes 5 --peers 20 --seconds 1 --crashes 1
figures | the tables of benchmarks/RESULTS.md | examples/tools/choosing_avoidance.sh
figures | the headline table and the README's chart | benchmarks/headline/run.py
figures | new figures for benchmarks/RESULTS.md | benchmarks/run.sh
figures | the pictures of how soon each detector model notices a crash | build/benchmarks/benchmarks/benchmark_detector_quality --svg docs
CLAIMS
}

topics() { claims | cut -d '|' -f 1 | tr -s ' ' '\n' | awk '!seen[$0]++'; }

# A run of everything has the whole of tests/full.sh, so it needs no single topic of that script.
asked_claims() {
    if (( ${#asked[@]} )); then claims | grep -E "^[^|]*\b($(IFS='|'; echo "${asked[*]}")) "; else claims | grep -vF '| tests/full.sh '; fi
}

list_claims() {
    asked_claims | awk -F ' [|] |\t' 'FILENAME == ARGV[1] { passed[$1] = "passed at " $2 " on " $3; next }
        { printf "%s # %s; %s\n", $3, $2, ($3 in passed) ? passed[$3] : "no recorded pass" }' "$record" -
}

usage() {
    cat <<USAGE
scripts/release.sh: tries everything that a release of the checked out commit claims, and prints what is ready. It tags and uploads nothing.

  scripts/release.sh              everything: many hours
  scripts/release.sh TOPIC...     only the checks of these topics
  scripts/release.sh --quick      what takes minutes: versions, documents, packages, reference; no compiler matrix
  scripts/release.sh --documents  what takes seconds: versions, documents, reference; compiles nothing
  scripts/release.sh --registries OWNER/NAME ARCHIVE DIRECTORY
                                  only writes the Conan recipe and the vcpkg port that download this archive from GitHub

  --list         only prints each command, which also works alone, and the commit at which it last passed
  --minutes N    the time for each open-ended search (the topic hunts), without its build; 30 by default

$(topics | xargs | fold -s -w 120)

A check that passes in a clean work tree records the commit in $record. Commit that file.
The output of each check stays in build/release.

Exit status: 0 ready, 1 something is not, 2 wrong usage.
USAGE
}

asked=() list= only_topics=
while (( $# )); do
    case $1 in
        --quick|--documents) asked+=("${1#--}") ;;
        --list) list=yes ;;
        --minutes) [[ ${2:-} =~ ^[1-9][0-9]*$ ]] || { echo "scripts/release.sh: --minutes needs a positive whole number" >&2; exit 2; }
                   minutes=$2; shift ;;
        --help|-h) usage; exit 0 ;;
        *) topics | grep -Fx -- "$1" >/dev/null || { echo "scripts/release.sh: '$1' is no option or topic; there are $(topics | xargs)" >&2; exit 2; }
           asked+=("$1") only_topics=yes ;;
    esac
    shift
done
if [[ -n $list ]]; then list_claims; exit; fi

rows=() failed=0
check() { # <what> <command...>
    local what=$1 log begin=$SECONDS result=ready
    shift
    mkdir -p build/release
    log=build/release/${what//[^a-zA-Z0-9]/_}.log
    if ! "$@" >"$log" 2>&1; then
        result='NOT READY' failed=1
        echo "---- $log"; tail -n 15 "$log"
    fi
    rows+=("$(printf '%-9s %6d s  %-62s %s' "$result" $((SECONDS - begin)) "$what" "${*#bash -c }")")
    echo "${rows[-1]}"
    [[ $result == ready ]]
}

record_pass() { # <command> <commit>
    local others
    others=$(command=$1 awk -F '\t' '$1 != ENVIRON["command"]' "$record")
    printf '%s\n%s\t%s\t%s\n' "$others" "$1" "$2" "$(date -u +%F)" >"$record"
}

version=$(sed -n 's/^  VERSION \([0-9.]*\)$/\1/p' CMakeLists.txt)
config=$(awk '/#define PERDURE_VERSION_/ {printf "%s%s", dot, $3; dot = "."}' include/perdure/config.hpp)
clean() { local changed; changed=$(git status --porcelain -- . ":!$record") && [[ -z $changed ]] || { git status --short; return 1; }; }
same_version() { [[ -n $version && $version == "$config" ]] || { echo "CMakeLists.txt says $version, config.hpp $config"; return 1; }; }
untagged() { if git rev-parse -q --verify "refs/tags/v$version" >/dev/null; then echo "v$version exists"; return 1; fi; }
dated() { grep -qE "^## $version \([0-9]{4}-[0-9]{2}-[0-9]{2}\)" CHANGELOG.md || { grep -n "^## $version" CHANGELOG.md; echo "the entry needs its date"; return 1; }; }
formats_grow_only() { # Golden files of the last release are still there, byte for byte.
    local last
    last=$(git describe --tags --abbrev=0 --match 'v*' 2>/dev/null) || { echo "no earlier release"; return 0; }
    local changed
    changed=$(git diff --diff-filter=MDR --name-only "$last" -- tests/data) || return 1
    [[ -z $changed ]] || { echo "golden files differ from $last:"; echo "$changed"; return 1; }
}
verified_now() { # The bare systems were tried with the library as it is.
    local commit
    commit=$(sed -n 's/^Commit \([0-9a-f]*\),.*/\1/p' build/bare/verified.md 2>/dev/null)
    [[ -n $commit ]] || { echo "build/bare/verified.md names no commit; run tests/bare.sh --write"; return 1; }
    # What fuzzing adds needs no new trial, nor what the trial does not run.
    git diff --quiet "$commit" -- include cmake CMakeLists.txt examples tools tests scripts ':!tests/fuzz/corpus' ':!tests/fuzz/RESULTS.md' ':!tests/full.sh' ':!tests/foreign.sh' ':!scripts/release*' || { echo "the library changed since $commit; run tests/bare.sh --write"; return 1; }
}

if [[ -z $only_topics ]]; then
    check "the work tree is clean" clean
    check "CMakeLists.txt and config.hpp agree on version $version" same_version
    check "v$version is not tagged yet" untagged
    check "CHANGELOG.md has an entry for $version, with its date" dated
    check "golden files of the last release are unchanged" formats_grow_only
    check "bare systems were tried with the library as it is" verified_now
fi
while IFS='|' read -r -u 3 _ what command; do
    what=${what# } command=${command# }
    commit=$(clean >/dev/null && git rev-parse --short HEAD)
    check "${what% }" bash -c "$command" </dev/null || continue
    if [[ -n $commit ]]; then record_pass "$command" "$commit"; else echo "not recorded, because the work tree has changes"; fi
done 3< <(asked_claims)
printf '%s\n' '' "Release $version at $(git log -1 --format='%h, %s')" "${rows[@]}"
if (( failed )); then echo "$version is not ready"
elif [[ -n $only_topics ]]; then echo "passed: ${asked[*]}"
else echo "$version is ready: tag v$version, download its archive, and run scripts/release.sh --registries. Then follow CONTRIBUTING.md"; fi
exit $failed
