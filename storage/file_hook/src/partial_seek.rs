//! A seek that reports its position when it has skipped too many entries. RocksDB's C API does not
//! offer that position.

use librocksdb_sys::{rocksdb_iter_destroy, rocksdb_iterator_t};
use rocksdb::{AsColumnFamilyRef, DB, DBAccess, ReadOptions};
use std::ffi::c_void;

unsafe extern "C" {
    fn quire_partial_seek(
        iterator: *mut rocksdb_iterator_t,
        is_forward: bool,
        target: *mut c_void,
        receive: unsafe extern "C" fn(*mut c_void, *const u8, usize),
    ) -> bool;
}

#[derive(Debug, PartialEq, Eq)]
pub enum SeekEnd {
    /// No visible key precedes this one in scan order. It may be invisible itself.
    At(Vec<u8>),
    /// The range has no visible key.
    Exhausted,
    /// A read failed, or a cache-only seek missed the cache.
    Failed,
}

/// Seeks the first or last key within the bounds of `reads`, as far as its limit of skipped entries allows.
pub fn partial_seek(db: &DB, family: &str, reads: &ReadOptions, is_forward: bool) -> SeekEnd {
    let Some(family) = db.cf_handle(family) else { return SeekEnd::Failed };
    let mut end = SeekEnd::Exhausted;

    // SAFETY: the column family belongs to `db`, and the iterator is destroyed while both and `reads` are
    // borrowed. `end` is accessed only during the call.
    let has_succeeded = unsafe {
        let iterator = db.create_iterator_cf(family.inner(), reads);
        let has_succeeded =
            quire_partial_seek(iterator, is_forward, (&raw mut end).cast(), receive_key);
        rocksdb_iter_destroy(iterator);
        has_succeeded
    };
    if has_succeeded { end } else { SeekEnd::Failed }
}

unsafe extern "C" fn receive_key(target: *mut c_void, key: *const u8, length: usize) {
    // SAFETY: `target` is the `SeekEnd` of `partial_seek`, and `key` is the data of a live C++ string.
    let (end, key) =
        unsafe { (&mut *target.cast::<SeekEnd>(), std::slice::from_raw_parts(key, length)) };
    *end = SeekEnd::At(quire_allocator::infallible(|| key.to_vec()));
}
