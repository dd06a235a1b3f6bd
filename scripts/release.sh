#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -uo pipefail
if [[ ${1:-} == --registries ]]; then exec python3 "$(dirname "$0")/../packaging/registries.py" "${@:2}"; fi
cd "$(dirname "$0")/.."

# What a release needs: when it is tried, what it shows, and the command. `quick` takes minutes, `full` hours in all.
claims() {
    cat <<'CLAIMS'
documents | licences, guards, includes, links and quoted code | python3 tests/tidy/tidy.py
documents | the Conan recipe and the vcpkg port are ready for their registries | packaging/check.py
documents | the site has no broken link, the reference no warning, and no public name lacks a comment | scripts/site.sh
documents | every published scenario for logs has a test here, or a reason | python3 tests/wal/coverage.py
documents | every published case for availability has a test here | python3 tests/availability/coverage.py
quick | users' projects build with CMake 3.16 | tests/packages/oldest_cmake.sh
quick | users' projects build against the installed package, a subdirectory, a copy and pkg-config | tests/run.sh --label packages
quick | conan create runs with every installed compiler | packaging/conan/run.sh
quick | vcpkg installs the port | packaging/vcpkg/run.sh
quick | the headers compile without the calls that macOS lacks | tests/macos.sh
quick | what each header costs a compiler | python3 tests/headers/cost.py
full | everything that a change must pass | .ci/run
full | real servers, examples, long searches, other compilers and systems, and released programs | tests/full.sh
full | README's commands on bare Debian 12 and 13 | tests/bare.sh
full | processes that are killed, frozen and restarted lose nothing acknowledged | examples/run.sh --failover
full | a durable state loses and doubles nothing at 5 000 seeds | env PERDURE_SEEDS=5000 tests/run.sh search/durable
full | the tables of benchmarks/RESULTS.md | examples/tools/choosing_avoidance.sh
full | new figures for benchmarks/RESULTS.md | benchmarks/run.sh
full | the pictures of how soon each detector model notices a crash | build/benchmarks/benchmarks/benchmark_detector_quality --svg docs
CLAIMS
}

usage() {
    cat <<'USAGE'
scripts/release.sh: tries everything that a release of the checked out commit claims, and prints what is ready. It tags and uploads nothing.

  scripts/release.sh              everything: hours
  scripts/release.sh --quick      what takes minutes: versions, documents, packages, reference; no compiler matrix
  scripts/release.sh --documents  what takes seconds: versions, documents, reference; compiles nothing
  scripts/release.sh --registries OWNER/NAME ARCHIVE DIRECTORY
                                  only writes the Conan recipe and the vcpkg port that download this archive from GitHub

Exit status: 0 ready, 1 something is not.

These commands are run; each also works alone:
USAGE
    claims | awk -F ' [|] ' '{ printf "\n  %s (%s)\n      %s\n", $2, $1, $3 }'
}
quick= documents=
case ${1:-} in '') ;; --quick) quick=yes ;; --documents) quick=yes documents=yes ;; --help|-h) usage; exit 0 ;; *) usage >&2; exit 2 ;; esac

rows=() failed=0
check() { # <what> <command...>
    local what=$1 log begin=$SECONDS result=ready
    shift
    log=$(mktemp)
    if ! "$@" >"$log" 2>&1; then
        result='NOT READY' failed=1
        echo "---- $what"; tail -n 15 "$log"
    fi
    rm -f "$log"
    rows+=("$(printf '%-9s %6d s  %-62s %s' "$result" $((SECONDS - begin)) "$what" "${*#bash -c }")")
    echo "${rows[-1]}"
}

version=$(sed -n 's/^  VERSION \([0-9.]*\)$/\1/p' CMakeLists.txt)
config=$(awk '/#define PERDURE_VERSION_/ {printf "%s%s", dot, $3; dot = "."}' include/perdure/config.hpp)
clean() { local changed; changed=$(git status --porcelain) && [[ -z $changed ]] || { git status --short; return 1; }; }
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
    git diff --quiet "$commit" -- include cmake CMakeLists.txt examples tools tests scripts ':!tests/fuzz/corpus' ':!tests/fuzz/RESULTS.md' ':!tests/full.sh' ':!tests/foreign.sh' ':!scripts/release.sh' || { echo "the library changed since $commit; run tests/bare.sh --write"; return 1; }
}

check "the work tree is clean" clean
check "CMakeLists.txt and config.hpp agree on version $version" same_version
check "v$version is not tagged yet" untagged
check "CHANGELOG.md has an entry for $version, with its date" dated
check "golden files of the last release are unchanged" formats_grow_only
check "bare systems were tried with the library as it is" verified_now
while IFS='|' read -r -u 3 when what command; do
    case ${when% } in quick) [[ -z $documents ]] || continue ;; full) [[ -z $quick ]] || continue ;; esac
    what=${what# } command=${command# }
    check "${what% }" bash -c "$command" </dev/null
done 3< <(claims)
printf '%s\n' '' "Release $version at $(git log -1 --format='%h, %s')" "${rows[@]}"
if (( failed )); then echo "$version is not ready"; else echo "$version is ready: tag v$version, download its archive, and run scripts/release.sh --registries"; fi
exit $failed
