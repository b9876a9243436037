//! Random plans of list operations, executed individually or in a transaction.
//!
//! A write is recorded before it is sent, since it may take effect without a reply.

use super::{ListsWorkload, values_in};
use crate::workload::transaction::{commit, unless_transient};
use crate::workload::{ClientKnowledge, DATABASE, Worker, Workload};
use mongodb::bson::{Document, doc};
use mongodb::error::Result;
use mongodb::options::{ReadPreference, SelectionCriteria};
use mongodb::{ClientSession, Collection};
use quire_check::ListAction;
use std::time::Duration;

/// Number of lists in use at a time.
const AT_ONCE: usize = 4;

/// Maximum number of statements in a transaction.
const STEPS_MAX: usize = 4;

/// Maximum pause between statements, which lets transactions interleave.
const THINKING: Duration = Duration::from_millis(12);

/// The percentage of transactions that are aborted instead of committed.
const GIVEN_UP: usize = 10;

pub(super) enum ListPlan {
    Alone(ListStep),
    Transaction { steps: Vec<ListStep>, is_given_up: bool },
}

/// One statement of a plan.
#[derive(Clone, Copy, Debug)]
pub(super) struct ListStep {
    kind: StepKind,
    key: i64,
    /// The value to append, if the statement writes.
    value: i64,
    thinking: Duration,
}

#[derive(Clone, Copy, Debug)]
enum StepKind {
    Read,
    /// A read from any member, which is not possible in a transaction.
    ReadAnywhere,
    Append,
    /// Appends and returns the previous list.
    FindAndAppend,
    /// A read-modify-write that replaces the document. It is safe only in a transaction.
    Rewrite,
}

const ALONE: &[StepKind] =
    &[StepKind::ReadAnywhere, StepKind::ReadAnywhere, StepKind::Append, StepKind::FindAndAppend];

const IN_TRANSACTION: &[StepKind] =
    &[StepKind::Read, StepKind::Read, StepKind::Append, StepKind::FindAndAppend, StepKind::Rewrite];

/// The actions that a plan performed, and its outcome.
pub(super) struct ListAttempt {
    pub(super) actions: Vec<ListAction>,
    pub(super) told: ClientKnowledge,
}

impl ListPlan {
    pub(super) fn any(worker: &mut Worker) -> ListPlan {
        if worker.random.chance(40) {
            return ListPlan::Alone(ListStep::any(worker, ALONE));
        }
        let count = 1 + worker.random.below(STEPS_MAX);
        let steps = (0..count).map(|_| ListStep::any(worker, IN_TRANSACTION)).collect();
        ListPlan::Transaction { steps, is_given_up: worker.random.chance(GIVEN_UP) }
    }

    /// Returns a plan with a single append, and the appended value.
    pub(super) fn one_append(worker: &mut Worker) -> (ListPlan, i64) {
        let step = ListStep::any(worker, &[StepKind::Append]);
        (ListPlan::Alone(step), step.value)
    }

    pub(super) async fn carry_out(
        &self,
        worker: &mut Worker,
        session: &mut ClientSession,
    ) -> ListAttempt {
        // Until a write or commit is sent, nothing can take effect.
        let mut attempt = ListAttempt { actions: Vec::new(), told: ClientKnowledge::Refused };
        match self {
            ListPlan::Alone(step) => {
                let running = step.carry_out(session, &mut attempt.actions);
                attempt.told = worker.outcome(step.name(), running).await.told();
            }
            ListPlan::Transaction { steps, is_given_up } => {
                let running = transact(session, steps, *is_given_up, &mut attempt);
                let running = async { unless_transient(running.await) };
                let went_well =
                    worker.outcome("try a transaction", running).await.answer().flatten().is_some();
                if attempt.told == ClientKnowledge::Acknowledged {
                    worker.saw("transaction");
                } else if went_well && *is_given_up {
                    worker.saw("abort");
                }
            }
        }
        attempt
    }
}

async fn transact(
    session: &mut ClientSession,
    steps: &[ListStep],
    is_given_up: bool,
    attempt: &mut ListAttempt,
) -> Result<()> {
    session.start_transaction().await?;
    for step in steps {
        step.carry_out(session, &mut attempt.actions).await?;
        tokio::time::sleep(step.thinking).await;
    }
    if is_given_up {
        return session.abort_transaction().await;
    }
    // From here on the commit may take effect, even without a reply.
    attempt.told = ClientKnowledge::Nothing;
    attempt.told = commit(session).await?;
    Ok(())
}

impl ListStep {
    fn any(worker: &mut Worker, kinds: &[StepKind]) -> ListStep {
        let lists = i64::try_from(worker.shared.turn()).unwrap_or_default();
        let list = i64::try_from(worker.random.below(AT_ONCE)).unwrap_or_default();
        ListStep {
            kind: worker.random.pick(kinds).copied().unwrap_or(StepKind::Append),
            key: lists * 10 + list,
            value: worker.shared.new_value(),
            thinking: worker.random.between(Duration::ZERO, THINKING),
        }
    }

    fn name(&self) -> &'static str {
        match self.kind {
            StepKind::Read | StepKind::ReadAnywhere => "read",
            StepKind::Append => "append",
            StepKind::FindAndAppend => "find and append",
            StepKind::Rewrite => "rewrite",
        }
    }

    async fn carry_out(
        &self,
        session: &mut ClientSession,
        done: &mut Vec<ListAction>,
    ) -> Result<()> {
        let ListStep { kind, key, value, .. } = *self;
        let lists: Collection<Document> =
            session.client().database(DATABASE).collection(ListsWorkload::NAME);
        let list = doc! { "_id": key };
        let append = doc! { "$push": { "values": value }, "$set": { "last": value } };
        let (place, appended) = (done.len(), ListAction::Append { key, value });
        let found = match kind {
            StepKind::Read => lists.find_one(list).session(session).await?,
            StepKind::ReadAnywhere => {
                let anybody = ReadPreference::Nearest { options: None };
                let anybody = SelectionCriteria::ReadPreference(anybody);
                lists.find_one(list).selection_criteria(anybody).session(session).await?
            }
            StepKind::Append => {
                done.push(appended);
                lists.update_one(list, append).upsert(true).session(session).await?;
                return Ok(());
            }
            StepKind::FindAndAppend => {
                done.push(appended);
                lists.find_one_and_update(list, append).upsert(true).session(session).await?
            }
            StepKind::Rewrite => {
                let found = lists.find_one(list.clone()).session(&mut *session).await?;
                let mut values = found.as_ref().map(values_in).unwrap_or_default();
                done.push(ListAction::Read { key, found: values.clone() });
                values.push(value);
                done.push(appended);
                let longer = doc! { "values": values, "last": value };
                lists.replace_one(list, longer).upsert(true).session(session).await?;
                return Ok(());
            }
        };
        // The read observed the state before the write, so record it first.
        let found = found.as_ref().map(values_in).unwrap_or_default();
        done.insert(place, ListAction::Read { key, found });
        Ok(())
    }
}
