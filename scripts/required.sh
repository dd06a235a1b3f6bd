# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Sourced by system.sh and toolchains.sh: checks the compilers and languages that you install yourself, because Debian's are too old.
# Each check exits with status 3 if it fails, so call it before install_needed.

# require <name> <least version> <where to get it> <command that prints its version...>
require() {
    local name=$1 least=$2 where=$3 printed found
    shift 3
    if printed=$("$@" 2>/dev/null) && [[ $printed =~ [0-9]+(\.[0-9]+)* ]]; then
        if sort -C -V <<<"$least"$'\n'"${BASH_REMATCH[0]}"; then return; fi
        found="reports ${BASH_REMATCH[0]}"
    fi
    printf '%s\n' "This needs $name $least or newer, but '$*' ${found:-failed}." "  $where" >&2
    exit 3
}

# need_compiler [COMMAND]: by default the compiler that CMake chooses.
need_compiler() {
    local compiler
    read -ra compiler <<<"${1:-${CXX:-$(command -v c++ || echo g++)}}"
    if [[ $("${compiler[@]}" --version 2>/dev/null) != *"clang version"* ]]; then
        require GCC 16 "Install your distribution's g++-16, or see https://gcc.gnu.org/install/. Put it first on PATH, or name it in CXX. Clang 22 works too." \
            "${compiler[@]}" -dumpversion
        return
    fi
    require Clang 22 "Get it from https://apt.llvm.org, and name it in CXX." "${compiler[@]}" -dumpversion
    # Clang takes the C++ library of the system's GCC, however old that is. config.hpp names the cure.
    "${compiler[@]}" ${CXXFLAGS:-} -std=c++23 -fsyntax-only -x c++ "$config_header" || exit 3
}
config_header=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)/include/perdure/config.hpp

need_cmake() { require CMake 4.4 "Get it from https://cmake.org/download/ or with 'pipx install cmake', and put it first on PATH." cmake --version; }
need_python() { require Python 3.15 "Get it from https://www.python.org/downloads/, and put it first on PATH." python3 --version; }
need_go() { require Go 1.27 "Get it from https://go.dev/dl/, and put it first on PATH." go version; }
need_rust() { require Rust 1.100 "Get it from https://rustup.rs, or run 'rustup update'." cargo --version; }
need_maven() { need_java; require Maven 3.10 "Get it from https://maven.apache.org, and put it first on PATH." mvn --batch-mode --version; }

# Also sets JAVA_HOME. Without it, Hadoop's containers would run /bin/java, which may be older.
need_java() {
    require Java 25 "Get a JDK from https://adoptium.net, and put it first on PATH." javac --version
    JAVA_HOME=$(java -XshowSettings:properties --version 2>&1 | sed -n 's/^ *java\.home = //p')
    export JAVA_HOME
}

# need_all <checks...>: reports every tool that is too old, not only the first.
need_all() {
    local check failed=
    for check; do ("$check") || failed=yes; done
    if [[ -n $failed ]]; then exit 3; fi
}
