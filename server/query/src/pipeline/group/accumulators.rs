//! The table of `$group` accumulators and the parsing of their operands.

use super::elements::KeptElements;
use super::integer_sum::IntegerSum;
use super::percentile::{self, Gathered};
use super::picked::{Best, Extremes, First, Last, List, Merged};
use super::ranked::{End, Ranked};
use super::reduced::{self, Reduced};
use super::scripted::Functions;
use super::set::Distinct;
use super::state::{Kept, OfValue};
use crate::context::scripts::Script;
use crate::document::field_set::FieldSet;
use crate::expression::accumulator::{Average, Deviation, Extreme, Percentiles, Shares};
use crate::expression::{Env, Expression, Variables, count_of, n_and_input};
use crate::sort::SortPattern;
use crate::{Constants, Vocabulary};
use quire_bson::{Bson, DocBuf, RawDoc, RawElement, RawValue};
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};
use std::sync::Arc;

type Start = fn(&ValueOrder) -> Kept;
type StartWithN = fn(usize, &ValueOrder) -> Kept;

/// The syntax of an accumulator's operand.
enum Syntax {
    /// A single expression.
    Plain(Start),
    /// A single expression; available only from the given MongoDB version.
    Since(Vocabulary, Start),
    /// An empty object, `{}`.
    Empty(Start),
    /// `{input: …, n: …}`
    Counted(StartWithN),
    /// `{sortBy: …, output: …}`
    Ranked(End),
    /// `{sortBy: …, output: …, n: …}`
    RankedN(End),
    /// `{init: …, accumulate: …, accumulateArgs: …, merge: …, lang: "js"}`
    Scripted,
    /// `{eval: …, data: …}`
    Reduced,
    /// `{input: …, p: […], method: "approximate"}`
    Percentile,
}

const TABLE: &[(&str, Syntax)] = &[
    ("$_internalJsReduce", Syntax::Reduced),
    ("$accumulator", Syntax::Scripted),
    ("$addToSet", Syntax::Plain(|order| Kept::other(Distinct::by(order)))),
    ("$avg", Syntax::Plain(|_| Kept::other(OfValue(Average::default())))),
    ("$bottom", Syntax::Ranked(End::Bottom)),
    ("$bottomN", Syntax::RankedN(End::Bottom)),
    (
        "$concatArrays",
        Syntax::Since(Vocabulary::Of8_1, |_| {
            Kept::other(KeptElements::of("$concatArrays", List::all()))
        }),
    ),
    ("$count", Syntax::Empty(|_| Kept::Integers(IntegerSum::default()))),
    ("$first", Syntax::Plain(|_| Kept::other(First::default()))),
    ("$firstN", Syntax::Counted(|n, _| Kept::other(List::first(n)))),
    ("$last", Syntax::Plain(|_| Kept::other(Last::default()))),
    ("$lastN", Syntax::Counted(|n, _| Kept::other(List::last(n)))),
    ("$max", Syntax::Plain(|order| Kept::other(Best::of(Extreme::max(order))))),
    ("$maxN", Syntax::Counted(|n, order| Kept::other(Extremes::largest(n, order)))),
    ("$median", Syntax::Percentile),
    ("$mergeObjects", Syntax::Plain(|_| Kept::other(Merged::default()))),
    ("$min", Syntax::Plain(|order| Kept::other(Best::of(Extreme::min(order))))),
    ("$minN", Syntax::Counted(|n, order| Kept::other(Extremes::smallest(n, order)))),
    ("$percentile", Syntax::Percentile),
    ("$push", Syntax::Plain(|_| Kept::other(List::all()))),
    (
        "$setUnion",
        Syntax::Since(Vocabulary::Of8_1, |order| {
            Kept::other(KeptElements::of("$setUnion", Distinct::by(order)))
        }),
    ),
    ("$stdDevPop", Syntax::Plain(|_| Kept::other(OfValue(Deviation::of_population())))),
    ("$stdDevSamp", Syntax::Plain(|_| Kept::other(OfValue(Deviation::of_sample())))),
    ("$sum", Syntax::Plain(|_| Kept::Integers(IntegerSum::default()))),
    ("$top", Syntax::Ranked(End::Top)),
    ("$topN", Syntax::RankedN(End::Top)),
];

/// Returns the names of all accumulators, for query generators.
pub fn accumulator_names() -> impl Iterator<Item = &'static str> {
    TABLE.iter().map(|(name, _)| *name)
}

/// One accumulated field: the per-document argument expression and the accumulator that consumes
/// it.
#[derive(Debug)]
pub(super) struct Accumulation {
    pub(super) argument: Expression,
    begin: Begin,
}

#[derive(Debug)]
enum Begin {
    Plain(Start),
    Counted(Expression, StartWithN),
    Ranked(Option<Expression>, SortPattern, End),
    Scripted(Arc<Functions>),
    Reduced(Arc<dyn Script>),
    Percentile(Shares),
}

impl Accumulation {
    /// Creates the accumulator state for a new group. The `n` option is evaluated here and may
    /// refer to the group's `_id`.
    pub(super) fn start(
        &self,
        id: &Bson,
        variables: &Variables,
        order: &ValueOrder,
    ) -> Result<Kept> {
        let root = || match id {
            Bson::Document(id) => DocBuf::from(id),
            _ => DocBuf::new(),
        };
        let count = |n: &Expression| {
            let n = n.evaluate(Env::new(root().as_raw(), variables))?;
            count_of(n.as_ref())
        };
        Ok(match &self.begin {
            Begin::Plain(start) => start(order),
            Begin::Counted(n, start) => start(count(n)?, order),
            Begin::Ranked(n, pattern, end) => {
                let n = n.as_ref().map(count).transpose()?;
                Kept::other(Ranked::new(pattern.clone(), *end, n))
            }
            Begin::Scripted(functions) => {
                Kept::Other(functions.start(Env::new(root().as_raw(), variables))?)
            }
            Begin::Reduced(script) => Kept::other(Reduced::new(script.clone(), id.clone())),
            Begin::Percentile(shares) => Kept::other(Gathered(Percentiles::of(shares.clone()))),
        })
    }

    /// Returns the `sortBy` pattern of `$top`, `$bottom` and their N variants. Other accumulators
    /// read only their argument.
    pub(super) fn ranking(&self) -> Option<&SortPattern> {
        match &self.begin {
            Begin::Ranked(_, pattern, _) => Some(pattern),
            _ => None,
        }
    }

    /// Adds the top-level fields that the accumulator reads to `reads`.
    pub(super) fn add_reads(&self, reads: &mut FieldSet) {
        reads.extend(self.argument.reads());
        if let Some(pattern) = self.ranking() {
            pattern.names().for_each(|name| reads.add(name));
        }
    }

    /// Adds the subfields of `field` that the accumulator reads to `reads`.
    pub(super) fn add_reads_below(&self, field: &str, reads: &mut FieldSet) {
        reads.extend(&self.argument.reads_below(field));
        if self.ranking().is_some_and(|pattern| pattern.names().any(|name| name == field)) {
            *reads = FieldSet::ALL;
        }
    }

    /// Returns whether `n` is non-constant and must be evaluated per group.
    pub(super) fn asks_for_group(&self) -> bool {
        match &self.begin {
            Begin::Counted(n, _) | Begin::Ranked(Some(n), ..) => n.as_constant().is_none(),
            _ => false,
        }
    }

    /// Parses the single element of an accumulator object such as `{$sum: …}`.
    pub(super) fn parse(
        accumulator: RawElement<'_>,
        constants: &Arc<Constants>,
    ) -> Result<Accumulation> {
        let name = accumulator.key();
        let operand = accumulator.value();
        let expression = |value| Expression::parse_in_pipeline(value, constants);
        if matches!(operand, RawValue::Array(_)) {
            return Err(CommandError::location(
                40237,
                format!("The {name} accumulator is a unary operator"),
            ));
        }
        let is_served = |syntax: &Syntax| match syntax {
            Syntax::Since(since, _) => *since <= constants.vocabulary,
            _ => true,
        };
        let known = TABLE.iter().find(|(known, syntax)| *known == name && is_served(syntax));
        let Some((name, syntax)) = known else {
            return Err(CommandError::location(15952, format!("unknown group operator '{name}'")));
        };
        Ok(match syntax {
            Syntax::Plain(start) | Syntax::Since(_, start) => {
                Accumulation { argument: expression(operand)?, begin: Begin::Plain(*start) }
            }
            Syntax::Empty(start) => {
                if !operand.as_document().is_some_and(RawDoc::is_empty) {
                    return Err(CommandError::type_mismatch(format!(
                        "{name} takes no arguments, i.e. {name}:{{}}"
                    )));
                }
                let one = Expression::constant(Bson::Int32(1));
                Accumulation { argument: one, begin: Begin::Plain(*start) }
            }
            Syntax::Counted(start) => {
                let [n, input] = n_and_input(name, operand)?;
                let begin = Begin::Counted(count_expression(n, constants)?, *start);
                Accumulation { argument: expression(input)?, begin }
            }
            Syntax::Ranked(end) => ranked(name, operand, *end, false, constants)?,
            Syntax::RankedN(end) => ranked(name, operand, *end, true, constants)?,
            Syntax::Scripted => {
                let (functions, argument) = Functions::parse(operand, constants)?;
                Accumulation { argument, begin: Begin::Scripted(Arc::new(functions)) }
            }
            Syntax::Reduced => {
                let (script, argument) = reduced::parse(operand, constants)?;
                Accumulation { argument, begin: Begin::Reduced(script) }
            }
            Syntax::Percentile => {
                let (argument, shares) = percentile::parse(name, operand, constants)?;
                Accumulation { argument, begin: Begin::Percentile(shares) }
            }
        })
    }
}

/// A parsed accumulator's argument and options.
pub(in crate::pipeline) struct AccumulatorOptions {
    pub(in crate::pipeline) argument: Expression,
    /// The number of values to return.
    pub(in crate::pipeline) n: Option<Expression>,
    /// The sort pattern, and whether the top or the bottom is kept.
    pub(in crate::pipeline) ranking: Option<(SortPattern, End)>,
    /// The requested percentiles.
    pub(in crate::pipeline) shares: Option<Shares>,
}

/// Parses an accumulator for use outside `$group`, such as in a window function.
pub(in crate::pipeline) fn accumulator_options(
    accumulator: RawElement<'_>,
    constants: &Arc<Constants>,
) -> Result<AccumulatorOptions> {
    let Accumulation { argument, begin } = Accumulation::parse(accumulator, constants)?;
    let (n, ranking, shares) = match begin {
        Begin::Counted(n, _) => (Some(n), None, None),
        Begin::Ranked(n, pattern, end) => (n, Some((pattern, end)), None),
        Begin::Percentile(shares) => (None, None, Some(shares)),
        Begin::Plain(_) | Begin::Scripted(_) | Begin::Reduced(_) => (None, None, None),
    };
    Ok(AccumulatorOptions { argument, n, ranking, shares })
}

/// Parses an accumulator's `n`. A constant is validated at parse time.
fn count_expression(n: RawValue<'_>, constants: &Arc<Constants>) -> Result<Expression> {
    let n = Expression::parse_in_pipeline(n, constants)?;
    if let Some(constant) = n.as_constant() {
        count_of(constant.as_ref())?;
    }
    Ok(n)
}

fn ranked(
    name: &str,
    operand: RawValue<'_>,
    end: End,
    counted: bool,
    constants: &Arc<Constants>,
) -> Result<Accumulation> {
    let RawValue::Document(fields) = operand else {
        return Err(CommandError::location(
            5_788_001,
            format!("specification must be an object; found {name}: {}", operand.type_name()),
        ));
    };
    let known = |field: &str| matches!(field, "sortBy" | "output") || (counted && field == "n");
    if let Some(unknown) = fields.iter().find(|field| !known(field.key())) {
        return Err(CommandError::location(
            5_788_002,
            format!("Unknown argument to {name} '{}'", unknown.key()),
        ));
    }
    let required = |field: &str, number| {
        fields
            .get(field)
            .ok_or_else(|| CommandError::location(number, format!("Missing value for '{field}'")))
    };
    let n =
        if counted { Some(count_expression(required("n", 5_788_003)?, constants)?) } else { None };
    let output = required("output", 5_788_004)?;
    let RawValue::Document(pattern) = required("sortBy", 5_788_005)? else {
        let message = "invalid parameter: expected an object (sortBy)";
        return Err(CommandError::location(10065, message));
    };
    Ok(Accumulation {
        argument: Expression::parse_in_pipeline(output, constants)?,
        begin: Begin::Ranked(n, SortPattern::parse(pattern, &constants.order)?, end),
    })
}
