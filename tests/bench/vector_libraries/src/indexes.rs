//! The compared indexes. Each has up to 32 edges per node and is built with 100 candidates.

use diskann::graph::ext::labeled::{Filtered, QueryLabelProvider};
use diskann::graph::search::{AdaptiveL, InlineFilterSearch, Knn};
use diskann::graph::{DiskANNIndex, InplaceDeleteMethod, config};
use diskann::neighbor::Neighbor;
use diskann_inmem::num::{Capacity, MaxDegree};
use diskann_inmem::{Context, Provider, Strategy, repr};
use diskann_utils::views::rowmajor;
use diskann_vector::distance::Metric;
use quire_vectors::{Column, ColumnBuilder, ColumnOptions, GraphOptions, Quantization, Similarity};

use crate::{DIMENSIONS, Embedding, Filter, Result};

pub trait ComparedIndex {
    fn insert(&mut self, data: &[Embedding], docs: &[usize]) -> Result<()>;
    fn delete(&mut self, docs: &[usize]) -> Result<()>;
    /// A filter is valid only before the first delete, while internal ids equal documents.
    fn search(
        &self,
        query: &Embedding,
        count: usize,
        filter: Option<&Filter>,
    ) -> Result<Vec<usize>>;
    fn bytes(&self) -> Option<usize>;
}

pub struct Quire {
    options: ColumnOptions,
    column: Column,
    bytes: usize,
    docs: Vec<usize>,
    live: Filter,
}

fn open(bytes: Vec<u8>) -> Result<Column> {
    Ok(Column::open(bytes.into()).ok_or("invalid column")?)
}

impl Quire {
    pub fn new(quantization: Quantization) -> Result<Self> {
        let graph = Some(GraphOptions { edges: 16, candidates: 100 });
        let options = ColumnOptions {
            dimensions: DIMENSIONS,
            similarity: Similarity::Cosine,
            quantization,
            graph,
        };
        let column = open(ColumnBuilder::new(options).finish())?;
        Ok(Self {
            options,
            column,
            bytes: 0,
            docs: Vec::new(),
            live: Filter { accepts: Vec::new(), count: 0 },
        })
    }
}

impl ComparedIndex for Quire {
    fn insert(&mut self, data: &[Embedding], docs: &[usize]) -> Result<()> {
        let mut builder = ColumnBuilder::new(self.options);
        (0..).zip(docs).for_each(|(id, &doc)| builder.push(id, &data[doc].floats));
        let added = open(builder.finish())?;
        let mut merged = Vec::new();
        let mut keep = |&doc: &usize| {
            merged.push(doc);
            merged.len() as u32 - 1
        };
        let old = self.docs.iter().zip(&self.live.accepts);
        let old: Vec<_> = old.map(|(doc, &live)| if live { keep(doc) } else { u32::MAX }).collect();
        let new: Vec<_> = docs.iter().map(keep).collect();
        let bytes = Column::merge(&[(&self.column, &old), (&added, &new)], true, &mut || true)
            .ok_or("merge failed")?;
        self.live = Filter { accepts: vec![true; merged.len()], count: merged.len() };
        (self.bytes, self.column, self.docs) = (bytes.len(), open(bytes)?, merged);
        Ok(())
    }

    fn delete(&mut self, docs: &[usize]) -> Result<()> {
        for (doc, live) in self.docs.iter().zip(&mut self.live.accepts) {
            *live &= docs.binary_search(doc).is_err();
        }
        self.live.count -= docs.len();
        Ok(())
    }

    fn search(
        &self,
        query: &Embedding,
        count: usize,
        filter: Option<&Filter>,
    ) -> Result<Vec<usize>> {
        let filter = filter.unwrap_or(&self.live);
        let accept = |id| filter.accepts[id as usize];
        let found = self.column.search(&query.floats, count, &accept, filter.count, &mut || true);
        Ok(found.iter().flatten().map(|hit| self.docs[hit.doc as usize]).collect())
    }

    fn bytes(&self) -> Option<usize> {
        Some(self.bytes)
    }
}

pub fn usearch(capacity: usize) -> Result<usearch::ComparedIndex> {
    let index = usearch::ComparedIndex::new(&usearch::IndexOptions {
        dimensions: DIMENSIONS,
        metric: usearch::MetricKind::L2sq,
        quantization: usearch::ScalarKind::I8,
        connectivity: 16,
        expansion_add: 100,
        ..Default::default()
    })?;
    index.reserve(capacity)?;
    eprintln!("usearch kernels: {}", index.hardware_acceleration());
    Ok(index)
}

impl ComparedIndex for usearch::ComparedIndex {
    fn insert(&mut self, data: &[Embedding], docs: &[usize]) -> Result<()> {
        Ok(docs.iter().try_for_each(|&doc| self.add(doc as u64, &data[doc].code))?)
    }

    fn delete(&mut self, docs: &[usize]) -> Result<()> {
        Ok(docs.iter().try_for_each(|&doc| self.remove(doc as u64).map(drop))?)
    }

    fn search(
        &self,
        query: &Embedding,
        count: usize,
        filter: Option<&Filter>,
    ) -> Result<Vec<usize>> {
        self.change_expansion_search(count);
        let found = match filter {
            Some(filter) => {
                self.filtered_search(&query.code, count, |doc| filter.accepts[doc as usize])?
            }
            None => self.search(&query.code, count)?,
        };
        Ok(found.keys.iter().map(|&doc| doc as usize).collect())
    }

    fn bytes(&self) -> Option<usize> {
        Some(self.serialized_length())
    }
}

pub struct DiskAnn {
    index: DiskANNIndex<Provider<repr::Full<i8>, usize>>,
    runtime: tokio::runtime::Runtime,
}

impl DiskAnn {
    pub fn new(count: usize) -> Result<Self> {
        // The start point is arbitrary, but has about the length of a code.
        let start: Box<[i8]> =
            (0..DIMENSIONS).map(|index| if index % 2 == 0 { 22 } else { -22 }).collect();
        // Deleted slots are not reusable at once.
        let capacity = Capacity::new(count * 2);
        let storage = repr::full::Config::new(
            capacity,
            MaxDegree::new(32),
            Metric::L2,
            rowmajor::Owned::row_vector(start),
        )?;
        let graph =
            config::Builder::new(25, config::MaxDegree::new(32), 100, Metric::L2.into()).build()?;
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        Ok(Self { index: DiskANNIndex::new(graph, Provider::new(storage)?, None), runtime })
    }
}

impl QueryLabelProvider<u32> for Filter {
    fn is_match(&self, id: u32) -> bool {
        self.accepts.get(id as usize) == Some(&true)
    }
}

impl ComparedIndex for DiskAnn {
    fn insert(&mut self, data: &[Embedding], docs: &[usize]) -> Result<()> {
        for doc in docs {
            self.runtime.block_on(self.index.insert(
                &Strategy,
                &Context,
                doc,
                &data[*doc].code[..],
            ))?;
        }
        Ok(())
    }

    fn delete(&mut self, docs: &[usize]) -> Result<()> {
        for doc in docs {
            let method = InplaceDeleteMethod::VisitedAndTopK { k_value: 50, l_value: 100 };
            self.runtime.block_on(self.index.inplace_delete(Strategy, &Context, doc, 3, method))?;
        }
        Ok(())
    }

    fn search(
        &self,
        query: &Embedding,
        count: usize,
        filter: Option<&Filter>,
    ) -> Result<Vec<usize>> {
        let (knn, query) = (Knn::new(count, None)?, &query.code[..]);
        let mut found = Vec::<Neighbor<usize>>::new();
        if let Some(filter) = filter {
            let search = InlineFilterSearch::new(knn, Some(AdaptiveL::new(500, 16.0)?));
            let strategy = Filtered::new(Strategy, filter);
            self.runtime
                .block_on(self.index.search(search, &strategy, &Context, query, &mut found))?;
        } else {
            self.runtime
                .block_on(self.index.search(knn, &Strategy, &Context, query, &mut found))?;
        }
        Ok(found.into_iter().take(count).map(|hit| hit.as_tuple().0).collect())
    }

    fn bytes(&self) -> Option<usize> {
        None
    }
}
