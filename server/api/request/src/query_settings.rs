//! Query settings (`setQuerySettings`): options that apply to all queries of one query shape.
//!
//! This module parses and represents the settings; the commands store and apply them.

use quire_bson::{ArrayBuilder, DocBuf, DocBuilder, FieldReader, RawDoc, RawValue};
use quire_documents::Namespace;
use quire_errors::{CommandError, Result};

const HINTS: &str = "indexHints";
const FRAMEWORK: &str = "queryFramework";
const REJECT: &str = "reject";
const COMMENT: &str = "comment";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuerySettings {
    /// The query settings document, with `indexHints` normalised to an array.
    settings: DocBuf,
}

impl QuerySettings {
    /// Wraps settings that were validated before they were stored.
    pub fn stored(settings: DocBuf) -> QuerySettings {
        QuerySettings { settings }
    }

    /// Parses the `settings` of a `setQuerySettings` command.
    pub fn parse(input: RawDoc<'_>) -> Result<QuerySettings> {
        let mut arguments = FieldReader::arguments("setQuerySettings.settings", input)?;
        let mut settings = DocBuilder::new();
        if let Some(hints) = arguments.take(HINTS) {
            let hints = match hints {
                RawValue::Document(one) => read_hints([RawValue::Document(one)].into_iter()),
                RawValue::Array(all) => read_hints(all.iter().map(|hint| hint.value())),
                wrong => Err(arguments.wrong_type(HINTS, wrong, "array")),
            };
            settings.append(HINTS, RawValue::Array(hints?.as_raw()));
        }
        if let Some(framework) = arguments.optional_str(FRAMEWORK)? {
            // `queryFramework` is validated but has no effect, because Quire has a single query
            // engine.
            if !matches!(framework, "classic" | "sbe") {
                return Err(CommandError::bad_value(format!(
                    "Enumeration value '{framework}' for field 'setQuerySettings.settings.{FRAMEWORK}' \
                     is not a valid value."
                )));
            }
            settings.append_str(FRAMEWORK, framework);
        }
        if let Some(reject) = arguments.optional_bool(REJECT)? {
            settings.append_bool(REJECT, reject);
        }
        if let Some(comment) = arguments.take(COMMENT) {
            settings.append(COMMENT, comment);
        }
        arguments.finish()?;
        if settings.is_empty() {
            return Err(CommandError::location(
                8_727_502,
                "settings field in setQuerySettings command cannot be empty",
            ));
        }
        Ok(QuerySettings { settings: settings.finish() })
    }

    /// Returns these settings overridden by `newer`.
    #[must_use]
    pub fn merged_with(&self, newer: &QuerySettings) -> QuerySettings {
        let mut settings = DocBuilder::new();
        for name in [HINTS, FRAMEWORK, REJECT, COMMENT] {
            if let Some(value) = newer.as_raw().get(name).or(self.as_raw().get(name)) {
                settings.append(name, value);
            }
        }
        QuerySettings { settings: settings.finish() }
    }

    pub fn as_raw(&self) -> RawDoc<'_> {
        self.settings.as_raw()
    }

    /// Returns whether the settings are equivalent to the defaults.
    pub fn is_default(&self) -> bool {
        self.as_raw().iter().all(|setting| match (setting.key(), setting.value()) {
            (REJECT, RawValue::Boolean(reject)) => !reject,
            (HINTS, RawValue::Array(hints)) => hints.is_empty(),
            (COMMENT, _) => true,
            _ => false,
        })
    }

    pub fn rejects(&self) -> bool {
        self.as_raw().get(REJECT).and_then(RawValue::as_bool) == Some(true)
    }

    /// Returns the indexes, by name or key pattern, that queries with this shape may use on a
    /// collection.
    pub fn allowed_indexes(&self, namespace: &Namespace) -> Option<RawDoc<'_>> {
        let hints = self.as_raw().get(HINTS)?.as_array()?;
        let mut hints = hints.iter().filter_map(|hint| hint.value().as_document());
        let hint = hints.find(|hint| {
            let ns = hint.get("ns").and_then(RawValue::as_document).unwrap_or(RawDoc::EMPTY);
            let part = |name: &str| ns.get(name).and_then(RawValue::as_str);
            part("db") == Some(namespace.database()) && part("coll") == Some(namespace.collection())
        })?;
        hint.get("allowedIndexes")?.as_array()
    }
}

/// Validates index hints and drops those with an empty `allowedIndexes`.
fn read_hints<'h>(input: impl Iterator<Item = RawValue<'h>>) -> Result<DocBuf> {
    let mut hints = ArrayBuilder::detached();
    let mut namespaces = Vec::new();
    for hint in input {
        let RawValue::Document(hint) = hint else {
            return Err(CommandError::type_mismatch(format!(
                "BSON field 'setQuerySettings.settings.{HINTS}' has an item of the wrong type '{}', \
                 expected type 'object'",
                hint.type_name()
            )));
        };
        let mut arguments = FieldReader::arguments("indexHints", hint)?;
        let mut ns = FieldReader::arguments("ns", arguments.doc("ns")?)?;
        let mut named = Vec::new();
        for (part, code) in [("db", 8_727_500), ("coll", 8_727_501)] {
            let why = format!("invalid index hint: 'ns.{part}' field is missing");
            let name = ns.optional_str(part)?;
            named.push(name.ok_or_else(|| CommandError::location(code, why))?);
        }
        ns.finish()?;
        let allowed = arguments.array("allowedIndexes")?;
        arguments.finish()?;
        for index in allowed {
            match index.value() {
                RawValue::String(_) => {}
                RawValue::Document(pattern) if !pattern.is_empty() => {}
                RawValue::Document(_) => {
                    let why = "key pattern index can't be empty";
                    return Err(CommandError::location(9_646_000, why));
                }
                _ => {
                    let why = "Hint must be a string or an object";
                    return Err(CommandError::failed_to_parse(why));
                }
            }
        }
        if allowed.is_empty() {
            continue;
        }
        if namespaces.contains(&named) {
            let why = format!("Collection '{}' has already index hints specified", named.join("."));
            return Err(CommandError::location(7_746_608, why));
        }
        namespaces.push(named);
        hints.push_doc(hint);
    }
    Ok(hints.finish())
}

#[cfg(test)]
mod tests {
    use super::QuerySettings;
    use quire_bson::{DocBuf, Document, doc};
    use quire_documents::Namespace;

    fn parse(input: &Document) -> Result<QuerySettings, i32> {
        let input = DocBuf::from(input);
        QuerySettings::parse(input.as_raw()).map_err(|error| error.code().number())
    }

    fn hint(coll: &str, indexes: &[&str]) -> Document {
        doc! {"ns": {"db": "db", "coll": coll}, "allowedIndexes": indexes}
    }

    #[test]
    fn invalid_settings_are_rejected() {
        let nowhere = doc! {"ns": {"db": "db"}, "allowedIndexes": ["a"]};
        for (input, code) in [
            (doc! {}, 8_727_502),
            (doc! {"queryFramework": "other"}, 2),
            (doc! {"reject": 1}, 14),
            (doc! {"maxTimeMS": 5}, 40415),
            (doc! {"indexHints": 5}, 14),
            (doc! {"indexHints": nowhere}, 8_727_501),
            (doc! {"indexHints": [hint("c", &["a"]), hint("c", &["b"])]}, 7_746_608),
        ] {
            assert_eq!(parse(&input), Err(code), "{input}");
        }
        assert!(parse(&doc! {"queryFramework": "classic", "comment": 5}).is_ok());
    }

    #[test]
    fn update_keeps_unmentioned_settings() {
        let hints = [hint("c", &["a"]), hint("d", &["b"])];
        let older = parse(&doc! {"indexHints": hints.to_vec(), "reject": true}).unwrap();
        let both = older.merged_with(&parse(&doc! {"reject": false}).unwrap());
        assert!(older.rejects() && !both.rejects());
        let allowed = |name: &str| {
            let namespace = Namespace::new("db", name).unwrap();
            let allowed = both.allowed_indexes(&namespace)?;
            Some(allowed.nth(0)?.value().as_str()?.to_owned())
        };
        assert_eq!(
            [allowed("c"), allowed("d"), allowed("e")],
            [Some("a".to_owned()), Some("b".to_owned()), None]
        );
        assert!(!both.is_default());
        for nothing in [
            doc! {"reject": false, "comment": "c"},
            doc! {"indexHints": hint("c", &[])},
            doc! {"indexHints": [hint("c", &[])]},
        ] {
            assert!(parse(&nothing).unwrap().is_default(), "{nothing}");
        }
    }
}
