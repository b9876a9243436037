//! `quired lint`: finds the requests in a recording whose replies differ between MongoDB versions.
//!
//! The recording is replayed against a fresh server for each version, so differences come from the
//! versions and not from the recorded server or its clients.

use super::child_server::ChildServer;
use super::{files, versions};
use crate::process::exit::{self, FatalError};
use quire_config::exit::FAILURE;
use quire_recordings::compare_servers;
use std::path::{Path, PathBuf};

pub(super) fn run(recordings: &[PathBuf], requested: &[String]) -> Result<(), FatalError> {
    let versions = versions::resolve(requested)?;
    let mut differ = 0;
    for path in files::list(recordings)? {
        let recorded = files::open(&path)?.start.version;
        differ += compare(&path, &recorded, &versions)?;
    }
    match differ {
        0 => Ok(()),
        _ => Err(FatalError::new(
            FAILURE,
            format!("{differ} replies differ between the emulated MongoDB versions"),
        )),
    }
}

/// Compares replies under the base version with those under each other version. Prints the
/// differences and returns their number.
pub(super) fn compare(path: &Path, first: &str, others: &[String]) -> Result<usize, FatalError> {
    let others: Vec<&str> =
        others.iter().map(String::as_str).filter(|version| *version != first).collect();
    let versions = std::iter::once(first).chain(others.iter().copied());
    let servers = versions.map(ChildServer::of_version);
    let servers = servers.collect::<Result<Vec<ChildServer>, FatalError>>()?;
    let mut players: Vec<_> = servers.iter().map(ChildServer::player).collect();
    let mut recording = files::open(path)?;
    let compared = compare_servers(&mut recording, &mut players);
    let compared = compared.map_err(|fault| files::failed(path, &fault))?;
    let mut differ = 0;
    for (version, findings) in others.iter().zip(&compared) {
        differ += findings.found().len();
        if findings.request_count > 0 {
            exit::print(&format!("{}: {}", path.display(), findings.report(first, version)));
        }
    }
    files::report_gaps(&recording);
    Ok(differ)
}
