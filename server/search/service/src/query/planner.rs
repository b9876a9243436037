//! Compiles operators into plans.
//!
//! Without a target, the planner only validates syntax: no field is mapped, and the checks that
//! depend on the index pass.

mod comparison;
mod more_like_this;
mod paths;
mod query_string;
mod text;
mod weights;

pub(super) use paths::TextPath;

use super::bm25::Statistics;
use super::function::ScoreOption;
use super::geo::GeoQuery;
use super::neighbors::NeighborQuery;
use super::plan::{Aggregate, Boolean, Plan};
use super::{IndexSnapshot, Rows, scope};
use crate::definition::{Embedded, FieldMapping, SearchDefinition};
use crate::terms::TermKind;
use quire_allocator::MemoryAccount;
use quire_analysis::options::{OptionNames, OptionValue, Options, invalid};
use quire_errors::Result;
use quire_inverted_index::LiveSegment;
use quire_query::interruption::checkpoint;
use std::collections::{HashMap, HashSet};
use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;

pub(crate) const OPERATORS: &[OptionNames] = &[
    OptionNames::new("autocomplete", &["path", "query", "fuzzy", "tokenOrder", "score"]),
    OptionNames::new(
        "compound",
        &["must", "mustNot", "should", "filter", "minimumShouldMatch", "doesNotAffect", "score"],
    ),
    OptionNames::new("embeddedDocument", &["path", "operator", "score"]),
    OptionNames::new("equals", &["path", "value", "doesNotAffect", "score"]),
    OptionNames::new("exists", &["path", "score"]),
    OptionNames::new("geoShape", &["path", "geometry", "relation", "score"]),
    OptionNames::new("geoWithin", &["path", "box", "circle", "geometry", "score"]),
    OptionNames::new("hasAncestor", &["ancestorPath", "operator", "score"]),
    OptionNames::new("hasRoot", &["operator", "score"]),
    OptionNames::new("in", &["path", "value", "doesNotAffect", "score"]),
    OptionNames::new("knnBeta", &["path", "vector", "k", "filter", "score"]),
    OptionNames::new("moreLikeThis", &["like", "score"]),
    OptionNames::new("near", &["path", "origin", "pivot", "score"]),
    OptionNames::new("phrase", &["path", "query", "slop", "synonyms", "score"]),
    OptionNames::new("queryString", &["defaultPath", "query", "score"]),
    OptionNames::new("range", &["path", "gt", "gte", "lt", "lte", "doesNotAffect", "score"]),
    OptionNames::new("regex", &["path", "query", "allowAnalyzedField", "score"]),
    OptionNames::new("text", &["path", "query", "fuzzy", "synonyms", "matchCriteria", "score"]),
    OptionNames::new(
        "vectorSearch",
        &[
            "path",
            "queryVector",
            "limit",
            "numCandidates",
            "exact",
            "filter",
            "query",
            "model",
            "score",
        ],
    ),
    OptionNames::new("wildcard", &["path", "query", "allowAnalyzedField", "score"]),
];

const CLAUSES_MAX: usize = 1024;
const DEPTH_MAX: usize = 50;
const PLAN_BYTES_MAX: usize = 128 << 20;

#[derive(Clone, Copy)]
pub(super) struct Target<'a> {
    pub index: &'a IndexSnapshot,
    pub rows: &'a dyn Rows,
}

#[derive(Default)]
pub(super) struct Planner<'a> {
    target: Option<Target<'a>>,
    /// The scope of the documents that the current operator matches.
    pub scope: &'a str,
    statistics: HashMap<String, Rc<Statistics>>,
    /// The operation's memory before planning.
    initial_bytes: usize,
    clauses: usize,
    depth: usize,
    /// The facets that some operator names in `doesNotAffect`.
    unaffected_facets: HashSet<&'a str>,
    current_facet: Option<&'a str>,
}

fn operation_bytes() -> usize {
    MemoryAccount::current().map_or(0, |account| account.bytes())
}

impl<'a> Planner<'a> {
    pub fn new(target: Option<Target<'a>>) -> Planner<'a> {
        Planner { target, initial_bytes: operation_bytes(), ..Planner::default() }
    }

    pub fn definition(&self) -> Option<&'a SearchDefinition> {
        self.target.map(|it| &*it.index.definition)
    }

    fn segments(&self) -> &'a [LiveSegment] {
        self.target.map(|it| &it.index.segments[..]).unwrap_or_default()
    }

    pub fn field(&self, path: &str) -> Option<&'a FieldMapping> {
        self.definition()?.field(self.scope, path)
    }

    /// Checks a condition that depends on the index.
    pub fn require(&self, condition: bool, message: impl Display) -> Result<()> {
        if condition || self.target.is_none() { Ok(()) } else { Err(invalid(message.to_string())) }
    }

    pub fn require_indexed(
        &self,
        path: &str,
        kind: &str,
        test: impl FnOnce(&FieldMapping) -> bool,
    ) -> Result<()> {
        self.require(
            self.field(path).is_some_and(test),
            format_args!("Path '{path}' needs to be indexed as {kind}"),
        )
    }

    pub fn embedded(&self, path: &str) -> Result<Option<&'a Embedded>> {
        let embedded = self.definition().and_then(|it| it.mapping.embedded(path));
        self.require(
            embedded.is_some(),
            format_args!("Path '{path}' needs to be indexed as embeddedDocuments"),
        )
        .map(|()| embedded)
    }

    fn count_clause(&mut self) -> Result<()> {
        self.clauses += 1;
        if self.clauses > CLAUSES_MAX {
            return Err(invalid(format!(
                "query has too many clauses: maxClauseCount is set to {CLAUSES_MAX}"
            )));
        }
        if operation_bytes().saturating_sub(self.initial_bytes) > PLAN_BYTES_MAX {
            return Err(invalid("query is too large: use fewer terms, patterns or expansions"));
        }
        checkpoint()
    }

    fn nested<T>(&mut self, compile: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth == DEPTH_MAX {
            return Err(invalid(format!("query is nested more than {DEPTH_MAX} levels deep")));
        }
        checkpoint()?;
        self.depth += 1;
        let result = compile(self);
        self.depth -= 1;
        result
    }

    /// Compiles a document that has one operator as its only field.
    pub fn operator(&mut self, value: OptionValue<'a>) -> Result<Plan> {
        self.named_operator(value.options(|it| it.exactly_one(&OptionNames::names(OPERATORS)))?)
    }

    /// Compiles an operator again without the clauses that do not affect a facet, if it has any.
    pub fn operator_for_facet(
        &mut self,
        value: OptionValue<'a>,
        facet: &str,
    ) -> Result<Option<Plan>> {
        (self.current_facet, self.clauses) = (self.unaffected_facets.get(facet).copied(), 0);
        self.current_facet.map(|_| self.operator(value)).transpose()
    }

    pub fn named_operator(&mut self, value: OptionValue<'a>) -> Result<Plan> {
        value.options(|options| {
            options.restrict(OPERATORS, value.name, "operator")?;
            let score = options
                .optional("score", |it| ScoreOption::parse(it, value.name == "embeddedDocument"))?
                .unwrap_or_default();
            let plan = self.nested(|planner| planner.unscored(options, score.aggregate))?;
            if matches!(value.name, "compound" | "equals" | "in" | "range") {
                let facets = options
                    .optional("doesNotAffect", |it| it.list(OptionValue::string))?
                    .unwrap_or_default();
                if self.current_facet.is_some_and(|it| facets.contains(&it)) {
                    return Ok(Plan::All);
                }
                self.unaffected_facets.extend(facets);
            }
            Ok(plan.scored(score.function))
        })
    }

    fn unscored(&mut self, options: &mut Options<'a>, aggregate: Aggregate) -> Result<Plan> {
        match options.value.name {
            "autocomplete" => self.autocomplete(options),
            "compound" => self.compound(options),
            "embeddedDocument" => self.embedded_document(options, aggregate),
            "equals" => {
                self.equals(options.required("path")?.string()?, options.nullable("value")?)
            }
            "exists" => self.exists(options.required("path")?.string()?),
            "geoShape" => self.geo(options.required("path")?, GeoQuery::shape(options)?),
            "geoWithin" => self.geo(options.required("path")?, GeoQuery::within(options)?),
            "hasAncestor" => {
                self.ancestor(options.required("ancestorPath")?.nonempty_string()?, options)
            }
            "hasRoot" => self.ancestor("", options),
            "in" => {
                let values = options.required("value")?;
                self.any_path(options.required("path")?, |planner, path| {
                    planner.one_of(path, values)
                })
            }
            "knnBeta" => self.neighbors(NeighborQuery::parse_knn_beta(options)?, options),
            "moreLikeThis" => self.more_like_this(options),
            "near" => self.near(options),
            "phrase" => self.phrase(options),
            "queryString" => self.query_string(options),
            "range" => self.range(options),
            "text" => self.text(options),
            "vectorSearch" => self.neighbors(NeighborQuery::parse(options)?, options),
            _ => self.regex_or_wildcard(options),
        }
    }

    fn compound(&mut self, options: &mut Options<'a>) -> Result<Plan> {
        let mut clauses = |name| match options.get(name) {
            Some(list) if list.raw.as_array().is_none_or(|it| !it.is_empty()) => {
                list.list(|it| self.operator(it))
            }
            _ => Ok(Vec::new()),
        };
        let (must, filter, should, mut must_not) =
            (clauses("must")?, clauses("filter")?, clauses("should")?, clauses("mustNot")?);
        options.value.ensure(
            must.len() + filter.len() + should.len() + must_not.len() > 0,
            "requires a clause in must, mustNot, should or filter",
        )?;
        // These clauses were removed by `doesNotAffect`.
        must_not.retain(|it| !matches!(it, Plan::All));
        let minimum_should_match =
            options.integer("minimumShouldMatch", 0..=should.len() as u32, 0)?;
        Ok(Plan::Boolean(Boolean { must, filter, should, must_not, minimum_should_match }))
    }

    fn exists(&mut self, path: &str) -> Result<Plan> {
        self.count_clause().map(|()| Plan::Terms(vec![TermKind::Exists.prefix(path)]))
    }

    fn operator_in(&mut self, scope: &'a str, options: &mut Options<'a>) -> Result<Box<Plan>> {
        let outer = std::mem::replace(&mut self.scope, scope);
        let plan = self.operator(options.required("operator")?)?;
        self.scope = outer;
        Ok(plan.into())
    }

    fn embedded_document(
        &mut self,
        options: &mut Options<'a>,
        aggregate: Aggregate,
    ) -> Result<Plan> {
        let path = options.required("path")?.string()?;
        self.embedded(path)?;
        options.value.ensure(
            scope::relative(self.scope, path).is_some(),
            format_args!("requires a path below \"{}\"", self.scope),
        )?;
        Ok(Plan::Embedded {
            scope: path.to_owned(),
            plan: self.operator_in(path, options)?,
            aggregate,
        })
    }

    fn ancestor(&mut self, path: &'a str, options: &mut Options<'a>) -> Result<Plan> {
        if !path.is_empty() {
            self.embedded(path)?;
        }
        let is_above = scope::relative(path, self.scope).is_some_and(|it| !it.is_empty());
        options.value.ensure(
            is_above,
            "requires a returnScope or embeddedDocument path below the ancestor",
        )?;
        Ok(Plan::Ancestor { scope: path.to_owned(), plan: self.operator_in(path, options)? })
    }

    fn geo(&mut self, paths: OptionValue<'a>, query: GeoQuery) -> Result<Plan> {
        let query = Arc::new(query);
        self.any_path(paths, |planner, path| {
            planner.require_indexed(path, "geo", |it| it.has_points)?;
            planner.require_indexed(path, "geo with indexShapes=true", |it| {
                it.has_shapes || !query.reads_shapes()
            })?;
            planner
                .count_clause()
                .map(|()| Plan::Geo { path: path.to_owned(), query: query.clone() })
        })
    }

    fn neighbors(
        &mut self,
        mut query: NeighborQuery<'a>,
        options: &mut Options<'a>,
    ) -> Result<Plan> {
        self.count_clause()?;
        (query.scope, query.filter) =
            (self.scope, options.optional("filter", |it| self.operator(it))?);
        let hits = self.target.map_or(Ok(Vec::new()), |it| query.search(it.index, it.rows))?;
        Ok(Plan::Neighbors(hits))
    }
}
