//! Builds a segment in memory, on the caller's thread.

use crate::archive::{ROWS, SectionWriter, VECTORS_PREFIX};
use crate::damaged;
use crate::rows::RowTableWriter;
use quire_errors::Result;
use quire_vectors::{ColumnBuilder, ColumnOptions, Vector};
use std::collections::BTreeMap;
use tantivy::directory::RamDirectory;
use tantivy::schema::{
    Field, IndexRecordOption, OwnedValue, Schema, TextFieldIndexing, TextOptions,
};
use tantivy::tokenizer::{PreTokenizedString, Token};
use tantivy::{Index, IndexSettings, SingleSegmentIndexWriter};

pub(crate) const TERMS: Field = Field::from_field_id(0);

/// Longer terms are not indexed.
pub const TERM_BYTES_MAX: usize = tantivy::tokenizer::MAX_TOKEN_LEN;

/// Only determines the initial size of tantivy's hash table.
const INITIAL_BUDGET: usize = 100_000;

/// The indexed content of a row, or of one of its embedded documents.
#[derive(Debug, Default)]
pub struct IndexedDocument {
    /// Terms with their positions, in any order. Positions must be below 2^31.
    pub terms: Vec<(String, u32)>,
    /// At most one vector for each column name. A name must imply the options and the kind of vector.
    pub vectors: Vec<(String, ColumnOptions, Vector)>,
}

/// tantivy's own document type would serialise the tokens as JSON.
struct Tokens(OwnedValue);

impl tantivy::Document for Tokens {
    type Value<'a> = &'a OwnedValue;
    type FieldsValuesIter<'a> = std::iter::Once<(Field, &'a OwnedValue)>;

    fn iter_fields_and_values(&self) -> Self::FieldsValuesIter<'_> {
        std::iter::once((TERMS, &self.0))
    }
}

pub(crate) fn settings() -> IndexSettings {
    IndexSettings { docstore_compress_dedicated_thread: false, ..IndexSettings::default() }
}

pub struct SegmentBuilder {
    directory: RamDirectory,
    writer: SingleSegmentIndexWriter<Tokens>,
    rows: RowTableWriter,
    vectors: BTreeMap<String, ColumnBuilder>,
}

impl SegmentBuilder {
    pub fn new() -> Result<SegmentBuilder> {
        let indexing = TextFieldIndexing::default().set_tokenizer("raw").set_fieldnorms(false);
        let indexing = indexing.set_index_option(IndexRecordOption::WithFreqsAndPositions);
        let (mut schema, directory) = (Schema::builder(), RamDirectory::create());
        schema.add_text_field("terms", TextOptions::default().set_indexing_options(indexing));
        let index = Index::builder().schema(schema.build()).settings(settings());
        let writer = index
            .single_segment_index_writer(directory.clone(), INITIAL_BUDGET)
            .map_err(damaged)?;
        Ok(SegmentBuilder {
            directory,
            writer,
            rows: RowTableWriter::default(),
            vectors: BTreeMap::new(),
        })
    }

    /// Adds a row as consecutive documents: its embedded documents, and then the row itself. Keys
    /// must be distinct and not empty.
    pub fn add(
        &mut self,
        key: &[u8],
        fingerprint: u64,
        entries: Vec<IndexedDocument>,
    ) -> Result<()> {
        let count = entries.len();
        for (n, IndexedDocument { mut terms, vectors }) in entries.into_iter().enumerate() {
            for (name, options, vector) in vectors {
                let column =
                    self.vectors.entry(name).or_insert_with(|| ColumnBuilder::new(options));
                column.push(self.rows.count(), &vector);
            }
            terms.sort_by_key(|(_, position)| *position);
            let token = |(text, position): (String, u32)| Token {
                text,
                position: position as usize,
                offset_from: 0,
                offset_to: 0,
                position_length: 1,
            };
            let tokens = PreTokenizedString {
                text: String::new(),
                tokens: terms.into_iter().map(token).collect(),
            };
            self.writer.add_document(Tokens(tokens.into())).map_err(damaged)?;
            self.rows.push(if n + 1 == count { key } else { &[] }, fingerprint);
        }
        Ok(())
    }

    pub fn bytes(&self) -> usize {
        self.writer.mem_usage()
            + self.rows.bytes()
            + self.vectors.values().map(ColumnBuilder::bytes).sum::<usize>()
    }

    /// Returns the content of the segment's file.
    pub fn finish(self) -> Result<Vec<u8>> {
        let mut archive =
            SectionWriter::with_index(&self.writer.finalize().map_err(damaged)?, &self.directory)?;
        archive.add(ROWS, &self.rows.finish());
        for (name, column) in self.vectors {
            archive.add(&format!("{VECTORS_PREFIX}{name}"), &column.finish());
        }
        Ok(archive.finish())
    }
}
