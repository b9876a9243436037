//! Model of the batches written during one run of a node, and of the states that a power cut may
//! leave.

use quire_bson::Document;
use std::collections::BTreeMap;

pub const CAPPED_MAX: usize = 4;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct DocumentsModel {
    pub rows: BTreeMap<i32, Document>,
    pub order: Vec<i32>,
    pub capped: Vec<Document>,
}

#[derive(Clone, Debug)]
pub enum BatchStep {
    Put(i32, Document),
    Delete(i32),
    Push(Document),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum BatchOutcome {
    Waiting,
    Acknowledged,
    /// The client received an error saying that the write definitely failed.
    Lost,
    Unknown,
}

pub struct BatchHistory {
    pub initial: DocumentsModel,
    pub batches: Vec<(Vec<BatchStep>, BatchOutcome)>,
}

impl DocumentsModel {
    fn apply(&mut self, steps: &[BatchStep]) {
        for step in steps {
            match step {
                BatchStep::Put(id, doc) => {
                    if self.rows.insert(*id, doc.clone()).is_none() {
                        self.order.push(*id);
                    }
                }
                BatchStep::Delete(id) => {
                    self.rows.remove(id);
                    self.order.retain(|other| other != id);
                }
                BatchStep::Push(doc) => self.capped.push(doc.clone()),
            }
        }
        let excess = self.capped.len().saturating_sub(CAPPED_MAX);
        self.capped.drain(..excess);
    }
}

impl BatchHistory {
    pub fn latest(&self) -> DocumentsModel {
        let mut model = self.initial.clone();
        for (steps, _) in self.batches.iter().filter(|(_, outcome)| *outcome != BatchOutcome::Lost)
        {
            model.apply(steps);
        }
        model
    }

    /// Returns every state allowed after a power cut: all acknowledged batches, no failed ones, and
    /// any prefix of the rest.
    pub fn possible(&self) -> Vec<DocumentsModel> {
        let acknowledged =
            self.batches.iter().rposition(|(_, outcome)| *outcome == BatchOutcome::Acknowledged);
        let certain = acknowledged.map_or(0, |last| last + 1);
        let mut model = self.initial.clone();
        let mut possible = Vec::new();
        for (n, (steps, outcome)) in self.batches.iter().enumerate() {
            if n >= certain {
                possible.push(model.clone());
            }
            match outcome {
                BatchOutcome::Lost => {}
                _ => model.apply(steps),
            }
        }
        possible.push(model);
        possible
    }
}
