//! The options and execution of `$search` and `$searchMeta`.

use super::Demand;
use super::evaluator::Evaluator;
use super::facet::Facet;
use super::highlight::Highlighter;
use super::order::{HitOrder, HitRanking};
use super::plan::Plan;
use super::planner::{OPERATORS, Planner, Target};
use super::results::{Matches, ResultSource, SearchResults};
use crate::definition::{IndexType, StoredSource};
use crate::terms::TermKind;
use quire_analysis::options::{INT_MAX, OptionNames, OptionValue, Options, invalid};
use quire_bson::{DocBuilder, validate::USER_BYTES_MAX};
use quire_errors::Result;
use quire_query::interruption::checkpoint;

/// Each facet has its own plan if an operator names it in `doesNotAffect`.
type Facets = Vec<(Facet, Option<Plan>)>;

pub(super) struct SearchStage<'a> {
    plan: Plan,
    facets: Facets,
    count_type: &'static str,
    order: HitOrder,
    scope: &'a str,
    projection: Option<StoredSource>,
    highlighter: Option<Highlighter>,
    has_score_details: bool,
}

/// Validates `searchNodePreference`, which has no effect because there are no search nodes.
pub(super) fn check_node_preference(options: &mut Options<'_>) -> Result<()> {
    options.optional("searchNodePreference", |it| it.lenient()?.required("key")?.string()).map(drop)
}

impl<'a> SearchStage<'a> {
    pub fn parse(value: OptionValue<'a>, planner: &mut Planner<'a>) -> Result<SearchStage<'a>> {
        let is_search_index = planner.definition().is_some_and(|it| it.kind == IndexType::Search);
        planner.require(
            is_search_index,
            format_args!("Cannot execute {} over a vectorSearch index", value.name),
        )?;
        value.options(|options| {
            options.optional("index", OptionValue::nonempty_string)?;
            options.flag("concurrent", false)?;
            options
                .optional("tracking", |it| it.options(|it| it.required("searchTerms")?.string()))?;
            check_node_preference(options)?;
            let count_type =
                options.optional("count", |it| it.options(count_type))?.unwrap_or("lowerBound");
            let order = HitOrder::parse(
                options.get("sort"),
                options.at_most_one(&["searchAfter", "searchBefore"])?,
            )?;
            let projection = scope_and_projection(options, planner)?;
            let (highlight, has_score_details) =
                (options.get("highlight"), options.flag("scoreDetails", false)?);
            let query =
                options.exactly_one(&[OptionNames::names(OPERATORS), vec!["facet"]].concat())?;
            let (plan, facets) = match query.name {
                "facet" => query.options(|it| facet_collector(it, planner))?,
                _ => (planner.named_operator(query)?, Vec::new()),
            };
            let highlighter = highlight
                .map(|it| it.options(|it| Highlighter::parse(it, planner, &plan)))
                .transpose()?;
            Ok(SearchStage {
                plan,
                facets,
                count_type,
                order,
                scope: planner.scope,
                projection,
                highlighter,
                has_score_details,
            })
        })
    }

    pub fn run(
        mut self,
        Target { index, rows }: Target<'_>,
        demand: Demand,
        returns_metadata: bool,
    ) -> Result<SearchResults> {
        if !returns_metadata && !demand.metadata {
            self.facets.clear();
        }
        self.order.bind(&index.segments, self.scope)?;
        let (mut ranking, mut traces, mut count) =
            (HitRanking::new(self.order, demand.limit), Vec::new(), 0);
        for (number, part) in index.segments.iter().enumerate() {
            let mut evaluator = Evaluator::new(index, number, rows);
            evaluator.tracing = self.has_score_details.then(Vec::new);
            let hits = evaluator.matches(&self.plan, self.scope)?;
            traces.extend(evaluator.tracing.take());
            count += hits.len() as i64;
            for (facet, plan) in &mut self.facets {
                let own = plan.as_ref().map(|it| evaluator.matches(it, self.scope)).transpose()?;
                facet.count(&part.segment, own.as_ref().unwrap_or(&hits))?;
            }
            if !returns_metadata {
                ranking.collect(number as u32, &hits)?;
            }
        }
        let mut metadata = DocBuilder::new();
        metadata.append_with("count", |out| {
            out.append_i64(self.count_type, count);
        });
        write_facets(&self.facets, &mut metadata)?;
        let matches = Matches {
            index: index.clone(),
            ranking,
            scope: self.scope.to_owned(),
            projection: self.projection,
            highlighter: self.highlighter,
            traces,
            has_tokens: demand.tokens,
        };
        let output = if returns_metadata {
            ResultSource::Metadata
        } else {
            ResultSource::Matches(matches.into())
        };
        Ok(SearchResults { metadata: metadata.finish(), output })
    }
}

/// Counts are always exact, which satisfies any threshold.
fn count_type(options: &mut Options<'_>) -> Result<&'static str> {
    options.integer("threshold", 0..=INT_MAX, 0)?;
    options.choice("type", &["lowerBound", "total"])
}

/// Applies `returnScope` to the planner, and returns the projection for `returnStoredSource`.
fn scope_and_projection<'a>(
    options: &mut Options<'a>,
    planner: &mut Planner<'a>,
) -> Result<Option<StoredSource>> {
    let is_requested = options.flag("returnStoredSource", false)?;
    let mut stored = planner.definition().and_then(|it| it.stored_source.as_ref());
    if let Some(value) = options.get("returnScope") {
        planner.scope = value.options(|it| it.required("path")?.string())?;
        value.ensure(
            is_requested || options.value.name == super::SEARCH_META,
            "requires returnStoredSource to be true",
        )?;
        stored = planner.embedded(planner.scope)?.and_then(|it| it.stored_source.as_ref());
    }
    planner.require(
        !is_requested || stored.is_some(),
        "storedSource is not configured for this index",
    )?;
    Ok(stored.filter(|_| is_requested).cloned())
}

fn facet_collector<'a>(
    options: &mut Options<'a>,
    planner: &mut Planner<'a>,
) -> Result<(Plan, Facets)> {
    let operator = options.get("operator");
    let plan = operator.map_or(Ok(Plan::All), |it| planner.operator(it))?;
    let mut facets = Vec::new();
    for facet in Facet::parse_all(options.required("facets")?)? {
        let type_name = match facet.kind {
            TermKind::Token => "token",
            TermKind::Number => "number",
            _ => "date",
        };
        planner.require_indexed(&facet.path, type_name, |it| it.has(facet.kind))?;
        let own = operator.map_or(Ok(None), |it| planner.operator_for_facet(it, &facet.name))?;
        facets.push((facet, own));
    }
    Ok((plan, facets))
}

fn write_facets(facets: &Facets, metadata: &mut DocBuilder) -> Result<()> {
    let mut out = DocBuilder::new();
    for (facet, _) in facets {
        checkpoint()?;
        facet.write(&mut out);
        if out.len() > USER_BYTES_MAX {
            return Err(invalid("facet results exceed 16 MB; request fewer buckets"));
        }
    }
    if !facets.is_empty() {
        metadata.append_doc("facet", out.finish().as_raw());
    }
    Ok(())
}
