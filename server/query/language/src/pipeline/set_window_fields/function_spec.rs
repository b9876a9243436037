//! A parsed window function: its argument, window bounds and kind of aggregate.

use super::bounds::WindowBounds;
use super::covariance::Covariance;
use super::curves::{Derivative, ExponentialAverage, Integral};
use super::elements::WindowElements;
use super::extremes::MovingExtreme;
use super::function::{WindowFunction, WindowItem, WindowState};
use super::linear_fill::LinearFill;
use super::moving_window::MovingWindow;
use super::percentiles::MovingPercentiles;
use super::positions::{DocumentPosition, Numbering};
use super::ranking::{MovingSet, RankedValues, Ranking};
use super::scaler::MinMaxScaler;
use super::sums::{Growing, MovingDeviation, MovingNumbers, Sliding};
use super::values::{FirstValues, FromFirst, FromLast, LastObservation};
use crate::document::field_set::FieldSet;
use crate::expression::accumulator::{Average, Deviation, PercentileRanks, Sum};
use crate::expression::value_key::append_evaluated_key;
use crate::expression::{Env, Expression, Variables, count_of};
use crate::pipeline::axis_point::AxisPoint;
use crate::pipeline::group::TopOrBottom;
use crate::sort::SortPattern;
use quire_bson::{Bson, Decimal, Number, RawDoc};
use quire_collation::ValueOrder;
use quire_errors::Result;
use std::cmp::Ordering;

#[derive(Debug)]
pub(super) struct WindowFunctionSpec {
    pub(super) argument: Expression,
    pub(super) bounds: WindowBounds,
    pub(super) aggregate: WindowAggregate,
}

#[derive(Debug)]
pub(super) enum WindowAggregate {
    Sum,
    Average,
    Deviation {
        of_sample: bool,
    },
    Covariance {
        of_sample: bool,
    },
    /// `$first`, with the default for an empty window.
    First(Bson),
    Last,
    Push,
    FirstN(Expression),
    LastN(Expression),
    Min,
    Max,
    MinN(Expression),
    MaxN(Expression),
    /// `$top`, `$bottom` and their N variants, with their own sort pattern.
    Ranked(SortPattern, TopOrBottom, Option<Expression>),
    Set,
    /// `$concatArrays`.
    Concatenation,
    /// `$setUnion`.
    Union,
    /// `$minMaxScaler`, with its output range.
    Scaled([Number; 2]),
    Percentiles(PercentileRanks),
    Position(Numbering),
    /// `$derivative`, with its time unit in milliseconds.
    Derivative(Option<i64>),
    Integral(Option<i64>),
    ExponentialAverage(Decimal),
    LastObservation,
    LinearFill,
}

impl WindowFunctionSpec {
    pub(super) fn needs_sort_value(&self) -> bool {
        matches!(self.bounds, WindowBounds::Range(..))
            || matches!(
                self.aggregate,
                WindowAggregate::Derivative(_)
                    | WindowAggregate::Integral(_)
                    | WindowAggregate::LinearFill
            )
    }

    /// Returns whether the function needs the sort key to detect ties.
    pub(super) fn needs_sort_key(&self) -> bool {
        matches!(self.aggregate, WindowAggregate::Position(_))
    }

    pub(super) fn add_reads(&self, reads: &mut FieldSet) {
        reads.extend(self.argument.reads());
        if let WindowAggregate::Ranked(pattern, ..) = &self.aggregate {
            pattern.names().for_each(|name| reads.add(name));
        }
    }

    pub(super) fn item(
        &self,
        env: Env<'_>,
        point: AxisPoint,
        order_key: &[u8],
        order: &ValueOrder,
    ) -> Result<WindowItem> {
        let value = self.argument.look_up(env)?;
        let mut key = Vec::new();
        match &self.aggregate {
            WindowAggregate::Set | WindowAggregate::MinN(_) | WindowAggregate::MaxN(_) => {
                append_evaluated_key(&mut key, &value, order);
            }
            WindowAggregate::Ranked(pattern, ..) => pattern.write_key(env.root, &mut key)?,
            WindowAggregate::Position(_) => key.extend_from_slice(order_key),
            _ => {}
        }
        Ok(WindowItem { value: value.into_value(), key, point })
    }

    /// Instantiates the function for a new partition.
    pub(super) fn start(
        &self,
        variables: &Variables,
        order: &ValueOrder,
    ) -> Result<Box<dyn WindowFunction>> {
        let slides = self.bounds.slides();
        let count = |n: &Expression| {
            let n = n.evaluate(Env::new(RawDoc::EMPTY, variables))?;
            count_of(n.as_ref())
        };
        let from_first = |selection| Box::new(FromFirst::new(selection, slides));
        let state: Box<dyn WindowState> = match &self.aggregate {
            WindowAggregate::Sum if slides => {
                Box::new(Sliding::new(MovingNumbers::total(), slides))
            }
            WindowAggregate::Sum => Box::new(Growing(Sum::default())),
            WindowAggregate::Average if slides => {
                Box::new(Sliding::new(MovingNumbers::average(), slides))
            }
            WindowAggregate::Average => Box::new(Growing(Average::default())),
            WindowAggregate::Deviation { of_sample } if slides => {
                Box::new(Sliding::new(MovingDeviation::new(*of_sample), slides))
            }
            WindowAggregate::Deviation { of_sample: true } => {
                Box::new(Growing(Deviation::of_sample()))
            }
            WindowAggregate::Deviation { .. } => Box::new(Growing(Deviation::of_population())),
            WindowAggregate::Covariance { of_sample } => {
                Box::new(Sliding::new(Covariance::new(*of_sample), slides))
            }
            WindowAggregate::First(default) => from_first(FirstValues::One(default.clone())),
            WindowAggregate::FirstN(n) => from_first(FirstValues::N(count(n)?)),
            WindowAggregate::Push => from_first(FirstValues::All),
            WindowAggregate::Last => Box::new(FromLast::new(None)),
            WindowAggregate::LastN(n) => Box::new(FromLast::new(Some(count(n)?))),
            WindowAggregate::Min => Box::new(MovingExtreme::new(Ordering::Less, order, slides)),
            WindowAggregate::Max => Box::new(MovingExtreme::new(Ordering::Greater, order, slides)),
            WindowAggregate::MinN(n) => Box::new(Ranking::new(
                RankedValues::Of(TopOrBottom::Top, Some(count(n)?)),
                true,
                slides,
            )),
            WindowAggregate::MaxN(n) => {
                Box::new(Ranking::new(RankedValues::LastFirst(count(n)?), true, slides))
            }
            WindowAggregate::Ranked(_, end, n) => {
                let n = n.as_ref().map(count).transpose()?;
                Box::new(Ranking::new(RankedValues::Of(*end, n), false, slides))
            }
            WindowAggregate::Set => Box::new(MovingSet::new(slides)),
            WindowAggregate::Concatenation => {
                let all = FromFirst::new(FirstValues::All, slides);
                Box::new(WindowElements::of("$concatArrays", order, slides, all))
            }
            WindowAggregate::Union => {
                Box::new(WindowElements::of("$setUnion", order, slides, MovingSet::new(slides)))
            }
            WindowAggregate::Percentiles(shares) => {
                Box::new(Sliding::new(MovingPercentiles::of(shares.clone()), slides))
            }
            WindowAggregate::Position(numbering) => Box::new(DocumentPosition::new(*numbering)),
            WindowAggregate::Derivative(unit) => Box::new(Derivative::new(*unit, slides)),
            WindowAggregate::Integral(unit) => Box::new(Integral::new(*unit, slides)),
            WindowAggregate::ExponentialAverage(alpha) => Box::new(ExponentialAverage::new(*alpha)),
            WindowAggregate::LastObservation => Box::new(LastObservation::default()),
            WindowAggregate::LinearFill => return Ok(Box::new(LinearFill::default())),
            WindowAggregate::Scaled(to) => {
                return Ok(Box::new(MinMaxScaler::new(*to, &self.bounds, order)));
            }
        };
        Ok(Box::new(MovingWindow::new(self.bounds.clone(), state)))
    }
}
