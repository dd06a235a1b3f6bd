#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Makes a git registry of the port that `scripts/release.sh --registries` has written: commits it, and records its version.
#   packaging/vcpkg/registry.sh DIRECTORY/vcpkg
# Users name its address and the printed commit in their vcpkg-configuration.json.
set -euo pipefail
registry=${1:?"usage: packaging/vcpkg/registry.sh DIRECTORY"}
[[ -d $registry/ports/perdure ]] || { echo "$registry has no port; write it with scripts/release.sh --registries" >&2; exit 2; }
cd "$registry"
[[ -d .git ]] || git init -q -b main
mkdir -p versions
git add ports
if ! git diff --cached --quiet; then git commit -q -m "perdure $(sed -n 's/.*"version": "\(.*\)",/\1/p' ports/perdure/vcpkg.json)"; fi

# As `vcpkg x-add-version` does: the version with the tree of its port, newest first, none changed once it is there.
python3 - "$(git rev-parse HEAD:ports/perdure)" <<'PYTHON'
import json, pathlib, sys
tree, version = sys.argv[1], json.load(open("ports/perdure/vcpkg.json"))["version"]
file = pathlib.Path("versions/p-/perdure.json")
file.parent.mkdir(exist_ok=True)
entries = json.loads(file.read_text())["versions"] if file.exists() else []
known = {e["version"]: e["git-tree"] for e in entries if e["port-version"] == 0}
if known.get(version, tree) != tree:
    sys.exit(f"perdure {version} is in the registry already, with another port; raise the version")
if version not in known:
    entries.insert(0, {"git-tree": tree, "version": version, "port-version": 0})
file.write_text(json.dumps({"versions": entries}, indent=2) + "\n")
baseline = {"default": {"perdure": {"baseline": version, "port-version": 0}}}
pathlib.Path("versions/baseline.json").write_text(json.dumps(baseline, indent=2) + "\n")
PYTHON
git add versions
if ! git diff --cached --quiet; then git commit -q -m "versions"; fi
commit=$(git rev-parse HEAD)
# Every version can be had from the repository by its tree alone, as vcpkg fetches it.
python3 -c 'import json; [print(e["git-tree"]) for e in json.load(open("versions/p-/perdure.json"))["versions"]]' |
    while read -r tree; do git cat-file -p "$tree:vcpkg.json" >/dev/null; done
cat <<TEXT
{ "registries": [ { "kind": "git", "repository": "<address of $registry>", "baseline": "$commit", "packages": [ "perdure" ] } ] }
TEXT
