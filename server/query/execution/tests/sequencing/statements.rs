//! Tests of write statements that race with pending writes.

use crate::node::{SequencingNode, block_on, insert, poll, replace};
use quire_bson::{DocBuf, Document, ObjectId, doc};
use quire_documents::{Effect, Effects, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_execution::writes::{
    CommitBacklog, DeleteStatement, Selection, UpdateStatement, WriteContext, delete,
    find_and_modify, find_and_remove, update,
};
use quire_execution::{CommitDeadline, IdentitySource, Watch, rules_of};
use quire_log::{Entry, EntryKind, FileFault, StateMachine};
use quire_query::Constants;
use quire_query::update::{Update, UpdateOptions};
use std::io::ErrorKind;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// Interrupts a statement that retries forever.
#[derive(Default)]
pub struct Attempts(AtomicU32);

impl Watch for Attempts {
    fn check(&self) -> Result<()> {
        match self.0.fetch_add(1, Ordering::Relaxed) {
            0..1000 => Ok(()),
            _ => Err(CommandError::new(Code::Interrupted, "too many retries")),
        }
    }

    fn examined(&self, _: u64, _: u64) {}
}

pub struct TestIdentities;

impl IdentitySource for TestIdentities {
    fn object_id(&self) -> ObjectId {
        ObjectId::new()
    }

    fn random(&self) -> u64 {
        0
    }
}

type StatementOutput = (u64, Option<Document>);

/// A statement that targets `{_id: 1, v: 1}` and has no effect if `v` differs.
#[derive(Clone, Copy, Debug)]
pub enum TestStatement {
    Update { multi: bool },
    Delete { multi: bool },
    FindAndModify,
    FindAndRemove,
}

const STATEMENTS: [TestStatement; 6] = [
    TestStatement::Update { multi: false },
    TestStatement::Update { multi: true },
    TestStatement::Delete { multi: false },
    TestStatement::Delete { multi: true },
    TestStatement::FindAndModify,
    TestStatement::FindAndRemove,
];

impl TestStatement {
    pub async fn run(
        self,
        node: &SequencingNode,
        filter: Document,
        backlog: Option<&CommitBacklog>,
    ) -> Result<StatementOutput> {
        let constants = Arc::new(Constants::default());
        let namespace = Namespace::new("db", "c").unwrap();
        let (watch, deadline) = (Attempts::default(), CommitDeadline::unlimited());
        let writer = WriteContext {
            sequencer: &node.sequencer,
            transaction: None,
            watch: &watch,
            identities: &TestIdentities,
            namespace: &namespace,
            required_uuid: None,
            constants: &constants,
            bypass_validation: false,
            deadline: &deadline,
            backlog,
            more_follows: false,
            retryable: None,
        };
        let filter = DocBuf::from(&filter);
        let selection = Selection::parse(filter.as_raw(), None, None, &constants)?;
        let set = DocBuf::from(&doc! {"u": {"$set": {"n": 0}}});
        let set = set.as_raw().get("u").unwrap();
        let changing = |selection, multi| {
            let options = UpdateOptions { array_filters: None, multi };
            let update = Update::parse(set, &constants, options)?;
            Ok::<_, CommandError>(UpdateStatement {
                selection,
                update,
                multi,
                upsert: false,
                validate: None,
            })
        };
        let output = match self {
            TestStatement::Update { multi } => {
                (update(&writer, &changing(selection, multi)?).await?.matched, None)
            }
            TestStatement::Delete { multi } => {
                (delete(&writer, &DeleteStatement { selection, multi }).await?, None)
            }
            TestStatement::FindAndModify => {
                let found = find_and_modify(&writer, &changing(selection, false)?).await?;
                (0, found.before.map(|before| before.as_raw().to_document()))
            }
            TestStatement::FindAndRemove => {
                let found = find_and_remove(&writer, &selection).await?;
                (0, found.before.map(|before| before.as_raw().to_document()))
            }
        };
        if let Some(backlog) = backlog {
            backlog.drain_within(&node.sequencer, &deadline).await?;
        }
        Ok(output)
    }
}

fn node() -> SequencingNode {
    let node = SequencingNode::new();
    node.create("c", doc! {});
    node.write("c", vec![insert(&doc! {"_id": 1, "v": 1})]);
    node
}

/// A stored `$jsonSchema` validator must still work if an earlier release accepted it but the
/// current one would reject it.
#[test]
fn legacy_schema_validator_still_applies() {
    let node = SequencingNode::new();
    let schema = doc! {"properties": {"a": {"enum": ["x", "y", "x"]}}};
    node.create("c", doc! {"validator": {"$jsonSchema": schema}});
    node.write("c", vec![insert(&doc! {"_id": 1, "a": "x"}), insert(&doc! {"_id": 2, "a": "z"})]);
    let (collection, constants) = (node.collection("c"), Constants::default());
    let rules = rules_of(&collection).unwrap();
    let invalid = rules.count_invalid(&node.documents.view(), &collection, &constants);
    assert_eq!(invalid.unwrap(), 1);
}

#[test]
fn no_match_waits_for_pending_write() {
    for statement in STATEMENTS {
        for filter in [doc! {"_id": 1, "v": 1}, doc! {"v": 1}] {
            for deleted in [false, true] {
                for backlog in [None, Some(CommitBacklog::default())] {
                    let node = node();
                    let seen = node.current("c", 1).unwrap();
                    let change = match deleted {
                        true => crate::node::delete(seen),
                        false => replace(1, seen, &doc! {"_id": 1, "v": 2}),
                    };
                    let sequenced = node.sequence("c", vec![change]).unwrap();
                    let mut pending = node.wait_for(sequenced);
                    let case = format!("{statement:?} {filter} {deleted} {}", backlog.is_some());
                    let mut output = pin!(statement.run(&node, filter.clone(), backlog.as_ref()));
                    assert!(
                        poll(&mut output).is_none(),
                        "{case}: returned before the pending write committed"
                    );
                    block_on(&mut pending).unwrap();
                    assert_eq!(block_on(output).unwrap(), (0, None), "{case}");
                }
            }
        }
    }
}

/// A document with `_id` 1 exists in every state, although its record id changes.
#[test]
fn statement_finds_atomically_reinserted_document() {
    for statement in STATEMENTS {
        for filter in [doc! {"_id": 1, "v": 1}, doc! {"v": 1}] {
            let node = node();
            let (seen, again) = (node.current("c", 1).unwrap(), doc! {"_id": 1, "v": 1, "n": 1});
            let sequenced = node.sequence("c", vec![crate::node::delete(seen), insert(&again)]);
            let mut pending = node.wait_for(sequenced.unwrap());
            let mut output = pin!(statement.run(&node, filter.clone(), None));
            let early = poll(&mut output);
            block_on(&mut pending).unwrap();
            let (matched, before) = early.unwrap_or_else(|| block_on(output)).unwrap();
            assert!(matched == 1 || before == Some(again), "{statement:?} {filter}");
            let left = node.current("c", 1).map(|row| row.doc.as_raw().to_document());
            assert!(left.is_none_or(|left| left == doc! {"_id": 1, "v": 1, "n": 0}));
        }
    }
}

#[test]
fn statement_is_reevaluated_after_lost_write() {
    for statement in STATEMENTS {
        let node = node();
        let seen = node.current("c", 1).unwrap();
        let change = replace(1, seen, &doc! {"_id": 1, "v": 2});
        let sequenced = node.sequence("c", vec![change]).unwrap();
        let mut pending = node.wait_for(sequenced);
        let mut output = pin!(statement.run(&node, doc! {"_id": 1, "v": 1}, None));
        assert!(poll(&mut output).is_none());
        node.log_files.fail(FileFault::once(1, ErrorKind::StorageFull));
        block_on(&mut pending).unwrap_err();
        let (matched, before) = block_on(output).unwrap();
        assert!(matched == 1 || before.is_some(), "{statement:?}: the row matches again");
    }
}

/// A write lost on stepdown may have reached the next primary, which replicates it back.
#[test]
fn lost_row_restored_by_replication_is_writable() {
    let node = node();
    let doc = doc! {"_id": 2, "n": 0};
    let sequenced = node.sequence("c", vec![insert(&doc)]).unwrap();
    let revision = node.current("c", 2).unwrap().revision;
    node.log_files.fail(FileFault::once(1, ErrorKind::StorageFull));
    block_on(node.wait_for(sequenced)).unwrap_err();
    node.write("c", vec![insert(&doc! {"_id": 3})]);

    let applied = node.documents.applied();
    let insert = Effect::InsertRow {
        collection: node.collection("c").id,
        revision,
        doc: DocBuf::from(&doc).into(),
        partial: Vec::new(),
    };
    let effects = Effects { effects: vec![insert], ..Effects::default() };
    let entry = Entry {
        index: applied.index.next(),
        term: applied.term,
        timestamp: applied.timestamp.next(),
        kind: EntryKind::Effects,
        payload: effects.encode(),
    };
    node.documents.apply(&[entry]).unwrap();
    for multi in [false, true] {
        let output = TestStatement::Update { multi }.run(&node, doc.clone(), None);
        assert_eq!(block_on(output).unwrap().0, 1);
    }
}
