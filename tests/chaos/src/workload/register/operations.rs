//! The operations of the linearizable register workload.

use super::super::{Worker, unless_rejected};
use mongodb::Collection;
use mongodb::bson::{Document, doc};
use mongodb::error::Result;
use mongodb::options::ReadConcern;
use quire_checkers::RegisterAction;
use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

const DUPLICATE_KEY: i32 = 11000;

/// The collection that holds registers, and the field that identifies them.
#[derive(Clone, Copy, Debug)]
pub(super) struct RegisterLocation {
    pub(super) collection: &'static str,
    pub(super) key: &'static str,
}

type Running = Pin<Box<dyn Future<Output = Result<RegisterAction>> + Send>>;

pub(super) struct RegisterRequest {
    pub(super) name: &'static str,
    /// The action to record as possibly applied if no reply arrives. `None` for a read.
    pub(super) unanswered: Option<RegisterAction>,
    pub(super) running: Running,
}

struct Target {
    collection: Collection<Document>,
    filter: Document,
    value: i64,
}

impl RegisterRequest {
    pub(super) fn any(
        worker: &mut Worker,
        location: RegisterLocation,
        register: &str,
        expected: Option<i64>,
    ) -> RegisterRequest {
        let target = Target {
            collection: worker.collection(location.collection),
            filter: doc! { location.key: register },
            value: worker.shared.new_value(),
        };
        match (worker.random.below(20), expected) {
            (0..=6, _) => target.read(),
            (7..=8, _) => target.update(),
            (9, _) => target.replace(),
            (10..=11, _) => target.find_and_update(),
            (12..=13, _) => target.find_and_delete(),
            (14, _) => target.delete(),
            (15..=16, _) | (_, None) => target.insert(),
            (_, Some(expected)) => target.swap(expected),
        }
    }
}

impl Target {
    fn document(&self) -> Document {
        let mut document = self.filter.clone();
        document.insert("value", self.value);
        document
    }

    fn read(self) -> RegisterRequest {
        let running = async move {
            let finding = self.collection.find_one(self.filter);
            let finding = finding.read_concern(ReadConcern::linearizable());
            let found = finding.max_time(Duration::from_secs(4)).await?;
            Ok(RegisterAction::Read(found.as_ref().and_then(value_in)))
        };
        RegisterRequest { name: "read", unanswered: None, running: Box::pin(running) }
    }

    fn update(self) -> RegisterRequest {
        let action = RegisterAction::Write(self.value);
        let unanswered = Some(action.clone());
        let running = async move {
            let update = doc! { "$set": { "value": self.value } };
            self.collection.update_one(self.filter, update).upsert(true).await?;
            Ok(action)
        };
        RegisterRequest { name: "update", unanswered, running: Box::pin(running) }
    }

    fn replace(self) -> RegisterRequest {
        let action = RegisterAction::Write(self.value);
        let unanswered = Some(action.clone());
        let running = async move {
            let document = self.document();
            self.collection.replace_one(self.filter, document).upsert(true).await?;
            Ok(action)
        };
        RegisterRequest { name: "replace", unanswered, running: Box::pin(running) }
    }

    fn swap(mut self, from: i64) -> RegisterRequest {
        let to = self.value;
        self.filter.insert("value", from);
        let running = async move {
            let update = doc! { "$set": { "value": to } };
            let result = self.collection.update_one(self.filter, update).await?;
            Ok(RegisterAction::Swap { from, to, swapped: Some(result.matched_count == 1) })
        };
        let unanswered = Some(RegisterAction::Swap { from, to, swapped: None });
        RegisterRequest { name: "swap", unanswered, running: Box::pin(running) }
    }

    fn insert(self) -> RegisterRequest {
        let value = self.value;
        let running = async move {
            let inserting = self.collection.insert_one(self.document()).await;
            let inserted = unless_rejected(inserting, DUPLICATE_KEY)?.is_some();
            Ok(RegisterAction::Insert { value, inserted: Some(inserted) })
        };
        let unanswered = Some(RegisterAction::Insert { value, inserted: None });
        RegisterRequest { name: "insert", unanswered, running: Box::pin(running) }
    }

    fn find_and_update(self) -> RegisterRequest {
        let to = Some(self.value);
        let running = async move {
            let update = doc! { "$set": { "value": self.value } };
            let found = self.collection.find_one_and_update(self.filter, update).upsert(true);
            let found = found.await?.as_ref().and_then(value_in);
            Ok(RegisterAction::Exchange { to, found: Some(found) })
        };
        let unanswered = Some(RegisterAction::Exchange { to, found: None });
        RegisterRequest { name: "find and update", unanswered, running: Box::pin(running) }
    }

    fn find_and_delete(self) -> RegisterRequest {
        let running = async move {
            let found = self.collection.find_one_and_delete(self.filter).await?;
            let found = Some(found.as_ref().and_then(value_in));
            Ok(RegisterAction::Exchange { to: None, found })
        };
        let unanswered = Some(RegisterAction::Exchange { to: None, found: None });
        RegisterRequest { name: "find and delete", unanswered, running: Box::pin(running) }
    }

    fn delete(self) -> RegisterRequest {
        let running = async move {
            let result = self.collection.delete_one(self.filter).await?;
            Ok(RegisterAction::Remove { removed: Some(result.deleted_count == 1) })
        };
        let unanswered = Some(RegisterAction::Remove { removed: None });
        RegisterRequest { name: "delete", unanswered, running: Box::pin(running) }
    }
}

fn value_in(document: &Document) -> Option<i64> {
    document.get_i64("value").ok()
}
