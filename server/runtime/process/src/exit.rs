//! Fatal errors: one message on standard error and a mongod-compatible exit code.

use std::io::Write;
use std::process::ExitCode;

/// An error that prevents the server from starting or continuing.
#[derive(Debug)]
pub struct FatalError {
    pub(crate) code: i32,
    pub message: String,
}

impl FatalError {
    pub fn new(code: i32, message: impl Into<String>) -> FatalError {
        FatalError { code, message: message.into() }
    }

    /// Prints the message to standard error and returns the exit code.
    pub fn report(self) -> ExitCode {
        let _ = writeln!(std::io::stderr(), "{}", self.message);
        ExitCode::from(u8::try_from(self.code).unwrap_or(1))
    }
}

impl From<quire_config::InvalidConfig> for FatalError {
    fn from(error: quire_config::InvalidConfig) -> FatalError {
        FatalError::new(error.exit_code, error.message)
    }
}

/// Prints to standard output, ignoring errors such as a closed pipe.
pub fn print(text: &str) {
    let mut out = std::io::stdout().lock();
    let _ = out.write_all(text.as_bytes());
    let _ = out.flush();
}
