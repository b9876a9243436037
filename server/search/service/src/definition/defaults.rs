//! Fills in the defaults that MongoDB shows in `latestDefinition`. Invalid parts are copied as is.

use quire_bson::RawValue::{Array, Boolean, Document, Int32, Null, String};
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};

pub(super) fn fill(definition: RawDoc<'_>) -> DocBuf {
    let mut out = DocBuilder::new();
    for element in definition {
        match (element.key(), element.value()) {
            ("mappings", Document(it)) => out.append_with("mappings", |out| fill_type(it, out)),
            _ => out.append_element(element),
        };
    }
    out.finish()
}

fn defaults(kind: &str) -> &'static [(&'static str, RawValue<'static>)] {
    match kind {
        "string" => &[
            ("indexOptions", String("offsets")),
            ("store", Boolean(true)),
            ("norms", String("include")),
        ],
        "number" | "numberFacet" => &[
            ("representation", String("double")),
            ("indexDoubles", Boolean(true)),
            ("indexIntegers", Boolean(true)),
        ],
        "document" | "embeddedDocuments" => {
            &[("dynamic", Boolean(false)), ("fields", Document(RawDoc::EMPTY))]
        }
        "autocomplete" => &[
            ("minGrams", Int32(2)),
            ("maxGrams", Int32(15)),
            ("foldDiacritics", Boolean(true)),
            ("tokenization", String("edgeGram")),
        ],
        "geo" => &[("indexShapes", Boolean(false))],
        _ => &[],
    }
}

fn fill_type(doc: RawDoc<'_>, out: &mut DocBuilder) {
    let defaults = defaults(doc.get("type").and_then(RawValue::as_str).unwrap_or("document"));
    for element in doc {
        match (element.key(), element.value()) {
            (name @ ("fields" | "multi"), Document(it)) => {
                out.append_with(name, |out| fill_fields(it, out))
            }
            (name, Null) => {
                out.append(name, defaults.iter().find(|it| it.0 == name).map_or(Null, |it| it.1))
            }
            _ => out.append_element(element),
        };
    }
    for (name, value) in defaults.iter().filter(|it| doc.get(it.0).is_none()) {
        out.append(name, *value);
    }
}

fn fill_fields(fields: RawDoc<'_>, out: &mut DocBuilder) {
    for field in fields {
        match field.value() {
            Document(it) => out.append_with(field.key(), |out| fill_type(it, out)),
            Array(types) => out.append_array(field.key(), |out| {
                for it in types.iter().filter_map(|it| it.value().as_document()) {
                    out.push_with(|out| fill_type(it, out));
                }
            }),
            _ => out.append_element(field),
        };
    }
}
