#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Installs the port with vcpkg, from this clone and in its public form from a git registry, and builds a user's project against it.
# vcpkg downloads nothing: the release archive is made of the checkout, and empty ports stand for the system's libraries.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh
source scripts/toolchains.sh
place=$PWD/build/vcpkg

refresh_package_lists
need_build_tools
need_protobuf
need_databases
need git git
need_python
need pkg-config pkg-config
install_needed
conda_packages vcpkg vcpkg
export VCPKG_ROOT=$toolchains/vcpkg/share/vcpkg VCPKG_DISABLE_METRICS=1 VCPKG_FORCE_SYSTEM_BINARIES=1
export X_VCPKG_REGISTRIES_CACHE=$place/registries

step() { "$@" >"$place/log" 2>&1 || { cat "$place/log"; echo "failed: $*"; exit 1; }; }

packaging/check.py
rm -rf "$place"
mkdir -p "$place"/{downloads,registries,system}

# The public form finds the archive among vcpkg's downloads.
version=$(sed -n 's/^  VERSION //p' CMakeLists.txt)
archive=$place/downloads/owner-perdure-v$version.tar.gz
tar -czf "$archive" --transform "s|^|perdure-$version/|" CMakeLists.txt LICENSE cmake include
step scripts/release.sh --registries owner/perdure "$archive" "$place/public"
GIT_AUTHOR_NAME=perdure GIT_AUTHOR_EMAIL=perdure@example.org GIT_COMMITTER_NAME=perdure GIT_COMMITTER_EMAIL=perdure@example.org \
    step packaging/vcpkg/registry.sh "$place/public/vcpkg"

# Writes the empty ports, and a project that asks the registry for all features.
python3 - "$place" "$(git -C "$place/public/vcpkg" rev-parse HEAD)" <<'PYTHON'
import json, os, pathlib, sys
place, baseline = pathlib.Path(sys.argv[1]), sys.argv[2]
ports = pathlib.Path(os.environ["VCPKG_ROOT"], "ports")
manifest = json.loads(pathlib.Path("packaging/vcpkg/ports/perdure/vcpkg.json").read_text())

def write(path, text):
    path.parent.mkdir(exist_ok=True)
    path.write_text(text)

libraries = {name for part in (manifest, *manifest["features"].values()) for name in part["dependencies"] if isinstance(name, str)}
for name in libraries:
    if not (ports / name).is_dir():
        sys.exit(f"vcpkg has no port {name}")
    write(place / "system" / name / "vcpkg.json", json.dumps({"name": name, "version": "0"}))
    write(place / "system" / name / "portfile.cmake", "set(VCPKG_POLICY_EMPTY_PACKAGE enabled)\n")
others = [str(place / "system"), str(ports / "vcpkg-cmake"), str(ports / "vcpkg-cmake-config")]
registry = {"kind": "git", "repository": str(place / "public/vcpkg"), "baseline": baseline, "packages": ["perdure"]}
configuration = {"overlay-ports": others, "registries": [registry], "default-registry": None}
write(place / "by-registry/vcpkg-configuration.json", json.dumps(configuration))
write(place / "by-registry/vcpkg.json", json.dumps({"dependencies": [{"name": "perdure", "features": list(manifest["features"])}]}))
PYTHON

install() { # <way> <arguments...>
    local way=$1 packages
    step "$toolchains/vcpkg/bin/vcpkg" install "${@:2}" --no-downloads --binarysource=clear --enforce-port-checks \
        --x-install-root="$place/$way/vcpkg_installed" --downloads-root="$place/downloads" \
        --x-buildtrees-root="$place/$way/buildtrees" --x-packages-root="$place/$way/packages"
    packages=$(echo "$place/$way"/vcpkg_installed/*/lib/pkgconfig)
    diff -r include "$(PKG_CONFIG_LIBDIR=$packages pkg-config --variable=includedir perdure)"
    echo "$way: vcpkg has installed perdure $version"
}
install by-overlay 'perdure[snapshot]' --overlay-ports=packaging/vcpkg/ports --overlay-ports="$place/system"
install by-registry --x-manifest-root="$place/by-registry"

step cmake -S tests/packages/everything -B "$place/consumer" -G Ninja -DCMAKE_TOOLCHAIN_FILE="$VCPKG_ROOT/scripts/buildsystems/vcpkg.cmake" \
    -DVCPKG_INSTALLED_DIR="$place/by-overlay/vcpkg_installed"
step grep "^perdure_DIR:PATH=$place/by-overlay/" "$place/consumer/CMakeCache.txt" # The system may have another perdure.
step cmake --build "$place/consumer"
cd "$place/consumer"
./consumer
