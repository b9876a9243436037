//! Compiles the synonym mappings of an index, and detects changes to their source collections.

use super::{OpenIndex, storage_error};
use crate::definition::{SynonymSource, SynonymTables, Synonyms};
use crate::terms::interruptible_budget;
use quire_analysis::AnalysisBudget;
use quire_analysis::options::invalid;
use quire_bson::RawDoc;
use quire_documents::{CollectionId, Direction, Range, RowJournal};
use quire_errors::Result;
use quire_query::interruption::checkpoint;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

pub(super) struct CompiledSynonyms {
    pub tables: Arc<SynonymTables>,
    /// For each mapping of the definition; `None` if its collection does not exist.
    versions: Vec<Option<SourceVersion>>,
}

struct SourceVersion {
    collection: CollectionId,
    journal: Arc<RowJournal>,
    sequence: u64,
}

impl CompiledSynonyms {
    /// Compiles all mappings, which together may take as much work as one document.
    pub fn compile(index: &OpenIndex) -> Result<CompiledSynonyms> {
        let budget = interruptible_budget();
        let mut tables = SynonymTables::new();
        let mut versions = Vec::new();
        let mut journals = BTreeMap::new();
        for source in &index.definition.synonyms {
            // Note the version before reading, so that a concurrent write makes the table outdated.
            let collection = find_collection(index, source);
            versions.push(collection.map(|collection| {
                // Each journal adds work to the writes of its collection, so the mappings share it.
                let open = || index.documents.open_journal(collection);
                let journal = journals.entry(collection).or_insert_with(open).clone();
                SourceVersion { collection, sequence: journal.sequence(), journal }
            }));

            let mut table = Synonyms::default();
            let mut validity = Ok(());
            if let Some(collection) = collection {
                scan(index, collection, &budget, |document| {
                    validity = source.add(document, &mut table, &budget);
                    validity.is_ok()
                })?;
            }

            let validity = validity.map_err(|error| error.context("Invalid synonym document"));
            tables.insert(source.name.clone(), validity.map(|()| Arc::new(table)));
        }
        Ok(CompiledSynonyms { tables: Arc::new(tables), versions })
    }

    pub fn is_current(&self, index: &OpenIndex) -> bool {
        index.definition.synonyms.iter().zip(&self.versions).all(|(source, version)| {
            let version = version.as_ref();
            version.map(|version| version.collection) == find_collection(index, source)
                && version.is_none_or(|version| version.sequence == version.journal.sequence())
        })
    }
}

fn find_collection(index: &OpenIndex, source: &SynonymSource) -> Option<CollectionId> {
    let catalog = index.documents.catalog();
    let database = catalog.collection(index.collection)?.namespace.database();
    let found = catalog.find_by_name(database, &source.collection)?;
    (!found.is_view()).then_some(found.id)
}

/// Visits documents until `visit` returns false. Fails if the budget is exhausted.
fn scan(
    index: &OpenIndex,
    collection: CollectionId,
    budget: &AnalysisBudget,
    mut visit: impl FnMut(RawDoc<'_>) -> bool,
) -> Result<()> {
    let view = index.documents.view();
    view.scan_rows(collection, &Range::ALL, Direction::Forward, &mut |_, row| {
        let proceeds = budget.spend(row.doc.as_bytes().len()).is_ok() && visit(row.doc);
        if proceeds { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })
    .map_err(storage_error)?;

    checkpoint()?;
    if budget.is_exhausted() {
        return Err(invalid(
            "the synonyms take too much work to analyze; use fewer, or a simpler analyzer",
        ));
    }
    Ok(())
}
