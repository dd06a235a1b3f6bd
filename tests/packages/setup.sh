#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Checks what scripts/system.sh asks of apt on systems with each kind of Boost, and that the README's commands refuse old tools
# before they call apt. The systems, the tools and apt are mocks; tests/bare.sh uses real ones.
set -euo pipefail
checkout=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
unset Boost_ROOT PERDURE_BOOST CXX CXXFLAGS

# boost PREFIX MINOR LIBRARY...: puts that Boost there.
boost() {
    mkdir -p "$1/include/boost" "$1/lib/x86_64-linux-gnu"
    echo "#define BOOST_VERSION $((100000 + 100 * $2))" >"$1/include/boost/version.hpp"
    for library in "${@:3}"; do : >"$1/lib/x86_64-linux-gnu/libboost_$library.so"; done
}

mkdir "$work/bin"
cat >"$work/bin/apt-cache" <<'MOCK'
#!/usr/bin/env bash
case $1 in
    depends) echo "  Depends: libboost${OFFERED%% *}-dev" ;;
    pkgnames) printf 'libboost%s-dev\n' $OFFERED ;;
    policy) for release in $OFFERED; do if [[ $2 == *$release* ]]; then printf '%s:\n Installed: (none)\n Candidate: 1\n' "$2"; fi; done ;;
esac
MOCK
cat >"$work/bin/apt-get" <<'MOCK'
#!/usr/bin/env bash
if [[ $1 != update ]]; then echo "apt-get $*"; fi
if [[ $1 == download ]]; then : >boost.deb; fi
MOCK
printf '#!/usr/bin/env bash\n%s\nboost usr 81 serialization json program_options\n' "$(declare -f boost)" >"$work/bin/dpkg"
printf '#!/usr/bin/env bash\nexec "$@"\n' >"$work/bin/sudo"
chmod +x "$work"/bin/*
PATH=$work/bin:$PATH

# expect OFFERED STATUS WANTED UNWANTED: OFFERED lists the distribution's releases, its default first. The last two match the output.
expect() {
    local said status=0
    said=$(OFFERED=$1 bash -euc '
        source "$0/scripts/system.sh"
        system_prefixes=("$1/local" "$1/usr") unpacked_boost=$1/unpacked
        need_boost ${MORE-json program_options}
        install_needed
        echo "flags: ${boost_flags[*]}."' "$checkout" "$work" 2>&1) || status=$?
    if (( status != $2 )) || ! grep -Eq -- "$3" <<<"$said" || grep -Eq -- "$4" <<<"$said"; then
        printf 'line %d: status %d, and this output:\n%s\n' "${BASH_LINENO[0]}" "$status" "$said"
        exit 1
    fi
}

expect "1.74 1.81" 0 'install .*--no-remove.* libboost1.81-dev' download
expect "1.83 1.81 1.88" 0 'install .* libboost1.83-dev' '1\.81|1\.88'

boost "$work/usr" 88 serialization
expect "1.83 1.88" 0 'install .* libboost-json1.88-dev' '1\.83'
MORE='' expect "1.83 1.88" 0 'flags: \.' ^apt-get # Only the tools need more.
boost "$work/usr" 88 json
expect "1.83 1.88" 0 'install .* libboost-program-options1.88-dev' '1\.83'
boost "$work/usr" 88 program_options
expect "1.83 1.88" 0 'flags: \.' ^apt-get

boost "$work/usr" 74
expect "1.74" 3 'has Boost 1.74 in' ^apt-get
expect "1.74 1.81" 0 'download .* libboost1.81-dev .* libboost-program-options1.81-dev' ' install '
expect "1.74 1.81" 0 "flags: -isystem .*/unpacked/include" ^apt-get

boost "$work/own" 85 serialization
Boost_ROOT=$work/own expect "1.74" 3 'Boost_ROOT is ' ^apt-get
boost "$work/own" 85 json program_options
mkdir "$work/own/lib64"
Boost_ROOT=$work/own expect "1.74" 0 "flags: -isystem .*/own/include -L .*/own/lib/x86_64-linux-gnu " ^apt-get

# The README's commands run in a copy whose system has no Boost, so each calls apt once it accepts the tools. That call ends it.
mkdir -p "$work"/copy/{examples,tests} "$work/tools"
cp -r "$checkout/scripts" "$work/copy"
cp "$checkout/examples/run.sh" "$work/copy/examples"
cp "$checkout/tests/run.sh" "$work/copy/tests"
echo "system_prefixes=($(printf %q "$work/nothing"))" >>"$work/copy/scripts/system.sh"
tool() { printf '#!/usr/bin/env bash\n%s\n' "$2" >"$work/tools/$1"; chmod +x "$work/tools/$1"; }
tool apt-get 'echo "apt-get $*"; [[ $1 == update ]]'
tool g++ 'if [[ $1 == --version ]]; then echo "x86_64-linux-gnu-g++ (Mock 99) ${GCC:-16}"; else echo "${GCC:-16}"; fi'
tool c++ 'exec g++ "$@"'
tool clang++ 'case $1 in --version) echo "Mock clang version $CLANG" ;; -dumpversion) echo "$CLANG" ;; *) echo "${LIBRARY:-}"; [[ -z ${LIBRARY:-} ]] ;; esac'
tool cmake 'echo "cmake version ${CMAKE:-4.4.0}"'
tool python3 'echo "Python ${PYTHON:-3.15.0}"'

# run WANTED UNWANTED COMMAND...: the first two match the output.
run() {
    local said status=0
    said=$(OFFERED=1.83 PATH=$work/tools:$PATH "$work/copy/$3" "${@:4}" 2>&1) || status=$?
    if (( status != 3 )) || [[ ! $said =~ $1 || $said =~ $2 ]]; then
        printf 'line %d: status %d, and this output:\n%s\n' "${BASH_LINENO[1]}" "$status" "$said"
        exit 1
    fi
}
refuses() { run "$1" apt-get "${@:2}"; }
accepts() { run 'install .*--no-remove.* libboost1.83-dev' 'This needs| (g\+\+|cmake|python3)[[:space:]]' "$@"; }

for command in examples/run.sh "examples/run.sh --failover" tests/run.sh; do
    accepts $command
    GCC=15.2.0 refuses 'needs GCC 16 .*reports 15.2.0.*https://gcc.gnu.org' $command
    GCC=12 CXX=clang++ CLANG=22.1.0 accepts $command
    CXX=clang++ CLANG=21.1.8 refuses 'needs Clang 22 .*https://' $command
    CXX=clang++ CLANG=22.1.0 LIBRARY="too old" refuses 'too old' $command
    CXX=missing++ refuses "'missing\+\+ -dumpversion' failed" $command
done
CMAKE=3.25.1 PYTHON=3.11.2 accepts examples/run.sh # The demonstration needs neither.
CMAKE=4.3.9 refuses 'needs CMake 4.4 .*https://cmake.org' examples/run.sh --failover
CMAKE=4.10.0 PYTHON=3.16.0 GCC=17 accepts tests/run.sh
PYTHON=3.9.2 refuses 'needs Python 3.15 .*https://www.python.org' tests/run.sh
GCC=12 CMAKE=3.25.1 PYTHON=3.11.2 refuses 'GCC 16.*CMake 4.4.*Python 3.15' tests/run.sh
GCC=12 CLANG=22.1.0 accepts tests/run.sh --compiler clang++
CLANG=16.0.6 refuses 'needs Clang 22' tests/run.sh --compiler clang++
echo passed
