//! Redacts and truncates commands for logs, `currentOp` and the profiler.
//!
//! A truncated command is still a valid document, so that tools can parse it. The copy is made even if
//! the memory limit has cancelled the command, so every decoded element and byte counts towards its size.

use crate::generic_arguments::is_generic;
use quire_bson::{Bson, Document, JavaScriptCodeWithScope, RawDoc, RawValue};

/// Commands whose arguments are all redacted.
const SECRET_COMMANDS: &[&str] = &["authenticate", "getnonce", "saslContinue", "saslStart"];

/// Commands that can contain a field in `SECRET_FIELDS`.
const COMMANDS_WITH_SECRETS: &[&str] =
    &["createUser", "hello", "isMaster", "quireMigrate", "updateUser"];

/// Fields that hold passwords or authentication payloads, redacted in any command.
const SECRET_FIELDS: &[&str] = &["payload", "pwd", "sourceUri", "speculativeAuthenticate"];

/// The placeholder for a secret, as in MongoDB.
const REDACTED: &str = "xxx";

/// The placeholder for every value under `redactClientLogData`, as in MongoDB.
pub const HIDDEN: &str = "###";

const TEXT_BYTES_MAX: usize = 1024;

const DEPTH_MAX: usize = 32;

/// More arguments than any valid command has.
const ARGUMENTS_MAX: usize = 256;

/// Returns whether a command can carry passwords or authentication data. Runs for every request, so
/// it first filters by name length.
pub fn has_secrets(body: RawDoc<'_>) -> bool {
    let Some(first) = body.nth(0) else { return false };
    if !matches!(first.key_bytes().len(), 5 | 8..=10 | 12) {
        return false;
    }
    let name = first.key();
    is_secret(name) || COMMANDS_WITH_SECRETS.iter().any(|known| known.eq_ignore_ascii_case(name))
}

/// Recognises a connection string with credentials, whatever the name of its field.
fn is_secret_text(text: &str) -> bool {
    ["mongodb://", "mongodb+srv://"].iter().any(|scheme| text.starts_with(scheme))
        && text.contains('@')
}

fn is_secret(command: &str) -> bool {
    SECRET_COMMANDS.iter().any(|known| known.eq_ignore_ascii_case(command))
}

/// Returns a command with secrets redacted, truncated to about `bytes_max`.
pub fn command(body: RawDoc<'_>, bytes_max: usize) -> Document {
    let name = body.nth(0).map_or("", |element| element.key());
    let secret = is_secret(name);
    let mut budget = bytes_max;
    let mut redacted = Document::new();
    for (n, element) in body.iter().enumerate() {
        let key = element.key();
        let hidden = (secret && n > 0 && key != "$db") || SECRET_FIELDS.contains(&key);
        let value = if hidden {
            Bson::from(REDACTED)
        } else {
            value(element.value(), &mut budget, DEPTH_MAX)
        };
        spend(&mut budget, key.len().saturating_add(8));
        if budget == 0 {
            break;
        }
        insert_first(&mut redacted, key, value);
    }
    redacted
}

/// Returns a command's own arguments with secrets redacted. Each is truncated to an equal part of
/// `bytes_max`, so that a client cannot hide one argument by padding another.
pub fn arguments(body: RawDoc<'_>, bytes_max: usize) -> Document {
    let own: Vec<_> =
        body.iter().filter(|field| !is_generic(field.key())).take(ARGUMENTS_MAX).collect();
    let mut redacted = Document::new();
    for argument in &own {
        let mut budget = bytes_max / own.len();
        let name = truncate_text(argument.key(), &mut budget);
        let shown_value = if SECRET_FIELDS.contains(&argument.key()) {
            Bson::from(REDACTED)
        } else {
            value(argument.value(), &mut budget, DEPTH_MAX)
        };
        insert_first(&mut redacted, &name, shown_value);
    }
    redacted
}

/// Replaces every value in a command with a placeholder, for `redactClientLogData`.
pub fn without_values(redacted: &Document) -> Document {
    redacted.iter().map(|(key, value)| (key.clone(), hidden(value))).collect()
}

fn hidden(value: &Bson) -> Bson {
    match value {
        Bson::Document(document) => Bson::Document(without_values(document)),
        Bson::Array(items) => Bson::Array(items.iter().map(hidden).collect()),
        _ => Bson::from(HIDDEN),
    }
}

/// Keeps the first of duplicate fields, which is the one that a lookup in the command finds.
fn insert_first(redacted: &mut Document, key: &str, value: Bson) {
    redacted.entry(key.to_owned()).or_insert(value);
}

fn spend(budget: &mut usize, bytes: usize) {
    *budget = budget.saturating_sub(bytes);
}

fn value(raw: RawValue<'_>, budget: &mut usize, depth: usize) -> Bson {
    match raw {
        RawValue::Document(doc) => Bson::Document(document(doc, budget, depth)),
        RawValue::Array(items) => Bson::Array(array(items, budget, depth)),
        RawValue::String(text) if is_secret_text(text) => Bson::from(REDACTED),
        RawValue::String(text) => Bson::String(truncate_text(text, budget)),
        other if content_bytes(other) > TEXT_BYTES_MAX => {
            spend(budget, 32);
            Bson::String(format!("<{} bytes>", content_bytes(other)))
        }
        RawValue::CodeWithScope { code, scope } => {
            let code = truncate_text(code, budget);
            JavaScriptCodeWithScope { code, scope: document(scope, budget, depth) }.into()
        }
        other => {
            spend(budget, 16 + content_bytes(other));
            other.to_bson()
        }
    }
}

/// Returns the size of a value that cannot be truncated, or zero if its type has a fixed size.
fn content_bytes(raw: RawValue<'_>) -> usize {
    match raw {
        RawValue::Binary { bytes, .. } => bytes.len(),
        RawValue::Code(text) | RawValue::Symbol(text) => text.len(),
        RawValue::DbPointer { namespace, .. } => namespace.len(),
        RawValue::Regex { pattern, options } => pattern.len() + options.len(),
        RawValue::CodeWithScope { code, scope } => code.len() + scope.as_bytes().len(),
        _ => 0,
    }
}

fn document(doc: RawDoc<'_>, budget: &mut usize, depth: usize) -> Document {
    let mut redacted = Document::new();
    for element in doc {
        let key = element.key();
        spend(budget, key.len().saturating_add(8));
        if *budget == 0 || depth == 0 {
            break;
        }
        let shown_value = if SECRET_FIELDS.contains(&key) {
            Bson::from(REDACTED)
        } else {
            value(element.value(), budget, depth.saturating_sub(1))
        };
        insert_first(&mut redacted, key, shown_value);
    }
    redacted
}

fn array(items: RawDoc<'_>, budget: &mut usize, depth: usize) -> Vec<Bson> {
    let mut redacted = Vec::new();
    for item in items {
        spend(budget, 8);
        if *budget == 0 || depth == 0 {
            break;
        }
        redacted.push(value(item.value(), budget, depth.saturating_sub(1)));
    }
    redacted
}

fn truncate_text(text: &str, budget: &mut usize) -> String {
    let limit = TEXT_BYTES_MAX.min(*budget);
    spend(budget, text.len().min(limit).saturating_add(8));
    abbreviate(text, limit)
}

/// Returns `text`, or its first `bytes_max` bytes followed by an ellipsis.
pub fn abbreviate(text: &str, bytes_max: usize) -> String {
    match text.split_at(text.floor_char_boundary(bytes_max)) {
        (whole, "") => whole.to_owned(),
        (start, _) => format!("{start}..."),
    }
}

#[cfg(test)]
mod tests {
    use super::{
        COMMANDS_WITH_SECRETS, SECRET_COMMANDS, arguments, command, has_secrets, without_values,
    };
    use quire_bson::{
        Binary, BinarySubtype, Bson, DocBuf, DocBuilder, Document, JavaScriptCodeWithScope, Regex,
        doc,
    };

    fn redacted(body: Document, bytes_max: usize) -> Document {
        command(DocBuf::from(&body).as_raw(), bytes_max)
    }

    #[test]
    fn secrets_are_redacted() {
        assert_eq!(
            redacted(doc! {"saslStart": 1, "mechanism": "m", "payload": "p", "$db": "admin"}, 1000),
            doc! {"saslStart": 1, "mechanism": "xxx", "payload": "xxx", "$db": "admin"}
        );
        assert_eq!(
            redacted(doc! {"createUser": "u", "pwd": "secret"}, 1000),
            doc! {"createUser": "u", "pwd": "xxx"}
        );
        let hello = redacted(doc! {"hello": 1, "speculativeAuthenticate": {"payload": "p"}}, 1000);
        assert_eq!(hello, doc! {"hello": 1, "speculativeAuthenticate": "xxx"});

        let script = |password| JavaScriptCodeWithScope {
            code: "f()".into(),
            scope: doc! {"pwd": password},
        };
        assert_eq!(redacted(doc! {"map": script("secret")}, 1000), doc! {"map": script("xxx")});
    }

    #[test]
    fn detects_commands_with_secrets() {
        let has = |name: &str| has_secrets(DocBuf::from(&doc! {name: 1}).as_raw());
        for name in SECRET_COMMANDS.iter().chain(COMMANDS_WITH_SECRETS) {
            assert!(has(name) && has(&name.to_lowercase()), "{name}");
        }
        assert!(!has("find") && !has("aggregate") && !has("distinct") && !has(""));
    }

    #[test]
    fn value_redaction_keeps_structure() {
        let body = doc! {"find": "c", "filter": {"a": {"$in": [1, "x"]}}, "limit": 1};
        let hidden = doc! {"find": "###", "filter": {"a": {"$in": ["###", "###"]}}, "limit": "###"};
        assert_eq!(without_values(&body), hidden);
    }

    #[test]
    fn every_type_counts_towards_the_size() {
        let text = "x".repeat(1000);
        let scoped = |code: &str, scope| JavaScriptCodeWithScope { code: code.to_owned(), scope };
        let values: [Bson; 8] = [
            Bson::Null,
            text.clone().into(),
            Bson::Symbol(text.clone()),
            Bson::JavaScriptCode(text.clone()),
            Binary { subtype: BinarySubtype::Generic, bytes: vec![0; 1000] }.into(),
            Regex { pattern: text.clone().try_into().unwrap(), options: "".try_into().unwrap() }
                .into(),
            scoped(&text, doc! {}).into(),
            scoped("", (0..120).fold(doc! {}, |inner, _| doc! {"a": inner})).into(),
        ];
        for value in values {
            let kind = value.element_type();
            let body = DocBuf::from(&doc! {"query": vec![value; 1000]});

            let bytes = DocBuf::from(&arguments(body.as_raw(), 5000)).as_bytes().len();
            assert!((500..6100).contains(&bytes), "{kind:?}: {bytes}");
        }
    }

    #[test]
    fn first_of_duplicate_fields_is_shown() {
        let mut nested = DocBuilder::new();
        nested.append_str("a", "used").append_str("a", "ignored");
        let mut body = DocBuilder::new();
        body.append_doc("op", nested.finish().as_raw()).append_str("op", "ignored");
        let body = body.finish();

        let expected = doc! {"op": {"a": "used"}};
        assert_eq!(arguments(body.as_raw(), 1000), expected);
        assert_eq!(command(body.as_raw(), 1000), expected);
    }

    #[test]
    fn truncated_command_stays_valid() {
        let items: Vec<Document> = (0..1000).map(|n| doc! {"n": n}).collect();
        let body = doc! {"insert": "c", "documents": items, "text": "x".repeat(5000)};
        let cut = redacted(body.clone(), 500);
        assert_eq!(cut.get_str("insert").unwrap(), "c");
        let bytes = DocBuf::from(&cut).as_bytes().len();
        assert!(bytes < 1000, "{bytes}");
        let text = redacted(doc! {"find": "ä".repeat(2000)}, 10_000);
        assert!(text.get_str("find").unwrap().ends_with("ä..."));
        assert_eq!(redacted(doc! {"find": "c"}, 500), doc! {"find": "c"});
    }
}
