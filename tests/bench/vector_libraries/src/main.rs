//! Compares Quire's vector index with usearch and diskann under filters and deletes.
//! `docs/src/design/0016-vector-index.md` has the command and the results.

mod indexes;

use cpu_time::ProcessTime;
use quire_vectors::{Quantization, Similarity, Vector};

use indexes::{DiskAnn, ComparedIndex, Quire};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const DIMENSIONS: usize = 384;
const QUERIES: usize = 200;

struct Embedding {
    floats: Vector,
    /// The libraries' input, with one scale for the whole data set.
    code: Vec<i8>,
}

#[derive(Debug)]
struct Filter {
    accepts: Vec<bool>,
    count: usize,
}

struct Comparison<'a> {
    data: &'a [Embedding],
    queries: &'a [Embedding],
    /// For each query, all documents by exact score.
    rankings: Vec<Vec<usize>>,
    indexes: Vec<Box<dyn ComparedIndex>>,
}

impl Comparison<'_> {
    fn row(&mut self, name: &str, cell: impl Fn(&mut dyn ComparedIndex) -> Result<String>) -> Result<()> {
        let cells: Result<Vec<_>> =
            self.indexes.iter_mut().map(|index| cell(&mut **index)).collect();
        println!("| {name} | {} |", cells?.join(" | "));
        Ok(())
    }

    fn update(&mut self, name: &str, change: impl Fn(&mut dyn ComparedIndex) -> Result<()>) -> Result<()> {
        self.row(name, |index| {
            let start = ProcessTime::now();
            change(index)?;
            Ok(format!("{:.1} s", start.elapsed().as_secs_f64()))
        })
    }

    /// Prints recall@10 and the CPU time per query of the fastest of three passes. Exact re-scoring
    /// keeps every true neighbor among the candidates, so it need not be executed.
    fn search(
        &self,
        name: &str,
        candidates: usize,
        filtered: bool,
        accept: impl Fn(usize) -> bool,
    ) -> Result<()> {
        let accepts: Vec<_> = (0..self.data.len()).map(&accept).collect();
        let filter = Filter { count: accepts.iter().filter(|&&yes| yes).count(), accepts };
        print!("| {name} |");
        for index in &self.indexes {
            let (mut seconds, mut results) = (f64::MAX, Vec::new());
            for _ in 0..3 {
                let start = ProcessTime::now();
                let search = |query| index.search(query, candidates, filtered.then_some(&filter));
                results = self.queries.iter().map(search).collect::<Result<_>>()?;
                seconds = seconds.min(start.elapsed().as_secs_f64());
            }
            let mut hits = 0;
            for (found, ranking) in results.iter().zip(&self.rankings) {
                if !found.iter().all(|&doc| accept(doc)) {
                    return Err(format!("{name}: an index returned an excluded document").into());
                }
                let expected = ranking.iter().filter(|&&doc| accept(doc)).take(10);
                hits += expected.filter(|doc| found.contains(doc)).count();
            }
            print!(
                " {:.3}, {:.0} |",
                hits as f64 / (10 * QUERIES) as f64,
                seconds * 1e6 / QUERIES as f64
            );
        }
        println!();
        Ok(())
    }
}

fn load(path: &str) -> Result<Vec<Embedding>> {
    let values: Vec<_> =
        std::fs::read(path)?.as_chunks().0.iter().copied().map(f32::from_le_bytes).collect();
    let scale = 127.0 / values.iter().fold(0.0, |max, value| value.abs().max(max));
    let embedding = |row: &[f32]| Embedding {
        floats: Vector::Float(row.to_vec()),
        code: row.iter().map(|value| (value * scale).round() as i8).collect(),
    };
    Ok(values.chunks_exact(DIMENSIONS).map(embedding).collect())
}

fn rank(data: &[Embedding], query: &Embedding) -> Vec<usize> {
    let mut docs: Vec<_> = (0..data.len()).collect();
    let score = |doc: usize| query.floats.score(&data[doc].floats, Similarity::Cosine);
    docs.sort_by_cached_key(|&doc| std::cmp::Reverse(score(doc).map(f32::to_bits)));
    docs
}

fn main() -> Result<()> {
    let embeddings =
        load(&std::env::args().nth(1).ok_or("usage: vector-libraries EMBEDDINGS_FILE")?)?;
    let (queries, data) = embeddings.split_at_checked(QUERIES).ok_or("too few embeddings")?;
    let indexes: Vec<Box<dyn ComparedIndex>> = vec![
        Box::new(Quire::new(Quantization::Scalar)?),
        Box::new(indexes::usearch(data.len())?),
        Box::new(DiskAnn::new(data.len())?),
        Box::new(Quire::new(Quantization::Binary)?),
    ];
    let rankings = queries.iter().map(|query| rank(data, query)).collect();
    let mut table = Comparison { data, queries, rankings, indexes };
    println!("| | Quire | usearch | diskann | Quire, binary |\n|---|---|---|---|---|");
    let all: Vec<_> = (0..data.len()).collect();
    table.update("build", |index| index.insert(data, &all))?;
    table.row("serialised bytes per vector", |index| {
        Ok(index.bytes().map_or("not measured".into(), |bytes| (bytes / data.len()).to_string()))
    })?;
    for candidates in [40, 100, 200] {
        table.search(&format!("{candidates} candidates"), candidates, false, |_| true)?;
    }
    for modulus in [2, 10, 100] {
        table
            .search(&format!("random filter, 1/{modulus}"), 100, true, |doc| doc % modulus == 0)?;
    }
    let mut topic = vec![false; data.len()];
    table.rankings[0].iter().take(data.len() / 2).for_each(|&doc| topic[doc] = true);
    table.search("filter by topic, 1/2", 100, true, |doc| topic[doc])?;
    for round in 0..2 {
        let half: Vec<_> = (round..data.len()).step_by(2).collect();
        table.update("delete half", |index| index.delete(&half))?;
        table.search("after the deletes", 100, false, |doc| doc % 2 != round)?;
        table.update("insert them again", |index| index.insert(data, &half))?;
        table.search("after the inserts", 100, false, |_| true)?;
    }
    Ok(())
}
