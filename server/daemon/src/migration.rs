//! Connects live migration to the command dispatcher, which its crate cannot import.

use quire_bson::DocBuf;
use quire_data_directory::directory::RESTORED_MIGRATION;
use quire_dispatch::Response;
use quire_execution::wait::BoxedFuture;
use quire_protocol::Request;
use quire_request::client::Client;
use quire_server_state::Server;
use std::path::Path;
use std::sync::Arc;

/// Starts the task that runs migrations. `data` is the data directory, if there is one.
pub(crate) fn start(server: &Arc<Server>, data: Option<&Path>) {
    quire_migration::start_key_maintenance(server);

    let restore_marker = data.map(|data| data.join(RESTORED_MIGRATION));
    quire_migration::start_task(server, execute, restore_marker);
}

/// Executes one of the migration's commands with the server's own privileges.
fn execute<'a>(
    server: &'a Arc<Server>,
    database: &'a str,
    command: DocBuf,
) -> BoxedFuture<'a, Option<DocBuf>> {
    Box::pin(async move {
        let mut client = Client::new(0, None);
        client.is_migration = true;
        client.login.log_in_as_server();
        let request = Request::embedded(database, command.as_raw());
        match quire_dispatch::run(server, &Arc::new(client), &request).await {
            Response::Answer(answer) => Some(answer.body.as_raw().into()),
            Response::HangUp => None,
        }
    })
}
