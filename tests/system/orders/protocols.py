#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""protocols.py PROGRAM: checks one member of the order service against HTTP (RFC 9110 and 9112) and against systemd's documents."""

import configparser
import contextlib
import email.utils
import http.client
import pathlib
import re
import select
import signal
import socket
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from books import EXAMPLE, HOST, Shop, ask, cleaned_up
from operating import wait_until


def raw(request: str, body: bytes = b"") -> str:
    with socket.create_connection((HOST, 8081), timeout=60) as connection:
        connection.sendall(f"{request}\n\n".replace("\n", "\r\n").encode() + body)
        return connection.makefile(newline="").read()


def check_statuses() -> None:
    post = "POST /stock/lamp/1 HTTP/1.1\nHost: shop"
    for status, request in [
        (200, "GET /readyz?verbose HTTP/1.1\nHost: shop"),
        (200, "GET http://shop/livez HTTP/1.1\nHost: shop"),
        (404, "GET http://shop HTTP/1.1\nHost: shop"),
        (200, "GET /livez HTTP/1.0"),
        (400, "GET /livez HTTP/1.1"),
        (400, "GET /livez HTTP/1.1\nHost: a\nHost: b"),
        (400, "GET /a b HTTP/1.1\nHost: shop"),
        (400, "GET xlivez HTTP/1.1\nHost: shop"),
        (400, "GET /orders/a%2 HTTP/1.1\nHost: shop"),
        (404, "GET /stock/lamp/1/ HTTP/1.1\nHost: shop"),
        (404, "GET /livez/ HTTP/1.1\nHost: shop"),
        (404, "POST /nothing HTTP/1.1\nHost: shop"),
        (501, "get /livez HTTP/1.1\nHost: shop"),
        (414, f"GET /{'a' * 20_000} HTTP/1.1\nHost: shop"),
        (431, f"GET /livez HTTP/1.1\nHost: shop\nCookie: {'a' * 20_000}"),
        (400, post),
        (400, "POST /orders/lamp/-1 HTTP/1.1\nHost: shop\nIdempotency-Key: a"),
        (400, f"{post}\nIdempotency-Key: .."),
        (400, f"{post}\nIdempotency-Key: a\nIdempotency-Key: b"),
        (400, f'{post}\nIdempotency-Key: "a"b"'),
        (400, f'{post}\nIdempotency-Key: "a\\"'),
        (400, 'POST /orders/lamp/1 HTTP/1.1\nHost: shop\nIdempotency-Key: " a"'),  # The bank would take it for the key a.
        (400, 'POST /orders/lamp/1 HTTP/1.1\nHost: shop\nIdempotency-Key: "\ta"'),
        (400, 'POST /orders/lamp/1 HTTP/1.1\nHost: shop\nIdempotency-Key: "\\"a"'),
        (200, f"{post}\nIdempotency-Key: a\nTransfer-Encoding: chunked\n\n1\nx\n0"),
        (422, "POST /stock/lamp/2 HTTP/1.1\nHost: shop\nIdempotency-Key: a"),
        (400, f"{post}\nTransfer-Encoding: chunked\n\n0\nIdempotency-Key: a"),
        (400, f"{post}\nIdempotency-Key: a\nTransfer-Encoding: gzip"),
        (400, f"{post}\nIdempotency-Key: a\nTransfer-Encoding: chunked\nContent-Length: 5\n\n0"),
        (400, "GET /livez HTTP/1.0\nTransfer-Encoding: chunked\n\n0"),
        (400, "PUT /members/none/127.0.0.1:1 HTTP/1.1\nHost: shop"),  # No repetition can succeed, so it must not be 503.
    ]:
        answer = raw(request)
        assert answer.startswith(f"HTTP/1.1 {status} "), f"{request[:200]!r} gets {answer!r}, not {status}"
    # The client sends the whole body before it reads, and must still get the response.
    assert raw(f"{post}\nContent-Length: 2000000", bytes(2_000_000)).startswith("HTTP/1.1 413 ")


def check_fields() -> None:
    head, _, body = raw("HEAD /status HTTP/1.1\nHost: shop").partition("\r\n\r\n")
    fields = dict(line.split(": ", 1) for line in head.split("\r\n")[1:])
    assert head.startswith("HTTP/1.1 200 ") and body == "" and int(fields["Content-Length"]) > 0, head
    date = email.utils.parsedate_to_datetime(fields["Date"])
    assert email.utils.format_datetime(date, usegmt=True) == fields["Date"] and abs(date.timestamp() - time.time()) < 100, head
    assert fields["Connection"] == "close" and fields["Cache-Control"] == "no-store", head
    assert raw("GET /livez HTTP/1.1\nHost: shop\nExpect: 100-continue").startswith("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200")

    for path, allowed in ("/orders/a", "DELETE, GET, HEAD"), ("/stock/lamp/1", "POST"), ("/livez", "GET, HEAD"):
        connection = http.client.HTTPConnection(HOST, 8081)
        connection.request("PUT", path)
        with connection.getresponse() as answer:
            assert (answer.status, answer.getheader("Allow")) == (405, allowed), (path, answer.status, answer.getheaders())


def check_order(shop: Shop) -> None:
    """A client can name every order that was accepted, and the bank gets a valid request."""
    with socket.create_server((HOST, 9000)) as bank:
        bank.settimeout(120)
        assert shop.call("POST", "/stock/gr%FCn/1", "b")[0] == 200
        assert shop.call("POST", "/orders/gr%fcn/1", '"a/b+\\""')[0] == 202
        with bank.accept()[0] as connection, connection.makefile("rb") as request:
            assert request.readline() == b"POST /charge/100 HTTP/1.1\r\n"
            fields = http.client.parse_headers(request)
    assert (fields["Host"], fields["Connection"], fields["Content-Length"]) == (f"{HOST}:9000", "close", "0"), fields
    for path, status in ("gr%fcn/1", 202), ("gr%fcn/2", 422), ("lamp/1", 422):
        assert shop.call("POST", f"/orders/{path}", '"a/b+\\""')[0] == status, path
    assert shop.call("GET", "/orders/a%2Fb%2b%22")[0] == 200
    assert ask(1, "DELETE", "/orders/a%2Fb%2b%22/more")[0] != 202 and ask(1, "DELETE", "/orders/a%2Fb%2b%22/")[0] != 202


def check_refused_refund(shop: Shop) -> None:
    """An order stays open while the bank refuses its refund."""
    assert shop.call("POST", "/stock/vase/1", "vases")[0] == 200
    with socket.create_server((HOST, 9000)) as bank:
        bank.settimeout(60)
        assert shop.call("POST", "/orders/vase/1", "refused")[0] == 202
        refunds = 0
        while refunds < 2:
            with bank.accept()[0] as connection, connection.makefile("rb") as request, contextlib.suppress(ConnectionError):
                is_refund = request.readline().startswith(b"POST /refund ")
                is_ours = http.client.parse_headers(request).get("Idempotency-Key", "").startswith("refused")
                refunds += is_refund and is_ours
                connection.sendall(b"HTTP/1.1 402 No\r\nContent-Length: 0\r\n\r\n")
    assert shop.call("GET", "/orders/refused") == (200, "reserved")


def check_stuck_workflows(shop: Shop) -> None:
    """The procedure of docs/operations.md. The bank is down, so every refund fails."""
    wait_until("it is listed", lambda: any(line.startswith("stuck: refused ") and "'refund' failed" in line
                                           for line in shop.call("GET", "/status")[1].splitlines()))
    assert shop.call("POST", "/workflows/refused/give-up/charge")[0] == 404
    assert shop.call("POST", "/workflows/refused/give-up/refund")[0] == 200
    wait_until("the next undo runs", lambda: shop.call("GET", "/orders/refused") == (200, "cancelled"))

    with socket.create_server((HOST, 9000)):  # The charge hangs.
        assert shop.call("POST", "/orders/vase/1", "hangs")[0] == 202
        wait_until("it is reserved", lambda: shop.call("GET", "/orders/hangs") == (200, "reserved"))
        assert shop.call("POST", "/workflows/hangs/terminate")[0] == 200
        assert "hangs (" not in shop.call("GET", "/status")[1] and shop.call("GET", "/orders/hangs") == (200, "reserved")

        # On a busy machine, an order may fail before its cancellation arrives.
        assert shop.call("POST", "/stock/jug/20", "jugs")[0] == 200
        assert any(shop.call("POST", "/orders/jug/1", f"jug-{i}")[0] == shop.call("POST", f"/workflows/jug-{i}/cancel")[0] == 202
                   for i in range(20))
    for action in "cancel", "terminate", "give-up/refund", "other":
        assert shop.call("POST", f"/workflows/hangs/{action}")[0] == 404, action
    assert shop.call("GET", "/workflows/hangs/terminate")[0] == 405


def check_many_orders(shop: Shop) -> None:
    """The bank is down, so orders pile up."""
    assert shop.call("POST", "/stock/cup/150", "cups")[0] == 200
    for i in range(150):
        assert shop.call("POST", "/orders/cup/1", f"cup-{i}")[0] == 202
    assert shop.call("GET", "/status")[1].count("(fulfil, version") == 100


def check_systemd(shop: Shop) -> None:
    unit = configparser.ConfigParser()
    unit.read(EXAMPLE / "orders.service")
    assert unit["Unit"]["Wants"] == unit["Unit"]["After"] == "network-online.target"
    seconds = {name: int(unit["Service"][name].removesuffix("s")) for name in ("RestartSec", "TimeoutStopSec")}
    assert seconds["RestartSec"] * 5 > 10, "systemd gives up after five starts in 10 s"
    assert seconds["TimeoutStopSec"] > 20, "the stop may take 20 s"

    # The socket appears only now, so the first READY=1 was lost.
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(f"{shop.work}/systemd")
        systemd.settimeout(60)

        def told() -> list[str]:
            return systemd.recv(100).decode().split("\n")

        assert "READY=1" in told()
        pauses = []
        for _ in range(8):
            start = time.monotonic()
            assert "WATCHDOG=1" in told()
            pauses.append(time.monotonic() - start)
        assert min(pauses) < 0.2, "WATCHDOG_USEC is ignored"

        # Heartbeats refuse the port 0, which the group accepts.
        with socket.create_connection((HOST, 8081)) as connection:
            connection.sendall(f"PUT /members/2/{HOST}:0 HTTP/1.0\r\n\r\n".encode())
            wait_until("the address is reported", lambda: told() and "host:port" in (shop.work / "1.log").read_text())
        for _ in range(20):  # More than can have queued up.
            assert "WATCHDOG=1" in told()

        shop.processes[1].terminate()
        while told() != ["STOPPING=1"]:
            pass
        assert told() == ["WATCHDOG=1"]
        assert shop.processes[1].wait(120) == 0


def check_outdated_members(shop: Shop, program: str) -> None:
    """Heartbeats follow the group, even if the command line still has a former member."""
    shop.members = [1, 5]
    shop.start(1, program)
    shop.members = [1]
    wait_until("node 5 is not watched", lambda: (s := ask(1, "GET", "/status"))[0] == 200 and "node 5:" not in s[1])
    shop.end(1, signal.SIGKILL)


def check_silent_bank(shop: Shop, program: str) -> None:
    """Calls to a bank that hangs must not take the descriptors that the log needs."""
    shop.members = [4]
    shop.start(4, program)
    assert shop.call("POST", "/stock/pen/300", "pens")[0] == 200
    with socket.create_server((HOST, 9000), backlog=1024) as bank, ThreadPoolExecutor(50) as customers, contextlib.ExitStack() as calls:
        orders = customers.map(lambda i: shop.call("POST", "/orders/pen/1", f"pen-{i}")[0], range(300))
        ended, accepted = select.poll(), 0

        def has_given_up() -> bool:
            nonlocal accepted
            while select.select([bank], [], [], 0)[0]:
                ended.register(calls.enter_context(bank.accept()[0]), select.POLLRDHUP)
                accepted += 1
                assert accepted - len(ended.poll(0)) <= 100, "more than 100 connections to the bank are open"
            return accepted != 0 and 'perdure_retry_breaker_open{name="bank"} 1' in ask(4, "GET", "/metrics")[1]

        wait_until("the breaker opens", has_given_up)
        assert set(orders) == {202}
    shop.end(4, signal.SIGKILL)


def check_wrong_settings(shop: Shop, program: str) -> None:
    for name, value, message in [("ORDERS_JOINS", "12x", "ORDERS_JOINS is '12x'"), ("ORDERS_JOINS", "9" * 20, "from 1 to"),
                                 ("ORDERS_HISTORY", "0", "ORDERS_HISTORY is '0'"), ("ORDERS_TLS", f"{shop.work}/none", "/none/"),
                                 ("ORDERS_SECRET", f"{shop.work}/none", "the secret's file cannot be read"),
                                 ("ORDERS_BACKUP", "s3:/b/p", "s3://BUCKET/PREFIX"), ("ORDERS_BACKUP", "s3://", "BUCKET")]:
        s3 = {"ORDERS_BACKUP": "s3://b/p", "AWS_ENDPOINT_URL": f"http://{HOST}:9000", "AWS_ACCESS_KEY_ID": "a",
              "AWS_SECRET_ACCESS_KEY": "b"}
        shop.start(1, program, **s3 | {name: value})
        assert shop.processes[1].wait(120) == 1 and message in (shop.work / "1.log").read_text().splitlines()[-1], (name, value)


def check_probes_without_majority(shop: Shop, program: str) -> None:
    shop.members = [2, 3]
    for node in shop.members:
        shop.start(node, program)
    shop.leader()
    shop.end(3, signal.SIGKILL)
    with contextlib.ExitStack() as clients:
        for _ in range(520):  # More than the service accepts.
            clients.enter_context(socket.create_connection((HOST, 8082))).sendall(b"GET /stock/lamp HTTP/1.0\r\n\r\n")
        assert ask(2, "GET", "/livez", timeout=5)[0] == 200, "Kubernetes would kill a healthy member"


def check_lone_founder(shop: Shop, program: str) -> str:
    """It takes no second member without ORDERS_JOINS. Returns the value that the refusal names."""
    shop.start(1, program)
    status, text = shop.call("PUT", f"/members/2/{HOST}:7002")
    joins = re.search(r"\.joins = (\d+)", text)
    assert status == 400 and joins, text
    shop.end(1, signal.SIGTERM)
    return joins[1]


def main(program: str) -> None:
    with tempfile.TemporaryDirectory() as work, cleaned_up(shop := Shop(pathlib.Path(work))):
        shop.members = [1]
        (shop.work / "private").mkdir()
        (shop.work / "1").symlink_to("private")  # As DynamicUser= makes the StateDirectory.
        joins = check_lone_founder(shop, program)
        shop.start(1, program, ORDERS_JOINS=joins, NOTIFY_SOCKET=f"{work}/systemd", WATCHDOG_USEC="200000")
        wait_until("it is ready", lambda: ask(1, "GET", "/readyz")[0] == 200)
        check_statuses()
        check_fields()
        check_order(shop)
        check_refused_refund(shop)
        check_stuck_workflows(shop)
        check_many_orders(shop)
        check_systemd(shop)
        check_outdated_members(shop, program)
        check_silent_bank(shop, program)
        check_wrong_settings(shop, program)
        check_probes_without_majority(shop, program)


if __name__ == "__main__":
    main(*sys.argv[1:])
