//! `quired backup list`, `verify` and `rekey`.

use crate::progress_bar::ProgressBar;
use crate::restore;
use quire_backup::{BackupError, BackupResult, BaseSummary, Repository, format_millis};
use quire_config::exit::FAILURE;
use quire_config::{BackupAction, BackupLocation};
use quire_data_directory::backup_repository::{self, read_key, scratch_store};
use quire_execution::Clock;
use quire_process::exit::{FatalError, print};
use quire_process::wall_clock::WallClock;
use std::path::PathBuf;

/// Opens the backup and performs one action on it.
pub(crate) fn run(location: &BackupLocation, action: BackupAction) -> Result<(), FatalError> {
    let repository = backup_repository::open(location, false)?;

    let outcome = match action {
        BackupAction::Restore(setting) => return restore::run(&repository, &setting),
        BackupAction::List => list(&repository),
        BackupAction::Verify { directory } => {
            verify(&repository, directory.unwrap_or_else(std::env::temp_dir))
        }
        BackupAction::Rekey { new_key_file } => {
            repository.change_key(&read_key(&new_key_file)?).map(|()| {
                print("Changed the key. Each server needs the new key file at its next start.\n");
            })
        }
    };
    outcome.map_err(|error| FatalError::new(FAILURE, format!("{}: {error}", location.url)))
}

/// Prints the restorable ranges, the base backups, any damage, and the last verification.
fn list(repository: &Repository) -> BackupResult<()> {
    let summary = repository.checked_summary()?;
    if summary.ranges.is_empty() && summary.damaged.is_empty() {
        return Err(BackupError::NoBackup);
    }

    let ranges = summary.ranges.iter().map(|range| format!("  {} to {}\n", range.from, range.to));
    print(&format!("Restorable ranges:\n{}", ranges.collect::<Vec<_>>().join("  (gap)\n")));

    print("Base backups:\n");
    for BaseSummary { point, bytes } in summary.bases {
        print(&format!("  {point}, {:.1} MB before compression\n", bytes as f64 / 1e6));
    }
    for (object, problem) in summary.damaged {
        print(&format!("Damaged: {object} is {problem}\n"));
    }

    let verification = match summary.verification {
        None => "never".to_owned(),
        Some(last) => match last.error {
            None => format!("{}, passed", format_millis(last.millis)),
            Some(error) => format!("{}, failed: {error}", format_millis(last.millis)),
        },
    };
    print(&format!("Last verification: {verification}\n"));
    Ok(())
}

/// Verifies the backup by restoring it under `directory`, and prints the result.
fn verify(repository: &Repository, directory: PathBuf) -> BackupResult<()> {
    let scratch = move || scratch_store(Some(&directory));
    let mut bar = ProgressBar::start()?;
    let progress = &mut |phase, fraction| bar.update(phase, fraction);
    let report = quire_backup::verify(repository, &scratch, WallClock.now_millis(), progress)?;
    drop(bar);

    if let Some(error) = report.unrecorded {
        print(&format!("Warning: the result was not recorded in the backup: {error}\n"));
    }
    if !report.problems.is_empty() {
        let problems: Vec<_> = report.problems.iter().map(ToString::to_string).collect();
        return Err(BackupError::Local(format!(
            "verification failed:\n  {}",
            problems.join("\n  ")
        )));
    }

    print(&format!(
        "The backup is valid: all state hashes match.\nObjects read: {}\nBase backups restored: \
         {}\nLog entries replayed: {}\n",
        report.objects, report.bases, report.entries
    ));
    Ok(())
}
