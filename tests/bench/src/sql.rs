//! Benchmark actions as PostgreSQL prepared statements, with their parameters and expected row
//! counts.

use crate::action::{
    BATCH_DOCUMENTS, BenchAction, GROUP_DOCUMENTS, GeoSurface, Ids, TransactionStep,
};
use crate::documents::{BenchDocuments, append_json, split, text};
use crate::random::LoadRandom;
use crate::stream::Stream;
use crate::{articles, business};

/// PostgreSQL type OIDs.
const BIGINT: u32 = 20;
const JSONB: u32 = 3802;
const TEXTS: u32 = 1009;
const TEXT: u32 = 25;
const FLOAT: u32 = 701;

/// The initially empty table of the insert workloads.
pub(crate) const INSERTED: &str = "inserted";

/// The text and parameter types of a prepared statement.
pub(crate) struct SqlStatement {
    pub(crate) text: String,
    pub(crate) types: Vec<u32>,
}

pub(crate) enum SqlValue {
    Number(i64),
    Text(Vec<u8>),
}

/// The expected result of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExpectedSqlResult {
    /// At least this many rows are returned.
    Rows(usize),
    /// Exactly this many rows are changed.
    Changed(u64),
}

/// Returns the statement for an action.
pub(crate) fn statement(action: BenchAction) -> SqlStatement {
    let (text, types): (String, Vec<u32>) = match action {
        BenchAction::Find(_) => ("select d from documents where id = $1".into(), vec![BIGINT]),
        BenchAction::Range { .. } => (
            "select d from documents where id >= $1 order by id limit $2".into(),
            vec![BIGINT, BIGINT],
        ),
        BenchAction::Group(_) => {
            ("select d from indexed where ((d->>'n')::bigint) = $1".into(), vec![BIGINT])
        }
        BenchAction::TextSearch(_) => (
            "select d from articles where to_tsvector('english', d->>'text') \
             @@ to_tsquery('english', $1)"
                .into(),
            vec![TEXT],
        ),
        BenchAction::SearchCircle(_, surface) => (within_circle(surface), vec![FLOAT; 3]),
        BenchAction::InsertOrder => {
            ("insert into orders values ($1, $2)".into(), vec![BIGINT, JSONB])
        }
        BenchAction::Insert { ids, count } => {
            let table = if ids == Ids::Objects { INSERTED } else { "documents" };
            let rows = (1..).step_by(2).take(count.into());
            let rows: Vec<String> = rows.map(|n: u32| format!("(${n},${})", n + 1)).collect();
            let types = [BIGINT, JSONB].repeat(count.into());
            (format!("insert into {table} values {}", rows.join(",")), types)
        }
        BenchAction::Increment(_) | BenchAction::Transaction(TransactionStep::First(_)) => {
            (increment("documents"), vec![BIGINT])
        }
        BenchAction::Transaction(TransactionStep::Second(_)) => (increment("second"), vec![BIGINT]),
        BenchAction::Transaction(TransactionStep::Commit) => ("commit".into(), Vec::new()),
        BenchAction::SetText { .. } => (
            "update documents set d = jsonb_set(d, $2, $3) where id = $1".into(),
            vec![BIGINT, TEXTS, JSONB],
        ),
        BenchAction::Analysis(analysis) => (analysis.sql.into(), Vec::new()),
    };
    SqlStatement { text, types }
}

/// Uses planar distance for both surfaces, since spherical distance needs an extension.
fn within_circle(surface: GeoSurface) -> String {
    let table = match surface {
        GeoSurface::Plane => "places",
        GeoSurface::Sphere => "places_on_sphere",
    };
    format!(
        "select d from {table} where point((d->'at'->>0)::float8, (d->'at'->>1)::float8) \
         <@ circle(point($1, $2), $3)"
    )
}

fn increment(table: &str) -> String {
    format!(
        "update {table} set d = jsonb_set(d, '{{n}}', to_jsonb((d->>'n')::bigint + 1)) \
         where id = $1"
    )
}

/// Returns the index of an action's prepared statement.
pub(crate) fn statement_index(action: BenchAction) -> usize {
    match action {
        BenchAction::Find(_) => 0,
        BenchAction::Range { .. } => 1,
        BenchAction::Group(_) => 2,
        BenchAction::Insert { .. } => 3,
        BenchAction::Increment(_) | BenchAction::Transaction(TransactionStep::First(_)) => 4,
        BenchAction::SetText { .. } => 5,
        BenchAction::Analysis(_) => 6,
        BenchAction::Transaction(TransactionStep::Second(_)) => 7,
        BenchAction::Transaction(TransactionStep::Commit) => 8,
        BenchAction::TextSearch(_) => 9,
        BenchAction::SearchCircle(..) => 10,
        BenchAction::InsertOrder => 11,
    }
}

pub(crate) const STATEMENT_COUNT: usize = 12;

pub(crate) fn expected(action: BenchAction) -> ExpectedSqlResult {
    match action {
        BenchAction::Find(_)
        | BenchAction::Range { .. }
        | BenchAction::TextSearch(_)
        | BenchAction::SearchCircle(..) => ExpectedSqlResult::Rows(1),
        BenchAction::InsertOrder => ExpectedSqlResult::Changed(1),
        BenchAction::Group(_) => ExpectedSqlResult::Rows(GROUP_DOCUMENTS as usize),
        BenchAction::Analysis(analysis) => ExpectedSqlResult::Rows(analysis.documents_min),
        BenchAction::Insert { count, .. } => ExpectedSqlResult::Changed(count.into()),
        BenchAction::Transaction(TransactionStep::Commit) => ExpectedSqlResult::Changed(0),
        BenchAction::Increment(_) | BenchAction::SetText { .. } | BenchAction::Transaction(_) => {
            ExpectedSqlResult::Changed(1)
        }
    }
}

/// Generates the statement parameters for one connection.
pub(crate) struct StatementValues {
    stream: Stream,
    random: LoadRandom,
    documents: BenchDocuments,
    next_object: i64,
}

impl StatementValues {
    pub(crate) fn new(stream: Stream) -> StatementValues {
        StatementValues {
            random: stream.random(),
            documents: BenchDocuments::numbered(),
            // As with the OP_MSG ids: ascending within a connection, and unique across streams.
            next_object: i64::from(stream.window) << 40 | i64::from(stream.connection) << 24,
            stream,
        }
    }

    pub(crate) fn of(&mut self, action: BenchAction) -> Vec<SqlValue> {
        match action {
            BenchAction::Find(number)
            | BenchAction::Group(number)
            | BenchAction::Increment(number)
            | BenchAction::Transaction(
                TransactionStep::First(number) | TransactionStep::Second(number),
            ) => {
                vec![SqlValue::Number(number)]
            }
            BenchAction::Range { from, count } => {
                vec![SqlValue::Number(from), SqlValue::Number(count.into())]
            }
            BenchAction::SetText { id, field } => {
                let text = format!("\"{}\"", text(&mut self.random, 80));
                let path = format!("{{field{field}}}");
                vec![SqlValue::Number(id), SqlValue::Text(path.into()), SqlValue::Text(text.into())]
            }
            BenchAction::TextSearch(seed) => {
                let words = articles::two_terms(seed, self.stream.store.records);
                vec![SqlValue::Text(words.join(" | ").into())]
            }
            BenchAction::SearchCircle(circle, _) => {
                let numbers = [circle.x, circle.y, circle.radius];
                numbers.map(|number| SqlValue::Text(number.to_string().into())).into()
            }
            BenchAction::InsertOrder => {
                let store = &self.stream.store;
                let id = store.next_order();
                let mut json = Vec::new();
                append_json(&mut json, business::document(id, store.records).as_raw());
                vec![SqlValue::Number(id), SqlValue::Text(json)]
            }
            BenchAction::Insert { ids, count } => (0..count).flat_map(|_| self.row(ids)).collect(),
            BenchAction::Analysis(_) | BenchAction::Transaction(TransactionStep::Commit) => {
                Vec::new()
            }
        }
    }

    fn row(&mut self, ids: Ids) -> [SqlValue; 2] {
        let id = match ids {
            Ids::Numbers => self.stream.store.next_number(),
            Ids::Objects => {
                self.next_object = self.next_object.wrapping_add(1);
                self.next_object
            }
        };
        let mut bytes = Vec::new();
        self.documents.append(&mut bytes, &mut self.random, &id.to_le_bytes());
        let mut json = Vec::new();
        split(&bytes).into_iter().for_each(|document| append_json(&mut json, document));
        [SqlValue::Number(id), SqlValue::Text(json)]
    }
}

const _: () = assert!(
    BATCH_DOCUMENTS as usize * 2 <= u16::MAX as usize,
    "PostgreSQL allows at most 65,535 parameters"
);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workloads;
    use crate::zipf::Zipf;
    use std::sync::Arc;

    #[test]
    fn parameter_counts_match_statements() {
        let store = crate::stream::Store::new(5000, Arc::new(Zipf::new(5000)));
        let stream = Stream { window: 1, connection: 1, store };
        for workload in workloads::ALL {
            let mut actions = (workload.actions)(stream.clone());
            let mut values = StatementValues::new(stream.clone());
            for _ in 0..30 {
                let action = actions.next();
                let statement = statement(action);
                assert_eq!(values.of(action).len(), statement.types.len(), "{}", statement.text);
                let last = format!("${}", statement.types.len());
                let takes = statement.types.is_empty() || statement.text.contains(&last);
                assert!(takes, "{}", statement.text);
                assert!(statement_index(action) < STATEMENT_COUNT);
            }
        }
    }
}
