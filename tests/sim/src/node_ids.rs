//! Raft ids that show their node in a trace: the node in slot 0 is 1, then 101, then 201.

const STEP: u64 = 100;

pub fn first_id(slot: usize) -> u64 {
    slot as u64 + 1
}

pub fn next_id(id: u64) -> u64 {
    id + STEP
}

pub fn slot_of(id: u64) -> usize {
    (id % STEP) as usize - 1
}
