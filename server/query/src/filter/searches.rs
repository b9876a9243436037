//! `$text` and `$near` in the tree of a filter.
//!
//! Owns where in it they may stand, since an index has to answer them, and what a filter is told for them
//! when it is known which collection it is about. What they find comes with more than its fields.

use super::Filter;
use super::near::{self, NearCondition};
use super::node::FilterNode;
use super::text::TextCondition;
use crate::Constants;
use crate::context::details::{DISTANCE, NEAREST_PLACE, TEXT_SCORE};
use crate::expression::Variables;
use quire_bson::{DocBuilder, RawDoc};
use quire_errors::{CommandError, Result};
use quire_geometry::NearQuestion;
use quire_text::{TextRules, TextSearch};
use std::sync::Arc;

impl Filter {
    /// Whether it has a `$text`, for which it has to be told the index: see [`Filter::searching`].
    pub fn searches_text(&self) -> bool {
        text_in(self.root()).is_some()
    }

    /// The same filter, searching by the rules of an index.
    #[must_use]
    pub fn searching(&self, rules: &Arc<TextRules>) -> Filter {
        let mut bound = self.clone();
        if let Some(text) = text_in_mut(bound.root_mut()) {
            text.search_by(rules);
        }
        bound
    }

    /// The same for documents to which the text index leads, whose words are not looked at again.
    #[must_use]
    pub fn behind_text_index(&self) -> Filter {
        let mut behind = self.clone();
        // Other branches of an `$or` are found by other indexes.
        let nodes = match behind.root_mut() {
            FilterNode::And(conjunction) => conjunction.others_mut(),
            node => std::slice::from_mut(node),
        };
        for node in nodes {
            if let FilterNode::Text(text) = node {
                text.trust_index();
            }
        }
        behind
    }

    /// What its `$text` searches for, once it was told the index.
    pub fn text_search(&self) -> Option<&TextSearch> {
        text_in(self.root())?.found_search()
    }

    /// What is asked and, of that, only what is near.
    pub(crate) fn nearest(
        asked: RawDoc<'_>,
        near: NearCondition,
        constants: &Arc<Constants>,
    ) -> Result<Filter> {
        Filter::parse(asked, constants)?.and_also(FilterNode::Near(Box::new(near)))
    }

    /// Whether it asks for places near a point.
    pub fn is_near(&self) -> bool {
        near_in(self.root()).is_some()
    }

    /// Whether it does so without saying in which field: see [`Filter::near_in`].
    pub fn leaves_place_open(&self) -> bool {
        near_in(self.root()).is_some_and(|near| near.path().is_none())
    }

    /// The same filter, with this field for the places.
    #[must_use]
    pub fn near_in(&self, path: &str) -> Filter {
        let mut bound = self.clone();
        if let Some(near) = near_in_mut(bound.root_mut()) {
            near.look_in(path);
        }
        bound
    }

    /// The same filter about the point that variables tell, if it waits for them.
    pub(crate) fn told(&self, variables: &Variables) -> Result<Option<Filter>> {
        if !near_in(self.root()).is_some_and(NearCondition::waits) {
            return Ok(None);
        }
        let mut told = self.clone();
        if let Some(near) = near_in_mut(told.root_mut()) {
            near.tell(variables)?;
        }
        Ok(Some(told))
    }

    /// Appends what is known of a document that it found.
    pub fn append_metadata(&self, doc: RawDoc<'_>, meta: &mut DocBuilder) -> Result<()> {
        if let Some(search) = self.text_search() {
            meta.append_f64(TEXT_SCORE, search.score(doc));
        }
        if let Some(near) = near_in(self.root())
            && let Some((distance, place)) = near.nearest(doc)?
        {
            meta.append_f64(DISTANCE, distance).append(NEAREST_PLACE, place);
        }
        Ok(())
    }
}

/// The rings around a point in which a query looks one after the other, to find the nearest first.
#[derive(Debug)]
pub struct NearRings {
    filter: Arc<Filter>,
    latest: Option<NearQuestion>,
}

impl NearRings {
    pub fn of(filter: &Arc<Filter>) -> NearRings {
        NearRings { filter: filter.clone(), latest: None }
    }

    /// The filter for the next ring; `None` behind the last.
    pub fn next(&mut self, had_places: bool) -> Option<Filter> {
        let whole = *near_in(self.filter.root())?.question();
        let ring = match &self.latest {
            None => whole.first_ring(),
            Some(latest) => whole.ring_behind(latest, had_places)?,
        };
        self.latest = Some(ring);
        let mut filter = (*self.filter).clone();
        if let Some(near) = near_in_mut(filter.root_mut()) {
            near.ask(ring);
        }
        Some(filter)
    }
}

/// Refuses a filter that no index could answer whole.
pub(super) fn check(root: &FilterNode) -> Result<()> {
    let has_text = match texts(root) {
        0 => false,
        1 if is_text_negated(root) => {
            return Err(CommandError::bad_value("$text expression not allowed in $nor"));
        }
        1 => true,
        _ => return Err(CommandError::bad_value("Too many text expressions")),
    };
    match nears(root) {
        (0, _) => Ok(()),
        (1, 1) if has_text => {
            Err(CommandError::bad_value("text and geoNear not allowed in same query"))
        }
        (1, 1) => Ok(()),
        (all, top) if all == top => Err(CommandError::bad_value("Too many geoNear expressions")),
        _ => Err(near::misplaced()),
    }
}

/// The `$text` in a part of a filter. There is one at the most.
pub(crate) fn text_in(node: &FilterNode) -> Option<&TextCondition> {
    match node {
        FilterNode::Text(text) => Some(text),
        FilterNode::And(conjunction) => conjunction.others().iter().find_map(text_in),
        FilterNode::Or(branches) | FilterNode::Nor(branches) => branches.iter().find_map(text_in),
        _ => None,
    }
}

fn text_in_mut(node: &mut FilterNode) -> Option<&mut TextCondition> {
    match node {
        FilterNode::Text(text) => Some(text),
        FilterNode::And(conjunction) => conjunction.others_mut().iter_mut().find_map(text_in_mut),
        FilterNode::Or(branches) | FilterNode::Nor(branches) => {
            branches.iter_mut().find_map(text_in_mut)
        }
        _ => None,
    }
}

fn texts(node: &FilterNode) -> usize {
    match node {
        FilterNode::Text(_) => 1,
        FilterNode::And(conjunction) => conjunction.others().iter().map(texts).sum(),
        FilterNode::Or(branches) | FilterNode::Nor(branches) => branches.iter().map(texts).sum(),
        _ => 0,
    }
}

fn is_text_negated(node: &FilterNode) -> bool {
    match node {
        FilterNode::Nor(_) => text_in(node).is_some(),
        FilterNode::And(conjunction) => conjunction.others().iter().any(is_text_negated),
        FilterNode::Or(branches) => branches.iter().any(is_text_negated),
        _ => false,
    }
}

/// The `$near` that stands at the top of a filter.
fn near_in(node: &FilterNode) -> Option<&NearCondition> {
    match node {
        FilterNode::Near(near) => Some(near),
        FilterNode::And(conjunction) => conjunction.others().iter().find_map(near_in),
        _ => None,
    }
}

fn near_in_mut(node: &mut FilterNode) -> Option<&mut NearCondition> {
    match node {
        FilterNode::Near(near) => Some(near),
        FilterNode::And(conjunction) => conjunction.others_mut().iter_mut().find_map(near_in_mut),
        _ => None,
    }
}

/// How many there are, and how many of them at the top.
fn nears(node: &FilterNode) -> (usize, usize) {
    type Count = (usize, usize);
    let sum = |(all, top): Count, (more, more_top): Count| (all + more, top + more_top);
    match node {
        FilterNode::Near(_) => (1, 1),
        FilterNode::And(conjunction) => conjunction.others().iter().map(nears).fold((0, 0), sum),
        FilterNode::Or(branches) | FilterNode::Nor(branches) => {
            (branches.iter().map(|branch| nears(branch).0).sum(), 0)
        }
        _ => (0, 0),
    }
}
