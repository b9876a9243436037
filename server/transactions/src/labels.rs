//! The labels by which drivers decide what to do about an error.
//!
//! Owns the rules: which request with which codes gets which label. Knows nothing of how errors come
//! about. A label that an error brings along itself, or that a fail point sets, is not its business.

use quire_compat::persona::{Behaviour, Persona};
use quire_errors::Code;
use quire_request::command::CommandProperties;
use quire_request::generic::GenericArguments;

const TRANSIENT_TRANSACTION: &str = "TransientTransactionError";
const RETRYABLE_WRITE: &str = "RetryableWriteError";
const NO_WRITES_PERFORMED: &str = "NoWritesPerformed";
pub const SYSTEM_OVERLOADED: &str = "SystemOverloadedError";
const RETRYABLE: &str = "RetryableError";
const RESUMABLE_CHANGE_STREAM: &str = "ResumableChangeStreamError";
const NON_RESUMABLE_CHANGE_STREAM: &str = "NonResumableChangeStreamError";

/// Whether a transaction that met this error may succeed when it is begun again. Its client has to see the
/// error as that of the whole command.
pub fn ends_transaction(code: Code) -> bool {
    TRANSIENT.contains(&code)
}

/// After these errors what failed may be sent again.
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

/// Concerns a server's own transactions only; no client is told to begin again.
const INTERNAL_TRANSACTION: Code = Code::Location(358);

/// A transaction with one of these has left nothing behind, and may succeed the next time.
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

/// After these errors, besides those after which anything may be sent again, a change stream goes on
/// somewhere else or a moment later.
const RESUMABLE: &[Code] = &[
    Code::StaleShardVersion,
    Code::FailedToSatisfyReadPreference,
    Code::StaleEpoch,
    Code::RetryChangeStream,
    Code::StaleDbVersion,
    Code::StaleConfig,
];

/// After these a change stream has no place any more from which it could go on.
const NON_RESUMABLE: &[Code] = &[Code::ChangeStreamFatalError, Code::ChangeStreamHistoryLost];

/// The server refuses work because it has too much of it.
const OVERLOADED: &[Code] = &[
    Code::AdmissionQueueOverflow,
    Code::RateLimitExceeded,
    Code::PooledConnectionAcquisitionRejected,
    Code::IngressRequestRateLimitExceeded,
];

/// What of a request matters for labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionRole {
    /// Its client gave it no number.
    None,
    /// Its client may send it again under the same number.
    RetryableWrite,
    /// It belongs to a transaction.
    InTransaction,
    /// It commits or aborts a transaction.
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

/// What a reply tells of.
#[derive(Clone, Copy, Debug)]
pub struct ReplyFailures {
    /// The command's own failure.
    pub code: Option<Code>,
    /// That of its write concern.
    pub write_concern_code: Option<Code>,
    /// The client has written before, and this command did not.
    pub wrote_nothing: bool,
    /// The command reads a change stream.
    pub of_changes: bool,
}

/// The labels of a reply to an ordinary client.
pub fn labels(
    persona: Persona,
    numbering: TransactionRole,
    told: &ReplyFailures,
) -> Vec<&'static str> {
    let mut labels = Vec::new();
    if is_transient(numbering, told) {
        labels.push(TRANSIENT_TRANSACTION);
    } else if persona.has(Behaviour::RetryableLabels) && is_retryable_write(numbering, told) {
        labels.push(RETRYABLE_WRITE);
        if told.wrote_nothing && persona.has(Behaviour::NoWritesPerformed) {
            labels.push(NO_WRITES_PERFORMED);
        }
    } else if persona.has(Behaviour::RetryableLabels) && is_resumable(told) {
        labels.push(RESUMABLE_CHANGE_STREAM);
    }
    if told.code.is_some_and(|code| NON_RESUMABLE.contains(&code)) {
        labels.push(NON_RESUMABLE_CHANGE_STREAM);
    }
    let is_overload = told.code.is_some_and(|code| OVERLOADED.contains(&code));
    if is_overload && persona.has(Behaviour::IngressLimits) {
        labels.push(SYSTEM_OVERLOADED);
        // It was refused before anything was done.
        if told.code == Some(Code::IngressRequestRateLimitExceeded) {
            labels.push(RETRYABLE);
        }
    }
    labels
}

fn is_transient(numbering: TransactionRole, told: &ReplyFailures) -> bool {
    let Some(code) = told.code else { return false };
    let lost = code == Code::NoSuchTransaction;
    match numbering {
        TransactionRole::None | TransactionRole::RetryableWrite => false,
        // Whether it took place is not known where its write concern failed.
        TransactionRole::EndsTransaction => {
            TRANSIENT.contains(&code) || lost && told.write_concern_code.is_none()
        }
        TransactionRole::InTransaction => {
            let may_retry = RETRIABLE.contains(&code) && code != INTERNAL_TRANSACTION;
            TRANSIENT.contains(&code) || lost || may_retry
        }
    }
}

fn is_resumable(told: &ReplyFailures) -> bool {
    let resumable = |code: &Code| RETRIABLE.contains(code) || RESUMABLE.contains(code);
    let is_alone = told.write_concern_code.is_none();
    told.of_changes && is_alone && told.code.as_ref().is_some_and(resumable)
}

fn is_retryable_write(numbering: TransactionRole, told: &ReplyFailures) -> bool {
    let retriable = |code: Option<Code>| code.is_some_and(|code| RETRIABLE.contains(&code));
    match numbering {
        TransactionRole::None | TransactionRole::InTransaction => false,
        TransactionRole::RetryableWrite | TransactionRole::EndsTransaction => {
            retriable(told.code) || retriable(told.write_concern_code)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::TransactionRole::{
        EndsTransaction, InTransaction, None as Unnumbered, RetryableWrite,
    };
    use super::{ReplyFailures, TransactionRole, labels};
    use quire_compat::persona::Persona;
    use quire_errors::Code;

    fn of(numbering: TransactionRole, code: i32, write_concern_code: i32) -> Vec<&'static str> {
        let read = |number: i32| (number != 0).then(|| Code::from_number(number));
        let write_concern_code = read(write_concern_code);
        labels(
            Persona::default(),
            numbering,
            &ReplyFailures {
                code: read(code),
                write_concern_code,
                wrote_nothing: false,
                of_changes: false,
            },
        )
    }

    const RETRY: &[&str] = &["RetryableWriteError"];
    const TRANSIENT: &[&str] = &["TransientTransactionError"];

    #[test]
    fn each_request_gets_the_labels_of_its_codes() {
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
        for (numbering, code, beside, wanted) in table {
            assert_eq!(of(*numbering, *code, *beside), *wanted, "{numbering:?} {code} {beside}");
        }
    }

    #[test]
    fn every_code_that_drivers_once_took_for_retriable_is() {
        for code in [6, 7, 89, 91, 189, 262, 9001, 10107, 11600, 11602, 13435, 13436, 134] {
            assert_eq!(of(RetryableWrite, code, 0), RETRY, "{code}");
        }
    }

    #[test]
    fn a_transaction_that_left_nothing_behind_is_begun_again_after_each_code_that_allows_it() {
        let retriable = [
            6, 7, 89, 91, 134, 189, 262, 9001, 10107, 11600, 11602, 13435, 13436, 384, 402, 406,
            407, 412, 50915, 91331,
        ];
        // Conflicts, and snapshots or routes that are not those of the statement any more.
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
            for numbering in [InTransaction, EndsTransaction, RetryableWrite, Unnumbered] {
                let told = of(numbering, code, 0);
                let only_of_streams = told.iter().all(|label| label.contains("ChangeStream"));
                assert!(only_of_streams, "{numbering:?} {code}: {told:?}");
            }
        }
    }

    #[test]
    fn that_nothing_was_written_is_said_only_beside_the_word_to_retry() {
        let told = |code| ReplyFailures {
            code: Some(code),
            write_concern_code: None,
            wrote_nothing: true,
            of_changes: false,
        };
        let retriable = told(Code::NotWritablePrimary);
        let both = ["RetryableWriteError", "NoWritesPerformed"];
        assert_eq!(labels(Persona::default(), RetryableWrite, &retriable), both);
        assert_eq!(labels(Persona::default(), InTransaction, &retriable), TRANSIENT);
        assert!(labels(Persona::default(), RetryableWrite, &told(Code::DuplicateKey)).is_empty());
    }

    #[test]
    fn a_change_stream_is_told_whether_it_can_go_on() {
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
        for (of_changes, code, wanted) in table {
            let told = ReplyFailures {
                code: Some(Code::from_number(*code)),
                write_concern_code: None,
                wrote_nothing: false,
                of_changes: *of_changes,
            };
            assert_eq!(labels(Persona::default(), Unnumbered, &told), *wanted, "{code}");
        }
        let told = ReplyFailures {
            code: Some(Code::HostUnreachable),
            write_concern_code: None,
            wrote_nothing: false,
            of_changes: true,
        };
        let older = Persona::named("4.2").expect("a version");
        assert!(labels(older, Unnumbered, &told).is_empty(), "its drivers go by codes");
    }
}
