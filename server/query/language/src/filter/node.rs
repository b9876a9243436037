//! The filter tree and its evaluation.
//!
//! A conjunction groups its predicates by top-level field at parse time. One pass over a document
//! then evaluates them all, stopping at the first failure or once every field is found.

use super::expr::ExprNode;
use super::near::NearCondition;
use super::predicate::{Predicate, PredicateTarget};
use super::schema::Schema;
use super::script::WhereClause;
use super::text::TextCondition;
use crate::RandomStream;
use crate::document::path::FieldPath;
use crate::expression::Env;
use crate::limits::interruptible_sort::sorted;
use crate::limits::interruption::checkpoint;
use quire_bson::{FieldName, RawDoc, RawElement};
use quire_errors::Result;

#[derive(Clone, Debug)]
pub(crate) enum FilterNode {
    And(Conjunction),
    Or(Vec<FilterNode>),
    Nor(Vec<FilterNode>),
    Field(FieldPredicate),
    Expr(Box<ExprNode>),
    Schema(Box<Schema>),
    Sample(SampleRate),
    Where(WhereClause),
    Text(Box<TextCondition>),
    Near(Box<NearCondition>),
    Constant(bool),
}

#[derive(Clone, Debug)]
pub(crate) struct FieldPredicate {
    pub(crate) path: FieldPath,
    pub(crate) predicate: Predicate,
}

/// `$sampleRate`: matches a random fraction of documents.
#[derive(Clone, Debug)]
pub(crate) struct SampleRate {
    pub(crate) rate: f64,
    pub(crate) random: RandomStream,
}

impl FilterNode {
    pub(crate) fn matches(&self, env: &Env<'_>) -> Result<bool> {
        match self {
            FilterNode::And(conjunction) => conjunction.matches(env),
            FilterNode::Or(branches) => {
                for branch in branches {
                    checkpoint()?;
                    if branch.matches(env)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            FilterNode::Nor(branches) => {
                for branch in branches {
                    checkpoint()?;
                    if branch.matches(env)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            FilterNode::Field(field) => {
                field.predicate.matches(PredicateTarget::Document(env.root, &field.path))
            }
            FilterNode::Expr(node) => node.matches(env),
            FilterNode::Schema(schema) => schema.matches(env.root),
            FilterNode::Sample(sample) => Ok(sample.random.next_f64() < sample.rate),
            FilterNode::Where(script) => script.matches(env.root),
            FilterNode::Text(text) => text.matches(env.root),
            FilterNode::Near(near) => Ok(near.nearest(env.root)?.is_some()),
            FilterNode::Constant(flag) => Ok(*flag),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Conjunction {
    /// The field predicates, sorted by first path component so that those on the same top-level
    /// field are adjacent.
    fields: Vec<FieldPredicate>,
    groups: Vec<Group>,
    others: Vec<FilterNode>,
}

/// The predicates of a conjunction that share a top-level field.
#[derive(Clone, Debug)]
struct Group {
    name: FieldName,
    start: usize,
    end: usize,
    /// True if a missing field satisfies every predicate in the group.
    matches_missing: bool,
}

/// Maximum number of top-level fields that a conjunction evaluates in one pass, limited by the
/// 64-bit mask that tracks which were found.
const GROUPS_MAX: usize = 64;

impl Conjunction {
    pub(crate) fn new(nodes: Vec<FilterNode>) -> Result<Conjunction> {
        let mut fields = Vec::new();
        let mut others = Vec::new();
        for node in nodes {
            checkpoint()?;
            match node {
                FilterNode::Field(field) => fields.push(field),
                FilterNode::And(inner) => {
                    fields.extend(inner.fields);
                    others.extend(inner.others);
                }
                node => others.push(node),
            }
        }
        let mut fields = sorted(fields, |a, b| a.path.first().cmp(b.path.first()))?;
        let mut groups: Vec<Group> = Vec::new();
        for (at, field) in fields.iter().enumerate() {
            if groups.len() > GROUPS_MAX {
                break;
            }
            let name = field.path.first();
            let missing = field.predicate.matches_missing();
            match groups.last_mut().filter(|group| group.name.as_str() == name) {
                Some(group) => {
                    group.end = at + 1;
                    group.matches_missing &= missing;
                }
                None => groups.push(Group {
                    name: FieldName::new(Box::from(name)),
                    start: at,
                    end: at + 1,
                    matches_missing: missing,
                }),
            }
        }
        if let Some(beyond) = groups.get(GROUPS_MAX).map(|group| group.start) {
            others.extend(fields.drain(beyond..).map(FilterNode::Field));
            groups.truncate(GROUPS_MAX);
        }
        Ok(Conjunction { fields, groups, others })
    }

    pub(crate) fn fields(&self) -> &[FieldPredicate] {
        &self.fields
    }

    pub(crate) fn others(&self) -> &[FilterNode] {
        &self.others
    }

    pub(super) fn others_mut(&mut self) -> &mut [FilterNode] {
        &mut self.others
    }

    pub(crate) fn len(&self) -> usize {
        self.fields.len() + self.others.len()
    }

    fn matches(&self, env: &Env<'_>) -> Result<bool> {
        if !self.fields_match(env.root)? {
            return Ok(false);
        }
        for node in &self.others {
            checkpoint()?;
            if !node.matches(env)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn fields_match(&self, doc: RawDoc<'_>) -> Result<bool> {
        if self.groups.is_empty() {
            return Ok(true);
        }
        let all = u64::MAX >> (GROUPS_MAX - self.groups.len());
        let mut found = 0_u64;
        for element in doc {
            let Some((n, group)) = self.group_of(element) else { continue };
            // For a duplicate field name, only the first occurrence counts.
            let mark = 1_u64.wrapping_shl(n);
            if found & mark != 0 {
                continue;
            }
            found |= mark;
            if !self.group_matches(group, element)? {
                return Ok(false);
            }
            if found == all {
                return Ok(true);
            }
        }
        let missing = self.groups.iter().enumerate().filter(|(n, _)| found & (1 << n) == 0);
        Ok(missing.map(|(_, group)| group).all(|group| group.matches_missing))
    }

    #[inline]
    fn group_of(&self, element: RawElement<'_>) -> Option<(u32, &Group)> {
        (0..).zip(&self.groups).find(|(_, group)| group.name.matches(element))
    }

    fn group_matches(&self, group: &Group, element: RawElement<'_>) -> Result<bool> {
        let fields = self.fields.get(group.start..group.end).unwrap_or_default();
        for (n, field) in fields.iter().enumerate() {
            if n > 1 {
                checkpoint()?;
            }
            if !field.predicate.matches_field(element, &field.path)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
