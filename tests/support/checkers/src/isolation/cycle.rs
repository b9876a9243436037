//! Classifies and describes a dependency cycle. The kinds of its edges determine the anomaly.

use super::anomaly::{Anomaly, AnomalyKind};
use super::digraph::LabelledEdge;
use super::order::Reason;

pub(super) fn anomaly_of(cycle: &[LabelledEdge<Reason>]) -> Anomaly {
    let sentences: Vec<String> = cycle.iter().map(sentence).collect();
    Anomaly {
        kind: kind_of(cycle),
        description: sentences.join("; "),
        transactions: cycle.iter().map(|(first, _, _)| *first).collect(),
    }
}

fn kind_of(cycle: &[LabelledEdge<Reason>]) -> AnomalyKind {
    let has = |is_it: fn(Reason) -> bool| cycle.iter().any(|(_, reason, _)| is_it(*reason));
    let saw = has(|reason| matches!(reason, Reason::Saw(_)));
    let missed = cycle.iter().filter(|(_, reason, _)| matches!(reason, Reason::Missed(_))).count();
    if has(|reason| reason == Reason::Streamed) {
        return AnomalyKind::WrongStream;
    }
    if has(|reason| reason == Reason::Acknowledged) {
        return AnomalyKind::StaleSnapshot;
    }
    if has(|reason| reason == Reason::Session) {
        return AnomalyKind::StaleRead;
    }
    match (missed, saw, is_of_one_list(cycle)) {
        (0, false, _) => AnomalyKind::DirtyWrite,
        (0, true, _) => AnomalyKind::CircularFlow,
        (1, false, true) => AnomalyKind::LostUpdate,
        (1, true, true) => AnomalyKind::IntermediateRead,
        (1, _, false) if cycle.len() == 2 => AnomalyKind::FracturedRead,
        (1, _, false) => AnomalyKind::ReadSkew,
        _ => AnomalyKind::LongFork,
    }
}

fn is_of_one_list(cycle: &[LabelledEdge<Reason>]) -> bool {
    let mut keys = cycle.iter().filter_map(|(_, reason, _)| match reason {
        Reason::Overwrote(key) | Reason::Saw(key) | Reason::Missed(key) => Some(*key),
        Reason::Own | Reason::Session | Reason::Acknowledged | Reason::Streamed => None,
    });
    let first = keys.next();
    keys.all(|key| Some(key) == first)
}

fn sentence((first, reason, second): &LabelledEdge<Reason>) -> String {
    match reason {
        Reason::Own => format!("T{first} committed"),
        Reason::Overwrote(key) => format!("T{first} wrote to {key} before T{second}"),
        Reason::Saw(key) => format!("T{second} saw T{first}'s write to {key}"),
        Reason::Missed(key) => format!("T{first} did not see what T{second} wrote to {key}"),
        Reason::Session => format!("T{second} followed T{first} in its session"),
        Reason::Acknowledged => format!("T{first} was acknowledged before T{second} began"),
        Reason::Streamed => format!("a change stream reported T{first} before T{second}"),
    }
}
