// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0
// The accounts of restate.sh, as a virtual object. Arguments: PORT PROCESSES PROTOCOL STATE.

import cluster from "node:cluster";
import http from "node:http";
import http2 from "node:http2";
import * as restate from "@restatedev/restate-sdk";

const [port, processes, protocol, state] = process.argv.slice(2);
let credits = 0;

const account = restate.object({
  name: "account",
  handlers: {
    async pay(context, { to, cents }) {
      const balance = (await context.get("cents")) ?? 1000;
      if (balance < cents) return false;
      context.set("cents", balance - cents);
      context.objectSendClient(account, to).deposit(cents);
      return true;
    },
    async deposit(context, cents) {
      context.set("cents", ((await context.get("cents")) ?? 1000) + cents);
      // A lazy read may suspend the handler, but no replay passes this line twice without a fault.
      ++credits;
    },
  },
  // By default, Restate keeps the journal of each call for a day. perdure keeps none.
  options: { journalRetention: 0, state: { preload: state === "eager" } },
});

if (cluster.isPrimary && processes !== "1") {
  for (let i = 0; i < Number(processes); ++i) cluster.fork();
} else {
  const handler = restate.createEndpointHandler({ services: [account], bidirectional: protocol === "http2" });
  const server = protocol === "http1" ? http.createServer(handler) : http2.createServer(handler);
  server.listen(Number(port), "127.0.0.1");
  // Each process reports its count on a port of its own, so that the load need not poll Restate.
  http
    .createServer((_, response) => response.end(String(credits)))
    .listen({ port: Number(port) + (cluster.worker?.id ?? 1), host: "127.0.0.1", exclusive: true });
}
