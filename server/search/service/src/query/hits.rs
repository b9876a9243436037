//! Sets of matching documents within a segment.

/// Documents in ascending order, with their scores.
pub(super) type Hits = Vec<(u32, f32)>;

pub(super) fn score_of(hits: &Hits, doc: u32) -> Option<f32> {
    hits.binary_search_by_key(&doc, |it| it.0).ok().map(|at| hits[at].1)
}

/// A match anywhere in the index.
#[derive(Clone, Copy)]
pub(super) struct SearchHit {
    pub segment: u32,
    pub doc: u32,
    pub score: f32,
}

pub(super) struct DocSet(Vec<u64>);

impl DocSet {
    pub fn new(documents: u32) -> DocSet {
        DocSet(vec![0; documents.div_ceil(64) as usize])
    }

    pub fn of(documents: u32, hits: &Hits) -> DocSet {
        let mut set = DocSet::new(documents);
        hits.iter().for_each(|(doc, _)| set.insert(*doc));
        set
    }

    #[inline]
    pub fn insert(&mut self, doc: u32) {
        self.0[doc as usize / 64] |= 1 << (doc % 64);
    }

    #[inline]
    pub fn contains(&self, doc: u32) -> bool {
        (self.0[doc as usize / 64] >> (doc % 64)) & 1 == 1
    }

    pub fn scored(&self, score: impl Fn(u32) -> f32) -> Hits {
        let mut hits = Vec::with_capacity(self.0.iter().map(|it| it.count_ones() as usize).sum());
        for (index, mut word) in (0..).zip(self.0.iter().copied()) {
            while word != 0 {
                let doc = index * 64 + word.trailing_zeros();
                hits.push((doc, score(doc)));
                word &= word - 1;
            }
        }
        hits
    }
}

/// Sums scores by document. It sorts a list while there are few, and then uses a dense accumulator.
pub(super) struct Union {
    documents: u32,
    sparse: Hits,
    dense: Option<(DocSet, Vec<f64>)>,
}

impl Union {
    pub fn new(documents: u32) -> Union {
        Union { documents, sparse: Vec::new(), dense: None }
    }

    pub fn add(&mut self, mut hits: Hits) {
        if self.dense.is_none() {
            if self.sparse.is_empty() {
                self.sparse = hits;
                return;
            }
            self.sparse.append(&mut hits);
            if self.sparse.len() <= self.documents as usize / 16 {
                return;
            }
            hits = std::mem::take(&mut self.sparse);
        }
        let (set, sums) = self.dense.get_or_insert_with(|| {
            (DocSet::new(self.documents), vec![0.0; self.documents as usize])
        });
        for (doc, score) in hits {
            set.insert(doc);
            sums[doc as usize] += f64::from(score);
        }
    }

    pub fn finish(mut self) -> Hits {
        if let Some((set, sums)) = self.dense {
            return set.scored(|doc| sums[doc as usize] as f32);
        }
        self.sparse.sort_by_key(|it| it.0);
        let groups = self.sparse.chunk_by(|a, b| a.0 == b.0);
        groups
            .map(|group| (group[0].0, group.iter().map(|it| f64::from(it.1)).sum::<f64>() as f32))
            .collect()
    }
}

/// Merge join: keeps the hits for which `combine`, given their score in `other`, returns a score.
pub(super) fn join(
    hits: &mut Hits,
    other: &Hits,
    combine: impl Fn(f32, Option<f32>) -> Option<f32>,
) {
    let mut other = other.iter().peekable();
    hits.retain_mut(|(doc, score)| {
        while other.next_if(|it| it.0 < *doc).is_some() {}
        let combined = combine(*score, other.next_if(|it| it.0 == *doc).map(|it| it.1));
        *score = combined.unwrap_or_default();
        combined.is_some()
    });
}
