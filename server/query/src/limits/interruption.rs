//! Computations that take long are asked for: they can be stopped, and others get their turn.
//!
//! Owns the question that every loop over what a client sent or stored asks by [`checkpoint`]. Whom it
//! is put to is a matter of the thread, not an argument of each function: whoever runs a computation
//! for a request names its [`Supervisor`] by [`supervised`]. There is no clock here. The process calls
//! [`time_passes`] every few milliseconds while anything computes, and between two calls a checkpoint
//! costs two loads and a comparison (elsewhere this is called epoch interruption).

use quire_errors::Result;
use quire_memory::{MemoryBudget, MemoryCharge, MemoryUser};
use std::cell::{Cell, RefCell};
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// Decides about the computations of one request.
pub trait Supervisor: Send + Sync {
    /// A computation begins on this thread. Until it ends, time passes.
    fn begins(&self) -> Result<()>;

    /// Some time has passed. Fails when the computation has to stop, and may keep the thread until it
    /// may go on.
    fn goes_on(&self) -> Result<()>;

    /// The thread is given back, be it for good or until the request has more to compute.
    fn ends(&self);

    /// The computation has put something into files, as it was too much for the memory.
    fn uses_disk(&self) {}

    /// The thread is waiting for another process, and uses no CPU until its next checkpoint.
    fn blocked(&self) {}

    /// The budget to which the request's working memory is charged.
    fn memory(&self) -> Option<&Arc<MemoryBudget>> {
        None
    }
}

/// Changes as time passes. Always odd, and so never [`NOTHING_ASKED`].
static EPOCH: AtomicU32 = AtomicU32::new(1);

/// The epoch of a thread on which nobody has come by a checkpoint yet.
const NOTHING_ASKED: u32 = 0;

thread_local! {
    /// The epoch in which the supervisor was asked last.
    static ASKED: Cell<u32> = const { Cell::new(NOTHING_ASKED) };
    static SUPERVISOR: RefCell<Option<Arc<dyn Supervisor>>> = const { RefCell::new(None) };
}

/// Lets the next checkpoint on each thread ask its supervisor.
pub fn time_passes() {
    EPOCH.fetch_add(2, Ordering::Relaxed);
}

/// Fails when the computation has to stop. To be called wherever a client decides how often a loop
/// turns, and how deep it nests.
#[inline]
pub fn checkpoint() -> Result<()> {
    let epoch = EPOCH.load(Ordering::Relaxed);
    if ASKED.get() == epoch { Ok(()) } else { ask(epoch) }
}

/// A [`checkpoint`] for a loop that cannot fail: it only lets other clients run. If the computation has to
/// stop, the next checkpoint reports it.
#[inline]
pub(crate) fn yield_point() {
    let _ = checkpoint();
}

#[cold]
fn ask(epoch: u32) -> Result<()> {
    let Some(supervisor) = SUPERVISOR.with_borrow(Option::clone) else {
        ASKED.set(epoch);
        return Ok(());
    };
    let answer = match ASKED.get() {
        NOTHING_ASKED => supervisor.begins(),
        _ => supervisor.goes_on(),
    };
    // Whoever was told to stop is told so again, should somebody have taken the failure for his own.
    ASKED.set(if answer.is_ok() { epoch } else { epoch ^ 1 << 31 });
    answer
}

/// Tells the supervisor that files are used.
pub(crate) fn note_disk_use() {
    SUPERVISOR.with_borrow(|supervisor| supervisor.iter().for_each(|it| it.uses_disk()));
}

/// Reports that this thread is waiting for another process, so that it delays neither connections nor other
/// computations. Call it after a [`checkpoint`], and repeatedly while the wait lasts.
pub fn note_blocked() {
    if let Some(supervisor) = SUPERVISOR.with_borrow(Option::clone) {
        supervisor.blocked();
    }
}

/// Returns an empty charge on the budget of the request that runs on this thread, if there is one.
pub(crate) fn request_charge() -> Option<MemoryCharge> {
    SUPERVISOR.with_borrow(|supervisor| {
        Some(MemoryCharge::new(supervisor.as_ref()?.memory()?, MemoryUser::Stages))
    })
}

/// Runs a part of a request's computations under its supervisor, which is there again afterwards.
pub fn supervised<T>(
    supervisor: &mut Option<Arc<dyn Supervisor>>,
    compute: impl FnOnce() -> T,
) -> T {
    let _restored = Supervision::begin(supervisor);
    compute()
}

/// Gives the thread back to whom it belonged, even if the computation panics.
struct Supervision<'s> {
    /// The supervisor before this one, for as long as this one is asked.
    before: &'s mut Option<Arc<dyn Supervisor>>,
    asked_before: u32,
}

impl Supervision<'_> {
    fn begin(supervisor: &mut Option<Arc<dyn Supervisor>>) -> Supervision<'_> {
        SUPERVISOR.with_borrow_mut(|current| mem::swap(current, supervisor));
        Supervision { before: supervisor, asked_before: ASKED.replace(NOTHING_ASKED) }
    }
}

impl Drop for Supervision<'_> {
    fn drop(&mut self) {
        let asked = ASKED.replace(self.asked_before);
        SUPERVISOR.with_borrow_mut(|current| mem::swap(current, self.before));
        if asked != NOTHING_ASKED
            && let Some(supervisor) = self.before
        {
            supervisor.ends();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Supervisor, checkpoint, supervised, time_passes};
    use quire_errors::{CommandError, Result};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

    /// Counts what it is told, and lets computations go on until it says no.
    #[derive(Default)]
    struct Counting {
        begun: AtomicU32,
        gone_on: AtomicU32,
        ended: AtomicU32,
        refuses: AtomicBool,
    }

    impl Supervisor for Counting {
        fn begins(&self) -> Result<()> {
            self.begun.fetch_add(1, Ordering::Relaxed);
            Ok(())
        }

        fn goes_on(&self) -> Result<()> {
            self.gone_on.fetch_add(1, Ordering::Relaxed);
            match self.refuses.load(Ordering::Relaxed) {
                true => Err(CommandError::internal("stopped")),
                false => Ok(()),
            }
        }

        fn ends(&self) {
            self.ended.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn counts(counting: &Counting) -> (u32, u32) {
        (counting.begun.load(Ordering::Relaxed), counting.ended.load(Ordering::Relaxed))
    }

    #[test]
    fn a_supervisor_hears_of_computations_and_not_of_what_asks_nothing() {
        let counting = Arc::new(Counting::default());
        let mut supervisor: Option<Arc<dyn Supervisor>> = Some(counting.clone());
        supervised(&mut supervisor, || {});
        assert_eq!(counts(&counting), (0, 0));
        supervised(&mut supervisor, || (0..1000).try_for_each(|_| checkpoint())).unwrap();
        assert_eq!(counts(&counting), (1, 1));
        checkpoint().unwrap();
        assert_eq!(counts(&counting), (1, 1), "the thread is nobody's again");
        assert!(supervisor.is_some());
    }

    #[test]
    fn who_has_to_stop_is_told_so_as_time_passes_and_at_each_checkpoint_from_then_on() {
        let counting = Arc::new(Counting::default());
        let mut supervisor: Option<Arc<dyn Supervisor>> = Some(counting.clone());
        supervised(&mut supervisor, || {
            checkpoint().unwrap();
            time_passes();
            checkpoint().unwrap();
            assert!(counting.gone_on.load(Ordering::Relaxed) >= 1);
            counting.refuses.store(true, Ordering::Relaxed);
            time_passes();
            assert!((0..3).all(|_| checkpoint().is_err()));
        });
    }

    #[test]
    fn one_computation_within_another_leaves_it_its_supervisor() {
        let (outer, inner) = (Arc::new(Counting::default()), Arc::new(Counting::default()));
        let mut of_outer: Option<Arc<dyn Supervisor>> = Some(outer.clone());
        let mut of_inner: Option<Arc<dyn Supervisor>> = Some(inner.clone());
        supervised(&mut of_outer, || {
            supervised(&mut of_inner, checkpoint).unwrap();
            assert_eq!((counts(&outer), counts(&inner)), ((0, 0), (1, 1)));
            checkpoint().unwrap();
        });
        assert_eq!((counts(&outer), counts(&inner)), ((1, 1), (1, 1)));
    }
}
