//! Parses the definition of a `vectorSearch` index.

use super::mapping::Representation;
use super::{SearchDefinition, conflict};
use crate::terms::TermKind;
use quire_analysis::options::{OptionValue, Options};
use quire_errors::Result;
use quire_vectors::{ColumnOptions, GraphOptions, Quantization, Similarity};

const DIMENSIONS_MAX: u32 = 8192;
const DEFAULT_EDGES: u32 = 16;
const DEFAULT_CANDIDATES: u32 = 100;

pub(super) fn parse(options: &mut Options<'_>, definition: &mut SearchDefinition) -> Result<()> {
    if let Some(stored) = options.get("storedSource") {
        stored.ensure(
            stored.raw.as_bool() != Some(true),
            "cannot be true in a vector index; use include or exclude",
        )?;
    }
    let root = options.optional("nestedRoot", OptionValue::nonempty_string)?;
    (definition.nested_root, definition.has_scopes) = (root.map(str::to_owned), root.is_some());
    let (fields, mut has_vector) = (options.required("fields")?, false);
    for value in fields.array()? {
        value.options(|options| {
            let is_vector = options.required("type")?.choice(&["vector", "filter"])? == "vector";
            let path = options.required("path")?.nonempty_string()?;
            let field = match root
                .and_then(|root| Some((root, path.strip_prefix(root)?.strip_prefix('.')?)))
            {
                Some((root, rest)) => definition
                    .mapping
                    .declare(root, 0)?
                    .embedded
                    .get_or_insert_default()
                    .mapping
                    .declare(rest, 0)?,
                None => definition.mapping.declare(path, 0)?,
            };
            if !is_vector {
                field.scalars = vec![
                    TermKind::Number,
                    TermKind::Token,
                    TermKind::Uuid,
                    TermKind::ObjectId,
                    TermKind::Boolean,
                    TermKind::Date,
                ];
                field.numbers.representation = Representation::Exact;
            } else if field.vector.replace(column(options, "numDimensions")?).is_some() {
                return Err(conflict(format!("vector field \"{path}\" is defined twice")));
            }
            has_vector |= is_vector;
            Ok(())
        })?;
    }
    fields.ensure(has_vector, "must contain a field of type \"vector\"")
}

pub(super) fn column(options: &mut Options<'_>, dimensions: &'static str) -> Result<ColumnOptions> {
    let dimensions = options.required(dimensions)?.integer(1..=DIMENSIONS_MAX)? as usize;
    let similarity =
        match options.required("similarity")?.choice(&["euclidean", "cosine", "dotProduct"])? {
            "euclidean" => Similarity::Euclidean,
            "cosine" => Similarity::Cosine,
            _ => Similarity::DotProduct,
        };
    // Scores come from the rows, so `none` can use scalar codes too.
    let quantization = match options.choice("quantization", &["none", "scalar", "binary"])? {
        "binary" => Quantization::Binary,
        _ => Quantization::Scalar,
    };
    let has_graph = options.choice("indexingMethod", &["hnsw", "flat"])? == "hnsw";
    let tuning = options.optional("hnswOptions", |value| {
        value.ensure(has_graph, "requires the indexing method \"hnsw\"")?;
        value.options(|it| {
            Ok((
                it.integer("maxEdges", 16..=64, DEFAULT_EDGES)?,
                it.integer("numEdgeCandidates", 100..=3200, DEFAULT_CANDIDATES)?,
            ))
        })
    })?;
    let (edges, candidates) = tuning.unwrap_or((DEFAULT_EDGES, DEFAULT_CANDIDATES));
    let graph = has_graph
        .then_some(GraphOptions { edges: edges as usize, candidates: candidates as usize });
    Ok(ColumnOptions { dimensions, similarity, quantization, graph })
}
