//! Samples the server's metrics for `quireMetricsHistory`.

use quire_bson::DateTime;
use quire_replset::MemberState;
use quire_server_state::Server;
use quire_tasks::{Next, Task};
use quire_telemetry::history::{ActivityMeter, SAMPLE_INTERVAL, SampledActivity, ServerSample};
use std::io;
use std::sync::Arc;
use std::time::Instant;

/// Starts the task that records samples. It has its own thread, because it queries the file system.
pub fn record_samples(server: &Arc<Server>) -> io::Result<()> {
    let sampled = server.clone();
    let mut meter = ActivityMeter::default();
    let mut previous = server.info().started;

    server.tasks().spawn_thread(Task::new("metrics-history"), move || {
        let now = Instant::now();
        let activity = meter.measure(sampled.counters(), now.duration_since(previous));
        previous = now;

        sampled.counters().history.push(sample(&sampled, activity));
        Ok(Next::After(SAMPLE_INTERVAL))
    })?;
    Ok(())
}

fn sample(server: &Server, activity: SampledActivity) -> ServerSample {
    let group = server.groups().replicated();
    let (engine, replica) = (group.documents.engine_stats(), group.replica().stats());
    let set = server.replica_set().map(|set| set.stats());
    let members = set.iter().flat_map(|set| &set.members);
    let primary = members.clone().find(|member| member.state == MemberState::Primary);
    let lag_seconds = members.filter_map(|member| set.as_ref()?.lag_seconds(member)).max();
    ServerSample {
        time_millis: DateTime::now().timestamp_millis(),
        activity,
        resident_bytes: server.host().memory().resident,
        cache_bytes: engine.cache_bytes,
        data_bytes: engine.disk_bytes,
        log_bytes: replica.log.disk_bytes,
        disk: server.host().disk(),
        connections: server.host().connections().current,
        lag_seconds,
        term: replica.term.0,
        primary: primary.map(|member| member.host.to_string()),
    }
}
