#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
caller=$PWD
cd "$(dirname "$0")/../.."
source scripts/system.sh
source scripts/toolchains.sh
source tests/released/history.sh

usage() {
    cat <<'USAGE'
tests/tidy/lint.sh checks the files that are newer than the first release: C++ with clang-format and clang-tidy, Python with
ruff and mypy. Older files keep their style, even if they move.

  tests/tidy/lint.sh                    checks all new files
  tests/tidy/lint.sh --changed          the same, but clang-tidy gets only those that have changed since all of them passed.
                                        scripts/release.sh lint records that commit. CI runs this
  tests/tidy/lint.sh FILE...            checks only these, new or not. Templates are checked as far as these files use them
  tests/tidy/lint.sh --fix [FILE...]    only formats the C++ files, which takes seconds and needs no micromamba

Exit status: 0 no findings, 1 findings, 2 wrong arguments, 3 a tool or the first release is missing.
USAGE
}

fail() { echo "$2" >&2; exit "$1"; }

# later_names <commit>: the names that its files got since. One diff from there loses a moved file once half of it has changed.
later_names() {
    { git ls-tree -r --name-only "$1"; git log --reverse --topo-order --format= --name-status --diff-filter=R --find-renames -l0 "$1..HEAD"; } |
        awk -F '\t' 'NF == 1 {old[$1]} NF == 3 && $2 in old {old[$3]; print $3}'
}

fix= only_changed=
case ${1:-} in --help|-h) usage; exit 0 ;; --fix) fix=yes; shift ;; --changed) only_changed=yes; shift ;; esac

if (( $# )); then
    files=$(cd "$caller" && realpath --canonicalize-existing --relative-to="$OLDPWD" -- "$@") || exit 2
else
    since=$(released_commits | awk 'NR == 1 {print $1}')
    have_commit "$since" || fail 3 "This clone lacks commit $since, which decides which files are new. Run git fetch --unshallow."
    patterns=('*.cpp' '*.hpp' '*.py')
    files=$(git diff --name-only --diff-filter=A --find-renames -l0 "$since" -- "${patterns[@]}" | grep -vxFf <(later_names "$since") &&
            git ls-files --others --exclude-standard -- "${patterns[@]}")
fi
cpp=() python=()
while read -r file; do
    case $file in
        *.[ch]pp) cpp+=("$file") ;;
        *.py) python+=("$file") ;;
        *) fail 2 "'$file' is neither a C++ file nor a Python file." ;;
    esac
done <<<"$files"

if (( ${#cpp[@]} )); then
    refresh_package_lists
    need clang-format-16 clang-format-16
    if [[ -z $fix ]]; then
        need_build_tools
        need_grpc
        need /usr/include/nlohmann/json.hpp nlohmann-json3-dev
        python3 -c 'import ensurepip' 2>/dev/null || perdure_packages+=(python3-venv) # For zig.
        need_databases
        need /usr/include/fuse3/fuse.h libfuse3-dev
        need /usr/include/dqlite.h libdqlite-dev
        need /usr/include/libmemcached/memcached.h libmemcached-dev
        compgen -G '/usr/include/catch2/catch*.hpp' >/dev/null || perdure_packages+=(catch2)
    fi
    install_needed
fi
if [[ -n $fix ]]; then
    (( ${#cpp[@]} )) || fail 2 "--fix formats only C++ files."
    exec clang-format-16 -i "${cpp[@]}"
fi

# Each release of these tools finds something new, so their versions are fixed.
if (( ${#python[@]} )); then
    python_packages python-lint ruff==0.17.9 mypy==2.5.0
    PATH=$toolchains/python-lint/bin:$PATH
fi
if (( ${#cpp[@]} )); then
    conda_packages clang-tidy clang-22=22.1.0 clang-tools=22.1.0
    PATH=$toolchains/clang-tidy/bin:$PATH
    need_zig # Its headers serve the code for Windows and macOS.
    export ZIG=$zig
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# A test is a script that CTest runs. The scripts in tests/evidence are tools, although CTest runs one of them.
is_test() {
    [[ $1 != tests/evidence/* && $1 =~ ^(tests/[^/]+)(/.+)$ ]] && grep -qsF "}${BASH_REMATCH[2]}" "${BASH_REMATCH[1]}/CMakeLists.txt"
}

# mypy takes one script at a time, because scripts in different directories have the same name.
check_types() {
    local script older status=0
    for script; do
        case $script in # See .ruff.toml.
            examples/3_advanced/grpc/* | examples/3_advanced/orders/bank.py | tests/support/operating.py | tests/system/orders/books.py | \
                tests/system/orders/rolling_update.py | tests/system/store/money.py) older=(--python-version 3.11) ;;
            *) older=() ;;
        esac
        mypy --config-file .mypy.ini "${older[@]}" --cache-dir "$work/mypy" --no-error-summary "$script" || status=1
    done
    return $status
}

failed=()
# check <name> <command...> -- <files...>
check() {
    local name=$1 command=()
    shift
    until [[ $1 == -- ]]; do command+=("$1"); shift; done
    shift
    (( $# )) || return 0
    say "$name: $# files"
    "${command[@]}" "$@" || failed+=("$name")
}

scripts=()
for file in "${python[@]}"; do is_test "$file" || scripts+=("$file"); done
check ruff ruff check --config .ruff.toml --no-cache --quiet -- "${python[@]}"
check mypy check_types -- "${scripts[@]}"
check clang-format clang-format-16 --dry-run -Werror -- "${cpp[@]}"
if [[ -n $only_changed ]]; then
    passed=$(awk -F '\t' '$1 == "tests/tidy/lint.sh" {print $2}' scripts/release_passed.tsv)
    have_commit "$passed" || fail 3 "This clone lacks commit '$passed', at which all files passed. Run git fetch --unshallow."
    changed=$(git diff --name-only "$passed" && git ls-files --others --exclude-standard)
    grep -qxF .clang-tidy <<<"$changed" || mapfile -t cpp < <(printf '%s\n' "${cpp[@]}" | grep -xFf <(echo "$changed"))
fi
check clang-tidy nice python3 tests/tidy/clang_tidy.py -- "${cpp[@]}"
if [[ ${failed[*]} == *clang-format* ]]; then echo "tests/tidy/lint.sh --fix formats the C++ files." >&2; fi
(( ${#failed[@]} == 0 )) || fail 1 "lint failed: ${failed[*]}"
echo "lint passed"
