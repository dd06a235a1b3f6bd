#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""availability_histories.py TOOL [SEED]: writes known histories in every layout, with several sites, gaps and uneven paces.

Outages hide in gaps, at the start of a file, and in one of several sites. The true downtime must lie within the tool's bounds, for each site and
for the whole. A complete file must get its exact downtime, whatever other columns it has.
"""

import csv
import dataclasses
import io
import itertools
import json
import os
import random
import shlex
import subprocess
import sys
import time
from collections.abc import Callable, Container, Iterable
from typing import Any

BEGIN, LENGTH = 1761955200, 2 * 86400  # From 1 November 2025.
LAYOUTS = ("checks", "response times", "no titles", "columns", "changes", "incidents", "log", "range query", "unnamed sites",
           "only failures", "lone failures", "other word", "hung probe", "changed pace")
WORDS = (("status", "up", "down"), ("success", "true", "false"), ("up", "1", "0"), ("result", "OK", "failed"))
CLOCKS = ("%Y-%m-%dT%H:%M:%SZ", "%Y-%m-%d %H:%M:%S", "%d.%m.%Y %H:%M:%S", "%Y-%m-%d %H:%M:%S +0000 UTC", "")


@dataclasses.dataclass
class Site:
    name: str
    checks: list[tuple[int, bool]]  # The time, and whether the site was up.
    outages: list[tuple[int, int]]  # From the first failed check to the next good one.
    pace: int
    is_complete: bool = False

    @property
    def down(self) -> int:
        return sum(end - start for start, end in self.outages)

    @property
    def seconds_down(self) -> set[int]:
        return {at for start, end in self.outages for at in range(start, end)}


def site_of(rng: random.Random, name: str, pace: int, is_even: bool, is_complete: bool) -> Site:
    """The site changes only at its checks, but the file may lack some of them."""
    gap, *starts = rng.sample(range(BEGIN + 40000, BEGIN + LENGTH - 20000, 20000), rng.randrange(3) + 1)
    failures = [(start + rng.randrange(3000), rng.randrange(6000, 9000)) for start in starts]
    failures += rng.choice(([], [], [(BEGIN, 250 * min(pace, 120))]))
    # An outage lies in the gap, reaches into it from either side, or pauses in it.
    failures += rng.choice(([], [(gap + 1000, 3000)], [(gap - 6000, 8000)], [(gap + 2000, 9000)], [(gap - 6000, 7000), (gap + 4000, 7000)]))
    jitter, timeout = (0, 0) if is_even else (rng.choice((0, 3)), rng.choice((0, 2 * pace)))
    site, at, was_up = Site(name, [], [], pace, is_complete), BEGIN + (0 if is_even else rng.randrange(pace)), True
    while at < BEGIN + LENGTH:
        is_up = not any(0 <= at - start < length for start, length in failures)
        after = at + pace + rng.randint(-jitter, jitter) + (0 if is_up else timeout)
        if not is_up:
            site.outages.append((at if was_up else site.outages.pop()[0], after))
        if is_complete or not 0 <= at - gap < 5000:
            site.checks.append((at, is_up))
        at, was_up = after, is_up
    site.is_complete &= not timeout or site.down > 6 * (pace + timeout)  # Fewer failures do not show their pace.
    return site


def sites_of(rng: random.Random, layout: str) -> list[Site]:
    is_even, pace = layout in ("columns", "range query", "unnamed sites"), rng.choice((60, 120))
    is_complete = layout not in LAYOUTS[-5:] and rng.random() < 0.5
    sites = [site_of(rng, name, pace if is_even else rng.choice((pace, pace, 300)), is_even, is_complete)
             for name in ("shop", "blog", "café 2")[:rng.randint(1, 3)]]
    if layout == "unnamed sites":  # One loop checks them in turn, and pauses for all.
        step = rng.choice((pace // len(sites), 5))
        times = set.intersection(*({at for at, _ in s.checks} for s in sites))
        for i, site in enumerate(sites):
            site.checks = [(at + i * step, up) for at, up in site.checks if at in times]
            site.outages = [(start + i * step, end + i * step) for start, end in site.outages]
    elif layout == "only failures":
        return [s for s in sites if s.outages] or sites_of(rng, layout)
    elif layout in ("lone failures", "hung probe"):  # After a failure, the monitor waits for an hour or more.
        for site in sites:
            site.checks = [(at, True) for at, _ in site.checks]
            first = rng.randrange(10, 200)
            last = next(i for i, (at, _) in enumerate(site.checks) if at > site.checks[first][0] + 3600)
            is_over = layout == "hung probe"
            site.outages = [(site.checks[first][0], site.checks[last if is_over else last + 1][0])]
            site.checks[first:last + 1] = [(site.checks[first][0], False), (site.checks[last][0], is_over)]
    elif layout == "changed pace":  # The checks are rare before some time, or after it.
        for site in sites:
            site.checks = site_of(rng, site.name, site.pace, True, True).checks
            change, is_rare_first = BEGIN + rng.randrange(LENGTH // 3, 2 * LENGTH // 3), rng.random() < 0.5
            kept = site.checks[:1]
            for at, up in site.checks[1:]:
                if (at < change) != is_rare_first or at >= kept[-1][0] + 1800:
                    kept.append((at, up))
            site.checks = kept
            site.outages = [(at, after) for (at, up), (after, _) in itertools.pairwise(kept) if not up]
    elif layout == "other word":
        for site in sites:
            site.checks = site.checks[:rng.randrange(30, 50)]
            site.outages = [(site.checks[0][0], site.checks[-1][0] + site.pace)]
    return sites


def changes_of(site: Site) -> list[tuple[int, bool]]:
    return [(BEGIN - 60, True), *(change for start, end in site.outages for change in ((start, False), (end, True)))]


def file_of(rng: random.Random, layout: str, sites: list[Site]) -> tuple[str, dict[str, list[str]]]:
    """The text, and for each site the flags that choose it."""
    if layout == "range query":
        result = [{"metric": {"job": s.name}, "values": [[at, str(int(up))] for at, up in s.checks]} for s in sites]
        return json.dumps({"data": {"result": result}}), {s.name: ["--only", f"job={s.name}"] for s in sites}
    clock = rng.choice(CLOCKS)
    title, good, bad = WORDS[0] if layout in ("no titles", "log") else rng.choice(WORDS)
    key = "2" if layout == "no titles" else "site" if layout == "log" else rng.choice(("site", "shop floor", "time zone", "size class"))
    flags = {s.name: ["--only", f"{key}={s.name}"] for s in sites}
    titles: list[object] = [rng.choice(("time", "timestamp_utc", "Checked at")), key, title]
    rows: list[list[object]]
    if layout == "columns":
        form = rng.choice(('up{{instance="{}", job="web"}}', "{}" if len(sites) > 1 else "{} up"))
        titles[1:] = (form.format(s.name) for s in sites)
        titles[1] = rng.choice((titles[1], "up"))
        flags = {s.name: ["--columns", f"result={name}"] for s, name in zip(sites, titles[1:])}
        known = [dict(s.checks) for s in sites]
        rows = [[at, *(int(k[at]) if at in k else "null" for k in known)] for at in range(BEGIN, BEGIN + LENGTH, sites[0].pace)]
    elif layout == "incidents":
        titles = ["start", key, "duration (s)"]
        rows = [[start, s.name, end - start] for s in sites for start, end in [*s.outages, (BEGIN, BEGIN)]]
    elif layout == "log":
        titles = ["start", key, "event", "duration (s)"]
        rows = []
        for s in sites:
            own = [[at, s.name, good if up else bad, end - at] for (at, up), (end, _) in itertools.pairwise([*changes_of(s), (BEGIN + LENGTH, True)])]
            if not s.is_complete and len(own) > 2:
                del own[rng.randrange(1, len(own) - 1)]
            rows += own
    else:
        rows = [[at, s.name, good if up else bad] for s in sites for at, up in (changes_of(s) if layout == "changes" else s.checks)]
        if layout == "changes":
            flags = {name: [*chosen, "--interval", "365d"] for name, chosen in flags.items()}
        elif layout == "response times":
            titles = ["timestamp", key, title, "duration_seconds"]
            rows = [[*row, rng.randrange(10, 99) / 100] for row in rows]
            flags = {name: [*chosen, "--columns", f"result={title}"] for name, chosen in flags.items()}
        elif layout == "only failures":
            titles = ["timestamp", key, "status", "duration_seconds"]
            rows = [[*row[:2], "down", rng.randrange(10, 99) / 100] for row in rows if row[2] == bad]
            flags = {name: [*chosen, "--columns", "result=status"] for name, chosen in flags.items()}
        elif layout == "unnamed sites":
            del titles[1]
            rows, flags = [[at, result] for at, _, result in rows], {}
        elif layout == "other word":
            word = rng.choice(("error", "timeout", "503", "KO"))
            titles[2], rows = "result", [[*row[:2], word] for row in rows]
            flags = {name: [*chosen, "--only", "result=fail", "--only", f"result={word}"] for name, chosen in flags.items()}
        else:  # These columns are neither sites nor results.
            titles += ["ping", "message", "took", "retries", "code", "server"]
            rows = [[*row, 11 + i % 4, "OK" if row[2] == good else "connection refused", rng.randrange(1, 101) / 100,
                     int(i % 9 == 0) if layout == "checks" else i % 3, 200 if row[2] == good else 503, "web-1"] for i, row in enumerate(rows)]
    order = rng.choice(("rising", "rising", "falling", "by site"))
    if order != "by site":
        rows.sort(key=lambda row: str(row[0]), reverse=order == "falling")
    for row in rows:
        row[0] = time.strftime(clock, time.gmtime(int(str(row[0])))) or row[0]
    text = io.StringIO()
    writer = csv.writer(text, delimiter=rng.choice(",;\t"), lineterminator=rng.choice(("\n", "\r\n")),
                        quoting=rng.choice((csv.QUOTE_MINIMAL, csv.QUOTE_ALL)))
    writer.writerows(rows if layout == "no titles" else [titles, *rows])
    return text.getvalue(), flags


def run(tool: str, data: bytes, flags: list[str]) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run([tool, "--objective", "99.9", "--month", "2025-11", *flags, "-"], input=data, capture_output=True, check=False)


def answer(tool: str, text: str, flags: list[str], encoding: str = "utf-8") -> tuple[dict[str, Any], str]:
    """The report, which is empty if the tool asks; and what it printed."""
    ran = run(tool, text.encode(encoding), ["--json", *flags])
    said = f"with {flags}: {ran.stdout.decode()}{ran.stderr.decode()}"
    assert ran.returncode == 0 or (ran.returncode == 1 and not ran.stdout and b" --" in ran.stderr), f"it neither answers nor asks {said}"
    report: dict[str, Any] = json.loads(ran.stdout or "{}")
    if report:
        least, most, budget = report["down_seconds"], report["most_down_seconds"], report["budget_seconds"]
        assert report["met"] == (True if most <= budget else False if least > budget else None), f"the bounds give another verdict {said}"
        assert report["met"] is not None or " --" in "".join(report["questions"]), f"no flag settles it {said}"
    return report, said


def check_bounds(tool: str, text: str, flags: list[str], down: int, is_exact: bool, ends_down: bool = False, jitter: int = 0) -> None:
    """If the file ends with a failed check, `down` lacks the time that this one stands for."""
    report, said = answer(tool, text, flags)
    assert report, f"{down} s were down, but {said}"
    down += report["interval_seconds"] if ends_down else 0
    assert report["down_seconds"] - jitter <= down <= report["most_down_seconds"], f"{down} s were down, but {said}"
    assert not is_exact or report["down_seconds"] == report["most_down_seconds"], f"the file is complete, but {said}"


def check(tool: str, seed: int) -> None:
    rng, layout = random.Random(seed), LAYOUTS[seed % len(LAYOUTS)]
    sites = sites_of(rng, layout)
    text, flags = file_of(rng, layout, sites)
    if layout in ("only failures", "other word"):  # The outages after the last row and before the first are not judged.
        for site in sites:
            failed = [at for at, up in site.checks if not up or layout == "other word"]
            if len(failed) > 5:
                down = sum(failed[0] <= at < failed[-1] for at in site.seconds_down)
                # The last check of an outage stands for the usual interval, and the good one after it may have come early.
                check_bounds(tool, text, flags[site.name], down, False, ends_down=True, jitter=6 * (len(site.outages) - 1))
        return
    if layout == "range query":  # A point stands for the step before it.
        for site in sites:
            site.outages = [(max(start - site.pace, BEGIN), end - site.pace) for start, end in site.outages]
    any_down = set.union(*(s.seconds_down for s in sites))
    if layout == "unnamed sites":  # A site shows only by the same failures in five rounds. Sites that recover together look like one.
        edges = sorted(at for s in sites for outage in s.outages for at in outage if at >= BEGIN + s.pace)
        if all(b - a >= 6 * sites[0].pace for a, b in itertools.pairwise(edges)):
            for chosen in ([], ["--services", "all"]):
                check_bounds(tool, text, chosen, len(any_down), False)
        return
    for site in sites:
        check_bounds(tool, text, flags[site.name], site.down, site.is_complete)
    is_complete = all(s.is_complete for s in sites)
    if layout in ("incidents", "log"):  # In a list, each outage counts.
        check_bounds(tool, text, [], len(any_down), is_complete or layout == "incidents")
        return
    given = ["--interval", "365d"] if layout == "changes" else []
    # A site counts from its first check, which may be later than another's.
    all_down = any_down.intersection(*(s.seconds_down.union(range(BEGIN, BEGIN if given else s.checks[0][0])) for s in sites))
    check_bounds(tool, text, given, len(any_down), is_complete and len(sites) == 1)
    check_bounds(tool, text, [*given, "--services", "all"], len(any_down), is_complete)
    check_bounds(tool, text, [*given, "--services", "any"], len(all_down), is_complete)


def checks(titles: str, good: str, bad: str) -> str:
    """The file has an outage of two hours."""
    return titles + "".join(f"\n{BEGIN + 300 * i},{bad if 100 <= i < 124 else good}" for i in range(600))


def minutes(times: Iterable[int], failed: Container[int] = ()) -> str:
    return "time,status" + "".join(f"\n{BEGIN + 60 * m},{'down' if m in failed else 'up'}" for m in times)


def expect(tool: str, want: float | tuple[float, float] | None, text: str, *flags: str, encoding: str = "utf-8") -> str:
    """It wants the downtime, its two bounds, or a question."""
    report, said = answer(tool, text, list(flags), encoding)
    bounds = (report["down_seconds"], report["most_down_seconds"]) if report else None
    assert bounds == (want if want is None or isinstance(want, tuple) else (want, want)), f"{want} was expected, but {said}"
    return said


def check_text(tool: str) -> None:
    listed = f"début;durée (min);site\n{BEGIN};120;café\n"
    for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-32"):
        expect(tool, 7200, listed, "--only", "site=café", encoding=encoding)
    for encoding in ("cp1252", "utf-16le"):
        assert "line 1: " in expect(tool, None, listed, encoding=encoding)
        expect(tool, 7200, listed, "--only", "site=café", "--encoding", encoding, encoding=encoding)
    mixed = run(tool, (checks("time,status,site", "up,Köln", "down,Köln") + "\n").encode() + f"{BEGIN + 180000},up,Köln".encode("cp1252"), [])
    assert mixed.returncode == 1 and b"line 602: " in mixed.stderr and b"--encoding windows-1252" in mixed.stderr, mixed

    def cut(text: str, zeros: int) -> str:
        """A power cut takes a part of one row, and the nine after it."""
        rows = text.split("\n")
        return "\n".join([*rows[:50], rows[50][:7] + "\0" * zeros + rows[60], *rows[61:]])

    for zeros in (1, 300, 3 << 20):
        expect(tool, (7200, 7200 + 11 * 300), cut(checks("time,status", "up", "down"), zeros))
    changes = "time,status" + "".join(f"\n{BEGIN + 600 * i},{'down' if i % 2 else 'up'}" for i in range(101))
    expect(tool, (44 * 600, 55 * 600), cut(changes, 9), "--interval", "365d", "--services", "one")
    log = "start,status,minutes" + "".join(f"\n{BEGIN + 600 * i},{'down' if i == 5 else 'up'},10" for i in range(101))
    expect(tool, (600, 12 * 600), cut(log, 9))
    lost = run(tool, cut(checks("start,minutes", "1", "2"), 9).encode(), [])
    assert lost.returncode == 1 and b"line 51: the row has zero bytes" in lost.stderr, lost


def check_columns(tool: str) -> None:
    for attempts in ("1", "3"):
        expect(tool, 7200, checks("time,up,attempts", "1,1", f"0,{attempts}"))
    assert "'result=blog'" in expect(tool, (0, 7200), checks("Time,shop,blog", "1,1", "1,0"))
    assert "'result=blog'" in expect(tool, (0, 7200), checks("Time,shop,note,blog", "1,a,1", "1,b,0"))
    for titles, flags in (("time,code,up", "true"), ("time,code,certificate", "ok"), ("time,code,status", "ok")):
        beside = checks(titles, f"200,{flags}", f"503,{flags}")
        assert "'code' may have results" in expect(tool, (0, 7200), beside)
        expect(tool, 7200, beside, "--columns", "result=code", "--except", "code=200")
        expect(tool, 0, beside, "--columns", "result=3")
    expect(tool, 0, checks("time,status,code", "ok,200", "ok,301"))
    expect(tool, 7200, checks("time,code,health", "200,up", "503,down"))
    expect(tool, 7200, checks("time,up,error", "1,0", "0,1"))
    counted = checks("time,total,sent,failed", "1,1,0", "1,1,1")
    assert "'failed' may have results" in expect(tool, (0, 7200), counted)
    assert "--only" in expect(tool, None, counted, "--columns", "result=failed")
    expect(tool, (0, 5400), checks("time,up,blog", "1,1", "1,0.25"))
    expect(tool, (0, 7200), checks("time,up,blog", "1,up", "1,degraded"))
    expect(tool, (7200, 180000), checks("time,up,blog", "1,0", "0,0"))
    expect(tool, 7200, checks("time,up,blog", "1,1", "1,0"), "--services", "all")
    expect(tool, (0, 7200), checks("time,up,blog", "1,1", "1,null"))
    expect(tool, 0, checks("time,up,certificate", "1,", "1,ok"))
    expect(tool, 7200, checks("time,status,ipv6", "up,0", "down,0"))
    expect(tool, 7200, checks("time,up,took", "1,0.25", "0,1"))
    expect(tool, 0, checks("time,up,message", "1,OK", "1,slow answer"))
    expect(tool, 7200, checks("time,up,exit_code,error count,site", "1,0,0,0", "0,1,1,0"))
    expect(tool, 7200, checks("time,up,ssl_ok", "1,1", "0,1"))
    expect(tool, 7200, checks("time,site,up", "shop,1", "shop,0") + f"\n{BEGIN + 300 * 599},new,1", "--services", "all")
    expect(tool, 7200, "Datum;Uhrzeit;Status" + "".join(f"\n1.11.2025;{h}:00;{'down' if h in (3, 4) else 'ok'}" for h in range(24)))
    for title, length in (("duration_ms", "120"), ("duration", "120"), ("duration", "0.3 s")):
        expect(tool, 7200, checks(f"timestamp,status,{title}", f"up,{length}", f"down,{length}"))
    timed = checks("timestamp,http_code,duration_seconds", "200,0.3", "503,0.3")
    assert "result=TITLE" in expect(tool, None, timed, "--except", "http_code=200")
    expect(tool, 7200, timed, "--except", "http_code=200", "--columns", "result=http_code")
    rng = random.Random(1)  # Neither a time that repeats nor the backend that answered names a site.
    for title, values in (("took", ["10 ms", "11 ms", "12 ms"] * 1700), ("host", rng.choices(("web-1", "web-2"), k=5000))):
        expect(tool, 3000, f"time,up,{title}" + "".join(f"\n{BEGIN + 60 * i},{int(i % 100 != 7)},{values[i]}" for i in range(5000)))


def check_results(tool: str) -> None:
    for word in ("ok", "pass", "200"):
        expect(tool, 0, checks("time,result", word, word), "--only", "result=fail")
    expect(tool, (0, 180000), checks("time,result", "gut", "gut"), "--only", "result=fail")
    expect(tool, 0, checks("time,result", "gut", "gut"), "--only", "result=fail", "--except", "result=gut")
    for title, good, word in (("result", "ok", "down"), ("result", "ok", "Timeout"), ("success", "true", "false")):
        left, only = checks(f"time,{title}", good, word) + f"\n{BEGIN + 300 * 600},fail", ["--only", f"{title}=fail"]
        assert f"--except '{title}={word}'" in expect(tool, (300, 7500), left, *only)
        expect(tool, 7500, left, *only, "--only", f"{title}={word}")
        expect(tool, 300, left, *only, "--except", f"{title}={word}")
    expect(tool, 300, checks("time,result", "ok", "slow") + f"\n{BEGIN + 300 * 600},fail", "--only", "result=fail")
    for title, good in (("status", "up"), ("up", "1")):
        slow = checks(f"time,{title}", good, "slow")
        for flags in ([], ["--ignore-gaps"], ["--gaps-are-up"]):
            expect(tool, (0, 7200), slow, *flags)
        expect(tool, 0, slow, "--except", f"{title}=slow")
    for no_code in ("None", "N/A", "-"):
        expect(tool, 7200, checks("time,status", "200", no_code), "--except", "status=2*")
    expect(tool, (0, 7200), checks("time,value", "1", "null"), "--except", "value=1")


def check_services(tool: str) -> None:
    changes = f"time,where,status\n{BEGIN},a,up\n{BEGIN},b,up\n{BEGIN + 600},b,down\n{BEGIN + 7800},b,up"
    assert "'where=b'" in expect(tool, (0, 7200), changes, "--interval", "365d")
    turns = "time,up" + "".join(f"\n{BEGIN + 20 * i},{int(i % 3 != 1 or not 900 <= i < 1260)}" for i in range(3000))
    two_of_three = "time,up" + "".join(f"\n{BEGIN + 20 * i},{int(i % 3 == 2 or not 900 <= i < 1260)}" for i in range(3000))
    expect(tool, (4800, 7220), two_of_three)
    twice = checks("time,up", "1", "1") + checks("", "1", "0")
    for services, want in (("all", 7200), ("any", 0)):
        expect(tool, want, turns, "--services", services)
        expect(tool, want, twice, "--services", services)
    expect(tool, 2400, turns, "--services", "one")
    expect(tool, (2400, 7200), turns)
    expect(tool, (0, 7200), twice)
    rng = random.Random(1)  # Failures by chance are those of one service.
    for share in (0.01, 0.05, 0.2):
        results = [rng.random() < share for _ in range(20000)]
        flaky = "time,up" + "".join(f"\n{BEGIN + 60 * i},{int(not r)}" for i, r in enumerate(results))
        check_bounds(tool, flaky, [], 60 * sum(results), share < 0.1)

    def pair(main: Callable[[int], str], spare: Callable[[int], str]) -> str:
        return "time,site,status" + "".join(f"\n{BEGIN + 60 * m},{name},{result(m)}" for m in range(3000)
                                            for name, result in (("main", main), ("spare", spare)) if result(m))

    paused = pair(lambda m: "" if m // 8 == 50 else "up", lambda m: "" if m // 8 == 50 else "down")
    expect(tool, (0, 480), paused, "--services", "any")
    expect(tool, 0, paused, "--services", "any", "--ignore-gaps")
    retired = pair(lambda m: "down" if 2000 <= m < 2120 else "up", lambda m: "up" if m < 1000 else "")
    for services in ("any", "all"):
        expect(tool, 7200, retired, "--services", services)
    log = f"start,minutes,event,monitor\n{BEGIN},600,up,a\n{BEGIN + 780 * 60},600,up,a\n{BEGIN},1380,up,b"
    expect(tool, (0, 10800), log)
    expect(tool, 0, log, "--only", "monitor=b")
    expect(tool, 0, "start,minutes,event,host" + "".join(f"\n{BEGIN + 36000 * i},600,up,web-{i % 2}" for i in range(9)))
    planned = pair(lambda m: "down" if m < 60 else "up", lambda m: "work" if m < 60 else "up")
    expect(tool, 0, planned, "--services", "any", "--maintenance", "status=work")
    expect(tool, 3600, planned, "--services", "all", "--maintenance", "status=work")


def check_verdicts(tool: str) -> None:
    def says(status: int, begin: str, text: str, *flags: str) -> str:
        ran = run(tool, text.encode(), ["--fail-on-miss", *flags])
        first = ran.stdout.decode().partition("\n")[0]
        assert ran.returncode == status and first.startswith(begin), f"{status} and '{begin}' were expected, but with {flags}: {ran}"
        return first

    month, rng = range(30 * 1440), random.Random(1)
    silent = minutes((m for m in month if not 3000 < m < 3120), [3120])
    assert says(3, "not proven: ", silent).endswith(
        "with 1.00 min down (at most 2.00 h) of 43.2 min allowed; 99.7 % of the time was watched; gaps may hide downtime: --ignore-gaps leaves them out")
    assert "of 43.1 min allowed" in says(0, "yes: ", silent, "--ignore-gaps")
    assert "of 43.2 min allowed" in says(0, "yes: ", silent, "--gaps-are-up")
    says(3, "no: ", minutes((m for m in month if not 3000 < m < 3120), range(44)))
    assert "covers" not in says(0, "yes: ", minutes((m for m in month[2:-2] if m % 2000 != 9), range(100, 110)))
    for jitter in (2, 14, 29):
        says(0, "yes: ", "time,status" + "".join(f"\n{BEGIN + 60 * m + rng.randint(-jitter, jitter)},up" for m in month))
    inside = minutes((m for m in month if not 3000 < m < 3060 or m % 10 < 3), range(3000, 3061))
    backs_off = minutes((m for m in month if not 3000 < m < 3128 or (m - 3000).bit_count() == 1), range(3000, 3129))
    for text in (inside, backs_off):
        says(3, "not proven: ", text)
        for flag in ("--ignore-gaps", "--gaps-are-up"):  # They take no gap from inside an outage.
            says(3, "no: ", text, flag)
    says(0, "yes: ", minutes((m for m in month if not 3000 < m < 3120), [2998, 2999, 3000, 3120]), "--ignore-gaps")
    half = minutes(month[:15 * 1440])
    assert says(3, "yes: ", half).endswith("; the file covers only 2025-11-01 00:00 to 2025-11-16 00:00")
    says(0, "yes: ", half, "--allow-partial")
    says(3, "not proven: ", minutes(m for m in month[:15 * 1440] if not 3000 < m < 3120), "--allow-partial")
    running = subprocess.run([tool, "--objective", "99.9", "--fail-on-miss", "-"], capture_output=True, text=True, check=False,
                             input="time,status" + "".join(f"\n{int(time.time()) - ago},up" for ago in range(300, 0, -1)))
    assert running.returncode == 0 and running.stdout.startswith("yes, so far: "), running
    says(2, "", half, "--output", "--json")
    says(0, "yes: ", f"start,minutes,--x\n{BEGIN},1,a", "--only=--x=a")


def check_summer_time(tool: str) -> None:
    def most_down(zone: str, first: int, missing: range, suffix: str = "") -> int:
        """Central Europe skips the hour from 02:00 on 30 March 2025. The minutes count from that day's midnight."""
        text = "time,up" + "".join(time.strftime(f"\n%Y-%m-%d %H:%M{suffix},1", time.gmtime(1743292800 + 60 * m))
                                   for m in range(first - 1440, 2000, 5) if m not in missing)
        ran = subprocess.run([tool, "--objective", "99.9", "--month", "2025-03", "--json", "-"], input=text, text=True, capture_output=True,
                             check=True, env=os.environ | {"TZ": zone})
        return int(json.loads(ran.stdout)["most_down_seconds"])

    europe, skipped = "CET-1CEST,M3.5.0,M10.5.0/3", range(120, 180)
    assert most_down(europe, 0, skipped) == most_down(europe, 3, skipped) == 0
    assert most_down(europe, 0, range(120, 185)) == 300
    assert most_down(europe, 0, range(120, 210)) == 5400
    assert most_down(europe, 0, range(60, 120)) == most_down(europe, 0, range(185, 245)) == 3600
    assert most_down("UTC0", 0, skipped) == most_down(europe, 0, skipped, "Z") == 3600


def main() -> int:
    for check_cases in (check_text, check_columns, check_results, check_services, check_verdicts, check_summer_time) if len(sys.argv) == 2 else ():
        check_cases(sys.argv[1])
    seeds = [int(sys.argv[2])] if len(sys.argv) > 2 else range(20 * len(LAYOUTS))
    for seed in seeds:
        try:
            check(sys.argv[1], seed)
        except AssertionError as failure:
            print(f"FAILED for {LAYOUTS[seed % len(LAYOUTS)]}: {failure}\nreplay: {shlex.join(['python3', *sys.argv[:2], str(seed)])}")
            return 1
    print(f"{len(seeds)} histories were read rightly")
    return 0


if __name__ == "__main__":
    sys.exit(main())
