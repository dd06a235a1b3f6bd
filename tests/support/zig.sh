# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Sourced by tests/macos.sh and tests/musl.sh, which build for another system with zig.
source scripts/system.sh
source scripts/toolchains.sh

# use_zig <directory> <zig's target>: installs what is needed. Sets $build to that directory, and the array $compile to the compiler's command.
use_zig() {
    need_build_tools
    need python3 python3
    python3 -c 'import ensurepip' 2>/dev/null || perdure_packages+=(python3-venv)
    install_needed
    need_zig
    build=$1
    rm -rf "$build"
    mkdir -p "$build/include"
    borrow "$boost_include/boost" /usr/include/xxhash.h
    # Without optimisation, zig turns on a sanitizer and debug information, which both take time.
    compile=("$zig" c++ -target "$2" -std=c++23 -O0 -g0 -fno-sanitize=undefined -isystem "$build/include" -I include)
}

# borrow <header or directory...>: lets the compiler see these headers of this machine. It must not see the others.
borrow() { ln -s "$@" "$build/include"; }

# Builds the tutorial's counter as $build/counter, with Boost.Serialization from its sources.
link_counter() {
    local sources
    sources=${XDG_CACHE_HOME:-$HOME/.cache}/perdure/boost_serialization-$(boost_version)
    scripts/boost_serialization.sh "$sources"
    "${compile[@]}" -Wall -Wextra -Werror -c examples/1_tutorial/counter.cpp -o "$build/counter.o"
    "${compile[@]}" -w "$build/counter.o" "$sources"/{archive_exception,basic_{archive,[io]archive,[io]serializer,pointer_[io]serializer,serializer_map}}.cpp \
        "$sources"/{extended_type_info{,_typeid},void_cast}.cpp -o "$build/counter"
}
