//! Workload: readers copy a collection through `catchUp` change streams, and pause until the log is
//! truncated past their resume token.
//!
//! A per-document counter reveals duplicate or missing events. Each copy must match the final
//! collection.

use super::change_stream::FINAL_WRITE_TIMEOUT;
use super::{ClientWriteStatus, DATABASE, FinalState, Worker, Workload};
use mongodb::bson::{Bson, Document, Timestamp, doc};
use mongodb::{Client, Database};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

pub(crate) struct CopiesWorkload;

/// The `_id` that signals the end of the run. Being the largest, it is reported last during
/// catch-up.
const LAST: i64 = i64::MAX;

const BATCH: i32 = 40;

/// Timeout for truncating a member's log.
const TRUNCATION_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug)]
pub(crate) enum CopyStep {
    Wrote(i64, ClientWriteStatus),
    /// A change event that is inconsistent with the earlier events.
    Contradicted(String),
    /// The final contents of a reader's copy of the collection, built from change events.
    Copied(BTreeMap<i64, i64>),
}

impl Workload for CopiesWorkload {
    const NAME: &'static str = "copies";
    const OPERATIONS: &'static [&'static str] =
        &["insert", "increment", "delete", "forget", "remaining", "replace", "update"];
    type Event = CopyStep;

    /// Worker 0 writes to the replica set's primary. Each other worker reads a change stream from
    /// one member at a time, whatever that member's state.
    async fn work(worker: &mut Worker) -> Vec<CopyStep> {
        match worker.number {
            0 => write(worker).await,
            _ => maintain_copy(worker).await,
        }
    }

    fn findings(history: &[CopyStep], end: &FinalState) -> Vec<String> {
        let present = end.documents(Self::NAME).iter();
        let present: BTreeMap<i64, i64> = present.filter_map(entry_of).collect();
        let (mut unsure, mut findings) = (BTreeSet::new(), Vec::new());
        for step in history {
            match step {
                // A write with an unknown outcome may take effect after the readers have stopped,
                // so its document is not compared.
                CopyStep::Wrote(id, ClientWriteStatus::Unknown) => _ = unsure.insert(*id),
                CopyStep::Wrote(..) | CopyStep::Copied(_) => {}
                CopyStep::Contradicted(what) => findings.push(what.clone()),
            }
        }
        let copies = history.iter().filter_map(|step| match step {
            CopyStep::Copied(copy) => Some(copy),
            CopyStep::Wrote(..) | CopyStep::Contradicted(_) => None,
        });
        findings.extend(copies.filter_map(|copy| difference(copy, &present, &unsure)));
        findings
    }
}

fn entry_of(document: &Document) -> Option<(i64, i64)> {
    Some((document.get_i64("_id").ok()?, document.get_i64("n").ok()?))
}

/// Describes the first document in which a copy differs from the collection.
fn difference(
    copy: &BTreeMap<i64, i64>,
    present: &BTreeMap<i64, i64>,
    unsure: &BTreeSet<i64>,
) -> Option<String> {
    let mut ids = copy.keys().chain(present.keys()).filter(|id| !unsure.contains(*id));
    let id = ids.find(|id| copy.get(*id) != present.get(*id))?;
    let (copied, found) = (copy.get(id), present.get(id));
    Some(format!("{id} is {copied:?} in a copy but {found:?} in the collection"))
}

async fn write(worker: &mut Worker) -> Vec<CopyStep> {
    let (mut history, mut known) = (Vec::new(), Vec::<i64>::new());
    while !worker.shared.stopping() {
        let position = worker.random.below(known.len());
        let (id, status) = match worker.random.below(10) {
            0 if !known.is_empty() => {
                let id = known.swap_remove(position);
                (id, delete(worker, id).await)
            }
            1..=5 if !known.is_empty() => {
                (known[position], increment(worker, known[position]).await)
            }
            _ => {
                let id = worker.shared.new_value();
                let status = insert(worker, id).await;
                if status == ClientWriteStatus::Acknowledged {
                    known.push(id);
                }
                (id, status)
            }
        };
        history.push(CopyStep::Wrote(id, status));
        worker.rest(status != ClientWriteStatus::Acknowledged).await;
    }
    let latest = Instant::now() + FINAL_WRITE_TIMEOUT;
    while insert(worker, LAST).await != ClientWriteStatus::Acknowledged && Instant::now() < latest {
        worker.rest(true).await;
    }
    history
}

/// Inserts a document unless it exists.
async fn insert(worker: &mut Worker, id: i64) -> ClientWriteStatus {
    let collection = worker.collection(CopiesWorkload::NAME);
    let new = doc! { "$setOnInsert": { "n": 0_i64 } };
    let inserting =
        async move { collection.update_one(doc! { "_id": id }, new).upsert(true).await };
    worker.write_outcome("insert", inserting).await.status()
}

async fn increment(worker: &mut Worker, id: i64) -> ClientWriteStatus {
    let collection = worker.collection(CopiesWorkload::NAME);
    let next = doc! { "$inc": { "n": 1_i64 } };
    let counting = async move { collection.update_one(doc! { "_id": id }, next).await };
    worker.write_outcome("increment", counting).await.status()
}

async fn delete(worker: &mut Worker, id: i64) -> ClientWriteStatus {
    let collection = worker.collection(CopiesWorkload::NAME);
    let deleting = async move { collection.delete_one(doc! { "_id": id }).await };
    worker.write_outcome("delete", deleting).await.status()
}

/// Follows the change stream, with pauses, until it reports the final document.
async fn maintain_copy(worker: &mut Worker) -> Vec<CopyStep> {
    let mut copy = CollectionCopy::default();
    let (mut client, mut latest) = (worker.client(), None);
    loop {
        let has_more = copy.follow(worker, &client).await;
        client = worker.client();
        if worker.shared.stopping() {
            let latest = *latest.get_or_insert_with(|| Instant::now() + FINAL_WRITE_TIMEOUT);
            if copy.documents.contains_key(&LAST) || Instant::now() > latest {
                break;
            }
            worker.rest(!has_more).await;
        } else if !has_more {
            worker.rest_between(100, 1_000).await;
            truncate_log(worker, &client).await;
        }
    }
    let contradicted = copy.contradiction.map(CopyStep::Contradicted);
    contradicted.into_iter().chain([CopyStep::Copied(copy.documents)]).collect()
}

/// Makes a member truncate its log now; it otherwise does so every 30 seconds.
async fn truncate_log(worker: &mut Worker, client: &Client) {
    let admin = client.database("admin");
    let truncating = run(&admin, doc! { "fsync": 1 });
    // Ignore failures: a member that is down or has a full disk truncates its log later.
    if matches!(tokio::time::timeout(TRUNCATION_TIMEOUT, truncating).await, Ok(Ok(_))) {
        worker.saw("forget");
    }
}

async fn run(database: &Database, command: Document) -> mongodb::error::Result<Document> {
    database.run_command(command).await
}

/// A copy of the collection, built only from change events.
#[derive(Debug, Default)]
struct CollectionCopy {
    documents: BTreeMap<i64, i64>,
    /// The resume token, or `None` before the first event.
    position: Option<Document>,
    /// The first inconsistent change event.
    contradiction: Option<String>,
}

impl CollectionCopy {
    /// Resumes the stream on a member and applies its first batch. Returns `false` if there were no
    /// events.
    async fn follow(&mut self, worker: &mut Worker, client: &Client) -> bool {
        let database = client.database(DATABASE);
        let name = CopiesWorkload::NAME;
        let stage = doc! { "$changeStream": self.stream_options() };
        let opening =
            doc! { "aggregate": name, "pipeline": [stage], "cursor": { "batchSize": BATCH } };
        let reply = worker.outcome("read a stream", run(&database, opening)).await.answer();
        let cursor = reply.as_ref().and_then(|reply| reply.get_document("cursor").ok());
        let Some(cursor) = cursor else { return false };
        let batch = cursor.get_array("firstBatch").map_or(&[][..], Vec::as_slice);
        // Sometimes stop in the middle of a batch.
        let count = match worker.random.chance(20) {
            true => worker.random.below(batch.len()),
            false => batch.len(),
        };
        for event in batch.iter().take(count).filter_map(Bson::as_document) {
            worker.saw(self.apply(event));
        }
        if count == batch.len()
            && let Ok(position) = cursor.get_document("postBatchResumeToken")
        {
            self.position = Some(position.clone());
        }
        let id = cursor.get_i64("id").unwrap_or_default();
        let closing = doc! { "killCursors": name, "cursors": [id] };
        let _ = worker.outcome("leave a stream", run(&database, closing)).await;
        !batch.is_empty()
    }

    fn stream_options(&self) -> Document {
        match &self.position {
            Some(position) => doc! { "resumeAfter": position.clone(), "catchUp": true },
            None => {
                let first = Timestamp { time: 1, increment: 1 };
                doc! { "startAtOperationTime": first, "catchUp": true }
            }
        }
    }

    /// Applies a change event to the local copy of the collection, and returns the event's type.
    fn apply(&mut self, event: &Document) -> &'static str {
        let part = |name: &str| event.get_document(name).cloned().unwrap_or_default();
        let id = part("documentKey").get_i64("_id").unwrap_or_default();
        let number = |document: &Document| document.get_i64("n").unwrap_or_default();
        let (kind, fits) = match event.get_str("operationType").unwrap_or_default() {
            "remaining" => {
                self.apply_remaining(&part("remaining"));
                ("remaining", true)
            }
            // If a document changed in the truncated part of the log, a change stream with
            // `catchUp` reports it as one `replace` event that holds its current contents.
            "replace" => {
                let now = number(&part("fullDocument"));
                let known = self.documents.insert(id, now);
                ("replace", known.is_none_or(|known| known <= now))
            }
            "insert" => {
                let known = self.documents.insert(id, number(&part("fullDocument")));
                ("insert", known.is_none())
            }
            "update" => {
                let change = part("updateDescription");
                let now = change.get_document("updatedFields").map_or(0, number);
                ("update", self.documents.insert(id, now) == Some(now - 1))
            }
            "delete" => {
                // The local copy may lack the document, if it was deleted before the change stream
                // reported it during catch-up.
                self.documents.remove(&id);
                ("delete", true)
            }
            _ => ("another event", false),
        };
        if !fits {
            self.contradiction
                .get_or_insert_with(|| format!("duplicate or out-of-order event: {event}"));
        }
        if let Ok(position) = event.get_document("_id") {
            self.position = Some(position.clone());
        }
        kind
    }

    /// Applies a `remaining` event from a `catchUp` change stream: within the event's `_id` range,
    /// only the listed documents still exist.
    fn apply_remaining(&mut self, remaining: &Document) {
        // `MinKey` and `MaxKey` stand for the ends of the collection.
        let after = remaining.get_i64("after").unwrap_or(i64::MIN);
        let through = remaining.get_i64("through").unwrap_or(i64::MAX);
        let ids = remaining.get_array("ids").map_or(&[][..], Vec::as_slice);
        let ids: BTreeSet<i64> = ids.iter().filter_map(Bson::as_i64).collect();
        self.documents.retain(|id, _| *id <= after || *id > through || ids.contains(id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(kind: &str, id: i64, n: i64) -> Document {
        let mut event = doc! { "operationType": kind, "documentKey": { "_id": id } };
        event.extend(match kind {
            "update" => doc! { "updateDescription": { "updatedFields": { "n": n } } },
            _ => doc! { "fullDocument": { "_id": id, "n": n } },
        });
        event
    }

    fn copy_of(events: &[Document]) -> CollectionCopy {
        let mut copy = CollectionCopy::default();
        events.iter().for_each(|event| _ = copy.apply(event));
        copy
    }

    #[test]
    fn copy_applies_all_event_types() {
        let remaining = doc! { "after": Bson::MinKey, "through": 3_i64, "ids": [1_i64, 3_i64] };
        let copy = copy_of(&[
            event("insert", 1, 0),
            event("insert", 2, 0),
            event("insert", 4, 0),
            event("update", 1, 1),
            doc! { "operationType": "remaining", "remaining": remaining },
            event("replace", 1, 5),
            event("replace", 3, 2),
            event("update", 3, 3),
            event("delete", 4, 0),
        ]);
        assert_eq!(copy.contradiction, None);
        assert_eq!(copy.documents, BTreeMap::from([(1, 5), (3, 3)]));
    }

    #[test]
    fn gaps_and_duplicates_are_detected() {
        let first = event("insert", 1, 0);
        for next in [
            first.clone(),
            event("update", 1, 2),
            event("update", 1, 0),
            event("update", 2, 1),
            event("replace", 1, -1),
            event("drop", 1, 0),
        ] {
            assert!(copy_of(&[first.clone(), next.clone()]).contradiction.is_some(), "{next}");
        }
    }

    #[test]
    fn final_copy_must_match_collection() {
        let present = vec![doc! { "_id": 1_i64, "n": 4_i64 }, doc! { "_id": 2_i64, "n": 0_i64 }];
        let end = FinalState::with(CopiesWorkload::NAME, present);
        let findings = |copy: &[(i64, i64)]| {
            let copied = CopyStep::Copied(copy.iter().copied().collect());
            let unsure = CopyStep::Wrote(2, ClientWriteStatus::Unknown);
            CopiesWorkload::findings(&[unsure, copied], &end).len()
        };
        assert_eq!(findings(&[(1, 4), (2, 0)]), 0);
        assert_eq!(findings(&[(1, 4)]), 0, "the write of 2 was not acknowledged");
        for wrong in [&[(1, 3), (2, 0)][..], &[(2, 0)], &[(1, 4), (2, 0), (3, 0)]] {
            assert_eq!(findings(wrong), 1, "{wrong:?}");
        }
    }
}
