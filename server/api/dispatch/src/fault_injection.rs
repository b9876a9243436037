//! The `failCommand` fail point: matches it against a request, logs the match, and blocks the
//! request if configured to.
//!
//! Its other actions, such as returning an error, are applied during dispatch and when the reply is
//! completed.

use quire_execution::wait::race;
use quire_failpoints::{FailCommand, FailPointRequest};
use quire_request::client::Client;
use quire_request::command::CommandProperties;
use quire_request::operations::Operation;
use quire_server_state::Server;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Evaluates `failCommand` before a request starts. As in MongoDB, its delay does not count towards
/// `maxTimeMS`.
pub async fn before_command(
    server: &Server,
    client: &Client,
    command: &CommandProperties,
    operation: &Operation,
) -> Option<Arc<FailCommand>> {
    let thread = client.name();
    let request = FailPointRequest {
        command: command.name,
        aliases: command.aliases,
        namespace: &operation.namespace,
        app_name: client.app_name_at(operation.body.as_raw()),
        thread: &thread,
        is_internal: client.is_internal(),
    };
    let takes_write_concern = command.data_use.takes_write_concern();
    let point = &server.failpoints().fail_command;
    let injected = point.enter_if(|data| data.applies_to(&request, takes_write_concern))?;
    tracing::info!(
        target: "COMMAND",
        id = 7_100_070,
        ctx = thread,
        command = command.name,
        "Fail point 'failCommand' activated"
    );
    if injected.is_tripwire && injected.ends_command() {
        server.counters().asserts_tripwire.fetch_add(1, Ordering::Relaxed);
        tracing::error!(
            target: "ASSERT",
            id = 4_457_000,
            ctx = thread,
            command = command.name,
            "Tripwire assertion"
        );
    }
    if let Some(block) = injected.block {
        race(server.host().sleep(block), operation.stopped()).await;
    }
    Some(injected)
}
