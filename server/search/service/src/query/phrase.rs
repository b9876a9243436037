//! Phrase matching. A sloppy match counts 1 / (1 + distance) towards the frequency, as in Lucene.

use super::hits::Hits;
use quire_errors::Result;
use quire_inverted_index::{IndexSegment, Positions};
use quire_query::interruption::checkpoint;

/// The alternative terms at one position of a query.
#[derive(Clone)]
pub(super) struct Slot {
    pub position: u32,
    pub terms: Vec<String>,
}

/// Has at least two slots.
pub(super) struct Phrase {
    pub slots: Vec<Slot>,
    pub slop: u32,
}

struct Cursor {
    postings: Vec<Positions>,
    offset: i64,
    positions: Vec<u32>,
    at: usize,
}

impl Cursor {
    fn position(&self) -> u32 {
        self.positions[self.at]
    }

    /// Returns where the phrase would start if this word were in place.
    fn start(&self) -> i64 {
        i64::from(self.position()) - self.offset
    }

    fn load(&mut self, doc: u32, buffer: &mut Vec<u32>) {
        self.at = 0;
        self.positions.clear();
        for postings in &mut self.postings {
            if postings.seek(doc) == Some(doc) {
                postings.read(buffer);
                self.positions.append(buffer);
            }
        }
        self.positions.sort_unstable();
        self.positions.dedup();
    }
}

impl Phrase {
    /// Returns the documents that contain the phrase, with its frequency.
    pub fn frequencies(&self, segment: &IndexSegment) -> Result<Hits> {
        let mut cursors = Vec::new();
        for slot in &self.slots {
            checkpoint()?;
            let terms = slot.terms.iter().filter_map(|it| segment.term(it).transpose());
            let postings = terms.map(|it| it?.positions()).collect::<Result<_>>()?;
            cursors.push(Cursor {
                postings,
                offset: slot.position.into(),
                positions: Vec::new(),
                at: 0,
            });
        }
        let mut hits = Vec::new();
        let mut doc = 0;
        let mut buffer = Vec::new();
        'candidates: loop {
            checkpoint()?;
            for cursor in &mut cursors {
                let Some(next) = cursor.postings.iter_mut().filter_map(|it| it.seek(doc)).min()
                else {
                    return Ok(hits);
                };
                if next > doc {
                    doc = next;
                    continue 'candidates;
                }
            }
            for cursor in &mut cursors {
                checkpoint()?;
                cursor.load(doc, &mut buffer);
            }
            let frequency = if self.slop == 0 {
                exact_frequency(&cursors)?
            } else {
                sloppy_frequency(&mut cursors, self.slop.into())?
            };
            if frequency > 0.0 {
                hits.push((doc, frequency));
            }
            doc += 1;
        }
    }
}

fn exact_frequency(cursors: &[Cursor]) -> Result<f32> {
    let mut frequency = 0.0;
    for position in &cursors[0].positions {
        checkpoint()?;
        let start = i64::from(*position) - cursors[0].offset;
        if cursors[1..].iter().all(|it| {
            it.positions.binary_search_by_key(&(start + it.offset), |at| i64::from(*at)).is_ok()
        }) {
            frequency += 1.0;
        }
    }
    Ok(frequency)
}

/// Repeatedly advances the earliest word past the second earliest, and counts the shortest window
/// seen on the way.
fn sloppy_frequency(cursors: &mut [Cursor], slop: i64) -> Result<f32> {
    for word in 0..cursors.len() {
        checkpoint()?;
        if !separate(&mut cursors[..=word], word) {
            return Ok(0.0);
        }
    }
    let end = |cursors: &[Cursor]| cursors.iter().map(Cursor::start).max().unwrap_or(0);
    let (mut frequency, mut has_more) = (0.0, true);
    while has_more {
        let first = (0..cursors.len()).min_by_key(|it| cursors[*it].start()).unwrap_or(0);
        let second = (0..cursors.len())
            .filter(|it| *it != first)
            .map(|it| cursors[it].start())
            .min()
            .unwrap_or(0);
        let mut distance = i64::MAX;
        while has_more && cursors[first].start() <= second {
            checkpoint()?;
            distance = distance.min(end(cursors) - cursors[first].start());
            cursors[first].at += 1;
            has_more = separate(cursors, first);
        }
        if distance <= slop {
            frequency += 1.0 / (1.0 + distance as f32);
        }
    }
    Ok(frequency)
}

/// Advances repeated words until no two use the same token. Returns false if one is exhausted.
fn separate(cursors: &mut [Cursor], mut moved: usize) -> bool {
    while let Some(&position) = cursors[moved].positions.get(cursors[moved].at) {
        let Some(other) =
            (0..cursors.len()).find(|it| *it != moved && cursors[*it].position() == position)
        else {
            return true;
        };
        moved = moved.max(other);
        cursors[moved].at += 1;
    }
    false
}
