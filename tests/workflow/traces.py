# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""traces.py PROGRAM: receives the spans of the example workflow_traces with an OpenTelemetry Collector, and checks what that has understood.

traces.py PROGRAM failures: needs no collector, and checks retries and partial success with a server that fails.

Exit status 77: there is no collector. scripts/collector_install.sh builds one.
"""

import http.server
import json
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from typing import Any

Span = dict[str, Any]

COLLECTOR = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "perdure/collector/otelcol"
# Its own loopback address, so that the port is free.
HOST = f"127.{os.getpid() // 250 % 250 + 1}.{os.getpid() % 250}.3"
SETTINGS = {
    "receivers": {"otlp": {"protocols": {"http": {"endpoint": f"{HOST}:4318"}}}},
    "exporters": {"file": {"path": "spans.json"}},
    "service": {"telemetry": {"metrics": {"level": "none"}, "logs": {"level": "error"}},
                "pipelines": {"traces": {"receivers": ["otlp"], "exporters": ["file"]}}},
}
EXPECTED = """\
POST /orders (shop, process 1)
  buy (shop, process 2) workflow.id=order-17
    reserve (shop, process 1) step.attempt=1 workflow.id=order-17
      ask the warehouse (shop, process 1) retry.attempt=1 failed: busy
        take an item (warehouse, process 1) item=lamp
      ask the warehouse (shop, process 1) retry.attempt=2
        take an item (warehouse, process 1) item=lamp
    ship (shop, process 2) step.attempt=1 workflow.id=order-17 failed: no van at "shelf 7"
    ship (shop, process 2) step.attempt=2 workflow.id=order-17
"""


def listens() -> bool:
    with socket.socket() as s:
        return s.connect_ex((HOST, 4318)) == 0


def requests_of(program: str) -> list[dict[str, Any]]:
    with tempfile.TemporaryDirectory() as work:
        pathlib.Path(work, "settings.yaml").write_text(json.dumps(SETTINGS))
        with subprocess.Popen([COLLECTOR, "--config", "settings.yaml"], cwd=work) as collector:
            try:
                while not listens():
                    assert collector.poll() is None, "the collector has not started"
                    time.sleep(0.1)
                subprocess.run([program, HOST, "4318"], cwd=work, check=True)
            finally:
                collector.terminate()  # It writes what it has.
        return [json.loads(line) for line in pathlib.Path(work, "spans.json").read_text().splitlines()]


def attributes(of: dict[str, Any]) -> dict[str, str]:
    return {a["key"]: a["value"]["stringValue"] for a in of.get("attributes", [])}


def spans_of(requests: list[dict[str, Any]]) -> list[Span]:
    spans: list[Span] = []
    processes: dict[str, int] = {}
    for group in (g for request in requests for g in request["resourceSpans"]):
        resource = attributes(group["resource"])
        process = processes.setdefault(resource["process.pid"], len(processes) + 1)
        origin = f"{resource['service.name']}, process {process}"
        spans += [{**span, "origin": origin} for scope in group["scopeSpans"] for span in scope.get("spans", [])]
    return spans


def tree(span: Span, spans: list[Span], depth: int = 0) -> str:
    words = [span["name"], f"({span['origin']})", *(f"{key}={value}" for key, value in attributes(span).items())]
    if span["status"].get("code") == 2:
        words.append(f"failed: {span['status']['message']}")
    children = (s for s in spans if (s["traceId"], s.get("parentSpanId")) == (span["traceId"], span["spanId"]))
    return "  " * depth + " ".join(words) + "\n" + "".join(tree(child, spans, depth + 1) for child in children)


def answered_with(program: str, *answers: str | Callable[[], str]) -> tuple[subprocess.CompletedProcess[str], list[bytes], list[float]]:
    """Runs the program with a server that gives these answers first. Returns the bodies of the requests and their times too."""
    left, bodies, times, headers = list(answers), [], [], []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
            times.append(time.time())
            headers.append(self.headers)
            answer = left.pop(0) if left else "200 OK\n\n{}"
            if answer == "hang":
                self.rfile.read()
            elif answer != "close":
                self.wfile.write(f"HTTP/1.1 {answer() if callable(answer) else answer}".replace("\n", "\r\n").encode())

    with tempfile.TemporaryDirectory() as work, http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            done = subprocess.run([program, "127.0.0.1", str(server.server_port)], cwd=work, capture_output=True, text=True, check=False)
        finally:
            server.shutdown()
    assert all(h["Connection"] == "close" and h["Content-Type"] == "application/json" for h in headers)
    assert all(json.loads(body)["resourceSpans"][0]["scopeSpans"][0]["spans"] for body in bodies), "a request has no spans"
    return done, bodies, times


def check_failures(program: str) -> None:
    partly = '200 OK\n\n{"partialSuccess":{"rejectedSpans":"2","errorMessage":"too old"}}'
    passing = ["hang", "close", "429 \nRetry-After: -1\n\n", "502 \n\n", "503 \nRetry-After: Sun, 06 Nov 1994 08:49:37 GMT\n\n"]
    done, bodies, times = answered_with(program, *passing, partly, "504 \n\n")
    assert done.returncode == 0 and "rejected 2 spans: too old" in done.stderr, done
    assert [bodies.count(body) for body in dict.fromkeys(bodies)] == [6, 2, 1], "exactly the passing failures are retried"
    assert times[5] - times[4] >= 1.6, "the pauses must grow"

    for form in ("2", "%a, %d %b %Y %H:%M:%S GMT", "%A, %d-%b-%y %H:%M:%S GMT", "%a %b %e %H:%M:%S %Y"):
        done, _, times = answered_with(program, lambda: f"429 \nRetry-After: {time.strftime(form, time.gmtime(time.time() + 3))}\n\n")
        assert done.returncode == 0 and times[1] - times[0] > 1, f"Retry-After is ignored as {form}"

    cut = "\nContent-Length: 100\n\n{"
    for lasting in ("400 \n\n", "413 \n\n", "500 \n\n", f"400 {cut}", f"503 \nRetry-After: {10 ** 30}\n\n"):
        done, bodies, _ = answered_with(program, lasting)
        assert done.returncode == 1 and len(bodies) == 1 and f"status {lasting[:3]}" in done.stderr, done

    for accepted, report in (('200 \n\n{"partialSuccess":{"errorMessage":"slow down"}}', "slow down"), (f"200 {cut}", "not JSON"),
                             ('100 \n\nHTTP/1.1 200 \n\n{"partialSuccess":{"rejectedSpans":3},"new":1}', "rejected 3 spans")):
        done, bodies, _ = answered_with(program, accepted)
        assert done.returncode == 0 and len(bodies) == 3 and report in done.stderr, done


def main(program: str) -> None:
    if not COLLECTOR.exists():
        print("skipped: no collector; run scripts/collector_install.sh")
        sys.exit(77)
    spans = spans_of(requests_of(program))
    for span in spans:
        assert len(span["traceId"]) == 32 and len(span["spanId"]) == 16, span
        assert int(span["startTimeUnixNano"]) > 0 and int(span["endTimeUnixNano"]) > 0, span
    assert len({s["spanId"] for s in spans}) == len(spans), "two spans have one id"
    assert {"retry", "peer_link"} <= {s["name"] for s in spans}, "events are missing"
    found = "".join(tree(s, spans) for s in spans if s["name"] == "POST /orders")
    print(found, end="")
    assert found == EXPECTED, f"expected:\n{EXPECTED}"


if __name__ == "__main__":
    (check_failures if sys.argv[2:] == ["failures"] else main)(sys.argv[1])
