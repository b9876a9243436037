//! Replays a recording against other servers.
//!
//! Requests from all connections are sent one at a time, in the order of their recorded replies. If
//! request A originally waited for request B, A is therefore replayed after B and does not block.

use crate::comparison::{Comparison, ReplyDifference};
use crate::exchange::{Exchange, ExchangeOutcome};
use crate::findings::Findings;
use crate::id_mapping::IdMapping;
use crate::reader::{RecordingError, RecordingReader};
use crate::run_time::RunTime;
use quire_bson::Document;
use std::io::{self, Read};
use std::panic::resume_unwind;
use std::time::SystemTime;

/// A server that a recording can be replayed against.
pub trait ReplayTarget {
    /// Sends a command and returns its outcome. Fails only if the server is unreachable or violates
    /// the protocol.
    fn send_command(
        &mut self,
        application: Option<&str>,
        database: &str,
        command: &Document,
    ) -> io::Result<ExchangeOutcome<Document>>;
}

/// Replays one recording against one server, translating ids.
pub struct Player<S> {
    server: S,
    names: IdMapping,
    salt: u64,
    began: i64,
}

/// A replayed command and its outcome. Ids are translated for the target server.
struct Played {
    command: Document,
    answered: ExchangeOutcome<Document>,
    run: RunTime,
    /// `Err` if the reply differs from the recorded one.
    difference: Result<(), ReplyDifference>,
}

impl<S: ReplayTarget> Player<S> {
    /// Creates a player. `salt` is mixed into session ids and must differ between replays.
    pub fn new(server: S, salt: u64) -> Player<S> {
        Player { server, names: IdMapping::default(), salt, began: now_millis() }
    }

    fn play(&mut self, exchange: &Exchange, recorded_since: i64) -> Result<Played, RecordingError> {
        let mut own = exchange.command.clone();
        if let Ok(concern) = own.get_document_mut("readConcern") {
            // Remove `afterClusterTime`. Requests are replayed one at a time, so causal consistency
            // already holds.
            concern.remove("afterClusterTime");
        }
        self.names.renew_session(&own, self.salt);
        let mut command = own.clone();
        self.names.translate(&mut command);
        let application = exchange.application.as_deref();
        let answered = self.server.send_command(application, &exchange.database, &command);
        let answered = answered.map_err(RecordingError::ServerGone)?;
        let run = RunTime { began: self.began, now: now_millis() };
        let recorded = RunTime { began: recorded_since, now: exchange.at_millis };
        let mut comparison = Comparison { names: &mut self.names, runs: [recorded, run] };
        comparison.learn(&own, &command);
        let difference = comparison.responses(&command, &exchange.outcome, &answered);
        Ok(Played { command, answered, run, difference })
    }
}

/// Replays a recording against a server and compares its replies with the recorded ones.
pub fn replay<S: ReplayTarget>(
    recording: &mut RecordingReader<impl Read>,
    player: &mut Player<S>,
) -> Result<Findings, RecordingError> {
    let mut findings = Findings::default();
    while let Some(exchange) = next_played(recording)? {
        let played = player.play(&exchange, recording.start.at_millis)?;
        findings.record(&exchange, played.difference);
    }
    Ok(findings)
}

/// Replays a recording against several servers in lockstep, and returns how each server's replies
/// differ from the first server's. The recorded replies are used only to translate ids.
pub fn compare_servers<S: ReplayTarget + Send>(
    recording: &mut RecordingReader<impl Read>,
    players: &mut [Player<S>],
) -> Result<Vec<Findings>, RecordingError> {
    let mut compared: Vec<(IdMapping, Findings)> = Vec::new();
    compared.resize_with(players.len().saturating_sub(1), Default::default);
    while let Some(exchange) = next_played(recording)? {
        let played = play_to_all(players, &exchange, recording.start.at_millis)?;
        let Some((expected, others)) = played.split_first() else { break };
        for (found, (names, findings)) in others.iter().zip(&mut compared) {
            let mut comparison = Comparison { names, runs: [expected.run, found.run] };
            comparison.learn(&expected.command, &found.command);
            let (command, answered) = (&found.command, &expected.answered);
            findings.record(&exchange, comparison.responses(command, answered, &found.answered));
        }
    }
    Ok(compared.into_iter().map(|(_, findings)| findings).collect())
}

/// Sends one request to all servers concurrently, so that slow requests overlap.
fn play_to_all<S: ReplayTarget + Send>(
    players: &mut [Player<S>],
    exchange: &Exchange,
    recorded_since: i64,
) -> Result<Vec<Played>, RecordingError> {
    std::thread::scope(|scope| {
        let playing = players.iter_mut();
        let playing = playing.map(|one| scope.spawn(move || one.play(exchange, recorded_since)));
        let playing: Vec<_> = playing.collect();
        let played = playing.into_iter().map(|one| one.join());
        played.map(|played| played.unwrap_or_else(|defect| resume_unwind(defect))).collect()
    })
}

fn next_played(
    recording: &mut RecordingReader<impl Read>,
) -> Result<Option<Exchange>, RecordingError> {
    loop {
        match recording.next_exchange()? {
            Some(exchange) if is_disruptive(exchange.name()) => {}
            next => return Ok(next),
        }
    }
}

/// Returns whether a command could stop or reconfigure a server or replica set. Such commands are
/// not replayed.
fn is_disruptive(command: &str) -> bool {
    command.eq_ignore_ascii_case("shutdown") || command.starts_with("replSet")
}

fn now_millis() -> i64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests;
