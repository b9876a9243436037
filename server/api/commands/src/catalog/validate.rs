//! The `validate` command: checks that a collection's documents, indexes and counts are consistent.
//!
//! The check scans the whole collection in one snapshot. It evaluates the filters that users have stored, so it runs
//! under the same limits as a query.

mod options;

use super::sizes::append_count;
use super::{listing, target};
use options::{Repair, SetMembership};
use quire_bson::{RawDoc, RawValue};
use quire_documents::{Collection, Index, ReadView, ValidationReport};
use quire_errors::{Code, Result};
use quire_execution::{DocumentRules, local_failure, rules_of};
use quire_query::Constants;
use quire_query::interruption::checkpoint;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "validate",
    "Checks the consistency of a collection's documents, indexes and counts",
    Authorization::On(Resource::Collection, &[PrivilegeAction::Validate]),
    Audit::None,
    DataUse::Inspects,
    Handler::Sync(run),
)
.on_collection();

const NOT_REPAIRED: &str = "Nothing was repaired: rebuild the indexes with reIndex, or restore the collection from a \
     backup or another member";

const NOT_COMPLIANT: &str =
    "Detected one or more documents not compliant with the collection's schema";

fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.lookup_namespace()?;
    let repair = Repair::read(&mut context.arguments()?, SetMembership::of(context))?;
    context.require_on(&namespace, &[PrivilegeAction::Validate])?;
    let view = context.group().documents.view();
    let missing = || format!("Collection '{namespace}' does not exist to validate.");
    let found = target::existing(view.catalog(), &namespace, missing);
    let collection = found.map(Arc::clone).map_err(|error| match error.code() {
        Code::CommandNotSupportedOnView => error.with_message("Cannot validate a view"),
        _ => error,
    })?;
    let rules = rules_of(&collection)?;
    let constants = context.constants(None, collection.order())?;
    let found = check(&view, &collection, &rules, &constants)?;
    Ok(reply(&collection, &found, repair))
}

struct Findings {
    report: ValidationReport,
    /// Number of documents that fail schema validation. They do not make the collection invalid.
    non_compliant: u64,
}

fn check(
    view: &ReadView,
    collection: &Collection,
    rules: &DocumentRules,
    constants: &Constants,
) -> Result<Findings> {
    let is_member = |index: &Index, doc: RawDoc<'_>| {
        rules.partial_of(doc).is_ok_and(|members| members.contains(&index.id))
    };
    let report = view.validate(collection, Some(&is_member)).map_err(local_failure)?;
    // An interrupted partial filter must not be reported as corruption.
    checkpoint()?;

    Ok(Findings { report, non_compliant: rules.count_invalid(view, collection, constants)? })
}

fn reply(collection: &Collection, found: &Findings, repair: Repair) -> Reply {
    let Findings { report, non_compliant } = found;
    let of_rows = report.findings.iter().filter(|(index, _)| index.is_none()).count();
    let whole = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
    Reply::with(|reply| {
        reply.append_str("ns", &collection.namespace.to_string());
        reply.append("uuid", listing::uuid(collection));
        append_count(reply, "nInvalidDocuments", of_rows as u64);
        append_count(reply, "nNonCompliantDocuments", *non_compliant);
        append_count(reply, "nrecords", report.counts.documents);
        append_count(reply, "nIndexes", collection.indexes.len() as u64);
        reply.append_with("keysPerIndex", |keys| {
            for (name, count) in &report.keys_per_index {
                keys.append_i64(name, whole(*count));
            }
        });
        reply.append_with("indexDetails", |details| {
            for name in report.keys_per_index.keys() {
                details.append_with(name, |index| append_index(index, name, report));
            }
        });
        reply.append_bool("valid", report.is_valid());
        reply.append_bool("repaired", false);
        reply.append_str("repairMode", repair.name());
        reply.append_array("warnings", |warnings| {
            if repair == Repair::FixErrors && !report.is_valid() {
                warnings.push(RawValue::String(NOT_REPAIRED));
            }
            if *non_compliant > 0 {
                warnings.push(RawValue::String(NOT_COMPLIANT));
            }
        });
        reply.append_array("errors", |errors| {
            for (index, text) in &report.findings {
                let text = match index {
                    Some(index) => format!("index '{index}': {text}"),
                    None => text.clone(),
                };
                errors.push(RawValue::String(&text));
            }
        });
        for detail in ["extraIndexEntries", "missingIndexEntries", "corruptRecords"] {
            reply.append_array(detail, |_| ());
        }
    })
}

fn append_index(b: &mut quire_bson::DocBuilder, name: &str, report: &ValidationReport) {
    let of_index: Vec<&str> = report
        .findings
        .iter()
        .filter(|(index, _)| index.as_deref() == Some(name))
        .map(|(_, text)| text.as_str())
        .collect();
    b.append_bool("valid", of_index.is_empty());
    if !of_index.is_empty() {
        b.append_array("errors", |errors| {
            for text in of_index {
                errors.push(RawValue::String(text));
            }
        });
    }
}
