// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

//! Times the lookups of two Rust rings for ../compare.py, which describes the loop and the output.

use std::hash::{BuildHasherDefault, Hasher};
use std::hint::black_box;
use std::net::SocketAddr;
use std::time::Instant;
use xxhash_rust::xxh3::{xxh3_128, xxh3_64_with_seed};

const KEYS: usize = 1 << 16;
const LOOKUPS: usize = 1 << 19;

/// perdure's hash, in place of the much slower default.
#[derive(Default)]
struct Xxh3(u64);

impl Hasher for Xxh3 {
    #[inline(always)]
    fn write(&mut self, bytes: &[u8]) {
        self.0 = xxh3_64_with_seed(bytes, self.0);
    }
    fn finish(&self) -> u64 {
        self.0
    }
}

fn measure(name: &str, find: impl Fn(u128) -> usize) {
    let keys: Vec<u128> = (0..KEYS).map(|i| xxh3_128(&i.to_le_bytes())).collect();
    let each = |begin: Instant| begin.elapsed().as_nanos() as f64 / LOOKUPS as f64;
    let (mut dependent, mut overlapping) = (0.0, 0.0);
    // The first round warms the caches.
    for _ in 0..2 {
        let (begin, mut at) = (Instant::now(), 0);
        for _ in 0..LOOKUPS {
            at += 1 + (find(keys[at % KEYS]) & 1);
        }
        black_box(at);
        dependent = each(begin);
        let begin = Instant::now();
        black_box((0..LOOKUPS).map(|i| find(keys[i % KEYS])).sum::<usize>());
        overlapping = each(begin);
    }
    println!("{name} {dependent} {overlapping}");
}

fn main() {
    let count: u16 = std::env::args().nth(1).and_then(|n| n.parse().ok()).expect("usage: ring_rust NODES");

    let mut ring = hashring::HashRing::with_hasher(BuildHasherDefault::<Xxh3>::default());
    ring.batch_add((0..u32::from(count)).flat_map(|node| (0..100u32).map(move |point| (node, point))).collect());
    measure("hashring", |key| ring.get(&key).unwrap().0 as usize);

    // Its hash, CRC-32, and its 160 points a node are fixed. The addresses are only names.
    let buckets: Vec<_> = (0..count).map(|i| pingora_ketama::Bucket::new(SocketAddr::from(([127, 0, 0, 1], i)), 1)).collect();
    let ketama = pingora_ketama::Continuum::new(&buckets);
    measure("pingora-ketama", |key| ketama.node(&key.to_le_bytes()).unwrap().port().into());
}
