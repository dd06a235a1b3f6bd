# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Sourced by the scripts that build for another system with zig. zig keeps what it compiled in its own cache, so they need no ccache.
source scripts/system.sh
source scripts/toolchains.sh

# use_zig <directory> <zig's target>: installs what is needed. Sets $build to that directory, and the array $compile to the compiler's command.
# The caller may add to the array $libraries, which every program links.
use_zig() {
    need_build_tools
    need_python
    python3 -c 'import ensurepip' 2>/dev/null || perdure_packages+=(python3-venv)
    install_needed
    need_zig
    build=$1
    rm -rf "$build"
    mkdir -p "$build/include"
    borrow "$boost_include/boost" /usr/include/xxhash.h
    # Without optimisation, zig turns on a sanitizer and debug information, which both take time.
    compile=("$zig" c++ -target "$2" -std=c++23 -O0 -g0 -fno-sanitize=undefined -isystem "$build/include" -I include)
    libraries=() suffix=
    if [[ $2 == *-windows-* ]]; then suffix=.exe; fi
}

# borrow <header or directory...>: lets the compiler see these headers of this machine. It must not see the others.
borrow() { ln -s "$@" "$build/include"; }

# Adds the core of Boost.Serialization to $libraries. It is compiled from $serialization_sources, because a distribution's build needs
# GCC's C++ library.
use_serialization() {
    serialization_sources=${XDG_CACHE_HOME:-$HOME/.cache}/perdure/boost_serialization-$(boost_version)
    scripts/boost_serialization.sh "$serialization_sources"
    printf '#include "%s.cpp"\n' archive_exception basic_{archive,{i,o}archive,{,pointer_}{i,o}serializer,serializer_map} \
        extended_type_info{,_typeid} void_cast >"$build/serialization.cpp"
    "${compile[@]}" -w -I "$serialization_sources" -c "$build/serialization.cpp" -o "$build/serialization.o"
    libraries+=("$build/serialization.o")
}

# link_program <name> <objects...>: links them with $libraries as $build/<name>$suffix.
# Without -s, zig would build its C and C++ libraries with debug information, which takes longer.
link_program() { "${compile[@]}" -w -s "${@:2}" "${libraries[@]}" -o "$build/$1$suffix"; }

# Builds the tutorial's counter.
link_counter() {
    "${compile[@]}" -Wall -Wextra -Werror -c examples/1_tutorial/counter.cpp -o "$build/counter.o" && link_program counter "$build/counter.o"
}

# restart_counter <emulator...>: runs the counter, and kills and restarts it twice.
restart_counter() {
    # With exec, the signal reaches the emulator itself. Windows ends each line with a carriage return.
    cat >"$build/emulated" <<SCRIPT
#!/usr/bin/env bash
exec ${@@Q} "\${0%/*}/counter$suffix" > >(sed -u 's/\r\$//')
SCRIPT
    chmod +x "$build/emulated"
    examples/1_tutorial/counter.sh "$build/emulated"
}
