//! Computes the dependencies between a crate's modules from the source text.
//!
//! A minimal Rust scanner that understands comments, strings, `mod`, `use` and paths.
//! `#[cfg(test)]` items are skipped.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::Peekable;
use std::path::Path;
use std::vec::IntoIter;

pub(crate) type ModulePath = Vec<String>;

/// The names that a module uses, grouped by the module that defines them.
pub(crate) type ModuleDependencies = BTreeMap<ModulePath, BTreeSet<String>>;

#[derive(Default)]
struct Module {
    imports: Vec<Import>,
    /// The qualified paths in the module's code, such as `super::table::find`.
    paths: Vec<Vec<String>>,
    identifiers: BTreeSet<String>,
}

struct Import {
    path: Vec<String>,
    name: String,
    is_exported: bool,
}

#[derive(Default)]
pub(crate) struct Crate {
    modules: BTreeMap<ModulePath, Module>,
}

impl Crate {
    /// Reads a crate, starting at its root file. `files` maps paths to contents.
    pub(crate) fn read(root: &str, files: &BTreeMap<String, String>) -> Crate {
        let mut found = Crate::default();
        let directory = Path::new(root).parent().expect("a parent directory").to_path_buf();
        let mut open = vec![(ModulePath::new(), root.to_owned())];
        while let Some((path, file)) = open.pop() {
            let (module, children) = read_module(&files[&file]);
            for child in children {
                let within: ModulePath = path.iter().cloned().chain([child]).collect();
                let stem = directory.join(within.join("/"));
                let beside = stem.with_extension("rs").to_string_lossy().into_owned();
                let inside = stem.join("mod.rs").to_string_lossy().into_owned();
                let file = [beside, inside].into_iter().find(|file| files.contains_key(file));
                open.extend(file.map(|file| (within, file)));
            }
            found.modules.insert(path, module);
        }
        found
    }

    /// Returns each module's dependencies. A name used through a re-export counts as a dependency
    /// on the module that defines it. A re-export alone is not a dependency.
    pub(crate) fn dependencies(&self) -> BTreeMap<ModulePath, ModuleDependencies> {
        self.modules
            .iter()
            .map(|(path, module)| (path.clone(), self.dependencies_of(path, module)))
            .collect()
    }

    fn dependencies_of(&self, own: &ModulePath, module: &Module) -> ModuleDependencies {
        let is_used =
            |import: &&Import| !import.is_exported || module.identifiers.contains(&import.name);
        let imported = module.imports.iter().filter(is_used);
        let imported = imported.filter_map(|import| self.imported(own, &import.path));
        let written = module.paths.iter().filter_map(|path| self.resolve_path(own, path));
        let mut dependencies = ModuleDependencies::new();
        for (from, name) in imported.chain(written) {
            // Only using a module's items counts as a dependency; importing the module does not.
            let Some(name) = name.filter(|_| from != *own) else { continue };
            dependencies.entry(from).or_default().insert(name);
        }
        dependencies
    }

    /// Resolves a path written outside a `use` declaration to the module that defines the item.
    fn resolve_path(
        &self,
        own: &ModulePath,
        path: &[String],
    ) -> Option<(ModulePath, Option<String>)> {
        match path.first()?.as_str() {
            "crate" | "self" | "super" => self.imported(own, path),
            _ => Some(self.follow(own.clone(), path)),
        }
    }

    /// Resolves a `use` path to the defining module. Returns `None` for other crates.
    fn imported(&self, own: &ModulePath, path: &[String]) -> Option<(ModulePath, Option<String>)> {
        let mut rest = path;
        let mut at = own.clone();
        match path.first()?.as_str() {
            "crate" => at.clear(),
            "self" => {}
            "super" => _ = at.pop(),
            child if self.modules.contains_key(&within(own, child)) => at.push(child.to_owned()),
            _ => return None,
        }
        rest = rest.get(1..)?;
        while rest.first().is_some_and(|next| next == "super") {
            at.pop();
            rest = rest.get(1..)?;
        }
        Some(self.follow(at, rest))
    }

    /// Resolves a path from a module, through its children and re-exports.
    fn follow(&self, at: ModulePath, path: &[String]) -> (ModulePath, Option<String>) {
        let Some((next, rest)) = path.split_first() else { return (at, None) };
        let child = within(&at, next);
        if self.modules.contains_key(&child) {
            return self.follow(child, rest);
        }
        let import = self.modules[&at].imports.iter().find(|import| import.name == *next);
        match import.and_then(|import| self.imported(&at, &import.path)) {
            Some((there, None)) => self.follow(there, rest),
            Some(defined) => defined,
            None => (at, Some(next.clone())),
        }
    }
}

fn within(module: &ModulePath, child: &str) -> ModulePath {
    module.iter().cloned().chain([child.to_owned()]).collect()
}

fn read_module(text: &str) -> (Module, Vec<String>) {
    let mut module = Module::default();
    let mut children = Vec::new();
    let mut tokens = without_tests(tokenize(text)).into_iter().peekable();
    let mut before = "";
    while let Some(token) = tokens.next() {
        match token {
            "mod" => children.extend(tokens.next().map(str::to_owned)),
            // Skip the `use<'a>` bound of a return type.
            "use" if tokens.peek() != Some(&"<") => {
                let is_exported = matches!(before, "pub" | ")");
                read_use(&mut tokens, Vec::new(), is_exported, &mut module.imports);
            }
            word if is_word(word) && !matches!(before, "::" | ".") => {
                let mut path = vec![word.to_owned()];
                while tokens.next_if_eq(&"::").is_some() {
                    path.extend(tokens.next_if(|next| is_word(next)).map(str::to_owned));
                }
                module.identifiers.insert(word.to_owned());
                if path.len() > 1 {
                    module.paths.push(path);
                }
            }
            _ => {}
        }
        before = token;
    }
    (module, children)
}

/// Parses one branch of a `use` tree, up to its terminator.
fn read_use(
    tokens: &mut Peekable<IntoIter<&str>>,
    mut path: Vec<String>,
    is_exported: bool,
    imports: &mut Vec<Import>,
) {
    let mut name = None;
    while let Some(token) = tokens.next_if(|token| !matches!(*token, "," | "}" | ";")) {
        match token {
            "::" => {}
            "{" => {
                while tokens.next_if_eq(&"}").is_none() && tokens.peek().is_some() {
                    read_use(tokens, path.clone(), is_exported, imports);
                    tokens.next_if_eq(&",");
                }
                return;
            }
            "as" => name = tokens.next().map(str::to_owned),
            "self" if !path.is_empty() => {}
            segment => path.push(segment.to_owned()),
        }
    }
    if let Some(name) = name.or_else(|| path.last().cloned()) {
        imports.push(Import { path, name, is_exported });
    }
}

/// Removes the tokens of `#[cfg(test)]` items.
fn without_tests(tokens: Vec<&str>) -> Vec<&str> {
    const MARK: [&str; 7] = ["#", "[", "cfg", "(", "test", ")", "]"];
    let mut left = Vec::new();
    let mut rest = tokens.as_slice();
    while let Some((first, after)) = rest.split_first() {
        rest = match rest.strip_prefix(&MARK) {
            Some(item) => &item[item_length(item)..],
            None => {
                left.push(*first);
                after
            }
        };
    }
    left
}

/// Returns the number of tokens in the first item, up to its closing `}` or `;`.
fn item_length(tokens: &[&str]) -> usize {
    let mut depth = 0;
    for (n, token) in tokens.iter().enumerate() {
        match *token {
            "(" | "[" | "{" => depth += 1,
            ")" | "]" | "}" => depth -= 1,
            _ => {}
        }
        if depth == 0 && matches!(*token, "}" | ";") {
            return n + 1;
        }
    }
    tokens.len()
}

fn is_word(token: &str) -> bool {
    token.starts_with(|first: char| first.is_alphanumeric() || first == '_')
}

/// Splits source text into tokens, dropping comments, literals and whitespace.
fn tokenize(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let (length, is_token) = match first {
            '/' if rest.starts_with("//") => (rest.find('\n').unwrap_or(rest.len()), false),
            '/' if rest.starts_with("/*") => {
                (rest.find("*/").map_or(rest.len(), |at| at + 2), false)
            }
            '"' => (string_length(rest), false),
            'r' | 'b' if raw_length(rest).is_some() => (raw_length(rest).unwrap_or(1), false),
            '\'' => (quote_length(rest), false),
            ':' if rest.starts_with("::") => (2, true),
            _ if is_word(rest) => {
                let end = rest.find(|next: char| !next.is_alphanumeric() && next != '_');
                (end.unwrap_or(rest.len()), true)
            }
            blank => (blank.len_utf8(), !blank.is_whitespace()),
        };
        let (token, after) = rest.split_at(length);
        found.extend(is_token.then_some(token));
        rest = after;
    }
    found
}

fn string_length(text: &str) -> usize {
    let mut is_escaped = false;
    for (at, next) in text.char_indices().skip(1) {
        match next {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => return at + 1,
            _ => {}
        }
    }
    text.len()
}

fn raw_length(text: &str) -> Option<usize> {
    let after = text.strip_prefix('b').unwrap_or(text).strip_prefix('r')?;
    let opened = after.trim_start_matches('#').strip_prefix('"')?;
    let hashes = after.len() - opened.len() - 1;
    let end = format!("\"{}", "#".repeat(hashes));
    let length = opened.find(&end)? + end.len();
    Some(text.len() - opened.len() + length)
}

/// Returns the length of a character literal, or 1 for the quote of a lifetime.
fn quote_length(text: &str) -> usize {
    let mut characters = text.char_indices().skip(1);
    match (characters.next(), characters.next()) {
        (Some((_, '\\')), Some((at, _))) => text[at + 1..].find('\'').map_or(1, |end| at + end + 2),
        (Some(_), Some((at, '\''))) => at + 1,
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::{Crate, ModuleDependencies};
    use std::collections::BTreeMap;

    fn dependencies(text: &str) -> Vec<String> {
        let files = [
            ("x/lib.rs", "mod a; mod b;"),
            ("x/a.rs", text),
            ("x/b.rs", "mod c; pub use c::Deep; pub struct Here;"),
            ("x/b/c.rs", "pub struct Deep;"),
        ];
        let files: BTreeMap<String, String> =
            files.map(|(path, text)| (path.to_owned(), text.to_owned())).into();
        let dependencies: ModuleDependencies =
            Crate::read("x/lib.rs", &files).dependencies().remove(&vec!["a".into()]).unwrap();
        let name = |(from, names): (Vec<String>, _)| format!("{}: {names:?}", from.join("::"));
        dependencies.into_iter().map(name).collect()
    }

    #[test]
    fn names_resolve_to_defining_module() {
        let both = [r#"b: {"Here"}"#, r#"b::c: {"Deep"}"#];
        for text in [
            "use crate::b::{self, Deep}; fn f(_: b::Here) {}",
            "use super::b::{Deep as Other, Here};",
            "use crate::b; fn f(_: b::Here) -> impl Fn() + use<> { b::c::Deep }",
            "fn f<'a>(_: &'a crate::b::Here, _: char) { f('\\'', super::b::Deep) }",
        ] {
            assert_eq!(dependencies(text), both, "{text}");
        }
    }

    #[test]
    fn reexports_comments_and_tests_are_not_dependencies() {
        for text in [
            "pub use crate::b::Deep;",
            "// crate::b::Here\n/* crate::b::Here */ const A: &str = \"\\\" crate::b::Here\";",
            "const A: &str = r#\"crate::b::Here \" \"#; const B: char = '\"';",
            "#[cfg(test)] mod tests { use crate::b::Here; } #[cfg(test)] use crate::b::Deep;",
            "use std::fmt; fn f() { fmt::Here }",
        ] {
            assert_eq!(dependencies(text), [""; 0], "{text}");
        }
        assert_eq!(
            dependencies("pub use crate::b::Deep; fn f() -> Deep {}"),
            [r#"b::c: {"Deep"}"#]
        );
    }
}
