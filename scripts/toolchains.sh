# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Sourced by the checks that need newer tools than Debian has. It installs most from conda-forge with micromamba, or from PyPI.
# The README's commands never use this file.

source "$(dirname "${BASH_SOURCE[0]}")/required.sh"

toolchains=${XDG_CACHE_HOME:-$HOME/.cache}/perdure/toolchains

# conda_packages <name> <packages...>: installs the packages in $toolchains/<name>, unless exactly these are there.
conda_packages() {
    local prefix=$toolchains/$1
    shift
    if [[ -e $prefix/perdure-packages && $(<"$prefix/perdure-packages") == "$*" ]]; then return; fi
    if ! command -v micromamba >/dev/null; then
        echo "This check installs $* with micromamba, which is not on PATH. See https://mamba.readthedocs.io" >&2
        exit 3
    fi
    echo "installing $* in $prefix" >&2
    rm -rf "$prefix"
    micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$@" >&2 ||
        { echo "installing $* failed; see the lines above" >&2; exit 3; }
    echo "$*" >"$prefix/perdure-packages"
}

# python_packages <name> <packages...>: the same from PyPI, in a virtual environment. Another Python gets a new environment.
python_packages() {
    local prefix=$toolchains/$1 wanted
    shift
    need_python
    wanted="$(python3 --version) $*"
    if [[ -e $prefix/perdure-packages && $(<"$prefix/perdure-packages") == "$wanted" ]]; then return; fi
    echo "installing $* in $prefix" >&2
    { python3 -m venv --clear "$prefix" && "$prefix/bin/pip" install --quiet --disable-pip-version-check --no-compile "$@"; } >&2 ||
        { echo "installing $* failed; see the lines above" >&2; exit 3; }
    echo "$wanted" >"$prefix/perdure-packages"
}

# Sets $newest, the prefix of the newest Boost, CMake, Catch2 and other libraries, and $newest_gcc, the path of the newest g++.
need_newest_gcc() {
    conda_packages gcc gxx_linux-64=16 libboost-devel=1.91 cmake=4 catch2=3 xxhash openssl lz4-c zstd pugixml libpq cereal
    newest=$toolchains/gcc
    newest_gcc=$newest/bin/x86_64-conda-linux-gnu-g++
}

# Sets the same, and $newest_clang, the path of the newest clang++. It has libc++, lld and the sanitizers.
need_newest_clang() {
    need_newest_gcc
    conda_packages clang clangxx=22 compiler-rt=22 libcxx-devel=22 lld=22 llvm-tools=22
    newest_clang=$toolchains/clang/bin/clang++
}

# Sets $clang, the path of the same Clang for the system's Boost and other libraries. It keeps its own GCC's C++ library.
need_clang() {
    need_newest_clang
    local prefix=$toolchains/clang script
    clang=$toolchains/system-clang/clang++
    script=$(printf '#!/usr/bin/env bash\nexec %q --no-default-config --sysroot=/ --start-no-unused-arguments --gcc-install-dir=%q -Wl,-rpath,%q %s' \
        "$newest_clang" "$(echo "$prefix"/lib/gcc/*/*)" "$prefix/lib" '--end-no-unused-arguments "$@"')
    if [[ -x $clang && $(<"$clang") == "$script" ]]; then return; fi # ccache takes a newer file for another compiler.
    mkdir -p "${clang%/*}"
    echo "$script" >"$clang"
    chmod +x "$clang"
}

# Sets $newest_etcd, the path of the newest etcd. It is built from its Go module, because conda-forge's is older than Debian's.
need_newest_etcd() {
    local version=v3.7.5 module=go.etcd.io/etcd/server/v3
    newest_etcd=$toolchains/etcd-$version/etcd
    if [[ -x $newest_etcd ]]; then return; fi
    need_go
    mkdir -p "${newest_etcd%/*}"
    (
        cd "${newest_etcd%/*}" &&
            echo "module example.invalid/etcd" >go.mod &&
            go get "$module@$version" &&
            CGO_ENABLED=0 go build -ldflags '-s -w' -o etcd "$module"
    ) >&2 || { echo "building etcd $version failed; see the lines above" >&2; exit 3; }
}

prometheus_programs=$toolchains/prometheus/usr/bin

# Puts prometheus and promtool on the PATH. They are only unpacked, because Debian would start a server that it installs.
need_prometheus() {
    PATH=$PATH:$prometheus_programs
    if type prometheus promtool &>/dev/null; then return; fi
    mkdir -p "$toolchains/prometheus"
    (
        cd "$toolchains/prometheus" &&
            apt-get download prometheus $(offered promtool && echo promtool) &&
            for package in *.deb; do dpkg --extract "$package" . || exit; done
    )
}

# Sets $zig, the path of zig. It is a Clang that brings the C and C++ libraries of other systems, including Apple's headers.
# Its makers publish it on PyPI. The caller installs python3-venv.
need_zig() {
    python_packages zig ziglang==0.17.1
    zig=$(echo "$toolchains"/zig/lib/python3*/site-packages/ziglang/zig)
}
