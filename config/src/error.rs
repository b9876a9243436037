//! The configuration error that prevents startup.

use crate::exit;

/// An invalid or unsupported configuration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct InvalidConfig {
    pub exit_code: i32,
    /// The error message: one line, without a trailing newline.
    pub message: String,
}

impl InvalidConfig {
    /// Creates a bad-options error. Control characters are replaced with spaces to keep the message
    /// on one line.
    pub(crate) fn new(message: impl AsRef<str>) -> Self {
        let mut line = String::with_capacity(message.as_ref().len());
        for part in message.as_ref().split(char::is_control).filter(|part| !part.is_empty()) {
            if !line.is_empty() && !line.ends_with(' ') {
                line.push(' ');
            }
            line.push_str(part);
        }
        Self { exit_code: exit::BAD_OPTIONS, message: line }
    }

    pub(crate) fn command_line(message: impl std::fmt::Display) -> Self {
        Self::new(format!(
            "Error parsing command line: {message}; try 'quired --help' for more information"
        ))
    }

    /// Makes a command line error refer to the help of a subcommand.
    pub(crate) fn in_subcommand(self, name: &str) -> Self {
        Self::new(self.message.replace("'quired --help'", &format!("'quired {name} --help'")))
    }
}
