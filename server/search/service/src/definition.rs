//! Search index definitions. Both types of index are parsed into one tree of field mappings.

mod autocomplete;
mod defaults;
mod mapping;
mod search_index;
mod stored_source;
mod synonyms;
mod vector_index;

pub(crate) use autocomplete::Autocomplete;
pub(crate) use mapping::{Embedded, FieldMapping, Mapping, TextField};
pub(crate) use search_index::FIELD_TYPES;
pub(crate) use stored_source::StoredSource;
pub(crate) use synonyms::{SynonymSource, SynonymTables, Synonyms};

use quire_analysis::options::OptionValue;
use quire_bson::{DocBuf, RawDoc};
use quire_errors::{Code, CommandError, Result};

const DEFINITION_BYTES_MAX: usize = 1024 * 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IndexType {
    Search,
    VectorSearch,
}

pub struct SearchDefinition {
    pub(crate) kind: IndexType,
    pub(crate) mapping: Mapping,
    pub(crate) stored_source: Option<StoredSource>,
    pub(crate) synonyms: Vec<SynonymSource>,
    /// Whether segments can contain embedded documents.
    pub(crate) has_scopes: bool,
    /// The scope of the nested vectors of a vector index.
    pub(crate) nested_root: Option<String>,
    normalized: DocBuf,
}

impl SearchDefinition {
    pub fn parse(kind: IndexType, definition: RawDoc<'_>) -> Result<SearchDefinition> {
        let value = OptionValue::root("definition", definition);
        let check_size = |doc: RawDoc<'_>| {
            value.ensure(
                doc.as_bytes().len() <= DEFINITION_BYTES_MAX,
                format_args!("cannot exceed {DEFINITION_BYTES_MAX} bytes"),
            )
        };
        check_size(definition)?;
        let normalized = defaults::fill(definition);
        check_size(normalized.as_raw())?;
        let mut parsed = SearchDefinition {
            kind,
            mapping: Mapping::default(),
            stored_source: None,
            synonyms: Vec::new(),
            has_scopes: false,
            nested_root: None,
            normalized,
        };
        value.options(|options| {
            options.integer("numPartitions", 1..=64, 1)?;
            parsed.stored_source = options.optional("storedSource", StoredSource::parse)?.flatten();
            match kind {
                IndexType::Search => search_index::parse(options, &mut parsed),
                IndexType::VectorSearch => vector_index::parse(options, &mut parsed),
            }
        })?;
        Ok(parsed)
    }

    /// Returns `latestDefinition`: the definition with the defaults that MongoDB reports.
    pub fn normalized(&self) -> DocBuf {
        self.normalized.clone()
    }

    pub fn synonym_collections(&self) -> Vec<&str> {
        self.synonyms.iter().map(|it| it.collection.as_str()).collect()
    }

    pub(crate) fn reads_field(&self, top_level_name: &str) -> bool {
        self.mapping.dynamic.is_some() || self.mapping.fields.contains_key(top_level_name)
    }

    /// Returns how the documents of `scope` index an absolute path.
    pub(crate) fn field(&self, scope: &str, path: &str) -> Option<&FieldMapping> {
        if scope.is_empty() {
            return self.mapping.field(path);
        }
        self.mapping.embedded(scope)?.mapping.field(path.strip_prefix(scope)?.strip_prefix('.')?)
    }
}

fn conflict(message: String) -> CommandError {
    CommandError::new(Code::CommandFailed, format!("Invalid search index definition: {message}"))
}
