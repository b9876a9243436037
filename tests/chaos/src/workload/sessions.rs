//! Workload: causally consistent sessions that write to the primary and read from secondaries.
//!
//! Each client owns a document whose value only increases. On any member, reads must be monotonic
//! and see the session's own writes. This also holds for a later session that inherits the earlier
//! one's cluster time and operation time.

use super::{ClientWriteStatus, FinalState, Worker, Workload, WorkloadOutcome};
use mongodb::ClientSession;
use mongodb::bson::{Document, doc};
use mongodb::options::{ReadConcern, ReadPreference, SelectionCriteria};
use std::collections::BTreeMap;

pub(crate) struct SessionsWorkload;

const STEPS: usize = 25;

#[derive(Clone, Copy, Debug)]
pub(crate) struct SessionStep {
    document: i64,
    action: Action,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Write(i64, ClientWriteStatus),
    Read(i64),
}

impl Workload for SessionsWorkload {
    const NAME: &'static str = "sessions";
    const OPERATIONS: &'static [&'static str] = &["write", "read from a secondary"];
    type Event = SessionStep;

    async fn work(worker: &mut Worker) -> Vec<SessionStep> {
        let document = i64::from(worker.number);
        let client = worker.client();
        let (mut history, mut before): (Vec<SessionStep>, Option<ClientSession>) =
            (Vec::new(), None);
        while !worker.shared.stopping() {
            let WorkloadOutcome::Ok(mut session) =
                worker.outcome("start", async { client.start_session().await }).await
            else {
                worker.rest(true).await;
                continue;
            };
            if let Some(before) = &before {
                inherit_times(before, &mut session);
            }
            for _ in 0..STEPS {
                if worker.shared.stopping() {
                    break;
                }
                let action = match worker.random.chance(40) {
                    true => Some(write(worker, document, &mut session).await),
                    false => read(worker, document, &mut session).await,
                };
                worker.rest(action.is_none()).await;
                history.extend(action.map(|action| SessionStep { document, action }));
            }
            before = Some(session);
        }
        history
    }

    fn findings(history: &[SessionStep], end: &FinalState) -> Vec<String> {
        let mut findings = Vec::new();
        let mut bounds: BTreeMap<i64, (i64, i64)> = BTreeMap::new();
        for SessionStep { document, action } in history {
            let (least, most) = bounds.entry(*document).or_default();
            match *action {
                Action::Write(value, status) => {
                    *most = value;
                    if status == ClientWriteStatus::Acknowledged {
                        *least = value;
                    }
                }
                Action::Read(found) => {
                    if !(*least..=*most).contains(&found) {
                        let what = format!(
                            "{document}: read {found}, expected a value between {least} and {most}"
                        );
                        findings.push(what);
                    } else {
                        *least = found;
                    }
                }
            }
        }
        for document in end.documents(Self::NAME) {
            let id = document.get_i64("_id").unwrap_or(-1);
            let found = value_in(Some(document));
            let (least, most) = bounds.remove(&id).unwrap_or_default();
            if !(least..=most).contains(&found) {
                findings.push(format!(
                    "{id}: the final value is {found}, expected a value between {least} and {most}"
                ));
            }
        }
        let lost = bounds.iter().filter(|(_, (least, _))| *least > 0);
        findings.extend(lost.map(|(document, _)| format!("{document}: the document is missing")));
        findings
    }
}

/// Passes a session's cluster time and operation time to the next session, which preserves causal
/// consistency.
pub(super) fn inherit_times(before: &ClientSession, session: &mut ClientSession) {
    before.cluster_time().into_iter().for_each(|time| session.advance_cluster_time(time));
    before.operation_time().into_iter().for_each(|time| session.advance_operation_time(time));
}

async fn write(worker: &mut Worker, document: i64, session: &mut ClientSession) -> Action {
    let value = worker.shared.new_value();
    let collection =
        session.client().database(super::DATABASE).collection::<Document>(SessionsWorkload::NAME);
    let writing = async {
        // Use `$max`, so that a late write with an unknown outcome cannot lower the value.
        let update = doc! { "$max": { "value": value } };
        let updating = collection.update_one(doc! { "_id": document }, update).upsert(true);
        updating.session(session).await
    };
    let outcome = worker.write_outcome("write", writing).await;
    Action::Write(value, outcome.status())
}

async fn read(worker: &mut Worker, document: i64, session: &mut ClientSession) -> Option<Action> {
    let collection =
        session.client().database(super::DATABASE).collection::<Document>(SessionsWorkload::NAME);
    let concern =
        if worker.random.chance(50) { ReadConcern::majority() } else { ReadConcern::local() };
    let secondary = SelectionCriteria::ReadPreference(ReadPreference::Secondary { options: None });
    let reading = async {
        let finding = collection.find_one(doc! { "_id": document }).read_concern(concern);
        finding.selection_criteria(secondary).session(session).await
    };
    let found = worker.outcome("read from a secondary", reading).await.answer()?;
    Some(Action::Read(value_in(found.as_ref())))
}

fn value_in(document: Option<&Document>) -> i64 {
    document.and_then(|document| document.get_i64("value").ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use Action::{Read, Write};

    fn findings(actions: &[Action], left: Option<i64>) -> Vec<String> {
        let history: Vec<SessionStep> =
            actions.iter().map(|action| SessionStep { document: 1, action: *action }).collect();
        let present = left.map(|value| doc! { "_id": 1_i64, "value": value }).into_iter().collect();
        SessionsWorkload::findings(&history, &FinalState::with(SessionsWorkload::NAME, present))
    }

    #[test]
    fn causally_consistent_reads_pass() {
        let written = Write(1, ClientWriteStatus::Acknowledged);
        let uncertain = Write(2, ClientWriteStatus::Unknown);
        assert_eq!(findings(&[Read(0), written, Read(1)], Some(1)), [""; 0]);
        assert_eq!(findings(&[written, uncertain, Read(1), Read(2)], Some(2)), [""; 0]);
        assert_eq!(findings(&[uncertain, Read(0)], None), [""; 0]);
    }

    #[test]
    fn stale_session_reads_are_detected() {
        let (one, two) =
            (Write(1, ClientWriteStatus::Acknowledged), Write(2, ClientWriteStatus::Acknowledged));
        let uncertain = Write(2, ClientWriteStatus::Unknown);
        for (case, actions, left) in [
            ("own write not visible", vec![one, two, Read(1)], Some(2)),
            ("non-monotonic read", vec![one, uncertain, Read(2), Read(1)], Some(2)),
            ("value never written", vec![one, Read(7)], Some(1)),
            ("final write lost", vec![one, two], Some(1)),
            ("document lost", vec![one], None),
        ] {
            assert_eq!(findings(&actions, left).len(), 1, "{case}");
        }
    }
}
