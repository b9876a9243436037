//! Aggregated execution metrics for `$queryStats`.

use super::QueryShapeSummary;
use quire_bson::{Bson, DateTime, Decimal128, Document, doc};

/// The metrics of one request that belongs to a query: the initial command or a `getMore`.
#[derive(Clone, Copy, Debug, Default)]
pub struct QueryRun {
    pub micros: u64,
    pub returned: u64,
    pub keys_examined: u64,
    pub docs_examined: u64,
    pub used_disk: bool,
    pub at_millis: i64,
}

/// The metrics of one query, summed over its requests.
#[derive(Clone, Copy, Debug)]
pub(super) struct QueryExecution {
    first_micros: u64,
    all: QueryRun,
}

impl QueryExecution {
    pub(super) fn begin(first: QueryRun) -> QueryExecution {
        QueryExecution { first_micros: first.micros, all: first }
    }

    pub(super) fn micros(&self) -> u64 {
        self.all.micros
    }

    pub(super) fn add_run(&mut self, run: QueryRun) {
        let all = &mut self.all;
        all.micros = all.micros.saturating_add(run.micros);
        all.returned = all.returned.saturating_add(run.returned);
        all.keys_examined = all.keys_examined.saturating_add(run.keys_examined);
        all.docs_examined = all.docs_examined.saturating_add(run.docs_examined);
        all.used_disk |= run.used_disk;
        all.at_millis = run.at_millis;
    }
}

/// The metrics of all executions with one query statistics key.
#[derive(Clone, Debug, Default)]
pub(super) struct QueryShapeMetrics {
    executions: u64,
    last_micros: u64,
    micros: AggregatedMetric,
    first_micros: AggregatedMetric,
    returned: AggregatedMetric,
    keys_examined: AggregatedMetric,
    docs_examined: AggregatedMetric,
    on_disk: u64,
    first_seen: i64,
    last_seen: i64,
}

impl QueryShapeMetrics {
    pub(super) fn add(&mut self, execution: &QueryExecution) {
        let QueryExecution { first_micros, all } = execution;
        if self.executions == 0 {
            self.first_seen = all.at_millis;
        }
        self.last_seen = all.at_millis;
        self.executions += 1;
        self.last_micros = all.micros;
        self.on_disk += u64::from(all.used_disk);
        self.first_micros.add(*first_micros);
        self.micros.add(all.micros);
        self.returned.add(all.returned);
        self.keys_examined.add(all.keys_examined);
        self.docs_examined.add(all.docs_examined);
    }

    pub(super) fn add_to(&self, summary: &mut QueryShapeSummary) {
        summary.count = summary.count.saturating_add(self.executions);
        summary.max_micros = summary.max_micros.max(self.micros.max);
        let total = &mut summary.total;
        total.micros = total.micros.saturating_add(self.micros.sum);
        total.returned = total.returned.saturating_add(self.returned.sum);
        total.keys_examined = total.keys_examined.saturating_add(self.keys_examined.sum);
        total.docs_examined = total.docs_examined.saturating_add(self.docs_examined.sum);
    }

    pub(super) fn seen(&self) -> i64 {
        self.last_seen
    }

    pub(super) fn document(&self) -> Document {
        doc! {
            "lastExecutionMicros": number(self.last_micros),
            "execCount": number(self.executions),
            "totalExecMicros": self.micros.document(),
            "firstResponseExecMicros": self.first_micros.document(),
            "docsReturned": self.returned.document(),
            "keysExamined": self.keys_examined.document(),
            "docsExamined": self.docs_examined.document(),
            "usedDisk": {
                "true": number(self.on_disk),
                "false": number(self.executions.saturating_sub(self.on_disk)),
            },
            "firstSeenTimestamp": DateTime::from_millis(self.first_seen),
            "latestSeenTimestamp": DateTime::from_millis(self.last_seen),
        }
    }
}

/// The sum, minimum, maximum and sum of squares of one metric.
#[derive(Clone, Debug, Default)]
struct AggregatedMetric {
    sum: u64,
    max: u64,
    min: Option<u64>,
    squares: u128,
}

impl AggregatedMetric {
    fn add(&mut self, value: u64) {
        self.sum = self.sum.saturating_add(value);
        self.max = self.max.max(value);
        self.min = Some(self.min.map_or(value, |min| min.min(value)));
        self.squares = self.squares.saturating_add(u128::from(value) * u128::from(value));
    }

    fn document(&self) -> Document {
        // Fall back to a double if the value has too many digits for a decimal.
        let squares = self.squares.to_string().parse::<Decimal128>();
        let squares = squares.map_or(Bson::Double(self.squares as f64), Bson::Decimal128);
        doc! {
            "sum": number(self.sum),
            "max": number(self.max),
            "min": number(self.min.unwrap_or(0)),
            "sumOfSquares": squares,
        }
    }
}

fn number(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
