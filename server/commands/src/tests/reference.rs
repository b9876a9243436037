//! The page that names everything a client can use, made of the tables by which the server finds it.
//!
//! A table may also name what is only known to be refused, so a server is asked for each name of a pipeline,
//! and makes each index. `QUIRE_UPDATE=1` writes the page.

use crate::{
    FAMILIES, access_control, administration, catalog, crud, diagnostics, handshake, legacy,
    replica_set, session_commands, test_commands,
};
use quire_bson::{Document, doc};
use quire_context::Command;
use quire_keys::IndexKind;
use quire_query::{expression, filter, pipeline, update};
use quire_request::command::{Audience, CommandProperties};
use quire_rig::Rig;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

const BEGIN: &str = "<!-- names: begin -->\n";
const END: &str = "<!-- names: end -->";

const FOR_TESTS: &str = "For tests, with `--setParameter enableTestCommands=1`";
const OF_OLD_VERSIONS: &str = "Of older versions, with `--emulateVersion`";

/// The families in the order in which a newcomer reads of them, each by what it is for.
const SECTIONS: &[(&str, &[&Command])] = &[
    ("Reading and writing documents", crud::COMMANDS),
    ("Databases, collections and indexes", catalog::COMMANDS),
    ("Sessions and transactions", session_commands::COMMANDS),
    ("Connecting", handshake::COMMANDS),
    ("Users and roles", access_control::COMMANDS),
    ("Replica sets", replica_set::COMMANDS),
    ("Running a server", administration::COMMANDS),
    ("Running a server", &[&crate::apply_ops::COMMAND]),
    ("Seeing how a server is", diagnostics::COMMANDS),
    (FOR_TESTS, test_commands::COMMANDS),
    (OF_OLD_VERSIONS, legacy::COMMANDS),
    ("Refused, as they need a search service", administration::SEARCH_COMMANDS),
];

type Names = BTreeSet<&'static str>;

#[test]
fn the_page_of_all_names_lists_what_there_is() {
    let path = directory().join("../../docs/src/reference/commands.md");
    let page = fs::read_to_string(&path).unwrap();
    let (before, rest) = page.split_once(BEGIN).unwrap();
    let (listed, after) = rest.split_once(END).unwrap();
    let rig = Rig::new();
    let wanted = format!("{}{}{}", commands(&rig), query_language(&rig), indexes(&rig));
    if std::env::var_os("QUIRE_UPDATE").is_some() {
        fs::write(&path, format!("{before}{BEGIN}{wanted}{END}{after}")).unwrap();
        return;
    }
    assert!(
        listed == wanted,
        "commands.md is out of date; run QUIRE_UPDATE=1 cargo test -p quire-commands reference"
    );
}

#[test]
fn pages_written_by_hand_name_no_operator_that_is_not_there() {
    /// What is no operator and has a dollar too.
    const OTHERS: &[&str] = &["$clusterTime", "$natural"];
    let rig = Rig::new();
    let known: Names = lists(&rig).into_iter().flat_map(|(_, names)| names).collect();
    for page in ["../../docs/src/compatibility/differences.md", "../../README.md"] {
        let text = fs::read_to_string(directory().join(page)).unwrap();
        let is_name = |name: &&str| {
            name.strip_prefix('$').is_some_and(|rest| rest.chars().all(char::is_alphanumeric))
        };
        for name in text.split('`').filter(is_name) {
            assert!(known.contains(name) || OTHERS.contains(&name), "{page} names {name}");
        }
    }
}

/// That of this crate. Asked of cargo when the tests run, as what was compiled may be another checkout's.
fn directory() -> PathBuf {
    std::env::var_os("CARGO_MANIFEST_DIR").unwrap().into()
}

/// A table for each section, with every command in one of them.
fn commands(rig: &Rig) -> String {
    let sizes = SECTIONS.iter().map(|(_, family)| family.len());
    let all = FAMILIES.iter().map(|family| family.len());
    assert_eq!(sizes.sum::<usize>(), all.sum::<usize>(), "a family has no section");
    let mut text = String::from("## Commands\n");
    for (title, _) in SECTIONS.chunk_by(|a, b| a.0 == b.0).map(|same| &same[0]) {
        let mut listed: Vec<_> = SECTIONS
            .iter()
            .flat_map(|(own, family)| family.iter().map(move |one| (*own, &one.properties)))
            .filter(|(own, command)| section(rig, own, command) == *title)
            .map(|(_, command)| command)
            .collect();
        listed.sort_by_key(|command| command.name);
        text += &format!("\n### {title}\n\n| Command | What it does |\n|---|---|\n");
        for command in listed {
            let names = [command.name].into_iter().chain(command.aliases.iter().copied());
            text += &format!("| {} | {} |\n", in_a_row(names), command.help);
        }
    }
    text
}

/// Where a command stands: under what its family is for, unless a server has to be started for it.
fn section<'a>(rig: &Rig, of_family: &'a str, command: &CommandProperties) -> &'a str {
    let is_offered = command.is_offered(rig.server.facts().persona, rig.server.parameters());
    match command.audience {
        Audience::Tests => FOR_TESTS,
        Audience::Everybody if !is_offered => OF_OLD_VERSIONS,
        Audience::Everybody => of_family,
    }
}

fn in_a_row(names: impl IntoIterator<Item = &'static str>) -> String {
    names.into_iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(" ")
}

fn query_language(rig: &Rig) -> String {
    let mut text = String::from("\n## Queries, updates and pipelines\n");
    for (title, names) in lists(rig) {
        text += &format!("\n### {title} ({})\n\n{}\n", names.len(), in_a_row(names));
    }
    let refused = pipeline::stage_names().filter(|name| answer(rig, stage(name)) == Known::Refused);
    let refused: Names = refused.collect();
    text += &format!("\n### Refused stages ({})\n\n{}\n", refused.len(), in_a_row(refused));
    text
}

/// What works of the query language, by where it stands.
fn lists(rig: &Rig) -> Vec<(&'static str, Names)> {
    let stages: Names = pipeline::stage_names().collect();
    // The server makes some for itself.
    let accumulators = pipeline::accumulator_names().filter(|name| !name.starts_with("$_"));
    let accumulators: Names = accumulators.collect();
    let expressions: Names = expression::operator_names().collect();
    let that_are = |known: Known, names: &Names, place: fn(&str) -> Document| -> Names {
        names.iter().copied().filter(|name| answer(rig, place(name)) == known).collect()
    };
    vec![
        ("Conditions on a field", filter::field_operator_names().collect()),
        ("Conditions on a document", filter::tree_operator_names().collect()),
        ("Update operators", update::operator_names().collect()),
        ("Stages of a pipeline", that_are(Known::Now, &stages, stage)),
        ("Expressions", that_are(Known::Now, &expressions, computed)),
        ("Accumulators of `$group`", that_are(Known::Now, &accumulators, gathered)),
        ("Functions of `$setWindowFields`", pipeline::window_function_names().collect()),
        ("Stages of versions after 8.0", that_are(Known::Later, &stages, stage)),
        ("Expressions of versions after 8.0", that_are(Known::Later, &expressions, computed)),
        ("Accumulators of versions after 8.0", that_are(Known::Later, &accumulators, gathered)),
    ]
}

/// Whether a server that shows the version it has by itself knows a name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Known {
    Now,
    /// A later version does.
    Later,
    /// It knows it, and has nothing behind it.
    Refused,
}

/// What a server says to a stage. Nothing but the name in it has to be right.
fn answer(rig: &Rig, stage: Document) -> Known {
    const OF_NOBODY: [&str; 3] =
        ["Unrecognized pipeline stage name", "Unrecognized expression", "unknown group operator"];
    const WITHOUT_EFFECT: [&str; 3] = [
        "is not supported by this server yet",
        "need a search service",
        "can only be run on a router",
    ];
    let reply = rig.run("db", doc! {"aggregate": "c", "pipeline": [stage], "cursor": {}});
    let message = reply.get_str("errmsg").unwrap_or_default();
    let says = |all: &[&str]| all.iter().any(|words| message.contains(words));
    match (says(&OF_NOBODY), says(&WITHOUT_EFFECT)) {
        (true, _) => Known::Later,
        (_, true) => Known::Refused,
        _ => Known::Now,
    }
}

fn stage(name: &str) -> Document {
    doc! {name: {}}
}

fn computed(name: &str) -> Document {
    doc! {"$replaceWith": {name: 1}}
}

fn gathered(name: &str) -> Document {
    doc! {"$group": {"_id": 1, "a": {name: 1}}}
}

/// A table of indexes that a server has made.
fn indexes(rig: &Rig) -> String {
    let mut text = String::from(
        "\n## Indexes\n\n| Index | Example for `createIndexes` | Leads to |\n|---|---|---|\n",
    );
    for (title, example) in index_examples() {
        let mut index = example.clone();
        index.insert("name", "example");
        rig.ok("db", doc! {"createIndexes": title, "indexes": [index]});
        let catalog = rig.server.groups().replicated().documents.catalog();
        let made = &catalog.find_by_name("db", title).unwrap().indexes;
        let kind = &made.last().unwrap().spec.kind;
        text += &format!("| {title} | `{example}` | {} |\n", leads_to(kind));
    }
    text
}

fn index_examples() -> Vec<(&'static str, Document)> {
    vec![
        ("single field", doc! {"key": {"a": 1}}),
        ("compound", doc! {"key": {"a": 1, "b": -1}}),
        ("unique", doc! {"key": {"a": 1}, "unique": true}),
        ("sparse", doc! {"key": {"a": 1}, "sparse": true}),
        ("partial", doc! {"key": {"a": 1}, "partialFilterExpression": {"b": {"$gt": 5}}}),
        ("expiring (TTL)", doc! {"key": {"a": 1}, "expireAfterSeconds": 3600}),
        ("hidden", doc! {"key": {"a": 1}, "hidden": true}),
        ("with a collation", doc! {"key": {"a": 1}, "collation": {"locale": "de"}}),
        ("hashed", doc! {"key": {"a": "hashed"}}),
        ("wildcard", doc! {"key": {"$**": 1}}),
        ("compound wildcard", doc! {"key": {"a": 1, "b.$**": 1}}),
        ("text", doc! {"key": {"a": "text", "b": "text"}}),
        ("2dsphere", doc! {"key": {"a": "2dsphere"}}),
        ("2d", doc! {"key": {"a": "2d"}}),
    ]
}

/// A new kind wants a word here, and an example above.
fn leads_to(kind: &IndexKind) -> &'static str {
    match kind {
        IndexKind::Plain => "values",
        IndexKind::Wildcard(_) => "values of fields that nobody has named before",
        IndexKind::Text(_) => "words",
        IndexKind::Sphere => "places on the earth",
        IndexKind::Plane(_) => "places on a plane",
        IndexKind::Unknown => "nothing",
    }
}
