//! Captures a process's output and lets tests wait for specific log lines.

use crate::HANG_TIMEOUT;
use serde_json::Value;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// Number of lines shown when a test fails.
const LAST_LINES: usize = 40;

/// Identifies the lines for accepted and ended connections, with which a polling test fills the log.
const CONNECTION_MARKERS: [&str; 2] = ["\"id\":22943,", "\"id\":22944,"];

#[derive(Clone, Default)]
pub struct Log {
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    lines: Vec<String>,
    ended: bool,
}

impl Log {
    /// Captures a stream on a background thread, and appends its lines to `file` as well.
    pub(crate) fn follow(stream: impl Read + Send + 'static, mut file: Option<File>) -> Log {
        let log = Log::default();
        let writer = log.clone();
        std::thread::spawn(move || {
            let mut reader = BufReader::new(stream);
            let mut line = Vec::new();
            while reader.read_until(b'\n', &mut line).is_ok_and(|read| read > 0) {
                if let Some(file) = &mut file {
                    file.write_all(&line).expect("the log file is writable");
                }

                let text = String::from_utf8_lossy(&line).trim_end().to_owned();
                writer.state().lines.push(text);
                writer.shared.changed.notify_all();
                line.clear();
            }
            writer.state().ended = true;
            writer.shared.changed.notify_all();
        });
        log
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.shared.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn lines(&self) -> Vec<String> {
        self.state().lines.clone()
    }

    pub fn len(&self) -> usize {
        self.state().lines.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the last lines, apart from those for accepted and ended connections.
    pub fn tail(&self) -> String {
        let mut lines = self.lines();
        lines.retain(|line| !CONNECTION_MARKERS.iter().any(|marker| line.contains(marker)));
        lines[lines.len().saturating_sub(LAST_LINES)..].join("\n")
    }

    pub fn wait_for_end(&self) {
        let deadline = Instant::now() + HANG_TIMEOUT;
        let mut state = self.state();
        while !state.ended {
            let left = deadline.saturating_duration_since(Instant::now());
            assert!(!left.is_zero(), "the process does not close its output");
            let waited = self.shared.changed.wait_timeout(state, left);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Waits for the first JSON line with this id, starting at line `from`. Returns `None` if the
    /// stream ends first, and panics on timeout.
    pub fn wait_for(&self, id: i64, from: usize) -> Option<Value> {
        let deadline = Instant::now() + HANG_TIMEOUT;
        let mark = format!("\"id\":{id},");
        let mut state = self.state();
        let mut next = from;
        loop {
            let found = state.lines.iter().skip(next).find(|line| line.contains(&mark));
            if let Some(line) = found {
                return Some(parse(line));
            }
            if state.ended {
                return None;
            }
            next = state.lines.len().max(from);
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                drop(state);
                panic!("no line with id {id} was logged:\n{}", self.tail());
            }
            let waited = self.shared.changed.wait_timeout(state, left);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

fn parse(line: &str) -> Value {
    match serde_json::from_str(line) {
        Ok(value) => value,
        Err(error) => panic!("not a JSON line ({error}): {line}"),
    }
}
