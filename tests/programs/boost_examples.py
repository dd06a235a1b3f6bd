#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Runs the servers and clients among Asio's and Beast's own examples in the simulator, and prints a table.

Each example is compiled unchanged, as a shared library. It counts as running if a server and a client
exchange the expected bytes. Left out are examples for Windows, for io_uring (a build option of Asio), those
that need the internet or a SOCKS server, and four that were never tried (serialization's two,
range_based_for and server-flex-awaitable). boost_examples.sh installs what this needs, and calls it.
Exit status: 0 if every example did what CASES expects of it, 1 if not.
"""

import argparse
import concurrent.futures
import dataclasses
import os
import pathlib
import re
import subprocess
import sys

EXAMPLES = pathlib.Path("/usr/share/doc/libboost1.81-doc/examples/libs")
PAGE = "the page of the simulated disk"
GET = "GET /index.html HTTP/1.1\r\nHost: server\r\nConnection: close\r\n\r\n"
LINE = "hello\n"
TIME = r"Sun Jan  1 00:00:0\d 2023"


@dataclasses.dataclass
class Program:
    """`source` is a file without .cpp, or a directory with a slash at its end, below asio/example or beast/example."""

    source: str
    arguments: str = ""
    input: str = ""
    machine: str = ""

    def files(self) -> list[pathlib.Path]:
        path = EXAMPLES / ("asio" if self.source.startswith("cpp") else "beast") / "example" / self.source
        return sorted(path.glob("*.cpp")) if self.source.endswith("/") else [path.with_name(path.name + ".cpp")]


@dataclasses.dataclass
class Case:
    """The first program is the server. The output must match `expect`, or the simulator must refuse `lacks`."""

    programs: list[Program]
    expect: str = ""
    lacks: str = ""


def talk(arguments: str, text: str = LINE, machine: str = "") -> Program:
    return Program("talk", arguments, text, machine)


def beast(kind: str, role: str, flavour: str, arguments: str) -> Program:
    return Program(f"{kind}/{role}/{flavour}/", arguments)


def asio_cases(v: str) -> list[Case]:
    """The examples that cpp03 and cpp11 both have."""
    echo = Program(f"{v}/echo/async_tcp_echo_server", "7")
    web = Program(f"{v}/http/server/", "0.0.0.0 80 .")
    local = Program(f"{v}/local/stream_server", "echo.socket")
    news = Program(f"{v}/timeouts/server", "7 10.0.0.1 9")
    cases = [Case([Program(f"{v}/echo/{kind}_{ip}_echo_server", "7"), Program(f"{v}/echo/blocking_{ip}_echo_client", "server 7", LINE)],
                  "Reply is: hello") for kind in ("async", "blocking") for ip in ("tcp", "udp")]
    cases += [Case([Program(f"{v}/{name}", "7"), talk("server 7")], "hello") for name in ("allocation/server", "spawn/echo_server")]
    cases += [Case([echo, Program(f"{v}/timeouts/{name}", "server 7 hello")], "Round trip time")
              for name in ("blocking_tcp_client", "blocking_token_tcp_client")]
    cases += [Case([local, Program(f"{v}/local/{name}", "echo.socket", LINE, "server")], "Reply is: hello")
              for name in ("stream_client", "iostream_client")]
    return cases + [
        Case([Program(f"{v}/buffers/reference_counted", "7"), talk("server 7", "")], TIME),
        Case([Program(f"{v}/nonblocking/third_party_lib", "7"), talk("server 7")], "hello"),
        Case([Program(f"{v}/chat/chat_server", "7"), Program(f"{v}/chat/chat_client", "server 7"), talk("server 7", "   5hello", "other")],
             r"== client -1\nhello"),
        Case([web, Program(f"{v}/iostreams/http_client", "server /index.html")], PAGE),
        Case([Program(f"{v}/local/connect_pair", "", LINE)], "Result: HELLO"),
        Case([news, Program(f"{v}/timeouts/async_tcp_client", "server 7"), talk("server 7", LINE, "other")], "Received: hello"),
        Case([news, Program(f"{v}/timeouts/blocking_udp_client", "0.0.0.0 9"), talk("server 7", LINE, "other")], "Received: hello"),
        Case([Program(f"{v}/ssl/server", "443"), Program(f"{v}/ssl/client", "server 443", LINE)], "Reply: hello"),
        Case([Program(f"{v}/fork/daemon")], lacks="fork"),
        Case([Program(f"{v}/fork/process_per_connection", "7"), talk("server 7")], lacks="fork"),
        Case([Program(f"{v}/multicast/receiver", "0.0.0.0 239.255.0.1")], lacks="setsockopt to join a multicast group"),
        Case([Program(f"{v}/multicast/sender", "239.255.0.1")], lacks="sendto for multicast"),
    ]


def all_cases() -> list[Case]:
    cases = asio_cases("cpp11") + asio_cases("cpp03")
    day = "cpp03/tutorial/daytime"
    cases += [Case([Program(f"{day}{n}/server"), Program(f"{day}1/client", "server")], TIME) for n in (2, 3, 7)]
    cases += [Case([Program(f"{day}{n}/server"), Program(f"{day}4/client", "server")], TIME) for n in (5, 6, 7)]
    cases += [Case([Program(f"cpp03/http/server{n}/", arguments), Program(f"cpp03/http/client/{client}_client", "server /index.html")], PAGE)
              for n, arguments, client in ((2, "0.0.0.0 80 3 .", "async"), (3, "0.0.0.0 80 3 .", "sync"), (4, "0.0.0.0 80 .", "sync"))]
    cases += [
        Case([Program("cpp03/iostreams/daytime_server"), Program("cpp03/iostreams/daytime_client", "server")], TIME),
        Case([Program(f"{day}2/server"), Program("cpp03/services/", "server")], TIME),
        Case([Program(f"{day}5/server"), Program("cpp11/futures/daytime_client", "server")], TIME),
        Case([Program("cpp03/chat/chat_server", "7"), Program("cpp03/chat/posix_chat_client", "server 7", LINE)], "hello"),
        Case([Program("cpp03/porthopper/server", "7"), Program("cpp03/porthopper/client", "server 7")], r"(?s)Renegotiation complete.*\*"),
        Case([Program("cpp11/http/server/", "0.0.0.0 80 ."), Program("cpp14/iostreams/http_client", "server /index.html")], PAGE),
        Case([Program("cpp11/handler_tracking/async_tcp_echo_server", "7"), talk("server 7")], "hello"),
        Case([Program("cpp11/echo/async_tcp_echo_server", "7"), Program("cpp20/channels/throttling_proxy", "0.0.0.0 8 server 7", "", "proxy"),
              talk("proxy 8")], "hello"),
        Case([Program("cpp20/coroutines/timeout"), talk("server 54321")], "hello"),
        Case([Program("cpp03/icmp/ping", "localhost")], lacks="socket with SOCK_RAW"),
        Case([Program("cpp11/local/fd_passing_stream_server", "files.socket"),
              Program("cpp11/local/fd_passing_stream_client", "files.socket", "index.html\n", "server")], lacks="sendmsg with control messages"),
    ]
    for directory in ("cpp17/coroutines_ts", "cpp20/coroutines"):
        cases.append(Case([Program(f"{directory}/chat_server", "7"), talk("server 7")], "hello"))
        cases += [Case([Program(f"{directory}/{file.stem}"), talk("server 55555")], "hello")
                  for file in sorted((EXAMPLES / "asio/example" / directory).glob("*echo_server*.cpp"))]

    threads = "0.0.0.0 80 . 3"
    for server, arguments, client in (("sync", "0.0.0.0 80 .", "sync"), ("async", threads, "async"), ("coro", threads, "coro"),
                                      ("awaitable", threads, "awaitable"), ("stackless", threads, "sync"),
                                      ("fast", "0.0.0.0 80 . 3 block", "sync"), ("flex", threads, "sync")):
        cases.append(Case([beast("http", "server", server, arguments), beast("http", "client", client, "server 80 /index.html")], PAGE))
    for server, arguments, client in (("sync-ssl", "0.0.0.0 80 .", "sync-ssl"), ("async-ssl", threads, "async-ssl"),
                                      ("coro-ssl", threads, "coro-ssl"), ("stackless-ssl", threads, "async-ssl-system-executor")):
        cases.append(Case([beast("http", "server", server, arguments), talk("server 80 tls", GET)], PAGE))
        # These clients trust only public authorities, so they must reject the example servers.
        cases.append(Case([beast("http", "server", server, arguments), beast("http", "client", client, "server 80 /index.html")],
                          "certificate verify failed"))
    for server, arguments, client in (("sync", "", "sync"), ("async", "3", "async"), ("coro", "3", "coro"), ("awaitable", "3", "awaitable"),
                                      ("stackless", "3", "sync"), ("fast", "3", "sync"), ("chat-multi", ". 3", "sync"),
                                      ("sync-ssl", "", "sync-ssl"), ("async-ssl", "3", "async-ssl"), ("coro-ssl", "3", "coro-ssl"),
                                      ("stackless-ssl", "3", "async-ssl-system-executor")):
        cases.append(Case([beast("websocket", "server", server, "0.0.0.0 80 " + arguments),
                           beast("websocket", "client", client, "server 80 hello")], "hello"))
    cases += [Case([Program(f"advanced/{name}/", threads), talk("server 80", GET)], PAGE)
              for name in ("server", "server-flex")]
    return cases + [
        Case([beast("http", "server", "small", "0.0.0.0 80"), talk("server 80", GET.replace("index.html", "time"))], "1672531201 seconds"),
        Case([Program("echo-op/", "0.0.0.0 7"), talk("server 7")], "hello"),
    ]


def library(program: Program, build: pathlib.Path) -> pathlib.Path:
    return build / (program.source.strip("/").replace("/", "_") + ".so")


def compile_example(program: Program, build: pathlib.Path) -> str:
    """Returns the compiler's first error, or nothing."""
    if library(program, build).exists():
        return ""
    # Each example has its own class `server`; the flags keep the linker from merging them.
    command = [os.environ.get("CXX", "g++"), "-std=c++23", "-w", "-shared", "-fPIC", "-fno-gnu-unique", "-Wl,-Bsymbolic,--as-needed",
               f"-I{EXAMPLES}/beast", *map(str, program.files()), "-o", str(library(program, build)), "-lssl", "-lcrypto",
               *(f"-lboost_{name}" for name in ("coroutine", "context", "thread"))]
    done = subprocess.run(command, capture_output=True, text=True)
    return "" if done.returncode == 0 else next((line for line in done.stderr.splitlines() if "error" in line), done.stderr)


def run(case: Case, runner: str, build: pathlib.Path) -> str:
    command = [runner, f"index.html={build}/index.html", *(f"{f.name}={f}" for f in sorted(EXAMPLES.glob("asio/example/cpp11/ssl/*.pem")))]
    for number, p in enumerate(case.programs):
        command += ["--", p.machine or ("client" if number else "server"), "talk" if p.source == "talk" else str(library(p, build)),
                    p.input, *p.arguments.split()]
    libraries = " ".join(str(library(p, build)) for p in case.programs if p.source != "talk")
    done = subprocess.run(command, env={**os.environ, "LD_PRELOAD": libraries}, capture_output=True, timeout=300)
    return (done.stdout + done.stderr).decode(errors="replace")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("runner", help="the program run_libraries")
    parser.add_argument("build", type=pathlib.Path, help="a directory for the compiled examples; later runs use them again")
    parser.add_argument("--only", default="", help="a regular expression: only cases with such an example")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)))
    options = parser.parse_args()
    build = options.build.resolve()
    build.mkdir(parents=True, exist_ok=True)
    (build / "index.html").write_text(PAGE + "\n")

    cases = [c for c in all_cases() if any(re.search(options.only, p.source) for p in c.programs)]
    programs = {p.source: p for c in cases for p in c.programs if p.source != "talk"}
    print(f"compiling {len(programs)} examples", flush=True)
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        errors = dict(zip(programs, pool.map(lambda p: compile_example(p, build), programs.values())))

    results = {source: "FAILED to compile: " + error for source, error in errors.items() if error}
    for case in cases:
        if any(errors.get(p.source) for p in case.programs):
            continue
        output = run(case, options.runner, build)
        if case.lacks and f"called {case.lacks}" in output:
            result = "lacks " + case.lacks
        elif not case.lacks and re.search(case.expect, output) and "simulation::cluster" not in output:
            result = "runs"
        else:
            result = "FAILED"
            print(f"---- {' and '.join(p.source for p in case.programs)}, expected {case.expect or case.lacks!r}:\n{output[-2500:]}")
        for p in case.programs:
            if p.source != "talk" and results.get(p.source, "runs") == "runs":
                results[p.source] = result

    print("| example | result |\n|---|---|")
    for source, result in sorted(results.items()):
        print(f"| {source} | {result} |")
    print(f"{sum(r == 'runs' for r in results.values())} of {len(programs)} servers and clients run")
    return int(any(r.startswith("FAILED") for r in results.values()))


if __name__ == "__main__":
    sys.exit(main())
