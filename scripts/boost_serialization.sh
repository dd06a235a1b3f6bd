#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# boost_serialization.sh DIRECTORY: puts the sources of Boost.Serialization there, of the version whose headers are installed. They come
# from the distribution's source package, 75 MB. For compilers to whose system the distribution has no compiled Boost.
set -euo pipefail
source "$(dirname "$0")/system.sh"
need_boost
install_needed
mkdir -p "$1"
target=$(cd "$1" && pwd)
[[ -e $target/void_cast.cpp ]] && exit

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p lists/partial
apt-get indextargets --format 'deb-src $(REPO_URI) $(RELEASE) $(COMPONENT)' 'Created-By: Packages' |
    grep -E '/(debian|ubuntu)/? [^ ]+ main' | sort -u >sources.list
apt=(apt-get -q -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$work/lists"
     -o APT::Sandbox::User=root)
"${apt[@]}" update >log 2>&1 || { cat log >&2; exit 3; }
"${apt[@]}" source --download-only --tar-only "boost$(boost_release)" >log 2>&1 || { cat log >&2; exit 3; }
tar -xf boost*.orig.tar.* --wildcards '*/libs/serialization/src/*'
cp */libs/serialization/src/* "$target"
