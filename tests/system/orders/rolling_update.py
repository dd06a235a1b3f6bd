#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""rolling_update.py OLD_PROGRAM NEW_PROGRAM: starts, probes and stops processes as Kubernetes would by the example's manifest.

Under load, it updates all pods, drains all nodes, and restarts a pod with a slow disk and one without a majority. Addresses on the
loopback device stand for the pods' names, so it checks only in the manifest that these names would resolve.
"""

import contextlib
import fcntl
import pathlib
import random
import re
import shutil
import signal
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from typing import Any

import yaml  # type: ignore[import-untyped]
from books import EXAMPLE, HOST, Shop, ask, cleaned_up, under_load
from operating import wait_until

OBJECTS = {(o["kind"], o["metadata"]["name"]): o["spec"] for o in yaml.safe_load_all((EXAMPLE / "kubernetes.yaml").read_text())}
SET, BUDGET, CLIENTS = (OBJECTS[kind, "orders"] for kind in ("StatefulSet", "PodDisruptionBudget", "Service"))
NAMES = OBJECTS["Service", SET["serviceName"]]
POD = SET["template"]["spec"]
[CONTAINER] = POD["containers"]
HTTP_PORT = CLIENTS["ports"][0]["targetPort"]


def check_manifest() -> None:
    labels = SET["template"]["metadata"]["labels"]
    assert labels == SET["selector"]["matchLabels"] == BUDGET["selector"]["matchLabels"] == NAMES["selector"] == CLIENTS["selector"]
    assert NAMES["clusterIP"] == "None" and NAMES["publishNotReadyAddresses"], "pods that are not ready would have no names"
    assert not CLIENTS.get("publishNotReadyAddresses") and SET["updateStrategy"] == {"type": "RollingUpdate"}
    assert CONTAINER["volumeMounts"][0]["name"] == SET["volumeClaimTemplates"][0]["metadata"]["name"]


def succeeds(node: int, probe: dict[str, Any]) -> bool:
    assert probe["httpGet"]["port"] == HTTP_PORT
    return 200 <= ask(node, "GET", probe["httpGet"]["path"], timeout=probe.get("timeoutSeconds", 1))[0] < 400


def progress(node: int) -> tuple[int, str]:
    """How far the member has applied the log, and the first line of its status."""
    while not (found := re.match(r".*applied (\d+).*", ask(node, "GET", "/status")[1])):
        time.sleep(0.1)
    return int(found[1]), found[0]


class Probes:
    """What the kubelet does for one container."""

    def __init__(self, node: int) -> None:
        self.node = node
        self.ready = False
        self.killed_by = ""
        self.started, self.deleted = threading.Event(), threading.Event()
        for kind in "startupProbe", "livenessProbe", "readinessProbe":
            threading.Thread(target=self.run, args=[kind], daemon=True).start()

    def run(self, kind: str) -> None:
        probe, failures = CONTAINER[kind], 0
        if kind != "startupProbe":
            self.started.wait()
        while not self.deleted.is_set():
            failures = 0 if succeeds(self.node, probe) else failures + 1
            if kind == "startupProbe" and failures == 0:
                return self.started.set()
            if kind == "readinessProbe":
                self.ready = failures == 0 or (self.ready and failures < probe["failureThreshold"])
            elif failures == probe["failureThreshold"]:
                self.killed_by = kind
            self.deleted.wait(probe["periodSeconds"])


class Cluster(Shop):
    def __init__(self, work: pathlib.Path) -> None:
        super().__init__(work)
        self.members = [SET.get("ordinals", {"start": 0})["start"] + i for i in range(SET["replicas"])]
        self.pods: dict[int, Probes] = {}
        self.has_refused_while_stopping = False

    def ready(self) -> list[int]:
        return [node for node, pod in list(self.pods.items()) if pod.ready]

    def entrance(self) -> int:
        while not (ready := self.ready()) and any(process.poll() is None for process in self.processes.values()):
            time.sleep(0.1)
        return random.choice(ready or self.members)

    def create(self, node: int, program: str) -> None:
        volume = self.work / str(node)
        (volume / "lost+found").mkdir(parents=True, exist_ok=True)
        variable = CONTAINER["env"][0]  # The others are for the secret and the backup, which the drills test.
        assert variable["valueFrom"]["fieldRef"]["fieldPath"] == "metadata.labels['apps.kubernetes.io/pod-index']"
        here = {f"$({variable['name']})": str(node), CONTAINER["volumeMounts"][0]["mountPath"]: str(volume),
                f"*:{HTTP_PORT}": f"{HOST}:{8080 + node}", "bank:80": f"{HOST}:9000"}
        here |= {f"{m}=orders-{m}.{SET['serviceName']}:{NAMES['ports'][0]['port']}": f"{m}={HOST}:{7000 + m}" for m in self.members}
        self.launch(node, [program, *(here[argument] for argument in CONTAINER["args"])], {})
        self.pods[node] = Probes(node)

    def delete(self, node: int) -> None:
        pod, process = self.pods.pop(node), self.processes[node]
        pod.deleted.set()
        assert not pod.killed_by, f"the {pod.killed_by} would have killed pod {node}"
        process.terminate()
        end = time.monotonic() + POD["terminationGracePeriodSeconds"]
        while process.poll() is None:
            assert time.monotonic() < end, f"pod {node} has used up its grace period"
            self.has_refused_while_stopping |= ask(node, "GET", "/readyz") == (503, "stopping")
            time.sleep(0.2)
        assert process.returncode == 0, f"pod {node} has failed"

    def wait_for(self, node: int) -> None:
        wait_until(f"pod {node} is ready", lambda: self.pods[node].ready)

    def recreate(self, node: int, program: str) -> None:
        """Also checks that the earliest probe which could succeed would not allow the next stop too early."""
        acknowledged = max(progress(other)[0] for other in self.pods)
        self.create(node, program)
        end = time.monotonic() + 120
        while not succeeds(node, CONTAINER["readinessProbe"]):
            assert time.monotonic() < end, f"pod {node} does not get ready"
            time.sleep(0.005)
        applied, status = progress(node)
        assert applied >= acknowledged and f"; {node} voter" in status, f"ready too early, with the group at {acknowledged}: {status}"


def install(cluster: Cluster, program: str) -> None:
    for node in cluster.members:
        cluster.create(node, program)
        if SET.get("podManagementPolicy") != "Parallel":
            cluster.wait_for(node)
    wait_until("all pods are ready", lambda: len(cluster.ready()) == SET["replicas"])


def update(cluster: Cluster, program: str) -> None:
    for node in reversed(cluster.members):
        print("update", node, flush=True)
        cluster.delete(node)
        cluster.recreate(node, program)
        cluster.wait_for(node)
    assert cluster.has_refused_while_stopping


def drain(cluster: Cluster, program: str) -> None:
    """Evicts each pod as soon as the budget allows it. Their volumes stay behind."""
    needed = SET["replicas"] - BUDGET["maxUnavailable"]
    assert needed > SET["replicas"] / 2, "the budget does not keep a majority"
    for node in cluster.members:
        wait_until("the budget allows an eviction", lambda: len(cluster.ready()) > needed)
        print("evict", node, flush=True)
        cluster.delete(node)
        shutil.rmtree(cluster.work / str(node))
        cluster.recreate(node, program)
    cluster.wait_for(cluster.members[-1])


def check_left_alone(cluster: Cluster, node: int, reason: str) -> None:
    """The probes that kill succeed, so the pod may stay like this for any time. It is not ready."""
    assert cluster.pods[node].started.wait(30), "the startup probe fails"
    wait_until(f"/readyz reports '{reason}'", lambda: reason in ask(node, "GET", "/readyz")[1])
    for _ in range(10):
        assert succeeds(node, CONTAINER["startupProbe"]) and succeeds(node, CONTAINER["livenessProbe"])
        assert not succeeds(node, CONTAINER["readinessProbe"]) and reason in ask(node, "GET", "/readyz")[1]
        time.sleep(0.1)


@contextlib.contextmanager
def stalled(volume: pathlib.Path) -> Iterator[None]:
    """While this process has a lease on a file, another one that opens it must wait."""
    signal.signal(signal.SIGIO, signal.SIG_IGN)
    with contextlib.ExitStack() as files:
        for path in filter(pathlib.Path.is_file, volume.rglob("*")):
            fcntl.fcntl(files.enter_context(path.open("r+b")), fcntl.F_SETLEASE, fcntl.F_WRLCK)
        yield


def restart_slowly(cluster: Cluster, program: str) -> None:
    node, *others = cluster.members
    cluster.delete(node)
    with stalled(cluster.work / str(node)):
        print("a long recovery", flush=True)
        cluster.create(node, program)
        check_left_alone(cluster, node, "recovering")
        for other in others:
            cluster.processes[other].send_signal(signal.SIGSTOP)
    try:
        print("no majority", flush=True)
        check_left_alone(cluster, node, "no quorum")
    finally:
        for other in others:
            cluster.processes[other].send_signal(signal.SIGCONT)
    wait_until("all pods are ready", lambda: len(cluster.ready()) == SET["replicas"])


def main(old: str, new: str) -> None:
    check_manifest()
    with tempfile.TemporaryDirectory() as work:
        cluster = Cluster(pathlib.Path(work))
        with cleaned_up(cluster):
            install(cluster, old)
            with under_load(cluster):
                update(cluster, new)
                drain(cluster, new)
                restart_slowly(cluster, new)
            assert not any(pod.killed_by for pod in cluster.pods.values())


if __name__ == "__main__":
    main(*sys.argv[1:])
