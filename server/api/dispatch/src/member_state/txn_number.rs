//! Validates `txnNumber`: which commands may be retryable writes or run in a transaction.
//!
//! A rejection here neither starts nor aborts a transaction.

use quire_bson::RawDoc;
use quire_errors::{Code, CommandError, Result};
use quire_request::command::{CommandProperties, DataUse, DatabaseScope};
use quire_request::generic_arguments::GenericArguments;
use quire_server_state::Server;
use quire_transactions::error_labels::TransactionRole;
use quire_transactions::transactions;

/// Rejects a `txnNumber` on a standalone server or on a command that does not support it.
pub(super) fn check(
    server: &Server,
    command: &CommandProperties,
    generic: &GenericArguments,
    database: &str,
    body: RawDoc<'_>,
) -> Result<()> {
    let Some(number) = generic.transaction_number else { return Ok(()) };
    if !supports_txn_numbers(server) {
        return Err(CommandError::illegal_operation(
            "Transaction numbers are only allowed on a replica set member or mongos",
        ));
    }
    if number < 0 {
        return Err(CommandError::invalid_options("Transaction number cannot be negative"));
    }
    match TransactionRole::of(command, generic) {
        TransactionRole::EndsTransaction if generic.starts_transaction => Err(not_supported(
            format!("Cannot run '{}' as the first operation in a transaction.", command.name),
        )),
        TransactionRole::EndsTransaction | TransactionRole::None => Ok(()),
        TransactionRole::InTransaction => check_statement(command, generic, database, body),
        TransactionRole::RetryableWrite if command.data_use.is_retryable() => Ok(()),
        TransactionRole::RetryableWrite => Err(CommandError::location(
            50768,
            format!(
                "txnNumber may only be provided for multi-document transactions and retryable write commands. \
                 autocommit:false was not provided, and {} is not a retryable write command.",
                command.name
            ),
        )),
    }
}

/// Returns whether this server accepts transaction numbers. Drivers send none to a standalone.
fn supports_txn_numbers(server: &Server) -> bool {
    server.replica_set().is_some()
}

/// Rejects commands and namespaces that are not allowed in a transaction.
fn check_statement(
    command: &CommandProperties,
    generic: &GenericArguments,
    database: &str,
    body: RawDoc<'_>,
) -> Result<()> {
    let name = command.name;
    if name == "count" {
        return Err(not_supported(
            "Cannot run 'count' in a multi-document transaction. Please see \
             http://dochub.mongodb.org/core/transaction-count for a recommended alternative.",
        ));
    }
    if !command.in_transactions {
        return Err(not_supported(format!("Cannot run '{name}' in a multi-document transaction.")));
    }
    if name == "killCursors" && generic.starts_transaction {
        return Err(not_supported(
            "Cannot run killCursors as the first operation in a multi-document transaction.",
        ));
    }
    // Skip the namespace check for cursor commands and `bulkWrite`. A cursor's namespace was
    // checked when it was opened, and `bulkWrite` checks each of its operations itself.
    let is_of_cursors = matches!(command.data_use, DataUse::ContinuesCursor | DataUse::None);
    if is_of_cursors || command.scope == DatabaseScope::Admin {
        return Ok(());
    }
    transactions::check_database(database)?;
    let target = body.nth(0).and_then(|first| first.value().as_str());
    let Some(collection) = target.filter(|_| command.scope == DatabaseScope::Collection) else {
        return Ok(());
    };
    match command.data_use {
        DataUse::Reads(_) | DataUse::ReadsOrWrites(..) => {
            transactions::check_read(database, collection)
        }
        DataUse::Writes => transactions::check_written(name, database, collection),
        _ => Ok(()),
    }
}

fn not_supported(message: impl Into<String>) -> CommandError {
    CommandError::new(Code::OperationNotSupportedInTransaction, message)
}
