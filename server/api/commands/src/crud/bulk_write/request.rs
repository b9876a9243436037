//! Parsing of `bulkWrite` requests. All namespaces and operations are validated before any is
//! executed.

use super::results::ResultDetail;
use crate::crud::write_batch::is_ordered;
use crate::crud::write_reply::is_unacknowledged;
use crate::crud::{collation, delete, statements, update};
use crate::first_batch;
use quire_bson::{FieldReader, RawDoc, fields, shell_text};
use quire_documents::Namespace;
use quire_errors::{CommandError, Result};
use quire_server_state::Context;
use quire_transactions::transactions;

pub struct BulkWriteRequest<'a> {
    pub operations: Vec<BulkOperation<'a>>,
    pub targets: Vec<Namespace>,
    pub ordered: bool,
    pub bypass_validation: bool,
    pub keep_empty_timestamps: bool,
    pub variables: Option<RawDoc<'a>>,
    pub batch_size: Option<u64>,
    pub detail: ResultDetail,
}

pub struct BulkOperation<'a> {
    /// The index of the operation's namespace in `nsInfo`.
    pub target: usize,
    pub action: Action<'a>,
}

pub enum Action<'a> {
    Insert(RawDoc<'a>),
    Update(update::UpdateArguments<'a>),
    Delete(delete::DeleteArguments<'a>),
}

impl<'a> BulkWriteRequest<'a> {
    pub fn read(context: &Context<'a>) -> Result<BulkWriteRequest<'a>> {
        let mut arguments = context.arguments()?;
        statements::reject_unknown_sequences(context, &["ops", "nsInfo"])?;
        let operations = statements::list(context, &mut arguments, "ops")?;
        let namespaces = statements::list(context, &mut arguments, "nsInfo")?;
        let ordered = is_ordered(context, arguments.optional_bool("ordered")?);
        let errors_only = arguments.optional_bool("errorsOnly")?.unwrap_or(false);
        let bypass_validation = arguments.flag("bypassDocumentValidation")?;
        let keep_empty_timestamps = arguments.flag("bypassEmptyTsReplacement")?;
        let variables = arguments.optional_doc("let")?;
        let batch_size = first_batch::batch_size(&mut arguments, "bulkWrite.cursor")?;
        arguments.finish()?;
        let names = namespaces.into_iter().map(name).collect::<Result<Vec<_>>>()?;
        let sources = operations;
        let operations = sources
            .iter()
            .map(|source| BulkOperation::read(*source))
            .collect::<Result<Vec<_>>>()?;
        statements::check_count(operations.len())?;
        let targets = names.into_iter().map(namespace).collect::<Result<Vec<_>>>()?;
        for (operation, source) in operations.iter().zip(&sources) {
            let target = targets.get(operation.target).ok_or_else(|| no_namespace(*source))?;
            if context.server.groups().is_unreplicated(target.database()) {
                let message = "bulkWrite is not supported on the unreplicated 'local' database; use insert, \
                     update or delete";
                return Err(CommandError::illegal_operation(message));
            }
            if context.generic.in_transaction {
                let (database, collection) = (target.database(), target.collection());
                transactions::check_database(database)?;
                transactions::check_written("bulkWrite", database, collection)?;
            }
        }
        Ok(BulkWriteRequest {
            operations,
            targets,
            ordered,
            bypass_validation,
            keep_empty_timestamps,
            variables,
            batch_size,
            detail: ResultDetail::of(errors_only, is_unacknowledged(context)),
        })
    }
}

fn name(entry: RawDoc<'_>) -> Result<&str> {
    let mut arguments = FieldReader::arguments("bulkWrite.nsInfo", entry)?;
    let name = arguments.optional_str("ns")?;
    let missing = arguments.missing("ns");
    arguments.finish()?;
    name.ok_or(missing)
}

fn namespace(name: &str) -> Result<Namespace> {
    Namespace::parse(name).map_err(|_| {
        // If the namespace has an empty collection name, the error message shows only the database
        // name.
        let shown = name.split_once('.').filter(|(_, collection)| collection.is_empty());
        let shown = shown.map_or(name, |(database, _)| database);
        let message = format!("Invalid namespace specified for bulkWrite: '{shown}'");
        CommandError::invalid_namespace(message)
    })
}

fn no_namespace(operation: RawDoc<'_>) -> CommandError {
    let shown = shell_text(operation);
    CommandError::bad_value(format!("BulkWrite ops entry {shown} has an invalid nsInfo index."))
}

/// A parser for the remaining fields of a `bulkWrite` operation. The first field, which gives the
/// operation type and namespace index, is already parsed.
type Read = for<'a, 'd> fn(&'d mut FieldReader<'a>, RawDoc<'a>) -> Result<Action<'a>>;

/// Operation parsers, keyed by the name of the first field.
const KINDS: &[(&str, Read)] = &[("insert", insert), ("update", update), ("delete", delete)];

impl<'a> BulkOperation<'a> {
    fn read(source: RawDoc<'a>) -> Result<BulkOperation<'a>> {
        let first = source.nth(0).map_or("", |element| element.key());
        let Some((kind, read)) = KINDS.iter().find(|(kind, _)| *kind == first) else {
            return Err(fields::unknown(&format!("bulkWrite.{first}")));
        };
        let mut arguments = FieldReader::arguments("bulkWrite.ops", source)?;
        let index = arguments.i64(kind)?;
        let target = usize::try_from(index).map_err(|_| {
            let message = format!("BSON field '{kind}' value must be >= 0, actual value '{index}'");
            CommandError::bad_value(message)
        })?;
        let action = read(&mut arguments, source)?;
        arguments.finish()?;
        Ok(BulkOperation { target, action })
    }
}

fn insert<'a>(arguments: &mut FieldReader<'a>, _: RawDoc<'a>) -> Result<Action<'a>> {
    Ok(Action::Insert(arguments.doc("document")?))
}

fn update<'a>(arguments: &mut FieldReader<'a>, source: RawDoc<'a>) -> Result<Action<'a>> {
    Ok(Action::Update(update::UpdateArguments {
        source,
        filter: arguments.doc("filter")?,
        update: update::take_modification(arguments, "updateMods")?,
        variables: arguments.optional_doc("constants")?,
        collation: collation::take(arguments)?,
        sort: arguments.optional_doc("sort")?,
        hint: statements::hint(arguments)?,
        array_filters: statements::array_filters(arguments)?,
        multi: arguments.optional_bool("multi")?.unwrap_or(false),
        upsert: arguments.optional_bool("upsert")?.unwrap_or(false),
    }))
}

fn delete<'a>(arguments: &mut FieldReader<'a>, source: RawDoc<'a>) -> Result<Action<'a>> {
    Ok(Action::Delete(delete::DeleteArguments {
        source,
        filter: arguments.doc("filter")?,
        hint: statements::hint(arguments)?,
        collation: collation::take(arguments)?,
        multi: arguments.optional_bool("multi")?.unwrap_or(false),
    }))
}
