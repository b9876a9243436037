//! The error returned to clients when a command fails.
//!
//! Extra fields (`errInfo`, `keyPattern`, ...) are held as encoded bytes, because this crate does
//! not depend on BSON.

use crate::Code;

pub type Result<T, E = CommandError> = std::result::Result<T, E>;

/// A command failure: MongoDB error code, message, error labels and extra reply fields.
#[derive(Clone, PartialEq, Eq)]
pub struct CommandError(Box<Inner>);

#[derive(Clone, PartialEq, Eq)]
struct Inner {
    code: Code,
    message: String,
    labels: Vec<&'static str>,
    extra: Vec<u8>,
}

impl CommandError {
    pub fn new(code: Code, message: impl Into<String>) -> CommandError {
        let inner = Inner { code, message: message.into(), labels: Vec::new(), extra: Vec::new() };
        CommandError(Box::new(inner))
    }

    pub fn code(&self) -> Code {
        self.0.code
    }

    pub fn message(&self) -> &str {
        &self.0.message
    }

    pub fn labels(&self) -> &[&'static str] {
        &self.0.labels
    }

    /// Returns the extra reply fields as an encoded BSON document, or an empty slice.
    pub fn extra(&self) -> &[u8] {
        &self.0.extra
    }

    #[must_use]
    pub fn with_label(mut self, label: &'static str) -> CommandError {
        self.0.labels.push(label);
        self
    }

    /// Sets the extra reply fields from an encoded BSON document.
    #[must_use]
    pub fn with_extra(mut self, document: Vec<u8>) -> CommandError {
        self.0.extra = document;
        self
    }

    /// Prefixes the message in MongoDB's style: `context :: caused by :: message`.
    #[must_use]
    pub fn context(mut self, context: &str) -> CommandError {
        self.0.message = format!("{context} :: caused by :: {}", self.0.message);
        self
    }

    #[must_use]
    pub fn with_message(mut self, message: impl Into<String>) -> CommandError {
        self.0.message = message.into();
        self
    }

    /// Returns an error that asks the client to retry later. The dispatcher removes `RetryableError`
    /// if a retry could repeat an effect of the command.
    pub fn overloaded(message: impl Into<String>) -> CommandError {
        CommandError::new(Code::IngressRequestRateLimitExceeded, message.into())
            .with_label("SystemOverloadedError")
            .with_label("RetryableError")
    }

    pub fn bad_value(message: impl Into<String>) -> CommandError {
        CommandError::new(Code::BadValue, message)
    }

    pub fn failed_to_parse(message: impl Into<String>) -> CommandError {
        CommandError::new(Code::FailedToParse, message)
    }

    pub fn type_mismatch(message: impl Into<String>) -> CommandError {
        CommandError::new(Code::TypeMismatch, message)
    }

    pub fn invalid_options(message: impl Into<String>) -> CommandError {
        CommandError::new(Code::InvalidOptions, message)
    }

    pub fn invalid_namespace(message: impl Into<String>) -> CommandError {
        CommandError::new(Code::InvalidNamespace, message)
    }

    pub fn illegal_operation(message: impl Into<String>) -> CommandError {
        CommandError::new(Code::IllegalOperation, message)
    }

    pub fn internal(message: impl Into<String>) -> CommandError {
        CommandError::new(Code::InternalError, message)
    }

    /// Creates an error with an unnamed code, as most aggregation errors have.
    pub fn location(number: i32, message: impl Into<String>) -> CommandError {
        CommandError::new(Code::Location(number), message)
    }
}

impl std::fmt::Debug for CommandError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({}): {}", self.0.code.name(), self.0.code.number(), self.0.message)
    }
}

impl std::fmt::Display for CommandError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.message)
    }
}

impl std::error::Error for CommandError {}
