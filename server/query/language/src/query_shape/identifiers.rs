//! Anonymisation of query shapes (`transformIdentifiers`): replaces database, collection and field
//! names.

use super::QueryShape;
use super::stages::has_options;
use quire_bson::{Bson, Document};

type Rename<'r> = &'r dyn Fn(&str) -> String;

impl QueryShape {
    /// Returns the shape with all user-defined identifiers replaced. Each component of a dotted
    /// path is replaced separately.
    pub fn renamed(&self, rename: Rename<'_>) -> Document {
        let transform = |(argument, value): (&String, &Bson)| {
            let value = match (argument.as_str(), value) {
                ("command" | "collation", value) => value.clone(),
                ("cmdNs", Bson::Document(names)) => namespace(names, rename).into(),
                ("pipeline", Bson::Array(stages)) => pipeline(stages, rename),
                (_, value) => renamed(value, rename),
            };
            (argument.clone(), value)
        };
        self.document().iter().map(transform).collect()
    }
}

fn namespace(names: &Document, rename: Rename<'_>) -> Document {
    let part = |(part, name): (&String, &Bson)| {
        let name = name.as_str().unwrap_or_default();
        // The `$cmd.aggregate` pseudo-collection is not a user-defined name.
        let name = if name.starts_with('$') { name.to_owned() } else { rename(name) };
        (part.clone(), Bson::String(name))
    };
    names.iter().map(part).collect()
}

fn pipeline(stages: &[Bson], rename: Rename<'_>) -> Bson {
    let stage = |stage: &Bson| match stage {
        Bson::Document(stage) => stage.iter().map(|it| transform_stage(it, rename)).collect(),
        _ => Document::new(),
    };
    stages.iter().map(stage).collect()
}

fn transform_stage((name, value): (&String, &Bson), rename: Rename<'_>) -> (String, Bson) {
    let value = match value {
        Bson::Document(options) if has_options(name) => options_of(options, rename).into(),
        Bson::Document(facets) if name == "$facet" => {
            let facet =
                |(name, stages): (&String, &Bson)| (key(name, rename), within(stages, rename));
            Bson::Document(facets.iter().map(facet).collect())
        }
        value => renamed(value, rename),
    };
    (name.clone(), value)
}

fn within(stages: &Bson, rename: Rename<'_>) -> Bson {
    match stages {
        Bson::Array(stages) => pipeline(stages, rename),
        other => renamed(other, rename),
    }
}

fn options_of(options: &Document, rename: Rename<'_>) -> Document {
    let option = |(name, value): (&String, &Bson)| {
        let value = match (name.as_str(), value) {
            ("pipeline", stages) => within(stages, rename),
            ("into" | "range" | "unit", Bson::Document(inner)) => options_of(inner, rename).into(),
            (_, value) => renamed(value, rename),
        };
        (name.clone(), value)
    };
    options.iter().map(option).collect()
}

fn renamed(value: &Bson, rename: Rename<'_>) -> Bson {
    match value {
        Bson::String(text) => Bson::String(transform_text(text, rename)),
        Bson::Document(fields) => {
            let field =
                |(name, value): (&String, &Bson)| (key(name, rename), renamed(value, rename));
            Bson::Document(fields.iter().map(field).collect())
        }
        Bson::Array(items) => items.iter().map(|item| renamed(item, rename)).collect(),
        other => other.clone(),
    }
}

fn key(name: &str, rename: Rename<'_>) -> String {
    if name.starts_with('$') { name.to_owned() } else { transform_path(name, rename) }
}

/// Transforms a name, path or field reference. Placeholders, system variables and `_id` are kept.
fn transform_text(text: &str, rename: Rename<'_>) -> String {
    if text.starts_with('?') || text == "[]" {
        return text.to_owned();
    }
    if let Some(variable) = text.strip_prefix("$$") {
        let (name, path) = variable.split_once('.').map_or((variable, None), |(a, b)| (a, Some(b)));
        let is_known = name.starts_with(|first: char| first.is_ascii_uppercase());
        let name = if is_known { name.to_owned() } else { rename(name) };
        return match path {
            Some(path) => format!("$${name}.{}", transform_path(path, rename)),
            None => format!("$${name}"),
        };
    }
    match text.strip_prefix('$') {
        Some(path) => format!("${}", transform_path(path, rename)),
        None => transform_path(text, rename),
    }
}

fn transform_path(path: &str, rename: Rename<'_>) -> String {
    let part = |part: &str| if part == "_id" { part.to_owned() } else { rename(part) };
    path.split('.').map(part).collect::<Vec<_>>().join(".")
}

#[cfg(test)]
mod tests {
    use super::QueryShape;
    use quire_bson::{DocBuf, doc};

    #[test]
    fn all_user_identifiers_are_replaced() {
        let command = doc! {
            "aggregate": "people", "pipeline": [
                {"$match": {"name.first": "x", "_id": {"$gt": 1}}},
                {"$lookup": {"from": "places", "localField": "home", "foreignField": "_id", "as": "where"}},
                {"$group": {"_id": "$home.town", "all": {"$push": "$$ROOT.name"}}},
            ],
        };
        let shape = QueryShape::of(DocBuf::from(&command).as_raw(), "own").unwrap();
        let renamed = shape.renamed(&|name: &str| format!("<{}>", name.len()));
        assert_eq!(
            renamed,
            doc! {
                "cmdNs": {"db": "<3>", "coll": "<6>"}, "command": "aggregate", "pipeline": [
                    {"$match": {"$and": [
                        {"<4>.<5>": {"$eq": "?string"}}, {"_id": {"$gt": "?number"}},
                    ]}},
                    {"$lookup": {"from": "<6>", "localField": "<4>", "foreignField": "_id", "as": "<5>"}},
                    {"$group": {"_id": "$<4>.<4>", "<3>": {"$push": "$$ROOT.<4>"}}},
                ],
            }
        );
    }
}
