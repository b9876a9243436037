//! Background thread that preallocates the next log segment and deletes obsolete ones.
//!
//! Overwriting zero-filled space makes an fsync half as expensive as extending a file, but filling
//! 16 MB takes as long as hundreds of appends, so it is done ahead of time.

use super::files::{SegmentFile, SegmentFiles};
use crate::LogError;
use parking_lot::{Condvar, Mutex};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

/// A preallocated, zero-filled segment file and its number.
pub(super) type PreallocatedFile = (u64, Arc<dyn SegmentFile>);

pub(super) struct Preallocator {
    shared: Arc<Shared>,
    segment_bytes: u64,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    files: Arc<dyn SegmentFiles>,
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    next: u64,
    /// The number of the latest oversized segment, which was created without preallocation for one
    /// large append. Preallocated files with lower numbers must be discarded, or segments would be
    /// out of order.
    passed_over: u64,
    ready: Option<Result<PreallocatedFile, io::Error>>,
    /// Files queued for deletion.
    obsolete: VecDeque<u64>,
    ended: bool,
}

impl Preallocator {
    /// Starts the thread. `next` is the number of the first new file; `spare` is an already
    /// preallocated file.
    pub(super) fn start(
        files: Arc<dyn SegmentFiles>,
        spare: Option<PreallocatedFile>,
        next: u64,
        segment_bytes: u64,
    ) -> io::Result<Preallocator> {
        let (ready, obsolete) = (spare.map(Ok), VecDeque::new());
        let state = State { next, passed_over: 0, ready, obsolete, ended: false };
        let shared = Arc::new(Shared { files, state: Mutex::new(state), changed: Condvar::new() });
        let for_thread = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("log files".to_owned())
            .spawn(move || for_thread.run(segment_bytes))?;
        Ok(Preallocator { shared, segment_bytes, thread: Some(thread) })
    }

    /// Returns the next segment file, with a size of at least `bytes`. Blocks until one is ready.
    pub(super) fn take(&self, bytes: u64) -> Result<PreallocatedFile, LogError> {
        if bytes > self.segment_bytes {
            return self.create_oversized(bytes);
        }
        let mut state = self.shared.state.lock();
        if matches!(state.ready, Some(Err(_))) {
            // The stored preallocation error may be out of date if space has since been freed, so
            // try again.
            state.ready = None;
            self.shared.changed.notify_all();
        }
        loop {
            if let Some(ready) = state.ready.take() {
                drop(state);
                self.shared.changed.notify_all();
                return ready.map_err(creation_error);
            }
            self.shared.changed.wait(&mut state);
        }
    }

    /// Synchronously creates a file for an append larger than a segment, and discards any
    /// preallocated file with a lower number.
    fn create_oversized(&self, bytes: u64) -> Result<PreallocatedFile, LogError> {
        let number = self.shared.number();
        let oversized = self.shared.files.create_to_fill(number, bytes).map_err(creation_error)?;
        let passed_over = {
            let mut state = self.shared.state.lock();
            state.passed_over = number;
            state.ready.take_if(|ready| matches!(ready, Ok((prepared, _)) if *prepared < number))
        };
        self.discard(passed_over.and_then(Result::ok).map(|(number, _)| number));
        Ok((number, oversized))
    }

    pub(super) fn remove_now(&self, number: u64) {
        // If the deletion fails, recovery deals with the file at the next startup.
        let _ = self.shared.files.remove(number);
    }

    pub(super) fn discard(&self, obsolete: impl IntoIterator<Item = u64>) {
        self.shared.state.lock().obsolete.extend(obsolete);
        self.shared.changed.notify_all();
    }
}

impl Shared {
    fn number(&self) -> u64 {
        let mut state = self.state.lock();
        state.next += 1;
        state.next - 1
    }

    /// The thread's main loop. Preallocation takes priority over deletion, because a writer may be
    /// waiting for it.
    fn run(&self, segment_bytes: u64) {
        while let Some(task) = self.next_task() {
            match task {
                Task::Prepare(number) => {
                    let mut file = self.files.create(number, segment_bytes);
                    if file.is_err() && self.remove_all() {
                        file = self.files.create(number, segment_bytes);
                    }
                    self.note_prepared(number, file);
                    self.changed.notify_all();
                }
                Task::Remove(number) => self.remove(number),
            }
        }
    }

    fn note_prepared(&self, number: u64, file: io::Result<Arc<dyn SegmentFile>>) {
        let mut state = self.state.lock();
        if number > state.passed_over {
            state.ready = Some(file.map(|file| (number, file)));
        } else if file.is_ok() {
            state.obsolete.push_back(number);
        }
    }

    fn remove(&self, number: u64) {
        // If the deletion fails, the file is deleted at the next startup.
        let _ = self.files.remove(number);
    }

    /// Deletes all queued files to free disk space. Returns `false` if there were none.
    fn remove_all(&self) -> bool {
        let obsolete = std::mem::take(&mut self.state.lock().obsolete);
        obsolete.iter().for_each(|number| self.remove(*number));
        !obsolete.is_empty()
    }

    fn next_task(&self) -> Option<Task> {
        let mut state = self.state.lock();
        loop {
            if state.ended {
                return None;
            }
            if state.ready.is_none() {
                state.next += 1;
                return Some(Task::Prepare(state.next - 1));
            }
            if let Some(number) = state.obsolete.pop_front() {
                return Some(Task::Remove(number));
            }
            self.changed.wait(&mut state);
        }
    }
}

enum Task {
    Prepare(u64),
    Remove(u64),
}

/// Converts a file creation error. File descriptor exhaustion maps to `NoSpace`, because it is
/// equally transient.
fn creation_error(error: io::Error) -> LogError {
    use rustix::io::Errno;
    match Errno::from_io_error(&error) {
        Some(Errno::MFILE | Errno::NFILE) => LogError::NoSpace(error.to_string()),
        _ => error.into(),
    }
}

impl Drop for Preallocator {
    fn drop(&mut self) {
        self.shared.state.lock().ended = true;
        self.shared.changed.notify_all();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
