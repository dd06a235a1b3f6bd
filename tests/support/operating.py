# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""An operator's work in tests of real processes: waiting, issuing certificates in the current directory, and running the tools."""

import os
import pathlib
import subprocess
import time
from collections.abc import Callable

NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"


def wait_until(what: str, holds: Callable[[], object], extra_seconds: float = 0) -> None:
    end = time.monotonic() + 120 + extra_seconds
    while not holds():
        assert time.monotonic() < end, f"still not so: {what}"
        time.sleep(0.1)


def openssl(arguments: str) -> None:
    done = subprocess.run(["openssl", *arguments.split()], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


def create_authority(name: str) -> None:
    openssl(f"req -x509 {NEW_KEY} -days 3650 -subj /CN={name} -keyout {name}.key -out {name}.pem")


def certify(holder: int | str, authority: str, days: int = 365, address: str = "") -> None:
    """The holder is a member's id, "operator" or "client". With 0 days, the certificate expires at once."""
    role = holder if isinstance(holder, str) else f"member:{holder}"
    pathlib.Path("role.cnf").write_text(f"subjectAltName = URI:perdure:{role}{address and ',IP:'}{address}\n")
    openssl(f"req {NEW_KEY} -subj /CN=node{holder} -keyout node.key -out node.csr")
    openssl(f"x509 -req -in node.csr -CA {authority}.pem -CAkey {authority}.key -days {days} -extfile role.cnf -out node.pem")
    for file in "node.key", "node.pem":
        os.renames(file, f"tls-{holder}/{file}")


def trust(holder: int | str, *authorities: str) -> None:
    pathlib.Path("both.pem").write_text("".join(pathlib.Path(f"{name}.pem").read_text() for name in authorities))
    os.renames("both.pem", f"tls-{holder}/members.pem")


def run_tool(tool: pathlib.Path, arguments: str, addresses: list[str], **env: str) -> tuple[int, str]:
    """Runs it with the operator's certificate, and returns its exit code and output."""
    env |= {"PERDURE_CTL_AT": ",".join(addresses), "PERDURE_CTL_CERTIFICATE": "tls-operator/node.pem",
            "PERDURE_CTL_KEY": "tls-operator/node.key", "PERDURE_CTL_AUTHORITIES": "tls-operator/members.pem"}
    done = subprocess.run([tool, *arguments.split()], env=env, text=True, timeout=600, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return done.returncode, done.stdout
