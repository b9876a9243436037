//! Detects requests that may run JavaScript.
//!
//! A script blocks its thread, so it must not share one with other clients. Detection searches the
//! request, its views and its cursor for JavaScript operator names. A script that it misses, as in a
//! joined view, hands off its Tokio worker when it starts.

use quire_bson::{RawDoc, RawValue};
use quire_execution::view_has_scripts;
use quire_protocol::Request;
use quire_request::command::Authorization;
use quire_server_state::Server;
use quire_server_state::views::DEPTH_MAX;

/// The JavaScript operators, as NUL-terminated BSON field names.
const NAMES: [&[u8]; 3] = [b"$where\0", b"$function\0", b"$accumulator\0"];

/// A longer view is assumed to have scripts. The search cannot be interrupted, and precedes authentication.
const VIEW_BYTES_MAX: usize = 1 << 20;

/// The spellings of `mapReduce`, which always runs JavaScript.
const MAP_REDUCE: [&str; 2] = ["mapReduce", "mapreduce"];

/// Returns whether a request may run JavaScript. Always false if scripting is disabled.
pub fn may_run_scripts(server: &Server, request: &Request) -> bool {
    if server.script_engine().is_none() {
        return false;
    }
    match request.command_name() {
        "insert" => false,
        name if MAP_REDUCE.contains(&name) => true,
        "explain" if MAP_REDUCE.contains(&explained_name(request.body())) => true,
        "getMore" => match request.body().nth(0).map(|element| element.value()) {
            Some(RawValue::Int64(id)) => server.cursors().runs_scripts(id),
            _ => false,
        },
        name => {
            let has_scripts = contains_scripts(request) || reads_view_with_scripts(server, request);
            has_scripts && !is_public_command(server, name)
        }
    }
}

fn explained_name(body: RawDoc<'_>) -> &str {
    let command = body.nth(0).and_then(|element| element.value().as_document());
    command.and_then(|command| command.nth(0)).map_or("", |element| element.key())
}

/// Returns whether a command needs no authentication. Such commands never run scripts, and some can
/// wait indefinitely, so they must not occupy the script threads.
fn is_public_command(server: &Server, name: &str) -> bool {
    let known = server.commands().find(name).map(|known| known.properties.authorization);
    matches!(known, Some(Authorization::Anyone))
}

fn contains_scripts(request: &Request) -> bool {
    mentions_script_operator(request.body())
        || request
            .sequences()
            .any(|sequence| sequence.documents.clone().any(mentions_script_operator))
}

fn mentions_script_operator(doc: RawDoc<'_>) -> bool {
    let bytes = doc.as_bytes();
    memchr::memchr_iter(b'$', bytes).any(|at| {
        let rest = bytes.get(at..).unwrap_or_default();
        // `$` is common in requests, so check the next byte before comparing names.
        let may_be_one = matches!(rest.get(1), Some(b'w' | b'f' | b'a'));
        may_be_one && NAMES.iter().any(|name| rest.starts_with(name))
    })
}

fn reads_view_with_scripts(server: &Server, request: &Request) -> bool {
    let Some(RawValue::String(name)) = request.body().nth(0).map(|element| element.value()) else {
        return false;
    };
    let catalog = server.groups().of(request.database()).documents.catalog();
    let mut name = name;
    for _ in 0..DEPTH_MAX {
        let found = catalog.find_by_name(request.database(), name);
        let Some(view) = found.filter(|collection| collection.is_view()) else { return false };
        let pipeline =
            view.option("pipeline").and_then(RawValue::as_array).unwrap_or(RawDoc::EMPTY);
        if pipeline.as_bytes().len() > VIEW_BYTES_MAX
            || view_has_scripts(view, || mentions_script_operator(pipeline))
        {
            return true;
        }
        name = view.option("viewOn").and_then(RawValue::as_str).unwrap_or_default();
    }
    false
}
