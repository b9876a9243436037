//! Limits import cycles between the top-level modules of a crate.
//!
//! A folder counts as one module. An import is attributed to the module that defines the name, so a
//! re-export cannot hide a dependency.

use std::collections::{BTreeMap, BTreeSet};

use crate::modules::Crate;
use crate::sources::files;

const CYCLE_MAX: usize = 3;

/// Importing module -> imported module -> imported names.
type Graph = BTreeMap<String, BTreeMap<String, BTreeSet<String>>>;

#[test]
fn no_import_cycle_joins_more_than_three_top_level_modules() {
    let files: BTreeMap<String, String> = files("rs").into_iter().collect();
    let roots = files.keys().filter(|path| path.ends_with("/lib.rs") || path.ends_with("/main.rs"));
    let mut found = Vec::new();
    for root in roots {
        let graph = top_level_graph(&Crate::read(root, &files));
        for cycle in components(&graph).into_iter().filter(|cycle| cycle.len() > CYCLE_MAX) {
            found.push(format!("{root}: {} modules\n{}", cycle.len(), describe(&cycle, &graph)));
        }
    }
    assert!(found.is_empty(), "import cycles:\n{}", found.join("\n"));
}

fn top_level_graph(source: &Crate) -> Graph {
    let top_level = |path: &[String]| path.first().map_or("(root)", String::as_str).to_owned();
    let mut graph = Graph::new();
    for (module, dependencies) in source.dependencies() {
        let edges = graph.entry(top_level(&module)).or_default();
        for (dependency, names) in dependencies {
            if top_level(&dependency) != top_level(&module) {
                edges.entry(top_level(&dependency)).or_default().extend(names);
            }
        }
    }
    graph
}

/// Returns the strongly connected components.
fn components(graph: &Graph) -> Vec<BTreeSet<&String>> {
    let reached: BTreeMap<_, _> = graph.keys().map(|from| (from, reachable(from, graph))).collect();
    let mut found = Vec::new();
    let mut left: BTreeSet<&String> = graph.keys().collect();
    while let Some(first) = left.pop_first() {
        let others = reached[first].iter().copied().filter(|other| reached[other].contains(first));
        let component: BTreeSet<&String> = others.chain([first]).collect();
        left.retain(|module| !component.contains(module));
        found.push(component);
    }
    found
}

fn reachable<'a>(from: &'a String, graph: &'a Graph) -> BTreeSet<&'a String> {
    let mut reached = BTreeSet::new();
    let mut open = vec![from];
    while let Some(module) = open.pop() {
        open.extend(graph[module].keys().filter(|next| reached.insert(*next)));
    }
    reached
}

fn describe(cycle: &BTreeSet<&String>, graph: &Graph) -> String {
    let mut lines = String::new();
    for module in cycle {
        lines.push_str(&format!("  {module}\n"));
        for (dependency, names) in graph[*module].iter().filter(|(to, _)| cycle.contains(to)) {
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            lines.push_str(&format!("    uses {dependency}: {}\n", names.join(", ")));
        }
    }
    lines
}
