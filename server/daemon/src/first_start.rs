//! First-start initialisation: creates the first user and runs the init scripts.
//!
//! Initialisation runs only while the server has no users or data. A server without peers runs it
//! before accepting connections, and fails to start on error. In a replica set, the first primary
//! runs it, and the first user can log in even before a primary is elected.

mod scripts;

use quire_bson::{DocBuf, RawValue, doc};
use quire_config::exit::FAILURE;
use quire_config::{FirstStart, FirstUser};
use quire_dispatch::Response;
use quire_process::exit::FatalError;
use quire_process::shutdown::Shutdown;
use quire_protocol::Request;
use quire_request::client::Client;
use quire_request::operations::Stop;
use quire_security::access_control::{expect_first_user, needs_first_user};
use quire_server_state::Server;
use quire_tasks::{Next, RoundResult, Task};
use scripts::InitScripts;
use std::fs::File;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// How often a member checks whether it has become primary.
const POLL_EVERY: Duration = Duration::from_millis(500);

/// A marker file that exists during initialisation and remains if it does not complete.
const MARKER_FILE: &str = "initializing";

struct Initialisation {
    server: Arc<Server>,
    shutdown: Arc<Shutdown>,
    user: Option<FirstUser>,
    scripts: Arc<InitScripts>,
}

/// Initialises the server now or, in a replica set, starts a task that does so on the first
/// primary.
pub(crate) async fn initialise(
    server: &Arc<Server>,
    shutdown: &Arc<Shutdown>,
    first: &FirstStart,
    data: Option<&Path>,
) -> Result<(), FatalError> {
    let failed = |why: String| FatalError::new(FAILURE, why);
    let scripts = Arc::new(InitScripts::read(first).map_err(failed)?);
    let user = first.user.clone();
    let initialisation =
        Initialisation { server: server.clone(), shutdown: shutdown.clone(), user, scripts };

    if server.replica_set().is_none_or(|set| set.is_standalone()) {
        // The shutdown sequence, which interrupts operations, runs only after a completed startup.
        let mut running = pin!(initialisation.run_without_peers(data));
        tokio::select! {
            outcome = &mut running => return outcome.map_err(failed),
            () = shutdown.started() => server.operations().stop_all(Stop::ShuttingDown),
        }
        return running.await.map_err(failed);
    }

    if let Some(user) = initialisation.user.as_ref().filter(|_| initialisation.lacks_user()) {
        expect_first_user(initialisation.server.security(), &user.name, user.password.reveal())
            .map_err(|error| failed(format!("The first user cannot be created: {error}")))?;
    }
    let task = Task::new("first-start");
    server.tasks().spawn(task, Arc::new(initialisation), Initialisation::run_in_replica_set);
    Ok(())
}

impl Initialisation {
    /// Initialises a server without peers. Refuses to start if an earlier initialisation was
    /// incomplete.
    async fn run_without_peers(&self, data: Option<&Path>) -> Result<(), String> {
        let Some(marker) = data.map(|data| data.join(MARKER_FILE)) else {
            return self.run_once().await;
        };
        let failed = |error: std::io::Error| format!("{}: {error}", marker.display());
        if marker.exists() {
            return Err(format!(
                "A previous run of the init scripts did not complete. Start again with an empty \
                 data directory, or remove {}",
                marker.display()
            ));
        }
        if !self.lacks_data() {
            return self.run_once().await;
        }
        File::create(&marker).map_err(failed)?;
        self.run_once().await?;
        std::fs::remove_file(&marker).map_err(failed)
    }

    async fn run_in_replica_set(self: Arc<Self>) -> RoundResult {
        if !self.lacks_user() && !self.lacks_data() {
            return Ok(Next::Finished);
        }
        if !self.server.groups().accepts_writes() {
            return Ok(Next::After(POLL_EVERY));
        }

        // Log this as an error, because a script that has written data is not run again.
        self.run_once().await.inspect_err(|error| {
            tracing::error!(
                target: "CONTROL",
                id = 7_100_103,
                error,
                "Failed to initialise the replica set with the first user and init scripts"
            );
        })?;
        Ok(if self.lacks_user() { Next::NOW } else { Next::Finished })
    }

    fn lacks_user(&self) -> bool {
        self.user.is_some() && needs_first_user(self.server.security()).unwrap_or(true)
    }

    /// Returns whether there are init scripts and no user databases exist yet.
    fn lacks_data(&self) -> bool {
        let catalog = self.server.groups().metadata().documents.catalog();
        let is_own = |database: &str| ["admin", "config", "local"].contains(&database);
        !self.scripts.is_empty() && catalog.databases().all(is_own)
    }

    async fn run_once(&self) -> Result<(), String> {
        let lacks_data = self.lacks_data();
        if let Some(user) = self.user.as_ref().filter(|_| self.lacks_user()) {
            self.create_user(user).await?;
        }
        if lacks_data {
            scripts::run(&self.server, &self.shutdown, &self.scripts).await?;
        }
        Ok(())
    }

    async fn create_user(&self, user: &FirstUser) -> Result<(), String> {
        let (name, password) = (&*user.name, user.password.reveal());
        let command = doc! { "createUser": name, "pwd": password, "roles": ["root"] };
        let request = Request::embedded("admin", DocBuf::from(&command).as_raw());
        let client = internal_client();
        let Response::Answer(answer) = quire_dispatch::run(&self.server, &client, &request).await
        else {
            return Err("The first user cannot be created: createUser returned no reply".to_owned());
        };
        if let Some(why) = answer.body.as_raw().get("errmsg").and_then(RawValue::as_str) {
            return Err(format!("The first user cannot be created: {why}"));
        }
        tracing::info!(target: "ACCESS", id = 7_100_102, user = name, "The first user was created");
        Ok(())
    }
}

fn internal_client() -> Arc<Client> {
    let client = Arc::new(Client::new(0, None));
    client.login.log_in_as_server();
    client
}
