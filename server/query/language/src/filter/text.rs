//! The `$text` query operator (full-text search).
//!
//! Parses the operand and checks where the operator may appear. Tokenisation depends on the
//! collection's text index, which is unknown at parse time, so the planner binds the index's rules
//! later.

use super::context::FilterContext;
use crate::MetadataKind;
use crate::limits::interruption::checkpoint;
use quire_bson::{DocBuilder, RawDoc, RawElement, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_text_index::{TextLanguage, TextQuery, TextRules, TextSearch, TextSensitivity};
use std::sync::Arc;

/// Limits the search string, whose terms are compiled and planned without interruption.
const SEARCH_BYTES_MAX: usize = 1 << 20;

/// A `$text` predicate and, once bound to a text index, its compiled search.
#[derive(Clone, Debug)]
pub(crate) struct TextCondition {
    query: TextQuery,
    search: Option<Arc<TextSearch>>,
    /// True if the index scan alone satisfies the predicate, so documents need no recheck.
    satisfied_by_index: bool,
}

impl TextCondition {
    pub(crate) fn matches(&self, doc: RawDoc<'_>) -> Result<bool> {
        if self.satisfied_by_index {
            return Ok(true);
        }
        let mut interrupt_status = Ok(());
        let matches = self.search()?.matches(doc, &mut || {
            interrupt_status = checkpoint();
            interrupt_status.is_err()
        });
        interrupt_status.map(|()| matches)
    }

    pub(crate) fn search(&self) -> Result<&TextSearch> {
        self.search.as_deref().ok_or_else(|| {
            CommandError::new(Code::IndexNotFound, "text index required for $text query")
        })
    }

    /// Compiles the search with the tokenisation rules of a text index.
    pub(super) fn bind_index_rules(&mut self, rules: &Arc<TextRules>) {
        self.search = Some(Arc::new(TextSearch::new(&self.query, rules)));
    }

    /// Skips rechecking `$text` on fetched documents if the index lookup is exact.
    pub(super) fn trust_index(&mut self) {
        self.satisfied_by_index =
            self.search.as_ref().is_some_and(|search| search.is_covered_by_terms());
    }

    pub(super) fn compiled_search(&self) -> Option<&TextSearch> {
        self.search.as_deref()
    }

    pub(super) fn serialise(&self, out: &mut DocBuilder) {
        let TextQuery { search, language, form } = &self.query;
        let of_index = self.search.as_ref().map(|search| search.language());
        out.append_with("$text", |text| {
            text.append_str("$search", search);
            text.append_str("$language", language.or(of_index).map_or("", TextLanguage::name));
            text.append_bool("$caseSensitive", form.case_sensitive);
            text.append_bool("$diacriticSensitive", form.diacritic_sensitive);
        });
    }
}

pub(super) fn parse(element: RawElement<'_>, context: &FilterContext<'_>) -> Result<TextCondition> {
    if context.in_elem_match {
        return Err(CommandError::bad_value("$text can only be applied to the top-level document"));
    }
    if !context.text_allowed {
        return Err(CommandError::bad_value("$text is not allowed in this context"));
    }
    let RawValue::Document(operand) = element.value() else {
        return Err(CommandError::bad_value("$text expects an object"));
    };
    let mut query =
        TextQuery { search: String::new(), language: None, form: TextSensitivity::default() };
    let mut has_search = false;
    for option in operand {
        match option.key() {
            "$search" => {
                query.search = string(option)?.to_owned();
                has_search = true;
            }
            "$language" => query.language = Some(language(string(option)?)?),
            "$caseSensitive" => query.form.case_sensitive = flag(option)?,
            "$diacriticSensitive" => query.form.diacritic_sensitive = flag(option)?,
            _ => return Err(CommandError::bad_value("extra fields in $text")),
        }
    }
    if !has_search {
        return Err(CommandError::new(Code::NoSuchKey, "Missing expected field \"$search\""));
    }
    if query.search.len() > SEARCH_BYTES_MAX {
        return Err(CommandError::bad_value(format!(
            "the $search string of $text must not exceed {SEARCH_BYTES_MAX} bytes"
        )));
    }
    context.constants.metadata.add(MetadataKind::TextScore);
    Ok(TextCondition { query, search: None, satisfied_by_index: false })
}

fn language(name: &str) -> Result<TextLanguage> {
    TextLanguage::find(name).ok_or_else(|| {
        CommandError::bad_value(format!(
            "unsupported language: \"{name}\" for text index version 3"
        ))
    })
}

fn string(option: RawElement<'_>) -> Result<&str> {
    option.value().as_str().ok_or_else(|| wrong_type(option, "string"))
}

fn flag(option: RawElement<'_>) -> Result<bool> {
    option.value().as_bool().ok_or_else(|| wrong_type(option, "bool"))
}

fn wrong_type(option: RawElement<'_>, expected: &str) -> CommandError {
    CommandError::type_mismatch(format!(
        "\"{}\" had the wrong type. Expected {expected}, found {}",
        option.key(),
        option.value().type_name()
    ))
}
