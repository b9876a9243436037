//! The audit log: records authentication, authorisation failures and administrative changes.
//!
//! Records use MongoDB's format and can be filtered. A record is written before the client receives
//! the reply, so every acknowledged change is in the log. A client can interrupt its own operation, so
//! records are built and filtered outside that operation's limits.

mod batch;
mod commands;
mod database_replacement;
mod direct_auth_mutation;
mod filter_parser;
mod queue;
mod record;

pub use commands::{AuditContext, AuditedCommand};
pub use queue::AuditQueue;

use crate::SecurityState;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_bson::{DocBuf, Document, doc};
use quire_compat::json;
use quire_errors::{CommandError, Result};
use quire_memory::Tenant;
use quire_query::interruption::supervised;
use quire_query::spill::SpillStore;
use quire_request::client::Client;
use quire_telemetry::profiling::ProfileFilter;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The destination of audit records.
pub trait AuditSink: Send + Sync {
    /// Writes a record, returning once the operating system has accepted it or the write has
    /// failed.
    fn write(&self, record: &[u8]);

    fn rotate(&self) -> Result<(), String>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditFormat {
    /// One JSON record per line.
    Json,
    /// Concatenated BSON documents, as in a `mongodump` file.
    Bson,
}

#[derive(Clone, Debug, PartialEq)]
pub struct AuditEvent {
    /// MongoDB's action type (`atype`).
    pub kind: &'static str,
    pub param: Document,
    /// 0 on success, otherwise the error code.
    pub result: i32,
}

pub struct AuditLog {
    sink: Arc<dyn AuditSink>,
    format: AuditFormat,
    filter: Option<ProfileFilter>,
    /// Without a queue, each request writes its own records.
    queue: Option<Arc<AuditQueue>>,
    records_built: AtomicU64,
}

impl AuditLog {
    /// Creates an audit log. `filter` is a query in shell syntax that selects the records to write.
    pub fn new(
        sink: Arc<dyn AuditSink>,
        format: AuditFormat,
        filter: Option<&str>,
    ) -> Result<AuditLog> {
        let filter = match filter {
            None => None,
            Some(text) => {
                let condition = filter_parser::read(text).map_err(CommandError::failed_to_parse)?;
                Some(ProfileFilter::parse(DocBuf::from(&condition).as_raw(), &Arc::default())?)
            }
        };
        Ok(AuditLog { sink, format, filter, queue: None, records_built: AtomicU64::new(0) })
    }

    /// Sends all records through a queue, for a sink that can block. The caller must run its writer.
    pub fn start_queue(&mut self, spill: Option<Arc<dyn SpillStore>>) -> Arc<AuditQueue> {
        self.queue.insert(Arc::new(AuditQueue::new(self.sink.clone(), spill))).clone()
    }

    pub fn rotate(&self) -> Result<(), String> {
        self.sink.rotate()
    }

    /// Returns the number of records so far, including those that the filter has rejected. It shows that a command with
    /// many records is making progress.
    pub fn records_built(&self) -> u64 {
        self.records_built.load(Ordering::Relaxed)
    }

    /// Writes or queues those of one command's records that the filter selects.
    fn write(
        &self,
        client: Option<&Client>,
        records: impl IntoIterator<Item = Document>,
        connection: &[u8],
    ) {
        let counted = records.into_iter().inspect(|_| {
            self.records_built.fetch_add(1, Ordering::Relaxed);
        });
        let selected = counted.filter(|record| self.selects(record));
        let encoded = selected.map(|record| self.encode(record, connection));
        match &self.queue {
            Some(queue) => queue.push(client, encoded),
            None => encoded.for_each(|record| self.sink.write(&record)),
        }
    }

    fn selects(&self, record: &Document) -> bool {
        // Keep the record if the filter fails or needs omitted roles, because the client may have caused that.
        let is_selected = self.filter.as_ref().map(|filter| {
            let is_incomplete = record.contains_key("omittedRoles") && filter.may_read("roles")?;
            if is_incomplete { Ok(true) } else { filter.matches(DocBuf::from(record).as_raw()) }
        });
        !matches!(is_selected, Some(Ok(false)))
    }

    fn encode(&self, mut record: Document, connection: &[u8]) -> Vec<u8> {
        match self.format {
            AuditFormat::Bson => DocBuf::from(&record).into_bytes(),
            AuditFormat::Json => {
                // Use the legacy Extended JSON form for binary data; audit log consumers support no
                // other.
                let id = doc! { "$binary": STANDARD.encode(connection), "$type": "04" };
                record.insert("uuid", id);
                let mut line = json::text(&record);
                line.push('\n');
                line.into_bytes()
            }
        }
    }
}

impl SecurityState {
    /// Waits while the audit log's destination is too far behind with the tenant's events. Call it before
    /// a request that may be audited.
    pub async fn wait_for_audit_capacity(&self, client: &Client, tenant: impl FnOnce() -> Tenant) {
        if let Some(queue) = self.audit_queue() {
            queue.admit(client, tenant()).await;
        }
    }

    /// Waits until the client's events have been written. Call it before replying.
    pub async fn wait_for_audit_events(&self, client: &Client) {
        if let Some(queue) = self.audit_queue() {
            queue.wait_for_records_of(client).await;
        }
    }

    fn audit_queue(&self) -> Option<&AuditQueue> {
        self.audit_log.as_ref()?.queue.as_deref()
    }
}

/// Runs `work` so that no time limit, kill or shortage of memory can end it.
fn uninterrupted(work: impl FnOnce()) {
    supervised(&mut None, work);
}

#[cfg(test)]
mod tests {
    use super::{AuditFormat, AuditLog, AuditSink};
    use parking_lot::Mutex;
    use quire_bson::doc;
    use std::sync::Arc;

    #[derive(Default)]
    pub(super) struct Lines(pub(super) Mutex<String>);

    impl AuditSink for Lines {
        fn write(&self, record: &[u8]) {
            self.0.lock().push_str(std::str::from_utf8(record).unwrap());
        }

        fn rotate(&self) -> Result<(), String> {
            Ok(())
        }
    }

    #[test]
    fn record_is_kept_if_the_filter_fails() {
        let lines = Arc::new(Lines::default());
        let filter = r#"{ $expr: { $gt: [{ $toInt: "$name" }, 5] } }"#;
        let log = AuditLog::new(lines.clone(), AuditFormat::Json, Some(filter)).unwrap();
        for name in ["1", "7", "not a number"] {
            log.write(None, [doc! {"name": name}], &[7; 16]);
        }

        assert_eq!(lines.0.lock().lines().count(), 2);
        assert!(lines.0.lock().contains("not a number"));
    }

    #[test]
    fn json_format_uses_legacy_binary_encoding() {
        let lines = Arc::new(Lines::default());
        let log = AuditLog::new(lines.clone(), AuditFormat::Json, None).unwrap();
        log.write(None, [doc! {"atype": "shutdown", "uuid": 1, "result": 0}], &[7; 16]);
        let line = r#"{"atype":"shutdown","uuid":{"$binary":"BwcHBwcHBwcHBwcHBwcHBw==","$type":"04"},"result":0}"#;
        assert_eq!(*lines.0.lock(), format!("{line}\n"));
        let refused = AuditLog::new(lines, AuditFormat::Json, Some("{ $nonesuch: 1 }"));
        assert!(refused.is_err());
    }
}
