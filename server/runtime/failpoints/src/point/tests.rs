use super::{FailPoint, FailPointControl, FailPointData};
use crate::fields::PointFields;
use crate::mode::FailPointMode;
use quire_bson::{DocBuf, RawDoc, doc};
use quire_errors::Result;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Wake};

#[derive(Debug)]
struct Number(i64);

impl FailPointData for Number {
    fn read(fields: &mut PointFields<'_>) -> Result<Number> {
        Ok(Number(fields.integer("n")?.unwrap_or(0)))
    }
}

fn set(point: &FailPoint<Number>, mode: FailPointMode, n: i64) -> u64 {
    point.configure(mode, DocBuf::from(&doc! { "n": n }).as_raw()).unwrap()
}

#[test]
fn fail_point_returns_data_only_when_enabled() {
    let point = FailPoint::<Number>::default();
    assert!(!point.is_on() && point.enter().is_none());
    assert_eq!(set(&point, FailPointMode::AlwaysOn, 7), 0);
    assert_eq!(point.enter().map(|data| data.0), Some(7));
    assert_eq!(set(&point, FailPointMode::Off, 0), 1);
    assert!(!point.is_on() && point.enter().is_none());
}

#[test]
fn only_matching_evaluations_are_counted() {
    let point = FailPoint::<Number>::default();
    set(&point, FailPointMode::Times(2), 0);
    for _ in 0..5 {
        assert!(point.enter_if(|_| false).is_none());
    }
    assert!(point.enter().is_some() && point.enter().is_some());
    assert!(!point.is_on(), "the fail point disables itself");
    assert!(point.enter().is_none());
    set(&point, FailPointMode::Skip(1), 0);
    assert!(point.enter_if(|_| false).is_none());
    assert!(point.enter().is_none());
    assert!(point.enter().is_some());
    assert_eq!(point.entered(), 3, "skipped evaluations are not counted");
}

#[test]
fn entry_count_survives_reconfiguration() {
    let point = FailPoint::<Number>::default();
    set(&point, FailPointMode::AlwaysOn, 0);
    point.enter();
    assert_eq!(set(&point, FailPointMode::Times(1), 0), 1);
    point.enter();
    assert_eq!(set(&point, FailPointMode::Off, 0), 2);
}

#[test]
fn invalid_data_leaves_fail_point_unchanged() {
    let point = FailPoint::<Number>::default();
    set(&point, FailPointMode::AlwaysOn, 7);
    let unknown = DocBuf::from(&doc! { "m": 1 });
    assert_eq!(
        point.configure(FailPointMode::Times(1), unknown.as_raw()).unwrap_err().code().number(),
        2
    );
    assert_eq!(point.report(), doc! { "mode": 1, "data": { "n": 7_i64 } });
    point.configure(FailPointMode::Off, unknown.as_raw()).unwrap();
    assert_eq!(point.report(), doc! { "mode": 0, "data": {} });
}

#[test]
fn activation_rate_matches_probability() {
    let point = FailPoint::<()>::default();
    point.configure(FailPointMode::Random(0.25), RawDoc::EMPTY).unwrap();
    let entered = (0..10_000).filter(|_| point.enter().is_some()).count();
    assert!((2_000..3_000).contains(&entered), "{entered}");
}

#[derive(Default)]
struct Woken(AtomicU64);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn wait_until_entered_completes_at_count() {
    let point = FailPoint::<Number>::default();
    set(&point, FailPointMode::AlwaysOn, 0);
    let woken = Arc::new(Woken::default());
    let waker = woken.clone().into();
    let mut cx = Context::from_waker(&waker);
    let mut waiting = pin!(point.wait_until_entered(2));
    assert!(waiting.as_mut().poll(&mut cx).is_pending());
    point.enter();
    assert!(waiting.as_mut().poll(&mut cx).is_pending());
    point.enter();
    assert!(waiting.as_mut().poll(&mut cx).is_ready());
    assert_eq!(woken.0.load(Ordering::Relaxed), 2);
}

#[test]
fn concurrent_threads_share_times_budget() {
    let point = FailPoint::<Number>::default();
    set(&point, FailPointMode::Times(100), 0);
    let entered: usize = std::thread::scope(|scope| {
        let enter = || (0..100).filter(|_| point.enter().is_some()).count();
        let threads: Vec<_> = (0..4).map(|_| scope.spawn(enter)).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).sum()
    });
    assert_eq!((entered, point.entered()), (100, 100));
}

#[test]
fn until_off_ignores_reconfiguration() {
    let point = FailPoint::<Number>::default();
    set(&point, FailPointMode::AlwaysOn, 0);
    let woken = Arc::new(Woken::default());
    let waker = woken.clone().into();
    let mut cx = Context::from_waker(&waker);
    let mut waiting = pin!(point.until_off());
    assert!(waiting.as_mut().poll(&mut cx).is_pending());
    set(&point, FailPointMode::Skip(1), 1);
    assert!(waiting.as_mut().poll(&mut cx).is_pending());
    point.configure(FailPointMode::Off, RawDoc::EMPTY).unwrap();
    assert!(waiting.as_mut().poll(&mut cx).is_ready());
    assert_eq!(woken.0.load(Ordering::Relaxed), 2);
    assert!(pin!(point.until_off()).poll(&mut cx).is_ready());
}
