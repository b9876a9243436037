//! Tests of the public interface against exact scores.

use crate::Quantization::{Binary, Scalar};
use crate::Similarity::{Cosine, DotProduct, Euclidean};
use crate::{Column, ColumnBuilder, ColumnOptions, GraphOptions, Quantization, Similarity, Vector};

struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        (self.0 >> 33) as usize % limit
    }

    fn floats(&mut self, dimensions: usize, offset: f32, scale: f32) -> Vector {
        let value = |_| offset + scale * (self.below(20001) as f32 / 10000.0 - 1.0);
        Vector::Float((0..dimensions).map(value).collect())
    }
}

fn options(dimensions: usize, similarity: Similarity, quantization: Quantization) -> ColumnOptions {
    let graph = Some(GraphOptions { edges: 12, candidates: 40 });
    ColumnOptions { dimensions, similarity, quantization, graph }
}

fn open(bytes: Vec<u8>) -> Column {
    Column::open(bytes.into()).unwrap()
}

fn flat(options: ColumnOptions, vectors: &[Vector]) -> Column {
    let mut builder = ColumnBuilder::new(options);
    (0..).zip(vectors).for_each(|(doc, vector)| builder.push(doc, vector));
    open(builder.finish())
}

fn concatenate(columns: &[Column], keep: impl Fn(usize) -> bool) -> Vec<u8> {
    let mut docs = 0..;
    let mut mapping = (0..).map(|old| if keep(old) { docs.next().unwrap() } else { u32::MAX });
    let mappings: Vec<Vec<u32>> =
        columns.iter().map(|column| mapping.by_ref().take(column.count()).collect()).collect();
    let parts: Vec<_> = columns.iter().zip(mappings.iter().map(Vec::as_slice)).collect();
    Column::merge(&parts, true, &mut || true).unwrap()
}

/// Builds a column by repeated merges, starting from single vectors.
fn tiered(options: ColumnOptions, vectors: &[Vector]) -> Column {
    if vectors.len() == 1 {
        return flat(options, vectors);
    }
    let parts: Vec<_> =
        vectors.chunks(vectors.len().div_ceil(4)).map(|part| tiered(options, part)).collect();
    open(concatenate(&parts, |_| true))
}

fn recall(
    column: &Column,
    vectors: &[Vector],
    candidates: usize,
    accept: &dyn Fn(u32) -> bool,
    mut query: impl FnMut() -> Vector,
) -> f64 {
    let mut hits = 0;
    for _ in 0..20 {
        let query = query();
        let score =
            |doc: u32| query.score(&vectors[doc as usize], column.options.similarity).unwrap();
        let mut exact: Vec<_> =
            (0..vectors.len() as u32).filter(|&doc| accept(doc)).map(score).collect();
        let tenth = *exact.select_nth_unstable_by(9, |a, b| b.total_cmp(a)).1;
        // Overestimating the matches exercises the graph and its fallback under every filter.
        let mut found =
            column.search(&query, candidates, accept, usize::MAX, &mut || true).unwrap();
        assert!(found.is_sorted_by(|a, b| a.score >= b.score));
        assert!(found.iter().all(|hit| accept(hit.doc) && hit.upper_bound >= score(hit.doc)));
        found.sort_by_key(|hit| hit.doc);
        found.dedup_by_key(|hit| hit.doc);
        assert_eq!(found.len(), candidates.min(exact.len()));
        hits += found.iter().filter(|hit| score(hit.doc) >= tenth).take(10).count();
    }
    hits as f64 / 200.0
}

#[test]
fn scores_follow_lucene_formulas() {
    let (a, b) = (Vector::Float(vec![3.0, 4.0]), Vector::Float(vec![1.0, 0.0]));
    assert_eq!(a.score(&b, Euclidean), Some(1.0 / 21.0));
    assert_eq!(a.score(&b, Cosine), Some(0.8));
    assert_eq!(a.score(&b, DotProduct), Some(2.0));
    let bytes = Vector::Int8(vec![-128, 0]);
    assert_eq!(bytes.score(&bytes, DotProduct), Some(0.75));
    assert_eq!(Vector::Bits(vec![7]).score(&Vector::Bits(vec![1]), Euclidean), Some(0.75));
    assert_eq!(a.score(&bytes, Cosine), None);
    assert_eq!(a.score(&Vector::Float(vec![1.0]), Cosine), None);
}

#[test]
fn upper_bound_holds_after_merges() {
    let generators: [fn(&mut Random) -> Vector; 8] = [
        |random| random.floats(1, 0.0, 1.0),
        |random| random.floats(37, 0.0, 0.3),
        |random| random.floats(3, 1e5, 1.0),
        |random| random.floats(9, 3e38, 1e37),
        |random| {
            let scale = [0.0, 1e-44, 1e-20, 1.0, 1e20, f32::MAX][random.below(6)];
            random.floats(5, 0.0, scale)
        },
        |random| Vector::Int8((0..37).map(|_| random.below(256) as i8).collect()),
        |random| Vector::Int8(vec![random.below(2) as i8, 0]),
        |random| Vector::Bits((0..9).map(|_| random.below(256) as u8).collect()),
    ];
    let mut random = Random(1);
    for generate in generators {
        let vectors: Vec<_> = (0..1100).map(|_| generate(&mut random)).collect();
        for similarity in [Euclidean, Cosine, DotProduct] {
            for quantization in [Scalar, Binary] {
                let column =
                    tiered(options(vectors[0].dimensions(), similarity, quantization), &vectors);
                for query in &vectors[..20] {
                    let estimates = column.scan(query, &|_| true, &mut || true).unwrap();
                    assert_eq!(estimates.len(), vectors.len());
                    for estimate in estimates {
                        let exact =
                            query.score(&vectors[estimate.doc as usize], similarity).unwrap();
                        assert!(
                            estimate.score.is_finite() && estimate.upper_bound >= exact,
                            "{similarity:?} {quantization:?} {query:?} {estimate:?} {exact}"
                        );
                    }
                }
            }
        }
    }
}

#[test]
fn recall_survives_filters_deletes_and_merges() {
    for (similarity, offset) in [(Cosine, 0.0), (DotProduct, 0.0), (Euclidean, 1e4)] {
        let mut random = Random(2);
        let mut generate = || random.floats(12, offset, 1.0);
        let options = options(12, similarity, Scalar);
        let mut vectors: Vec<_> = (0..4096).map(|_| generate()).collect();
        let mut column = flat(options, &vectors);
        assert!(column.needs_graph());
        for round in 0..4 {
            let added: Vec<_> = (0..1100).map(|_| generate()).collect();
            // Odd rounds delete nothing, and so extend the graph.
            let keep = |doc| round % 2 == 1 || doc % 5 != 0;
            column = open(concatenate(&[column, tiered(options, &added)], keep));
            vectors.extend(added);
            let mut docs = 0..;
            vectors.retain(|_| keep(docs.next().unwrap()));
            assert!(column.graph.is_some());
            for modulus in [1, 3, 200] {
                let recall =
                    recall(&column, &vectors, 50, &|doc| doc % modulus == 0, &mut generate);
                assert!(recall >= 0.97, "{similarity:?}, round {round}, 1/{modulus}: {recall}");
            }
        }
    }
}

#[test]
fn binary_codes_find_neighbors_far_from_origin() {
    let mut random = Random(3);
    let mut generate = || random.floats(32, 1e4, 1.0);
    let vectors: Vec<_> = (0..4400).map(|_| generate()).collect();
    let column = tiered(options(32, Euclidean, Binary), &vectors);
    let recall = recall(&column, &vectors, 150, &|_| true, generate);
    assert!(recall >= 0.85, "{recall}");
}

#[test]
fn duplicates_are_found_and_do_not_trap_searches() {
    let mut random = Random(4);
    let mut generate = || random.floats(12, 0.0, 1.0);
    let common = [generate(), generate(), Vector::Float(vec![0.0; 12])];
    let vectors: Vec<_> =
        (0..6000).map(|doc| common.get(doc % 4).cloned().unwrap_or_else(&mut generate)).collect();
    let options = options(12, Cosine, Scalar);
    let parts = [tiered(options, &vectors[..4500]), flat(options, &vectors[4500..])];
    let column = open(concatenate(&parts, |_| true));
    assert!(recall(&column, &vectors, 50, &|_| true, generate) >= 0.97);
    assert_eq!(recall(&column, &vectors, 20, &|doc| doc > 4500, || common[1].clone()), 1.0);
}

#[test]
fn cancellation_and_corruption_are_handled() {
    let mut random = Random(5);
    let vectors: Vec<_> = (0..4096).map(|_| random.floats(4, 9.0, 1.0)).collect();
    let column = flat(options(4, Euclidean, Scalar), &vectors);
    let mapping: Vec<u32> = (0..4096).collect();
    assert!(Column::merge(&[(&column, &mapping)], true, &mut || false).is_none());
    assert!(column.scan(&vectors[0], &|_| true, &mut || false).is_none());
    assert!(column.search(&vectors[0], 10, &|_| true, 4096, &mut || false).is_none());

    let bytes = concatenate(&[column], |_| true);
    assert_eq!(open(concatenate(&[open(bytes.clone())], |_| false)).count(), 0);
    assert!(Column::open(bytes[..bytes.len() - 1].to_vec().into()).is_none());
    for position in 0..80 {
        let mut corrupt = bytes.clone();
        corrupt[position] ^= 1;
        for _ in 0..5000 {
            corrupt[80 + random.below(bytes.len() - 80)] = random.below(256) as u8;
        }
        if let Some(column) = Column::open(corrupt.into()) {
            column.search(&vectors[0], 10, &|_| true, 4096, &mut || true).unwrap();
            Column::merge(&[(&column, &mapping)], false, &mut || true).unwrap();
        }
    }
}
