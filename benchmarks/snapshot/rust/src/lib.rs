// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

//! The shapes of ../shapes.hpp, for bitcode and for rkyv without its validation.

use rkyv::{rancor::Panic, util::AlignedVec};
use rustc_hash::FxHashMap;
use std::ffi::{CStr, c_char};
use std::{any::Any, fs, hint::black_box, io::Read, io::Write, rc::Rc};

macro_rules! serializable {
    ($($item:item)*) => {$(
        #[derive(Clone, bitcode::Encode, bitcode::Decode, rkyv::Archive, rkyv::Serialize, rkyv::Deserialize)]
        $item
    )*};
}

serializable! {
    struct Point { id: i32, kind: i32, x: f64, y: f64 }
    struct User { name: String, email: String, balance: i64 }
    enum Place { Number(i64), Street(String), At(Point) }
    struct Order { items: Vec<i32>, discount: Option<f64>, place: Place, route: Vec<Point> }
}

/// SplitMix64.
fn bits(i: u64) -> u64 {
    let mut z = (i + 1).wrapping_mul(0x9e3779b97f4a7c15);
    z = (z ^ z >> 30).wrapping_mul(0xbf58476d1ce4e5b9);
    z = (z ^ z >> 27).wrapping_mul(0x94d049bb133111eb);
    z ^ z >> 31
}

fn point(r: u64) -> Point {
    Point { id: r as i32, kind: (r >> 60) as i32, x: (r % 100_000) as f64 / 7.0, y: (r % 77_777) as f64 / 3.0 }
}

fn user(r: u64) -> User {
    let n = r % 100_000_000;
    User { name: format!("user {n}"), email: format!("{n}@mail.example.org"), balance: (r % 9999) as i64 }
}

fn order(r: u64) -> Order {
    let place = match r % 3 {
        0 => Place::Number(0),
        1 => Place::Street(format!("street {r}")),
        _ => Place::At(point(r)),
    };
    let route = vec![point(r); (r >> 8) as usize % 4];
    Order { items: vec![7; r as usize % 8], discount: (r & 8 != 0).then_some(0.1), place, route }
}

fn write(path: &str, bytes: &[u8]) {
    let mut file = fs::File::create(path).unwrap();
    file.write_all(bytes).unwrap();
}

type Save = Box<dyn Fn(&str)>;

pub struct Peer {
    save: Save,
    load: fn(&str) -> Box<dyn Any>,
    loaded: Option<Box<dyn Any>>,
}

fn with_bitcode<T: bitcode::Encode + bitcode::DecodeOwned + 'static>(value: T) -> Peer {
    Peer {
        save: Box::new(move |path| write(path, &bitcode::encode(&value))),
        load: |path| Box::new(bitcode::decode::<T>(&fs::read(path).unwrap()).unwrap()),
        loaded: None,
    }
}

fn read_aligned(path: &str) -> AlignedVec {
    let mut file = fs::File::open(path).unwrap();
    let size = file.metadata().unwrap().len() as usize;
    let mut bytes = AlignedVec::with_capacity(size);
    // The read fills them all, so zeroing them would only slow the peer down.
    unsafe { bytes.set_len(size) };
    file.read_exact(&mut bytes).unwrap();
    bytes
}

macro_rules! with_rkyv {
    ($type:ty, $value:expr) => {{
        let value: $type = $value;
        Peer {
            save: Box::new(move |path| write(path, &rkyv::to_bytes::<Panic>(&value).unwrap())),
            load: |path| Box::new(unsafe { rkyv::from_bytes_unchecked::<$type, Panic>(&read_aligned(path)) }.unwrap()),
            loaded: None,
        }
    }};
}

unsafe fn text<'a>(p: *const c_char) -> &'a str {
    unsafe { CStr::from_ptr(p) }.to_str().unwrap()
}

/// Null if the library cannot save the shape.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn peer_make(library: *const c_char, shape: *const c_char, count: u64) -> Option<Box<Peer>> {
    let is_rkyv = unsafe { text(library) } == "rkyv";
    let all = (0..count).map(bits);
    macro_rules! either {
        ($type:ty, $value:expr) => {
            if is_rkyv { with_rkyv!($type, $value) } else { with_bitcode::<$type>($value) }
        };
    }
    Some(Box::new(match unsafe { text(shape) } {
        "structs" => either!(Vec<Point>, all.map(point).collect()),
        "doubles" => either!(Vec<f64>, all.map(|r| r as f64 / 3.0).collect()),
        // Rust's maps are flat, so it has no peer for the node map of "strings".
        "flat strings" => either!(FxHashMap<u64, User>, all.map(|r| (r, user(r))).collect()),
        "flat map" => either!(FxHashMap<u64, Point>, all.map(|r| (r, point(r))).collect()),
        "nested" => either!(Vec<Order>, all.map(order).collect()),
        // bitcode would copy the shared objects.
        "pointers" if is_rkyv => {
            let mut pointers: Vec<Rc<Point>> = Vec::new();
            for (i, r) in all.enumerate() {
                let next = if i % 2 == 0 { Rc::new(point(r)) } else { pointers[r as usize % i].clone() };
                pointers.push(next);
            }
            with_rkyv!(Vec<Rc<Point>>, pointers)
        }
        _ => return None,
    }))
}

/// The caller syncs and renames the file.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn peer_save(peer: &Peer, path: *const c_char) {
    (peer.save)(unsafe { text(path) });
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn peer_load(peer: &mut Peer, path: *const c_char) {
    peer.loaded = Some(black_box((peer.load)(unsafe { text(path) })));
}

#[unsafe(no_mangle)]
pub extern "C" fn peer_forget(peer: &mut Peer) {
    peer.loaded = None;
}

#[unsafe(no_mangle)]
pub extern "C" fn peer_free(_: Box<Peer>) {}
