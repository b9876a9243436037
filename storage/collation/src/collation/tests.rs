use crate::{
    Alternate, CaseFirst, Collation, CollationError, CollationSettings, MaxVariable, locale,
};
use quire_bson::{Bson, DocBuf, RawValue, doc};
use std::cmp::Ordering::{Equal, Greater, Less};

fn settings(locale: &str) -> CollationSettings {
    let parts = locale::parse(locale).unwrap();
    CollationSettings {
        locale: locale.to_owned(),
        case_level: false,
        case_first: parts.case_first(),
        strength: 3,
        numeric_ordering: false,
        alternate: parts.alternate(),
        max_variable: MaxVariable::Punct,
        normalization: parts.normalization(),
        backwards: parts.backwards(),
    }
}

fn collation(locale: &str, change: impl FnOnce(&mut CollationSettings)) -> Collation {
    let mut settings = settings(locale);
    change(&mut settings);
    Collation::new(settings).unwrap()
}

#[test]
fn locales_have_their_own_order() {
    for (locale, less, more) in [
        ("en", "apple", "Banana"),
        ("en", "a", "A"),
        ("en_US_POSIX", "Z", "a"),
        ("da", "A", "a"),
        ("sv", "z", "ö"),
        ("de", "ö", "z"),
        ("nb", "z", "å"),
        ("et", "z", "u"),
        ("es", "n", "ñ"),
        ("es", "ch", "cz"),
        ("es@collation=traditional", "cz", "ch"),
        ("de@collation=phonebook", "ad", "ä"),
        ("fr", "cote", "coté"),
        ("fr", "coté", "côte"),
        ("fr_CA", "côte", "coté"),
        ("zh", "啊", "中"),
        ("th", "เก", "ขา"),
    ] {
        let order = collation(locale, |_| {}).compare_text(less, more);
        assert_eq!(order, Less, "{locale}: {less} {more}");
    }
}

#[test]
fn options_affect_comparison() {
    type Change = fn(&mut CollationSettings);
    let cases: &[(Change, &str, &str, std::cmp::Ordering)] = &[
        (|s| s.strength = 1, "Cafe", "café", Equal),
        (|s| s.strength = 2, "Cafe", "cafe", Equal),
        (|s| s.strength = 2, "cafe", "café", Less),
        (|s| s.strength = 3, "cafe", "Cafe", Less),
        (|s| (s.strength, s.case_level) = (1, true), "cafe", "café", Equal),
        (|s| (s.strength, s.case_level) = (1, true), "cafe", "Cafe", Less),
        (|s| s.case_first = CaseFirst::Upper, "cafe", "Cafe", Greater),
        (|s| s.case_first = CaseFirst::Lower, "cafe", "Cafe", Less),
        (|s| s.numeric_ordering = true, "a10", "a9", Greater),
        (|_| {}, "a10", "a9", Less),
        (|s| s.alternate = Alternate::Shifted, "a b", "ab", Equal),
        (|s| s.alternate = Alternate::Shifted, "a-b", "ab", Equal),
        (
            |s| (s.alternate, s.max_variable) = (Alternate::Shifted, MaxVariable::Space),
            "a-b",
            "ab",
            Less,
        ),
        (|s| (s.alternate, s.strength) = (Alternate::Shifted, 4), "a b", "ab", Less),
        (|s| s.backwards = true, "côte", "coté", Less),
        (|_| {}, "coté", "côte", Less),
        (|s| s.strength = 5, "a\u{1}", "a", Greater),
        (|_| {}, "a\u{1}", "a", Equal),
        (|_| {}, "e\u{301}", "é", Equal),
    ];
    for (change, a, b, expected) in cases {
        let collation = collation("en", change);
        assert_eq!(collation.compare_text(a, b), *expected, "{a} {b} {collation:?}");
    }
}

#[test]
fn canadian_french_backwards_can_be_disabled() {
    let forward = collation("fr_CA", |settings| settings.backwards = false);
    assert_eq!(forward.compare_text("coté", "côte"), Less);
}

#[test]
fn nested_strings_use_collation() {
    let collation = collation("en", |settings| settings.strength = 2);
    for (a, b, expected) in [
        (Bson::from("A"), Bson::from("a"), Equal),
        (Bson::from(doc! {"x": ["A", 1]}), Bson::from(doc! {"x": ["a", 1.0]}), Equal),
        (Bson::from(doc! {"X": "a"}), Bson::from(doc! {"x": "a"}), Less),
        (Bson::from(vec!["b"]), Bson::from(vec!["A", "z"]), Greater),
        (Bson::from(1), Bson::from("a"), Less),
        (Bson::from(1), Bson::from(1.0), Equal),
    ] {
        assert_eq!(collation.compare_bson(&a, &b), expected, "{a} {b}");
        let (x, y) = (DocBuf::of_value(&a), DocBuf::of_value(&b));
        let value = |doc: &DocBuf| doc.as_raw().nth(0).unwrap().value().to_bson();
        assert_eq!(collation.compare_bson(&value(&x), &value(&y)), expected);
        let raw = |doc| RawValue::Document(DocBuf::as_raw(doc));
        assert_eq!(collation.compare(raw(&x), raw(&y)), expected, "{a} {b} inside");
    }
}

#[test]
fn unknown_and_unsupported_locales_differ() {
    let error_for = |change: fn(&mut CollationSettings)| {
        let mut settings = settings("sv");
        change(&mut settings);
        Collation::new(settings).unwrap_err()
    };
    assert_eq!(error_for(|s| s.locale = "xx".into()), CollationError::Locale("xx".into()));
    let search = error_for(|s| s.locale = "sv@collation=search".into());
    assert_eq!(search, CollationError::Variant("sv@collation=search".into()));
    assert_eq!(error_for(|s| s.backwards = true), CollationError::Backwards("sv".into()));
}
