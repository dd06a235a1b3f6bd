#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh
source scripts/toolchains.sh

usage() {
    cat <<'USAGE'
tests/fuzz.sh: builds the fuzzers with the newest Clang, runs them, and keeps the inputs that reach new code in tests/fuzz/corpus.

  tests/fuzz.sh [FUZZER...]            each until 10 minutes bring no new coverage and 10 000 000 inputs were run; hours
  tests/fuzz.sh --seconds 60 [...]     each for that long
  tests/fuzz.sh --minutes 30 [...]     all together for about that long, without the builds
  tests/fuzz.sh --quick [...]          only the program with AddressSanitizer, unoptimised, for 10 s or --seconds; keeps no inputs
  tests/fuzz.sh --minimise [...]       no search; only drops the inputs that add no edge, as every search does at its end
  tests/fuzz.sh --record [...]         replace the fuzzer's row in tests/fuzz/RESULTS.md
  tests/fuzz.sh --list                 the fuzzers; several may run side by side

Each is two programs. One searches, with the checks of the standard library's bounds and of undefined behaviour; the other,
with AddressSanitizer, then runs all that the first kept, and searches on for a tenth of the time. What is found is kept as
build/fuzz/found/FUZZER-*; run it again by build/fuzz/tests/fuzz/fuzz_FUZZER_address FILE. To keep an input for good, put it into
the corpus under a name that is no hash.
Exit status: 0 nothing found, 1 something was found, 2 wrong usage.
USAGE
}

seconds=0 minutes= record=0 quick=0 only_minimise=0 fuzzers=()
mapfile -t all < <(sed -n 's/^perdure_fuzzer(\([a-z_0-9]*\).*/\1/p' tests/fuzz/CMakeLists.txt)
while (( $# )); do
    case $1 in
        --seconds) seconds=${2:-}; shift 2 || { usage >&2; exit 2; } ;;
        --minutes) [[ ${2:-} =~ ^[1-9][0-9]*$ ]] || { echo "--minutes needs a positive whole number" >&2; exit 2; }; minutes=$2; shift 2 ;;
        --quick) quick=1; shift ;;
        --minimise) only_minimise=1; shift ;;
        --record) record=1; shift ;;
        --list) printf '%s\n' "${all[@]}"; exit 0 ;;
        --help|-h) usage; exit 0 ;;
        -*) echo "tests/fuzz.sh: unknown argument '$1'" >&2; usage >&2; exit 2 ;;
        *) fuzzers+=("$1"); shift ;;
    esac
done
[[ $seconds =~ ^[0-9]+$ ]] || { echo "--seconds is '$seconds'; a number of seconds" >&2; exit 2; }
if (( quick && ! seconds )); then seconds=10; fi
for f in "${fuzzers[@]}"; do [[ " ${all[*]} " == *" $f "* ]] || { echo "tests/fuzz.sh: '$f' is no fuzzer; there are ${all[*]}" >&2; exit 2; }; done
(( ${#fuzzers[@]} )) || fuzzers=("${all[@]}")
if [[ -n $minutes ]]; then seconds=$(((60 * minutes - 1) / ${#fuzzers[@]} + 1)); fi

refresh_package_lists
need_newest_clang
CXX=$newest_clang need_build_tools
install_needed

build=build/fuzz found=$PWD/build/fuzz/found status=0
cmake --preset fuzz -B "$build" -DCMAKE_CXX_COMPILER="$newest_clang" -DCMAKE_PREFIX_PATH="$newest" -DBoost_ROOT="$newest" \
    -DPERDURE_FUZZ_QUICKLY=$quick >/dev/null
mkdir -p "$found"
# Of allocations only the newest are remembered, and none with where it was made: the input that breaks something is kept, and shows
# it under the defaults.
export ASAN_OPTIONS=quarantine_size_mb=4:thread_local_quarantine_size_kb=64:malloc_context_size=0:allocator_release_to_os_interval_ms=-1
# Longer inputs are slower, and the corpus has few of them: while searching they are cut to this size.
search=(-max_len=4096 -timeout=20 -rss_limit_mb=1024 -malloc_limit_mb=256 -entropic=0 -print_final_stats=1)

# stat <name>: a figure that libFuzzer printed at the end of its log
stat() { sed -n "s/^stat::$1: *//p" "$log" | tail -1; }
coverage() { sed -n 's/.* cov: \([0-9]*\).*/\1/p' "$log" | tail -1; }
# run <program> <seconds>: adds to ran; false if something was found. Time is the processor's: the machine may have other work.
run() {
    local begin
    begin=$(awk '{print $16 + $17}' /proc/$$/stat)
    if ! nice "$build/tests/fuzz/fuzz_$1" -max_total_time="$2" "${search[@]}" -artifact_prefix="$found/$1-" "$work" "$kept" >"$log" 2>&1; then
        echo "$1: FOUND SOMETHING"
        grep -E 'violated|ERROR|SUMMARY|written' "$log" || true
        return 1
    fi
    ran=$(stat number_of_executed_units)
    cpu=$((cpu + $(awk '{print $16 + $17}' /proc/$$/stat) - begin))
}

# minimise <fuzzer>: keeps the named inputs, and as few others as reach the same edges. Counting how often an edge ran would keep
# several times as many. An edge that depends on addresses can make the two printed counts differ slightly.
minimise() {
    local program=$build/tests/fuzz/fuzz_$1_edges merged=$build/merged/$1 before after
    cmake --build "$build" --target "fuzz_$1_edges" | tail -1
    rm -rf "$merged" && mkdir -p "$merged"
    find "$kept" -regextype posix-extended -type f ! -regex '.*/[0-9a-f]{40}' -exec cp -t "$merged" {} +
    edges() { "$program" -artifact_prefix="$found/$f-" "$@" >"$log" 2>&1 || { tail "$log" >&2; return 1; }; coverage; }
    before=$(edges -runs=0 -shuffle=0 "$work" "$kept")
    edges -set_cover_merge=1 -use_counters=0 "$merged" "$kept" "$work" >/dev/null
    after=$(edges -runs=0 -shuffle=0 "$merged")
    echo "$1: $(find "$kept" "$work" -type f | wc -l) inputs reach $before edges; $(find "$merged" -type f | wc -l) reach $after"
    find "$kept" -type f -delete
    cp "$merged"/* "$kept"
}

for f in "${fuzzers[@]}"; do
    kept=tests/fuzz/corpus/$f work=$build/work/$f log=$build/$f.log
    mkdir -p "$kept" "$work"
    if (( only_minimise )); then minimise "$f"; continue; fi
    targets=("fuzz_${f}_address")
    (( quick )) || targets+=("fuzz_$f")
    cmake --build "$build" --target "${targets[@]}" | tail -1
    runs=0 address=0 cpu=0 before=-1 begin=$SECONDS
    while :; do
        slice=$((seconds ? seconds : 600))
        if (( ! quick )); then
            if ! run "$f" "$slice"; then status=1; break; fi
            runs=$((runs + ran)) now=$(coverage)
        fi
        if ! run "${f}_address" $((quick ? slice : slice / 10 + 1)); then status=1; break; fi
        if (( quick )); then now="$(coverage) unoptimised"; fi
        runs=$((runs + ran)) address=$((address + ran))
        line="$runs inputs, $address of them with AddressSanitizer, $((SECONDS - begin)) s, $((cpu / $(getconf CLK_TCK))) s of processor, coverage $now edges"
        echo "$f: $line"
        (( seconds )) && break
        (( now == before && runs >= 10000000 )) && break
        before=$now
    done
    if (( record && runs )); then
        sed -i -E "/^\| [0-9-]+ \| $f \|.*\| coverage [0-9]+ $( (( quick )) && echo 'unoptimised ')edges /d" tests/fuzz/RESULTS.md
        echo "| $(date -u +%F) | $f | $(sed 's/, coverage/ |&/; s/ |, coverage/ | coverage/' <<<"$line") | $(sed -n 's/^model name[^:]*: *//p' /proc/cpuinfo | head -1) |" \
            >>tests/fuzz/RESULTS.md
    fi
    (( quick )) || minimise "$f"
done
exit $status
