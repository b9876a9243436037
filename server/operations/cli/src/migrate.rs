//! `quired migrate`: sends an action to Quire, and waits for its outcome. The work continues if this
//! process exits.

mod report;

use crate::progress_bar::{CLEAR_LINE, PIPE_INTERVAL};
use quire_bson::{Document, doc};
use quire_config::MigrateSetting;
use quire_config::exit::FAILURE;
use quire_errors::{CommandError, Result};
use quire_migration::{QuerySample, Remote, is_transient};
use quire_process::exit::{FatalError, print};
use quire_transport::wire_client::NetworkConnector;
use report::{is_set, number, text};
use std::io::{BufRead, BufReader, IsTerminal, Write, stderr};
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The phases during which a cut-over, in either direction, has no outcome yet.
const CUTOVER_PHASES: [&str; 5] =
    ["cuttingOver", "aborting", "catchingUp", "returning", "unblocking"];

/// How long the tool waits for Quire to restart or elect a primary.
const OUTAGE_MAX: Duration = Duration::from_secs(60);

pub(crate) fn run(setting: &MigrateSetting) -> Result<(), FatalError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| FatalError::new(FAILURE, error.to_string()))?;
    runtime
        .block_on(migrate(setting))
        .map_err(|error| FatalError::new(FAILURE, format!("Error: {}", error.message())))
}

fn failed(message: impl Into<String>) -> CommandError {
    CommandError::illegal_operation(message)
}

/// Sends the action, waits for its outcome, and prints a report.
async fn migrate(setting: &MigrateSetting) -> Result<()> {
    let quire = Remote::connect(&NetworkConnector, setting.to.reveal()).await?;
    let status = quire.run("admin", doc! { "quireMigrationStatus": 1 }).await;
    let status = status.map_err(|error| {
        failed(format!("cannot use --to as a Quire server: {}", error.message()))
    })?;

    if setting.action == "status" {
        print(&report::status(&status));
        return check_not_stopped(&status);
    }

    // An action that checks the source first replies with the findings.
    let reply = send(&quire, request(setting)?).await?;
    if reply.contains_key("errors") {
        print(&report::check(&reply));
        if !is_set(&reply, "passed") {
            return Err(failed("the check failed, and nothing was written"));
        }
    }

    // While MongoDB stays locked, the migration cannot catch up, so there is nothing to wait for.
    let stays_locked = is_set(&status, "sourceLocked") && !setting.switches.contains(&"unlock");
    let final_status = match setting.action.as_str() {
        "check" => return Ok(()),
        "verify" => return wait_for_verification(&quire).await,
        "cutover" => wait_for_cutover(&quire, setting).await?,
        "finish" => wait(&quire, |status| text(status, "phase") == "none").await?,
        _ if stays_locked => status,
        _ => wait(&quire, has_caught_up).await?,
    };

    print(&report::status(&final_status));
    Ok(())
}

/// Waits for the verification and prints its result. Fails if the data differs.
async fn wait_for_verification(quire: &Remote) -> Result<()> {
    let status = wait(quire, |status| !is_set(status, "verifying")).await?;
    let Ok(result) = status.get_document("verification") else {
        return Err(failed("the verification was cancelled"));
    };
    if let Ok(error) = result.get_str("error") {
        return Err(failed(error));
    }

    print(&report::verification(result));
    if number(result, "differenceCount") != 0 {
        return Err(failed("the data differs"));
    }
    Ok(())
}

/// Waits for the cut-over and returns the status after it. Fails if the cut-over was undone.
async fn wait_for_cutover(quire: &Remote, setting: &MigrateSetting) -> Result<Document> {
    let status = wait(quire, |status| !CUTOVER_PHASES.contains(&text(status, "phase"))).await?;

    let expected_phase = if setting.switches.contains(&"back") { "returned" } else { "switched" };
    if text(&status, "phase") != expected_phase {
        return Err(failed(format!("the cut-over was undone: {}", text(&status, "cutoverError"))));
    }
    Ok(status)
}

/// Returns whether the copy is complete and up to date, and MongoDB is not locked.
fn has_caught_up(status: &Document) -> bool {
    text(status, "phase") != "copying"
        && status.get_bool("caughtUp").unwrap_or(true)
        && !is_set(status, "sourceLocked")
}

/// Builds the `quireMigrate` command from the command line.
fn request(setting: &MigrateSetting) -> Result<Document> {
    let mut request = doc! { "quireMigrate": setting.action.as_str() };
    for name in &setting.switches {
        request.insert(*name, true);
    }
    for (name, namespaces) in &setting.lists {
        request.insert(*name, namespaces);
    }

    if let Some(from) = &setting.from {
        request.insert("sourceUri", from.reveal());
    }
    if let Some(path) = &setting.log {
        let sample =
            read_log(path).map_err(|error| failed(format!("{}: {error}", path.display())))?;
        request.insert("queries", sample.into_entries());
    }
    Ok(request)
}

/// Collects the queries of a MongoDB log file, for the verification to replay.
fn read_log(path: &Path) -> std::io::Result<QuerySample> {
    let mut sample = QuerySample::default();
    for line in BufReader::new(std::fs::File::open(path)?).split(b'\n') {
        sample.add_log_line(&String::from_utf8_lossy(&line?));
    }
    Ok(sample)
}

/// Runs an admin command, and retries transient errors for up to [`OUTAGE_MAX`].
async fn send(quire: &Remote, command: Document) -> Result<Document> {
    let started = Instant::now();
    loop {
        match quire.run("admin", command.clone()).await {
            Err(error) if is_transient(&error) && started.elapsed() < OUTAGE_MAX => {
                sleep(POLL_INTERVAL).await
            }
            outcome => return outcome,
        }
    }
}

/// Fails if an error has stopped the migration.
fn check_not_stopped(status: &Document) -> Result<()> {
    if let Ok(error) = status.get_str("error") {
        return Err(failed(format!("the migration stopped: {error}")));
    }
    Ok(())
}

/// Polls the status until it satisfies `is_done`, and returns it. Shows the progress on standard
/// error meanwhile.
async fn wait(quire: &Remote, is_done: impl Fn(&Document) -> bool) -> Result<Document> {
    let is_terminal = stderr().is_terminal();
    let mut last_line = Instant::now();

    loop {
        let reply = send(quire, doc! { "quireMigrationStatus": 1 }).await;
        if is_terminal {
            let _ = write!(stderr(), "{CLEAR_LINE}");
        }

        let status = reply?;
        check_not_stopped(&status)?;
        if is_done(&status) {
            return Ok(status);
        }

        // A terminal redraws the progress in place on every poll. Whole lines are printed rarely.
        let is_line_due = last_line.elapsed() >= PIPE_INTERVAL;
        if is_line_due {
            last_line = Instant::now();
            if let Ok(error) = status.get_str("retrying") {
                let _ = writeln!(stderr(), "Retrying after: {error}");
            }
        }
        if is_terminal {
            let _ = write!(stderr(), "{}", report::progress(&status));
        } else if is_line_due {
            let _ = writeln!(stderr(), "{}", report::progress(&status));
        }

        sleep(POLL_INTERVAL).await;
    }
}
