//! Workload: snapshot reads over several documents and batches, on any member.
//!
//! One writer increments a `generation` field in each document in `_id` order, so in any snapshot
//! the earlier documents are ahead of the later ones by at most one. Two reads in one snapshot
//! session must agree.

use super::{DATABASE, FinalState, Worker, Workload};
use mongodb::bson::{Document, doc};
use mongodb::options::{ReadPreference, SelectionCriteria};
use mongodb::{ClientSession, Database};

pub(crate) struct Snapshots;

/// Number of documents that each snapshot read returns, chosen to need more than one cursor batch.
const SIZE: i32 = 7;
const BATCH: u32 = 3;

#[derive(Clone, Debug)]
pub(crate) enum SnapshotEvent {
    /// An acknowledged update set the `generation` field of every document to this value.
    Completed(i64),
    Read([Vec<i64>; 2]),
}

impl Workload for Snapshots {
    const NAME: &'static str = "snapshots";
    const OPERATIONS: &'static [&'static str] = &["advance generation", "read a snapshot"];
    type Event = SnapshotEvent;

    async fn prepare(database: Database) -> mongodb::error::Result<()> {
        for id in 0..SIZE {
            let first = doc! { "$max": { "generation": 0_i64 } };
            let collection = database.collection::<Document>(Self::NAME);
            collection.update_one(doc! { "_id": id }, first).upsert(true).await?;
        }
        Ok(())
    }

    async fn work(worker: &mut Worker) -> Vec<SnapshotEvent> {
        let (mut writer, mut reader) = (worker.helper(), worker.helper());
        let (mut history, seen) =
            tokio::join!(advance_generations(&mut writer), read_all(&mut reader));
        history.extend(seen);
        history
    }

    fn findings(history: &[SnapshotEvent], end: &FinalState) -> Vec<String> {
        let mut findings = Vec::new();
        let left: Vec<i64> = end.documents(Self::NAME).iter().map(generation_of).collect();
        let completed = history.iter().filter_map(|seen| match seen {
            SnapshotEvent::Completed(generation) => Some(*generation),
            SnapshotEvent::Read(_) => None,
        });
        if left.iter().min().copied().unwrap_or_default() < completed.max().unwrap_or_default() {
            findings.push(format!("acknowledged generations are lost: {left:?}"));
        }
        for seen in history {
            let SnapshotEvent::Read(reads @ [one, other]) = seen else { continue };
            if one != other {
                findings.push(format!("two reads of one snapshot differ: {one:?} and {other:?}"));
            }
            let torn = reads.iter().find(|read| !is_consistent(read));
            findings.extend(torn.map(|read| format!("inconsistent snapshot: {read:?}")));
        }
        findings
    }
}

fn is_consistent(generations: &[i64]) -> bool {
    let falls = generations.windows(2).all(|pair| pair[0] >= pair[1]);
    let (first, last) = (generations.first(), generations.last());
    let spread = first.zip(last).map_or(0, |(first, last)| first - last);
    falls && spread <= 1 && i32::try_from(generations.len()) == Ok(SIZE)
}

async fn advance_generations(worker: &mut Worker) -> Vec<SnapshotEvent> {
    let mut history = Vec::new();
    for generation in 1_i64.. {
        for id in 0..SIZE {
            // Retry until acknowledged before moving on. `$max` makes the update idempotent.
            loop {
                if worker.shared.stopping() {
                    return history;
                }
                let collection = worker.collection(Snapshots::NAME);
                let forward = doc! { "$max": { "generation": generation } };
                let updating =
                    async move { collection.update_one(doc! { "_id": id }, forward).await };
                let outcome = worker.write_outcome("advance generation", updating).await;
                worker.rest(!outcome.is_ok()).await;
                if outcome.is_ok() {
                    break;
                }
            }
        }
        history.push(SnapshotEvent::Completed(generation));
    }
    history
}

async fn read_all(worker: &mut Worker) -> Vec<SnapshotEvent> {
    let mut history = Vec::new();
    while !worker.shared.stopping() {
        let client = worker.client();
        let reading = async move {
            let mut session = client.start_session().snapshot(true).await?;
            let one = read(&mut session).await?;
            Ok([one, read(&mut session).await?])
        };
        let read = worker.outcome("read a snapshot", reading).await.answer();
        worker.rest_between(20, 60).await;
        history.extend(read.map(SnapshotEvent::Read));
    }
    history
}

async fn read(session: &mut ClientSession) -> mongodb::error::Result<Vec<i64>> {
    let nearest = SelectionCriteria::ReadPreference(ReadPreference::Nearest { options: None });
    let collection = session.client().database(DATABASE).collection::<Document>(Snapshots::NAME);
    let finding = collection.find(doc! {}).sort(doc! { "_id": 1 }).batch_size(BATCH);
    let mut cursor = finding.selection_criteria(nearest).session(&mut *session).await?;
    let mut found = Vec::new();
    while cursor.advance(session).await? {
        found.push(generation_of(&cursor.deserialize_current()?));
    }
    Ok(found)
}

fn generation_of(document: &Document) -> i64 {
    document.get_i64("generation").unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(reads: [&[i64]; 2]) -> Vec<String> {
        let present = (0..SIZE).map(|id| doc! { "_id": id, "generation": 5_i64 }).collect();
        let history =
            [SnapshotEvent::Completed(5), SnapshotEvent::Read(reads.map(<[i64]>::to_vec))];
        Snapshots::findings(&history, &FinalState::with(Snapshots::NAME, present))
    }

    #[test]
    fn consistent_snapshots_pass() {
        assert_eq!(findings([&[3; 7], &[3; 7]]), [""; 0]);
        assert_eq!(findings([&[3, 3, 2, 2, 2, 2, 2]; 2]), [""; 0]);
    }

    #[test]
    fn torn_reads_and_lost_writes_are_detected() {
        for (reads, wanted) in [
            ([&[3, 3, 2, 2, 2, 2, 2][..], &[3; 7]], "two reads of one snapshot differ"),
            ([&[2, 3, 3, 3, 3, 3, 3]; 2], "inconsistent snapshot"),
            ([&[4, 4, 4, 4, 4, 4, 2]; 2], "inconsistent snapshot"),
            ([&[3; 6]; 2], "inconsistent snapshot"),
        ] {
            let found = findings(reads);
            assert!(found.len() == 1 && found[0].starts_with(wanted), "{wanted}: {found:?}");
        }
        let lost = Snapshots::findings(&[SnapshotEvent::Completed(1)], &FinalState::default());
        assert_eq!(lost, ["acknowledged generations are lost: []"]);
    }
}
