//! Error labels (`errorLabels`), which tell drivers whether to retry a write, restart a transaction
//! or resume a change stream.
//!
//! Labels are derived from the kind of request and its error codes. Labels set by the error itself
//! or by a fail point are handled elsewhere.

use quire_compat::emulated_version::{Behaviour, EmulatedVersion};
use quire_errors::Code;
use quire_request::command::CommandProperties;
use quire_request::generic_arguments::GenericArguments;

const TRANSIENT_TRANSACTION: &str = "TransientTransactionError";
const RETRYABLE_WRITE: &str = "RetryableWriteError";
const NO_WRITES_PERFORMED: &str = "NoWritesPerformed";
pub const SYSTEM_OVERLOADED: &str = "SystemOverloadedError";
pub const RETRYABLE: &str = "RetryableError";
pub const RESUMABLE_CHANGE_STREAM: &str = "ResumableChangeStreamError";
const NON_RESUMABLE_CHANGE_STREAM: &str = "NonResumableChangeStreamError";

/// Returns whether the code is a transient transaction error, which must fail the whole command so
/// that the client can restart the transaction.
pub fn ends_transaction(code: Code) -> bool {
    TRANSIENT.contains(&code)
}

/// Errors after which an operation may be retried.
const RETRIABLE: &[Code] = &[
    Code::HostUnreachable,
    Code::HostNotFound,
    Code::NetworkTimeout,
    Code::ShutdownInProgress,
    Code::ReadConcernMajorityNotAvailableYet,
    Code::PrimarySteppedDown,
    Code::ExceededTimeLimit,
    Code::ConnectionPoolExpired,
    INTERNAL_TRANSACTION,
    Code::Location(384),
    Code::Location(402),
    Code::Location(406),
    Code::Location(407),
    Code::Location(412),
    Code::SocketException,
    Code::NotWritablePrimary,
    Code::InterruptedAtShutdown,
    Code::InterruptedDueToReplStateChange,
    Code::NotPrimaryNoSecondaryOk,
    Code::NotPrimaryOrSecondary,
    Code::Location(50915),
    Code::Location(91331),
];

/// An error code that only MongoDB's internal transactions use. The error is retriable, but is
/// never labelled `TransientTransactionError`.
const INTERNAL_TRANSACTION: Code = Code::Location(358);

/// Errors that abort a transaction without effect, so that a new attempt may succeed.
const TRANSIENT: &[Code] = &[
    Code::LockTimeout,
    Code::WriteConflict,
    Code::StaleEpoch,
    Code::SnapshotTooOld,
    Code::SnapshotUnavailable,
    Code::StaleDbVersion,
    Code::StaleChunkHistory,
    Code::PreparedTransactionInProgress,
    Code::MigrationConflict,
    Code::ShardInvalidatedForTargeting,
    Code::ShardCannotRefreshDueToLocksHeld,
    Code::StaleConfig,
];

/// Errors after which a change stream can be resumed, in addition to the retriable ones.
const RESUMABLE: &[Code] = &[
    Code::StaleShardVersion,
    Code::FailedToSatisfyReadPreference,
    Code::StaleEpoch,
    Code::RetryChangeStream,
    Code::StaleDbVersion,
    Code::StaleConfig,
];

/// Errors after which a change stream cannot be resumed.
const NON_RESUMABLE: &[Code] = &[Code::ChangeStreamFatalError, Code::ChangeStreamHistoryLost];

/// Errors that indicate server overload.
const OVERLOADED: &[Code] = &[
    Code::AdmissionQueueOverflow,
    Code::RateLimitExceeded,
    Code::PooledConnectionAcquisitionRejected,
    Code::IngressRequestRateLimitExceeded,
];

/// A request's role in a retryable write or transaction, which determines its error labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionRole {
    None,
    RetryableWrite,
    InTransaction,
    /// `commitTransaction` or `abortTransaction`.
    EndsTransaction,
}

impl TransactionRole {
    pub fn of(command: &CommandProperties, generic: &GenericArguments) -> TransactionRole {
        match (generic.transaction_number.is_some(), generic.in_transaction) {
            (false, _) => TransactionRole::None,
            (true, false) => TransactionRole::RetryableWrite,
            (true, true) => match command.name {
                "commitTransaction" | "abortTransaction" => TransactionRole::EndsTransaction,
                _ => TransactionRole::InTransaction,
            },
        }
    }
}

/// The failures reported in a reply.
#[derive(Clone, Copy, Debug)]
pub struct ReplyFailures {
    pub code: Option<Code>,
    pub write_concern_code: Option<Code>,
    /// Whether this command wrote nothing, on a connection that has written before. If so, a
    /// retryable error also gets the `NoWritesPerformed` label.
    pub wrote_nothing: bool,
    pub is_change_stream: bool,
}

/// Returns the error labels for a reply to an external client.
pub fn labels(
    version: EmulatedVersion,
    role: TransactionRole,
    failures: &ReplyFailures,
) -> Vec<&'static str> {
    let mut labels = Vec::new();
    if is_transient(role, failures) {
        labels.push(TRANSIENT_TRANSACTION);
    } else if version.has(Behaviour::RetryableLabels) && is_retryable_write(role, failures) {
        labels.push(RETRYABLE_WRITE);
        if failures.wrote_nothing && version.has(Behaviour::NoWritesPerformed) {
            labels.push(NO_WRITES_PERFORMED);
        }
    } else if version.has(Behaviour::RetryableLabels) && is_resumable(failures) {
        labels.push(RESUMABLE_CHANGE_STREAM);
    }
    if failures.code.is_some_and(|code| NON_RESUMABLE.contains(&code)) {
        labels.push(NON_RESUMABLE_CHANGE_STREAM);
    }
    let is_overload = failures.code.is_some_and(|code| OVERLOADED.contains(&code));
    if is_overload && version.has(Behaviour::IngressLimits) {
        labels.push(SYSTEM_OVERLOADED);
        if failures.code == Some(Code::IngressRequestRateLimitExceeded) {
            labels.push(RETRYABLE);
        }
    }
    labels
}

fn is_transient(role: TransactionRole, failures: &ReplyFailures) -> bool {
    let Some(code) = failures.code else { return false };
    let lost = code == Code::NoSuchTransaction;
    match role {
        TransactionRole::None | TransactionRole::RetryableWrite => false,
        // `NoSuchTransaction` on a commit or abort is not transient if it comes with a write
        // concern error, because the outcome is then unknown.
        TransactionRole::EndsTransaction => {
            TRANSIENT.contains(&code) || lost && failures.write_concern_code.is_none()
        }
        TransactionRole::InTransaction => {
            let may_retry = RETRIABLE.contains(&code) && code != INTERNAL_TRANSACTION;
            TRANSIENT.contains(&code) || lost || may_retry
        }
    }
}

fn is_resumable(failures: &ReplyFailures) -> bool {
    let resumable = |code: &Code| RETRIABLE.contains(code) || RESUMABLE.contains(code);
    let is_alone = failures.write_concern_code.is_none();
    failures.is_change_stream && is_alone && failures.code.as_ref().is_some_and(resumable)
}

fn is_retryable_write(role: TransactionRole, failures: &ReplyFailures) -> bool {
    let retriable = |code: Option<Code>| code.is_some_and(|code| RETRIABLE.contains(&code));
    match role {
        TransactionRole::None | TransactionRole::InTransaction => false,
        TransactionRole::RetryableWrite | TransactionRole::EndsTransaction => {
            retriable(failures.code) || retriable(failures.write_concern_code)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::TransactionRole::{
        EndsTransaction, InTransaction, None as Unnumbered, RetryableWrite,
    };
    use super::{ReplyFailures, TransactionRole, labels};
    use quire_compat::emulated_version::EmulatedVersion;
    use quire_errors::Code;

    fn of(role: TransactionRole, code: i32, write_concern_code: i32) -> Vec<&'static str> {
        let read = |number: i32| (number != 0).then(|| Code::from_number(number));
        let write_concern_code = read(write_concern_code);
        labels(
            EmulatedVersion::default(),
            role,
            &ReplyFailures {
                code: read(code),
                write_concern_code,
                wrote_nothing: false,
                is_change_stream: false,
            },
        )
    }

    const RETRY: &[&str] = &["RetryableWriteError"];
    const TRANSIENT: &[&str] = &["TransientTransactionError"];

    #[test]
    fn labels_follow_role_and_code() {
        let table: &[(TransactionRole, i32, i32, &[&str])] = &[
            (RetryableWrite, 91, 0, RETRY),
            (RetryableWrite, 0, 91, RETRY),
            (RetryableWrite, 11000, 0, &[]),
            (RetryableWrite, 64, 0, &[]),
            (RetryableWrite, 0, 64, &[]),
            (RetryableWrite, 112, 0, &[]),
            (RetryableWrite, 251, 0, &[]),
            (RetryableWrite, 358, 0, RETRY),
            (Unnumbered, 91, 0, &[]),
            (Unnumbered, 0, 91, &[]),
            (Unnumbered, 112, 0, &[]),
            (InTransaction, 112, 0, TRANSIENT),
            (InTransaction, 246, 0, TRANSIENT),
            (InTransaction, 251, 0, TRANSIENT),
            (InTransaction, 91, 0, TRANSIENT),
            (InTransaction, 0, 91, &[]),
            (InTransaction, 358, 0, &[]),
            (InTransaction, 11000, 0, &[]),
            (EndsTransaction, 91, 0, RETRY),
            (EndsTransaction, 0, 91, RETRY),
            (EndsTransaction, 112, 0, TRANSIENT),
            (EndsTransaction, 251, 0, TRANSIENT),
            (EndsTransaction, 251, 64, &[]),
            (EndsTransaction, 251, 91, RETRY),
            (EndsTransaction, 50, 0, &[]),
            (Unnumbered, 433, 0, &["SystemOverloadedError"]),
            (Unnumbered, 462, 0, &["SystemOverloadedError", "RetryableError"]),
            (Unnumbered, 0, 462, &[]),
            (Unnumbered, 0, 0, &[]),
        ];
        for (role, code, write_concern_code, wanted) in table {
            assert_eq!(
                of(*role, *code, *write_concern_code),
                *wanted,
                "{role:?} {code} {write_concern_code}"
            );
        }
    }

    #[test]
    fn legacy_retriable_codes_are_retryable() {
        for code in [6, 7, 89, 91, 189, 262, 9001, 10107, 11600, 11602, 13435, 13436, 134] {
            assert_eq!(of(RetryableWrite, code, 0), RETRY, "{code}");
        }
    }

    #[test]
    fn retriable_and_transient_codes_restart_transaction() {
        let retriable = [
            6, 7, 89, 91, 134, 189, 262, 9001, 10107, 11600, 11602, 13435, 13436, 384, 402, 406,
            407, 412, 50915, 91331,
        ];
        // The error codes for write conflicts, expired snapshots and stale routing information are
        // transient.
        let transient = [24, 112, 150, 239, 246, 249, 250, 267, 272, 304, 343, 13388];
        let final_ones = [2, 11, 50, 72, 225, 256, 257, 263, 286, 290, 11000, 11601];
        for code in retriable {
            assert_eq!(of(InTransaction, code, 0), TRANSIENT, "{code}");
            assert_eq!(of(EndsTransaction, code, 0), RETRY, "{code}");
            assert_eq!(of(EndsTransaction, 0, code), RETRY, "{code}");
            assert_eq!(of(RetryableWrite, code, 0), RETRY, "{code}");
        }
        for code in transient {
            assert_eq!(of(InTransaction, code, 0), TRANSIENT, "{code}");
            assert_eq!(of(EndsTransaction, code, 0), TRANSIENT, "{code}");
            assert!(of(RetryableWrite, code, 0).is_empty(), "{code}");
        }
        for code in final_ones {
            for role in [InTransaction, EndsTransaction, RetryableWrite, Unnumbered] {
                let failures = of(role, code, 0);
                let only_of_streams = failures.iter().all(|label| label.contains("ChangeStream"));
                assert!(only_of_streams, "{role:?} {code}: {failures:?}");
            }
        }
    }

    #[test]
    fn no_writes_performed_requires_retryable_label() {
        let failures = |code| ReplyFailures {
            code: Some(code),
            write_concern_code: None,
            wrote_nothing: true,
            is_change_stream: false,
        };
        let retriable = failures(Code::NotWritablePrimary);
        let both = ["RetryableWriteError", "NoWritesPerformed"];
        assert_eq!(labels(EmulatedVersion::default(), RetryableWrite, &retriable), both);
        assert_eq!(labels(EmulatedVersion::default(), InTransaction, &retriable), TRANSIENT);
        assert!(
            labels(EmulatedVersion::default(), RetryableWrite, &failures(Code::DuplicateKey))
                .is_empty()
        );
    }

    #[test]
    fn change_stream_errors_get_resume_labels() {
        let table: &[(bool, i32, &[&str])] = &[
            (true, 6, &["ResumableChangeStreamError"]),
            (true, 11602, &["ResumableChangeStreamError"]),
            (true, 234, &["ResumableChangeStreamError"]),
            (true, 133, &["ResumableChangeStreamError"]),
            (true, 150, &["ResumableChangeStreamError"]),
            (true, 43, &[]),
            (true, 216, &[]),
            (true, 280, &["NonResumableChangeStreamError"]),
            (true, 286, &["NonResumableChangeStreamError"]),
            (false, 6, &[]),
        ];
        for (is_change_stream, code, wanted) in table {
            let failures = ReplyFailures {
                code: Some(Code::from_number(*code)),
                write_concern_code: None,
                wrote_nothing: false,
                is_change_stream: *is_change_stream,
            };
            assert_eq!(
                labels(EmulatedVersion::default(), Unnumbered, &failures),
                *wanted,
                "{code}"
            );
        }
        let failures = ReplyFailures {
            code: Some(Code::HostUnreachable),
            write_concern_code: None,
            wrote_nothing: false,
            is_change_stream: true,
        };
        let older = EmulatedVersion::named("4.2").expect("a version");
        assert!(
            labels(older, Unnumbered, &failures).is_empty(),
            "drivers for 4.2 rely on error codes"
        );
    }
}
