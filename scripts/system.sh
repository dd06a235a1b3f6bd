# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Sourced by tests/run.sh and examples/run.sh: finds what is missing on this system and installs it.

source "$(dirname "${BASH_SOURCE[0]}")/required.sh"

say() { printf '\033[1m== %s\033[0m\n' "$*"; }

# need <command or file> <Debian package> : remembers the package when the thing is missing.
perdure_packages=()
need() {
    if [[ $1 == /* ]]; then [[ -e $1 ]] && return; else command -v "$1" >/dev/null && return; fi
    perdure_packages+=("$2")
}

# offered <Debian package>: apt can install it. apt's tools take a name that they do not know and that holds a + for a regular
# expression, and then answer for others.
offered() {
    apt-cache policy "$1" 2>/dev/null | awk -v name="$1:" '
        $0 == name { getline; getline; found = $1 == "Candidate:" && $2 != "(none)" } END { exit !found }'
}

# The places in which the compiler finds Boost by itself, in its order.
system_prefixes=(/usr/local /usr)
unpacked_boost=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)/build/boost

# need_boost sets these: the prefix of the chosen Boost, the directory that has boost/, and the compiler's options for it.
boost_root=/usr boost_include=/usr/include boost_flags=()
boost_to_unpack= boost_wanted=(serialization)

# boost_version [PREFIX]: such as 108100, or 0 if no Boost is there.
boost_version() {
    local header=${1:-$boost_root}/include/boost/version.hpp
    if [[ -e $header ]]; then awk '/#define BOOST_VERSION / {print $3}' "$header"; else echo 0; fi
}

# boost_release [PREFIX]: such as 1.81, as in the names of packages.
boost_release() {
    local version
    version=$(boost_version "$@")
    echo "$((version / 100000)).$((version / 100 % 1000))"
}

# boost_fits PREFIX: its headers are new enough, and of the release that PERDURE_BOOST names, if any.
boost_fits() { (( $(boost_version "$1") >= 108100 )) && [[ -z ${PERDURE_BOOST:-} || $(boost_release "$1") == "$PERDURE_BOOST" ]]; }

# boost_libraries PREFIX: its directory that has the wanted libraries. Fails if it has none.
boost_libraries() {
    local directory library
    for directory in "$1"/lib64 "$1"/lib "$1"/lib/*-linux-*; do
        for library in "${boost_wanted[@]}"; do
            [[ -e $directory/libboost_$library.so || -e $directory/libboost_$library.a ]] || continue 2
        done
        echo "$directory"
        return
    done
    return 1
}

has_boost() { boost_fits "$1" && boost_libraries "$1" >/dev/null; }

# The distribution's default release if that is new enough, or else the oldest that is.
offered_boost() {
    local release
    for release in ${PERDURE_BOOST:-$({ apt-cache depends libboost-dev; apt-cache pkgnames libboost1. | sort -V; } 2>/dev/null |
        sed -n 's/.*libboost\(1\.[0-9]*\)-dev$/\1/p')}; do
        if (( ${release#1.} >= 81 )) && offered "libboost$release-dev"; then echo "$release"; return; fi
    done
}

# need_boost [LIBRARY...]: Boost 1.81 or newer with the compiled library serialization, and with these. Debian's releases of Boost exclude each other, so
# this never installs a second one, but unpacks it. Boost_ROOT names your own, and PERDURE_BOOST=1.88 one of the distribution's releases.
need_boost() {
    local system= prefix release library
    boost_wanted+=("$@")
    for prefix in "${system_prefixes[@]}"; do
        if [[ -z $system ]] && (( $(boost_version "$prefix") )); then system=$prefix; fi
    done
    # The manual sets Boost_ROOT to a checkout's build/boost, whether that exists or not.
    if [[ -n ${Boost_ROOT:-} && $Boost_ROOT != */build/boost ]] && ! has_boost "$Boost_ROOT"; then
        refuse_boost "Boost_ROOT is $Boost_ROOT, whose include/ and lib/ lack it. Correct or unset that variable."
    fi
    for prefix in "${Boost_ROOT:-}" "$system" "$unpacked_boost"; do
        if [[ -n $prefix ]] && has_boost "$prefix"; then choose_boost "$(realpath "$prefix")"; return; fi
    done

    if [[ $system == "${system_prefixes[-1]}" ]] && boost_fits "$system"; then
        release=$(boost_release "$system") # Only libraries are missing.
    else
        refresh_package_lists
        release=$(offered_boost)
        [[ -n $release ]] || refuse_boost "This system has ${system:+Boost $(boost_release "$system") in $system, and }no package of it that apt could supply."
        if [[ -n $system ]]; then boost_to_unpack=$release; choose_boost "$unpacked_boost"; return; fi
    fi
    perdure_packages+=("libboost$release-dev")
    for library in "${boost_wanted[@]}"; do perdure_packages+=("libboost-${library//_/-}$release-dev"); done
}

refuse_boost() {
    cat >&2 <<REFUSAL
perdure needs Boost ${PERDURE_BOOST:-1.81 or newer}, with these compiled libraries: ${boost_wanted[*]}. $1
With apt, 'sudo apt-get update' may find one. Otherwise install your system's package if that is new enough, or build one
from the sources at https://www.boost.org:
  ./bootstrap.sh --prefix=\$HOME/boost --with-libraries=serialization,json,program_options && ./b2 install
Then run this command again with Boost_ROOT=\$HOME/boost in the environment. Nothing was changed.
REFUSAL
    exit 3
}

# choose_boost PREFIX: the environment carries the choice to every compiler, CMake and program that a script starts.
choose_boost() {
    boost_root=$1 boost_include=$1/include
    if [[ " ${system_prefixes[*]} " == *" $1 "* ]]; then return; fi
    local libraries
    libraries=$(boost_libraries "$1") || libraries=$1/lib # It is not unpacked yet.
    boost_flags=(-isystem "$boost_include" -L "$libraries" -Xlinker -rpath -Xlinker "$libraries")
    export Boost_ROOT=$1 CPLUS_INCLUDE_PATH=$boost_include${CPLUS_INCLUDE_PATH:+:$CPLUS_INCLUDE_PATH}
    export LIBRARY_PATH=$libraries${LIBRARY_PATH:+:$LIBRARY_PATH} LD_RUN_PATH=$libraries${LD_RUN_PATH:+:$LD_RUN_PATH}
    export LD_LIBRARY_PATH=$libraries${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}
}

# follow_boost BUILD: CMake would keep the libraries of the Boost that this directory had before, beside the chosen one's headers.
follow_boost() {
    local chosen
    chosen="$boost_root $(boost_version)"
    if [[ -e $1/boost.txt && $(<"$1/boost.txt") != "$chosen" ]]; then rm -rf "$1/CMakeCache.txt" "$1/CMakeFiles"; fi
    mkdir -p "$1"
    echo "$chosen" >"$1/boost.txt"
}

# unpack_boost RELEASE: needs no root. The directory appears only when it is complete.
unpack_boost() {
    local work=$unpacked_boost.partial library package packages=("libboost$1-dev")
    for library in serialization program-options json container system; do # CMake's package of JSON names the last two.
        for package in "libboost-$library$1-dev" "libboost-$library$1.0"; do
            if offered "$package"; then packages+=("$package"); fi
        done
    done
    say "unpacking Boost $1 into $unpacked_boost; the system's Boost stays as it is"
    rm -rf "$work"
    mkdir -p "$work" || exit 3
    (
        cd "$work" && apt-get download -q -o APT::Sandbox::User="$(id -un)" "${packages[@]}" &&
            for package in *.deb; do dpkg --extract "$package" . || exit; done &&
            cd usr/lib && ln -s ./*/libboost_* .
    ) || { rm -rf "$work"; echo "unpacking Boost $1 failed; see the lines above. 'sudo apt-get update' may help" >&2; exit 3; }
    rm -rf "$unpacked_boost"
    mv "$work/usr" "$unpacked_boost"
    rm -rf "$work"
}

need_build_tools() {
    need_all need_compiler need_cmake
    need ninja ninja-build
    need ccache ccache
    need /usr/include/xxhash.h libxxhash-dev
    need /usr/include/pugixml.hpp libpugixml-dev
    need /usr/include/unicode/ucnv.h libicu-dev
    need /usr/include/cereal/cereal.hpp libcereal-dev
    need /usr/include/uv.h libuv1-dev
    need /usr/include/lz4.h liblz4-dev
    need /usr/include/zstd.h libzstd-dev
    need /usr/include/openssl/md5.h libssl-dev
    need /usr/include/postgresql/libpq-fe.h libpq-dev
    need_boost json program_options # for the tools
}

need_protobuf() {
    need /usr/include/google/protobuf/message.h libprotobuf-dev
    need protoc protobuf-compiler
}

need_databases() {
    need /usr/include/sqlite3.h libsqlite3-dev
    need sqlite3 sqlite3
    need /usr/include/rocksdb/db.h librocksdb-dev
}

need_servers() {
    need etcd etcd-server
    compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || need initdb postgresql
    need /usr/sbin/pgbouncer pgbouncer
}

need_grpc() {
    need_protobuf
    need /usr/include/grpcpp/grpcpp.h libgrpc++-dev
    need grpc_cpp_plugin protobuf-compiler-grpc
}

need_test_tools() {
    need_all need_compiler need_cmake need_python
    need_build_tools
    need_protobuf
    need_databases
    need /usr/include/nlohmann/json.hpp nlohmann-json3-dev
    need pgrep procps
    need openssl openssl
    need strace strace # It watches that simulated programs leave the real system alone.
    if ! compgen -G '/usr/include/catch2/catch*.hpp' >/dev/null; then perdure_packages+=(catch2); fi
}

# install_needed: installs what was remembered, or says exactly what to install and stops. It never removes a package.
install_needed() {
    if [[ -n $boost_to_unpack ]]; then unpack_boost "$boost_to_unpack"; boost_to_unpack=; fi
    (( ${#perdure_packages[@]} )) || return 0
    local sudo=
    if ! command -v apt-get >/dev/null || [[ $(id -u) != 0 && -z $(command -v sudo) ]]; then
        echo "This system lacks what perdure is built with, and this script cannot install it here." >&2
        echo "Install these, under the names your system gives them, then run this command again:" >&2
        echo "  ninja, Boost 1.81 with Serialization, JSON and ProgramOptions," >&2
        echo "  xxHash (headers), pugixml, ICU, Catch2 (2.13.5 or 3) for the tests" >&2
        echo "In Debian's names: ${perdure_packages[*]}" >&2
        exit 3
    fi
    [[ $(id -u) == 0 ]] || sudo=sudo
    say "installing ${perdure_packages[*]}"
    $sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y -q -o DPkg::Lock::Timeout=600 --no-remove --no-install-recommends "${perdure_packages[@]}" \
        || { echo "installing ${perdure_packages[*]} failed; see the lines above" >&2; exit 3; }
}

# apt's lists may be missing on a bare system, and without them nothing can be looked up.
refresh_package_lists() {
    command -v apt-get >/dev/null || return 0
    compgen -G '/var/lib/apt/lists/*_Packages*' >/dev/null && return 0
    local sudo=
    [[ $(id -u) == 0 ]] || sudo=$(command -v sudo) || return 0
    say "reading package lists"
    $sudo apt-get update -q || true
}
