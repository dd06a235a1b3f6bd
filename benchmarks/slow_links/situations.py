# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""The measurements. Each gets a new group, and returns its figures by the headings of their columns.

A group has three members, unless its row has a number of them. compare.py prints the first comment of each above its table.
"""

import concurrent.futures
import contextlib
import itertools
import pathlib
import signal
import statistics
import threading
import time

from etcd import Etcd
from history import Call
from hosts import BYTES_IN_MBIT, HOSTS
from operating import wait_until
from service import CLIENT, Group, Load, Service

Figures = dict[str, str]
LIGHT = Load(callers=20, size=10, interval=0.1)


class Meter:
    """Counts from its construction."""

    def __init__(self, group: Group) -> None:
        self.group = group
        self.before = {member: group.status(member) for member in group.members}
        self.sent = group.network.sent(group.members, group.members)
        self.began = time.monotonic()

    def seconds(self) -> float:
        return time.monotonic() - self.began

    def elections(self) -> int:
        return max(self.group.status(member).elections - before.elections for member, before in self.before.items())

    def copies(self) -> int:
        """The commands that the followers have applied, together. Each had to cross the wire once."""
        return sum(sorted(self.group.status(member).puts - before.puts for member, before in self.before.items())[:-1])

    def traffic(self) -> int:
        return self.group.network.sent(self.group.members, self.group.members) - self.sent

    def needed(self, host: int, size: int) -> float:
        """The share of first copies in the traffic. Callers in a follower need a third copy, for the leader."""
        forwards = host != CLIENT and self.group.status(host).leader != host
        return self.copies() * (1.5 if forwards else 1) * size / self.traffic()

    def calls(self) -> list[Call]:
        return [call for call in self.group.calls if call.began >= self.began]

    def failed(self) -> str:
        return f"{sum(call.outcome != 'ok' for call in self.calls())} of {len(self.calls())}"

    def latency(self) -> str:
        times = [call.ended - call.began for call in self.calls() if call.outcome == "ok"]
        return f"{statistics.median(times) * 1000:.1f} ms" if times else "no call succeeds"


def drain(group: Group) -> str:
    """Waits until the members agree and the wire is nearly idle. Returns how long that took."""
    began = time.monotonic()
    while (seconds := time.monotonic() - began) < 150:
        meter = Meter(group)
        time.sleep(0.5)
        states = [*meter.before.values(), *map(group.status, group.members)]
        if meter.traffic() < 50_000 and all(s.is_whole and s.puts == states[0].puts for s in states):
            return f"{seconds:.0f} s"
    return "**not in 150 s**"


def apply_load(group: Group, host: int, load: Load, seconds: float) -> Meter:
    meter = Meter(group)
    with group.putting(host, load):
        time.sleep(seconds)
    return meter


def small(group: Group, host: int, mbit: int, callers: int) -> Figures:
    """Commands of 10 B, for 3 s. Each host sends at the given rate. Headers outweigh such commands, so repeated entries show as more
    bytes between the members for each copy than without a limit. The size of batches changes that figure too."""
    free = apply_load(group, host, Load(callers, 10), 1)
    drain(group)
    usual = free.traffic() / free.copies()
    group.network.cards(HOSTS, up=mbit)
    meter = apply_load(group, host, Load(callers, 10), 3)
    drained = drain(group)
    return {"elections": str(meter.elections()), "bytes a copy": f"{meter.traffic() / max(meter.copies(), 1):.0f}",
            "without a limit": f"{usual:.0f}", "median call": meter.latency(), "failed calls": meter.failed(), "drained after": drained}


def large(group: Group, host: int, mbit: int, callers: int) -> Figures:
    """Commands of 3 MB, for 20 s, or 3 s at the highest rate. Each host sends at the given rate. All bytes between the members count as
    repeated, except one copy of each applied command for each follower. That includes the share to the leader, which has the commands
    that a follower forwards for a client. etcd's default options refuse such commands."""
    load = Load(callers, 3_000_000, interval=0.02, slots=20, back_off=10)  # Encoding refused commands would occupy the processors.
    group.network.cards(HOSTS, up=mbit)
    meter = apply_load(group, host, load, 20 if mbit < 1000 else 3)
    drained = drain(group)
    to_leader = group.network.sent(group.members, [group.status(1).leader])
    return {"elections": str(meter.elections()), "repeated": f"{1 - meter.needed(host, load.size):.2f}",
            "to the leader": f"{to_leader / group.network.sent(group.members, group.members):.2f}",
            "between members": f"{meter.traffic() / 1e6:.0f} MB", "from the client": f"{group.network.sent([CLIENT], HOSTS) / 1e6:.0f} MB",
            "median call": meter.latency(), "failed calls": meter.failed(), "drained after": drained}


def overload(group: Group, host: int, mbit: int) -> Figures:
    """For a minute, commands of 25 kB arrive twice as fast as the leader can send them to both followers. First copies are the commands
    that the followers apply in that minute, as a part of one link's rate. TCP's headers leave at most 0.96."""
    rate, size = mbit * BYTES_IN_MBIT, 25_000
    group.network.cards(group.members, up=mbit)
    before = apply_load(group, host, LIGHT, 3).latency()
    meter = Meter(group)
    with group.putting(host, Load(callers=15 * rate // size, size=size, interval=size / rate, slots=60_000)):  # More than can be waiting.
        time.sleep(60)
        used = meter.copies() * size / meter.seconds() / rate
    drained = drain(group)
    return {"elections": str(meter.elections()), "first copies": f"{used:.2f}",
            "repeated": f"{1 - meter.needed(host, size):.2f}", "failed calls": meter.failed(), "drained after": drained,
            "median call before": before, "afterwards": apply_load(group, host, LIGHT, 3).latency()}


def lasting(group: Group, host: int, mbit: int) -> Figures:
    """The overload of the previous table lasts for seven minutes. Only the leader's link is full, so the others look better."""
    rate, size = mbit * BYTES_IN_MBIT, 25_000
    group.network.cards(group.members, up=mbit)
    meter = Meter(group)
    with group.putting(host, Load(callers=15 * rate // size, size=size, interval=size / rate, slots=100)):
        time.sleep(300)
        early, meter = meter.elections(), Meter(group)
        time.sleep(120)
        return {"elections in five minutes": str(early), "later": str(meter.elections()), "health": health_of(group)}


def equal(group: Group, _host: int, members: int, mbit: int, milliseconds: int, kilobytes: int, where: str) -> Figures:
    """Each host sends at the given rate, and callers keep the leader's link full for 40 s. Each begins its next command when the
    last has ended. There are as many callers as the leader can serve in 4 s."""
    group.kill(CLIENT, *group.members)  # Their connections have learned a rate that such links never had.
    group.network.cards(HOSTS, up=mbit)
    group.network.link(HOSTS, HOSTS, delay=milliseconds / 2000)
    for host in *group.members, CLIENT:
        group.start(host)
    group.leader()
    with group.putting(CLIENT, LIGHT):
        group.expect_progress(CLIENT)
    leader, size = group.leader(), kilobytes * 1000
    hosts = {"leader": [leader], "members": [*group.others(leader), leader], "client": [CLIENT]}[where]
    callers = 4 * mbit * BYTES_IN_MBIT // (size * (members - 1))
    meter = Meter(group)
    with contextlib.ExitStack() as loads:
        for turn, host in enumerate(hosts):
            loads.enter_context(group.putting(host, Load(len(range(turn, callers, len(hosts))), size)))
        time.sleep(40)
        ended = [call.outcome for call in meter.calls()]
        elections = meter.elections()
    return {"elections": str(elections), "calls succeed": str(ended.count("ok")), "fail": str(len(ended) - ended.count("ok"))}


def health_of(group: Group) -> str:
    assert isinstance(group, Service)
    is_healthy = group.try_ctl("health")
    problems = [line for line in pathlib.Path("ctl.log").read_text().splitlines() if line.startswith("problem:")]
    return "healthy" if is_healthy else next((line for line in problems if "link" in line), problems[0]).partition(";")[0]


def bad_leader(group: Group, host: int, link: str, seconds: int) -> Figures:
    """Commands of 100 kB arrive at 2 MB/s. Only the leader's link falls from 100 to 10 Mbit/s, or its round trip rises to 200 ms. The
    change takes the given time. Calls are slow if they take 300 ms, and the time counts from the first slow one until 10 s pass without
    any. A later one has another cause. The second time ends when the last of those calls begins, so new calls are quick from then on."""
    bad, meter = group.leader(), Meter(group)
    with group.putting(host, Load(callers=250, size=100_000, interval=0.05)):
        time.sleep(3)
        before, meter = meter.latency(), Meter(group)
        for step in range(1 if seconds else 10, 11):
            if link == "thin":
                group.network.cards([bad], up=100 / step, down=100 / step)
            else:
                group.network.link([bad], HOSTS, delay=step / 100)
            time.sleep(seconds / 10)
        time.sleep(10)
        afterwards = Meter(group)
        time.sleep(5)
        leads, health = group.status(group.others(bad)[0]).leader == bad, health_of(group)
    slow = [call for call in meter.calls() if call.ended - call.began > 0.3 or call.outcome != "ok"]
    first = last = last_begun = min((call.began for call in slow), default=0.0)
    for call in sorted(slow, key=lambda call: call.began):
        if call.began < last + 10:
            last, last_begun = max(last, call.ended), call.began
    return {"calls are slow for": f"{last - first:.1f} s", "new ones for": f"{last_begun - first:.1f} s",
            "failed calls": meter.failed(), "elections": str(meter.elections()),
            "it still leads": "**yes**" if leads else "no", "median call before": before, "afterwards": afterwards.latency(), "health": health}


def busy_failover(group: Group, _host: int, slow: str, milliseconds: int) -> Figures:
    """The leader freezes seven times, while a follower has 64 commands of 256 bytes in flight. That load has lasted for the given time.
    An observer, or one of five voters, has a link of 1 Mbit/s. The result is the longest time in which no call ends."""
    assert isinstance(group, Service)
    for new in {"none": [], "observer": [4], "voter": [4, 5]}[slow]:
        group.members.append(new)
        group.start(new)
        group.ctl(f"member add {new} {group.address(new)}" + " --observer" * (slow == "observer"))
    group.network.cards([4], up=1, down=1)
    times = []
    for _ in range(7):
        leader = group.status(1).leader
        caller = next(member for member in (1, 2, 3) if member != leader)
        meter = Meter(group)
        with group.putting(caller, Load(callers=64, size=256)):
            time.sleep(milliseconds / 1000)
            group.processes[leader].send_signal(signal.SIGSTOP)
            group.expect_progress(caller)
            group.processes[leader].send_signal(signal.SIGCONT)
        times.append(max(b - a for a, b in itertools.pairwise(sorted(call.ended for call in meter.calls()))))
        time.sleep(4)
    return {"median": f"{statistics.median(times):.2f} s", "least": f"{min(times):.2f} s", "most": f"{max(times):.2f} s"}


def kills(group: Group, _host: int, count: int) -> Figures:
    """The leader is killed on a fast network, while a follower begins a command every 2 ms. The time is the longest in which no call
    ends, from the kill on."""
    times = []
    for turn in range(count):
        leader = group.leader()
        caller = group.others(leader)[turn % 2]
        with group.putting(caller, Load(callers=8, size=256, interval=0.002)):
            time.sleep(0.5)
            began = time.monotonic()
            group.kill(leader)
            killed = time.monotonic()
            group.expect_progress(caller)
            recovered = min(call.ended for call in group.writes(caller, killed))
        ends = sorted(call.ended for call in group.calls if began < call.ended <= recovered)
        times.append(1000 * max(b - a for a, b in itertools.pairwise([began, *ends])))
        group.start(leader)
    return {"median": f"{statistics.median(times):.0f} ms", "least": f"{min(times):.0f} ms", "most": f"{max(times):.0f} ms"}


def pause(group: Group, _host: int, milliseconds: int) -> Figures:
    """All members pause together. The table counts the problems that they report afterwards."""
    logs = [pathlib.Path(f"{member}.log") for member in group.members]
    before = [len(log.read_text()) for log in logs]
    for what in signal.SIGSTOP, signal.SIGCONT:
        for member in group.members:
            group.processes[member].send_signal(what)
        time.sleep(milliseconds / 1000)
    group.leader()
    problems = [line for log, size in zip(logs, before) for line in log.read_text()[size:].splitlines() if "problem:" in line]
    return {"name the pause": str(sum("pause" in line for line in problems)), "others": str(sum("pause" not in line for line in problems))}


def distance(group: Group, host: int, milliseconds: int) -> Figures:
    """The round trip between all members of a lightly loaded group rises at once. The calls are those of the second minute."""
    with group.putting(host, LIGHT):
        meter = Meter(group)
        group.network.link(group.members, group.members, delay=milliseconds / 2000)
        time.sleep(60)
        early, meter = meter.elections(), Meter(group)
        time.sleep(60)
    return {"elections in the first minute": str(early), "in the second": str(meter.elections()),
            "median call": meter.latency(), "failed calls": meter.failed()}


def transfer(group: Group, _host: int, megabytes: int) -> Figures:
    """An empty member catches up at 100 Mbit/s and a round trip of 60 ms, and its connections are reset every 6 s. The time runs from
    its start until it has applied everything."""
    group.fill(megabytes)
    drain(group)
    leader = group.leader()
    new, puts = group.others(leader)[0], group.status(leader).puts
    group.lose(new)
    group.network.cards([new], up=100, down=100)
    group.network.link([new], group.others(new), delay=0.03)
    sent, began, ended = group.network.sent(group.members, [new]), time.monotonic(), threading.Event()

    def reset() -> int:
        count = 0
        while not ended.wait(6):
            count += group.network.reset(new) != 0
        return count

    with concurrent.futures.ThreadPoolExecutor() as pool:
        resets = pool.submit(reset)
        try:
            group.start(new)
            while not (arrived := group.status(new).puts >= puts) and time.monotonic() < began + 60:
                time.sleep(0.1)
        finally:
            ended.set()
    seconds = time.monotonic() - began
    return {"share of the link's rate": f"{megabytes * 8 / seconds / 100:.2f}" if arrived else "",
            "time": f"{seconds:.1f} s" if arrived else "**not in 60 s**", "resets": str(resets.result()),
            "sent to it": f"{(group.network.sent(group.members, [new]) - sent) / 1e6:.0f} MB"}


def failover(group: Group, host: int, fault: str, rest: int) -> Figures:
    """The leader fails seven times on a fast network, while a call begins every 20 ms. The time runs until the first later call
    succeeds. The callers of etcd ask a follower, and so do those of perdure unless they use a client. After a short rest, the late
    responses of the previous fault may still raise perdure's election timeout."""
    times = []
    for _ in range(7):
        time.sleep(rest - 3)
        leader = group.leader()
        follower = group.others(leader)[0]
        caller = CLIENT if host == CLIENT else follower
        if isinstance(group, Etcd):
            group.entrance = follower
        with group.putting(caller, Load(callers=200, size=10, interval=0.02)):
            time.sleep(3)
            leader, began = group.leader(), time.monotonic()
            if fault == "killed":
                group.kill(leader)
            else:
                group.processes[leader].send_signal(signal.SIGSTOP)
            failed = time.monotonic()
            wait_until("a call succeeds", lambda: group.writes(caller, failed))
            times.append(min(call.ended for call in group.writes(caller, failed)) - began)
            if fault == "killed":
                group.start(leader)
            else:
                group.processes[leader].send_signal(signal.SIGCONT)
    return {"median": f"{statistics.median(times):.2f} s", "least": f"{min(times):.2f} s", "most": f"{max(times):.2f} s"}
