//! The configuration error that prevents startup.

use clap::error::{ContextKind, ContextValue};

use crate::exit;
use crate::secret::redact_uri;

/// An invalid or unsupported configuration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct InvalidConfig {
    pub exit_code: i32,
    /// The error message, without a trailing newline. Only a subcommand's has several lines.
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

    /// Converts clap's error for a subcommand, and redacts the URIs that it quotes.
    pub(crate) fn subcommand(mut error: clap::Error) -> Self {
        use ContextKind::{InvalidArg, InvalidSubcommand, InvalidValue, Suggested};

        for kind in [InvalidArg, InvalidSubcommand, InvalidValue] {
            if let Some(ContextValue::String(argument)) = error.get(kind) {
                let redacted = redact_uri(argument).to_owned();
                error.insert(kind, ContextValue::String(redacted));
            }
        }

        // The tip about `--` quotes the argument again. Spelling suggestions have other kinds.
        error.remove(Suggested);

        Self { exit_code: exit::BAD_OPTIONS, message: error.to_string().trim_end().to_owned() }
    }
}
