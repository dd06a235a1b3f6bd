#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""bank.py HOST:PORT: a payment service that fails and hangs, before or after it books. It declines multiples of 700 cents."""

import http.server
import random
import sys
import threading
import time


class Bank(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        super().__init__((host, int(port)), Teller)
        self.lock = threading.Lock()
        self.charged: dict[str, int] = {}  # Cents by idempotency key, without those that were refunded.
        self.refunded: set[str] = set()

    def book(self, path: str, key: str) -> int:
        with self.lock:
            if path == "/refund":
                self.charged.pop(key, None)
                self.refunded.add(key)  # Its charge may still be on its way.
                return 200
            cents = int(path.removeprefix("/charge/"))
            if key in self.refunded or cents % 700 == 0:
                return 402
            self.charged[key] = cents
            return 200

    def handle_error(self, request: object, client_address: object) -> None:
        """Clients go away."""


class Teller(http.server.BaseHTTPRequestHandler):
    server: Bank

    def do_POST(self) -> None:
        mood = random.random()
        status = 500 if mood < 0.2 else self.server.book(self.path, self.headers["Idempotency-Key"])
        if mood > 0.9:
            time.sleep(2)
        self.send_response(500 if mood < 0.4 else status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        """Silent."""


if __name__ == "__main__":
    Bank(sys.argv[1]).serve_forever()
