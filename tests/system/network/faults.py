# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""The kinds of faults. Each strikes a whole group, and leaves all its processes running. The caller heals the network afterwards."""

import random
import signal
import time
from collections.abc import Callable

from hosts import HOSTS
from operating import wait_until
from service import CLIENT, Service

DELAYS = 0.05, 0.15, 0.25  # In seconds, each way.
FAULTS: dict[str, Callable[[Strike], None]] = {}


def fault(apply: Callable[[Strike], None]) -> Callable[[Strike], None]:
    FAULTS[apply.__name__.replace("_", "-")] = apply
    return apply


class Strike:
    def __init__(self, service: Service, victim: int, draw: random.Random) -> None:
        self.service, self.network, self.draw = service, service.network, draw
        self.victim, self.others = victim, service.others(victim)

    def hold(self, *seconds: float) -> None:
        """Keeps the fault for one of these times, and then until the client can write despite it."""
        time.sleep(self.draw.choice(seconds or (4, 6, 9)))
        self.service.expect_progress(CLIENT)

    @fault
    def black_hole(self) -> None:
        self.network.link([self.victim], HOSTS, loss=1)
        self.hold(5, 30, 65)  # After the longer times, TCP retransmits only rarely.

    @fault
    def all_apart(self) -> None:
        self.network.link(HOSTS, HOSTS, loss=1)
        time.sleep(self.draw.choice([4, 30]))

    @fault
    def apart_with_client(self) -> None:
        self.network.link([self.victim], self.others, loss=1)
        self.hold(13)  # Longer than `patience`.

    @fault
    def deaf(self) -> None:
        self.network.one_way(HOSTS, [self.victim], loss=1)
        self.hold()

    @fault
    def mute(self) -> None:
        self.network.one_way([self.victim], HOSTS, loss=1)
        self.hold()

    @fault
    def bridge(self) -> None:
        self.network.link([self.victim], [self.draw.choice(self.others)], loss=1)
        self.hold()

    @fault
    def loss(self) -> None:
        self.network.link([self.victim], HOSTS, loss=self.draw.choice([0.01, 0.05, 0.2]))
        self.hold(10)

    @fault
    def delay_one(self) -> None:
        self.network.link([self.victim], HOSTS, delay=self.draw.choice(DELAYS))
        self.hold(10)

    @fault
    def thin_one(self) -> None:
        mbit = self.draw.choice([1, 3])
        self.network.cards([self.victim], up=mbit, down=self.draw.choice([0, mbit]))
        self.hold(10)

    @fault
    def delay_all(self) -> None:
        self.network.link(self.service.members, self.service.members, delay=self.draw.choice(DELAYS))
        self.hold(10)

    @fault
    def forgotten(self) -> None:
        self.network.forget(self.victim)
        self.hold()

    @fault
    def reset(self) -> None:
        wait_until("a connection is reset", lambda: self.network.reset(self.victim))
        self.hold(3)

    @fault
    def killed(self) -> None:
        self.service.kill(self.victim)
        self.hold()
        self.service.start(self.victim)

    @fault
    def closed(self) -> None:
        self.service.ctl(f"can-stop {self.victim} --wait")
        self.service.ask(self.victim, "close")
        self.service.kill(self.victim)
        self.hold(1)
        self.service.start(self.victim)

    @fault
    def all_killed(self) -> None:
        self.service.kill(*self.service.members)
        for member in self.service.members:
            self.service.start(member)

    @fault
    def frozen(self) -> None:
        self.service.processes[self.victim].send_signal(signal.SIGSTOP)
        self.hold()
        self.service.processes[self.victim].send_signal(signal.SIGCONT)

    @fault
    def client_frozen(self) -> None:
        self.service.processes[CLIENT].send_signal(signal.SIGSTOP)
        time.sleep(self.draw.uniform(4, 12))
        self.service.processes[CLIENT].send_signal(signal.SIGCONT)

    @fault
    def wiped(self) -> None:
        self.service.lose(self.victim)
        self.service.start(self.victim)

    @fault
    def wiped_slow_link(self) -> None:
        self.service.lose(self.victim)
        self.network.link([self.victim], self.others, delay=0.005)
        self.network.cards([self.victim], up=20, down=20)
        self.service.start(self.victim)
        self.service.leader()

    @fault
    def moved(self) -> None:
        self.network.link([self.victim], HOSTS, loss=1)  # So that nobody sees its connections end.
        self.service.kill(self.victim)
        self.network.move(self.victim)
        time.sleep(self.draw.choice([0, 5]))
        self.network.heal()
        self.service.start(self.victim)
        if self.service.numeric:
            self.service.ctl(f"member update {self.victim} {self.service.address(self.victim)}")

    @fault
    def replaced(self) -> None:
        new = self.draw.choice([host for host in HOSTS[1:] if host not in self.service.members])
        self.service.members.append(new)
        self.service.start(new)
        self.service.ctl(f"member add {new} {self.service.address(new)}")
        self.service.ctl(f"member remove {self.victim}")
        self.service.members.remove(self.victim)
        self.service.lose(self.victim)
