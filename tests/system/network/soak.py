# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Applies random faults to a group with default options, TLS and threads, on hosts with real TCP. The group must serve its client while a
majority can talk, heal after each fault, and keep a linearizable history. Two controls first show that the check finds stale reads and
lost writes."""

import argparse
import collections
import concurrent.futures
import contextlib
import functools
import itertools
import pathlib
import random
import shlex
import shutil
import time
from collections.abc import Iterator

from command import in_own_process, parser_of, positive, programs_in
from faults import FAULTS, Strike
from history import violations
from hosts import HOSTS
from operating import wait_until
from service import CLIENT, Load, Service

COMMAND = "tests/system/network/run.sh"
LOAD = Load(callers=4, size=4000, interval=0.08)  # Of each process.
MEGABYTES = 30


def expect_violation(service: Service, kind: str) -> None:
    service.leader()
    found = collections.Counter(text.partition(":")[0] for text in violations(service.calls, service.lists()))
    assert found[kind], f"the check misses the control '{kind}'"
    print(f"control: the check finds {found[kind]} {kind} calls, as it must")


def controls(programs: pathlib.Path) -> None:
    """A member that is cut off reads its own state. Then all members return to earlier copies of their disks."""
    with contextlib.closing(Service(programs, reads="stale")) as service:
        service.found()
        service.kill(*service.members)
        shutil.copytree("data", "earlier")
        for member in service.members:
            service.start(member)
        victim = service.others(service.leader())[0]
        service.network.link([victim], HOSTS, loss=1)
        with service.appending(Load(callers=100, size=10, interval=0.05)):
            wait_until("each list has a value", lambda: len({call.key for call in service.writes(CLIENT, 0)}) == 3)
            now = time.monotonic()
            wait_until("the member reads", lambda: any(c.host == victim and c.kind == "read" and c.began > now for c in service.calls))
            service.network.heal()
        expect_violation(service, "stale")

        service.kill(*service.members)
        shutil.rmtree("data")
        shutil.move("earlier", "data")
        for member in service.members:
            service.start(member)
        expect_violation(service, "lost")


@contextlib.contextmanager
def second_fault(service: Service, draw: random.Random) -> Iterator[None]:
    service.network.link(HOSTS, HOSTS, delay=draw.choice([0, 0.002, 0.01]), loss=draw.choice([0, 0.002, 0.01]))
    pause, member, action = draw.uniform(0, 3), draw.choice(service.members), draw.choice(["forget", "forget", "hand-over", "snapshot"])

    def apply() -> None:
        time.sleep(pause)
        if action == "forget":
            service.network.forget(member)
        else:
            service.try_ctl(f"{action} {member}")  # The first fault may prevent it.

    with concurrent.futures.ThreadPoolExecutor() as pool:
        applied = pool.submit(apply)
        yield
        applied.result()


def strike(service: Service, name: str, draw: random.Random, mixed: bool) -> None:
    leader = service.leader()
    victim = leader if draw.random() < 0.65 else draw.choice(service.others(leader))
    began = time.monotonic()
    print(f"{began:.1f} {name}, {'leader' if victim == leader else 'follower'} {victim}: ", end="")
    with second_fault(service, draw) if mixed else contextlib.nullcontext():
        FAULTS[name](Strike(service, victim, draw))
        service.network.heal()
    healed = time.monotonic()
    service.leader()
    service.expect_progress(*service.processes)
    ends = sorted([began, *(call.ended for call in service.writes(CLIENT, began))])
    print(f"lasted {healed - began:.1f} s, whole {time.monotonic() - healed:.1f} s later, "
          f"the client's longest pause {max(b - a for a, b in itertools.pairwise(ends)):.1f} s")
    service.ctl("health")


def schedule(asked: argparse.Namespace, draw: random.Random) -> Iterator[str]:
    """Each round has every kind once."""
    names = asked.names or list(FAULTS)
    rounds = itertools.chain.from_iterable(draw.sample(names, len(names)) for _ in itertools.count())
    if asked.minutes:
        end = time.monotonic() + 60 * asked.minutes
        return itertools.takewhile(lambda _: time.monotonic() < end, rounds)
    return itertools.islice(rounds, asked.count or len(names))


def replay_command(asked: argparse.Namespace, count: int) -> str:
    words = f"{COMMAND} --seed {asked.seed} --count {count} --members {asked.members}".split()
    words += ["--mixed"] * asked.mixed + ["--numeric"] * asked.numeric + ["--programs", str(asked.programs)] * bool(asked.programs)
    return shlex.join(words + asked.names)


def soak(programs: pathlib.Path, asked: argparse.Namespace) -> None:
    draw, count = random.Random(asked.seed), 0
    try:
        with contextlib.closing(Service(programs, asked.members, asked.numeric)) as service:
            service.found()
            service.fill(MEGABYTES)
            with service.appending(LOAD):
                service.expect_progress(*service.processes)
                for name in schedule(asked, draw):
                    count += 1
                    strike(service, name, draw, asked.mixed)
            found = list(violations(service.calls, service.lists()))
        assert not found, "\n".join([f"the history has {len(found)} violations", *found[:20]])
    except Exception as error:
        error.add_note(f"The same faults again, though not with the same timing: {replay_command(asked, max(count, 1))}")
        raise
    outcomes = collections.Counter(f"{call.kind}s {call.outcome}" for call in service.calls if call.kind != "put")
    print(f"the history of {count} faults is right:", ", ".join(f"{number} {what}" for what, number in sorted(outcomes.items())))


def main() -> None:
    parser = parser_of(COMMAND, __doc__, "fault", FAULTS)
    length = parser.add_mutually_exclusive_group()
    length.add_argument("--minutes", type=positive, help="continues for this long; the default is each fault once, in 5 minutes")
    length.add_argument("--count", type=positive, help="applies this many faults")
    parser.add_argument("--seed", type=positive, default=1, help="chooses the faults, their lengths and their victims' roles")
    parser.add_argument("--members", type=int, choices=[3, 5], default=3)
    parser.add_argument("--mixed", action="store_true", help="each fault meets a lossy network and a second fault")
    parser.add_argument("--numeric", action="store_true", help="members have IP addresses in place of names")
    asked = parser.parse_intermixed_args()
    programs = programs_in(asked.programs, parser, "network_wire", "network_lists", "perdure-ctl")
    in_own_process(functools.partial(controls, programs), keep=False)
    in_own_process(functools.partial(soak, programs, asked), asked.keep)


if __name__ == "__main__":
    main()
