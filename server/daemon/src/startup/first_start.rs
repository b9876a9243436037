//! First-start initialisation: creates the first user and runs the init scripts.
//!
//! This happens only while the server has no users or data. A server without peers does it before
//! accepting connections, and fails to start on error. In a replica set the first primary does it,
//! and the user can log in even before then.

mod scripts;

use crate::process::exit::FatalError;
use crate::process::shutdown::Shutdown;
use quire_bson::{DocBuf, RawValue, doc};
use quire_config::exit::FAILURE;
use quire_config::{FirstStart, FirstUser};
use quire_context::Server;
use quire_dispatch::Response;
use quire_protocol::Request;
use quire_request::client::Client;
use quire_security::access::{expect_first_user, lacks_first_user};
use scripts::InitScripts;
use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// How often a member checks whether it has become primary.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Retry delay after a failed initialisation.
const AGAIN_AFTER: Duration = Duration::from_secs(10);

/// A marker file that exists during initialisation and remains if it does not complete.
const UNFINISHED: &str = "initializing";

struct Beginning {
    server: Arc<Server>,
    shutdown: Arc<Shutdown>,
    user: Option<FirstUser>,
    scripts: Arc<InitScripts>,
}

/// Initialises the server now or, in a replica set, starts a task that does so on the first
/// primary.
pub(crate) async fn provide(
    server: &Arc<Server>,
    shutdown: &Arc<Shutdown>,
    first: &FirstStart,
    data: Option<&Path>,
) -> Result<(), FatalError> {
    let failed = |why: String| FatalError::new(FAILURE, why);
    let scripts = Arc::new(InitScripts::read(first).map_err(failed)?);
    let (server, shutdown, user) = (server.clone(), shutdown.clone(), first.user.clone());
    let beginning = Beginning { server, shutdown, user, scripts };
    if beginning.server.replica_set().is_none_or(|set| set.is_lone()) {
        return beginning.make_alone(data).await.map_err(failed);
    }
    if let Some(user) = beginning.user.as_ref().filter(|_| beginning.lacks_user()) {
        expect_first_user(beginning.server.security(), &user.name, user.password.reveal())
            .map_err(|error| failed(format!("The first user cannot be created: {error}")))?;
    }
    tokio::spawn(async move {
        let shutdown = beginning.shutdown.clone();
        tokio::select! {
            () = shutdown.begun() => {}
            () = beginning.make_in_set() => {}
        }
    });
    Ok(())
}

impl Beginning {
    /// Initialises a server without peers. After an incomplete initialisation the server refuses to
    /// start, since it would otherwise look healthy.
    async fn make_alone(&self, data: Option<&Path>) -> Result<(), String> {
        let Some(note) = data.map(|data| data.join(UNFINISHED)) else { return self.make().await };
        let failed = |error: std::io::Error| format!("{}: {error}", note.display());
        if note.exists() {
            return Err(format!(
                "A previous run of the init scripts did not complete. Start again with an empty \
                 data directory, or remove {}",
                note.display()
            ));
        }
        if !self.lacks_data() {
            return self.make().await;
        }
        File::create(&note).map_err(failed)?;
        self.make().await?;
        std::fs::remove_file(&note).map_err(failed)
    }

    async fn make_in_set(&self) {
        while self.lacks_user() || self.lacks_data() {
            if !self.server.groups().takes_writes() {
                tokio::time::sleep(LOOK_EVERY).await;
            } else if let Err(why) = self.make().await {
                tracing::error!(
                    target: "CONTROL",
                    id = 7_100_103,
                    error = why,
                    "Failed to initialise the replica set with the first user and init scripts; \
                     will retry"
                );
                tokio::time::sleep(AGAIN_AFTER).await;
            } else if !self.lacks_user() {
                return;
            }
        }
    }

    fn lacks_user(&self) -> bool {
        self.user.is_some() && lacks_first_user(self.server.security()).unwrap_or(true)
    }

    /// Returns whether there are init scripts and no user databases exist yet.
    fn lacks_data(&self) -> bool {
        let catalog = self.server.groups().metadata().documents.catalog();
        let is_own = |database: &str| ["admin", "config", "local"].contains(&database);
        !self.scripts.is_empty() && catalog.databases().all(is_own)
    }

    async fn make(&self) -> Result<(), String> {
        let lacks_data = self.lacks_data();
        if let Some(user) = self.user.as_ref().filter(|_| self.lacks_user()) {
            self.make_user(user).await?;
        }
        if lacks_data {
            scripts::run(&self.server, &self.shutdown, &self.scripts).await?;
        }
        Ok(())
    }

    async fn make_user(&self, user: &FirstUser) -> Result<(), String> {
        let (name, password) = (&*user.name, user.password.reveal());
        let command = doc! { "createUser": name, "pwd": password, "roles": ["root"] };
        let request = Request::part("admin", DocBuf::from(&command).as_raw());
        let client = own_client();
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

/// Returns an internal client with all privileges.
fn own_client() -> Arc<Client> {
    let client = Arc::new(Client::new(0, None));
    client.login.enter_as_server();
    client
}
