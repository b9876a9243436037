//! Fuzz target for collations. A specification is either rejected or defines an order that index
//! keys preserve.

use crate::inputs::{Choices, scalar, text};
use quire_bson::{Bson, DocBuf, Document, RawValue, doc};
use quire_collation::CollationSettings;
use quire_query::ValueOrder;

const LOCALES: &[&str] = &[
    "en",
    "de@collation=phonebook",
    "fr_CA",
    "sv",
    "ja",
    "zh",
    "simple",
    "root",
    "da",
    "tr",
    "xx",
];

pub(crate) fn check(input: &[u8]) {
    let mut choices = Choices::new(input);
    let Ok(Some(collation)) =
        quire_query::collation(DocBuf::from(&collation_spec(&mut choices)).as_raw())
    else {
        return;
    };
    let full = collation.settings().to_document();
    assert_eq!(
        CollationSettings::from_document(full.as_raw()).as_ref(),
        Some(collation.settings())
    );
    let order = ValueOrder::new(Some(collation));
    let texts: Vec<String> = (0..4).map(|_| sample_text(&mut choices)).collect();
    for a in &texts {
        for b in &texts {
            let (a, b) = (RawValue::String(a), RawValue::String(b));
            let compared = order.compare(a, b);
            assert_eq!(order.compare(b, a), compared.reverse(), "{a:?} {b:?}");
            assert_eq!(key(&order, a).cmp(&key(&order, b)), compared, "{a:?} {b:?}");
        }
    }
}

fn collation_spec(choices: &mut Choices<'_>) -> Document {
    let mut collation_spec = doc! { "locale": choices.pick(LOCALES) };
    for name in [
        "strength",
        "caseLevel",
        "caseFirst",
        "numericOrdering",
        "alternate",
        "maxVariable",
        "backwards",
    ] {
        if !choices.one_in(2) {
            continue;
        }
        let value: Bson = match name {
            _ if choices.one_in(16) => scalar(choices),
            "strength" => (choices.below(6) as i32).into(),
            "caseFirst" => choices.pick(&["upper", "lower", "off"]).into(),
            "alternate" => choices.pick(&["shifted", "non-ignorable"]).into(),
            "maxVariable" => choices.pick(&["punct", "space"]).into(),
            _ => choices.one_in(2).into(),
        };
        collation_spec.insert(name, value);
    }
    collation_spec
}

fn sample_text(choices: &mut Choices<'_>) -> String {
    const LETTERS: &[char] = &[
        'a',
        'A',
        'ä',
        'z',
        'é',
        'e',
        '\u{301}',
        '1',
        '0',
        '2',
        ' ',
        '-',
        'ß',
        's',
        'ﬁ',
        'あ',
        'ア',
        '中',
        '\u{0}',
        '\u{10FFFF}',
        '\u{200D}',
        'i',
        'I',
        'ı',
    ];
    if choices.one_in(4) {
        return text(choices);
    }
    choices.some(9, |choices| choices.pick(LETTERS)).into_iter().collect()
}

fn key(order: &ValueOrder, value: RawValue<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    quire_keys::encode_value(&mut bytes, order.key(value).value());
    bytes
}
