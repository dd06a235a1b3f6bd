#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""ctl.py PERDURE-CTL MEMBER: operates groups of real processes as an operator does, while their members count.

On a busy machine, a member may miss heartbeats at any time. So the test waits for good news, and expects only bad news at once.
"""
import contextlib
import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time

TOOL, MEMBER = (os.path.abspath(path) for path in sys.argv[1:3])
PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs" / "ctl.md"
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("PERDURE_CTL_", "PERDURE_SECRET_"))}


def ctl(line, **variables):
    done = subprocess.run([TOOL, *line.split()], capture_output=True, text=True, check=False, env=ENVIRONMENT | variables)
    print(f"$ perdure-ctl {line}\n{done.stdout}{done.stderr}exit code {done.returncode}", flush=True)
    assert done.returncode in (0, 1, 2, 3, 4, 64) and "Sanitizer" not in done.stderr
    return done


def matches(done, code, text):
    return done.returncode == code and text in done.stdout + done.stderr


def expect(line, code, text="", **variables):
    assert matches(ctl(line, **variables), code, text), f"expected exit code {code} and '{text}'"


def until(holds):
    deadline = time.monotonic() + 120
    while not (result := holds()):
        assert time.monotonic() < deadline, "it never happened"
        time.sleep(0.1)
    return result


def eventually(line, code, text="", **variables):
    return until(lambda: matches(done := ctl(line, **variables), code, text) and done)


class Group(contextlib.ExitStack):
    """Members in a fresh directory. Their ports stay reserved, so that no other test gets one while a member is down."""

    def __init__(self):
        super().__init__()
        self.callback(os.chdir, "/")
        os.chdir(self.enter_context(tempfile.TemporaryDirectory(prefix="perdure-ctl-")))
        self.running, self.address = {}, {}
        for member in range(1, 5):
            holder = self.enter_context(socket.socket())
            holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            holder.bind(("127.0.0.1", 0))
            self.address[member] = f"127.0.0.1:{holder.getsockname()[1]}"
        self.callback(lambda: [self.kill(member) for member in list(self.running)])

    def start(self, member, listed, options="admin"):
        with open(f"counts-{member}", "a") as counts:
            self.running[member] = subprocess.Popen(
                [MEMBER, str(member), *options.split(), *(f"{i}={self.address[i]}" for i in listed)], stdout=counts)

    def kill(self, member):
        process = self.running.pop(member)
        has_ended = process.poll() is not None
        process.kill()
        process.wait()
        assert not has_ended, f"member {member} has ended by itself"

    def at(self, *members):
        return "--at " + ",".join(self.address[member] for member in members)


def members(at):
    return {member["id"]: member for member in json.loads(eventually(f"{at} status --json", 0).stdout)["members"]}


def wrong_usage():
    expect("--help", 0, "Exit codes")
    if os.path.exists("/dev/full"):
        with open("/dev/full", "wb") as full:
            assert subprocess.run([TOOL, "--help"], stdout=full, check=False).returncode == 3
    expect("", 64, "name a command")
    expect("status", 64, "--at")
    expect("stats", 64, "no command 'stats'")
    expect("status --at nowhere", 64, "host:port")
    expect("status --wait", 64, "status has no option --wait")
    expect("member add 4", 64, "takes ID ADDRESS")
    expect("--at 1=127.0.0.1:1 status", 64, "must be host:port")
    expect("member remove 0", 64, "from 1 to")
    expect("member update 2", 64, "needs an ADDRESS")
    expect("restore somewhere", 64, "takes BACKUP DIRECTORY")
    expect("restore a b --time noon", 64, "must be a time")
    expect("restore a b --log-keys 1=absent", 64, "must be a readable file")
    expect("--at 127.0.0.1:1 status --certificate c --key k --authorities a", 64, "not both", PERDURE_SECRET_FILE="s")
    expect("--at 127.0.0.1:1 status --secret absent", 3, "the secret's file cannot be read")
    expect("status --time 5", 64, "only restore")
    expect("restore a b --position 0", 64, "from 1 to")
    for place in ("s3:/backups/monday", "s3:backups", "S3://backups/monday", "gs://backups/monday"):
        expect(f"--at 127.0.0.1:1 backup {place}", 64, "looks like a URL")
    expect("verify s3://ann:open/sesame@bucket/prefix", 64, "'s3://***@bucket/prefix' has a password")
    assert json.loads(ctl("can-stop x --json").stdout)["exit_code"] == 64


def operate(group):
    at = group.at(1, 2, 3)
    expect(f"{at} health", 3, "check the address, and that the member runs")
    group.start(1, [1, 2, 3])
    eventually(f"{at} health", 2, "no leader")
    expect(f"{at} can-stop 2", 1, "no leader")
    group.start(2, [1, 2, 3])
    group.start(3, [1, 2, 3])
    eventually("health", 0, "healthy", PERDURE_CTL_AT=group.address[2])
    eventually(f"{at} status", 0, f"{group.address[3]}  ")
    expect(f"{at} --group others status", 3, "belongs to the group 'counters'")

    eventually(f"{at} snapshot", 0, "member 3 has taken a snapshot")
    until(lambda: all(member.get("snapshot") for member in members(group.at(3)).values()))
    eventually(f"{at} backup copy", 3, "set replicated_options::remote_backup")
    assert not pathlib.Path("copy").exists(), "the place is locked before the member has a snapshot"
    expect("restore copy restored", 1, "no backup of a group")
    eventually(f"{at} hand-over 2", 0, "member 2 leads")
    eventually(f"{at} hand-over", 0, " leads")

    print("A machine is lost, and the others are needed.")
    with subprocess.Popen([TOOL, *at.split(), "status", "--watch", "--json"], stdout=subprocess.PIPE, text=True, env=ENVIRONMENT) as watch:
        try:
            assert "members" in json.loads(watch.stdout.readline())
            group.kill(3)
            assert any("member 3 at" in str(json.loads(line).get("problems")) for line in watch.stdout)
        finally:
            watch.kill()
    expect(f"{at} can-stop 2", 1)
    expect(f"{at} member remove 2", 1, "too few voters")
    expect(f"{at} member update 2 --observer", 1, "too few voters")
    eventually(f"{at} hand-over 3", 1, "member 3 does not answer")
    expect(f"{at} can-stop 9 --wait", 1, "no member 9")
    eventually(f"{at} can-stop 2 --wait --timeout 1", 1, "member 3 does not answer")
    eventually(f"{at} health", 1, "problem: member 3 at")
    eventually(f"{at} snapshot", 3, "member 2 has taken a snapshot\nmember 3: ")
    expect(f"{at} can-stop 3 --wait", 0, "yes")

    print("Another one replaces it.")
    expect(f"{at} member add 2 {group.address[4]}", 1, "use member update")
    eventually(f"{at} member add 4 {group.address[4]} --timeout 1", 4, "member 4 does not answer")
    assert members(at)[4]["role"] == "joining"
    eventually(f"{at} member remove 4", 0)
    time.sleep(1)  # The member still holds the request that has timed out, and must not repeat it.
    assert 4 not in members(at)
    group.start(4, [1, 2, 4])
    expect(f"{at} member add 4 {group.address[4]}", 0, "is a voter")
    eventually(f"{at} member remove 3", 0)
    expect(f"{at} can-stop 2 --wait", 0, "yes")
    eventually(f"{at} member update 4 --observer", 0, "is an observer")
    eventually(f"{at} member update 4 {group.address[2]}", 1, "member 2 answers at")
    by_name = group.address[2].replace("127.0.0.1", "localhost")
    eventually(f"--at {by_name} member update 4 {group.address[2]}", 1, "member 2 answers at")
    eventually(f"{at} member update 4 {by_name}", 1, "member 2 answers at")
    assert members(at)[4]["address"] == group.address[4]
    assert members(at)[4]["role"] == "observer"
    eventually(f"{at} hand-over 4", 1, "has no vote")
    expect(f"{at} member update 4 --voter", 0, "is a voter")

    print("A member moves, and its program no longer allows the tool.")
    group.kill(4)
    group.address[4] = group.address[3]
    group.start(4, [1, 2, 4], options="")
    eventually(f"{group.at(4)} member remove 1", 3, "set replicated_options::remote_admin")
    at = group.at(1, 2)
    expect(f"{at} member update 4 {group.address[4]}", 0)
    eventually(f"{at} health", 0, "note: member 4 cannot be asked from here")
    assert {i: member["address"] for i, member in members(at).items()} == {i: group.address[i] for i in (1, 2, 4)}

    counts = [line for file in pathlib.Path().glob("counts-*") for line in file.read_text().split("\n")[:-1]]
    assert counts and len(counts) == len(set(counts))


def forecast(group):
    print("A forecast leaves the group healthy.")
    group.start(1, [1], options="admin keys")
    eventually(f"{group.at(1)} health", 0, "note: member 1 gets idempotency keys faster")


def skips(group):
    at = group.at(1, 2, 3) + " --group counters"  # As for a shard.
    for member in (1, 2, 3):
        group.start(member, [1, 2, 3], "admin shared")
    until(lambda: len(numbers("counts-*")) >= 6)
    eventually(f"{at} skip 1", 1, "does not wait at position 1")

    print("An acknowledged command throws in the replay of all members, so only an operator may skip it.")
    for member in (1, 2, 3):
        group.kill(member)
    for member in (1, 2, 3):
        group.start(member, [1, 2, 3], "admin shared picky")
    position = re.search(r"perdure-ctl skip (\d+)", eventually(f"{at} status", 0, "may have been acknowledged").stdout)[1]
    eventually(f"{at} skip {position}", 0, f"command {position} is skipped")
    for member in (1, 2, 3):
        group.kill(member)
    for member in (1, 2, 3):
        group.start(member, [1, 2, 3], "admin shared")
    eventually(f"{at} health", 0, "healthy")

    print("A member dies among its commands that throw.")
    group.kill(3)
    group.start(3, [1, 2, 3], "admin shared flood")
    until(pathlib.Path("threw").exists)
    group.kill(3)
    group.start(3, [1, 2, 3], "admin shared")
    counted = len(numbers("counts-3"))
    until(lambda: len(numbers("counts-3")) > counted)
    last = re.search(r"perdure-ctl confirm (\d+)", eventually(f"{at} health", 1, "has skipped commands").stdout)[1]
    kept = json.loads(eventually(f"{at} skipped --json", 0).stdout.splitlines()[-1])
    assert kept["position"] >= int(last) and bytes.fromhex(kept["record"])
    eventually(f"{at} confirm {kept['position']}", 0)
    eventually(f"{at} health", 0, "healthy")
    assert eventually(f"{at} skipped", 0).stdout == ""


def first_secret(group):
    print("A group gets its first secret.")
    command = re.findall(r"^\(umask.*", PAGE.with_name("peer_link.md").read_text(), re.M)[0]
    for name in "counters", "other":
        subprocess.run(["sh", "-c", command.replace("orders", name)], check=True)
    at = group.at(1, 2)
    right = f"{at} --secret counters.secret"

    def restart(options, *which):
        for member in which:
            if member in group.running:
                group.kill(member)
            group.start(member, [1, 2], f"admin {options}")

    def unproved(line):
        return [[peer["id"] for peer in member.get("unproved_peers", [{"id": 0}])] for member in members(line).values()]

    restart("", 1, 2)
    eventually(f"{at} health", 0, "healthy")
    eventually(f"{right} status", 3, "it uses no secret; check that 'counters.secret' is the group's secret")
    restart("accept_new", 1, 2)
    eventually(f"{right} health", 0, "member 1 does not use the new secret yet\nnote: member 1 has no proof of the new secret from member 2")
    until(lambda: unproved(at) == [[1, 2], [2, 1]])
    restart("use_new", 1, 2)
    until(lambda: unproved(at) == [[], []])
    restart("secret", 1)
    eventually(f"{at} health", 1, "member 1 cannot be asked from here")
    restart("secret", 2)
    eventually(f"{at} health", 0, "healthy", PERDURE_SECRET_FILE="counters.secret")
    eventually(f"{at} status", 3, "give the group's secret with --secret FILE or PERDURE_SECRET_FILE")
    eventually(f"{at} --secret other.secret member remove 2", 3, "it uses another secret")
    assert list(members(right)) == [1, 2]


def sign(name, role, days=365):
    """As docs/peer_link.md does. @returns the tool's options for this certificate."""
    pathlib.Path("role.cnf").write_text(f"subjectAltName = URI:perdure:{role}\n" if role else "subjectAltName = DNS:node\n")
    openssl(f"req -new {NEW_KEY} -subj /CN={name} -keyout {name}.key -out {name}.csr")
    openssl(f"x509 -req -in {name}.csr -CA authority.pem -CAkey authority.key -CAcreateserial -days {days} -extfile role.cnf -out {name}.pem")
    return f"--certificate {name}.pem --key {name}.key --authorities authority.pem"


NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"


def openssl(line):
    subprocess.run(["openssl", *line.split()], check=True, capture_output=True)


def secure(group):
    """A group with TLS on shared connections grows from one member, and renews a certificate."""
    openssl(f"req -x509 {NEW_KEY} -subj /CN=authority -keyout authority.key -out authority.pem")
    sign("1", "member:1", days=2)
    own = sign("2", "member:2")
    operator, client = sign("operator", "operator"), sign("client", "client")
    group.start(1, [1], "admin backup encrypted shared tls")
    at = f"{group.at(1)} --group counters"
    eventually(f"{at} {operator} health", 1, "member 1 has a certificate with less than 7 days left")
    eventually(f"{at} status", 3, "give --certificate")
    expect(f"{at} {operator} --key absent.key status", 3, "--key is 'absent.key'")
    eventually(f"{group.at(1)} {operator} status", 64, "name one with --group")
    eventually(f"{group.at(1)} {operator} --group others --timeout 1 status", 3, "check --group")
    eventually(f"{at} {client} member add 2 {group.address[2]}", 3, "perdure:operator")
    assert list(members(f"{at} {operator}")) == [1]
    eventually(f"{at} {client} backup copy", 3, "perdure:operator")
    eventually(f"{at} {operator} backup copy", 0, "encrypted with key 7")

    group.start(2, [1, 2], "admin shared tls")
    eventually(f"{at} {operator} member add 2 {group.address[2]}", 1, "add `.joins = ")
    sign("1", "member:1")
    group.kill(1)
    group.start(1, [1, 2], "admin backup encrypted shared tls")
    eventually(f"{at} {operator} member add 2 {group.address[2]}", 0)
    eventually(f"{at} {own} health", 0, "healthy")
    eventually(f"{at} {operator} can-stop 1", 1, "add a voter first")

    print("An authority is about to expire, which does not matter once its successor is trusted too.")
    trusted = pathlib.Path("authority.pem")
    lasting = trusted.read_text()
    openssl("req -x509 -key authority.key -subj /CN=authority -days 2 -out authority.pem")
    eventually(f"{at} {operator} health", 1, "member 2 has a certificate with less than 7 days left")
    trusted.write_text(trusted.read_text() + lasting)
    eventually(f"{at} {operator} health", 0, "healthy")
    trusted.write_text(lasting)
    pathlib.Path("2.key").write_text("half a renewal")
    eventually(f"{at} {operator} status --json", 0, '"kind":"certificate_unusable"')

    print("A renewal goes wrong, and the open connections hide that.")
    for role, days, remedy in (("member:2", 0, "has not expired"), ("member:1", 365, "perdure:member:2"), ("", 365, "perdure:member:2")):
        sign("2", role, days)
        assert "problem: member 2 " in eventually(f"{at} {operator} health", 1, remedy).stdout
    eventually(f"{at} {operator} --admit-missing-role health", 0, "healthy")


def numbers(pattern):
    return [int(line) for file in pathlib.Path().glob(pattern) for line in file.read_text().split("\n")[:-1]]


def as_printed(command, group):
    """Runs a line of the manual's section. @returns whether it succeeded."""
    section = PAGE.read_text().split("## Get a group back")[1]
    line = re.findall(f"^perdure-ctl {command}.*", section, re.M)[0]
    script = f'perdure-ctl() {{ "{TOOL}" "$@"; }}\n{line}'
    at = ",".join(group.address[member] for member in (1, 2, 3))
    done = subprocess.run(["bash", "-c", script], capture_output=True, text=True, check=False, env=ENVIRONMENT | {"PERDURE_CTL_AT": at})
    print(f"$ {line}\n{done.stdout}{done.stderr}exit code {done.returncode}", flush=True)
    assert "Sanitizer" not in done.stderr
    return done.returncode == 0


def lose_all(group):
    """Kills the members while they count, and deletes their disks. @returns the highest revision that they gave out."""
    for member in list(group.running):
        group.kill(member)
    highest = max(numbers("revisions"))
    for path in [*pathlib.Path().glob("counts-*"), pathlib.Path("revisions")]:
        path.unlink()
    for path in pathlib.Path().glob("data-*"):
        shutil.rmtree(path)
    return highest


def resume(group, options, least, revision):
    """Starts the members, and checks that they continue from at least this count, with higher revisions."""
    for member in (1, 2, 3):
        group.start(member, [1, 2, 3], options)
    until(lambda: as_printed("health", group))
    until(lambda: all(numbers(f"counts-{member}") for member in (1, 2, 3)) and numbers("revisions"))
    counts = numbers("counts-*")
    assert least < min(counts) and len(counts) == len(set(counts)), (least, counts)
    assert min(numbers("revisions")) > revision


def lose_newest_objects():
    """A copy of the continuous backup keeps only its oldest snapshot, which looks sound by itself."""
    short = pathlib.Path(shutil.copytree("continuous", "short"))
    for path in [*short.glob("log-*"), *sorted(short.glob("*.snap"))[1:]]:
        path.unlink()
    expect("verify short --log-keys 7=key", 1, "has lost its newest objects")
    expect("restore short shortened --log-keys 7=key", 0, "has lost its newest objects")


def recover(group):
    """All machines of an encrypted group are lost, twice."""
    at, options = group.at(1, 2, 3), "admin backup encrypted"
    identities = set()

    def note_identity():
        identities.add(json.loads(eventually(f"{at} health --json", 0).stdout)["identity"])

    for member in (1, 2, 3):
        group.start(member, [1, 2, 3], options)
    note_identity()
    until(lambda: [member.get("needed_keys") for member in members(at).values()] == [[7]] * 3)
    until(lambda: numbers("revisions"))
    pathlib.Path("backups/monday").mkdir(parents=True)
    for name in ("unfinished", "series-00000000000000000001-snapshot-00000000000000000001.snap"):
        pathlib.Path("backups/monday", name).write_text("left by a backup that was killed")
    expect("restore backups/monday restored", 1, "has not finished")
    for name in ("backups/monday/notes.txt", "backups/unfinished-orders.csv"):
        own = pathlib.Path(name)
        own.write_text("a file of the user")
        eventually(f"{at} backup {own.parent}", 1, f"it has {own.name}")
        own.unlink()
    least = max(numbers("counts-*"))
    until(lambda: as_printed("backup", group))
    eventually(f"{at} backup backups/monday", 1, "is not empty")
    one_off = ctl("verify backups/monday")
    assert matches(one_off, 0, "is sound") and "history" not in one_off.stdout
    expect("restore backups/monday data-1", 1, "is not empty")
    seen = max(numbers("counts-*"))
    until(lambda: max(numbers("counts-*")) > seen + 10)
    revision = lose_all(group)
    assert as_printed("restore", group)
    resume(group, f"{options} continuous", least, revision)
    note_identity()

    def follow_leaders() -> None:
        for leader in (1, 2):
            eventually(f"{at} hand-over {leader}", 0)
            seen = max(numbers("counts-*"))
            until(lambda seen=seen: max(numbers("safe"), default=0) > seen)

    print("The continuous backup follows the leader.")
    follow_leaders()
    pathlib.Path("key").write_text("ab" + "00" * 31 + "\n")
    expect("verify continuous --log-keys 7=key", 0, "is sound")
    expect("times continuous", 0, "history 1: positions")
    eventually(f"{at} snapshot", 0)
    until(lambda: len(list(pathlib.Path("continuous").glob("*.snap"))) > 1)
    revision = lose_all(group)
    expect("verify continuous --log-keys 7=key", 0, "of history 1. It reaches back to entry")
    lose_newest_objects()
    expect("verify continuous --log-keys 7=key --history 2", 1, "choose from these, and name the history with --history")
    expect("verify continuous --log-keys 7=key --position 1", 1, "no state at that position")
    expect(f"restore continuous beyond --log-keys 7=key --position {2**60}", 1, "no state at that position")
    late = ctl("restore continuous beyond --log-keys 7=key --time 2200-01-01T00:00:00Z")
    assert late.returncode == 0 and "ends before --time" in late.stderr, late
    part = max(pathlib.Path("continuous").glob("log-*"), key=lambda path: path.name[-20:])
    sound = part.read_bytes()
    part.write_bytes(sound[:-1])
    assert ctl("verify continuous --log-keys 7=key").returncode in (1, 3)
    part.write_bytes(sound)
    expect("restore continuous data-1", 1, "--log-keys")
    expect("restore continuous data-1 --log-keys 7=key --time 2001-01-01T00:00:00Z", 1, "no state as of that time")
    assert not pathlib.Path("data-1").exists()
    expect("restore continuous data-1 --log-keys 7=key --continue-backup", 0, "sent at")
    resume(group, f"{options} continuous", max(numbers("safe")), revision)
    follow_leaders()
    expect("times continuous", 0, "history 2: positions")
    note_identity()
    assert len(identities) == 3
    for member in list(group.running):
        group.kill(member)
    assert not [path for path in pathlib.Path().rglob("*") if path.is_file() and b"the secret count" in path.read_bytes()]


if __name__ == "__main__":
    wrong_usage()
    for scenario in (operate, forecast, skips, first_secret, secure, recover):
        with Group() as fresh:
            scenario(fresh)
    print("passed")
