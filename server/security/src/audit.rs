//! The audit log: who came in, who was refused, and who changed what others rely on.
//!
//! Owns the form of a record, which is MongoDB's, and which of them are wanted. The file is the daemon's. A
//! record is written before its client hears how the command has ended, so that nothing is known to somebody
//! and missing in the log.

mod by_hand;
mod commands;
mod filter_text;
mod replaced;
mod telling;

pub use commands::{AuditContext, AuditedCommand};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_bson::{DocBuf, Document, doc};
use quire_compat::json;
use quire_errors::{CommandError, Result};
use quire_telemetry::profiling::ProfileFilter;
use std::sync::Arc;

/// Takes the records.
pub trait AuditSink: Send + Sync {
    /// Comes back when the system has the record, whether it could be written or not.
    fn write(&self, record: &[u8]);

    /// Begins a new file.
    fn rotate(&self) -> Result<(), String>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditFormat {
    /// A line each.
    Json,
    /// One document after the other, as in a file of `mongodump`.
    Bson,
}

/// Something to be told of.
#[derive(Clone, Debug, PartialEq)]
pub struct AuditEvent {
    /// By MongoDB's name for it.
    pub kind: &'static str,
    pub param: Document,
    /// 0, or the number of the error with which it was refused.
    pub result: i32,
}

pub struct AuditLog {
    sink: Arc<dyn AuditSink>,
    format: AuditFormat,
    filter: Option<ProfileFilter>,
}

impl AuditLog {
    /// With a condition in the words of the shell for the records that are wanted.
    pub fn new(
        sink: Arc<dyn AuditSink>,
        format: AuditFormat,
        filter: Option<&str>,
    ) -> Result<AuditLog> {
        let filter = match filter {
            None => None,
            Some(text) => {
                let condition = filter_text::read(text).map_err(CommandError::failed_to_parse)?;
                Some(ProfileFilter::parse(DocBuf::from(&condition).as_raw(), &Arc::default())?)
            }
        };
        Ok(AuditLog { sink, format, filter })
    }

    pub fn rotate(&self) -> Result<(), String> {
        self.sink.rotate()
    }

    fn write(&self, mut record: Document, connection: &[u8]) {
        let bytes = DocBuf::from(&record);
        if self.filter.as_ref().is_some_and(|filter| !filter.matches(bytes.as_raw())) {
            return;
        }
        match self.format {
            AuditFormat::Bson => self.sink.write(bytes.as_bytes()),
            AuditFormat::Json => {
                // The older of the two forms in which JSON has bytes; readers of these logs know no other.
                let id = doc! { "$binary": STANDARD.encode(connection), "$type": "04" };
                record.insert("uuid", id);
                let mut line = json::text(&record);
                line.push('\n');
                self.sink.write(line.as_bytes());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{AuditFormat, AuditLog, AuditSink};
    use parking_lot::Mutex;
    use quire_bson::doc;
    use std::sync::Arc;

    #[derive(Default)]
    struct Lines(Mutex<String>);

    impl AuditSink for Lines {
        fn write(&self, record: &[u8]) {
            self.0.lock().push_str(std::str::from_utf8(record).unwrap());
        }

        fn rotate(&self) -> Result<(), String> {
            Ok(())
        }
    }

    #[test]
    fn a_line_has_bytes_as_readers_of_audit_logs_know_them() {
        let lines = Arc::new(Lines::default());
        let log = AuditLog::new(lines.clone(), AuditFormat::Json, None).unwrap();
        log.write(doc! {"atype": "shutdown", "uuid": 1, "result": 0}, &[7; 16]);
        let line = r#"{"atype":"shutdown","uuid":{"$binary":"BwcHBwcHBwcHBwcHBwcHBw==","$type":"04"},"result":0}"#;
        assert_eq!(*lines.0.lock(), format!("{line}\n"));
        let refused = AuditLog::new(lines, AuditFormat::Json, Some("{ $nonesuch: 1 }"));
        assert!(refused.is_err());
    }
}
