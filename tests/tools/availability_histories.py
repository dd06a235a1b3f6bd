#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""availability_histories.py TOOL [SEED]: writes known histories in every layout, with several sites, gaps and uneven paces.

Without flags, the tool must give the downtime of every site, or ask. With the flags that choose a site, it must give that site's.
"""

import csv
import dataclasses
import io
import itertools
import json
import random
import re
import shlex
import subprocess
import sys
import time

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

    @property
    def down(self) -> int:
        return sum(end - start for start, end in self.outages)


def site_of(rng: random.Random, name: str, pace: int, is_even: bool) -> Site:
    starts = rng.sample(range(BEGIN + 20000, BEGIN + LENGTH - 20000, 20000), rng.randrange(3) + 1)
    gap, failures = starts[0], [(start + rng.randrange(3000), rng.randrange(3600, 9000)) for start in starts[1:]]
    jitter, timeout = (0, 0) if is_even else (rng.choice((0, 3)), rng.choice((0, 2 * pace)))
    site, at = Site(name, [], [], pace), BEGIN + (0 if is_even else rng.randrange(pace))
    while at < BEGIN + LENGTH:
        is_up = not any(0 <= at - start < length for start, length in failures)
        after = at + pace + rng.randint(-jitter, jitter) + (0 if is_up else timeout)
        if not 0 <= at - gap < 5000:
            if not is_up:
                site.outages.append((at if site.checks[-1][1] else site.outages.pop()[0], after))
            site.checks.append((at, is_up))
        at = after
    return site


def sites_of(rng: random.Random, layout: str) -> list[Site]:
    is_even, pace = layout in ("columns", "range query", "unnamed sites"), rng.choice((60, 120))
    sites = [site_of(rng, name, pace if is_even else rng.choice((pace, pace, 300)), is_even)
             for name in ("shop", "blog", "café 2")[:rng.randint(1, 3)]]
    if layout == "unnamed sites":  # One loop checks them in turn, and pauses for all.
        step = rng.choice((pace // len(sites), 5))
        times = set.intersection(*({at for at, _ in s.checks} for s in sites))
        for i, site in enumerate(sites):
            site.checks = [(at + i * step, up) for at, up in site.checks if at in times]
            site.outages = [(at, at + pace) for at, up in site.checks if not up]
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
    return [(BEGIN, True), *(change for start, end in site.outages for change in ((start, False), (end, True)))]


def file_of(rng: random.Random, layout: str, sites: list[Site]) -> tuple[str, dict[str, list[str]]]:
    """The text, and for each site the flags that choose it."""
    if layout == "range query":
        result = [{"metric": {"job": s.name}, "values": [[at, str(int(up))] for at, up in s.checks]} for s in sites]
        return json.dumps({"data": {"result": result}}), {s.name: ["--only", f"job={s.name}"] for s in sites}
    clock = rng.choice(CLOCKS)
    title, good, bad = WORDS[0] if layout in ("no titles", "log") else rng.choice(WORDS)
    key = "2" if layout == "no titles" else rng.choice(("site", "shop floor", "time zone", "size class"))
    flags = {s.name: ["--only", f"{key}={s.name}"] for s in sites}
    titles: list[object] = [rng.choice(("time", "timestamp_utc", "Checked at")), key, title]
    rows: list[list[object]]
    if layout == "columns":
        form = rng.choice(('up{{instance="{}", job="web"}}', "{}" if len(sites) > 1 else "{} up"))
        titles[1:] = (form.format(s.name) for s in sites)
        flags = {s.name: ["--columns", f"result={name}"] for s, name in zip(sites, titles[1:])}
        known = [dict(s.checks) for s in sites]
        rows = [[at, *(int(k[at]) if at in k else "null" for k in known)] for at in range(BEGIN, BEGIN + LENGTH, sites[0].pace)]
    elif layout == "incidents":
        titles = ["start", key, "duration (s)"]
        rows = [[start, s.name, end - start] for s in sites for start, end in [*s.outages, (BEGIN, BEGIN)]]
    elif layout == "log":
        titles = ["start", key, "event", "duration (s)"]
        rows = [[at, s.name, good if up else bad, end - at] for s in sites
                for (at, up), (end, _) in zip(changes_of(s), [*changes_of(s)[1:], (BEGIN + LENGTH, True)])]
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
        else:  # These columns must not look like sites.
            titles += ["ping", "message"]
            rows = [[*row, rng.randrange(11, 15), "fine" if row[2] == good else "timeout"] for row in rows]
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


def answer(tool: str, text: str, flags: list[str], encoding: str = "utf-8") -> tuple[float | None, str]:
    """The downtime, or nothing if the tool asks; and what it printed."""
    run = subprocess.run([tool, "--objective", "99.9", "--month", "2025-11", "--json", *flags, "-"], input=text.encode(encoding),
                         capture_output=True, check=False)
    said = f"with {flags}: {run.stdout.decode()}{run.stderr.decode()}"
    assert run.returncode == 0 or (run.returncode == 1 and not run.stdout and b" --" in run.stderr), f"it neither answers nor asks {said}"
    return json.loads(run.stdout)["down_seconds"] if run.returncode == 0 else None, said


def check_unnamed(tool: str, text: str, sites: list[Site]) -> None:
    """No flag chooses one site, so the time counts in which any is down."""
    whole = len({at for site in sites for start, end in site.outages for at in range(start, end)})
    for flags in ([], ["--services", "all"]):
        down, said = answer(tool, text, flags)
        assert down is not None or (len(sites) > 1 and (not flags or "--interval" in said)), f"it asks without need {said}"
        assert down is None or abs(down - whole) <= whole / 10, f"{whole} s were down, but {said}"


def check(tool: str, seed: int) -> None:
    rng, layout = random.Random(seed), LAYOUTS[seed % len(LAYOUTS)]
    sites = sites_of(rng, layout)
    text, flags = file_of(rng, layout, sites)
    if layout == "unnamed sites":
        return check_unnamed(tool, text, sites)
    for site in sites:
        if layout == "lone failures":
            flags[site.name] += ["--interval", f"{site.down}s"]
        down, said = answer(tool, text, flags[site.name])
        # No check shows exactly when an outage ends, so each may be off by one.
        error_max = len(site.outages) * 3 * site.pace
        if layout in ("hung probe", "changed pace"):  # The first reading that it prints lets each check hold until the next.
            error_max = site.down // 10 if down is not None else 0
            if down is None:
                down, said = answer(tool, text, [*flags[site.name], "--interval", re.findall(r"--interval (\d+s)", said)[0]])
        assert down is not None and abs(down - site.down) <= error_max, f"{site.down} s were down, but {said}"
    given = ["--interval", "365d"] if layout == "changes" and rng.random() < 0.5 else []
    down, said = answer(tool, text, ["--only", "result=fail"] if layout == "other word" else given)
    if layout in ("incidents", "log"):  # In a list, each outage counts.
        assert down == len({at for site in sites for start, end in site.outages for at in range(start, end)}), said
    elif down is None:
        assert len(sites) > 1 or layout in ("response times", "changes", *LAYOUTS[-5:]), f"it asks without need {said}"
    else:
        assert all(abs(down - site.down) <= max(down, site.down) / 10 for site in sites), f"{[s.down for s in sites]} s were down, but {said}"


def check_fixed_cases(tool: str) -> None:
    """Most files have an outage of two hours."""
    def checks(titles: str, good: str, bad: str) -> str:
        return titles + "".join(f"\n{BEGIN + 300 * i},{bad if 100 <= i < 124 else good}" for i in range(600))

    def expect(want: float | None, text: str, flags: list[str], encoding: str = "utf-8") -> str:
        down, said = answer(tool, text, flags, encoding)
        assert down == want, f"{want} was expected, but {said}"
        return said

    prose = "The connection to the database was lost and the site was not available for the customers"
    for encoding in ("utf-8", "utf-8-sig", "utf-16", "cp1252"):
        expect(7200, f"start,minutes,site,text\n{BEGIN},120,café,{prose}\n", ["--only", "site=café"], encoding)
    for end in ("", "\n"):  # Any even number of bytes is valid as UTF-16.
        expect(7200, checks("time,status,Büro", "up,Köln", "down,Köln") + end, ["--only", "Büro=Köln"], "cp1252")
        expect(7200, f"début;durée (min);site\n{BEGIN};120;café{end}", ["--only", "site=café"], "cp1252")

    for attempts in ("1", "3"):
        expect(7200, checks("time,up,attempts", "1,1", f"0,{attempts}").replace(f"{BEGIN + 300 * 500},1,1", f"{BEGIN + 300 * 500},1,2"), [])
    assert "'result=shop'  met" in expect(None, checks("Time,shop,blog", "1,1", "1,0"), [])
    assert "'result=blog'  missed" in expect(None, checks("Time,shop,note,blog", "1,a,1", "1,b,0"), [])
    for titles, flags in (("time,code,attempts,certified", "1,true"), ("time,code,certificate", "ok")):
        beside = checks(titles, f"200,{flags}", f"503,{flags}")
        assert "'result=code'" in expect(None, beside, [])
        expect(7200, beside, ["--columns", "result=code", "--except", "code=200"])
    expect(7200, checks("time,code,health", "200,up", "503,down"), [])
    expect(7200, checks("time,up,error", "1,0", "0,1"), [])
    counted = checks("time,total,sent,failed", "1,1,0", "1,1,1")
    assert "'result=failed'" in expect(None, counted, [])
    assert "--only" in expect(None, counted, ["--columns", "result=failed"])
    expect(None, checks("Time,up,blog", "1,1", "1,1") + f"\n{BEGIN + 300 * 600},1,0.25", [])
    expect(7200, checks("time,site,up", "shop,1", "shop,0") + f"\n{BEGIN + 300 * 599},new,1", ["--services", "all"])
    expect(7200, "Datum;Uhrzeit;Status" + "".join(f"\n1.11.2025;{h}:00;{'down' if h in (3, 4) else 'ok'}" for h in range(24)), [])
    changes = f"time,where,status\n{BEGIN},a,up\n{BEGIN},b,up\n{BEGIN + 600},b,down\n{BEGIN + 7800},b,up"
    assert "'where=a'  met" in expect(None, changes, ["--interval", "365d"])
    turns = "time,up" + "".join(f"\n{BEGIN + 20 * i},{int(i % 3 != 1 or not 900 <= i < 1260)}" for i in range(3000))
    for services, want in (("all", 7200), ("one", 2400), ("any", 0)):
        expect(want, turns, ["--services", services])
    for word in ("ok", "pass", "200"):
        expect(0, checks("time,result", word, word), ["--only", "result=fail"])
    expect(0, checks("time,result", "gut", "gut"), ["--only", "result=fail", "--except", "result=gut"])
    rng = random.Random(1)  # Failures by chance are those of one service.
    for share in (0.01, 0.05, 0.2):
        results = [rng.random() < share for _ in range(20000)]
        expect(60 * sum(results), "time,up" + "".join(f"\n{BEGIN + 60 * i},{int(not r)}" for i, r in enumerate(results)), [])

    def minutes(times: list[int], failed: list[int]) -> str:
        return "time,status" + "".join(f"\n{BEGIN + 60 * m},{'down' if m in failed else 'up'}" for m in times)

    silent = [*range(3001), *range(3120, 6000)]
    said = expect(None, minutes(silent, [3000]), [])
    assert "--interval 7200s  missed, with 2.00 h" in said and "--interval 60s  met, with 1" in said, said
    expect(60, minutes(silent, [3000]), ["--interval", "60s"])
    expect(60, minutes(silent, [2999]), [])  # The gap is between two good checks.
    expect(240, minutes(silent, [2999, 3000, 3120, 3121]), [])  # It is far longer than the others between failures.
    expect(7140, minutes([m for m in range(6000) if m != 220], list(range(101, 220))), [])  # Both readings agree.
    faster = [*range(0, 3000, 30), *range(3000, 6000)]
    for failed in ([300, 330, 360, 390], [2940, 2970, 3000], [0, 30, 60, 90]):
        changed = minutes(faster, [*failed, *range(4000, 4005)])
        assert "--interval 1800s  missed" in expect(None, changed, [])
        expect(300 + sum(1800 if m < 3000 else 60 for m in failed), changed, ["--interval", "1800s"])
    expect(900, minutes(faster, list(range(4000, 4015))), [])  # Both readings miss.
    assert "--interval 1800s  met" in expect(None, minutes(faster, list(range(4000, 4005))), [])

    for title, good, word in (("result", "ok", "down"), ("result", "ok", "Timeout"), ("success", "true", "false")):
        left = checks(f"time,{title}", good, word) + f"\n{BEGIN + 300 * 600},fail"
        only = ["--only", f"{title}=fail"]
        assert f"--only '{title}={word}'  missed" in expect(None, left, only)
        expect(7500, left, [*only, "--only", f"{title}={word}"])
        expect(300, left, [*only, "--except", f"{title}={word}"])
    expect(300, checks("time,result", "ok", "slow") + f"\n{BEGIN + 300 * 600},fail", ["--only", "result=fail"])

    assert "'result=blog'  missed" in expect(None, checks("time,up,blog", "1,1", "1,0.25"), [])
    expect(7200, checks("time,up,response", "1,0.25", "0,1"), [])
    assert "'result=code'" in expect(None, checks("time,status,code", "ok,200", "ok,503"), [])
    expect(0, checks("time,status,code", "ok,200", "ok,503"), ["--columns", "result=status"])
    expect(0, checks("time,status,code", "ok,200", "ok,301"), [])
    expect(7200, checks("time,status,code", "ok,200", "down,503"), [])

    for no_code in ("None", "N/A", "-"):
        expect(7200, checks("time,status", "200", no_code), ["--except", "status=2*"])
    expect(0, checks("time,value", "1", "null"), ["--except", "value=1"])

    timed = checks("timestamp,http_code,duration_seconds", "200,0.3", "503,0.3")
    assert "steady pace" in expect(None, timed, ["--except", "http_code=200"])
    expect(7200, timed, ["--except", "http_code=200", "--columns", "result=http_code"])


def main() -> int:
    check_fixed_cases(sys.argv[1])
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
