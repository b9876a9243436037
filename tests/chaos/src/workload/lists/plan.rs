//! What a client does with lists, at once or in a transaction.
//!
//! Owns the statements, and writing down what comes of each. A write is written down before it is asked for, since it
//! may take effect without an answer.

use super::{ListsWorkload, values_in};
use crate::workload::transaction::{commit, unless_transient};
use crate::workload::{ClientKnowledge, DATABASE, Worker, Workload};
use mongodb::bson::{Document, doc};
use mongodb::error::Result;
use mongodb::options::{ReadPreference, SelectionCriteria};
use mongodb::{ClientSession, Collection};
use quire_check::ListAction;
use std::time::Duration;

/// Lists in use at one time.
const AT_ONCE: usize = 4;

/// Statements of a transaction.
const STEPS_MAX: usize = 4;

/// How long a client thinks before its next statement, so that others come in between.
const THINKING: Duration = Duration::from_millis(12);

/// One of so many transactions is given up instead of committed, in percent.
const GIVEN_UP: usize = 10;

pub(super) enum ListPlan {
    Alone(ListStep),
    Transaction { steps: Vec<ListStep>, is_given_up: bool },
}

/// One statement.
#[derive(Clone, Copy, Debug)]
pub(super) struct ListStep {
    kind: StepKind,
    key: i64,
    /// What is appended, if something is.
    value: i64,
    thinking: Duration,
}

#[derive(Clone, Copy, Debug)]
enum StepKind {
    Read,
    /// The same by whichever member, which no transaction can.
    ReadAnywhere,
    Append,
    /// Appends, and hears what was there before.
    FindAndAppend,
    /// Reads the list and writes a longer one over it, as programs do that change objects in memory. Nothing but a
    /// transaction makes that safe.
    Rewrite,
}

const ALONE: &[StepKind] =
    &[StepKind::ReadAnywhere, StepKind::ReadAnywhere, StepKind::Append, StepKind::FindAndAppend];

const IN_TRANSACTION: &[StepKind] =
    &[StepKind::Read, StepKind::Read, StepKind::Append, StepKind::FindAndAppend, StepKind::Rewrite];

/// What was done, and what is known of it.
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

    /// An append alone, and its value.
    pub(super) fn one_append(worker: &mut Worker) -> (ListPlan, i64) {
        let step = ListStep::any(worker, &[StepKind::Append]);
        (ListPlan::Alone(step), step.value)
    }

    pub(super) async fn carry_out(
        &self,
        worker: &mut Worker,
        session: &mut ClientSession,
    ) -> ListAttempt {
        // Nothing takes effect that was not asked for.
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
    // From here on it may take effect, whoever hears of it.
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
        // What was there before a write was also seen before it.
        let found = found.as_ref().map(values_in).unwrap_or_default();
        done.insert(place, ListAction::Read { key, found });
        Ok(())
    }
}
