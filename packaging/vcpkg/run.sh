#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Installs the port with vcpkg, as an overlay and from a git registry, and builds a user's project against it.
# vcpkg downloads nothing: the release archive is made of the checkout, and empty ports stand for the system's libraries.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/system.sh
source scripts/toolchains.sh
place=$PWD/build/vcpkg

refresh_package_lists
need_build_tools
need_protobuf
need git git
need python3 python3
need pkg-config pkg-config
install_needed
conda_packages vcpkg vcpkg
export VCPKG_ROOT=$toolchains/vcpkg/share/vcpkg VCPKG_DISABLE_METRICS=1 VCPKG_FORCE_SYSTEM_BINARIES=1
export X_VCPKG_REGISTRIES_CACHE=$place/registries

step() { "$@" >"$place/log" 2>&1 || { cat "$place/log"; echo "failed: $*"; exit 1; }; }

packaging/check.py
rm -rf "$place"
mkdir -p "$place"/{downloads,registries,system}

# vcpkg finds the archive among its downloads. A copy of the port has the archive's hash.
cp -r packaging/vcpkg "$place/ours"
port=$place/ours/ports/perdure
version=$(sed -n 's/.*"version": "\(.*\)",/\1/p' "$port/vcpkg.json")
archive=$place/downloads/$(sed -n 's|^ *REPO \(.*\)/|\1-|p' "$port/portfile.cmake")-v$version.tar.gz
tar -czf "$archive" --transform "s|^|perdure-$version/|" CMakeLists.txt LICENSE cmake include
sed -i "s/SHA512 .*/SHA512 $(sha512sum <"$archive" | cut -d' ' -f1)/" "$port/portfile.cmake"
GIT_AUTHOR_NAME=perdure GIT_AUTHOR_EMAIL=perdure@example.org GIT_COMMITTER_NAME=perdure GIT_COMMITTER_EMAIL=perdure@example.org \
    step "$place/ours/registry.sh" "$place/registry"

# Writes the empty ports, and a project for each way that asks for all features.
python3 - "$place" "$(git -C "$place/registry" rev-parse HEAD)" <<'PYTHON'
import json, os, pathlib, sys
place, baseline = pathlib.Path(sys.argv[1]), sys.argv[2]
ports = pathlib.Path(os.environ["VCPKG_ROOT"], "ports")
manifest = json.loads((place / "ours/ports/perdure/vcpkg.json").read_text())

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
registry = {"kind": "git", "repository": str(place / "registry"), "baseline": baseline, "packages": ["perdure"]}
for way, configuration in (("by-overlay", {"overlay-ports": [str(place / "ours/ports"), *others]}),
                           ("by-registry", {"overlay-ports": others, "registries": [registry], "default-registry": None})):
    write(place / way / "vcpkg-configuration.json", json.dumps(configuration))
    write(place / way / "vcpkg.json", json.dumps({"dependencies": [{"name": "perdure", "features": list(manifest["features"])}]}))
PYTHON

for way in by-overlay by-registry; do
    step "$toolchains/vcpkg/bin/vcpkg" install --no-downloads --binarysource=clear --enforce-port-checks \
        --x-manifest-root="$place/$way" --downloads-root="$place/downloads" \
        --x-buildtrees-root="$place/$way/buildtrees" --x-packages-root="$place/$way/packages"
    packages=$(echo "$place/$way"/vcpkg_installed/*/lib/pkgconfig)
    diff -r include "$(PKG_CONFIG_LIBDIR=$packages pkg-config --variable=includedir perdure)"
    echo "$way: vcpkg has installed perdure $version"
done

step cmake -S tests/packages/everything -B "$place/consumer" -G Ninja -DCMAKE_TOOLCHAIN_FILE="$VCPKG_ROOT/scripts/buildsystems/vcpkg.cmake" \
    -DVCPKG_INSTALLED_DIR="$place/by-overlay/vcpkg_installed"
step grep "^perdure_DIR:PATH=$place/by-overlay/" "$place/consumer/CMakeCache.txt" # The system may have another perdure.
step cmake --build "$place/consumer"
cd "$place/consumer"
./consumer
