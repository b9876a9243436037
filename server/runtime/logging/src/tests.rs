//! Tests of log formatting, log files and in-memory lines.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};

use crate::component::Verbosities;
use crate::queue::LineQueue;
use crate::recent::{LINES_MAX, RecentLines};
use crate::writer::{self, LogOutput};
use crate::*;

const TIMEOUT: Duration = Duration::from_secs(10);

struct MemoryLog {
    log: Logging,
    bytes: Arc<Mutex<Vec<u8>>>,
}

impl MemoryLog {
    fn new(verbosity: u8) -> Self {
        let bytes = Arc::new(Mutex::new(Vec::new()));
        let queue = Arc::new(LineQueue::default());
        writer::start(Arc::clone(&queue), LogOutput::Memory(Arc::clone(&bytes))).expect("thread");
        let verbosities = Arc::new(Verbosities::new(verbosity));
        Self {
            log: Logging {
                queue,
                verbosities,
                recent: Arc::new(RecentLines::default()),
                audit_queue: OnceLock::new(),
            },
            bytes,
        }
    }

    fn lines(&self, emit: impl FnOnce()) -> Vec<Value> {
        tracing::subscriber::with_default(self.log.subscriber(), emit);
        assert!(self.log.flush(TIMEOUT));
        let bytes = std::mem::take(&mut *self.bytes.lock().expect("lock"));
        let text = String::from_utf8(bytes).expect("UTF-8");
        assert!(text.is_empty() || text.ends_with('\n'));
        text.lines().map(|line| serde_json::from_str(line).expect(line)).collect()
    }

    fn line(&self, emit: impl FnOnce()) -> Value {
        match <[Value; 1]>::try_from(self.lines(emit)) {
            Ok([line]) => line,
            Err(lines) => panic!("expected one line, got {lines:?}"),
        }
    }
}

#[test]
fn line_has_mongod_fields() {
    let mut line = MemoryLog::new(0).line(|| {
        tracing::info!(
            target: "NETWORK",
            id = 23016,
            ctx = "listener",
            port = 27017_u16,
            ssl = "off",
            "Waiting for connections"
        );
    });
    let time = line["t"]["$date"].take();
    let time = time.as_str().expect("text");
    assert!(time.len() == 29 && time.ends_with("+00:00"), "{time}");
    let expected = json!({
        "t": { "$date": null }, "s": "I", "c": "NETWORK", "id": 23016, "ctx": "listener",
        "msg": "Waiting for connections", "attr": { "port": 27017, "ssl": "off" },
    });
    assert_eq!(line, expected);
}

#[test]
fn field_order_matches_mongod() {
    let memory_log = MemoryLog::new(0);
    memory_log.line(|| tracing::warn!(target: "CONTROL", tag = "startupWarnings", a = 1, "m"));
    let recent = memory_log.log.recent(RecentLog::Global);
    let line = &recent.lines[0];
    let offsets: Vec<Option<usize>> = [
        "{\"t\":",
        "\"s\":",
        "\"c\":",
        "\"id\":",
        "\"ctx\":",
        "\"msg\":",
        "\"attr\":",
        "\"tags\":",
    ]
    .iter()
    .map(|field| line.find(field))
    .collect();
    assert!(offsets.iter().all(Option::is_some) && offsets.is_sorted(), "{line}");
}

#[test]
fn all_value_types_become_json() {
    let error = io::Error::other("gone");
    let line = MemoryLog::new(0).line(|| {
        tracing::error!(
            target: "STORAGE",
            small = -5,
            large = u64::MAX,
            fraction = 0.5,
            nothing = f64::NAN,
            yes = true,
            shown = %"a b",
            debugged = ?Some(1),
            error = &error as &(dyn std::error::Error + 'static),
            json.nested = "{\"a\":\n[1,{}]}",
            json.broken = "{\"a\":",
            json.two = "1 2",
            fatal = true,
            "message"
        );
    });
    assert_eq!(line["s"], "F");
    assert_eq!(line["id"], 0);
    let expected = json!({
        "small": -5, "large": u64::MAX, "fraction": 0.5, "nothing": "NaN", "yes": true,
        "shown": "a b", "debugged": "Some(1)", "error": "gone", "nested": { "a": [1, {}] },
        "broken": "{\"a\":", "two": "1 2",
    });
    assert_eq!(line["attr"], expected);
}

#[test]
fn values_cannot_inject_lines_or_fields() {
    let evil = "\"},\"s\":\"F\"}\n{\"t\":1}\r\u{0}\u{1b}[2J\u{9b}\u{2028}\\";
    let memory_log = MemoryLog::new(0);
    let line = memory_log.line(|| {
        tracing::info!(
            target: "ACCESS",
            user = evil,
            json.document = evil,
            ctx = evil,
            tag = evil,
            "{evil}"
        );
    });
    assert_eq!(line["s"], "I");
    assert_eq!(line["attr"], json!({ "user": evil, "document": evil }));
    assert_eq!(line["msg"], evil);
    let raw = &memory_log.log.recent(RecentLog::Global).lines[0];
    assert!(!raw.chars().any(char::is_control), "{raw:?}");
}

#[test]
fn long_values_are_truncated_and_flagged() {
    let long = "é".repeat(20_000);
    let line = MemoryLog::new(0).line(|| {
        tracing::info!(first = long, second = long, json.third = "{}", "{}", long);
    });
    assert!(line.to_string().len() < 40_000);
    let kept = line["attr"]["first"].as_str().expect("text");
    assert!(long.starts_with(kept) && kept.len() > 10_000);
    assert_eq!(line["attr"]["second"], "");
    assert_eq!(line["truncated"]["first"], json!({ "type": "string", "size": 40_000 }));
    assert_eq!(line["truncated"]["second"]["size"], 40_000);
}

#[test]
fn verbosity_filters_debug_lines() {
    let emit = || {
        tracing::debug!(target: "NETWORK", "D1");
        tracing::trace!(target: "NETWORK", "D2");
        tracing::trace!(target: "NETWORK", level = 5, "D5");
        tracing::debug!(target: "ASIO", "D1");
        tracing::debug!(target: "WRITE", "D1");
        tracing::debug!(target: "some_library", "never");
        tracing::info!(target: "some_library", "I");
    };
    let severities = |lines: &[Value]| -> Vec<String> {
        lines
            .iter()
            .map(|line| {
                assert_eq!(line["s"], line["msg"], "the severity matches the message");
                format!("{} {}", line["c"], line["s"]).replace('"', "")
            })
            .collect()
    };
    let memory_log = MemoryLog::new(0);
    assert_eq!(severities(&memory_log.lines(emit)), ["- I"]);
    memory_log.log.set_default_verbosity(1);
    let lines = severities(&memory_log.lines(emit));
    assert_eq!(lines, ["NETWORK D1", "ASIO D1", "WRITE D1", "- I"]);
    let network = Component::of_path("network").expect("known");
    memory_log.log.set_default_verbosity(0);
    memory_log.log.set_verbosity(network, Some(5));
    let lines = severities(&memory_log.lines(emit));
    assert_eq!(lines, ["NETWORK D1", "NETWORK D2", "NETWORK D5", "ASIO D1", "- I"]);
    memory_log.log.set_verbosity(Component::of_path("network.asio").expect("known"), Some(0));
    memory_log.log.set_verbosity(network, Some(2));
    assert_eq!(severities(&memory_log.lines(emit)), ["NETWORK D1", "NETWORK D2", "- I"]);
    memory_log.log.set_verbosity(network, None);
    assert_eq!(memory_log.log.verbosity(network), None);
    assert_eq!(severities(&memory_log.lines(emit)), ["- I"]);
}

#[test]
fn components_match_config_crate() {
    let ours: Vec<(&str, &str)> =
        component::COMPONENTS[1..].iter().map(|(name, path, _)| (*path, *name)).collect();
    assert_eq!(ours, quire_config::LOG_COMPONENTS);
    assert_eq!(Component::all().count(), ours.len());
}

#[test]
fn context_is_task_or_thread_name() {
    let memory_log = MemoryLog::new(0);
    let line = memory_log.line(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("runtime");
        runtime.block_on(in_context("conn12".into(), async { tracing::info!("m") }));
    });
    assert_eq!(line["ctx"], "conn12");
    let line = memory_log.line(|| tracing::info!("m"));
    assert_eq!(Some(line["ctx"].as_str().expect("text")), std::thread::current().name());
}

#[test]
fn recent_lines_and_startup_warnings_are_retained() {
    let memory_log = MemoryLog::new(0);
    memory_log.lines(|| {
        for number in 0..LINES_MAX + 5 {
            tracing::info!(number, "m");
        }
        tracing::warn!(tag = "startupWarnings", "Access control is not enabled");
    });
    let global = memory_log.log.recent(RecentLog::Global);
    assert_eq!((global.total, global.lines.len()), (LINES_MAX as u64 + 6, LINES_MAX));
    assert!(global.lines[0].contains("\"number\":6}"), "{}", global.lines[0]);
    let warnings = memory_log.log.recent(RecentLog::StartupWarnings);
    assert_eq!((warnings.total, warnings.lines.len()), (1, 1));
    assert!(warnings.lines[0].contains("\"tags\":[\"startupWarnings\"]"));
}

struct Directory(PathBuf);

impl Directory {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("quire-log-{name}-{}", std::process::id()));
        fs::create_dir_all(&path).expect("directory");
        Self(path)
    }

    fn options(&self, append: bool, rotation: Rotation) -> FileOptions {
        FileOptions { path: self.0.join("log"), append, rotation }
    }

    fn files(&self) -> Vec<(String, String)> {
        let mut files: Vec<(String, String)> = fs::read_dir(&self.0)
            .expect("directory")
            .map(|entry| {
                let path = entry.expect("entry").path();
                let name = path.file_name().expect("name").to_string_lossy().into_owned();
                (name, fs::read_to_string(path).expect("text"))
            })
            .collect();
        files.sort();
        files
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn start(options: FileOptions) -> Arc<Logging> {
    Logging::start(Destination::File(options), 0).expect("log")
}

fn log_line(log: &Logging, text: &str) {
    tracing::subscriber::with_default(log.subscriber(), || tracing::info!("{text}"));
    assert!(log.flush(TIMEOUT));
}

#[test]
fn existing_log_is_renamed_unless_appending() {
    let directory = Directory::new("start");
    fs::write(directory.0.join("log"), "old\n").expect("write");
    log_line(&start(directory.options(true, Rotation::Rename)), "appended");
    let files = directory.files();
    assert_eq!(files.len(), 1);
    assert!(files[0].1.starts_with("old\n{") && files[0].1.contains("appended"));

    log_line(&start(directory.options(false, Rotation::Rename)), "fresh");
    let files = directory.files();
    assert_eq!(files.len(), 2);
    assert!(files[0].1.contains("fresh") && !files[0].1.contains("appended"));
    assert!(files[1].0.starts_with("log.20") && files[1].1.contains("appended"));
}

#[test]
fn rotation_loses_no_lines() {
    let directory = Directory::new("rename");
    let log = start(directory.options(false, Rotation::Rename));
    for text in ["first", "second", "third"] {
        log_line(&log, text);
        log.rotate(TIMEOUT).expect("rotated");
    }
    log_line(&log, "fourth");
    let files = directory.files();
    assert_eq!(files.len(), 4, "rotations within one second do not overwrite each other");
    for text in ["first", "second", "third", "fourth"] {
        assert_eq!(files.iter().filter(|(_, lines)| lines.contains(text)).count(), 1, "{text}");
    }
    assert!(files[0].0 == "log" && files[0].1.contains("fourth"));
}

#[test]
fn reopen_rotation_does_not_rename() {
    let directory = Directory::new("reopen");
    let log = start(directory.options(true, Rotation::Reopen));
    log_line(&log, "first");
    fs::rename(directory.0.join("log"), directory.0.join("moved")).expect("rename");
    log_line(&log, "second");
    log.rotate(TIMEOUT).expect("reopened");
    log_line(&log, "third");
    let files = directory.files();
    assert_eq!(files.len(), 2);
    assert!(files[0].1.contains("third") && !files[0].1.contains("second"));
    assert!(files[1].1.contains("first") && files[1].1.contains("second"));
}

#[test]
fn failed_rotation_keeps_logging() {
    let directory = Directory::new("fail");
    let log = start(directory.options(false, Rotation::Rename));
    fs::remove_file(directory.0.join("log")).expect("remove");
    fs::create_dir(directory.0.join("log")).expect("directory in the way");
    assert!(log.rotate(TIMEOUT).is_err());
    log_line(&log, "still here");
    assert_eq!(log.dropped(), 0);
}

#[test]
fn log_is_private_and_rejects_bad_paths() {
    let directory = Directory::new("mode");
    let mut options = directory.options(false, Rotation::Rename);
    log_line(&start(options.clone()), "m");
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt as _;
        let mode = fs::metadata(&options.path).expect("file").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }
    options.path.clone_from(&directory.0);
    assert!(Logging::start(Destination::File(options), 0).is_err());
    let nowhere = Path::new("/nonexistent/directory/log").to_path_buf();
    let options = FileOptions { path: nowhere, append: true, rotation: Rotation::Rename };
    assert!(Logging::start(Destination::File(options), 0).is_err());
}
