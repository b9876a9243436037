//! Builds a segment in memory, on the caller's thread.

use crate::archive::{ROWS, SectionWriter, VECTORS_PREFIX};
use crate::checkpoints::{InterruptibleDirectory, TermFeed, write_error};
use crate::rows::RowTableWriter;
use quire_errors::Result;
use quire_query::interruption::checkpoint;
use quire_vectors::{ColumnBuilder, ColumnOptions, Vector};
use std::collections::BTreeMap;
use tantivy::schema::{Field, IndexRecordOption, Schema, TextFieldIndexing, TextOptions};
use tantivy::tokenizer::TokenizerManager;
use tantivy::{Index, IndexSettings, SingleSegmentIndexWriter, TantivyDocument};

pub(crate) const TERMS: Field = Field::from_field_id(0);
const TOKENIZER: &str = "feed";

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

impl IndexedDocument {
    /// Estimates the document's size in a segment, before compression.
    fn weight(&self) -> u32 {
        const ROW_BYTES: usize = 32;

        let terms: usize = self.terms.iter().map(|(term, _)| term.len()).sum();
        let vectors: usize = self.vectors.iter().map(|(.., vector)| vector.dimensions()).sum();
        u32::try_from(ROW_BYTES + terms + vectors).unwrap_or(u32::MAX)
    }
}

pub(crate) fn settings() -> IndexSettings {
    IndexSettings { docstore_compress_dedicated_thread: false, ..IndexSettings::default() }
}

/// After an error, including an interruption, a builder must be discarded.
pub struct SegmentBuilder {
    directory: InterruptibleDirectory,
    feed: TermFeed,
    writer: SingleSegmentIndexWriter,
    rows: RowTableWriter,
    vectors: BTreeMap<String, ColumnBuilder>,
}

impl SegmentBuilder {
    pub fn new() -> Result<SegmentBuilder> {
        let indexing = TextFieldIndexing::default().set_tokenizer(TOKENIZER).set_fieldnorms(false);
        let indexing = indexing.set_index_option(IndexRecordOption::WithFreqsAndPositions);
        let mut schema = Schema::builder();
        schema.add_text_field("terms", TextOptions::default().set_indexing_options(indexing));

        let feed = TermFeed::default();
        let tokenizers = TokenizerManager::new();
        tokenizers.register(TOKENIZER, feed.clone());

        let directory = InterruptibleDirectory::default();
        let index =
            Index::builder().schema(schema.build()).tokenizers(tokenizers).settings(settings());
        let writer = index
            .single_segment_index_writer(directory.clone(), INITIAL_BUDGET)
            .map_err(write_error)?;
        Ok(SegmentBuilder {
            directory,
            feed,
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
        for (n, entry) in entries.into_iter().enumerate() {
            let weight = entry.weight();
            let IndexedDocument { mut terms, vectors } = entry;
            for (name, options, vector) in vectors {
                let column =
                    self.vectors.entry(name).or_insert_with(|| ColumnBuilder::new(options));
                column.push(self.rows.count(), &vector);
            }
            terms.sort_by_key(|(_, position)| *position);
            let mut placeholder = TantivyDocument::with_capacity(0);
            placeholder.add_text(TERMS, "");
            self.feed
                .supply(terms, || self.writer.add_document(placeholder).map_err(write_error))?;
            self.rows.push(if n + 1 == count { key } else { &[] }, fingerprint, weight);
        }
        Ok(())
    }

    /// Returns the content of the segment's file.
    pub fn finish(self) -> Result<Vec<u8>> {
        let mut archive = SectionWriter::with_index(
            &self.writer.finalize().map_err(write_error)?,
            &self.directory,
        )?;
        archive.add(ROWS, &self.rows.finish());
        for (name, column) in self.vectors {
            checkpoint()?;
            archive.add(&format!("{VECTORS_PREFIX}{name}"), &column.finish());
        }
        Ok(archive.finish())
    }
}
