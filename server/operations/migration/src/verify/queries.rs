//! Replays a sample of the source's queries on both sides, and compares results and latencies.

use crate::error::{except, excerpt, is_transient};
use crate::follower::SourceFollower;
use crate::local_primary::namespace;
use crate::remote::APP_NAME;
use quire_bson::{Bson, DocBuf, Document, RawDoc, RawValue, doc};
use quire_errors::{Code, Result};
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

const SHAPES_MAX: usize = 100;
const QUERIES_PER_SHAPE: usize = 3;
const QUERY_BYTES_MAX: usize = 16 << 10;
const QUERY_MILLIS_MAX: i32 = 10_000;

/// A query is repeated this often if concurrent writes could explain a difference.
const ATTEMPTS: usize = 3;

const COMMANDS: &[&str] = &["find", "aggregate", "count", "distinct"];
const ARGUMENTS: &[&str] = &[
    "filter",
    "query",
    "key",
    "pipeline",
    "projection",
    "sort",
    "skip",
    "limit",
    "hint",
    "min",
    "max",
    "collation",
    "let",
    "allowDiskUse",
];

/// Operators that write, never end, or return something other than a function of the data.
const NOT_REPLAYED: &[&str] = &[
    "$out",
    "$merge",
    "$changeStream",
    "$collStats",
    "$indexStats",
    "$planCacheStats",
    "$listSearchIndexes",
    "$sample",
    "$sampleRate",
    "$rand",
    "$$NOW",
    "$$CLUSTER_TIME",
    "$$USER_ROLES",
    "$truncated",
    "tailable",
];

/// A bounded number of read commands for each query shape.
#[derive(Default)]
pub struct QuerySample(BTreeMap<(String, String), Vec<Document>>);

impl QuerySample {
    /// Adds the query of a "Slow query" line in MongoDB's JSON log. Ignores other lines.
    pub fn add_log_line(&mut self, line: &str) {
        let parsed =
            line.contains("\"Slow query\"").then(|| serde_json::from_str::<Document>(line));
        if let Some(Ok(entry)) = parsed
            && !entry.contains_key("truncated")
            && let Ok(attributes) = entry.get_document("attr")
        {
            self.add(attributes);
        }
    }

    /// Adds a profiler entry, which has the fields `ns` and `command`, if it can be replayed.
    pub fn add(&mut self, entry: &Document) -> Option<()> {
        let (ns, original) = (entry.get_str("ns").ok()?, entry.get_document("command").ok()?);
        let (name, collection) = original.iter().next()?;
        let encoded = DocBuf::from(original);
        if !COMMANDS.contains(&name.as_str())
            || entry.get_str("appName").is_ok_and(|name| name == APP_NAME)
            || encoded.as_bytes().len() > QUERY_BYTES_MAX
            || mentions(encoded.as_raw(), NOT_REPLAYED)
            || encoded
                .as_raw()
                .get("pipeline")
                .and_then(RawValue::as_array)
                .is_some_and(may_read_system_data)
        {
            return None;
        }
        let ns = namespace(ns.split('.').next()?, collection.as_str()?)
            .ok()
            .filter(|it| !it.is_system() && it.database() != "admin")?;
        let mut command = doc! { name: collection };
        command.extend(
            original.clone().into_iter().filter(|(name, _)| ARGUMENTS.contains(&name.as_str())),
        );
        let key = (ns.to_string(), excerpt(DocBuf::from(&shape(&command)).as_raw()));
        if self.0.len() < SHAPES_MAX || self.0.contains_key(&key) {
            let queries = self.0.entry(key).or_default();
            queries.extend((queries.len() < QUERIES_PER_SHAPE).then_some(command));
        }
        Some(())
    }

    /// Returns the sample in the form of profiler entries.
    pub fn into_entries(self) -> Vec<Document> {
        let entries = |((ns, _), commands): ((String, String), Vec<Document>)| {
            commands.into_iter().map(move |command| doc! { "ns": &ns, "command": command })
        };
        self.0.into_iter().flat_map(entries).collect()
    }
}

/// Queries are replayed with all privileges, and their errors can quote values.
fn may_read_system_data(pipeline: RawDoc<'_>) -> bool {
    mentions(pipeline, &["system", "db"])
}

fn mentions(doc: RawDoc<'_>, words: &[&str]) -> bool {
    doc.iter().any(|field| {
        words.contains(&field.key())
            || match field.value() {
                RawValue::Document(inner) | RawValue::Array(inner) => mentions(inner, words),
                RawValue::String(text) => {
                    text.split('.').next().is_some_and(|it| words.contains(&it))
                }
                _ => false,
            }
    })
}

/// Replaces literals with `?`.
fn shape(command: &Document) -> Document {
    fn of(value: &Bson) -> Bson {
        match value {
            Bson::Document(inner) => shape(inner).into(),
            Bson::Array(items) if items.iter().all(|it| it.as_document().is_some()) => {
                items.iter().map(of).collect()
            }
            _ => "?".into(),
        }
    }
    command.iter().map(|(name, value)| (name.clone(), of(value))).collect()
}

/// In increasing order of severity.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Equal,
    /// The same documents in another order, which ties in the sort can explain.
    Reordered,
    /// The data kept changing, or the query failed on MongoDB.
    Inconclusive,
    Different,
    Failed,
}

/// Hashes of a result, with and without its order.
#[derive(Default)]
struct Digest {
    ordered: u64,
    unordered: u64,
    elapsed: Duration,
}

impl Digest {
    fn add(&mut self, value: RawValue<'_>) {
        let hash = hash_of(value);
        self.ordered = self.ordered.rotate_left(7).wrapping_mul(31) ^ hash;
        self.unordered = self.unordered.wrapping_add(hash);
    }

    /// Adds the result of `count` or `distinct`.
    fn add_reply(&mut self, reply: RawDoc<'_>) {
        let values = reply.get("values").and_then(RawValue::as_array).unwrap_or(RawDoc::EMPTY);
        values.iter().map(|it| it.value()).chain(reply.get("n")).for_each(|it| self.add(it));
    }
}

/// Ignores what MongoDB itself does not keep stable: field order, numeric types, and the last digits
/// of a floating-point sum.
fn hash_of(value: RawValue<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    match value {
        RawValue::Document(fields) | RawValue::Array(fields) => {
            let of_field = |field: quire_bson::RawElement<'_>| {
                let mut hasher = DefaultHasher::new();
                (field.key(), hash_of(field.value())).hash(&mut hasher);
                hasher.finish()
            };
            (value.tag(), fields.iter().map(of_field).fold(0, u64::wrapping_add)).hash(&mut hasher);
        }
        RawValue::Double(x) if x.fract() != 0.0 => format!("{x:.10e}").hash(&mut hasher),
        _ => quire_documents::id_row_key(value).hash(&mut hasher),
    }
    hasher.finish()
}

/// Returns a report for each query shape.
pub(super) async fn replay(
    follower: &mut SourceFollower<'_>,
    supplied: &[Document],
) -> Result<Vec<Document>> {
    let mut reports = Vec::new();
    for ((ns, shape), commands) in collect(follower, supplied).await?.0 {
        let (mut worst, mut micros) = ((Verdict::Equal, None), [0, 0]);
        if !follower.state.filter.selects(&crate::local_primary::parse_namespace(&ns)?) {
            continue;
        }
        for command in &commands {
            let (verdict, error, elapsed) = compare(follower, &ns, command.clone()).await?;
            worst = worst.max((verdict, error));
            micros = [0, 1].map(|side| {
                micros[side] + elapsed[side].as_micros() as i64 / commands.len() as i64
            });
        }
        let result =
            ["equal", "reordered", "inconclusive", "different", "failed"][worst.0 as usize];
        let mut report = doc! {
            "ns": ns, "shape": shape, "samples": commands.len() as i32, "result": result,
            "mongodbMicros": micros[0], "quireMicros": micros[1],
        };
        report.extend(worst.1.map(|error| ("error".to_owned(), Bson::String(error))));
        reports.push(report);
    }
    Ok(reports)
}

async fn collect(follower: &SourceFollower<'_>, supplied: &[Document]) -> Result<QuerySample> {
    // Hosted services restrict the profiler and the log, with error 8000.
    let unavailable = [Code::Unauthorized, Code::from_number(8000)];
    let mut sample = QuerySample::default();
    supplied.iter().for_each(|entry| _ = sample.add(entry));
    for database in
        follower.local.catalog().databases().filter(|it| follower.state.filter.selects_database(it))
    {
        let find = doc! {
            "find": "system.profile", "filter": { "op": { "$in": ["query", "command"] }, "appName": { "$ne": APP_NAME } },
            "projection": { "ns": 1, "command": 1 }, "sort": { "$natural": -1 }, "limit": 1000,
        };
        for entry in
            except(&unavailable, follower.source.all(database, find).await)?.unwrap_or_default()
        {
            sample.add(&entry.as_raw().to_document());
        }
    }
    let log =
        except(&unavailable, follower.source.run("admin", doc! { "getLog": "global" }).await)?;
    let lines = log.iter().flat_map(|reply| reply.get_array("log")).flatten();
    lines.filter_map(Bson::as_str).for_each(|line| sample.add_log_line(line));
    Ok(sample)
}

async fn compare(
    follower: &mut SourceFollower<'_>,
    ns: &str,
    mut command: Document,
) -> Result<(Verdict, Option<String>, [Duration; 2])> {
    let (namespace, encoded) = (crate::local_primary::parse_namespace(ns)?, DocBuf::from(&command));
    let database = namespace.database();
    let is_sorted = mentions(encoded.as_raw(), &["sort", "$sort"]);
    let reads_others = mentions(encoded.as_raw(), &["$lookup", "$graphLookup", "$unionWith"])
        || follower.local.find(&namespace).is_some_and(|it| it.is_view());
    command.insert("maxTimeMS", QUERY_MILLIS_MAX);
    if command.contains_key("aggregate") {
        command.insert("cursor", doc! {});
    }
    let mut elapsed = [Duration::ZERO; 2];
    for _ in 0..ATTEMPTS {
        follower.catch_up().await?;
        follower.complete_copy().await?;
        let (ours, theirs) = (
            run_local(follower, database, command.clone()).await,
            run_remote(follower, database, &command).await,
        );
        let (theirs, ours) = match (theirs, ours) {
            (Ok(theirs), Ok(ours)) => (theirs, ours),
            (Err(error), _) | (_, Err(error))
                if is_transient(&error) && ![50, 146].contains(&error.code().number()) =>
            {
                return Err(error);
            }
            (Err(error), _) => {
                return Ok((
                    Verdict::Inconclusive,
                    Some(format!("{:.300}", error.message())),
                    elapsed,
                ));
            }
            (_, Err(error)) => {
                return Ok((Verdict::Failed, Some(format!("{:.300}", error.message())), elapsed));
            }
        };
        elapsed = [theirs.elapsed, ours.elapsed];
        if theirs.unordered == ours.unordered {
            let verdict = if is_sorted && theirs.ordered != ours.ordered {
                Verdict::Reordered
            } else {
                Verdict::Equal
            };
            return Ok((verdict, None, elapsed));
        }
        let window = follower.observe().await?;
        if window.redefined.is_empty()
            && !window
                .written
                .iter()
                .any(|it| *it == namespace || reads_others && it.database() == database)
        {
            return Ok((Verdict::Different, None, elapsed));
        }
    }
    Ok((Verdict::Inconclusive, None, elapsed))
}

async fn run_remote(
    follower: &SourceFollower<'_>,
    database: &str,
    command: &Document,
) -> Result<Digest> {
    let (mut digest, started) = (Digest::default(), Instant::now());
    if command.contains_key("count") || command.contains_key("distinct") {
        digest.add_reply(
            DocBuf::from(&follower.source.run(database, command.clone()).await?).as_raw(),
        );
    } else {
        let mut cursor = follower.source.open(database, command.into()).await?;
        while let Some(batch) = cursor.next().await? {
            batch.documents()?.into_iter().for_each(|doc| digest.add(RawValue::Document(doc)));
        }
    }
    Ok(Digest { elapsed: started.elapsed(), ..digest })
}

async fn run_local(
    follower: &SourceFollower<'_>,
    database: &str,
    mut command: Document,
) -> Result<Digest> {
    let (mut digest, started) = (Digest::default(), Instant::now());
    let collection = command.values().next().cloned();
    loop {
        let reply = follower.local.run(follower.execute, database, command).await?;
        digest.add_reply(reply.as_raw());
        let cursor =
            reply.as_raw().get("cursor").and_then(RawValue::as_document).unwrap_or(RawDoc::EMPTY);
        let batch =
            cursor.get("firstBatch").or(cursor.get("nextBatch")).and_then(RawValue::as_array);
        batch.into_iter().flatten().for_each(|doc| digest.add(doc.value()));
        match cursor.get("id") {
            Some(RawValue::Int64(id)) if id != 0 => {
                command = doc! { "getMore": id, "collection": &collection }
            }
            _ => return Ok(Digest { elapsed: started.elapsed(), ..digest }),
        }
    }
}
