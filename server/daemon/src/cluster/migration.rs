//! Runs a live migration's job while this member is the primary.

use crate::process::shutdown::Shutdown;
use crate::storage::data_directory::RESTORED_MIGRATION;
use quire_bson::DocBuf;
use quire_dispatch::Response;
use quire_execution::wait::{BoxedFuture, Either, race};
use quire_protocol::Request;
use quire_request::client::Client;
use quire_server_state::Server;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;

const RETRY_DELAY: Duration = Duration::from_secs(10);

pub(crate) async fn keep_migrating(
    server: Arc<Server>,
    shutdown: Arc<Shutdown>,
    data: Option<PathBuf>,
) {
    loop {
        quire_migration::wait_until_needed(&server).await;
        if let Some(marker) =
            data.as_ref().map(|it| it.join(RESTORED_MIGRATION)).filter(|it| it.exists())
        {
            if quire_migration::control::stop_after_restore(&server).await.is_err()
                || std::fs::remove_file(marker).is_err()
            {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            continue;
        }
        let (server, shutdown) = (server.clone(), shutdown.clone());
        // The job computes and reads the disk for long periods, so it has its own thread.
        let job = move || {
            Handle::current()
                .block_on(race(shutdown.started(), quire_migration::run(&server, execute)))
        };
        if let Ok(Either::Second(Err(error))) = tokio::task::spawn_blocking(job).await {
            tracing::error!(target: "REPL", id = 7_400_003, error = %error, "Failed to read the migration's state");
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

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
