//! Fuzz target for Raft peer messages. On any input a member must keep running or halt cleanly, and
//! must retain its committed entries. The exception is a plausible forged message, which can
//! replace its state or configuration; peer authentication guards against that.

use crate::inputs::{Choices, message};
use crate::state::{engine, entry, open};
use quire_bson::DocBuf;
use quire_consensus::{Member, Membership, Message, ReplicaOptions, StartMode, Transport};
use quire_documents::Effect;
use quire_log::{
    Entry, EntryKind, HardState, LogIndex, LogStore, MemorySegments, SegmentFiles, SegmentLog,
    StateMachine, Term, Timestamp,
};
use std::collections::BTreeSet;
use std::sync::Arc;

const SEGMENT_BYTES: u64 = 16 << 10;

const EVENTS_MAX: usize = 40;

pub(crate) fn check(input: &[u8]) {
    let mut choices = Choices::new(input);
    if choices.one_in(8) {
        return check_bytes(choices.rest());
    }
    let mut member = member();
    for second in 1..=EVENTS_MAX {
        if choices.is_exhausted() || member.is_halted() {
            break;
        }
        let (term, committed) = (member.term(), member.committed());
        let incarnation = member.view().membership.incarnation;
        apply_event(&mut member, &mut choices, second as u32);
        member.process_ready(&RoundTripTransport).answer();
        assert!(member.term() >= term, "term decreased");
        let has_another =
            member.view().partial || member.view().membership.incarnation > incarnation;
        assert!(has_another || member.committed() >= committed, "commit index decreased");
        assert!(member.committed() <= member.last(), "commit index is past the end of the log");
    }
}

fn apply_event(member: &mut Member, choices: &mut Choices<'_>, second: u32) {
    let from = choices.pick(&[2, 3, 2, 3, 4, 1, 0, u64::MAX]);
    match choices.below(16) {
        0 => (0..choices.below(40)).for_each(|_| member.tick(second)),
        1 => member.campaign(),
        2 => member.peer_is_dead(from),
        3 => member.transfer(from),
        4 => drop(member.submit(Timestamp::new(second, 1), entry(0, Vec::new()).payload.to_vec())),
        5 => drop(member.read_barrier()),
        _ => {
            let sender = if choices.one_in(16) { from ^ 1 } else { from };
            let incoming = message(choices, from, member.node(), member.term(), member.last());
            let _ = member.view().keepalive_response(sender, &incoming);
            member.receive(sender, incoming);
        }
    }
}

fn member() -> Member {
    let membership = Membership { voters: BTreeSet::from([1, 2, 3]), ..Membership::default() };
    let noop = |index| entry(index, vec![Effect::Noop { note: DocBuf::new() }]);
    let entries = [
        Entry { kind: EntryKind::Configuration, payload: membership.encode().into(), ..noop(1) },
        noop(2),
        noop(3),
    ];
    let files: Arc<dyn SegmentFiles> = Arc::<MemorySegments>::default();
    let log = SegmentLog::open(files, SEGMENT_BYTES).expect("an empty log");
    let last = HardState { term: Term(1), vote: 0, commit: LogIndex(3) };
    log.append(&entries, Some(last)).expect("memory");
    let documents = open(&engine());
    documents.apply(&entries[..2]).expect("valid entries");
    let member = Member::open(
        Arc::new(log),
        Arc::new(documents),
        ReplicaOptions::default(),
        StartMode::ReplicaSetMember,
    );
    member.expect("log and state are consistent")
}

/// A transport that asserts that each outgoing message survives an encode/decode round trip.
struct RoundTripTransport;

impl Transport for RoundTripTransport {
    fn send(&self, _: u64, message: Message) {
        assert_eq!(Message::decode(&message.encode()).as_ref(), Some(&message));
    }
}

/// Delivers arbitrary bytes as a message.
fn check_bytes(bytes: &[u8]) {
    if let Some(message) = Message::decode(bytes) {
        assert_eq!(message.encode(), bytes, "message encoding is canonical");
        let mut member = member();
        member.receive(2, message);
        member.process_ready(&RoundTripTransport).answer();
    }
}
