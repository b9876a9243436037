//! Formats the replies of the migration commands.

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

pub(super) fn check(reply: &Document) -> String {
    let megabytes = number(reply, "bytes") as f64 / 1e6;
    let mut out =
        format!("Checked {} collections with {megabytes:.1} MB.\n", number(reply, "collections"));
    for (label, field) in [("warning", "warnings"), ("error", "errors")] {
        out.extend(
            items(reply, field)
                .iter()
                .filter_map(Bson::as_str)
                .map(|it| format!("  {label}: {it}\n")),
        );
    }
    out
}

pub(super) fn progress(status: &Document) -> String {
    let pair = |name| {
        ["copied", "total"].map(|part| status.get_document(name).map_or(0, |it| number(it, part)))
    };
    let ([done, all], [copied, total]) =
        (pair("collections"), pair("bytes").map(|it| it as f64 / 1e6));
    let phase = if status.get_bool("verifying").unwrap_or(false) {
        "verifying"
    } else {
        text(status, "phase")
    };
    let mut line = format!("{phase}: {done}/{all} collections, {copied:.1}/{total:.1} MB");
    if let Ok(lag) = status.get_i64("lagMillis") {
        line += &format!(", lag {:.1} s", lag as f64 / 1000.0);
    }
    if let Ok(seconds) = status.get_i64("estimatedSeconds") {
        line += &format!(", {}:{:02} left", seconds / 60, seconds % 60);
    }
    line
}

pub(super) fn status(status: &Document) -> String {
    let is_set = |name| status.get_bool(name).unwrap_or(false);
    let advice = match text(status, "phase") {
        "none" => return "There is no migration.\n".to_owned(),
        _ if status.contains_key("error") => "Fix the error, then run 'quired migrate resume'.",
        "following" | "copied" => {
            "Quire serves reads. Next: 'quired migrate verify', then 'quired migrate cutover'."
        }
        "switched" if is_set("sourceLocked") => {
            "Quire accepts writes, and MongoDB is locked. Move all applications, then unlock it with 'quired migrate resume --unlock'."
        }
        "switched" if is_set("wayBack") => {
            "Quire accepts writes and keeps MongoDB up to date. Move the applications.\nLater: 'quired migrate finish', or 'quired migrate cutover --back'."
        }
        "switched" => {
            "Quire accepts writes. Move the applications, then run 'quired migrate finish'."
        }
        "returned" => {
            "MongoDB accepts writes again. Move the applications back, then run 'quired migrate finish'."
        }
        "catchingUp" | "finishing" => "Quire accepts writes.",
        _ => "Quire rejects writes.",
    };
    let mut out = format!("{}\n", progress(status));
    out.extend(
        status
            .get_i64("pauseMillis")
            .map(|it| format!("The cut-over paused writes for {it} ms.\n")),
    );
    out.extend(
        status.get_str("cutoverError").map(|it| format!("The last cut-over was undone: {it}\n")),
    );
    out.extend(status.get_str("retrying").map(|it| format!("Retrying after: {it}\n")));
    out + advice + "\n"
}

pub(super) fn verification(result: &Document) -> String {
    let [documents, collections, count] =
        ["documents", "collections", "differenceCount"].map(|it| number(result, it));
    let mut out = format!(
        "Compared {documents} documents in {collections} collections: {count} differences.\n"
    );
    for it in items(result, "differences").iter().filter_map(Bson::as_document) {
        out += &format!("  {}: {}", text(it, "ns"), text(it, "kind"));
        out.extend(it.get_str("id").map(|id| format!(", _id {id}")));
        out.extend(
            it.get_str("mongodb")
                .map(|theirs| format!(", MongoDB {theirs}, Quire {}", text(it, "quire"))),
        );
        out += "\n";
    }
    let skipped = items(result, "notCompared").iter().filter_map(Bson::as_str);
    out.extend(skipped.map(|it| format!("  {it} was replaced meanwhile, and was not compared\n")));
    let shapes = items(result, "queries");
    out += match shapes.is_empty() {
        true => "No queries were replayed. Enable the source's profiler, or use --log.\n",
        false => "\nResult        MongoDB ms   Quire ms  Query shape\n",
    };
    for it in shapes.iter().filter_map(Bson::as_document) {
        let [theirs, ours] =
            ["mongodbMicros", "quireMicros"].map(|side| number(it, side) as f64 / 1000.0);
        out += &format!(
            "{:<12} {theirs:>11.1} {ours:>10.1}  {} {}\n",
            text(it, "result"),
            text(it, "ns"),
            text(it, "shape")
        );
        out.extend(it.get_str("error").map(|error| format!("  {error}\n")));
    }
    out
}
