// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0
// The load of restate.sh. Arguments: BASE_PORT PROCESSES PROTOCOL IN_FLIGHT WARM_UP_SECONDS SECONDS.

import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

const [base, processes, , inFlight, warmUp, seconds] = process.argv.slice(2).map(Number);
const protocol = process.argv[4];
const ingress = (node) => base + 10 + node;
const admin = base + 21;
const service = base + 30;

const opening = 1000; // The balance of an account that has no state yet.
const balances = new Int32Array(100_000).fill(opening);
const anyAccount = () => Math.floor(Math.random() * balances.length);
let paid = 0;

async function post(port, path, body) {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, {
    method: "POST",
    headers: { "content-type": "application/json", accept: "application/json" },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(60_000),
  });
  assert(response.ok, `${path}: ${await response.clone().text()}`);
  return response.json();
}

const select = async (query) => (await post(admin, "/query", { query })).rows;

/** Repeats `attempt` until it no longer throws, for at most a minute. */
async function eventually(attempt, pauseMs = 200) {
  for (const limit = performance.now() + 60_000; ; await sleep(pauseMs)) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > limit) throw error;
    }
  }
}

/** Pays until `end`, one call at a time. Node's HTTP clients would take processor time from Restate. */
async function caller(node, end) {
  const socket = net.connect({ host: "127.0.0.1", port: ingress(node), noDelay: true });
  socket.setEncoding("latin1").setTimeout(60_000, () => socket.destroy(new Error("a call has no answer")));
  let from, to, answer;
  const pay = () => {
    from = anyAccount();
    do to = anyAccount();
    while (to === from);
    const body = `{"to":"${to}","cents":1}`;
    answer = "";
    socket.write(
      `POST /account/${from}/pay HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-type: application/json\r\n` +
        `content-length: ${body.length}\r\n\r\n${body}`,
    );
  };
  socket.on("data", (text) => {
    answer += text;
    if (!/\r\n\r\n.{4}/s.test(answer)) return;
    assert(answer.startsWith("HTTP/1.1 200") && answer.endsWith("true"), answer);
    --balances[from];
    ++balances[to];
    ++paid;
    if (performance.now() < end) pay();
    else socket.destroy();
  });
  socket.on("end", () => socket.destroy(new Error("Restate has closed a connection")));
  pay();
  await once(socket, "close");
}

async function credits() {
  let sum = 0;
  for (let i = 1; i <= processes; ++i) sum += await (await fetch(`http://127.0.0.1:${service + i}`)).json();
  return sum;
}

/** The transfers a second. The time ends when the handler of the last credit has run. */
async function rate(duration) {
  const begin = performance.now();
  const before = paid;
  await Promise.all(Array.from({ length: inFlight }, (_, i) => caller(1 + (i % 3), begin + 1000 * duration)));
  await eventually(async () => assert((await credits()) >= paid, "credits are missing"), 10);
  return (1000 * (paid - before)) / (performance.now() - begin);
}

/** Compares each balance that Restate has stored with ours, and their sum. */
async function check() {
  await eventually(async () => assert.deepEqual(await select("select id from sys_invocation_status where status <> 'completed' limit 1"), []));
  const stored = new Int32Array(balances.length).fill(opening);
  for (const row of await select("select service_key, value_utf8 from state"))
    stored[Number(row.service_key)] = Number(row.value_utf8);
  assert.equal(stored.reduce((sum, cents) => sum + cents), opening * balances.length, "the sum has changed");
  assert(stored.every((cents, i) => cents === balances[i]), "a balance is wrong");
}

await eventually(() => post(admin, "/deployments", { uri: `http://127.0.0.1:${service}`, use_http_11: protocol === "http1" }));
// This waits for each node, and almost surely for each partition. No account can pay so much.
for (let i = 0; i < 150; ++i)
  await eventually(() => post(ingress(1 + (i % 3)), `/account/${i}/pay`, { to: "0", cents: 1e9 }));
await rate(warmUp);
const result = await rate(seconds);
await check();
console.log(`transfers_per_second ${Math.round(result)}`);
