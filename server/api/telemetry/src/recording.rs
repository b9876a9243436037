//! The format of a record in `system.profile`.

use crate::operation_report::OperationReport;
use quire_bson::{DocBuf, DocBuilder, RawValue};
use quire_request::client::Client;
use quire_request::redaction;

/// Maximum size of a command in a profiler record.
const COMMAND_BYTES_MAX: usize = 50_000;

/// Builds the profiler record of an operation.
pub fn record(client: &Client, reported: &OperationReport<'_>, now_millis: i64) -> DocBuf {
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
    // `locks` is always empty, because Quire has no lock manager.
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
    b.append("ts", RawValue::DateTime(now_millis));
    append_client(&mut b, client);
    b.finish()
}

/// Appends the client's address, application name and user.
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
