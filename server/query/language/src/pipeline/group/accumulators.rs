//! The table of `$group` accumulators and the parsing of their operands.

use super::elements::ElementAccumulator;
use super::integer_sum::IntegerSum;
use super::js_accumulator::Functions;
use super::js_reduce::{self, Reduced};
use super::percentile::{self, PercentileAccumulator};
use super::selection::{First, Last, List, Merged, MinMax, MinMaxN};
use super::set::Distinct;
use super::state::{AccumulatorSlot, NumericState};
use super::top_bottom::{Ranked, TopOrBottom};
use crate::context::scripts::Script;
use crate::document::field_set::FieldSet;
use crate::expression::accumulator::{Average, Deviation, Extreme, PercentileRanks, Percentiles};
use crate::expression::{Env, Expression, Variables, count_of, n_and_input};
use crate::sort::SortPattern;
use crate::{Constants, Vocabulary};
use quire_bson::{Bson, DocBuf, RawDoc, RawElement, RawValue};
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};
use std::sync::Arc;

type Start = fn(&ValueOrder) -> AccumulatorSlot;
type StartWithN = fn(usize, &ValueOrder) -> AccumulatorSlot;

enum Syntax {
    /// The operand is a single expression.
    Plain(Start),
    /// Like `Plain`, but available only since the given MongoDB version.
    Since(Vocabulary, Start),
    /// Like `Plain`, but two states cannot be merged without changing the result.
    Sequential(Start),
    /// The operand is an empty object, `{}`.
    Empty(Start),
    /// The operand is `{input: …, n: …}`.
    Counted(StartWithN),
    /// The operand is `{sortBy: …, output: …}`.
    Ranked(TopOrBottom),
    /// The operand is `{sortBy: …, output: …, n: …}`.
    RankedN(TopOrBottom),
    /// The operand is `{init: …, accumulate: …, accumulateArgs: …, merge: …, lang: "js"}`.
    Scripted,
    /// The operand is `{eval: …, data: …}`, as used by `mapReduce`.
    Reduced,
    /// The operand is `{input: …, p: […], method: "approximate"}`.
    Percentile,
}

const TABLE: &[(&str, Syntax)] = &[
    ("$_internalJsReduce", Syntax::Reduced),
    ("$accumulator", Syntax::Scripted),
    ("$addToSet", Syntax::Plain(|order| AccumulatorSlot::other(Distinct::by(order)))),
    ("$avg", Syntax::Plain(|_| AccumulatorSlot::other(NumericState(Average::default())))),
    ("$bottom", Syntax::Ranked(TopOrBottom::Bottom)),
    ("$bottomN", Syntax::RankedN(TopOrBottom::Bottom)),
    (
        "$concatArrays",
        Syntax::Since(Vocabulary::V8_1, |_| {
            AccumulatorSlot::other(ElementAccumulator::of("$concatArrays", List::all()))
        }),
    ),
    ("$count", Syntax::Empty(|_| AccumulatorSlot::Integers(IntegerSum::default()))),
    ("$first", Syntax::Plain(|_| AccumulatorSlot::other(First::default()))),
    ("$firstN", Syntax::Counted(|n, _| AccumulatorSlot::other(List::first(n)))),
    ("$last", Syntax::Plain(|_| AccumulatorSlot::other(Last::default()))),
    ("$lastN", Syntax::Counted(|n, _| AccumulatorSlot::other(List::last(n)))),
    ("$max", Syntax::Plain(|order| AccumulatorSlot::other(MinMax::of(Extreme::max(order))))),
    ("$maxN", Syntax::Counted(|n, order| AccumulatorSlot::other(MinMaxN::largest(n, order)))),
    ("$median", Syntax::Percentile),
    ("$mergeObjects", Syntax::Plain(|_| AccumulatorSlot::other(Merged::default()))),
    ("$min", Syntax::Plain(|order| AccumulatorSlot::other(MinMax::of(Extreme::min(order))))),
    ("$minN", Syntax::Counted(|n, order| AccumulatorSlot::other(MinMaxN::smallest(n, order)))),
    ("$percentile", Syntax::Percentile),
    ("$push", Syntax::Plain(|_| AccumulatorSlot::other(List::all()))),
    (
        "$setUnion",
        Syntax::Since(Vocabulary::V8_1, |order| {
            AccumulatorSlot::other(ElementAccumulator::of("$setUnion", Distinct::by(order)))
        }),
    ),
    (
        "$stdDevPop",
        Syntax::Sequential(|_| AccumulatorSlot::other(NumericState(Deviation::of_population()))),
    ),
    (
        "$stdDevSamp",
        Syntax::Sequential(|_| AccumulatorSlot::other(NumericState(Deviation::of_sample()))),
    ),
    ("$sum", Syntax::Plain(|_| AccumulatorSlot::Integers(IntegerSum::default()))),
    ("$top", Syntax::Ranked(TopOrBottom::Top)),
    ("$topN", Syntax::RankedN(TopOrBottom::Top)),
];

/// Returns the names of all accumulators, for query generators.
pub fn accumulator_names() -> impl Iterator<Item = &'static str> {
    TABLE.iter().map(|(name, _)| *name)
}

/// One accumulated field: the per-document argument expression and the accumulator that consumes
/// it.
#[derive(Clone, Debug)]
pub(super) struct Accumulation {
    pub(super) argument: Expression,
    init: AccumulatorInit,
}

#[derive(Clone, Debug)]
enum AccumulatorInit {
    Plain(Start),
    Sequential(Start),
    Counted(Expression, StartWithN),
    Ranked(Option<Expression>, SortPattern, TopOrBottom),
    Scripted(Arc<Functions>),
    Reduced(Arc<dyn Script>),
    Percentile(PercentileRanks),
}

impl Accumulation {
    /// Creates the accumulator state for a new group. The `n` option is evaluated here and may
    /// refer to the group's `_id`.
    pub(super) fn start(
        &self,
        id: &Bson,
        variables: &Variables,
        order: &ValueOrder,
    ) -> Result<AccumulatorSlot> {
        let root = || match id {
            Bson::Document(id) => DocBuf::from(id),
            _ => DocBuf::new(),
        };
        let count = |n: &Expression| {
            let n = n.evaluate(Env::new(root().as_raw(), variables))?;
            count_of(n.as_ref())
        };
        Ok(match &self.init {
            AccumulatorInit::Plain(start) | AccumulatorInit::Sequential(start) => start(order),
            AccumulatorInit::Counted(n, start) => start(count(n)?, order),
            AccumulatorInit::Ranked(n, pattern, end) => {
                let n = n.as_ref().map(count).transpose()?;
                AccumulatorSlot::other(Ranked::new(pattern.clone(), *end, n))
            }
            AccumulatorInit::Scripted(functions) => {
                AccumulatorSlot::Other(functions.start(Env::new(root().as_raw(), variables))?)
            }
            AccumulatorInit::Reduced(script) => {
                AccumulatorSlot::other(Reduced::new(script.clone(), id.clone()))
            }
            AccumulatorInit::Percentile(shares) => {
                AccumulatorSlot::other(PercentileAccumulator(Percentiles::of(shares.clone())))
            }
        })
    }

    /// Returns `$first` of the same argument.
    pub(super) fn as_first(&self) -> Accumulation {
        let init = AccumulatorInit::Plain(|_| AccumulatorSlot::other(First::default()));
        Accumulation { init, ..self.clone() }
    }

    /// Returns whether the states of consecutive parts of the input can be merged.
    pub(super) fn is_mergeable(&self) -> bool {
        use AccumulatorInit::{Reduced, Scripted, Sequential};
        !matches!(self.init, Sequential(_) | Scripted(_) | Reduced(_))
    }

    /// Returns the `sortBy` pattern of `$top`, `$bottom` and their N variants.
    pub(super) fn ranking(&self) -> Option<&SortPattern> {
        match &self.init {
            AccumulatorInit::Ranked(_, pattern, _) => Some(pattern),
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

    pub(super) fn add_reads_below(&self, field: &str, reads: &mut FieldSet) {
        reads.extend(&self.argument.reads_below(field));
        if self.ranking().is_some_and(|pattern| pattern.names().any(|name| name == field)) {
            *reads = FieldSet::ALL;
        }
    }

    /// Returns whether the accumulator's `n` argument must be evaluated per group.
    pub(super) fn depends_on_group_key(&self) -> bool {
        match &self.init {
            AccumulatorInit::Counted(n, _) | AccumulatorInit::Ranked(Some(n), ..) => {
                n.as_constant().is_none()
            }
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
        let is_available = |syntax: &Syntax| match syntax {
            Syntax::Since(since, _) => *since <= constants.vocabulary,
            _ => true,
        };
        let known = TABLE.iter().find(|(known, syntax)| *known == name && is_available(syntax));
        let Some((name, syntax)) = known else {
            return Err(CommandError::location(15952, format!("unknown group operator '{name}'")));
        };
        Ok(match syntax {
            Syntax::Plain(start) | Syntax::Since(_, start) => Accumulation {
                argument: expression(operand)?,
                init: AccumulatorInit::Plain(*start),
            },
            Syntax::Sequential(start) => Accumulation {
                argument: expression(operand)?,
                init: AccumulatorInit::Sequential(*start),
            },
            Syntax::Empty(start) => {
                if !operand.as_document().is_some_and(RawDoc::is_empty) {
                    return Err(CommandError::type_mismatch(format!(
                        "{name} takes no arguments, i.e. {name}:{{}}"
                    )));
                }
                let one = Expression::constant(Bson::Int32(1));
                Accumulation { argument: one, init: AccumulatorInit::Plain(*start) }
            }
            Syntax::Counted(start) => {
                let [n, input] = n_and_input(name, operand)?;
                let init = AccumulatorInit::Counted(count_expression(n, constants)?, *start);
                Accumulation { argument: expression(input)?, init }
            }
            Syntax::Ranked(end) => ranked(name, operand, *end, false, constants)?,
            Syntax::RankedN(end) => ranked(name, operand, *end, true, constants)?,
            Syntax::Scripted => {
                let (functions, argument) = Functions::parse(operand, constants)?;
                Accumulation { argument, init: AccumulatorInit::Scripted(Arc::new(functions)) }
            }
            Syntax::Reduced => {
                let (script, argument) = js_reduce::parse(operand, constants)?;
                Accumulation { argument, init: AccumulatorInit::Reduced(script) }
            }
            Syntax::Percentile => {
                let (argument, shares) = percentile::parse(name, operand, constants)?;
                Accumulation { argument, init: AccumulatorInit::Percentile(shares) }
            }
        })
    }
}

/// A parsed accumulator's argument and options.
pub(in crate::pipeline) struct AccumulatorOptions {
    pub(in crate::pipeline) argument: Expression,
    pub(in crate::pipeline) n: Option<Expression>,
    /// For `$top`, `$bottom` and their `N` variants: the sort pattern, and which end of that order
    /// to keep.
    pub(in crate::pipeline) ranking: Option<(SortPattern, TopOrBottom)>,
    pub(in crate::pipeline) shares: Option<PercentileRanks>,
}

/// Parses an accumulator for use outside `$group`, such as in a window function.
pub(in crate::pipeline) fn accumulator_options(
    accumulator: RawElement<'_>,
    constants: &Arc<Constants>,
) -> Result<AccumulatorOptions> {
    let Accumulation { argument, init } = Accumulation::parse(accumulator, constants)?;
    let (n, ranking, shares) = match init {
        AccumulatorInit::Counted(n, _) => (Some(n), None, None),
        AccumulatorInit::Ranked(n, pattern, end) => (n, Some((pattern, end)), None),
        AccumulatorInit::Percentile(shares) => (None, None, Some(shares)),
        AccumulatorInit::Plain(_)
        | AccumulatorInit::Sequential(_)
        | AccumulatorInit::Scripted(_)
        | AccumulatorInit::Reduced(_) => (None, None, None),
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
    end: TopOrBottom,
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
        init: AccumulatorInit::Ranked(n, SortPattern::parse(pattern, &constants.order)?, end),
    })
}
