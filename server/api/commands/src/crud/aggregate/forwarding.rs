//! Forwards `$out` and `$merge` pipelines from a secondary to the primary.
//!
//! A MongoDB secondary reads locally and sends only the writes to the primary. In Quire the primary
//! does both the reads and the writes, on behalf of the client's user. The result is the same,
//! because every member reads only committed data.

use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, Timestamp};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::{Either, in_shared_queue, race};
use quire_memory::{FairSemaphore, PermitDuration};
use quire_replset::ReplicaSet;
use quire_request::arguments::integer;
use quire_request::reply::Reply;
use quire_security::access_control::{IMPERSONATION_ARGUMENT, append_impersonation};
use quire_server_state::Context;
use std::sync::LazyLock;
use std::time::Duration;

/// Maximum number of concurrently forwarded commands. Each opens a connection and derives a login key.
const FORWARDED_MAX: usize = 32;

/// Shares that number between tenants. Further commands wait without a thread.
static PERMITS: LazyLock<FairSemaphore> =
    LazyLock::new(|| FairSemaphore::new(FORWARDED_MAX, PermitDuration::Unbounded));

/// How long to wait for this member to apply the primary's writes before replying.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// Reply fields that this member adds itself, so they are not copied from the primary's reply.
const LOCAL_REPLY_FIELDS: &[&str] =
    &["$clusterTime", "$configTime", "$topologyTime", "ok", "operationTime", "topologyVersion"];

/// Runs the command on the primary and relays its reply.
pub(super) async fn forward_to_primary(context: &Context<'_>) -> Result<Reply> {
    // The primary can change during this wait, so it is determined afterwards.
    let _permit = in_shared_queue(PERMITS.acquire(context.operation.tenant)).await;

    let not_primary = || CommandError::new(Code::NotWritablePrimary, "not primary");
    let set = context.server.replica_set().ok_or_else(not_primary)?;
    let local_status = set.local_status();
    if local_status.primary == local_status.own {
        // This member is the primary but is stepping down.
        return Err(not_primary());
    }
    let host = local_status.primary_host().ok_or_else(not_primary)?.to_string();
    context.operation.survive_step_down();
    let answered = context.server.host().send_command(host.clone(), command(context)?);
    // Also stop waiting if the primary changes, because a paused or partitioned primary neither
    // replies nor closes the connection.
    let answer = match race(answered, set.await_primary_change(&local_status)).await {
        Either::First(answer) => answer.map_err(|why| {
            CommandError::new(Code::HostUnreachable, format!("Error connecting to {host} :: {why}"))
        })?,
        Either::Second(()) => return Err(step_down_error(&host)),
    };
    catch_up(context, set, answer.as_raw()).await;
    if answer.as_raw().get("ok").and_then(integer) != Some(1) {
        return Err(error_from_reply(answer.as_raw()));
    }
    let mut reply = Reply::with(|reply| append_except(reply, answer.as_raw(), LOCAL_REPLY_FIELDS));
    reply.is_from_primary = true;
    Ok(reply)
}

/// Returns the error that clients get when a primary steps down during their write.
fn step_down_error(host: &str) -> CommandError {
    CommandError::new(
        Code::InterruptedDueToReplStateChange,
        format!("operation was interrupted :: caused by :: {host} is no longer primary"),
    )
}

/// Fields that are rewritten or dropped on forwarding, because the primary trusts members more than
/// clients.
const REWRITTEN_FIELDS: &[&str] =
    &[IMPERSONATION_ARGUMENT, "$clusterTime", "$readPreference", "lsid", "maxTimeMS"];

/// Builds the command to forward to the primary, with the remaining `maxTimeMS`. The recipient
/// rejects the command if it is no longer primary.
fn command(context: &Context<'_>) -> Result<DocBuf> {
    let mut command = DocBuilder::new();
    append_except(&mut command, context.body(), REWRITTEN_FIELDS);
    if let Some(lsid) = &context.generic.lsid {
        // Send the `lsid` with the session's user included, because the forwarding member
        // authenticates as a different identity.
        command.append_doc("lsid", lsid.as_raw());
    }
    append_impersonation(context.server.security(), context.client, &mut command)?;
    command.append_with("$readPreference", |preference| {
        preference.append_str("mode", "primary");
    });
    if let Some(left) = context.operation.time_left() {
        // Send at least 1 ms, because `maxTimeMS: 0` means no limit.
        let millis = i64::try_from(left.as_millis()).unwrap_or(i64::MAX).max(1);
        command.append_i64("maxTimeMS", millis);
    }
    Ok(command.finish())
}

fn append_except(builder: &mut DocBuilder, doc: RawDoc<'_>, left_out: &[&str]) {
    for element in doc.iter().filter(|element| !left_out.contains(&element.key())) {
        builder.append_element(element);
    }
}

/// Waits until this member has applied the forwarded command's writes, so that the client's next
/// read on this member sees them.
async fn catch_up(context: &Context<'_>, set: &ReplicaSet, answer: RawDoc<'_>) {
    let Some(RawValue::Timestamp { time, increment }) = answer.get("operationTime") else {
        return;
    };
    let written = Timestamp { time, increment };
    if set.advance_cluster_time(written).is_ok() {
        let waited = set.await_time("operationTime", written);
        race(waited, context.server.host().sleep(CATCH_UP_TIMEOUT)).await;
    }
}

/// Converts the primary's error reply into an error for the client.
fn error_from_reply(answer: RawDoc<'_>) -> CommandError {
    let code = answer.get("code").and_then(integer).and_then(|code| i32::try_from(code).ok());
    let code = code.map_or(Code::InternalError, Code::from_number);
    let message = answer.get("errmsg").and_then(RawValue::as_str).unwrap_or_default();
    let mut extra = DocBuilder::new();
    let own = ["code", "codeName", "errmsg", "errorLabels"];
    append_except(&mut extra, answer, &[LOCAL_REPLY_FIELDS, &own].concat());
    CommandError::new(code, message).with_extra(extra.finish().into_bytes())
}
