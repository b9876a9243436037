//! The executable form of an operator, with its terms analysed and weighted for one snapshot.

use super::bm25::Scorer;
use super::function::ScoreFunction;
use super::geo::GeoQuery;
use super::hits::SearchHit;
use super::phrase::Phrase;
use quire_inverted_index::TermPattern;
use std::ops::Bound;
use std::sync::Arc;

pub(super) enum Plan {
    All,
    /// Scores alternative terms as if they were one term.
    Text(Vec<String>, Scorer),
    Phrase(Phrase, Scorer),
    /// Matches any of the terms, with a score of 1.
    Terms(Vec<String>),
    Range {
        prefix: String,
        lower: Bound<String>,
        upper: Bound<String>,
    },
    Pattern {
        prefix: String,
        pattern: Arc<TermPattern>,
    },
    Near {
        prefix: String,
        origin: f64,
        pivot: f64,
    },
    NearPoint {
        path: String,
        origin: [f64; 2],
        pivot: f64,
    },
    Geo {
        path: String,
        query: Arc<GeoQuery>,
    },
    /// The result of a vector search, which runs over all segments during planning.
    Neighbors(Vec<SearchHit>),
    Boolean(Boolean),
    Scored(Box<Plan>, ScoreFunction),
    /// Matches the documents that contain a matching embedded document.
    Embedded {
        scope: String,
        plan: Box<Plan>,
        aggregate: Aggregate,
    },
    /// Matches the embedded documents within a matching document.
    Ancestor {
        scope: String,
        plan: Box<Plan>,
    },
}

#[derive(Default)]
pub(super) struct Boolean {
    pub must: Vec<Plan>,
    pub filter: Vec<Plan>,
    pub should: Vec<Plan>,
    pub must_not: Vec<Plan>,
    pub minimum_should_match: u32,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Aggregate {
    #[default]
    Sum,
    Maximum,
    Minimum,
    Mean,
}

impl Aggregate {
    pub fn of(self, scores: impl ExactSizeIterator<Item = f32>) -> f32 {
        let count = scores.len() as f64;
        match self {
            Aggregate::Sum => scores.map(f64::from).sum::<f64>() as f32,
            Aggregate::Maximum => scores.fold(f32::MIN, f32::max),
            Aggregate::Minimum => scores.fold(f32::MAX, f32::min),
            Aggregate::Mean => (scores.map(f64::from).sum::<f64>() / count) as f32,
        }
    }
}

impl Plan {
    pub const NOTHING: Plan = Plan::Terms(Vec::new());

    pub fn any(mut should: Vec<Plan>) -> Plan {
        match should.len() {
            0 | 1 => should.pop().unwrap_or(Plan::NOTHING),
            _ => Plan::Boolean(Boolean { should, ..Boolean::default() }),
        }
    }

    /// An empty list matches nothing.
    pub fn all(mut must: Vec<Plan>) -> Plan {
        match must.len() {
            0 | 1 => must.pop().unwrap_or(Plan::NOTHING),
            _ => Plan::Boolean(Boolean { must, ..Boolean::default() }),
        }
    }

    pub fn negated(self) -> Plan {
        Plan::Boolean(Boolean { must_not: vec![self], ..Boolean::default() })
    }

    pub fn scored(self, function: Option<ScoreFunction>) -> Plan {
        match function {
            Some(function) => Plan::Scored(Box::new(self), function),
            None => self,
        }
    }

    /// Describes this node for `scoreDetails`.
    pub fn description(&self) -> String {
        let readable =
            |term: &String| term.get(1..).unwrap_or_default().replace(['\0', '\u{1}'], ":");
        let list = |terms: &[String]| terms.iter().map(readable).collect::<Vec<_>>().join("|");
        match self {
            Plan::Text(terms, it) => {
                format!("{}, with boost {} and idf {}", list(terms), it.boost, it.idf)
            }
            Plan::Phrase(phrase, it) => {
                let words: Vec<_> = phrase.slots.iter().map(|it| list(&it.terms)).collect();
                format!("\"{}\"~{}, with idf {}", words.join(" "), phrase.slop, it.idf)
            }
            Plan::Near { .. } | Plan::NearPoint { .. } => "pivot / (pivot + distance)".into(),
            Plan::Neighbors(_) => "vector similarity".into(),
            Plan::Boolean(_) => "sum of:".into(),
            Plan::Scored(..) => "score option, applied to:".into(),
            Plan::Embedded { scope, aggregate, .. } => {
                format!("{aggregate:?} of the matches in {scope}")
            }
            Plan::Ancestor { .. } => "score of the enclosing document".into(),
            _ => "constant score".into(),
        }
    }
}
