# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0

import os

from conan import ConanFile
from conan.errors import ConanInvalidConfiguration
from conan.tools import build, files
from conan.tools.layout import basic_layout
from conan.tools.scm import Version

required_conan_version = ">=2.36"


class PerdureConan(ConanFile):
    name = "perdure"
    description = "Fault tolerance for C++23 services: detect, recover, avoid, agree, calculate"
    license = "BSL-1.0"
    topics = ("fault-tolerance", "failure-detector", "write-ahead-log", "consistent-hashing", "asio", "header-only")
    package_type = "header-library"
    settings = "os", "arch", "compiler", "build_type"
    options = {
        "with_openssl": [True, False],
        "with_pugixml": [True, False],
        "with_serialization": [True, False],
        "with_lz4": [True, False],
        "with_zstd": [True, False],
        "with_protobuf": [True, False],
        "with_sqlite": [True, False],
        "with_rocksdb": [True, False],
        "with_json": [True, False],
        "with_postgresql": [True, False],
    }
    default_options = {
        "with_openssl": False,
        "with_pugixml": False,
        "with_serialization": True,
        "with_lz4": False,
        "with_zstd": False,
        "with_protobuf": False,
        "with_sqlite": False,
        "with_rocksdb": False,
        "with_json": False,
        "with_postgresql": False,
    }
    no_copy_source = True
    # This file defines the compiled targets, which the consumer builds with its own flags. The package stays header-only.
    _build_module = "perdure-compiled.cmake"
    # clone: for a public registry, packaging/registries.py replaces this block with a download.
    _sources = "."
    exports_sources = "LICENSE", "cmake/*", "include/*"
    test_package_folder = "packaging/conan/test_package"

    def set_version(self):
        project = files.load(self, os.path.join(self.recipe_folder, "CMakeLists.txt"))
        self.version = self.version or project.split("\n  VERSION ")[1].split()[0]

    def _check_standard(self):
        """Conan's default profile says C++20 or less. That suffices to package headers, and a consumer's target may ask for more."""
        if self.settings.get_safe("compiler.cppstd") and not build.valid_min_cppstd(self, 23):
            self.output.warning("perdure needs C++23; set compiler.cppstd=23, or cxx_std_23 on your targets")
    # end of clone

    @property
    def _components(self):
        """What each part needs; the option without which a part is left out comes first."""
        # components: made from cmake/parts.cmake by packaging/check.py --fix
        return {
            "bytes": (None, ["xxhash::libxxhash"], False),
            "ring": (None, ["bytes"], False),
            "ring_ketama": ("with_openssl", ["ring", "openssl::crypto"], False),
            "placement": (None, ["ring"], False),
            "availability": (None, ["boost::headers"], False),
            "availability_open_psa": ("with_pugixml", ["availability", "pugixml::pugixml"], False),
            "core": (None, ["boost::headers"], False),
            "world": (None, ["core", "bytes", "boost::headers"], True),
            "secret": ("with_openssl", ["world", "openssl::ssl", "openssl::crypto"], False),
            "detector": (None, ["world"], False),
            "retry": (None, ["world"], False),
            "repair": (None, ["core", "bytes"], False),
            "wal": (None, ["world", "repair"], False),
            "snapshot": ("with_serialization", ["world", "boost::serialization"], False),
            "wal_lz4": ("with_lz4", ["wal", "lz4::lz4"], False),
            "wal_aes_gcm": ("with_openssl", ["wal", "openssl::crypto"], False),
            "snapshot_lz4": ("with_lz4", ["snapshot", "lz4::lz4"], False),
            "snapshot_zstd": ("with_zstd", ["snapshot", "zstd::zstdlib"], False),
            "snapshot_protobuf": ("with_protobuf", ["snapshot", "protobuf::libprotobuf"], False),
            "snapshot_s3": ("with_openssl", ["snapshot", "openssl::ssl", "openssl::crypto"], False),
            "durable": (None, ["wal", "snapshot"], False),
            "durable_sqlite": ("with_sqlite", ["durable", "sqlite3::sqlite3"], False),
            "durable_rocksdb": ("with_rocksdb", ["durable", "rocksdb::rocksdb"], False),
            "backup": (None, ["durable"], False),
            "replicated": (None, ["durable"], False),
            "replicated_tls": ("with_openssl", ["replicated", "secret", "openssl::ssl", "openssl::crypto"], False),
            "replicated_etcd": ("with_json", ["replicated", "boost::json"], False),
            "sharded": (None, ["replicated", "placement", "backup"], False),
            "entities": (None, ["sharded"], False),
            "standby": (None, ["replicated"], False),
            "workflow": (None, ["replicated", "retry"], False),
            "transaction": (None, ["replicated"], False),
            "transaction_postgresql": ("with_postgresql", ["transaction", "libpq::pq"], False),
            "simulation": (None, ["world"], False),
        }
        # end of components

    @property
    def _active_components(self):
        def active(name):
            option, requires, _ = self._components[name]
            own = [r for r in requires if "::" not in r]
            return (option is None or self.options.get_safe(option)) and all(active(r) for r in own)
        return {name: c for name, c in self._components.items() if active(name)}

    @property
    def _packages(self):
        """The dependencies that are packages; those that a profile calls platform requirements are not among them."""
        return {require.ref.name: package for require, package in self.dependencies.host.items()}

    def layout(self):
        basic_layout(self, src_folder=self._sources)

    def requirements(self):
        self.requires("boost/1.93.0")
        self.requires("xxhash/0.8.4")
        if self.options.with_postgresql:
            self.requires("libpq/17.11")
        if self.options.with_rocksdb:
            self.requires("rocksdb/11.1.1")
        if self.options.with_protobuf:
            self.requires("protobuf/7.36.2")
        if self.options.with_sqlite:
            self.requires("sqlite3/3.55.0")
        if self.options.with_pugixml:
            self.requires("pugixml/1.16")
        if self.options.with_openssl:
            self.requires("openssl/[>=1.1 <5]")
        if self.options.with_lz4:
            self.requires("lz4/[>=1.9.4 <2]")
        if self.options.with_zstd:
            self.requires("zstd/[>=1.5 <2]")

    def package_id(self):
        self.info.clear()

    def validate(self):
        self._check_standard()
        minimum = {"gcc": "16", "clang": "22"}.get(str(self.settings.compiler))
        if minimum and Version(self.settings.compiler.version) < minimum:
            raise ConanInvalidConfiguration(
                f"{self.ref} needs {self.settings.compiler} {minimum} or newer; this is {self.settings.compiler.version}")
        if str(self.settings.compiler) == "msvc":
            raise ConanInvalidConfiguration(f"{self.ref} was never compiled by Visual C++; on Windows it needs MinGW-w64")
        if self.options.with_serialization:
            boost = self._packages.get("boost")
            if boost and (boost.options.get_safe("header_only") or boost.options.get_safe("without_serialization")):
                raise ConanInvalidConfiguration(
                    f"{self.ref} with_serialization=True needs boost with header_only=False and without_serialization=False")

    def build(self):
        pass

    def package(self):
        files.copy(self, "LICENSE", src=self.source_folder, dst=os.path.join(self.package_folder, "licenses"))
        files.copy(self, "*.hpp", src=os.path.join(self.source_folder, "include"), dst=os.path.join(self.package_folder, "include"))
        files.copy(self, self._build_module, src=os.path.join(self.source_folder, "cmake"),
                   dst=os.path.join(self.package_folder, "lib", "cmake"))

    def package_info(self):
        self.cpp_info.bindirs = []
        self.cpp_info.libdirs = []
        self.cpp_info.set_property("cmake_file_name", "perdure")
        self.cpp_info.set_property("cmake_build_modules", [os.path.join("lib", "cmake", self._build_module)])
        # If only some dependencies come from the platform, Conan would report those as unused.
        self.cpp_info.ignored_requires = [r.ref.name for r, _ in self.dependencies.items() if r.ref.name not in self._packages]
        for name, (_, requires, threads) in self._active_components.items():
            component = self.cpp_info.components[name]
            component.set_property("cmake_target_name", f"perdure::{name}")
            component.set_property("pkg_config_name", f"perdure-{name}")
            component.requires = [r for r in requires if "::" not in r or r.split("::")[0] in self._packages]
            # What the platform provides is linked by name.
            for package, library in (r.split("::") for r in requires if "::" in r and r not in component.requires):
                if (package, library) not in (("boost", "headers"), ("xxhash", "libxxhash")):
                    component.system_libs.append({"boost": f"boost_{library}", "zstd": "zstd"}.get(package, library))
            component.bindirs = []
            component.libdirs = []
            if threads and self.settings.os in ("Linux", "FreeBSD"):
                component.system_libs.append("pthread")
            if threads and self.settings.os == "Windows":
                component.system_libs.extend(["ws2_32", "mswsock"])
        umbrella = self.cpp_info.components["perdure"]
        umbrella.set_property("cmake_target_name", "perdure::perdure")
        umbrella.set_property("pkg_config_name", "perdure")
        umbrella.requires = list(self._active_components)
        umbrella.bindirs = []
        umbrella.libdirs = []
