//! A change stream reader that resumes across faults and members.
//!
//! It is opened before the first write and reads until the final write, so any event that it has
//! not reported by then is lost.

use super::{DATABASE, Worker, WorkloadOutcome};
use mongodb::bson::{Document, doc};
use mongodb::change_stream::ChangeStream;
use mongodb::change_stream::event::{ChangeStreamEvent, ResumeToken};
use mongodb::options::{ReadPreference, SelectionCriteria};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// A small batch size, so that batches end in the middle of a log entry.
const BATCH: u32 = 3;

/// Number of events to read before reopening the stream.
const EVENTS: usize = 50;

/// The stream's `maxAwaitTimeMS`.
const WAIT: Duration = Duration::from_millis(200);

/// Timeout for making the final write and for receiving its event, after all faults are healed.
pub(super) const FINAL_WRITE_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug)]
pub(super) enum WatchedScope {
    Collection(&'static str),
    /// The whole deployment, filtered to this collection.
    Deployment(&'static str),
}

/// The value of the run's final write, set when it completes. `None` if it was not acknowledged.
pub(super) type LastValue = OnceLock<Option<i64>>;

type Event = ChangeStreamEvent<Document>;

pub(super) struct FollowedStream {
    scope: WatchedScope,
    resume_token: ResumeToken,
    values: Vec<i64>,
}

impl FollowedStream {
    pub(super) async fn open(worker: &mut Worker, scope: WatchedScope) -> Option<FollowedStream> {
        while !worker.shared.stopping() {
            let stream = watch(worker, scope, None, ReadPreference::Primary).await.answer();
            if let Some(resume_token) = stream.and_then(|stream| stream.resume_token()) {
                return Some(FollowedStream { scope, resume_token, values: Vec::new() });
            }
            worker.rest(true).await;
        }
        None
    }

    /// Reads until the final write, and returns the value extracted from each event.
    pub(super) async fn follow(
        mut self,
        worker: &mut Worker,
        extract: fn(&Event) -> i64,
        last: &LastValue,
    ) -> Vec<i64> {
        let mut deadline = None;
        loop {
            let last = last.get().copied();
            // Once the final write has been made, read from the primary, since secondaries may lag.
            let preference = match last {
                Some(_) => ReadPreference::Primary,
                None => ReadPreference::Nearest { options: None },
            };
            let is_at_end = self.read_some(worker, preference, extract).await;
            if let Some(last) = last {
                let deadline =
                    *deadline.get_or_insert_with(|| Instant::now() + FINAL_WRITE_TIMEOUT);
                let has_all = last.map_or(is_at_end, |last| self.values.contains(&last));
                if has_all || Instant::now() > deadline {
                    return self.values;
                }
            }
            worker.rest(!is_at_end).await;
        }
    }

    /// Resumes the stream and reads some events. Returns `true` if it reached the current end.
    async fn read_some(
        &mut self,
        worker: &mut Worker,
        preference: ReadPreference,
        extract: fn(&Event) -> i64,
    ) -> bool {
        let opened = watch(worker, self.scope, Some(self.resume_token.clone()), preference).await;
        let Some(mut stream) = opened.answer() else { return false };
        for _ in 0..EVENTS {
            match worker.outcome("read a stream", stream.next_if_any()).await {
                WorkloadOutcome::Ok(Some(event)) => {
                    self.values.push(extract(&event));
                    self.resume_token = event.id;
                    worker.saw("event");
                }
                WorkloadOutcome::Ok(None) => {
                    if let Some(resume_token) = stream.resume_token() {
                        self.resume_token = resume_token;
                    }
                    return true;
                }
                WorkloadOutcome::Failed(_) | WorkloadOutcome::Unknown(_) => return false,
            }
        }
        false
    }
}

async fn watch(
    worker: &mut Worker,
    scope: WatchedScope,
    resume_after: Option<ResumeToken>,
    preference: ReadPreference,
) -> WorkloadOutcome<ChangeStream<Event>> {
    let client = worker.client();
    let opening = async move {
        let (WatchedScope::Collection(name) | WatchedScope::Deployment(name)) = scope;
        let collection = client.database(DATABASE).collection::<Document>(name);
        let filter = doc! { "$match": { "ns.db": DATABASE, "ns.coll": name } };
        let watching = match scope {
            WatchedScope::Collection(_) => collection.watch(),
            WatchedScope::Deployment(_) => client.watch().pipeline([filter]),
        };
        let watching = watching.resume_after(resume_after).batch_size(BATCH).max_await_time(WAIT);
        watching.selection_criteria(SelectionCriteria::ReadPreference(preference)).await
    };
    worker.outcome("open a stream", opening).await
}
