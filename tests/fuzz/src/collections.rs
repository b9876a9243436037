//! In-memory foreign collections for pipeline stages such as `$lookup`.

use quire_bson::{DocBuf, RawValue};
use quire_errors::{CommandError, Result};
use quire_query::PipelineRow;
use quire_query::pipeline::{
    Flow, ForeignCollections, ForeignCursor, ForeignQuery, ForeignSize, ForeignSource, Input,
    Output, Pipeline, PushedDown, Stopped, documents,
};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// How a pipeline reads other collections, as in `$lookup`. These settings must not affect the
/// results.
#[derive(Clone, Copy, Default)]
pub(crate) struct ForeignReadMode {
    /// Whether subpipelines run in their optimised form.
    pub(crate) optimised: bool,
    /// Whether cursors report an index scan instead of a collection scan.
    pub(crate) by_index: bool,
    /// Whether cursors yield after every document.
    pub(crate) yielding: bool,
}

pub(crate) type StoredCollections = Arc<BTreeMap<&'static str, Vec<DocBuf>>>;

pub(crate) struct InMemoryForeignCollections {
    stored: StoredCollections,
    reading: ForeignReadMode,
    open: BTreeMap<usize, VecDeque<DocBuf>>,
    sizes: Vec<ForeignSize>,
}

impl InMemoryForeignCollections {
    pub(crate) fn new(
        stored: &StoredCollections,
        reading: ForeignReadMode,
    ) -> InMemoryForeignCollections {
        let (open, sizes) = (BTreeMap::new(), Vec::new());
        InMemoryForeignCollections { stored: stored.clone(), reading, open, sizes }
    }
}

impl ForeignCollections for InMemoryForeignCollections {
    fn open(&mut self, query: ForeignQuery<'_>) -> Result<ForeignCursor> {
        let documents = match query.source {
            ForeignSource::Collection(name) => self.stored.get(name).cloned().unwrap_or_default(),
            ForeignSource::Documents(array) => array
                .as_raw()
                .iter()
                .filter_map(|it| it.value().as_document())
                .map(DocBuf::from)
                .collect(),
            ForeignSource::Pipeline => {
                let source = query.pipeline.source();
                let options = source.map_or(RawValue::Null, |source| source.options());
                documents(options, query.constants, query.pipeline.variables())?
            }
        };
        let pipeline = match self.reading.optimised {
            true => {
                let (front, rest) = query.pipeline.split_pushdown_prefix()?;
                front.remaining(PushedDown::Nothing).then(rest)
            }
            false => query.pipeline,
        };
        let found = run(&pipeline, &documents, usize::MAX, &self.stored, self.reading)?;
        let id = self.sizes.len();
        self.open.insert(id, found.into());
        let bytes = documents.iter().map(|doc| doc.as_bytes().len() as u64).sum();
        self.sizes.push(ForeignSize { documents: documents.len() as u64, bytes });
        let is_collection_scan = !self.reading.by_index;
        Ok(ForeignCursor { id, is_collection_scan, is_in_id_order: false })
    }

    /// Returns the size in only some runs, to test joins both with and without loading the whole
    /// collection.
    fn size(&mut self, cursor: &ForeignCursor) -> Result<Option<ForeignSize>> {
        Ok(self.sizes.get(cursor.id).copied().filter(|_| self.reading.yielding))
    }

    fn read(&mut self, cursor: &ForeignCursor, output: &mut dyn Output) -> Result<Stopped> {
        let Some(documents) = self.open.get_mut(&cursor.id) else {
            return Err(CommandError::internal("read from a cursor that is not open"));
        };
        while let Some(document) = documents.pop_front() {
            match output.push(document.as_raw().into())? {
                Flow::More if self.reading.yielding => return Ok(Stopped::Yield),
                Flow::More => {}
                Flow::Full => return Ok(Stopped::Full),
                Flow::Pause => return Ok(Stopped::Yield),
                Flow::End => break,
            }
        }
        self.open.remove(&cursor.id);
        Ok(Stopped::End)
    }

    fn close(&mut self, cursor: ForeignCursor) {
        self.open.remove(&cursor.id);
    }
}

struct Documents<'a>(std::slice::Iter<'a, DocBuf>);

impl Input for Documents<'_> {
    fn produce(&mut self, output: &mut dyn Output) -> Result<Stopped> {
        for document in self.0.by_ref() {
            match output.push(document.as_raw().into())? {
                Flow::More => {}
                Flow::Full => return Ok(Stopped::Full),
                Flow::Pause => return Ok(Stopped::Yield),
                Flow::End => return Ok(Stopped::End),
            }
        }
        Ok(Stopped::End)
    }
}

pub(crate) fn run(
    pipeline: &Pipeline,
    documents: &[DocBuf],
    batch: usize,
    stored: &StoredCollections,
    reading: ForeignReadMode,
) -> Result<Vec<DocBuf>> {
    let (mut chain, mut input) = (pipeline.start(), Documents(documents.iter()));
    let mut foreign = InMemoryForeignCollections::new(stored, reading);
    let mut results = Vec::new();
    loop {
        let full = results.len().saturating_add(batch);
        let mut take = |row: PipelineRow<'_>| {
            results.push(DocBuf::from(row.doc));
            Ok(if results.len() < full { Flow::More } else { Flow::Full })
        };
        if chain.run(&mut input, &mut take, &mut foreign)? == Stopped::End {
            return Ok(results);
        }
        chain.on_idle();
    }
}
