//! Runs a sample of the application's queries on MongoDB and on Quire, and compares their results
//! and latencies.

use super::digest::ResultDigest;
use super::query_sample::{QuerySample, SampledShape, mentions};
use crate::error::{ignore_codes, is_transient};
use crate::follower::{ChangeWindow, SourceFollower};
use crate::local_primary::parse_namespace;
use crate::remote::{APP_NAME, Remote};
use quire_bson::{Bson, DocBuf, Document, RawDoc, RawValue, doc};
use quire_documents::Namespace;
use quire_errors::{Code, CommandError, Result};
use std::time::{Duration, Instant};

const QUERY_TIMEOUT_MILLIS: i32 = 10_000;

/// How many times to run a query whose results differ while concurrent writes could be the cause.
const ATTEMPTS_MAX: usize = 3;

/// The error code with which MongoDB Atlas rejects a command that it restricts.
const ATLAS_ERROR_CODE: i32 = 8000;

/// The error codes for a query that exceeds its time limit or its memory limit.
const LIMIT_EXCEEDED_CODES: [i32; 2] = [50, 146];

/// How a query's results on Quire compare with those on MongoDB, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Equal,
    /// A sorted query returned the same documents in another order, perhaps because of ties.
    Reordered,
    /// No comparison was possible, because the data kept changing or the query failed on MongoDB.
    Inconclusive,
    Different,
    /// The query succeeded on MongoDB but failed on Quire.
    Failed,
}

impl Verdict {
    fn name(self) -> &'static str {
        match self {
            Verdict::Equal => "equal",
            Verdict::Reordered => "reordered",
            Verdict::Inconclusive => "inconclusive",
            Verdict::Different => "different",
            Verdict::Failed => "failed",
        }
    }
}

/// The outcome of running one query on both MongoDB and Quire.
struct Comparison {
    verdict: Verdict,
    error: Option<String>,
    mongodb_latency: Duration,
    quire_latency: Duration,
}

impl Comparison {
    fn with_error(self, verdict: Verdict, error: &CommandError) -> Comparison {
        Comparison { verdict, error: Some(format!("{:.300}", error.message())), ..self }
    }
}

/// Runs the operator's queries, and those in MongoDB's profiler and log, on both MongoDB and Quire.
/// Returns one report for each query shape.
pub(super) async fn compare(
    follower: &mut SourceFollower<'_>,
    supplied: &[Document],
) -> Result<Vec<Document>> {
    let sample = collect_sample(follower, supplied).await?;

    let mut reports = Vec::new();
    for (shape, commands) in sample.commands_by_shape {
        let namespace = parse_namespace(&shape.namespace)?;
        if !follower.state.filter.selects(&namespace) {
            continue;
        }

        let mut comparisons = Vec::new();
        for command in commands {
            let comparison = Query::new(follower, &namespace, command).compare(follower).await?;
            comparisons.push(comparison);
        }
        reports.push(shape_report(shape, &comparisons));
    }
    Ok(reports)
}

/// Summarises the queries of one shape by their worst verdict and their mean latencies.
fn shape_report(shape: SampledShape, comparisons: &[Comparison]) -> Document {
    debug_assert!(!comparisons.is_empty(), "every sampled shape has a query");

    let worst = comparisons.iter().max_by_key(|query| (query.verdict, &query.error));
    let count = comparisons.len() as i64;
    let mean_micros = |latency: fn(&Comparison) -> Duration| -> i64 {
        comparisons.iter().map(|query| latency(query).as_micros() as i64 / count).sum()
    };

    let mut report = doc! {
        "ns": shape.namespace,
        "shape": shape.text,
        "samples": count as i32,
        "result": worst.map_or(Verdict::Equal, |query| query.verdict).name(),
        "mongodbMicros": mean_micros(|query| query.mongodb_latency),
        "quireMicros": mean_micros(|query| query.quire_latency),
    };
    if let Some(error) = worst.and_then(|query| query.error.as_ref()) {
        report.insert("error", error);
    }
    report
}

async fn collect_sample(
    follower: &SourceFollower<'_>,
    supplied: &[Document],
) -> Result<QuerySample> {
    let mut sample = QuerySample::default();
    for entry in supplied {
        sample.add(entry);
    }

    // Add recent queries from each database's profiler, unless MongoDB denies access to it.
    let denied = [Code::Unauthorized, Code::from_number(ATLAS_ERROR_CODE)];
    let catalog = follower.local.catalog();
    for database in catalog.databases().filter(|name| follower.state.filter.selects_database(name))
    {
        let find = doc! {
            "find": "system.profile",
            "filter": { "op": { "$in": ["query", "command"] }, "appName": { "$ne": APP_NAME } },
            "projection": { "ns": 1, "command": 1 },
            "sort": { "$natural": -1 },
            "limit": 1000,
        };
        let entries = ignore_codes(&denied, follower.source.fetch_all(database, find).await)?;
        for entry in entries.unwrap_or_default() {
            sample.add(&entry.as_raw().to_document());
        }
    }

    // Add the slow queries from MongoDB's in-memory log, unless MongoDB denies access to it.
    let outcome = follower.source.run("admin", doc! { "getLog": "global" }).await;
    let reply = ignore_codes(&denied, outcome)?.unwrap_or_default();
    for line in reply.get_array("log").into_iter().flatten().filter_map(Bson::as_str) {
        sample.add_log_line(line);
    }
    Ok(sample)
}

/// A sampled read command, ready to run on both MongoDB and Quire.
struct Query<'a> {
    namespace: &'a Namespace,
    command: Document,
    is_sorted: bool,
    reads_other_collections: bool,
}

/// The hashed results and the latency of one run of a query.
struct Execution {
    digest: ResultDigest,
    latency: Duration,
}

impl<'a> Query<'a> {
    fn new(follower: &SourceFollower<'_>, namespace: &'a Namespace, mut command: Document) -> Self {
        let encoded = DocBuf::from(&command);
        let is_sorted = mentions(encoded.as_raw(), &["sort", "$sort"]);
        let has_join = mentions(encoded.as_raw(), &["$lookup", "$graphLookup", "$unionWith"]);
        let is_view = follower.local.find(namespace).is_some_and(|target| target.is_view());

        command.insert("maxTimeMS", QUERY_TIMEOUT_MILLIS);
        if command.contains_key("aggregate") {
            command.insert("cursor", doc! {});
        }
        Query { namespace, command, is_sorted, reads_other_collections: has_join || is_view }
    }

    /// Runs the query on both sides. Unequal results count as a difference only if MongoDB's data
    /// did not change in the meantime; otherwise the query is repeated.
    async fn compare(&self, follower: &mut SourceFollower<'_>) -> Result<Comparison> {
        let mut comparison = Comparison {
            verdict: Verdict::Inconclusive,
            error: None,
            mongodb_latency: Duration::ZERO,
            quire_latency: Duration::ZERO,
        };

        for _ in 0..ATTEMPTS_MAX {
            follower.catch_up().await?;
            follower.complete_copy().await?;
            let on_quire = self.run_on_quire(follower).await;
            let on_mongodb = self.run_on_mongodb(follower.source).await;

            match (on_mongodb, on_quire) {
                (Err(error), _) | (_, Err(error)) if is_outage(&error) => return Err(error),
                (Err(error), _) => return Ok(comparison.with_error(Verdict::Inconclusive, &error)),
                (_, Err(error)) => return Ok(comparison.with_error(Verdict::Failed, &error)),
                (Ok(mongodb), Ok(quire)) => {
                    comparison.mongodb_latency = mongodb.latency;
                    comparison.quire_latency = quire.latency;
                    comparison.verdict = self.verdict(&mongodb.digest, &quire.digest);
                }
            }
            if comparison.verdict != Verdict::Different {
                return Ok(comparison);
            }

            let window = follower.catch_up_recording().await?;
            if !self.may_be_affected_by(&window) {
                return Ok(comparison);
            }
        }

        Ok(Comparison { verdict: Verdict::Inconclusive, ..comparison })
    }

    fn verdict(&self, mongodb: &ResultDigest, quire: &ResultDigest) -> Verdict {
        if mongodb.unordered != quire.unordered {
            Verdict::Different
        } else if self.is_sorted && mongodb.ordered != quire.ordered {
            Verdict::Reordered
        } else {
            Verdict::Equal
        }
    }

    fn may_be_affected_by(&self, window: &ChangeWindow) -> bool {
        let may_read = |written: &Namespace| {
            written == self.namespace
                || (self.reads_other_collections && written.database() == self.namespace.database())
        };
        !window.redefined.is_empty() || window.written.iter().any(may_read)
    }

    async fn run_on_mongodb(&self, source: &Remote) -> Result<Execution> {
        let database = self.namespace.database();
        let mut digest = ResultDigest::default();
        let started = Instant::now();

        if self.command.contains_key("count") || self.command.contains_key("distinct") {
            let reply = source.run(database, self.command.clone()).await?;
            digest.add_reply(DocBuf::from(&reply).as_raw());
        } else {
            let mut cursor = source.open_cursor(database, DocBuf::from(&self.command)).await?;
            while let Some(batch) = cursor.next_batch().await? {
                for doc in batch.documents()? {
                    digest.add(RawValue::Document(doc));
                }
            }
        }

        Ok(Execution { digest, latency: started.elapsed() })
    }

    async fn run_on_quire(&self, follower: &SourceFollower<'_>) -> Result<Execution> {
        let database = self.namespace.database();
        let mut request = self.command.clone();
        let mut digest = ResultDigest::default();
        let started = Instant::now();

        loop {
            let reply = follower.local.run(follower.execute, database, request).await?;
            digest.add_reply(reply.as_raw());

            let cursor = reply
                .as_raw()
                .get("cursor")
                .and_then(RawValue::as_document)
                .unwrap_or(RawDoc::EMPTY);
            let batch = cursor.get("firstBatch").or(cursor.get("nextBatch"));
            for result in batch.and_then(RawValue::as_array).into_iter().flatten() {
                digest.add(result.value());
            }

            request = match cursor.get("id") {
                Some(RawValue::Int64(id)) if id != 0 => {
                    doc! { "getMore": id, "collection": self.namespace.collection() }
                }
                _ => return Ok(Execution { digest, latency: started.elapsed() }),
            };
        }
    }
}

/// Returns whether an error means that a server was unavailable, rather than that the query itself
/// failed or was too expensive.
fn is_outage(error: &CommandError) -> bool {
    is_transient(error) && !LIMIT_EXCEEDED_CODES.contains(&error.code().number())
}
