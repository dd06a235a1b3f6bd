#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Checks what scripts/system.sh asks of apt on systems with each kind of Boost. The systems and apt are mocks; tests/bare.sh uses real ones.
set -euo pipefail
checkout=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
unset Boost_ROOT PERDURE_BOOST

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
echo passed
