//! Lets Rust code serve RocksDB's reads of table files (SST and blob files). RocksDB's C API has no
//! such hook, so this crate contains Quire's only C++ code. It also fills two other gaps of that API.
//!
//! # Safety argument
//!
//! - **Ownership.** Two kinds of `Box` pass to C++. Each goes into a smart pointer whose deleter
//!   returns it to Rust once. Callbacks borrow them only through that smart pointer.
//! - **Threads.** Both are `Send + Sync`, and are only borrowed immutably.
//! - **Buffers.** RocksDB lends a buffer exclusively for one read. It is initialised before it becomes
//!   a slice, and the returned length is limited to its size. Paths and messages end in a zero byte.
//! - **Unwinding.** A panic in an `extern "C"` function aborts the process, as does an exception in
//!   the `noexcept` functions that Rust calls. The callbacks' allocations are therefore [`infallible`].
//! - **Layout.** `hook.cc` repeats `Outcome`, `Callbacks` and RocksDB's private `rocksdb_env_t`, and
//!   the other files its `rocksdb_options_t` and `rocksdb_iterator_t`. Compare these with `db/c.cc` when upgrading RocksDB.

mod block_cache;
mod opening_reads;
mod partial_seek;

pub use block_cache::evict_excess_blocks;
pub use opening_reads::{with_opening_downloads, without_opening_downloads};
pub use partial_seek::{SeekEnd, partial_seek};

use opening_reads::OpeningReader;
use quire_allocator::infallible;
use std::ffi::{CStr, OsStr, c_char, c_void};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;

/// The option for a column family whose SST files must stay on the local disk. A file's temperature is all that RocksDB
/// passes to the file system about its column family.
pub const RESIDENT_FAMILY: &str = "default_write_temperature=kHot";

/// The table files of one store. RocksDB writes and deletes them itself.
pub trait TableFiles: Send + Sync {
    fn open(&self, path: &Path) -> io::Result<Box<dyn TableReader>>;

    /// Called when a file is complete, before the manifest names it. It `is_resident` if its column family has
    /// the option [`RESIDENT_FAMILY`].
    fn add(&self, path: &Path, is_resident: bool) -> io::Result<()>;

    /// Called before a file is deleted or created.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Returns whether a [`TableRead::LocalOnly`] read can fail.
    fn has_remote_data(&self) -> bool;
}

pub trait TableReader: Send + Sync {
    /// Fills `buffer`, except at the end of the file. RocksDB's error message starts with the name
    /// of the error's kind.
    fn read(&self, offset: u64, buffer: &mut [u8], kind: TableRead) -> io::Result<usize>;
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TableRead {
    Normal,
    /// A read with an I/O timeout. It must fail with `WouldBlock` rather than use the network, which
    /// RocksDB reports as `TimedOut`.
    LocalOnly,
    Compaction,
}

type Files = Arc<dyn TableFiles>;
type Reader = OpeningReader;

#[repr(C)]
struct Outcome {
    failed: bool,
    would_block: bool,
    message: [u8; 512],
}

#[repr(C)]
struct Callbacks {
    open: unsafe extern "C" fn(&Files, *const c_char, &mut Outcome) -> Option<Box<Reader>>,
    read: unsafe extern "C" fn(&Reader, u64, *mut u8, usize, bool, bool, &mut Outcome) -> usize,
    close: extern "C" fn(Box<Reader>),
    add: unsafe extern "C" fn(&Files, *const c_char, bool, &mut Outcome),
    remove: unsafe extern "C" fn(&Files, *const c_char, &mut Outcome),
    release: extern "C" fn(Box<Files>),
}

#[allow(improper_ctypes, reason = "C++ treats the pointers to Rust types as opaque")]
unsafe extern "C" {
    fn quire_hooked_env(files: *mut c_void, call: Callbacks) -> *mut librocksdb_sys::rocksdb_env_t;
}

pub fn environment(files: Arc<dyn TableFiles>) -> rocksdb::Env {
    let callbacks = Callbacks { open, read, close: release, add, remove, release };
    // SAFETY: C++ takes the box, and returns a new environment that has no other owner.
    unsafe {
        rocksdb::Env::from_raw(quire_hooked_env(Box::into_raw(Box::new(files)).cast(), callbacks))
    }
}

impl Outcome {
    fn record<T>(&mut self, result: io::Result<T>) -> Option<T> {
        if let Err(error) = &result {
            (self.failed, self.would_block) = (true, error.kind() == io::ErrorKind::WouldBlock);
            let text = format!("{:?}: {error}", error.kind());
            let length = text.floor_char_boundary(self.message.len() - 1);
            self.message[..length].copy_from_slice(&text.as_bytes()[..length]);
        }
        result.ok()
    }
}

fn to_path(text: &CStr) -> &Path {
    OsStr::from_bytes(text.to_bytes()).as_ref()
}

unsafe extern "C" fn open(
    files: &Files,
    path: *const c_char,
    outcome: &mut Outcome,
) -> Option<Box<Reader>> {
    // SAFETY: `path` is the `c_str()` of a string that outlives this call.
    let path = to_path(unsafe { CStr::from_ptr(path) });
    let wrap = |reader| Box::new(OpeningReader::new(path, reader));
    infallible(|| outcome.record(files.open(path)).map(wrap))
}

unsafe extern "C" fn add(
    files: &Files,
    path: *const c_char,
    is_resident: bool,
    outcome: &mut Outcome,
) {
    // SAFETY: `path` is the `c_str()` of a string that outlives this call.
    let path = to_path(unsafe { CStr::from_ptr(path) });
    infallible(|| outcome.record(files.add(path, is_resident)));
}

unsafe extern "C" fn remove(files: &Files, path: *const c_char, outcome: &mut Outcome) {
    // SAFETY: `path` is the `c_str()` of a string that outlives this call.
    let path = to_path(unsafe { CStr::from_ptr(path) });
    infallible(|| outcome.record(files.remove(path)));
}

unsafe extern "C" fn read(
    reader: &Reader,
    offset: u64,
    buffer: *mut u8,
    length: usize,
    is_local_only: bool,
    is_compaction: bool,
    outcome: &mut Outcome,
) -> usize {
    // Only a store that is configured for memory-mapped reads passes no buffer.
    assert!(!buffer.is_null());
    // SAFETY: RocksDB lends `length` writable bytes for the duration of this call.
    let buffer = unsafe {
        buffer.write_bytes(0, length);
        std::slice::from_raw_parts_mut(buffer, length)
    };
    let kind = match (is_local_only, is_compaction) {
        (true, _) => TableRead::LocalOnly,
        (false, true) => TableRead::Compaction,
        (false, false) => TableRead::Normal,
    };
    let filled = infallible(|| outcome.record(reader.read(offset, buffer, kind)));
    filled.map_or(0, |filled| filled.min(length))
}

extern "C" fn release<T>(owned: Box<T>) {
    infallible(|| drop(owned));
}
