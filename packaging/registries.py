#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Writes the recipe and the port for public registries, which download a release instead of building a clone.

DIRECTORY/conan gets the layout of conan-center-index, and DIRECTORY/vcpkg that of a vcpkg registry.
"""

import argparse
import hashlib
import json
import pathlib
import re
import shutil
import sys
import tarfile

root = pathlib.Path(__file__).resolve().parents[1]

CONAN_SOURCE = """\
    url = "https://github.com/conan-io/conan-center-index"
    homepage = "{homepage}"
    _sources = "src"

    def source(self):
        files.get(self, **self.conan_data["sources"][self.version], strip_root=True)

    def _check_standard(self):
        build.check_min_cppstd(self, 23)
"""
VCPKG_SOURCE = """\
vcpkg_from_github(
    OUT_SOURCE_PATH SOURCE_PATH
    REPO {repository}
    REF "v${{VERSION}}"
    SHA512 {digest}
    HEAD_REF main
)
"""


def with_source(file: pathlib.Path, source: str) -> str:
    text, count = re.subn(r"^ *# clone:.*?# end of clone\n", lambda _: source, file.read_text(), flags=re.M | re.S)
    if count != 1:
        sys.exit(f"{file} needs one block from '# clone:' to '# end of clone'")
    return text


def version_of(archive: pathlib.Path) -> str | None:
    with tarfile.open(archive) as files:
        for member in files:
            if re.fullmatch(r"[^/]+/CMakeLists\.txt", member.name) and (file := files.extractfile(member)):
                found = re.search(r"VERSION (\d+\.\d+\.\d+)", file.read().decode())
                return found[1] if found else None
    return None


def write_recipe(folder: pathlib.Path, repository: str, version: str, archive: bytes) -> None:
    homepage = f"https://github.com/{repository}"
    shutil.copytree(root / "packaging/conan/test_package", folder / "all/test_package", dirs_exist_ok=True,
                    ignore=shutil.ignore_patterns("build", "CMakeUserPresets.json", "__pycache__"))
    (folder / "all/conanfile.py").write_text(with_source(root / "conanfile.py", CONAN_SOURCE.format(homepage=homepage)))
    (folder / "config.yml").write_text(f'versions:\n  "{version}":\n    folder: all\n')
    (folder / "all/conandata.yml").write_text(f'sources:\n  "{version}":\n    url: "{homepage}/archive/v{version}.tar.gz"\n'
                                              f'    sha256: "{hashlib.sha256(archive).hexdigest()}"\n')


def write_port(folder: pathlib.Path, repository: str, archive: bytes) -> None:
    shutil.copytree(root / "packaging/vcpkg/ports/perdure", folder, dirs_exist_ok=True)
    portfile, manifest = folder / "portfile.cmake", folder / "vcpkg.json"
    portfile.write_text(with_source(portfile, VCPKG_SOURCE.format(repository=repository, digest=hashlib.sha512(archive).hexdigest())))
    manifest.write_text(manifest.read_text().replace('  "license":', f'  "homepage": "https://github.com/{repository}",\n  "license":', 1))


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/release.sh --registries", description=__doc__)
    parser.add_argument("repository", help="on GitHub, as OWNER/NAME")
    parser.add_argument("archive", type=pathlib.Path, help="your download of the release's tag, vVERSION.tar.gz")
    parser.add_argument("directory", type=pathlib.Path)
    asked = parser.parse_args()

    if not re.fullmatch(r"[\w-]+/[\w.-]+", asked.repository):
        parser.error(f"the repository is '{asked.repository}'; write OWNER/NAME")
    version = json.loads((root / "packaging/vcpkg/ports/perdure/vcpkg.json").read_text())["version"]
    try:
        archived = version_of(asked.archive)
    except (OSError, EOFError, tarfile.TarError) as error:
        parser.error(f"cannot read {asked.archive}: {error}")
    if archived != version:
        parser.error(f"{asked.archive} holds {archived or 'no perdure'}, but this checkout is {version}")
    archive = asked.archive.read_bytes()
    write_recipe(asked.directory / "conan/recipes/perdure", asked.repository, version, archive)
    write_port(asked.directory / "vcpkg/ports/perdure", asked.repository, archive)
    print(f"{asked.directory} has the recipe and the port of perdure {version}")


if __name__ == "__main__":
    main()
