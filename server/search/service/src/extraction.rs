//! Extracts a document's terms and vectors according to an index definition.

#[cfg(test)]
mod tests;
mod values;

pub(crate) use values::{
    as_point, as_vector, column_name, flatten, is_geometry, vector_at, vector_mismatch,
    visit_values,
};

use crate::definition::{Autocomplete, FieldMapping, Mapping, SearchDefinition, TextField};
use crate::terms::{self, MULTI_SEPARATOR, TermKind};
use quire_analysis::{AnalysisBudget, TOKEN_WORK};
use quire_bson::{RawDoc, RawValue};
use quire_errors::Result;
use quire_inverted_index::{IndexedDocument, TERM_BYTES_MAX};
use quire_query::interruption::checkpoint;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

/// Analysed text has its own budget, so that a huge text does not displace filter values.
const TEXT_BYTES_MAX: usize = 48 << 20;
const VALUE_BYTES_MAX: usize = 16 << 20;
const TERM_OVERHEAD_BYTES: usize = 40;

/// tantivy writes its term dictionary with a checkpoint only every few thousand terms, whatever their
/// length. The bytes by which terms exceed this length therefore have their own limit in each budget.
const LONG_TERM_BYTES: usize = 256;
const EXCESS_BYTES_MAX: usize = 1 << 20;

const PATH_BYTES_MAX: usize = 4096;
/// Separates the elements of an array, so that phrases do not span them.
const POSITION_GAP: u32 = 100;
const POSITION_MAX: u32 = 1 << 30;

/// Skipping over this many bytes of a value counts as one unit of work.
const BYTES_PER_TRAVERSAL_UNIT: usize = 8;

/// The indexed content of a row.
pub(crate) struct Extracted {
    /// The embedded documents in post-order, and then the row.
    pub entries: Vec<IndexedDocument>,
    /// Whether content was omitted because the row reached a limit.
    pub is_truncated: bool,
}

impl Extracted {
    /// Returns by how many bytes the terms exceed [`LONG_TERM_BYTES`] in total.
    pub fn long_term_bytes(&self) -> usize {
        let terms = self.entries.iter().flat_map(|entry| &entry.terms);
        terms.map(|(term, _)| term.len().saturating_sub(LONG_TERM_BYTES)).sum()
    }
}

/// Extracts the content of a row. Fails only if it is interrupted.
pub(crate) fn extract(definition: &SearchDefinition, doc: RawDoc<'_>) -> Result<Extracted> {
    let mut extractor = Extractor {
        entries: Vec::new(),
        draft: Draft::default(),
        analysis_budget: terms::interruptible_budget(),
        traversal_budget: terms::interruptible_budget(),
        text_budget: Budget::new(TEXT_BYTES_MAX),
        value_budget: Budget::new(VALUE_BYTES_MAX),
    };
    extractor.entry(&definition.mapping, "", doc);
    checkpoint()?;

    let is_truncated = extractor.analysis_budget.is_exhausted()
        || extractor.traversal_budget.is_exhausted()
        || extractor.text_budget.has_omitted_terms
        || extractor.value_budget.has_omitted_terms;
    Ok(Extracted { entries: extractor.entries, is_truncated })
}

pub(crate) fn child_path(parent: &str, name: &str) -> Option<String> {
    (parent.len() + name.len() < PATH_BYTES_MAX)
        .then(|| if parent.is_empty() { name.to_owned() } else { [parent, ".", name].concat() })
}

/// Limits the size of a row's terms. Every term must pass [`Budget::admit`].
struct Budget {
    bytes: usize,
    /// By how many bytes the long terms so far exceed [`LONG_TERM_BYTES`], including the omitted ones.
    excess_bytes: usize,
    has_omitted_terms: bool,
}

impl Budget {
    fn new(bytes: usize) -> Budget {
        Budget { bytes, excess_bytes: 0, has_omitted_terms: false }
    }

    /// Returns whether a term may be indexed, and if so charges for it. An omitted long term takes no
    /// room from short ones.
    fn admit(&mut self, term_bytes: usize) -> bool {
        self.excess_bytes += term_bytes.saturating_sub(LONG_TERM_BYTES);
        if term_bytes > TERM_BYTES_MAX || !self.may_admit(term_bytes) {
            self.has_omitted_terms = true;
            return false;
        }
        self.spend(term_bytes)
    }

    /// Returns false if no further term of at least this length will be admitted.
    fn may_admit(&self, term_bytes: usize) -> bool {
        self.bytes > 0 && (term_bytes <= LONG_TERM_BYTES || self.excess_bytes <= EXCESS_BYTES_MAX)
    }

    fn spend(&mut self, bytes: usize) -> bool {
        self.bytes = self.bytes.saturating_sub(bytes + TERM_OVERHEAD_BYTES);
        self.has_omitted_terms |= self.bytes == 0;
        self.bytes > 0
    }
}

#[derive(Default)]
struct Draft {
    scope: String,
    entry: IndexedDocument,
    /// By the prefix of the analysed field.
    lengths: BTreeMap<String, Length>,
    vector_paths: BTreeSet<String>,
}

#[derive(Default)]
struct Length {
    last_position: Option<u32>,
    positions: u32,
    tokens: u32,
}

struct Extractor {
    entries: Vec<IndexedDocument>,
    draft: Draft,
    analysis_budget: AnalysisBudget,
    /// Limits the visits of fields and values, which a definition can repeat for each of its scopes.
    traversal_budget: AnalysisBudget,
    text_budget: Budget,
    value_budget: Budget,
}

impl Extractor {
    fn accepts_text(&self, path: &str) -> bool {
        self.text_budget.may_admit(path.len()) && !self.analysis_budget.is_exhausted()
    }

    fn entry(&mut self, mapping: &Mapping, scope: &str, doc: RawDoc<'_>) {
        // An embedded document without its `Scope` term would be mistaken for a row.
        if !self.value_budget.admit(scope.len())
            || !self.value_budget.spend(size_of::<IndexedDocument>())
        {
            return;
        }

        let parent = std::mem::replace(
            &mut self.draft,
            Draft { scope: scope.to_owned(), ..Draft::default() },
        );
        self.document(&mapping.fields, mapping.dynamic.as_deref(), scope, doc);
        let Draft { mut entry, lengths, .. } = std::mem::replace(&mut self.draft, parent);
        for (prefix, length) in lengths.iter().filter(|it| it.1.tokens > 0) {
            entry.terms.push((
                TermKind::Length.term(prefix, &terms::length(length.positions, length.tokens)),
                0,
            ));
        }
        if !scope.is_empty() {
            entry.terms.push((TermKind::Scope.prefix(scope), 0));
        }
        self.entries.push(entry);
    }

    fn document(
        &mut self,
        fields: &BTreeMap<String, Box<FieldMapping>>,
        dynamic: Option<&FieldMapping>,
        parent: &str,
        doc: RawDoc<'_>,
    ) {
        for element in doc {
            let bytes = parent.len() + element.key_bytes().len() + element.value_bytes().len();
            if self.traversal_budget.spend(TOKEN_WORK + bytes / BYTES_PER_TRAVERSAL_UNIT).is_err() {
                return;
            }

            let listed = fields.get(element.key()).map(Box::as_ref);
            let Some(field) = listed.or(dynamic) else { continue };
            let Some(path) = child_path(parent, element.key()) else {
                self.value_budget.has_omitted_terms = true;
                continue;
            };
            self.term(TermKind::Exists, &path, "");
            if self.vector(field, &path, element.value()).is_some() && !field.has(TermKind::Number)
            {
                continue;
            }
            flatten(element.value(), &mut |value| {
                if self.traversal_budget.spend(TOKEN_WORK).is_err() {
                    return;
                }
                self.value(field, &path, value);
                if let (None, RawValue::Document(inner)) = (listed, value) {
                    self.document(&BTreeMap::new(), dynamic, &path, inner);
                }
            });
        }
    }

    fn vector(&mut self, field: &FieldMapping, path: &str, value: RawValue<'_>) -> Option<()> {
        let options = field.vector?;
        let vector = values::indexable_vector(value, options)?;
        if self.draft.vector_paths.insert(path.to_owned())
            && (self.draft.scope.is_empty() || self.value_budget.spend(path.len()))
        {
            self.draft.entry.vectors.push((
                column_name(&self.draft.scope, path, &vector),
                options,
                vector,
            ));
        }
        Some(())
    }

    fn value(&mut self, field: &FieldMapping, path: &str, value: RawValue<'_>) {
        if let Some((kind, text)) = field.encode_stored(value) {
            self.term(kind, path, &text);
        }
        match value {
            RawValue::String(text) if self.accepts_text(path) => {
                field.text.iter().for_each(|it| self.text(it, path, text));
                field.multi.iter().for_each(|(name, it)| {
                    self.text(it, &format!("{path}{MULTI_SEPARATOR}{name}"), text)
                });
                field.autocomplete.iter().for_each(|it| self.grams(it, path, text));
            }
            RawValue::Document(doc) => {
                match field.has_points.then(|| as_point(doc)).flatten() {
                    Some(point) => self.term(TermKind::Point, path, &terms::point(point)),
                    None if field.has_shapes => self.term(TermKind::Shape, path, ""),
                    None => {}
                }
                field
                    .document
                    .iter()
                    .for_each(|it| self.document(&it.fields, it.dynamic.as_deref(), path, doc));
                field.embedded.iter().for_each(|it| self.entry(&it.mapping, path, doc));
            }
            _ => {}
        }
    }

    fn term(&mut self, kind: TermKind, path: &str, value: &str) {
        if self.value_budget.admit(path.len() + value.len()) {
            self.draft.entry.terms.push((kind.term(path, value), 0));
        }
    }

    fn text(&mut self, field: &TextField, path: &str, text: &str) {
        let measured = field.ignore_above.map_or(0, |limit| text.len().min(limit as usize));
        if self.analysis_budget.spend(TOKEN_WORK + path.len() + measured).is_ok()
            && field
                .ignore_above
                .is_none_or(|limit| text.encode_utf16().nth(limit as usize).is_none())
            && let Some(mut add) =
                self.draft.token_writer(&mut self.text_budget, TermKind::Text.prefix(path))
        {
            let _ = field
                .analyzer
                .tokens(text, &self.analysis_budget)
                .iter()
                .try_for_each(|it| add(&it.text, it.position));
        }
    }

    fn grams(&mut self, field: &Autocomplete, path: &str, text: &str) {
        if self.analysis_budget.spend(TOKEN_WORK + path.len()).is_ok()
            && let Some(mut add) =
                self.draft.token_writer(&mut self.text_budget, TermKind::Grams.prefix(path))
        {
            let _ =
                field.grams(text, &self.analysis_budget, |gram, position, _| add(gram, position));
        }
    }
}

impl Draft {
    /// Returns a function that adds the tokens of one value, until the budget is exhausted.
    fn token_writer(
        &mut self,
        budget: &mut Budget,
        prefix: String,
    ) -> Option<impl FnMut(&str, u32) -> ControlFlow<()>> {
        // Scoring needs the field's `Length` term, so it is admitted before the first token.
        if !self.lengths.contains_key(&prefix) && !budget.admit(prefix.len()) {
            return None;
        }

        let terms = &mut self.entry.terms;
        let length = self.lengths.entry(prefix.clone()).or_default();
        let base = length.last_position.map_or(0, |it| it + POSITION_GAP + 1);
        Some(move |text: &str, position: u32| {
            let (position, bytes) = (base.saturating_add(position), prefix.len() + text.len());
            if position > POSITION_MAX || !budget.may_admit(prefix.len()) {
                return ControlFlow::Break(());
            }
            if budget.admit(bytes) {
                length.positions +=
                    u32::from(length.last_position.replace(position) != Some(position));
                length.tokens += 1;
                terms.push(([&prefix, text].concat(), position));
            }
            ControlFlow::Continue(())
        })
    }
}
