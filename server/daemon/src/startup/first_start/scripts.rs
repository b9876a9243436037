//! The scripts that set up a new server.
//!
//! Owns which files they are, and the thread on which they run one after the other. The first that fails is the
//! last.

use super::own_client;
use crate::process::shutdown::Shutdown;
use quire_bson::{DocBuf, Document};
use quire_config::FirstStart;
use quire_context::Server;
use quire_dispatch::Response;
use quire_errors::{Code, CommandError};
use quire_javascript::{RunCommand, ShellScript};
use quire_protocol::Request;
use quire_query::scripts::Check;
use quire_request::reply::error_reply;
use std::path::Path;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// The stack of their thread: what the engine may use of it, and the server's own share below.
const STACK_BYTES: usize = 4 << 20;

/// Names with their texts, in the order in which they run: that of their names.
#[derive(Debug)]
pub(super) struct InitScripts {
    files: Vec<(String, String)>,
    /// With which each begins.
    database: String,
}

impl InitScripts {
    /// Reads them all, so that what cannot be read or run is known before anything is done.
    pub(super) fn read(first: &FirstStart) -> Result<InitScripts, String> {
        let directory = first.scripts.as_deref().filter(|directory| directory.exists());
        let files = directory.map(read_directory).transpose()?.unwrap_or_default();
        Ok(InitScripts { files, database: first.database.clone() })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.files.is_empty()
    }
}

fn read_directory(directory: &Path) -> Result<Vec<(String, String)>, String> {
    let failed = |error: std::io::Error| format!("{}: {error}", directory.display());
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("js") => {
                let source = std::fs::read_to_string(&path);
                files.push((name, source.map_err(|error| format!("{}: {error}", path.display()))?));
            }
            Some("sh") => {
                return Err(format!(
                    "{}: there is no shell here that could run it; write it as a .js for mongosh",
                    path.display()
                ));
            }
            _ => tracing::warn!(
                target: "CONTROL",
                id = 7_100_105,
                file = name,
                "A file among the scripts for a new server is none, and ignored"
            ),
        }
    }
    files.sort();
    Ok(files)
}

/// Runs them all on a thread of their own, which they block while their commands run.
pub(super) async fn run(
    server: &Arc<Server>,
    shutdown: &Arc<Shutdown>,
    scripts: &Arc<InitScripts>,
) -> Result<(), String> {
    let (answer, answered) = oneshot::channel();
    let (server, scripts, runtime) = (server.clone(), scripts.clone(), Handle::current());
    let ending = shutdown.clone();
    let check: Check = Arc::new(move || match ending.has_begun() {
        false => Ok(()),
        true => Err(CommandError::new(Code::InterruptedAtShutdown, "the server goes down")),
    });
    let work = move || drop(answer.send(run_all(&server, &runtime, &scripts, &check)));
    let thread = std::thread::Builder::new().name("script".to_owned()).stack_size(STACK_BYTES);
    thread.spawn(work).map_err(|error| format!("no thread for scripts: {error}"))?;
    answered.await.map_err(|_| "the thread of the scripts gave up".to_owned())?
}

fn run_all(
    server: &Arc<Server>,
    runtime: &Handle,
    scripts: &InitScripts,
    check: &Check,
) -> Result<(), String> {
    let run = run_command(server.clone(), runtime.clone());
    let environment: Vec<(String, String)> = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect();
    for (name, source) in &scripts.files {
        tracing::info!(target: "CONTROL", id = 7_100_106, script = name, "Running a script");
        let database = &scripts.database;
        let script = ShellScript { name, source, database, environment: &environment };
        let ran = script.run(&server.workspace().memory, check.clone(), &run);
        ran.map_err(|error| format!("{name}: {}", error.message()))?;
    }
    Ok(())
}

fn run_command(server: Arc<Server>, runtime: Handle) -> RunCommand {
    let client = own_client();
    Arc::new(move |database: &str, command: &Document| {
        let request = Request::part(database, DocBuf::from(command).as_raw());
        match runtime.block_on(quire_dispatch::run(&server, &client, &request)) {
            Response::Answer(answer) => answer.body,
            Response::HangUp => {
                error_reply(&CommandError::new(Code::HostUnreachable, "connection closed"))
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::{FirstStart, InitScripts};
    use std::fs::write;

    #[test]
    fn scripts_run_in_the_order_of_their_names_and_what_cannot_run_is_refused() {
        let directory = tempfile::tempdir().expect("a directory");
        let place = |name: &str| directory.path().join(name);
        let read = || {
            let scripts = Some(directory.path().to_owned());
            InitScripts::read(&FirstStart { user: None, scripts, database: "test".to_owned() })
        };
        assert!(read().expect("nothing to run").is_empty());
        for name in ["b.js", "a.js", "notes.txt"] {
            write(place(name), name).expect("written");
        }
        let files = read().expect("scripts").files;
        assert_eq!(files.iter().map(|(name, _)| &**name).collect::<Vec<_>>(), ["a.js", "b.js"]);
        write(place("c.sh"), "mongosh").expect("written");
        assert!(read().expect_err("no shell").contains("c.sh"));
    }
}
