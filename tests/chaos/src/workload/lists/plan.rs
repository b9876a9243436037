//! Random sequences of list reads and appends, executed individually or in a transaction.
//!
//! A write is recorded before it is sent, since it may take effect without a reply.

use super::{ListsWorkload, values_in};
use crate::workload::transaction::{commit, unless_transient};
use crate::workload::{ClientWriteStatus, DATABASE, Worker, Workload};
use mongodb::bson::{Document, doc};
use mongodb::error::Result;
use mongodb::options::{ReadPreference, SelectionCriteria};
use mongodb::{ClientSession, Collection};
use quire_checkers::ListAction;
use std::time::Duration;

const ACTIVE_LISTS: usize = 4;

const STEPS_MAX: usize = 4;

/// Maximum pause between statements, which lets transactions interleave.
const THINK_TIME_MAX: Duration = Duration::from_millis(12);

/// The percentage of transactions that are aborted instead of committed.
const ABORT_PERCENT: usize = 10;

pub(super) enum ListPlan {
    Alone(ListStep),
    Transaction { steps: Vec<ListStep>, aborts: bool },
}

#[derive(Clone, Copy, Debug)]
pub(super) struct ListStep {
    kind: StepKind,
    key: i64,
    value: i64,
    think_time: Duration,
}

#[derive(Clone, Copy, Debug)]
enum StepKind {
    Read,
    /// A read from any member, which is not possible in a transaction.
    ReadAnywhere,
    Append,
    /// Appends a value and returns the list as it was before the append.
    FindAndAppend,
    /// Appends by reading the list and replacing the whole document, which is safe only in a
    /// transaction.
    Rewrite,
}

const ALONE: &[StepKind] =
    &[StepKind::ReadAnywhere, StepKind::ReadAnywhere, StepKind::Append, StepKind::FindAndAppend];

const IN_TRANSACTION: &[StepKind] =
    &[StepKind::Read, StepKind::Read, StepKind::Append, StepKind::FindAndAppend, StepKind::Rewrite];

pub(super) struct ListAttempt {
    pub(super) actions: Vec<ListAction>,
    pub(super) status: ClientWriteStatus,
}

impl ListPlan {
    pub(super) fn any(worker: &mut Worker) -> ListPlan {
        if worker.random.chance(40) {
            return ListPlan::Alone(ListStep::any(worker, ALONE));
        }
        let count = 1 + worker.random.below(STEPS_MAX);
        let steps = (0..count).map(|_| ListStep::any(worker, IN_TRANSACTION)).collect();
        ListPlan::Transaction { steps, aborts: worker.random.chance(ABORT_PERCENT) }
    }

    pub(super) fn one_append(worker: &mut Worker) -> (ListPlan, i64) {
        let step = ListStep::any(worker, &[StepKind::Append]);
        (ListPlan::Alone(step), step.value)
    }

    pub(super) async fn execute(
        &self,
        worker: &mut Worker,
        session: &mut ClientSession,
    ) -> ListAttempt {
        // The attempt counts as rejected until a write or commit is sent, because it cannot have
        // had any effect before then.
        let mut attempt = ListAttempt { actions: Vec::new(), status: ClientWriteStatus::Rejected };
        match self {
            ListPlan::Alone(step) => {
                let running = step.execute(session, &mut attempt.actions);
                attempt.status = worker.outcome(step.name(), running).await.status();
            }
            ListPlan::Transaction { steps, aborts } => {
                let running = transact(session, steps, *aborts, &mut attempt);
                let running = async { unless_transient(running.await) };
                let went_well =
                    worker.outcome("try a transaction", running).await.answer().flatten().is_some();
                if attempt.status == ClientWriteStatus::Acknowledged {
                    worker.saw("transaction");
                } else if went_well && *aborts {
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
    aborts: bool,
    attempt: &mut ListAttempt,
) -> Result<()> {
    session.start_transaction().await?;
    for step in steps {
        step.execute(session, &mut attempt.actions).await?;
        tokio::time::sleep(step.think_time).await;
    }
    if aborts {
        return session.abort_transaction().await;
    }
    // From here on the commit may take effect, even without a reply.
    attempt.status = ClientWriteStatus::Unknown;
    attempt.status = commit(session).await?;
    Ok(())
}

impl ListStep {
    fn any(worker: &mut Worker, kinds: &[StepKind]) -> ListStep {
        let lists = i64::try_from(worker.shared.period()).unwrap_or_default();
        let list = i64::try_from(worker.random.below(ACTIVE_LISTS)).unwrap_or_default();
        ListStep {
            kind: worker.random.pick(kinds).copied().unwrap_or(StepKind::Append),
            key: lists * 10 + list,
            value: worker.shared.new_value(),
            think_time: worker.random.between(Duration::ZERO, THINK_TIME_MAX),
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

    async fn execute(&self, session: &mut ClientSession, done: &mut Vec<ListAction>) -> Result<()> {
        let ListStep { kind, key, value, .. } = *self;
        let lists: Collection<Document> =
            session.client().database(DATABASE).collection(ListsWorkload::NAME);
        let list = doc! { "_id": key };
        let append = doc! { "$push": { "values": value }, "$set": { "last": value } };
        let (position, appended) = (done.len(), ListAction::Append { key, value });
        let found = match kind {
            StepKind::Read => lists.find_one(list).session(session).await?,
            StepKind::ReadAnywhere => {
                let nearest = ReadPreference::Nearest { options: None };
                let nearest = SelectionCriteria::ReadPreference(nearest);
                lists.find_one(list).selection_criteria(nearest).session(session).await?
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
        // The read saw the list before the append, so record it first.
        let found = found.as_ref().map(values_in).unwrap_or_default();
        done.insert(position, ListAction::Read { key, found });
        Ok(())
    }
}
