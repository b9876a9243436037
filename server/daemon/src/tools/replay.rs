//! `quired replay`: sends the requests of a recording to a server, and reports the replies that
//! differ.

use super::child_server::ChildServer;
use super::files;
use crate::process::exit::{self, FatalError};
use crate::process::random;
use quire_config::ReplayDestination;
use quire_config::exit::FAILURE;
use quire_recordings::{Findings, Player, SocketServer, replay};
use std::path::{Path, PathBuf};

pub(super) fn run(recordings: &[PathBuf], against: &ReplayDestination) -> Result<(), FatalError> {
    let mut differ = 0;
    for path in files::list(recordings)? {
        differ += play(&path, against)?.found().len();
    }
    match differ {
        0 => Ok(()),
        _ => Err(FatalError::new(FAILURE, format!("{differ} replies differ from the recording"))),
    }
}

fn play(path: &Path, against: &ReplayDestination) -> Result<Findings, FatalError> {
    let mut recording = files::open(path)?;
    let recorded = recording.start.version.clone();
    let (found, name) = match against {
        ReplayDestination::Server(address) => {
            let server = SocketServer::at(address.clone());
            let found = replay(&mut recording, &mut Player::new(server, random::bits()));
            (found, address.clone())
        }
        ReplayDestination::ThisProgram { version } => {
            let version = version.as_ref().unwrap_or(&recorded);
            let server = ChildServer::of_version(version)?;
            let found = replay(&mut recording, &mut server.player());
            (found, format!("quired emulating {version}"))
        }
    };
    let found = found.map_err(|fault| files::failed(path, &fault))?;
    exit::print(&format!("{}: {}", path.display(), found.report("the recording", &name)));
    files::report_gaps(&recording);
    Ok(found)
}
