//! What a new server begins with: a user, and what the scripts beside it set up.
//!
//! Owns when that is done: while there is nothing yet. A server of its own does it before it lets anybody in, or
//! does not start; in a set it is for the first primary, and the user can log in before there is one.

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

/// How often a member looks whether it is the one to do it.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// After which it is tried again when it failed.
const AGAIN_AFTER: Duration = Duration::from_secs(10);

/// A file that is there while a server is set up, and stays when that does not come to its end.
const UNFINISHED: &str = "initializing";

struct Beginning {
    server: Arc<Server>,
    shutdown: Arc<Shutdown>,
    user: Option<FirstUser>,
    scripts: Arc<InitScripts>,
}

/// Does it, or sees to it that it will be done.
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
    /// What is half set up would look well at the next start, so there is none.
    async fn make_alone(&self, data: Option<&Path>) -> Result<(), String> {
        let Some(note) = data.map(|data| data.join(UNFINISHED)) else { return self.make().await };
        let failed = |error: std::io::Error| format!("{}: {error}", note.display());
        if note.exists() {
            return Err(format!(
                "The scripts that set up this server did not come to their end: begin again with an \
                 empty directory, or remove {}",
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
                    "The set cannot be given what it is to begin with yet"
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

    /// Whether there is nothing but what servers keep for themselves, and scripts to change that.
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
            return Err("The first user cannot be created: no answer".to_owned());
        };
        if let Some(why) = answer.body.as_raw().get("errmsg").and_then(RawValue::as_str) {
            return Err(format!("The first user cannot be created: {why}"));
        }
        tracing::info!(target: "ACCESS", id = 7_100_102, user = name, "The first user was created");
        Ok(())
    }
}

/// The server as a client of its own, who may do everything.
fn own_client() -> Arc<Client> {
    let client = Arc::new(Client::new(0, None));
    client.login.enter_as_server();
    client
}
