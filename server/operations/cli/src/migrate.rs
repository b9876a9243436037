//! `quired migrate`: sends an action to Quire, and waits for its outcome. The work continues if this
//! process exits.

mod report;

use quire_bson::{Document, doc};
use quire_config::MigrateSetting;
use quire_errors::{CommandError, Result};
use quire_migration::{QuerySample, Remote, is_transient};
use quire_process::exit::{FatalError, print};
use report::{number, text};
use std::io::{BufRead, BufReader, IsTerminal, Write, stderr};
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const PIPE_INTERVAL: Duration = Duration::from_secs(10);

/// How long the tool waits for Quire to restart or elect a primary.
const OUTAGE_MAX: Duration = Duration::from_secs(60);

pub(crate) fn run(setting: &MigrateSetting) -> Result<(), FatalError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| FatalError::new(1, error.to_string()))?;
    runtime
        .block_on(migrate(setting))
        .map_err(|error| FatalError::new(1, format!("Error: {}", error.message())))
}

fn failed(message: impl Into<String>) -> CommandError {
    CommandError::illegal_operation(message)
}

async fn migrate(setting: &MigrateSetting) -> Result<()> {
    let quire = Remote::connect(setting.to.reveal()).await?;
    let status = quire.run("admin", doc! { "quireMigrationStatus": 1 }).await;
    let status = status.map_err(|error| {
        failed(format!("cannot use --to as a Quire server: {}", error.message()))
    })?;
    if setting.action == "status" {
        print(&report::status(&status));
        return check_not_stopped(&status);
    }
    let reply = send(&quire, request(setting)?).await?;
    if reply.contains_key("errors") {
        print(&report::check(&reply));
        if !reply.get_bool("passed").unwrap_or(false) {
            return Err(failed("the check failed, and nothing was written"));
        }
    }
    let status = match setting.action.as_str() {
        "check" => return Ok(()),
        "verify" => {
            let status = wait(&quire, |it| !it.get_bool("verifying").unwrap_or(false)).await?;
            let result = status
                .get_document("verification")
                .map_err(|_| failed("the verification was cancelled"))?;
            if let Ok(error) = result.get_str("error") {
                return Err(failed(error));
            }
            print(&report::verification(result));
            return if number(result, "differenceCount") == 0 {
                Ok(())
            } else {
                Err(failed("the data differs"))
            };
        }
        "cutover" => {
            let is_over = |it: &Document| {
                !["cuttingOver", "aborting", "catchingUp", "returning", "unblocking"]
                    .contains(&text(it, "phase"))
            };
            let status = wait(&quire, is_over).await?;
            let wanted = if setting.switches.contains(&"back") { "returned" } else { "switched" };
            if text(&status, "phase") != wanted {
                return Err(failed(format!(
                    "the cut-over was undone: {}",
                    text(&status, "cutoverError")
                )));
            }
            status
        }
        "finish" => wait(&quire, |it| text(it, "phase") == "none").await?,
        _ if status.get_bool("sourceLocked").unwrap_or(false)
            && !setting.switches.contains(&"unlock") =>
        {
            status
        }
        _ => {
            wait(&quire, |it| {
                text(it, "phase") != "copying"
                    && it.get_bool("caughtUp").unwrap_or(true)
                    && !it.get_bool("sourceLocked").unwrap_or(false)
            })
            .await?
        }
    };
    print(&report::status(&status));
    Ok(())
}

fn request(setting: &MigrateSetting) -> Result<Document> {
    let mut request = doc! { "quireMigrate": setting.action.as_str() };
    setting.switches.iter().for_each(|name| _ = request.insert(*name, true));
    setting.lists.iter().for_each(|(name, list)| _ = request.insert(*name, list));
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

fn read_log(path: &Path) -> std::io::Result<QuerySample> {
    let mut sample = QuerySample::default();
    for line in BufReader::new(std::fs::File::open(path)?).split(b'\n') {
        sample.add_log_line(&String::from_utf8_lossy(&line?));
    }
    Ok(sample)
}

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

fn check_not_stopped(status: &Document) -> Result<()> {
    status
        .get_str("error")
        .map_or(Ok(()), |error| Err(failed(format!("the migration stopped: {error}"))))
}

/// Shows the progress on standard error until `is_done`.
async fn wait(quire: &Remote, is_done: impl Fn(&Document) -> bool) -> Result<Document> {
    let (is_terminal, mut printed) = (stderr().is_terminal(), Instant::now());
    loop {
        let status = send(quire, doc! { "quireMigrationStatus": 1 }).await;
        if is_terminal {
            let _ = write!(stderr(), "{}", super::progress_bar::CLEAR_LINE);
        }
        let status = status?;
        check_not_stopped(&status)?;
        if is_done(&status) {
            return Ok(status);
        }
        let is_due = printed.elapsed() >= PIPE_INTERVAL;
        if is_due && let Ok(error) = status.get_str("retrying") {
            let _ = writeln!(stderr(), "Retrying after: {error}");
        }
        if is_terminal || is_due {
            let _ = write!(
                stderr(),
                "{}{}",
                report::progress(&status),
                if is_terminal { "" } else { "\n" }
            );
        }
        printed = if is_due { Instant::now() } else { printed };
        sleep(POLL_INTERVAL).await;
    }
}
