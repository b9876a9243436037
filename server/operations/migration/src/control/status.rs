//! Builds the reply of `quireMigrationStatus`.

use crate::state::{HEARTBEAT_MILLIS, MigrationProgress, MigrationState, Phase, encode};
use quire_bson::{Bson, Document, doc};
use quire_documents::Catalog;
use quire_errors::Result;
use quire_server_state::Server;

/// Reports the migration's phase, progress and errors. It reads only replicated records, so it
/// works on any member.
pub fn status(server: &Server) -> Result<Document> {
    let Some(state) = MigrationState::read(server)? else {
        return Ok(doc! { "phase": "none" });
    };
    let progress = MigrationProgress::read(server)?;
    let status = Status { state, progress, now_millis: server.now_millis() };
    let catalog = server.groups().replicated().documents.catalog();

    let mut reply = doc! {
        "phase": status.phase_name()?,
        "source": &status.state.source_hosts,
        "collections": status.collection_counts(&catalog),
        "bytes": { "copied": status.progress.copied_bytes, "total": status.total_bytes() },
        "changes": status.progress.changes,
        "verifying": status.state.verifying.is_some(),
    };
    status.append_replication(&mut reply);
    status.append_outcomes(&mut reply);
    Ok(reply)
}

struct Status {
    state: MigrationState,
    progress: MigrationProgress,
    now_millis: i64,
}

impl Status {
    fn is_copied(&self) -> bool {
        self.progress.is_copied() && self.state.recopy.is_empty()
    }

    /// Returns whether the current phase replicates continuously, in either direction.
    fn is_replicating(&self) -> bool {
        match self.state.phase {
            Phase::Following => !self.state.is_one_time_copy,
            Phase::Switched => self.state.cutover.keeps_way_back,
            _ => false,
        }
    }

    fn phase_name(&self) -> Result<Bson> {
        match self.state.phase {
            Phase::Following if !self.is_copied() => Ok("copying".into()),
            Phase::Following if self.state.is_one_time_copy => Ok("copied".into()),
            phase => encode(&phase),
        }
    }

    fn collection_counts(&self, catalog: &Catalog) -> Document {
        let mut total = 0_i64;
        let mut copied = 0_i64;
        for collection in catalog.collections() {
            let namespace = &collection.namespace;
            if collection.is_view() || !self.state.filter.selects(namespace) {
                continue;
            }

            total += 1;
            if !self.progress.is_pending(collection.id) && !self.progress.is_stale(namespace) {
                copied += 1;
            }
        }

        doc! { "copied": copied, "total": total }
    }

    /// Returns the size of the whole copy: an estimate while it runs, and the actual size after.
    fn total_bytes(&self) -> i64 {
        let copied = self.progress.copied_bytes;
        if self.is_copied() { copied } else { self.progress.total_bytes.max(copied) }
    }

    /// Returns the replication lag. The time by which the job's heartbeat is overdue counts as lag,
    /// so that a stalled job does not appear up to date.
    fn lag_millis(&self) -> i64 {
        let since_update = self.now_millis - self.progress.updated_millis;
        let overdue = (since_update - 2 * HEARTBEAT_MILLIS).max(0);
        self.progress.lag_millis.saturating_add(overdue)
    }

    /// Estimates the remaining duration of the copy from its average speed so far.
    fn remaining_seconds(&self) -> Option<i64> {
        let copied = self.progress.copied_bytes;
        if self.is_copied() || copied <= 0 {
            return None;
        }

        let remaining_ratio = (self.total_bytes() - copied) as f64 / copied as f64;
        let elapsed_millis = (self.now_millis - self.progress.started_millis) as f64;
        Some((remaining_ratio * elapsed_millis / 1000.0) as i64)
    }

    /// Appends the lag, the position and the other replication fields that apply to the phase.
    fn append_replication(&self, reply: &mut Document) {
        let is_replicating = self.is_replicating();
        let is_caught_up = self.progress.caught_up_version == self.state.version;

        append_optional(reply, "lagMillis", is_replicating.then(|| self.lag_millis()));
        append_optional(reply, "estimatedSeconds", self.remaining_seconds());
        append_optional(reply, "caughtUp", is_replicating.then_some(is_caught_up));
        append_optional(reply, "position", self.progress.position);

        if self.state.phase == Phase::Switched {
            reply.insert("wayBack", self.state.cutover.keeps_way_back);
            reply.insert("sourceLocked", self.state.cutover.lock);
        }
    }

    /// Appends the current errors, and the results of the last cut-over and verification.
    fn append_outcomes(self, reply: &mut Document) {
        let Status { state, progress, .. } = self;

        append_optional(reply, "pauseMillis", state.pause_millis);
        if state.stopped.is_none() && state.phase != Phase::Returned {
            append_optional(reply, "retrying", progress.retrying);
        }
        append_optional(reply, "error", state.stopped);
        append_optional(reply, "cutoverError", state.cutover_error);
        append_optional(reply, "verification", state.verification);
    }
}

fn append_optional(reply: &mut Document, name: &str, value: Option<impl Into<Bson>>) {
    if let Some(value) = value {
        reply.insert(name, value);
    }
}
