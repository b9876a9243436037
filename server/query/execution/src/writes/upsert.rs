//! Upsert: inserts a document when an update matches none.

use super::insert::with_id;
use super::selection::Selection;
use super::submit::{SubmitOutcome, put};
use super::{FoundAndModified, WriteContext};
use crate::{ChangeVerdict, RowChange, rules_of};
use quire_bson::{Bson, DocBuf, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_query::filter::Filter;
use quire_query::update::Update;
use std::sync::Arc;

/// Maximum number of attempts when an upsert races with an insert of the same key.
const ATTEMPTS_MAX: u32 = 10;

pub(super) enum Upserted {
    Inserted {
        id: Bson,
        doc: Arc<DocBuf>,
    },
    /// Another writer inserted the document first, so the update must be retried.
    LostRace,
}

/// Inserts the document built from the update and the filter's equalities. `attempt` starts at one.
pub(super) async fn upsert(
    writer: &WriteContext<'_>,
    selection: &Selection,
    update: &Update,
    attempt: u32,
) -> Result<Upserted> {
    let built = update.upsert(&selection.filter)?;
    let doc = Arc::new(match built.as_raw().get("_id") {
        Some(_) => built,
        None => with_id(built.as_raw(), RawValue::ObjectId(writer.identities.object_id())),
    });
    loop {
        let collection = writer.ensured_collection().await?;
        let rules = rules_of(&collection)?;
        if !writer.bypass_validation {
            rules.validate(&collection, None, doc.as_raw(), writer.constants)?;
        }
        super::insert::check_capped(&collection, &doc)?;
        super::insert::check_oplog_size(&doc)?;
        let partial = rules.partial_of(doc.as_raw())?;
        let change = RowChange::Insert { doc: doc.clone(), partial };
        let id = doc.as_raw().get("_id").map_or(Bson::Null, RawValue::to_bson);
        let recording = match &writer.retryable {
            Some(numbering) => {
                let (after, upserted) = (Some(doc.clone()), Some(id.clone()));
                Some(numbering.change(&FoundAndModified {
                    after,
                    upserted,
                    ..FoundAndModified::default()
                })?)
            }
            None => None,
        };
        let put = put(writer, &collection, vec![change], true, recording).await?;
        writer.watch.check()?;
        let SubmitOutcome::Done(verdicts) = put else { continue };
        match verdicts.into_iter().next() {
            Some(ChangeVerdict::Accepted) => {
                return Ok(Upserted::Inserted { id, doc });
            }
            Some(ChangeVerdict::Duplicate(duplicate)) => {
                let error = duplicate.to_error();
                if attempt >= ATTEMPTS_MAX || !is_pinned(&selection.filter, &error) {
                    return Err(error);
                }
                writer.sequencer.caught_up().await;
                return Ok(Upserted::LostRace);
            }
            Some(ChangeVerdict::Unindexable(error)) => {
                return Err(error);
            }
            Some(ChangeVerdict::Stale | ChangeVerdict::Skipped | ChangeVerdict::Deferred)
            | None => {}
        }
    }
}

/// Returns true if the filter's equality conditions match the duplicate key exactly. The
/// conflicting document is then the update's target.
fn is_pinned(filter: &Filter, duplicate: &CommandError) -> bool {
    let extra = RawDoc::from_validated(duplicate.extra());
    let Some(RawValue::Document(taken)) = extra.get("keyValue") else { return false };
    let equalities = filter.equalities();
    equalities.len() == taken.count()
        && taken.iter().all(|element| {
            let value = element.value().to_bson();
            equalities.iter().any(|(path, equalities)| {
                path == element.key() && filter.order().compare_bson(equalities, &value).is_eq()
            })
        })
}
