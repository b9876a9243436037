//! Full-text (`$text`) and geospatial (`$near`) conditions in a filter tree.
//!
//! Checks that they appear only where an index can answer them, binds them to a collection's
//! indexes, and computes their metadata (text score and distance).

use super::Filter;
use super::near::{self, NearCondition};
use super::node::FilterNode;
use super::text::TextCondition;
use crate::Constants;
use crate::context::metadata::{DISTANCE, NEAREST_POINT, TEXT_SCORE};
use crate::expression::Variables;
use quire_bson::{DocBuilder, RawDoc};
use quire_errors::{CommandError, Result};
use quire_geometry::NearQuery;
use quire_text_index::{TextRules, TextSearch};
use std::sync::Arc;

impl Filter {
    pub fn searches_text(&self) -> bool {
        text_in(self.root()).is_some()
    }

    /// Returns a copy whose `$text` uses a text index's rules.
    #[must_use]
    pub fn with_text_rules(&self, rules: &Arc<TextRules>) -> Filter {
        let mut bound = self.clone();
        if let Some(text) = text_in_mut(bound.root_mut()) {
            text.bind_index_rules(rules);
        }
        bound
    }

    /// Returns a copy of the filter without the `$text` checks that a text index scan has already
    /// made.
    #[must_use]
    pub fn after_text_index(&self) -> Filter {
        let mut trusted = self.clone();
        // Only a top-level `$text` can be assumed to match. Under `$or`, a document may come from
        // another branch's index.
        let nodes = match trusted.root_mut() {
            FilterNode::And(conjunction) => conjunction.others_mut(),
            node => std::slice::from_mut(node),
        };
        for node in nodes {
            if let FilterNode::Text(text) = node {
                text.trust_index();
            }
        }
        trusted
    }

    /// Returns the parsed `$text` search, once the filter is bound to a text index.
    pub fn text_search(&self) -> Option<&TextSearch> {
        text_in(self.root())?.compiled_search()
    }

    /// Parses `query` and adds a proximity condition, for `$geoNear`.
    pub(crate) fn nearest(
        query: RawDoc<'_>,
        mut near: NearCondition,
        constants: &Arc<Constants>,
    ) -> Result<Filter> {
        near.is_stage = true;
        Filter::parse(query, constants)?.and_also(FilterNode::Near(Box::new(near)))
    }

    /// Fails if the filter has a proximity condition that is not from a `$geoNear` stage.
    pub fn reject_near_operator(&self) -> Result<()> {
        match near_in(self.root()) {
            Some(condition) if !condition.is_stage => Err(near::not_here()),
            _ => Ok(()),
        }
    }

    pub fn is_near(&self) -> bool {
        near_in(self.root()).is_some()
    }

    /// Returns true if the `$geoNear` condition does not name a field, so that [`Filter::near_in`]
    /// must set it from the index.
    pub fn needs_geo_field(&self) -> bool {
        near_in(self.root()).is_some_and(|near| near.path().is_none())
    }

    /// Returns a copy of the filter whose `$geoNear` condition applies to the field `path`.
    #[must_use]
    pub fn near_in(&self, path: &str) -> Filter {
        let mut bound = self.clone();
        if let Some(near) = near_in_mut(bound.root_mut()) {
            near.set_path(path);
        }
        bound
    }

    /// Returns a copy of the filter with the variables in its `$near` centre point replaced by
    /// their values. Returns `None` if there are no such variables.
    pub(crate) fn resolved(&self, variables: &Variables) -> Result<Option<Filter>> {
        if !near_in(self.root()).is_some_and(NearCondition::needs_variables) {
            return Ok(None);
        }
        let mut resolved = self.clone();
        if let Some(near) = near_in_mut(resolved.root_mut()) {
            near.bind_variables(variables)?;
        }
        Ok(Some(resolved))
    }

    /// Appends a matching document's metadata: its text score, or its distance and nearest point.
    pub fn append_metadata(&self, doc: RawDoc<'_>, meta: &mut DocBuilder) -> Result<()> {
        if let Some(search) = self.text_search() {
            meta.append_f64(TEXT_SCORE, search.score(doc));
        }
        if let Some(near) = near_in(self.root())
            && let Some((distance, location)) = near.nearest(doc)?
        {
            meta.append_f64(DISTANCE, distance).append(NEAREST_POINT, location);
        }
        Ok(())
    }
}

/// The expanding rings that a proximity search scans in turn, to return the nearest documents
/// first.
#[derive(Debug)]
pub struct NearRings {
    filter: Arc<Filter>,
    latest: Option<NearQuery>,
}

impl NearRings {
    pub fn of(filter: &Arc<Filter>) -> NearRings {
        NearRings { filter: filter.clone(), latest: None }
    }

    /// Returns the filter for the next distance range of a `$near` search, or `None` after the last
    /// range.
    pub fn next(&mut self, had_matches: bool) -> Option<Filter> {
        let whole = *near_in(self.filter.root())?.query();
        let ring = match &self.latest {
            None => whole.first_ring(),
            Some(latest) => whole.next_ring(latest, had_matches)?,
        };
        self.latest = Some(ring);
        let mut filter = (*self.filter).clone();
        if let Some(near) = near_in_mut(filter.root_mut()) {
            near.set_query(ring);
        }
        Some(filter)
    }
}

/// Rejects combinations and positions of `$text` and `$near` that no index can answer.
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

/// Returns the `$text` in a subtree. A filter has at most one.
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

/// Counts the `$near` conditions: all of them, and those at the top level.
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
