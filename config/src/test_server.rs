//! Command line flags and environment variables that configure `quired` as the server for a test
//! suite. The environment variables configure servers that the suite starts itself.

use std::ffi::OsString;
use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TestServer {
    pub version: String,
    /// The client port; 0 picks a free port.
    pub port: u16,
    /// The directory for request recordings, if enabled.
    pub recordings: Option<PathBuf>,
}

impl TestServer {
    #[must_use]
    pub fn flags(&self) -> Vec<OsString> {
        let mut flags: Vec<OsString> = [
            "--bind_ip=127.0.0.1",
            "--nounixsocket",
            "--storageEngine=inMemory",
            "--setParameter=enableTestCommands=1",
            "--endWithInput",
        ]
        .map(OsString::from)
        .to_vec();
        flags.push(format!("--port={}", self.port).into());
        flags.push(format!("--emulateVersion={}", self.version).into());
        if let Some(directory) = &self.recordings {
            flags.push("--record".into());
            flags.push(directory.into());
        }
        flags
    }

    #[must_use]
    pub fn variables(&self) -> Vec<(&'static str, OsString)> {
        let mut variables = vec![
            ("QUIRE_COMPATIBILITY_EMULATE_VERSION", OsString::from(&self.version)),
            ("QUIRE_SET_PARAMETER_enableTestCommands", OsString::from("1")),
        ];
        if let Some(directory) = &self.recordings {
            variables.push(("QUIRE_RECORDING_PATH", directory.into()));
        }
        variables
    }
}

#[cfg(test)]
mod tests {
    use super::TestServer;
    use crate::{Launch, ProcessInputs, Settings, StorageEngine, load};
    use std::ffi::OsString;
    use std::path::{Path, PathBuf};

    fn settings(flags: Vec<OsString>, environment: Vec<(OsString, OsString)>) -> Settings {
        let argv = [vec![OsString::from("quired")], flags].concat();
        let read_file = |_: &Path| Ok(String::new());
        match load(ProcessInputs { argv, environment, read_file: &read_file }) {
            Ok(Launch::Run(settings)) => *settings,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn flags_and_variables_are_equivalent() {
        let version = "9.0".to_owned();
        let server = TestServer { version, port: 5, recordings: Some("kept here".into()) };
        let started = settings(server.flags(), Vec::new());
        assert_eq!((started.net.port, started.storage.engine), (5, StorageEngine::InMemory));
        assert!(started.process.ends_with_input && started.net.unix_sockets.is_none());
        let variables = server.variables().into_iter().map(|(name, value)| (name.into(), value));
        let from_environment = settings(Vec::new(), variables.collect());
        for settings in [started, from_environment] {
            assert_eq!(settings.emulate_version, "9.0");
            assert_eq!(settings.parameters["enableTestCommands"], "1");
            assert_eq!(settings.recording.expect("one").directory, PathBuf::from("kept here"));
        }
    }
}
