// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

//! okaywal and raft-engine behind a C interface, so that benchmark_wal can run them by turns with perdure.

use std::ffi::{CStr, c_char};
use std::sync::atomic::{AtomicU64, Ordering};

use okaywal::{LogVoid, WriteAheadLog};
use protobuf::well_known_types::Any;
use raft_engine::{Config, Engine, LogBatch, MessageExt, ReadableSize};

/// raft-engine asks each entry for its index. The field `type_url` carries it.
struct Entries;
impl MessageExt for Entries {
    type Entry = Any;
    fn index(entry: &Any) -> u64 {
        entry.type_url.parse().unwrap()
    }
}

pub enum Peer {
    Okaywal(WriteAheadLog),
    RaftEngine(Box<Engine>),
}

static NEXT_REGION: AtomicU64 = AtomicU64::new(1);
thread_local! {
    /// Each thread writes its own Raft group, whose indexes must rise.
    static GROUP: std::cell::Cell<(u64, u64)> = std::cell::Cell::new((NEXT_REGION.fetch_add(1, Ordering::Relaxed), 1));
}

/// # Safety
/// Both arguments are C strings.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn peer_open(name: *const c_char, directory: *const c_char) -> Box<Peer> {
    let dir = unsafe { CStr::from_ptr(directory) }.to_str().unwrap().to_owned();
    Box::new(if unsafe { CStr::from_ptr(name) } == c"okaywal" {
        Peer::Okaywal(WriteAheadLog::recover(dir, LogVoid).unwrap())
    } else {
        // The benchmark's records are all alike, so compression would be no equal work.
        let config = Config { dir, batch_compression_threshold: ReadableSize(0), ..Config::default() };
        Peer::RaftEngine(Box::new(Engine::open(config).unwrap()))
    })
}

/// Appends `count` copies of a record in one batch, and syncs them.
///
/// # Safety
/// `record` points to `size` bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn peer_append(peer: &Peer, record: *const u8, size: usize, count: usize) {
    let record = unsafe { std::slice::from_raw_parts(record, size) };
    match peer {
        Peer::Okaywal(log) => {
            let mut entry = log.begin_entry().unwrap();
            for _ in 0..count {
                entry.write_chunk(record).unwrap();
            }
            entry.commit().unwrap();
        }
        Peer::RaftEngine(engine) => {
            let (region, first) = GROUP.get();
            let next = first + count as u64;
            GROUP.set((region, next));
            let entry = |index: u64| Any { type_url: index.to_string(), value: record.to_vec(), ..Any::default() };
            let entries: Vec<Any> = (first..next).map(entry).collect();
            let mut batch = LogBatch::default();
            batch.add_entries::<Entries>(region, &entries).unwrap();
            engine.write(&mut batch, true).unwrap();
        }
    }
}

#[unsafe(no_mangle)]
pub extern "C" fn peer_close(peer: Box<Peer>) {
    if let Peer::Okaywal(log) = *peer {
        log.shutdown().unwrap();
    }
}
