#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""prometheus.py PROGRAM: has a real Prometheus scrape PROGRAM (service.cpp) on 127.0.0.1.

It checks the text with promtool, the values, docs/formats/metrics.md, and the examples' dashboards and alerts.
"""

import contextlib
import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator

root = pathlib.Path(__file__).resolve().parents[2]
examples = [root / "examples/3_advanced/orders", root / "examples/2_patterns/sharded_meters"]
table = (root / "docs/formats/metrics.md").read_text()
direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))

# What the work of service.cpp must come to.
expected = {
    'perdure_log_records_total{name="events"}': 3,
    'perdure_log_failed{name="events"}': 0,
    'perdure_log_consumer_lag_records{name="events",consumer="mailer"}': 3,
    'perdure_log_records_total{name="total"}': 5,
    'perdure_state_applied_position{name="total"}': 5,
    'perdure_state_applied_position{name="copy"}': 5,
    'perdure_state_command_duration_seconds_count{name="total"}': 5,
    'histogram_quantile(0.5, perdure_log_sync_duration_seconds_bucket{name="events"}) > bool 0': 1,
    'sum(perdure_state_disk_full)': 0,
    'count(perdure_log_records_total)': 10,  # The four states in the group "shop" share a log, and so do the shards.
    'perdure_primary_standby_following{name="total",standby="2"}': 1,
    'perdure_primary_standby_lag_records{name="total",standby="2"}': 0,
    'perdure_standby_following{name="copy"}': 1,
    'perdure_standby_promoted{name="copy"}': 0,
    'perdure_standby_age_seconds{name="copy"} < bool +Inf': 1,
    'perdure_backup_position{name="total"}': 4,
    'perdure_backup_failing{name="total"}': 1,
    'perdure_problems{name="total",kind="backup_failed"}': 1,
    'perdure_backup_failures_total{name="total"} > bool 0': 1,
    'perdure_backup_age_seconds{name="total"} > bool 0': 1,
    'perdure_group_is_leader{name="shop"}': 1,
    'perdure_group_member_reachable{name="shop",member="1"}': 1,
    'sum(perdure_group_has_leader{name=~"shop|b|shared"})': 3,
    'count(perdure_group_has_leader)': 3,
    'perdure_workflows_started_total{name="orders"}': 4,
    'perdure_workflows_started_total{name="returns"}': 0,
    'perdure_workflows_ended_total{name="orders",outcome="completed"}': 1,
    'perdure_workflows_ended_total{name="orders",outcome="failed"}': 1,
    'perdure_workflows_ended_total{name="nightly",outcome="completed"}': 1,
    'perdure_workflows{name="orders",state="running"}': 1,
    'perdure_workflows{name="orders",state="failing"}': 1,
    'perdure_workflows{name="orders",state="parked"}': 0,
    'perdure_workflow_attempts_total{name="orders",kind="step"}': 8,
    'perdure_workflow_attempt_failures_total{name="orders",kind="step"}': 2,
    'perdure_workflow_attempts_total{name="orders",kind="undo"}': 1,
    'perdure_transactions_ended_total{name="money",outcome="committed"}': 2,
    'perdure_transactions_ended_total{name="money",outcome="aborted"}': 1,
    'perdure_transactions_ended_total{name="money",outcome="unknown"}': 0,
    'perdure_transactions_running{name="shared"}': 0,
    'perdure_transactions_in_doubt{name="a",state="waiting"}': 1,
    'perdure_transactions_in_doubt{name="b",state="waiting"}': 0,
    'perdure_retry_calls_total{name="bank",outcome="succeeded"}': 1,
    'perdure_retry_calls_total{name="bank",outcome="failed"}': 1,
    'perdure_retry_attempts_total{name="bank"}': 4,
    'perdure_retry_retries_total{name="bank"}': 2,
    'perdure_retry_attempts_total{name=""}': 0,
    'perdure_members{state="up"}': 1,
    'perdure_members_work{state="hung"}': 1,
}


def get(address: str, target: str) -> str:
    with direct.open(f"http://{address}{target}", timeout=60) as answer:
        return answer.read().decode()


def values(prometheus: str, query: str) -> list[float]:
    try:
        answer = get(prometheus, "/api/v1/query?" + urllib.parse.urlencode({"query": query}))
    except urllib.error.HTTPError as error:
        if error.code == 503:  # It is still starting.
            return []
        sys.exit(f"FAILED: {query}: {error.read().decode()}")
    return [float(series["value"][1]) for series in json.loads(answer)["data"]["result"]]


def eventually(complaints: Callable[[], list[str]]) -> None:
    """Waits until there are no complaints. The limit only ends a test that fails."""
    limit = time.monotonic() + 90
    while found := complaints():
        if time.monotonic() > limit:
            sys.exit("FAILED:\n" + "\n".join(found))
        time.sleep(0.5)


def promtool(*arguments: str, text: str | None = None) -> str:
    run = subprocess.run(["promtool", *arguments], input=text, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if run.returncode != 0:
        sys.exit(f"FAILED: promtool {' '.join(arguments)}:\n{run.stdout}")
    return run.stdout


@contextlib.contextmanager
def running(command: list[str], directory: pathlib.Path, output: str) -> Iterator[subprocess.Popen[bytes]]:
    with (directory / output).open("w") as file:
        process = subprocess.Popen(command, cwd=directory, stdout=file, stderr=subprocess.STDOUT)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def printed(process: subprocess.Popen[bytes], output: pathlib.Path, pattern: str) -> str:
    """Waits until the process has printed the pattern, and returns its first group."""
    eventually(lambda: [] if process.poll() is not None or re.search(pattern, output.read_text(), re.M) else [output.read_text()])
    found = re.search(pattern, output.read_text(), re.M)
    if not found:
        sys.exit(f"FAILED: the process ended with {process.returncode}:\n{output.read_text()}")
    return found[1]


def check_text(text: str) -> None:
    if complaint := promtool("check", "metrics", text=text):
        sys.exit(f"FAILED: promtool check metrics:\n{complaint}")


def check_page(text: str) -> None:
    written = set(re.findall(r"^# TYPE (\w+)", text, re.M))
    listed = set(re.findall(r"`(perdure_\w+)", "\n".join(line for line in table.split("\n") if line.startswith("|"))))
    if written != listed:
        sys.exit(f"FAILED: only in the text: {written - listed}; only in docs/formats/metrics.md: {listed - written}")
    for example in examples:
        promtool("check", "rules", str(example / "alerts.yaml"))
        promtool("test", "rules", str(example / "alerts_test.yaml"))
        if unknown := set(re.findall(r"perdure_\w+", (example / "alerts.yaml").read_text())) - written:
            sys.exit(f"FAILED: the alerts of {example.name} use {unknown}")
    print(f"docs/formats/metrics.md lists all {len(written)} metrics, and the alerts are valid")


def dashboard_queries() -> list[str]:
    dashboards = [json.loads((example / "dashboard.json").read_text()) for example in examples]
    return [target["expr"].replace("$job", "service").replace("$__rate_interval", "1m")
            for dashboard in dashboards for panel in dashboard["panels"] for target in panel.get("targets", [])]


def check_scrapes(service: str, directory: pathlib.Path) -> None:
    job = {"job_name": "service", "scrape_interval": "1s", "static_configs": [{"targets": [service]}]}
    (directory / "prometheus.yml").write_text(json.dumps({"scrape_configs": [job]}))
    command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", "--web.listen-address=127.0.0.1:0"]
    with running(command, directory, "prometheus.log") as process:
        address = printed(process, directory / "prometheus.log", r'msg="Listening on" address=(127\.0\.0\.1:\d+)\s')
        eventually(lambda: [f"{query} is {found}, not {value}" for query, value in expected.items()
                            if (found := values(address, query)) != [value]])
        print(f"Prometheus returns the {len(expected)} expected values")
        queries = dashboard_queries()
        assert queries
        eventually(lambda: [f"no data for {query}" for query in queries if not values(address, query)])
        print(f"all {len(queries)} queries of the dashboards return data")


def main() -> int:
    for needed in ("prometheus", "promtool"):
        if not shutil.which(needed):
            print(f"skipped: {needed} is not installed")
            return 77
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        with running([str(pathlib.Path(sys.argv[1]).resolve())], directory, "service.log") as process:
            service = "127.0.0.1:" + printed(process, directory / "service.log", r"^(\d+)\n")
            text = get(service, "/metrics")
            check_text(text)
            check_page(text)
            check_scrapes(service, directory)
            check_text(get(service, "/close"))
            return process.wait()


if __name__ == "__main__":
    sys.exit(main())
