#!/usr/bin/env bash
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/system.sh

usage() {
    cat <<'USAGE'
scripts/site.sh: builds the manual and the API reference in build/site; installs what is missing on Debian and Ubuntu.

  scripts/site.sh           fails if a link is broken, or a public name has no comment
  scripts/site.sh --serve   then serves the site at http://127.0.0.1:8000, because its search needs a server
USAGE
}

case $* in
    "" | --serve) ;;
    --help | -h) usage; exit 0 ;;
    *) echo "scripts/site.sh: unknown argument '$*'" >&2; usage >&2; exit 2 ;;
esac

need_python
refresh_package_lists
need doxygen doxygen
python3 -c 'import ensurepip' 2>/dev/null || perdure_packages+=(python3-venv)
install_needed

generator=build/site-generator
if ! cmp -s docs/site/requirements.txt "$generator/requirements.txt"; then
    say "installing MkDocs Material in $generator"
    python3 -m venv --clear "$generator"
    "$generator/bin/pip" install --quiet --disable-pip-version-check --requirement docs/site/requirements.txt
    cp docs/site/requirements.txt "$generator"
fi

say "building the reference"
python3 scripts/reference.py
say "building the manual"
python3 scripts/manual.py
NO_MKDOCS_2_WARNING=1 "$generator/bin/mkdocs" build --config-file docs/site/mkdocs.yml
say "the site is in build/site"
if [[ $* == --serve ]]; then exec python3 -m http.server --bind 127.0.0.1 --directory build/site 8000; fi
