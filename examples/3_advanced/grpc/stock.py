#!/usr/bin/python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""stock.py [KEY ITEM COUNT]: delivers COUNT of ITEM, and prints the stock. A repeated KEY has no second effect.

It needs the module from `protoc --python_out=. stock.proto`, and waits up to a minute for a member to answer.
"""

import itertools
import sys
import time
from typing import Any

import grpc
from stock_pb2 import Delivery, Nothing, Receipt, Stock

MEMBERS = (1, 2, 3)
PATIENCE = 60  # seconds
REPEATED = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.CANCELLED)
OPTIONS = [("grpc.enable_http_proxy", 0), ("grpc.max_reconnect_backoff_ms", 200)]
channels = {member: grpc.insecure_channel(f"127.0.0.1:{26410 + member}", OPTIONS) for member in MEMBERS}


def call(method: str, request: Any, reply: Any, members: tuple[int, ...] = MEMBERS) -> Any:
    """Tries these members in turn. The id of a delivery makes it safe to repeat."""
    deadline = time.monotonic() + PATIENCE
    for member in itertools.cycle(members):
        stub = channels[member].unary_unary(f"/warehouse.Warehouse/{method}")
        try:
            return reply.FromString(stub(request.SerializeToString(), timeout=5))
        except grpc.RpcError as error:
            if error.code() not in REPEATED or time.monotonic() > deadline:
                raise
            time.sleep(0.02)


def main(arguments: list[str]) -> None:
    if arguments:
        try:
            key, item, count = arguments
            delivery = Delivery(id=key, items={item: int(count)})
        except ValueError:
            sys.exit(__doc__)
        call("Deliver", delivery, Receipt)
    print(dict(sorted(call("Count", Nothing(), Stock).items.items())))


if __name__ == "__main__":
    try:
        main(sys.argv[1:])
    except grpc.RpcError as failure:
        sys.exit(f"{failure.code().name}: {failure.details()}")
