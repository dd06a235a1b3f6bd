#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""availability_prometheus.py TOOL CACHE: a real Prometheus scrapes the demonstration's cache server on 127.0.0.1.

The server is killed for a while, and later Prometheus freezes. The tool must report the outage as downtime, and the freeze as unwatched.
"""

import contextlib
import http.server
import json
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
from collections.abc import Iterator
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "metrics"))
from prometheus import eventually, get, printed, promtool, running, values

STEP = 3  # Seconds of a mean. A scrape is due every second.


@contextlib.contextmanager
def reserved_ports() -> Iterator[int]:
    """Yields the first of three ports. The bound sockets keep other programs off them, and the first node can still listen."""
    for first in range(23000, 24000, 3):
        with contextlib.ExitStack() as held:
            try:
                for port in range(first, first + 3):
                    holder = held.enter_context(socket.socket())
                    holder.bind(("127.0.0.1", port))
                    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                    with socket.socket(type=socket.SOCK_DGRAM) as probe:
                        probe.bind(("127.0.0.1", port))
            except OSError:
                continue
            yield first
            return
    sys.exit("FAILED: no free ports")


@contextlib.contextmanager
def http_front(port: int) -> Iterator[str]:
    """The cache speaks lines, and Prometheus speaks HTTP."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            text = b""
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), timeout=10) as cache:
                cache.sendall(b"metrics\n")
                text = cache.makefile("rb").read()
            with contextlib.suppress(OSError):
                self.send_response(200 if text else 502)
                self.send_header("Content-Type", "text/plain; version=0.0.4")
                self.end_headers()
                self.wfile.write(text)

        def log_message(self, *_: Any) -> None:
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


def require(what: str, holds: bool, report: dict[str, Any]) -> None:
    if not holds:
        sys.exit(f"FAILED: {what}: {report}")
    print(what)


def judged(tool: str, text: str) -> dict[str, Any]:
    run = subprocess.run([tool, "--objective", "99.9", "--last", "1h", "--json", "--fail-on-miss", "-"], input=text, text=True, capture_output=True)
    if run.returncode != 3:
        sys.exit(f"FAILED: the outage is a miss, but the exit status is {run.returncode}:\n{run.stdout}{run.stderr}{text}")
    return dict(json.loads(run.stdout))


def check(tool: str, address: str, begin: int, outage: float) -> None:
    end = int(time.time()) - 2  # A running scrape has an earlier time, and would change the answers.

    def query(expression: str, step: int) -> str:
        return get(address, "/api/v1/query_range?" + urllib.parse.urlencode({"query": expression, "start": begin, "end": end, "step": step}))

    def points(text: str) -> list[float]:
        return [float(value) for _, value in json.loads(text)["data"]["result"][0]["values"]]

    text = query("up", 1)
    report = judged(tool, text)
    require("each 0 of up is a second of downtime", report["down_seconds"] == points(text).count(0), report)
    require(f"the {report['down_seconds']} s include the outage of {outage:.1f} s", report["down_seconds"] >= outage - 2, report)
    require("the time before the first scrape is unwatched", report["watched_seconds"] == len(points(text)) < 600, report)
    other = judged(tool, promtool("query", "range", "-o", "json", f"--start={begin}", f"--end={end}", "--step=1s", f"http://{address}", "up"))
    require("promtool's JSON gives the same", other["reached_percent"] == report["reached_percent"], other)

    text = query(f"avg_over_time(up[{STEP}s])", STEP)
    means, times = points(text), [at for at, _ in json.loads(text)["data"]["result"][0]["values"]]
    report = judged(tool, text)
    require("means count in proportion", abs(report["reached_percent"] - 100 * sum(means) / len(means)) < 0.05, report)
    require("the freeze is unwatched", report["watched_seconds"] == STEP * len(means) <= times[-1] - times[0], report)


def main() -> int:
    if not (shutil.which("prometheus") and shutil.which("promtool")):
        print("skipped: prometheus or promtool is not installed")
        return 77
    tool, cache = (str(pathlib.Path(name).resolve()) for name in sys.argv[1:3])
    with tempfile.TemporaryDirectory() as name, reserved_ports() as port, http_front(port) as front:
        directory, begin = pathlib.Path(name), int(time.time()) - 60
        job = {"job_name": "cache", "scrape_interval": "1s", "static_configs": [{"targets": [front]}]}
        (directory / "prometheus.yml").write_text(json.dumps({"scrape_configs": [job]}))
        node = [cache, "1", str(port - 1), "state"]
        command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", "--web.listen-address=127.0.0.1:0"]
        with running(command, directory, "prometheus.log") as prometheus:
            address = printed(prometheus, directory / "prometheus.log", r'msg="Listening on" address=(127\.0\.0\.1:\d+)\s')

            def wait_for(expression: str) -> None:
                eventually(lambda: [] if values(address, expression) else [f"never {expression}"])

            steady = "sum_over_time(up[5s]) >= 4 and up == 1 and on() perdure_availability_measured_ratio"
            with running(node, directory, "cache.log"):
                wait_for(steady)
            killed = time.monotonic()
            wait_for("max_over_time(up[4s]) == 0")
            outage = time.monotonic() - killed
            with running(node, directory, "cache.log"):
                wait_for(steady)
                prometheus.send_signal(signal.SIGSTOP)
                time.sleep(3 * STEP)
                prometheus.send_signal(signal.SIGCONT)
                wait_for("sum_over_time(up[8s]) >= 7")
                check(tool, address, begin, outage)
    return 0


if __name__ == "__main__":
    sys.exit(main())
