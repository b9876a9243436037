//! Formats recorded requests for display, and computes their query shape for grouping.
//!
//! Fields that the driver adds are omitted from both.

use crate::comparison::truncate_text;
use crate::exchange::Exchange;
use quire_bson::{Bson, DocBuf, Document, shell_text};

/// Fields that drivers add to an application's commands.
const DRIVER_FIELDS: &[&str] = &[
    "$readPreference",
    "apiDeprecationErrors",
    "apiStrict",
    "apiVersion",
    "autocommit",
    "lsid",
    "readConcern",
    "startTransaction",
    "txnNumber",
];

/// Formats a request for display, such as `shop.orders find { filter: { sheets: 24 } }`.
pub(crate) fn text(exchange: &Exchange) -> String {
    let database = &exchange.database;
    let (name, rest) = parts(&exchange.command);
    let target = match exchange.command.get(name) {
        Some(Bson::String(collection)) => format!("{database}.{collection}"),
        _ => database.clone(),
    };
    truncate_text(format!("{target} {name} {}", shell_text(DocBuf::from(&rest).as_raw())))
}

/// Returns the request's shape, which is the same for requests that differ only in values.
pub(crate) fn shape(exchange: &Exchange) -> String {
    let (name, rest) = parts(&exchange.command);
    // The command's first value is the collection name. For `getMore` it is a cursor id, which is
    // left out of the shape.
    let target = exchange.command.get_str(name).unwrap_or_default();
    let rest = Bson::Document(document_shape(&rest));
    format!("{} {name} {target} {rest}", exchange.database)
}

/// Returns the command's name and its remaining fields, without those that drivers add.
fn parts(command: &Document) -> (&str, Document) {
    let name = crate::exchange::name_of(command);
    let fields = command.iter().skip(1);
    let rest = fields.filter(|(field, _)| !DRIVER_FIELDS.contains(&field.as_str()));
    (name, rest.map(|(field, value)| (field.clone(), value.clone())).collect())
}

fn document_shape(document: &Document) -> Document {
    document.iter().map(|(field, value)| (field.clone(), value_shape(value))).collect()
}

fn value_shape(value: &Bson) -> Bson {
    match value {
        Bson::Document(inner) => Bson::Document(document_shape(inner)),
        Bson::Array(items) => {
            let mut kinds: Vec<Bson> = items.iter().map(value_shape).collect();
            kinds.dedup();
            Bson::Array(kinds)
        }
        // Keep nulls, booleans, regular expressions and `$` field paths in the query shape, since
        // they change a query's meaning.
        Bson::Null | Bson::Boolean(_) | Bson::RegularExpression(_) => value.clone(),
        Bson::String(text) if text.starts_with('$') => value.clone(),
        _ => Bson::String(format!("{:?}", value.element_type())),
    }
}

#[cfg(test)]
mod tests {
    use super::{shape, text};
    use crate::exchange::{Exchange, ExchangeOutcome};
    use quire_bson::{Document, doc};

    fn exchange_of(command: Document) -> Exchange {
        let database = "shop".to_owned();
        let outcome = ExchangeOutcome::NoReply;
        Exchange { at_millis: 0, application: None, database, command, outcome }
    }

    #[test]
    fn text_omits_driver_fields() {
        let find = doc! { "find": "orders", "filter": { "a.b": null }, "lsid": { "id": 1 } };
        assert_eq!(text(&exchange_of(find)), "shop.orders find { filter: { a.b: null } }");
        assert_eq!(text(&exchange_of(doc! { "ping": 1 })), "shop ping {}");
        let long = doc! { "insert": "c", "documents": ["ä".repeat(500)] };
        assert!(text(&exchange_of(long)).ends_with("ä…"));
    }

    #[test]
    fn shape_ignores_values() {
        let find = |filter: Document| shape(&exchange_of(doc! { "find": "c", "filter": filter }));
        assert_eq!(find(doc! { "a": 1, "b": [1, 2] }), find(doc! { "a": 2, "b": [3] }));
        for other in
            [doc! { "a": null }, doc! { "a": "x" }, doc! { "a": { "$gt": 1 } }, doc! { "b": 1 }]
        {
            assert_ne!(find(doc! { "a": 1 }), find(other));
        }
        let insert = |id: i32| {
            let documents = vec![doc! { "_id": id }; usize::try_from(id).unwrap()];
            shape(&exchange_of(doc! { "insert": "c", "documents": documents }))
        };
        assert_eq!(insert(1), insert(5));
    }
}
