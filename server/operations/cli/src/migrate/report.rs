//! Formats the replies of the migration commands.
//!
//! A field that a reply omits counts as empty, zero or false.

use quire_bson::{Bson, Document};

pub(super) fn text<'a>(doc: &'a Document, name: &str) -> &'a str {
    doc.get_str(name).unwrap_or_default()
}

pub(super) fn number(doc: &Document, name: &str) -> i64 {
    doc.get_i64(name).unwrap_or_default()
}

fn items<'a>(doc: &'a Document, name: &str) -> &'a [Bson] {
    doc.get_array(name).map_or(&[], Vec::as_slice)
}

pub(super) fn is_set(doc: &Document, name: &str) -> bool {
    doc.get_bool(name).unwrap_or(false)
}

fn megabytes(bytes: i64) -> f64 {
    bytes as f64 / 1e6
}

/// Formats the findings of the check that precedes a migration.
pub(super) fn check(reply: &Document) -> String {
    let collections = number(reply, "collections");
    let size = megabytes(number(reply, "bytes"));
    let mut report = format!("Checked {collections} collections with {size:.1} MB.\n");

    for (label, field) in [("warning", "warnings"), ("error", "errors")] {
        for finding in items(reply, field).iter().filter_map(Bson::as_str) {
            report += &format!("  {label}: {finding}\n");
        }
    }
    report
}

/// Formats the progress as one line, without a line break.
pub(super) fn progress(status: &Document) -> String {
    let phase = if is_set(status, "verifying") { "verifying" } else { text(status, "phase") };
    let count = |unit, part| status.get_document(unit).map_or(0, |counts| number(counts, part));
    let mut line = format!(
        "{phase}: {}/{} collections, {:.1}/{:.1} MB",
        count("collections", "copied"),
        count("collections", "total"),
        megabytes(count("bytes", "copied")),
        megabytes(count("bytes", "total"))
    );

    if let Ok(lag) = status.get_i64("lagMillis") {
        line += &format!(", lag {:.1} s", lag as f64 / 1000.0);
    }
    if let Ok(seconds) = status.get_i64("estimatedSeconds") {
        line += &format!(", {}:{:02} left", seconds / 60, seconds % 60);
    }
    line
}

/// Formats the progress, recent events, and the operator's next step.
pub(super) fn status(status: &Document) -> String {
    if text(status, "phase") == "none" {
        return "There is no migration.\n".to_owned();
    }

    let mut report = format!("{}\n", progress(status));
    if let Ok(millis) = status.get_i64("pauseMillis") {
        report += &format!("The cut-over paused writes for {millis} ms.\n");
    }
    if let Ok(error) = status.get_str("cutoverError") {
        report += &format!("The last cut-over was undone: {error}\n");
    }
    if let Ok(error) = status.get_str("retrying") {
        report += &format!("Retrying after: {error}\n");
    }

    report + advice(status) + "\n"
}

/// Returns which side accepts writes, and what the operator should do next.
fn advice(status: &Document) -> &'static str {
    match text(status, "phase") {
        _ if status.contains_key("error") => "Fix the error, then run 'quired migrate resume'.",
        "following" | "copied" => {
            "Quire serves reads. Next: 'quired migrate verify', then 'quired migrate cutover'."
        }
        "switched" if is_set(status, "sourceLocked") => {
            "Quire accepts writes, and MongoDB is locked. Move all applications, then unlock it \
             with 'quired migrate resume --unlock'."
        }
        "switched" if is_set(status, "wayBack") => {
            "Quire accepts writes and keeps MongoDB up to date. Move the applications.\n\
             Later: 'quired migrate finish', or 'quired migrate cutover --back'."
        }
        "switched" => {
            "Quire accepts writes. Move the applications, then run 'quired migrate finish'."
        }
        "returned" => {
            "MongoDB accepts writes again. Move the applications back, then run \
             'quired migrate finish'."
        }
        "catchingUp" | "finishing" => "Quire accepts writes.",
        _ => "Quire rejects writes.",
    }
}

/// Formats the result of a verification: the differences in the data, then the replayed queries.
pub(super) fn verification(result: &Document) -> String {
    let mut report = format!(
        "Compared {} documents in {} collections: {} differences.\n",
        number(result, "documents"),
        number(result, "collections"),
        number(result, "differenceCount")
    );

    for difference in items(result, "differences").iter().filter_map(Bson::as_document) {
        report += &difference_line(difference);
    }
    for namespace in items(result, "notCompared").iter().filter_map(Bson::as_str) {
        report += &format!("  {namespace} was replaced meanwhile, and was not compared\n");
    }

    report + &query_table(items(result, "queries"))
}

fn difference_line(difference: &Document) -> String {
    let mut line = format!("  {}: {}", text(difference, "ns"), text(difference, "kind"));
    if let Ok(id) = difference.get_str("id") {
        line += &format!(", _id {id}");
    }
    if let Ok(in_mongodb) = difference.get_str("mongodb") {
        line += &format!(", MongoDB {in_mongodb}, Quire {}", text(difference, "quire"));
    }
    line + "\n"
}

/// Formats the result and both latencies of each replayed query.
fn query_table(queries: &[Bson]) -> String {
    if queries.is_empty() {
        return "No queries were replayed. Enable the source's profiler, or use --log.\n"
            .to_owned();
    }

    let mut table = "\nResult        MongoDB ms   Quire ms  Query shape\n".to_owned();
    for query in queries.iter().filter_map(Bson::as_document) {
        let mongodb_millis = number(query, "mongodbMicros") as f64 / 1000.0;
        let quire_millis = number(query, "quireMicros") as f64 / 1000.0;
        table += &format!(
            "{:<12} {mongodb_millis:>11.1} {quire_millis:>10.1}  {} {}\n",
            text(query, "result"),
            text(query, "ns"),
            text(query, "shape")
        );

        if let Ok(error) = query.get_str("error") {
            table += &format!("  {error}\n");
        }
    }
    table
}
