//! The memory that clients' requests may take together.
//!
//! Owns the one total and what each kind of user has of it. Whoever keeps more than a little for a
//! client holds a [`MemoryCharge`] for it, in steps so coarse that the total is hardly ever touched, and
//! gives it back by dropping it. Past the total the newest is refused: the process is never killed for
//! what its clients do. How much of what is cached of the data is the storage engine's affair.

mod spills;

pub use spills::{SpillCounters, SpillCounts, SpillingStage};

use quire_errors::{Code, CommandError};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

/// Who takes memory, by the names under which it is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryUser {
    /// What connections have read and not yet carried out, and their buffers.
    Connections,
    /// Replies until their clients have read them.
    Replies,
    /// Stages that keep documents: sorts, groups, samples.
    Stages,
    /// What cursors keep between two batches, but for their stages.
    Cursors,
    /// The scripts of queries.
    Scripts,
    /// What transactions have written and not committed.
    Transactions,
}

impl MemoryUser {
    /// In the order in which they are shown.
    pub const ALL: [MemoryUser; 6] = [
        MemoryUser::Connections,
        MemoryUser::Replies,
        MemoryUser::Stages,
        MemoryUser::Cursors,
        MemoryUser::Scripts,
        MemoryUser::Transactions,
    ];

    pub fn name(self) -> &'static str {
        match self {
            MemoryUser::Connections => "connections",
            MemoryUser::Replies => "replies",
            MemoryUser::Stages => "stages",
            MemoryUser::Cursors => "cursors",
            MemoryUser::Scripts => "scripts",
            MemoryUser::Transactions => "transactions",
        }
    }
}

/// The total, and who has how much of it.
#[derive(Debug)]
pub struct MemoryBudget {
    bytes_max: usize,
    used: AtomicUsize,
    users: [Share; MemoryUser::ALL.len()],
    /// What went into files instead.
    pub spilled: SpillCounters,
    /// Somebody goes beyond the total.
    overdrawn: AtomicBool,
}

/// What one kind of user has, and how often it was refused more.
#[derive(Debug, Default)]
struct Share {
    used: AtomicUsize,
    refused: AtomicU64,
}

/// What one kind of user has, as it is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryShare {
    pub user: MemoryUser,
    pub bytes: usize,
    pub refused: u64,
}

impl Default for MemoryBudget {
    /// One without a bound, for those who run no server.
    fn default() -> MemoryBudget {
        MemoryBudget::new(usize::MAX)
    }
}

impl MemoryBudget {
    pub fn new(bytes_max: usize) -> MemoryBudget {
        MemoryBudget {
            bytes_max,
            used: AtomicUsize::new(0),
            users: Default::default(),
            spilled: SpillCounters::default(),
            overdrawn: AtomicBool::new(false),
        }
    }

    pub fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// Whether what rests should make room for what works: half of the total is taken.
    pub fn is_tight(&self) -> bool {
        self.used() > self.bytes_max / 2
    }

    /// Whether others wait for what somebody does not use: next to nothing is left.
    pub fn is_short(&self) -> bool {
        self.used() > self.bytes_max - self.bytes_max / 8
    }

    pub fn shares(&self) -> impl Iterator<Item = MemoryShare> {
        MemoryUser::ALL.into_iter().zip(&self.users).map(|(user, share)| MemoryShare {
            user,
            bytes: share.used.load(Ordering::Relaxed),
            refused: share.refused.load(Ordering::Relaxed),
        })
    }

    fn share(&self, user: MemoryUser) -> Option<&Share> {
        self.users.get(user as usize)
    }

    /// Takes bytes; false when there are not so many.
    fn take(&self, user: MemoryUser, bytes: usize) -> bool {
        let used = self.used.fetch_add(bytes, Ordering::AcqRel);
        let fits = used.checked_add(bytes).is_some_and(|wanted| wanted <= self.bytes_max);
        if !fits {
            self.used.fetch_sub(bytes, Ordering::Relaxed);
            return false;
        }
        self.share(user).map(|share| share.used.fetch_add(bytes, Ordering::Relaxed));
        true
    }

    fn take_anyway(&self, user: MemoryUser, bytes: usize) {
        if bytes == 0 {
            return;
        }
        self.used.fetch_add(bytes, Ordering::Relaxed);
        self.share(user).map(|share| share.used.fetch_add(bytes, Ordering::Relaxed));
    }

    fn give_back(&self, user: MemoryUser, bytes: usize) {
        if bytes == 0 {
            return;
        }
        // The share first: together they never show more than the total has.
        self.share(user).map(|share| share.used.fetch_sub(bytes, Ordering::AcqRel));
        self.used.fetch_sub(bytes, Ordering::AcqRel);
    }

    /// Lets one go beyond the total: of many who wait with half of what they need, one at a time comes
    /// to its end. `None` while somebody does.
    pub fn overdraw(self: &Arc<Self>) -> Option<Overdraft> {
        (!self.overdrawn.swap(true, Ordering::AcqRel)).then(|| Overdraft(self.clone()))
    }
}

/// The right to go beyond the total, until it is dropped.
#[derive(Debug)]
pub struct Overdraft(Arc<MemoryBudget>);

impl Drop for Overdraft {
    fn drop(&mut self) {
        self.0.overdrawn.store(false, Ordering::Release);
    }
}

/// What somebody has of the total, until it is dropped.
#[derive(Debug)]
pub struct MemoryCharge {
    budget: Arc<MemoryBudget>,
    user: MemoryUser,
    bytes: usize,
}

impl MemoryCharge {
    /// Nothing yet.
    pub fn new(budget: &Arc<MemoryBudget>, user: MemoryUser) -> MemoryCharge {
        MemoryCharge { budget: budget.clone(), user, bytes: 0 }
    }

    pub fn budget(&self) -> &Arc<MemoryBudget> {
        &self.budget
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Has so many bytes from now on. When there are not so many left, it has what it had, and nothing
    /// is counted as refused: there may be another way.
    #[must_use]
    pub fn try_hold(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        if more > 0 && !self.budget.take(self.user, more) {
            return false;
        }
        self.budget.give_back(self.user, self.bytes.saturating_sub(bytes));
        self.bytes = bytes;
        true
    }

    /// The same for whom there is no other way.
    pub fn hold(&mut self, bytes: usize) -> Result<(), MemoryRefused> {
        if self.try_hold(bytes) { Ok(()) } else { Err(self.refuse()) }
    }

    /// Like [`MemoryCharge::hold`], but may exceed the limit by an eighth. For memory that cannot be
    /// spilled: a sort fills the whole budget before it spills, and must still be able to emit rows.
    pub fn hold_with_reserve(&mut self, bytes: usize) -> Result<(), MemoryRefused> {
        let (before, limit) = (self.bytes, self.budget.bytes_max);
        self.hold_anyway(bytes);
        if bytes <= before || self.budget.used() <= limit.saturating_add(limit / 8) {
            return Ok(());
        }
        self.hold_anyway(before);
        Err(self.refuse())
    }

    /// Counts that there was not enough, and gives the error for it.
    pub fn refuse(&self) -> MemoryRefused {
        let budget = &self.budget;
        budget.share(self.user).map(|share| share.refused.fetch_add(1, Ordering::Relaxed));
        MemoryRefused { used: budget.used(), bytes_max: budget.bytes_max }
    }

    /// Has so many bytes from now on, whatever is left: for what is there already, and for so little
    /// that refusing it would only keep an operator out.
    pub fn hold_anyway(&mut self, bytes: usize) {
        self.budget.take_anyway(self.user, bytes.saturating_sub(self.bytes));
        self.budget.give_back(self.user, self.bytes.saturating_sub(bytes));
        self.bytes = bytes;
    }
}

impl Drop for MemoryCharge {
    fn drop(&mut self) {
        self.budget.give_back(self.user, self.bytes);
    }
}

/// There is no memory left for this request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryRefused {
    used: usize,
    bytes_max: usize,
}

impl fmt::Display for MemoryRefused {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let MemoryRefused { used, bytes_max } = self;
        write!(
            out,
            "requests take {used} of the {bytes_max} bytes of memory that they may take together \
             (memory.requestsGB); try again later"
        )
    }
}

impl From<MemoryRefused> for CommandError {
    /// Whoever is refused has changed nothing, and may send the same again.
    fn from(refused: MemoryRefused) -> CommandError {
        CommandError::new(Code::IngressRequestRateLimitExceeded, refused.to_string())
            .with_label("SystemOverloadedError")
            .with_label("RetryableError")
    }
}

#[cfg(test)]
mod tests {
    use super::{MemoryBudget, MemoryCharge, MemoryUser};
    use std::sync::Arc;

    fn bytes_of(budget: &MemoryBudget, user: MemoryUser) -> usize {
        budget.shares().find(|share| share.user == user).expect("a share").bytes
    }

    #[test]
    fn what_is_held_counts_until_it_is_dropped() {
        let budget = Arc::new(MemoryBudget::new(100));
        let mut sort = MemoryCharge::new(&budget, MemoryUser::Stages);
        let mut cursor = MemoryCharge::new(&budget, MemoryUser::Cursors);
        assert!(sort.try_hold(40) && cursor.try_hold(50));
        assert_eq!((budget.used(), bytes_of(&budget, MemoryUser::Stages)), (90, 40));
        assert!(sort.try_hold(10));
        assert_eq!((budget.used(), bytes_of(&budget, MemoryUser::Stages)), (60, 10));
        drop(cursor);
        assert_eq!((budget.used(), bytes_of(&budget, MemoryUser::Cursors)), (10, 0));
        drop(sort);
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn the_newest_is_refused_and_keeps_what_it_has() {
        let budget = Arc::new(MemoryBudget::new(100));
        let mut old = MemoryCharge::new(&budget, MemoryUser::Stages);
        let mut new = MemoryCharge::new(&budget, MemoryUser::Replies);
        assert!(old.try_hold(90) && new.try_hold(10));
        assert!(!new.try_hold(11));
        let error = quire_errors::CommandError::from(new.hold(usize::MAX).unwrap_err());
        assert_eq!(error.labels(), ["SystemOverloadedError", "RetryableError"]);
        assert_eq!((new.bytes(), budget.used()), (10, 100));
        let refused: Vec<u64> = budget.shares().map(|share| share.refused).collect();
        assert_eq!(refused, [0, 1, 0, 0, 0, 0]);
        new.hold_anyway(50);
        assert_eq!(budget.used(), 140, "what is there is there");
        assert!(!old.try_hold(91) && old.try_hold(80), "less is always possible");
    }

    #[test]
    fn one_at_a_time_goes_beyond_the_total() {
        let budget = Arc::new(MemoryBudget::new(100));
        let first = budget.overdraw();
        assert!(first.is_some() && budget.overdraw().is_none());
        drop(first);
        assert!(budget.overdraw().is_some());
    }

    #[test]
    fn many_threads_never_have_more_than_there_is_and_leave_nothing() {
        let budget = Arc::new(MemoryBudget::new(1000));
        std::thread::scope(|scope| {
            for thread in 1..=4 {
                let budget = &budget;
                scope.spawn(move || {
                    for round in 0..1000 {
                        let mut charge = MemoryCharge::new(budget, MemoryUser::Stages);
                        if charge.try_hold(thread * 100 + round % 100) {
                            assert!(bytes_of(budget, MemoryUser::Stages) <= 1000);
                        }
                    }
                });
            }
        });
        assert_eq!(budget.used(), 0);
    }
}
