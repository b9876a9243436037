//! Conversion of storage engine errors to client errors.

use quire_documents::EngineError;
use quire_errors::{Code, CommandError};

pub fn local_failure(error: EngineError) -> CommandError {
    let code = match error {
        EngineError::Corruption(_) => Code::DataCorruptionDetected,
        EngineError::NoSpace(_) => Code::OutOfDiskSpace,
        // Drivers retry this code.
        EngineError::Unavailable(_) => Code::HostUnreachable,
        EngineError::CompactionBacklog => Code::OperationFailed,
        EngineError::InUse(_) | EngineError::NotCached | EngineError::Io(_) => Code::InternalError,
    };
    CommandError::new(code, error.to_string())
}
