//! Generates and checks `commands.md`, the list of supported commands, operators and index types.
//!
//! The server's dispatch tables also contain unsupported names, so each pipeline name and example
//! index is tried on a server. `QUIRE_UPDATE=1` rewrites the page.

use crate::{
    FAMILIES, access_control, administration, catalog, crud, diagnostics, handshake, legacy,
    replica_set, session_commands, test_commands,
};
use quire_bson::{Document, doc};
use quire_in_process::Rig;
use quire_keys::IndexKind;
use quire_query::{expression, filter, pipeline, update};
use quire_request::command::{Audience, CommandProperties};
use quire_server_state::Command;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

const BEGIN: &str = "<!-- names: begin -->\n";
const END: &str = "<!-- names: end -->";

const FOR_TESTS: &str = "Test commands (require `--setParameter enableTestCommands=1`)";
const LEGACY: &str = "Legacy commands (require `--emulateVersion`)";

const SECTIONS: &[(&str, &[&Command])] = &[
    ("Reading and writing documents", crud::COMMANDS),
    ("Databases, collections and indexes", catalog::COMMANDS),
    ("Sessions and transactions", session_commands::COMMANDS),
    ("Connecting", handshake::COMMANDS),
    ("Users and roles", access_control::COMMANDS),
    ("Replica sets", replica_set::COMMANDS),
    ("Administration", administration::COMMANDS),
    ("Administration", &[&crate::apply_ops::COMMAND]),
    ("Backup", crate::backup::COMMANDS),
    ("Migration", crate::migration::COMMANDS),
    ("Diagnostics and monitoring", diagnostics::COMMANDS),
    ("Diagnostics and monitoring", crate::advisor::COMMANDS),
    ("Search indexes", crate::search_indexes::COMMANDS),
    (FOR_TESTS, test_commands::COMMANDS),
    (LEGACY, legacy::COMMANDS),
];

type Names = BTreeSet<&'static str>;

#[test]
fn reference_page_is_up_to_date() {
    let path = directory().join("../../../docs/src/reference/commands.md");
    let page = fs::read_to_string(&path).unwrap();
    let (before, rest) = page.split_once(BEGIN).unwrap();
    let (listed, after) = rest.split_once(END).unwrap();
    let rig = Rig::new();
    let wanted =
        format!("{}{}{}{}", commands(&rig), query_language(&rig), indexes(&rig), search_options());
    if std::env::var_os("QUIRE_UPDATE").is_some() {
        fs::write(&path, format!("{before}{BEGIN}{wanted}{END}{after}")).unwrap();
        return;
    }
    assert!(
        listed == wanted,
        "commands.md is out of date; run QUIRE_UPDATE=1 cargo test --workspace --lib tests::reference"
    );
}

#[test]
fn readmes_mention_only_existing_operators() {
    /// Dollar-prefixed names that are not operators.
    const OTHERS: &[&str] = &["$clusterTime", "$natural"];
    let rig = Rig::new();
    let support: Names = lists(&rig).into_iter().flat_map(|(_, names)| names).collect();
    for page in ["../../../docs/src/compatibility/differences.md", "../../../README.md"] {
        let text = fs::read_to_string(directory().join(page)).unwrap();
        let is_name = |name: &&str| {
            name.strip_prefix('$').is_some_and(|rest| rest.chars().all(char::is_alphanumeric))
        };
        for name in text.split('`').filter(is_name) {
            assert!(
                support.contains(name) || OTHERS.contains(&name),
                "{page} mentions unknown operator {name}"
            );
        }
    }
}

/// Returns this crate's directory. It is read at run time, since the binary may have been compiled
/// in another checkout.
fn directory() -> PathBuf {
    std::env::var_os("CARGO_MANIFEST_DIR").unwrap().into()
}

/// Renders one Markdown table for each section of the command reference. Every command is listed
/// exactly once.
fn commands(rig: &Rig) -> String {
    let sizes = SECTIONS.iter().map(|(_, family)| family.len());
    let all = FAMILIES.iter().map(|family| family.len());
    assert_eq!(
        sizes.sum::<usize>(),
        all.sum::<usize>(),
        "a command family is missing from SECTIONS"
    );
    let mut text = String::from("## Commands\n");
    for (title, _) in SECTIONS.chunk_by(|a, b| a.0 == b.0).map(|same| &same[0]) {
        let mut listed: Vec<_> = SECTIONS
            .iter()
            .flat_map(|(own, family)| family.iter().map(move |one| (*own, &one.properties)))
            .filter(|(own, command)| section(rig, own, command) == *title)
            .map(|(_, command)| command)
            .collect();
        listed.sort_by_key(|command| command.name);
        text += &format!("\n### {title}\n\n| Command | Description |\n|---|---|\n");
        for command in listed {
            let names = [command.name].into_iter().chain(command.aliases.iter().copied());
            text += &format!("| {} | {} |\n", code_list(names), command.help);
        }
    }
    text
}

/// Returns the reference section that lists a command. Test-only and legacy commands have their own
/// sections; others are grouped by topic.
fn section<'a>(rig: &Rig, of_family: &'a str, command: &CommandProperties) -> &'a str {
    let is_offered =
        command.is_offered(rig.server.info().emulated_version, rig.server.parameters());
    match command.audience {
        Audience::Tests => FOR_TESTS,
        Audience::Public if !is_offered => LEGACY,
        Audience::Public => of_family,
    }
}

fn code_list(names: impl IntoIterator<Item = &'static str>) -> String {
    names.into_iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(" ")
}

fn query_language(rig: &Rig) -> String {
    let mut text = String::from("\n## Queries, updates and pipelines\n");
    for (title, names) in lists(rig) {
        text += &format!("\n### {title} ({})\n\n{}\n", names.len(), code_list(names));
    }
    let rejected =
        pipeline::stage_names().filter(|name| probe_support(rig, stage(name)) == Support::Rejected);
    let rejected: Names = rejected.collect();
    text += &format!("\n### Unsupported stages ({})\n\n{}\n", rejected.len(), code_list(rejected));
    text
}

fn lists(rig: &Rig) -> Vec<(&'static str, Names)> {
    let stages: Names = pipeline::stage_names().collect();
    // Names that start with `$_` are internal.
    let accumulators = pipeline::accumulator_names().filter(|name| !name.starts_with("$_"));
    let accumulators: Names = accumulators.collect();
    let expressions: Names = expression::operator_names().collect();
    let that_are = |support: Support, names: &Names, to_stage: fn(&str) -> Document| -> Names {
        names.iter().copied().filter(|name| probe_support(rig, to_stage(name)) == support).collect()
    };
    vec![
        ("Query operators on a field", filter::field_operator_names().collect()),
        ("Top-level query operators", filter::tree_operator_names().collect()),
        ("Update operators", update::operator_names().collect()),
        ("Aggregation stages", that_are(Support::Now, &stages, stage)),
        ("Expressions", that_are(Support::Now, &expressions, expression_stage)),
        ("`$group` accumulators", that_are(Support::Now, &accumulators, accumulator_stage)),
        ("`$setWindowFields` functions", pipeline::window_function_names().collect()),
        ("Expressions added after 8.0", that_are(Support::Later, &expressions, expression_stage)),
        (
            "Accumulators added after 8.0",
            that_are(Support::Later, &accumulators, accumulator_stage),
        ),
    ]
}

/// Whether a stage or operator is supported under the default emulated MongoDB version.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Support {
    Now,
    /// The stage or operator is supported only when emulating a later MongoDB version.
    Later,
    /// The stage or operator is recognised but not implemented.
    Rejected,
}

/// Runs an aggregation stage to find out whether it is supported. Only its name needs to be valid,
/// not its arguments.
fn probe_support(rig: &Rig, stage: Document) -> Support {
    const UNRECOGNISED: [&str; 3] =
        ["Unrecognized pipeline stage name", "Unrecognized expression", "unknown group operator"];
    const UNSUPPORTED: [&str; 2] =
        ["is not supported by this server yet", "can only be run on a router"];
    let reply = rig.run("db", doc! {"aggregate": "c", "pipeline": [stage], "cursor": {}});
    let message = reply.get_str("errmsg").unwrap_or_default();
    let says = |all: &[&str]| all.iter().any(|words| message.contains(words));
    match (says(&UNRECOGNISED), says(&UNSUPPORTED)) {
        (true, _) => Support::Later,
        (_, true) => Support::Rejected,
        _ => Support::Now,
    }
}

fn stage(name: &str) -> Document {
    doc! {name: {}}
}

fn expression_stage(name: &str) -> Document {
    doc! {"$replaceWith": {name: 1}}
}

fn accumulator_stage(name: &str) -> Document {
    doc! {"$group": {"_id": 1, "a": {name: 1}}}
}

fn search_options() -> String {
    let tables = quire_search::option_names();
    let mut text = String::from("\n## Search\n");
    for (title, rows) in [
        ("Search operators", tables.operators),
        ("Field types", tables.field_types),
        ("Tokenizers", tables.tokenizers),
        ("Token filters", tables.token_filters),
        ("Character filters", tables.char_filters),
    ] {
        text += &format!("\n### {title}\n\n| Name | Options |\n|---|---|\n");
        for row in rows {
            let options: String = row.options.iter().map(|name| format!("`{name}` ")).collect();
            text += &format!("| `{}` | {options}|\n", row.name);
        }
    }
    text
}

fn indexes(rig: &Rig) -> String {
    let mut text = String::from(
        "\n## Indexes\n\n| Index | Example for `createIndexes` | Indexed data |\n|---|---|---|\n",
    );
    for (title, example) in index_examples() {
        let mut index = example.clone();
        index.insert("name", "example");
        rig.ok("db", doc! {"createIndexes": title, "indexes": [index]});
        let catalog = rig.server.groups().replicated().documents.catalog();
        let made = &catalog.find_by_name("db", title).unwrap().indexes;
        let kind = &made.last().unwrap().spec.kind;
        text += &format!("| {title} | `{example}` | {} |\n", indexed_data(kind));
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

/// Describes what an index type indexes. A new type also needs an entry in `index_examples`.
fn indexed_data(kind: &IndexKind) -> &'static str {
    match kind {
        IndexKind::Plain => "values",
        IndexKind::Wildcard(_) => "values of arbitrary fields",
        IndexKind::Text(_) => "terms for full-text search",
        IndexKind::Sphere => "geometries on a sphere",
        IndexKind::Plane(_) => "points on a plane",
        IndexKind::Unknown => "nothing",
    }
}
