//! Init scripts for a new server.
//!
//! The `.js` files run in order on a dedicated thread, stopping at the first failure.

use super::internal_client;
use quire_bson::{DocBuf, Document};
use quire_config::FirstStart;
use quire_dispatch::Response;
use quire_errors::{Code, CommandError};
use quire_execution::wait::{Either, race};
use quire_javascript::{RunCommand, ShellScript};
use quire_process::shutdown::Shutdown;
use quire_protocol::Request;
use quire_query::scripts::Check;
use quire_request::host::BlockingWork;
use quire_request::reply::error_reply;
use quire_server_state::Server;
use std::path::Path;
use std::sync::Arc;
use tokio::runtime::Handle;

/// The name and source of each script, sorted by name, which is the execution order.
#[derive(Debug)]
pub(super) struct InitScripts {
    files: Vec<(String, String)>,
    /// The initial database of each script.
    database: String,
}

impl InitScripts {
    /// Reads all scripts up front, so that unreadable or unsupported files are detected before any
    /// runs.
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
                    "{}: shell scripts are not supported; rewrite it as a mongosh .js script",
                    path.display()
                ));
            }
            _ => tracing::warn!(
                target: "CONTROL",
                id = 7_100_105,
                file = name,
                "Ignoring a file in the init script directory that is not a .js script"
            ),
        }
    }
    files.sort();
    Ok(files)
}

/// Runs all scripts on a dedicated thread, which blocks while their commands execute.
pub(super) async fn run(
    server: &Arc<Server>,
    shutdown: &Arc<Shutdown>,
    scripts: &Arc<InitScripts>,
) -> Result<(), String> {
    let host = server.host();
    let run = run_command(server.clone(), shutdown.clone());
    let shutdown = shutdown.clone();
    let check: Check = Arc::new(move || match shutdown.has_started() {
        false => Ok(()),
        true => Err(shutdown_error()),
    });

    let scripts = scripts.clone();
    let work = move || run_all(&run, &scripts, &check);
    let outcome = host.run_blocking(BlockingWork::Long, work).await;
    outcome.map_err(|_| "the init script thread terminated unexpectedly".to_owned())?
}

fn run_all(run: &RunCommand, scripts: &InitScripts, check: &Check) -> Result<(), String> {
    let environment: Vec<(String, String)> = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect();
    for (name, source) in &scripts.files {
        tracing::info!(target: "CONTROL", id = 7_100_106, script = name, "Running init script");
        let database = &scripts.database;
        let script = ShellScript { name, source, database, environment: &environment };
        let ran = script.run(check.clone(), run);

        // A script that has caught the error of an interrupted command is still incomplete.
        ran.and_then(|()| check()).map_err(|error| format!("{name}: {}", error.message()))?;
    }
    Ok(())
}

/// Returns the function that executes a script's commands. A shutdown cancels a waiting command.
fn run_command(server: Arc<Server>, shutdown: Arc<Shutdown>) -> RunCommand {
    let runtime = Handle::current();
    let client = internal_client();
    Arc::new(move |database: &str, command: &Document| {
        let request = Request::embedded(database, DocBuf::from(command).as_raw());
        let response = quire_dispatch::run(&server, &client, &request);
        match runtime.block_on(race(shutdown.started(), response)) {
            Either::First(()) => error_reply(&shutdown_error()),
            Either::Second(Response::Answer(answer)) => answer.body,
            Either::Second(Response::HangUp) => {
                error_reply(&CommandError::new(Code::HostUnreachable, "connection closed"))
            }
        }
    })
}

fn shutdown_error() -> CommandError {
    CommandError::new(Code::InterruptedAtShutdown, "the server is shutting down")
}

#[cfg(test)]
mod tests {
    use super::{FirstStart, InitScripts};
    use std::fs::write;

    #[test]
    fn scripts_are_sorted_and_shell_scripts_rejected() {
        let directory = tempfile::tempdir().expect("a directory");
        let path_of = |name: &str| directory.path().join(name);
        let read = || {
            let scripts = Some(directory.path().to_owned());
            InitScripts::read(&FirstStart { user: None, scripts, database: "test".to_owned() })
        };
        assert!(read().expect("nothing to run").is_empty());
        for name in ["b.js", "a.js", "notes.txt"] {
            write(path_of(name), name).expect("written");
        }
        let files = read().expect("scripts").files;
        assert_eq!(files.iter().map(|(name, _)| &**name).collect::<Vec<_>>(), ["a.js", "b.js"]);
        write(path_of("c.sh"), "mongosh").expect("written");
        assert!(read().expect_err("shell scripts are rejected").contains("c.sh"));
    }
}
