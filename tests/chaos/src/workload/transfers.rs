//! Workload: bank transfers in transactions, with read transactions that sum all accounts.
//!
//! The sum must always be zero. Each transfer appends its unique id to both accounts, which reveals
//! partial, duplicate and overwritten transfers.

use super::transaction::{commit, unless_transient};
use super::{ClientWriteStatus, DATABASE, FinalState, Worker, Workload};
use mongodb::ClientSession;
use mongodb::bson::{Bson, Document, doc};
use mongodb::error::Error;
use std::collections::BTreeMap;

pub(crate) struct Transfers;

const ACCOUNTS: usize = 4;

#[derive(Clone, Debug)]
pub(crate) enum TransferEvent {
    /// A transfer of one unit from the first account to the second.
    Moved {
        accounts: [String; 2],
        token: i64,
        status: ClientWriteStatus,
    },
    Sum(i64),
}

impl Workload for Transfers {
    const NAME: &'static str = "transfers";
    const OPERATIONS: &'static [&'static str] = &["transfer", "sum accounts"];
    type Event = TransferEvent;

    async fn work(worker: &mut Worker) -> Vec<TransferEvent> {
        let mut history = Vec::new();
        while !worker.shared.stopping() {
            let event = match worker.random.chance(20) {
                true => sum_accounts(worker).await.map(TransferEvent::Sum),
                false => Some(transfer(worker).await),
            };
            worker.rest(event.is_none()).await;
            history.extend(event);
        }
        history
    }

    fn findings(history: &[TransferEvent], end: &FinalState) -> Vec<String> {
        let mut findings = Vec::new();
        let mut tokens: BTreeMap<i64, Vec<&str>> = BTreeMap::new();
        let mut money: BTreeMap<&str, i64> = BTreeMap::new();
        for account in end.documents(Self::NAME) {
            let id = account.get_str("_id").unwrap_or_default();
            money.insert(id, money_of(account));
            let present = account.get_array("tokens").map(Vec::as_slice).unwrap_or_default();
            for token in present.iter().filter_map(Bson::as_i64) {
                tokens.entry(token).or_default().push(id);
            }
        }
        for event in history {
            let (accounts, token, status) = match event {
                TransferEvent::Sum(0) => continue,
                TransferEvent::Sum(sum) => {
                    findings.push(format!("a transaction read a total of {sum}, expected 0"));
                    continue;
                }
                TransferEvent::Moved { accounts, token, status } => (accounts, token, status),
            };
            let mut locations = tokens.remove(token).unwrap_or_default();
            let mut wanted: Vec<&str> = accounts.iter().map(String::as_str).collect();
            locations.sort_unstable();
            wanted.sort_unstable();
            let is_right = match status {
                ClientWriteStatus::Acknowledged => locations == wanted,
                ClientWriteStatus::Rejected => locations.is_empty(),
                ClientWriteStatus::Unknown => locations.is_empty() || locations == wanted,
            };
            if !is_right {
                findings.push(format!("{token} has status {status:?} but is in {locations:?}"));
            }
            if !locations.is_empty() {
                for (account, amount) in accounts.iter().zip([-1, 1]) {
                    *money.entry(account).or_default() -= amount;
                }
            }
        }
        findings.extend(tokens.keys().map(|token| format!("{token} was never transferred")));
        let wrong = money.into_iter().filter(|(_, left)| *left != 0);
        findings.extend(
            wrong.map(|(account, left)| format!("the balance of {account} is off by {left}")),
        );
        findings
    }
}

fn money_of(account: &Document) -> i64 {
    account.get_i64("money").unwrap_or_default()
}

async fn transfer(worker: &mut Worker) -> TransferEvent {
    let (turn, token) = (worker.shared.period(), worker.shared.new_value());
    let from = worker.random.below(ACCOUNTS);
    let to = (from + 1 + worker.random.below(ACCOUNTS - 1)) % ACCOUNTS;
    let accounts = [from, to].map(|account| format!("{turn}-{account}"));
    let (client, wanted) = (worker.client(), accounts.clone());
    let moving = async move {
        let mut session = client.start_session().await?;
        match unless_transient(write(&mut session, &wanted, turn, token).await)? {
            Some(()) => commit(&mut session).await,
            None => Ok(ClientWriteStatus::Rejected),
        }
    };
    let status = worker.outcome("try a transfer", moving).await.answer();
    if status == Some(ClientWriteStatus::Acknowledged) {
        worker.saw("transfer");
    }
    // After a timeout the transfer's outcome is unknown, because the commit may have been sent.
    TransferEvent::Moved { accounts, token, status: status.unwrap_or(ClientWriteStatus::Unknown) }
}

async fn write(
    session: &mut ClientSession,
    accounts: &[String; 2],
    turn: u64,
    token: i64,
) -> Result<(), Error> {
    session.start_transaction().await?;
    let collection = session.client().database(DATABASE).collection::<Document>(Transfers::NAME);
    for (account, amount) in accounts.iter().zip([-1_i64, 1]) {
        let update = doc! {
            "$inc": { "money": amount },
            "$push": { "tokens": token },
            "$set": { "turn": i64::try_from(turn).unwrap_or_default() },
        };
        let updating = collection.update_one(doc! { "_id": account }, update).upsert(true);
        updating.session(&mut *session).await?;
    }
    Ok(())
}

/// Sums the balances of the accounts used in the current time interval. Reads them in one
/// transaction, over several cursor batches.
async fn sum_accounts(worker: &mut Worker) -> Option<i64> {
    let turn = i64::try_from(worker.shared.period()).unwrap_or_default();
    let client = worker.client();
    let looking = async move {
        let mut session = client.start_session().await?;
        session.start_transaction().await?;
        let collection = client.database(DATABASE).collection::<Document>(Transfers::NAME);
        let finding = collection.find(doc! { "turn": turn }).batch_size(2);
        let mut cursor = finding.session(&mut session).await?;
        let mut sum = 0;
        while cursor.advance(&mut session).await? {
            sum += money_of(&cursor.deserialize_current()?);
        }
        session.commit_transaction().await?;
        mongodb::error::Result::Ok(sum)
    };
    let looking = async move { unless_transient(looking.await) };
    let sum = worker.outcome("try to sum accounts", looking).await.answer().flatten();
    if sum.is_some() {
        worker.saw("sum accounts");
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(present: [(&str, i64, &[i64]); 2], sum: i64) -> Vec<String> {
        let status = [
            ClientWriteStatus::Acknowledged,
            ClientWriteStatus::Rejected,
            ClientWriteStatus::Unknown,
        ];
        let moved = |(token, status)| {
            let accounts = ["a", "b"].map(str::to_owned);
            TransferEvent::Moved { accounts, token, status }
        };
        let mut history: Vec<TransferEvent> = (1..).zip(status).map(moved).collect();
        history.push(TransferEvent::Sum(sum));
        let account = |(id, money, tokens): (&str, i64, &[i64])| {
            doc! { "_id": id, "money": money, "tokens": tokens.to_vec() }
        };
        let present = present.map(account).to_vec();
        Transfers::findings(&history, &FinalState::with(Transfers::NAME, present))
    }

    #[test]
    fn atomic_transfers_pass() {
        assert_eq!(findings([("a", -1, &[1]), ("b", 1, &[1])], 0), [""; 0]);
        assert_eq!(findings([("a", -2, &[1, 3]), ("b", 2, &[3, 1])], 0), [""; 0]);
    }

    #[test]
    fn transfer_violations_are_detected() {
        for (present, sum, wanted) in [
            ([("a", 0, &[][..]), ("b", 0, &[])], 0, "1 has status Acknowledged but is in []"),
            ([("a", -1, &[1]), ("b", 1, &[1])], 5, "a transaction read a total of 5"),
            ([("a", -2, &[1, 2]), ("b", 2, &[1, 2])], 0, "2 has status Rejected"),
            ([("a", -2, &[1, 3]), ("b", 1, &[1])], 0, "3 has status Unknown but is in"),
            ([("a", -1, &[1]), ("b", 1, &[1, 9])], 0, "9 was never transferred"),
            ([("a", -1, &[1]), ("b", 3, &[1])], 0, "the balance of b is off by 2"),
        ] {
            let found = findings(present, sum);
            assert!(found.iter().any(|one| one.starts_with(wanted)), "{wanted}: {found:?}");
        }
    }
}
