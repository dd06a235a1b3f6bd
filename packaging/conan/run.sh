#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Runs `conan create .` on this clone, with Conan 2 from its Python package.
#   packaging/conan/run.sh                        with g++ and system-clang, which tests/run.sh describes
#   packaging/conan/run.sh g++                    with these
# With PERDURE_TEST_COMPILED=1, the test package builds all engines, not only those of the log and snapshots.
#
# Boost and the others come from the system, in both ways that Conan knows: as platform requirements, by the manual's profile,
# and as packages that wrap the system's (packaging/conan/wrappers), where the recipe's components meet those of the
# other packages as they do in Conan's registry. Last, the public form is installed from an archive of the clone.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh
source scripts/toolchains.sh
place=$PWD/build/conan
refresh_package_lists
need_build_tools
need_protobuf
need_databases
need make make
need_python
python3 -c 'import ensurepip' 2>/dev/null || perdure_packages+=(python3-venv)
install_needed

mkdir -p "$place"
python_packages conan 'conan>=2.36,<3'
PATH=$toolchains/conan/bin:$PATH
export CONAN_HOME=$place/home CMAKE_CXX_COMPILER_LAUNCHER=ccache
rm -rf "$place/home" "$place/public"
conan --version
conan remote disable '*' >/dev/null 2>&1

version=$(sed -n 's/^  VERSION //p' CMakeLists.txt)
archive=$place/v$version.tar.gz
tar -czf "$archive" --transform "s|^|perdure-$version/|" CMakeLists.txt LICENSE cmake include
scripts/release.sh --registries owner/perdure "$archive" "$place/public"
recipe=$place/public/conan/recipes/perdure/all
sed -i "s|url: .*|url: \"file://$archive\"|" "$recipe/conandata.yml"

step() { echo "== $1"; shift; "$@" >"$place/log" 2>&1 || { cat "$place/log"; exit 1; }; }
refused() {
    local what=$1 why=$2
    shift 2
    if "$@" >"$place/log" 2>&1 || ! grep -q "$why" "$place/log"; then cat "$place/log"; echo "FAILED: $what was not refused"; exit 1; fi
    echo "== refused: $what"
}

# block <mark>: the code after the comment <!-- mark --> in the manual. Fails if there is none.
block() {
    sed -n "/^<!-- $1 -->\$/,/^\`\`\`\$/p" docs/packages.md | sed '1,2d; $d' | grep . || { echo "docs/packages.md has no block '$1'" >&2; return 1; }
}
block profile >"$place/manual"

# profile <name> <compiler> <major> <C++ standard> <program>
profile() {
    cat >"$place/$1" <<PROFILE
[settings]
os=Linux
arch=$(uname -m | sed 's/aarch64/armv8/')
compiler=$2
compiler.version=$3
compiler.libcxx=libstdc++11
compiler.cppstd=$4
build_type=Release
[conf]
tools.build:compiler_executables={"cpp": "$5", "c": "$5"}
tools.build:jobs=${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}
PROFILE
}
as_wrapped() {
    printf '[replace_requires]\nboost/*: boost/system\nxxhash/*: xxhash/system\npugixml/*: pugixml/system\nlz4/*: lz4/system\nzstd/*: zstd/system\nopenssl/*: openssl/system\nlibpq/*: libpq/system\nprotobuf/*: protobuf/system\nsqlite3/*: sqlite3/system\nrocksdb/*: rocksdb/system\n'
}
for library in boost xxhash pugixml lz4 zstd openssl libpq protobuf sqlite3 rocksdb; do
    step "wrapping the system's $library" conan export packaging/conan/wrappers --name "$library" --version system
done

options=$(sed -n 's/^        "\(with_[a-z0-9]*\)": \[True, False\],/\1/p' conanfile.py)
all=() none=()
for option in $options; do all+=(-o "&:$option=True"); none+=(-o "&:$option=False"); done
compilers=("$@")
if (( $# == 0 )); then compilers=(g++ system-clang); fi
for compiler in "${compilers[@]}"; do
    if [[ $compiler == system-clang ]]; then need_clang; compiler=$clang; fi
    need_compiler "$compiler"
    kind=gcc major=$("$compiler" -dumpversion | cut -d . -f 1)
    if [[ $("$compiler" --version) == *"clang version"* ]]; then kind=clang; fi
    profile detected "$kind" "$major" gnu20 "$compiler" # As `conan profile detect` writes it.
    profile wrapped "$kind" "$major" 23 "$compiler"
    as_wrapped >>"$place/wrapped"
    step "$compiler, platform requirements" conan create . -pr:a "$place/manual" -pr:a "$place/detected" -nr
    grep -E '^(user:1|loaded)' "$place/log"
    step "$compiler, wrapped packages, every option" \
        conan create . -pr:a "$place/wrapped" -nr --build=missing "${all[@]}"
    grep -E '^(user:1|loaded)' "$place/log"
    step "$compiler, wrapped packages, no option" \
        conan create . -pr:a "$place/wrapped" -nr --build=missing "${none[@]}"
    grep -E '^user:1' "$place/log"
done

step "the manual's profile, unchanged" conan install --requires "perdure/$version" -pr:a "$place/manual" -nr -g CMakeDeps \
    --output-folder "$place/consumer"

# The manual's override. A wrapper of the system's Boost stands for the version that it names.
override=$(block override)
boost=$(grep -o 'boost/[0-9.]*' <<<"$override")
step "wrapping the system's Boost as $boost" conan export packaging/conan/wrappers --name boost --version "${boost#*/}"
grep -v '^boost/' "$place/manual" >"$place/without_boost"
install_with() { # <line of requirements()>
    mkdir -p "$place/override"
    cat >"$place/override/conanfile.py" <<RECIPE
from conan import ConanFile

class Service(ConanFile):
    settings = "os", "arch", "compiler", "build_type"
    generators = "CMakeDeps"

    def requirements(self):
        self.requires("perdure/$version")
        $1
RECIPE
    conan install "$place/override" -pr:a "$place/without_boost" -nr --build=missing
}
step "the manual's override of Boost" install_with "$override"
grep -m 1 "^ *$boost#" "$place/log" || { cat "$place/log"; echo "FAILED: Conan did not choose $boost"; exit 1; }
refused "another Boost without force" "Version conflict" install_with "self.requires(\"$boost\")"

# What does not compile is refused before anything is built.
profile old gcc 15 23 g++; as_wrapped >>"$place/old"
refused "GCC 15" "needs gcc 16" conan create "$recipe" --version "$version" -pr:a "$place/old" -nr --build=missing
profile old gcc 16 20 g++; as_wrapped >>"$place/old"
refused "C++20" "required C++ standard (23)" conan create "$recipe" --version "$version" -pr:a "$place/old" -nr --build=missing

diff -r include "$(ls -dt "$CONAN_HOME"/p/b/perdu*/p | sed -n 1p)/include"

# The public form, with its folder as a remote.
conan remove 'perdure/*' -c >/dev/null
conan remote add perdure "$place/public/conan" --type=local-recipes-index >/dev/null 2>&1
step "as a local recipes index" conan install --requires "perdure/$version" -pr:a "$place/wrapped" --build=missing -r perdure \
    --output-folder "$place/consumer"
if find "$CONAN_HOME"/p/b/perdu*/p "$CONAN_HOME"/p/perdu*/p -iname '*config.cmake' -o -name '*targets.cmake' -o -name '*.pc' 2>/dev/null | grep -q .; then
    echo "FAILED: the package holds CMake package files or pkg-config files"; exit 1
fi
echo "passed"
