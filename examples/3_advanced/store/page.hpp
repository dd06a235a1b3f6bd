// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef STORE_PAGE_HPP
#define STORE_PAGE_HPP

/// Shows the shards as the first node that answers sees them. Each node serves it, and `/status`.
inline constexpr char const* store_page = R"(<!doctype html>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>store</title>
<style>
  body { font: 16px/1.5 system-ui, sans-serif; margin: 2rem auto; max-width: 60rem; padding: 0 1rem;
         color: CanvasText; background: Canvas; color-scheme: light dark }
  table { border-collapse: collapse; width: 100% }
  th, td { padding: .3rem .8rem; text-align: right; border-bottom: 1px solid color-mix(in srgb, CanvasText 15%, Canvas) }
  th:first-child, td:first-child { text-align: left }
  .leads { font-weight: 700; color: #1a7f37 }
  .lags { color: #9a6700 }
</style>
<h1>Store</h1>
<p id="summary" role="status">asking</p>
<table>
  <thead><tr id="head"></tr></thead>
  <tbody id="shards"></tbody>
</table>
<script>
const cell = (tag, text, kind) => {
  const c = document.createElement(tag);
  c.textContent = text;
  if (kind) c.className = kind;
  return c;
};
const member = (shard, n) =>
  !shard.voters.includes(n) ? cell('td', '')
  : n === shard.leader ? cell('td', 'leads', 'leads')
  : shard.lagging.includes(n) ? cell('td', 'lags', 'lags') : cell('td', 'follows');
async function show() {
  try {
    const s = await (await fetch('/status')).json();
    const led = s.shards.filter(x => x.leader).length;
    summary.textContent = `${led} of ${s.shards.length} shards have a leader, as node ${s.self} sees it` +
      (s.moving ? `; ${s.moving} are moving` : '');
    head.replaceChildren(cell('th', 'shard'), ...s.nodes.map(n => cell('th', 'node ' + n)),
                         cell('th', 'keys'));
    shards.replaceChildren(...s.shards.map((x, i) => {
      const row = document.createElement('tr');
      row.append(cell('td', i), ...s.nodes.map(n => member(x, n)),
                 cell('td', x.keys ?? ''));
      return row;
    }));
  } catch {
    summary.textContent = 'this node does not answer; the others have a page too';
  }
  setTimeout(show, 500);
}
show();
</script>
)";

#endif
