//! Workload: concurrent inserts into a capped collection that is being resized.
//!
//! The collection must end with the newest documents in insertion order, within its limit, and with
//! no document older than an evicted one.

use super::{ClientWriteStatus, DATABASE, FinalState, Span, Worker, Workload, unless_rejected};
use mongodb::Database;
use mongodb::bson::{Document, doc};
use std::collections::BTreeMap;

pub(crate) struct CappedWorkload;

/// The document limits that the collection switches between.
const SIZES: [i32; 3] = [30, 45, 60];

const NAMESPACE_EXISTS: i32 = 48;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Appended {
    id: i64,
    status: ClientWriteStatus,
    span: Span,
}

impl Workload for CappedWorkload {
    const NAME: &'static str = "capped";
    const OPERATIONS: &'static [&'static str] = &["append", "resize"];
    type Event = Appended;

    async fn prepare(database: Database) -> mongodb::error::Result<()> {
        let creating = database.create_collection(Self::NAME).capped(true).size(1 << 20);
        let created = creating.max(u64::from(SIZES[0].unsigned_abs())).await;
        unless_rejected(created, NAMESPACE_EXISTS).map(|_| ())
    }

    async fn work(worker: &mut Worker) -> Vec<Appended> {
        let mut history = Vec::new();
        while !worker.shared.stopping() {
            let id = worker.shared.new_value();
            let collection = worker.collection(Self::NAME);
            let appending = async move { collection.insert_one(doc! { "_id": id }).await };
            let (span, outcome) = worker.timed_write("append", appending).await;
            history.push(Appended { id, status: outcome.status(), span });
            if worker.random.chance(3) {
                resize(worker).await;
            }
            worker.rest(!outcome.is_ok()).await;
        }
        history
    }

    fn findings(history: &[Appended], end: &FinalState) -> Vec<String> {
        let present = end.documents(Self::NAME);
        let mut findings = Vec::new();
        let [least, _, most] = SIZES.map(|size| usize::try_from(size).unwrap_or_default());
        let acknowledged =
            history.iter().filter(|one| one.status == ClientWriteStatus::Acknowledged).count();
        if present.len() > most || present.len() < acknowledged.min(least) {
            findings.push(format!(
                "{} documents remain after {acknowledged} acknowledged inserts",
                present.len()
            ));
        }
        let by_id: BTreeMap<i64, &Appended> = history.iter().map(|one| (one.id, one)).collect();
        let ids: Vec<i64> = present.iter().map(id_of).collect();
        let mut newest_call = 0;
        for id in &ids {
            match by_id.get(id) {
                None => findings.push(format!("{id} was never appended")),
                Some(one) if one.status == ClientWriteStatus::Rejected => {
                    findings.push(format!("{id} exists although its insert was rejected"));
                }
                Some(one) if one.status == ClientWriteStatus::Acknowledged => {
                    if one.span.returned < newest_call {
                        findings.push(format!("{id} is stored after a later insert: {ids:?}"));
                    }
                    newest_call = newest_call.max(one.span.called);
                }
                // An insert with an unknown outcome may be applied late.
                Some(_) => {}
            }
        }
        let kept = ids.iter().filter_map(|id| by_id.get(id));
        let kept = kept.filter(|one| one.status == ClientWriteStatus::Acknowledged);
        let oldest_kept = kept.map(|one| one.span.returned).min().unwrap_or(u64::MAX);
        let skipped = history.iter().find(|one| {
            let is_gone = one.status == ClientWriteStatus::Acknowledged && !ids.contains(&one.id);
            is_gone && one.span.called > oldest_kept
        });
        findings
            .extend(skipped.map(|one| format!("{} was evicted before older documents", one.id)));
        findings
    }
}

async fn resize(worker: &mut Worker) {
    let size = worker.random.pick(&SIZES).copied().unwrap_or(SIZES[0]);
    let database = worker.client().database(DATABASE);
    let command = doc! {
        "collMod": CappedWorkload::NAME,
        "cappedMax": size,
        "writeConcern": { "w": "majority" },
    };
    let resizing = async move { database.run_command(command).await };
    worker.write_outcome("resize", resizing).await;
}

fn id_of(document: &Document) -> i64 {
    document.get_i64("_id").unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn appended(id: i64) -> Appended {
        let time = id.unsigned_abs() * 10;
        Appended {
            id,
            status: ClientWriteStatus::Acknowledged,
            span: Span { called: time, returned: time + 5 },
        }
    }

    fn findings(history: &[Appended], ids: impl IntoIterator<Item = i64>) -> Vec<String> {
        let present = ids.into_iter().map(|id| doc! { "_id": id }).collect();
        CappedWorkload::findings(history, &FinalState::with(CappedWorkload::NAME, present))
    }

    #[test]
    fn newest_documents_in_order_pass() {
        let mut history: Vec<Appended> = (1..=100).map(appended).collect();
        assert_eq!(findings(&history, 61..=100), [""; 0]);
        history[9].status = ClientWriteStatus::Unknown;
        assert_eq!(findings(&history, (61..=100).chain([10])), [""; 0]);
        // Concurrent inserts may be stored in either order.
        history[99].span.called = history[98].span.called;
        assert_eq!(findings(&history, (61..=98).chain([100, 99])), [""; 0]);
        assert_eq!(findings(&history[..5], 1..=5), [""; 0]);
    }

    #[test]
    fn reordering_loss_and_overflow_are_detected() {
        let mut history: Vec<Appended> = (1..=100).map(appended).collect();
        history[2].status = ClientWriteStatus::Rejected;
        let all_but = |gone: i64| (61..=100).filter(move |id| *id != gone);
        for (ids, wanted) in [
            ((1..=100).collect::<Vec<_>>(), "100 documents remain"),
            ((90..=100).collect(), "11 documents remain"),
            (all_but(80).collect(), "80 was evicted before older documents"),
            (all_but(80).chain([80]).collect(), "80 is stored after a later insert"),
            (all_but(61).chain([200]).collect(), "200 was never appended"),
            (
                [3].into_iter().chain(62..=100).collect(),
                "3 exists although its insert was rejected",
            ),
        ] {
            let found = findings(&history, ids);
            assert!(found.iter().any(|what| what.contains(wanted)), "{wanted}: {found:?}");
        }
    }
}
