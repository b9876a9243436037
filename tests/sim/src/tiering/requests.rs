//! Interleaves blocking functions at each bucket request, and injects faults.
//!
//! Suspension by replay: a function runs against the replies that it has received so far. Its next
//! request is recorded and fails, and the function runs again once that request has a reply.

use super::{Process, State};
use crate::options::MILLI;
use parking_lot::Mutex;
use quire_object_store::{Bucket, BucketError, BucketResult, Bytes};
use std::collections::BTreeSet;
use std::task::Poll;
use std::{future, io, mem, slice};

/// An object's name and new content. `None` deletes the object.
pub(super) type BucketWrite = (String, Option<Bytes>);

enum Request {
    /// Reads the objects whose names have this prefix.
    Read(String),
    Barrier,
    /// Must be a function's last request. It is not replayed, because `publish` mutates its holder.
    Write(Vec<BucketWrite>),
}

#[derive(Default)]
struct Reply {
    objects: Vec<(String, Bytes)>,
    members: Option<BTreeSet<u64>>,
}

pub(super) struct ReplayBucket<'a> {
    replies: Mutex<slice::Iter<'a, Reply>>,
    next: Mutex<Option<Request>>,
    /// A planted bug's outdated listing.
    pub holders: Option<Vec<String>>,
}

impl ReplayBucket<'_> {
    fn request(&self, request: Request) -> BucketResult<&Reply> {
        self.replies.lock().next().ok_or_else(|| {
            assert!(self.next.lock().replace(request).is_none(), "request after a write or error");
            BucketError::Other(String::new())
        })
    }

    pub fn confirm_members(&self) -> BucketResult<Option<BTreeSet<u64>>> {
        Ok(self.request(Request::Barrier)?.members.clone())
    }
}

impl Bucket for ReplayBucket<'_> {
    fn get(&self, name: &str) -> BucketResult<Option<Bytes>> {
        Ok(self.request(Request::Read(name.into()))?.objects.first().map(|it| it.1.clone()))
    }

    fn list(&self, directory: &str) -> BucketResult<Vec<String>> {
        if let ("holders", Some(names)) = (directory, &self.holders) {
            return Ok(names.clone());
        }
        let reply = self.request(Request::Read(directory.into()))?;
        Ok(reply.objects.iter().map(|it| it.0.clone()).collect())
    }

    fn put(&self, name: &str, content: Bytes) -> BucketResult<()> {
        let _ = self.request(Request::Write(vec![(name.into(), Some(content))]));
        Ok(())
    }

    fn delete(&self, names: &[String]) -> BucketResult<()> {
        let _ = self.request(Request::Write(names.iter().map(|it| (it.clone(), None)).collect()));
        Ok(())
    }

    fn replace(&self, _: &str, _: Option<&[u8]>, _: Bytes) -> BucketResult<bool> {
        unreachable!("the liveness protocol uses no conditional writes")
    }
}

impl Process {
    /// Yields for one step, or occasionally for up to twice the grace period.
    pub(super) async fn pause(&self) {
        let limit = if self.state.borrow_mut().is_faulty() { 600 * MILLI } else { 0 };
        self.sleep_up_to(limit).await;
    }

    pub(super) async fn sleep_up_to(&self, limit: u64) {
        let duration = self.state.borrow_mut().random.below(limit);
        let (end, mut has_yielded) = (self.state.borrow().now + duration, false);
        future::poll_fn(|_| {
            let state = self.state.borrow();
            let is_over = state.now >= end || state.fault_rate == 0;
            if mem::replace(&mut has_yielded, true) && is_over {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
    }

    /// Runs `function`, and yields around its requests. Returns `None` if one of them fails.
    pub(super) async fn call<T>(
        &self,
        mut function: impl FnMut(&mut ReplayBucket<'_>) -> io::Result<T>,
    ) -> Option<T> {
        let (mut replies, mut true_members) = (Vec::new(), None);
        loop {
            let mut bucket =
                ReplayBucket { replies: replies.iter().into(), next: None.into(), holders: None };
            let outcome = function(&mut bucket).ok();
            let request = bucket.next.into_inner();
            self.pause().await;
            let (state, mut reply) = (&mut *self.state.borrow_mut(), Reply::default());
            match request {
                None => return outcome,
                Some(Request::Write(writes)) => {
                    true_members.inspect(|members| state.condemn(&writes, members));
                    return state.write(writes).and(outcome);
                }
                Some(_) if state.is_faulty() => return None,
                Some(Request::Read(prefix)) => {
                    let objects = state.objects.range(prefix.clone()..prefix + "~");
                    reply.objects = objects.map(|it| (it.0.clone(), it.1.clone())).collect();
                }
                Some(Request::Barrier) => {
                    true_members = Some(state.members.clone());
                    let leads = state.leader.1 == self.node
                        && state.stores[&self.node].status.writable_term.is_some();
                    reply.members = leads.then(|| state.members.clone());
                }
            }
            replies.push(reply);
        }
    }
}

impl State {
    fn is_faulty(&mut self) -> bool {
        self.random.chance(self.fault_rate)
    }

    /// Records a collector's decision. `members` is the true membership at its read barrier.
    fn condemn(&mut self, deletions: &[BucketWrite], members: &BTreeSet<u64>) {
        for node in self.stores.keys().filter(|it| !members.contains(it)) {
            let prefix = format!("holders/{node:016x}");
            if deletions.iter().any(|it| it.0.starts_with(&prefix)) {
                self.expired.insert(*node, self.now);
            }
        }
        self.condemned.extend(deletions.iter().map(|it| it.0.clone()));
        self.check_stores();
    }

    /// If the request fails, each of its writes is independently applied, delayed or lost.
    fn write(&mut self, writes: Vec<BucketWrite>) -> Option<()> {
        let fails = self.random.chance(4 * self.fault_rate);
        for write in writes {
            match if fails { self.random.below(3) } else { 0 } {
                0 => self.delayed.push((self.now, write)),
                1 => self.delayed.push((self.now + self.random.below(4_000 * MILLI), write)),
                _ => {}
            }
        }
        self.deliver_delayed_writes();
        (!fails).then_some(())
    }

    pub(super) fn deliver_delayed_writes(&mut self) {
        for (_, (name, content)) in self.delayed.extract_if(.., |it| it.0 <= self.now) {
            match content {
                Some(content) => self.objects.insert(name, content),
                None => self.objects.remove(&name),
            };
        }
    }
}
