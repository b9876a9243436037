//! A single fail point: its mode, its data and the number of times it was entered.
//!
//! A disabled fail point costs one relaxed load. Only evaluations that pass the caller's condition
//! are counted.

use crate::fields::PointFields;
use crate::mode::FailPointMode;
use parking_lot::Mutex;
use quire_bson::{DocBuf, Document, RawDoc, doc};
use quire_errors::Result;
use std::collections::hash_map::RandomState;
use std::future::Future;
use std::hash::BuildHasher;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Poll, Waker};

pub trait FailPointData: Sized + Send + Sync + 'static {
    fn read(fields: &mut PointFields<'_>) -> Result<Self>;
}

impl FailPointData for () {
    fn read(_fields: &mut PointFields<'_>) -> Result<()> {
        Ok(())
    }
}

#[derive(Debug)]
pub struct FailPoint<D> {
    is_on: AtomicBool,
    state: Mutex<State<D>>,
}

#[derive(Debug)]
struct State<D> {
    mode: FailPointMode,
    set: Option<Configured<D>>,
    entered: u64,
    random: u64,
    waiting: Vec<Waker>,
}

/// The data of an enabled fail point, both parsed and as the original BSON.
#[derive(Debug)]
struct Configured<D> {
    data: Arc<D>,
    report: DocBuf,
}

impl<D> Default for FailPoint<D> {
    fn default() -> FailPoint<D> {
        let state = State {
            mode: FailPointMode::Off,
            set: None,
            entered: 0,
            random: seed(),
            waiting: Vec::new(),
        };
        FailPoint { is_on: AtomicBool::new(false), state: Mutex::new(state) }
    }
}

/// Returns a random non-zero seed. `RandomState` is the standard library's only source of
/// randomness.
fn seed() -> u64 {
    RandomState::new().hash_one(0) | 1
}

impl<D> FailPoint<D> {
    /// Returns whether the fail point is enabled. Any request sent after `configureFailPoint` has
    /// replied sees the new setting.
    #[inline]
    pub fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// Evaluates the fail point. If it is enabled and its mode lets it trigger this time, returns
    /// its data.
    #[inline]
    pub fn enter(&self) -> Option<Arc<D>> {
        self.enter_if(|_| true)
    }

    /// Like `enter`, but only if `applies` accepts the fail point's data. Otherwise the evaluation
    /// does not count towards `times` or `skip`.
    #[inline]
    pub fn enter_if(&self, applies: impl FnOnce(&D) -> bool) -> Option<Arc<D>> {
        if !self.is_on() {
            return None;
        }
        self.enter_slowly(applies)
    }

    #[cold]
    fn enter_slowly(&self, applies: impl FnOnce(&D) -> bool) -> Option<Arc<D>> {
        let mut state = self.state.lock();
        let data = state.set.as_ref()?.data.clone();
        if !applies(&data) {
            return None;
        }
        let State { mode, random, .. } = &mut *state;
        let is_entered = mode.decide(|| next_random(random));
        if !state.mode.is_on() {
            // The fail point has triggered for the last time, so disable it. Waiters are woken
            // below.
            state.set = None;
            self.is_on.store(false, Ordering::Relaxed);
        }
        if !is_entered {
            return None;
        }
        state.entered = state.entered.saturating_add(1);
        let waiting = std::mem::take(&mut state.waiting);
        drop(state);
        waiting.into_iter().for_each(Waker::wake);
        Some(data)
    }

    /// Waits until the fail point is disabled, for faults that hang until the test releases them.
    pub async fn until_off(&self) {
        std::future::poll_fn(|cx| {
            let mut state = self.state.lock();
            match state.set {
                None => Poll::Ready(()),
                Some(_) => state.wait(cx.waker()),
            }
        })
        .await;
    }

    /// Returns how often the fail point was entered since the node started.
    pub fn entered(&self) -> u64 {
        self.state.lock().entered
    }
}

impl<D> State<D> {
    /// Registers a waker for the next time the fail point is entered or configured.
    fn wait<T>(&mut self, waker: &Waker) -> Poll<T> {
        if !self.waiting.iter().any(|waiting| waiting.will_wake(waker)) {
            self.waiting.push(waker.clone());
        }
        Poll::Pending
    }
}

/// A xorshift generator, which is good enough for probabilistic faults.
fn next_random(state: &mut u64) -> u64 {
    *state ^= *state << 13;
    *state ^= *state >> 7;
    *state ^= *state << 17;
    *state
}

/// A type-erased fail point, for configuring it by name.
pub trait FailPointControl: Send + Sync {
    /// Sets the mode and data, and returns how often the fail point has been entered. Invalid data
    /// leaves it unchanged.
    fn configure(&self, mode: FailPointMode, data: RawDoc<'_>) -> Result<u64>;

    /// Waits until the fail point has been entered `times` times since the node started.
    fn wait_until_entered(&self, times: u64) -> Pin<Box<dyn Future<Output = ()> + Send + '_>>;

    /// Returns the mode and data as reported by `getParameter` and the log.
    fn report(&self) -> Document;
}

impl<D: FailPointData> FailPointControl for FailPoint<D> {
    fn configure(&self, mode: FailPointMode, data: RawDoc<'_>) -> Result<u64> {
        let set = match mode.is_on() {
            true => Some(Configured { data: Arc::new(parse(data)?), report: data.into() }),
            false => None,
        };
        let mut state = self.state.lock();
        self.is_on.store(set.is_some(), Ordering::Relaxed);
        state.mode = if set.is_some() { mode } else { FailPointMode::Off };
        state.set = set;
        let entered = state.entered;
        let waiting = std::mem::take(&mut state.waiting);
        drop(state);
        waiting.into_iter().for_each(Waker::wake);
        Ok(entered)
    }

    fn wait_until_entered(&self, times: u64) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(std::future::poll_fn(move |cx| {
            let mut state = self.state.lock();
            if state.entered >= times {
                return Poll::Ready(());
            }
            state.wait(cx.waker())
        }))
    }

    fn report(&self) -> Document {
        let state = self.state.lock();
        let data = state.set.as_ref().map(|set| set.report.as_raw().to_document());
        doc! { "mode": state.mode.number(), "data": data.unwrap_or_default() }
    }
}

fn parse<D: FailPointData>(data: RawDoc<'_>) -> Result<D> {
    let mut fields = PointFields::new(data);
    let read = D::read(&mut fields)?;
    fields.finish()?;
    Ok(read)
}

#[cfg(test)]
mod tests;
