//! The error type of bucket requests, and the removal of credentials from error messages.

use std::error::Error;
use std::path::Path;
use std::{io, iter};

pub type BucketResult<T> = Result<T, BucketError>;

/// A failed request. A write that failed may nevertheless have taken effect. The message never
/// contains credentials.
#[derive(Clone, Debug, thiserror::Error)]
pub enum BucketError {
    /// The server rejected the credentials, with HTTP status 401 or 403.
    #[error("{0}")]
    AccessDenied(String),
    /// Any other failure, such as a timeout or an invalid setting. This includes a listing that was
    /// denied, because the `object_store` crate does not classify its errors.
    #[error("{0}")]
    Other(String),
}

impl BucketError {
    /// Creates the error for a failed file system operation on `path`.
    pub(crate) fn file_system(path: &Path, error: &io::Error) -> BucketError {
        BucketError::Other(format!("{}: {error}", path.display()))
    }
}

impl From<BucketError> for io::Error {
    fn from(error: BucketError) -> io::Error {
        match error {
            BucketError::AccessDenied(message) => io::Error::new(
                io::ErrorKind::PermissionDenied,
                format!("check the credentials: {message}"),
            ),
            BucketError::Other(message) => io::Error::new(io::ErrorKind::HostUnreachable, message),
        }
    }
}

impl From<object_store::Error> for BucketError {
    fn from(error: object_store::Error) -> BucketError {
        let message = redact(&describe(&error));
        if error_chain(&error).any(is_access_denied) {
            BucketError::AccessDenied(message)
        } else {
            BucketError::Other(message)
        }
    }
}

/// Iterates over an error and its causes, from the outermost to the root cause.
fn error_chain<'a>(
    error: &'a (dyn Error + 'static),
) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    iter::successors(Some(error), |&error| error.source())
}

fn is_access_denied(error: &(dyn Error + 'static)) -> bool {
    use object_store::Error::{PermissionDenied, Unauthenticated};
    matches!(error.downcast_ref(), Some(PermissionDenied { .. } | Unauthenticated { .. }))
}

/// Formats an error with its root cause, because only the root cause says why a connection failed.
fn describe(error: &object_store::Error) -> String {
    let message = error.to_string();
    match error_chain(error).last().map(ToString::to_string) {
        Some(root_cause) if !message.contains(&root_cause) => format!("{message}: {root_cause}"),
        _ => message,
    }
}

/// Removes the parts of an error message that can contain credentials: the query strings of URLs,
/// and the server's XML reply apart from its error code.
pub(crate) fn redact(message: &str) -> String {
    let (text, xml_reply) = message.split_once('<').unwrap_or((message, ""));
    let error_code = xml_reply.split_once("<Code>").and_then(|(_, rest)| rest.split('<').next());

    let words = text.split_whitespace().filter_map(|word| word.split('?').next());
    words.chain(error_code).collect::<Vec<_>>().join(" ")
}
