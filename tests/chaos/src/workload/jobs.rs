//! Workload: job queues from which workers take the first job using `findAndModify` with a sort.
//!
//! No job may be taken twice, skipped or lost. Workers move to a new queue every few seconds.

use super::{ClientWriteStatus, FinalState, Span, Worker, Workload, WorkloadOutcome};
use mongodb::bson::{Document, doc};
use mongodb::{Database, IndexModel};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct Jobs;

#[derive(Clone, Debug)]
pub(crate) struct JobEvent {
    queue: i64,
    span: Span,
    step: Step,
}

#[derive(Clone, Debug)]
enum Step {
    Put {
        job: i64,
        status: ClientWriteStatus,
    },
    /// An attempt to take a job from the queue: `Some(Some(job))` if it got one, `Some(None)` if
    /// the queue was empty, and `None` if the outcome is unknown.
    Take(Option<Option<i64>>),
}

impl Workload for Jobs {
    const NAME: &'static str = "jobs";
    const OPERATIONS: &'static [&'static str] = &["put", "take", "take by marking", "took one"];
    type Event = JobEvent;

    async fn prepare(database: Database) -> mongodb::error::Result<()> {
        let index = IndexModel::builder().keys(doc! { "queue": 1, "rank": 1 }).build();
        database.collection::<()>(Self::NAME).create_index(index).await.map(|_| ())
    }

    async fn work(worker: &mut Worker) -> Vec<JobEvent> {
        let mut history = Vec::new();
        while !worker.shared.stopping() {
            let queue = i64::try_from(worker.shared.period()).unwrap_or_default();
            let done = match worker.random.below(5) {
                0..=1 => Some(put(worker, queue).await),
                2..=3 => take(worker, queue).await,
                _ => take_by_marking(worker, queue).await,
            };
            let answered = done.as_ref().is_some_and(|event| event.step.is_answered());
            history.extend(done);
            worker.rest(!answered).await;
        }
        history
    }

    fn findings(history: &[JobEvent], end: &FinalState) -> Vec<String> {
        let mut queues: BTreeMap<i64, Queue> = BTreeMap::new();
        for event in history {
            queues.entry(event.queue).or_default().record(event);
        }
        for document in end.documents(Self::NAME) {
            let queue = queues.entry(document.get_i64("queue").unwrap_or_default()).or_default();
            let job = document.get_i64("_id").unwrap_or_default();
            queue.present.insert(job, document.contains_key("taken"));
        }
        queues.values().flat_map(Queue::findings).collect()
    }
}

impl Step {
    fn is_answered(&self) -> bool {
        match self {
            Step::Put { status, .. } => *status == ClientWriteStatus::Acknowledged,
            Step::Take(took) => took.is_some(),
        }
    }
}

async fn put(worker: &mut Worker, queue: i64) -> JobEvent {
    let job = worker.shared.new_value();
    let collection = worker.collection(Jobs::NAME);
    let document = doc! { "_id": job, "queue": queue, "rank": job };
    let putting = async move { collection.insert_one(document).await };
    let (span, outcome) = worker.timed_write("put", putting).await;
    JobEvent { queue, span, step: Step::Put { job, status: outcome.status() } }
}

async fn take(worker: &mut Worker, queue: i64) -> Option<JobEvent> {
    let collection = worker.collection(Jobs::NAME);
    let open = doc! { "queue": queue, "taken": null };
    let taking = async move { collection.find_one_and_delete(open).sort(doc! { "rank": 1 }).await };
    let (span, outcome) = worker.timed_write("take", taking).await;
    taken(worker, queue, span, outcome)
}

async fn take_by_marking(worker: &mut Worker, queue: i64) -> Option<JobEvent> {
    let collection = worker.collection(Jobs::NAME);
    let open = doc! { "queue": queue, "taken": null };
    let mark = doc! { "$set": { "taken": worker.shared.new_value() } };
    let taking =
        async move { collection.find_one_and_update(open, mark).sort(doc! { "rank": 1 }).await };
    let (span, outcome) = worker.timed_write("take by marking", taking).await;
    taken(worker, queue, span, outcome)
}

fn taken(
    worker: &mut Worker,
    queue: i64,
    span: Span,
    outcome: WorkloadOutcome<Option<Document>>,
) -> Option<JobEvent> {
    let took = match outcome {
        WorkloadOutcome::Ok(found) => Some(found.and_then(|job| job.get_i64("_id").ok())),
        WorkloadOutcome::Failed(_) => return None,
        WorkloadOutcome::Unknown(_) => None,
    };
    if let Some(Some(_)) = took {
        worker.saw("took one");
    }
    Some(JobEvent { queue, span, step: Step::Take(took) })
}

#[derive(Default)]
struct Queue {
    put: BTreeMap<i64, (ClientWriteStatus, Span)>,
    takes: Vec<(Option<i64>, Span)>,
    takes_without_answer: usize,
    /// The jobs that exist at the end, and whether each is marked as taken.
    present: BTreeMap<i64, bool>,
}

impl Queue {
    fn record(&mut self, event: &JobEvent) {
        match event.step {
            Step::Put { job, status } => {
                self.put.insert(job, (status, event.span));
            }
            Step::Take(Some(job)) => self.takes.push((job, event.span)),
            Step::Take(None) => self.takes_without_answer += 1,
        }
    }

    fn findings(&self) -> Vec<String> {
        let mut findings = Vec::new();
        let mut taken = BTreeMap::new();
        for (job, span) in &self.takes {
            let Some(job) = job else { continue };
            if taken.insert(*job, *span).is_some() {
                findings.push(format!("job {job} was taken twice"));
            }
        }
        for job in taken.keys().filter(|job| self.present.get(job) == Some(&false)) {
            findings.push(format!("job {job} was taken but is still available"));
        }
        let known: BTreeSet<_> = taken.keys().chain(self.present.keys()).collect();
        for job in known {
            match self.put.get(job) {
                None => findings.push(format!("job {job} was never enqueued")),
                Some((ClientWriteStatus::Rejected, _)) => {
                    findings.push(format!("job {job} exists although its insert was rejected"))
                }
                Some(_) => {}
            }
        }
        self.check_lost(&taken, &mut findings);
        self.check_skipped(&taken, &mut findings);
        findings
    }

    /// Checks that no enqueued job is lost. Each dequeue with an unknown outcome may account for
    /// one missing job.
    fn check_lost(&self, taken: &BTreeMap<i64, Span>, findings: &mut Vec<String>) {
        let gone: Vec<i64> = self
            .put
            .iter()
            .filter(|(job, (status, _))| {
                let is_open = self.present.get(job) == Some(&false);
                *status == ClientWriteStatus::Acknowledged && !taken.contains_key(job) && !is_open
            })
            .map(|(job, _)| *job)
            .collect();
        if gone.len() > self.takes_without_answer {
            let takes = self.takes_without_answer;
            findings.push(format!(
                "jobs {gone:?} are missing, but only {takes} takes have an unknown outcome"
            ));
        }
    }

    /// Checks that no attempt to take a job skipped an earlier job that was available throughout
    /// the attempt.
    fn check_skipped(&self, taken: &BTreeMap<i64, Span>, findings: &mut Vec<String>) {
        for (took, take) in &self.takes {
            let before = took.unwrap_or(i64::MAX);
            let passed_over = self.put.range(..before).find(|(job, (status, put))| {
                let stayed = match taken.get(job) {
                    Some(later) => later.called > take.returned,
                    None => self.present.get(job) == Some(&false),
                };
                *status == ClientWriteStatus::Acknowledged && put.returned < take.called && stayed
            });
            if let Some((job, _)) = passed_over {
                findings.push(format!("job {job} was skipped by a take that returned {took:?}"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(time: u64, step: Step) -> JobEvent {
        JobEvent { queue: 1, span: Span { called: 10 * time, returned: 10 * time + 5 }, step }
    }

    fn put(time: u64, job: i64) -> JobEvent {
        event(time, Step::Put { job, status: ClientWriteStatus::Acknowledged })
    }

    fn took(time: u64, job: i64) -> JobEvent {
        event(time, Step::Take(Some(Some(job))))
    }

    fn findings(history: &[JobEvent], open: &[i64]) -> Vec<String> {
        let present = open.iter().map(|job| doc! { "_id": *job, "queue": 1_i64 }).collect();
        Jobs::findings(history, &FinalState::with(Jobs::NAME, present))
    }

    #[test]
    fn correct_queue_passes() {
        let nothing = event(9, Step::Take(Some(None)));
        let history = [put(1, 1), put(2, 2), put(3, 3), took(4, 1), took(5, 2)];
        assert_eq!(findings(&history, &[3]), [""; 0]);
        assert_eq!(findings(&[put(1, 1), took(2, 1), nothing], &[]), [""; 0]);
        // A dequeue with an unknown outcome may or may not have removed the job.
        let lost = event(4, Step::Take(None));
        assert_eq!(findings(&[put(1, 1), lost.clone()], &[]), [""; 0]);
        assert_eq!(findings(&[put(1, 1), lost], &[1]), [""; 0]);
        // Two workers that take jobs concurrently may receive them in either order.
        let mut second = took(4, 1);
        second.span.called = 35;
        assert_eq!(findings(&[put(1, 1), put(2, 2), took(3, 2), second], &[]), [""; 0]);
    }

    #[test]
    fn queue_violations_are_detected() {
        let nothing = event(9, Step::Take(Some(None)));
        let refused = event(1, Step::Put { job: 1, status: ClientWriteStatus::Rejected });
        for (history, open, wanted) in [
            (vec![put(1, 1), took(2, 1), took(3, 1)], &[][..], "job 1 was taken twice"),
            (vec![put(1, 1), took(2, 1)], &[1], "was taken but is still available"),
            (vec![took(2, 7)], &[], "job 7 was never enqueued"),
            (vec![refused], &[1], "job 1 exists although its insert was rejected"),
            (vec![put(1, 1)], &[], "jobs [1] are missing"),
            (vec![put(1, 1), put(2, 2), took(3, 2)], &[1], "job 1 was skipped"),
            (vec![put(1, 1), put(2, 2), took(3, 2), took(4, 1)], &[], "job 1 was skipped"),
            (vec![put(1, 1), nothing], &[1], "job 1 was skipped"),
        ] {
            let found = findings(&history, open);
            assert!(found.iter().any(|what| what.contains(wanted)), "{wanted}: {found:?}");
        }
    }
}
