//! The options and execution of `$vectorSearch`.

use super::neighbors::NeighborQuery;
use super::plan::{Aggregate, Plan};
use super::planner::{Planner, Target};
use super::results::{ResultSource, SearchResults};
use super::scope;
use super::search_stage::check_node_preference;
use quire_analysis::options::{OptionValue, Options, invalid};
use quire_bson::{DocBuf, RawValue};
use quire_errors::Result;

pub(super) struct VectorStage<'a> {
    query: NeighborQuery<'a>,
    has_explain_options: bool,
}

impl<'a> VectorStage<'a> {
    /// Ignores unknown options, as MongoDB does.
    pub fn parse(value: OptionValue<'a>, planner: &mut Planner<'a>) -> Result<VectorStage<'a>> {
        let (mut options, definition) = (value.lenient()?, planner.definition());
        options.required("index")?.nonempty_string()?;
        check_node_preference(&mut options)?;
        // MongoDB 8.2 validates this option, but returns whole documents.
        if options.flag("returnStoredSource", false)? {
            planner.require(
                definition.is_some_and(|it| it.stored_source.is_some()),
                "storedSource is not configured for this index",
            )?;
        }
        let mut query = NeighborQuery::parse(&mut options)?;
        let mut parent = options.optional("parentFilter", |it| planner.match_expression(it))?;
        let mode = options.optional("nestedOptions", |it| {
            it.options(|it| it.choice("scoreMode", &["max", "avg"]))
        })?;
        let root = definition
            .and_then(|it| it.nested_root.as_deref())
            .filter(|it| scope::relative(it, query.path).is_some());
        planner.require(
            mode.is_none() || root.is_some(),
            "nestedOptions requires a path below the index's nestedRoot",
        )?;
        if let Some(root) = root {
            (planner.scope, query.scope) = (root, root);
            query.per_row =
                Some(if mode == Some("avg") { Aggregate::Mean } else { Aggregate::Maximum });
            parent = parent.map(|it| Plan::Ancestor { scope: String::new(), plan: it.into() });
        }
        let own = options.optional("filter", |it| planner.match_expression(it))?;
        let filters: Vec<_> =
            own.into_iter().chain(parent).filter(|it| !matches!(it, Plan::All)).collect();
        query.filter = (!filters.is_empty()).then(|| Plan::all(filters));
        let explain = options.optional("explainOptions", |it| it.options(check_explain_options))?;
        Ok(VectorStage { query, has_explain_options: explain.is_some() })
    }

    pub fn run(self, Target { index, rows }: Target<'_>) -> Result<SearchResults> {
        if self.has_explain_options {
            return Err(invalid("explainOptions requires explain with the verbosity queryPlanner"));
        }
        let hits = self.query.search(index, rows)?;
        Ok(SearchResults {
            metadata: DocBuf::new(),
            output: ResultSource::Neighbors(index.clone(), hits.into_iter()),
        })
    }
}

fn check_explain_options(options: &mut Options<'_>) -> Result<()> {
    let ids = options.required("traceDocumentIds")?;
    ids.ensure(ids.array()?.next().is_some(), "cannot be empty")?;
    ids.ensure(ids.array()?.all(|it| !matches!(it.raw, RawValue::Null)), "cannot contain null")
}
