//! Records of operations in `system.profile`.
//!
//! Owns the form of a record, and writing it through the same path as any other document. Writing
//! a record is not a command, so one record never causes the next.

use crate::client::Client;
use crate::redaction;
use crate::reported::Reported;
use crate::server::{Context, Server};
use quire_bson::{DocBuf, DocBuilder, RawValue, doc};
use quire_documents::{Layout, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::race;
use quire_execution::writes::{self, InsertOptions};
use quire_execution::{NewCollection, create_collection};

const COLLECTION: &str = "system.profile";

/// The collection's size; as in MongoDB it holds the last of the records.
const COLLECTION_BYTES_MAX: i64 = 1 << 20;

/// The bytes of a command in its record.
const COMMAND_BYTES_MAX: usize = 50_000;

/// Creates the collection for a database's records unless it is there.
pub async fn ensure_collection(server: &Server, database: &str) -> Result<Namespace> {
    let namespace = crate::server::namespace(database, COLLECTION)?;
    let group = server.group_to_write(database)?;
    let is_capped =
        group.documents.catalog().find(&namespace).map(|found| found.capped().is_some());
    match is_capped {
        Some(true) => {}
        // It would keep all records for ever.
        Some(false) => {
            let why = format!("{namespace} exists but isn't capped");
            return Err(CommandError::new(Code::NamespaceExists, why));
        }
        None => {
            let options = DocBuf::from(&doc! { "capped": true, "size": COLLECTION_BYTES_MAX });
            let new =
                NewCollection { namespace: namespace.clone(), options, layout: Layout::ByRevision };
            create_collection(&group.sequencer, server, &new).await?;
        }
    }
    Ok(namespace)
}

/// Writes a record into the database that it is about. That it cannot be written is no fault of what it
/// tells of.
pub async fn write(context: &Context<'_>, reported: &Reported<'_>) {
    let Some((database, _)) = reported.namespace.split_once('.') else { return };
    // While writes are held for a backup, the command that releases them must not wait for them.
    // Nor can anything be written on a member that is not primary.
    let server = context.server;
    if server.group.sequencer.holds() > 0 || !server.takes_writes() {
        return;
    }
    let record = record(context, reported);
    race(insert(context, database, record), context.operation.stopped()).await;
}

async fn insert(context: &Context<'_>, database: &str, record: DocBuf) {
    let server = context.server;
    let outcome = async {
        let namespace = ensure_collection(server, database).await?;
        let constants = context.constants(None, quire_query::ValueOrder::BYTES)?;
        let writer = context.internal_writer(&namespace, &constants, true);
        let options = InsertOptions { ordered: true, keep_empty_timestamps: true, refuse: None };
        writes::insert(&writer, &[record.as_raw()], options).await
    };
    let failed = match outcome.await {
        Ok(inserted) => inserted.errors.into_iter().next().map(|(_, error)| error),
        Err(error) => Some(error),
    };
    if let Some(error) = failed {
        tracing::warn!(
            target: "COMMAND",
            id = 20703,
            db = database,
            error = error.message(),
            "An operation could not be recorded in system.profile"
        );
    }
}

/// The record of what has run.
pub fn record(context: &Context<'_>, reported: &Reported<'_>) -> DocBuf {
    let mut b = DocBuilder::new();
    b.append_str("op", reported.operation);
    b.append_str("ns", &reported.namespace);
    b.append_bson("command", &redaction::command(reported.body, COMMAND_BYTES_MAX).into());
    if let Some(command) = reported.originating {
        let command = redaction::command(command, COMMAND_BYTES_MAX);
        b.append_bson("originatingCommand", &command.into());
    }
    if let Some(cursor) = reported.cursor {
        b.append_i64("cursorid", cursor);
    }
    for (name, n) in reported.counted() {
        b.append_i64(name, i64::try_from(n).unwrap_or(i64::MAX));
    }
    if reported.sorted {
        b.append_bool("hasSortStage", true);
    }
    if reported.used_disk {
        b.append_bool("usedDisk", true);
    }
    if reported.cursor_exhausted {
        b.append_bool("cursorExhausted", true);
    }
    b.append_i32("numYield", 0);
    // Nothing waits for one that it would tell of.
    b.append_with("locks", |_| ());
    if let Some(error) = reported.error {
        b.append_i32("ok", 0);
        b.append_str("errMsg", error.message());
        b.append_str("errName", &error.code().name());
        b.append_i32("errCode", error.code().number());
    }
    if let Some(bytes) = reported.reply_bytes {
        b.append_i32("responseLength", i32::try_from(bytes).unwrap_or(i32::MAX));
    }
    b.append_str("protocol", "op_msg");
    b.append_i32("millis", i32::try_from(reported.millis()).unwrap_or(i32::MAX));
    if let Some(plan) = &reported.plan {
        b.append_str("planSummary", plan);
    }
    if let Some(hash) = reported.shape_hash() {
        b.append_str("queryShapeHash", &hash);
    }
    b.append("ts", RawValue::DateTime(context.server.now_millis()));
    append_client(&mut b, context.client);
    b.finish()
}

/// Who it was, and from where.
fn append_client(b: &mut DocBuilder, client: &Client) {
    b.append_str("client", &client.address_text());
    if let Some(name) = client.app_name() {
        b.append_str("appName", name);
    }
    let user = client.login.current();
    b.append_array("allUsers", |list| {
        if let Some(user) = &user {
            list.push_with(|b| user.name.append(b));
        }
    });
    b.append_str("user", &user.map_or_else(String::new, |user| user.name.to_string()));
}
