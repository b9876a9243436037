use crate::long_runs::{PIECE_BYTES, RUN_BYTES_MAX};
use crate::{Collation, CollationSettings};
use proptest::prelude::*;
use quire_bson::{Bson, DocBuf, RawValue, compare, doc, set_checkpoint_hook, set_long_step_hook};
use std::cell::Cell;
use std::collections::HashSet;

fn collation(locale: &str, strength: i32, extra: (&str, Bson)) -> Collation {
    let mut form = doc! {
        "locale": locale, "caseLevel": false, "caseFirst": "off", "strength": strength,
        "numericOrdering": false, "alternate": "non-ignorable", "maxVariable": "punct",
        "normalization": false, "backwards": locale == "fr_CA",
    };
    form.insert(extra.0, extra.1);
    let settings = CollationSettings::from_document(DocBuf::from(&form).as_raw()).unwrap();
    Collation::new(settings).unwrap()
}

fn collations() -> Vec<Collation> {
    let none = || ("strength", Bson::Int32(3));
    vec![
        collation("en", 3, none()),
        collation("en", 1, ("strength", 1.into())),
        collation("en", 1, ("strength", 2.into())),
        collation("en", 5, ("strength", 5.into())),
        collation("en", 3, ("numericOrdering", true.into())),
        collation("en", 3, ("caseFirst", "upper".into())),
        collation("en", 4, ("alternate", "shifted".into())),
        collation("fr_CA", 3, none()),
        collation("sv", 3, none()),
        collation("zh", 3, none()),
        collation("ja", 3, none()),
    ]
}

/// These keys are stored in indexes, so changing them changes the on-disk format.
#[test]
fn keys_are_stable() {
    let hex = |collation: &Collation, text: &str| -> String {
        collation.text_key(text).chars().map(|c| format!("{:02x}", u32::from(c))).collect()
    };
    for (at, text, expected) in [
        (0, "", "0101"),
        (0, "Quire", "4b533b4d33010901dc08"),
        (1, "Quire", "4b533b4d33"),
        (2, "Café", "2f2b3533014288"),
        (4, "a10", "2b100c01060106"),
        (8, "ö", "5e7f0401050105"),
    ] {
        let collations = collations();
        assert_eq!(hex(&collations[at], text), expected, "{text} by {:?}", collations[at]);
    }
}

#[test]
fn only_strings_are_replaced() {
    let english = collation("en", 2, ("strength", 2.into()));
    let value = doc! {"a": "X", "X": [1, "x", {"b": "X"}], "c": null};
    let buf = DocBuf::from(&value);
    let key = english.key(RawValue::Document(buf.as_raw())).value().to_bson();
    let x = english.text_key("x");
    assert_eq!(key, Bson::from(doc! {"a": &x, "X": [1, &x, {"b": &x}], "c": null}));
    assert_eq!(english.key(RawValue::Int32(7)).value().to_bson(), Bson::Int32(7));
}

fn text() -> impl Strategy<Value = String> {
    let piece = prop_oneof![
        4 => "[a-cA-C]{0,3}",
        2 => "[0-9]{0,3}",
        2 => "[ \\-_.,!]{0,2}",
        2 => "[éèêôöåäßñçø]{0,2}",
        1 => "[\u{0}\u{1}\u{301}\u{308}\u{323}]{0,2}",
        1 => "[中啊日本あアｱ]{0,2}",
        1 => "[\u{f71}\u{301}\u{316}]{25,70}",
        1 => "\\PC{0,2}",
    ];
    proptest::collection::vec(piece, 0..4).prop_map(|pieces| pieces.concat())
}

proptest! {
    #[test]
    fn probing_finds_every_unsafe_run(text in "[aé中ᾂ]{0,30}(\u{344}{12,17}|[\u{301}\u{f73}\u{ff9e}]{15,35})a?") {
        let expected: String = unicode_normalization::UnicodeNormalization::stream_safe(text.as_str()).collect();
        prop_assert_eq!(crate::collation::stream_safe(&text), expected);
    }

    #[test]
    fn key_order_matches_collation_order(a in text(), b in text()) {
        for collation in collations() {
            let (x, y) = (collation.text_key(&a), collation.text_key(&b));
            let by_keys = compare(RawValue::String(&x), RawValue::String(&y));
            prop_assert_eq!(by_keys, collation.compare_text(&a, &b), "{:?}", collation);
        }
    }
}

#[test]
fn long_keys_can_be_interrupted() {
    thread_local! {
        static CALLS: Cell<usize> = const { Cell::new(0) };
    }
    set_checkpoint_hook(|| CALLS.set(CALLS.get() + 1));
    let calls_for = |value: Bson| {
        collations()[0].key(DocBuf::from(&doc! { "v": value }).as_raw().get("v").unwrap());
        CALLS.take()
    };

    // This ligature expands to 18 characters.
    let text = |length| "\u{fdfa}".repeat(length);
    assert!(calls_for(text(100_000).into()) > 100);
    assert!(calls_for(vec![text(100); 1000].into()) >= 1000);
    assert!(calls_for(vec![1].into()) > 0);

    // These write little or nothing to the key.
    assert!(calls_for("\0".repeat(20 * RUN_BYTES_MAX).into()) >= 20);
    assert!(calls_for(format!("a{}", "\0".repeat(1000)).repeat(1000).into()) >= 1000);
}

/// Compares all short strings of characters whose weights depend on their neighbours.
#[test]
fn comparison_agrees_with_keys_after_a_common_prefix() {
    let alphabets = [
        ['a', ' ', '\u{200b}', '\u{301}', '\u{316}'],
        ['A', '-', '\u{1}', 'é', '\u{300}'],
        ['0', '1', '\u{1}', '\u{660}', '.'],
        ['\u{e40}', '\u{e01}', ' ', '\u{e48}', '\u{0}'],
        ['カ', 'ー', 'ゝ', '\u{3099}', '\u{200b}'],
    ];
    let mut collations = collations();
    collations.push(collation("th", 3, ("alternate", "shifted".into())));
    collations.push(collation("th", 3, ("caseLevel", true.into())));

    for alphabet in alphabets {
        let mut texts = vec!["x".to_owned()];
        for _ in 0..3 {
            let longer = texts.iter().flat_map(|text| alphabet.map(|last| format!("{text}{last}")));
            texts = longer.chain(["x".to_owned()]).collect();
        }

        for collation in &collations {
            let keyed: Vec<_> = texts.iter().map(|text| (text, collation.text_key(text))).collect();
            for (a, a_key) in &keyed {
                for (b, b_key) in &keyed {
                    let order = collation.compare_text(a, b);
                    assert_eq!(order, a_key.cmp(b_key), "{a:?} and {b:?} by {collation:?}");
                }
            }
        }
    }
}

#[test]
fn limit_applies_to_all_strings_of_a_value() {
    let collation = &collations()[3];
    let text = "\u{fdfa}".repeat(100);
    let value = DocBuf::from(&doc! { "a": &text, "b": [1, { "c": &text }] });
    let value = RawValue::Document(value.as_raw());
    let needed = 2 * collation.text_key(&text).len();

    let mut bytes_left = needed;
    assert!(collation.key_within(value, &mut bytes_left).is_ok());
    assert_eq!(bytes_left, 0);
    assert!(collation.key_within(value, &mut (needed - 1)).is_err());
}

#[test]
fn comparison_with_one_long_string_is_a_long_step() {
    thread_local!(static LONG_STEPS: Cell<usize> = const { Cell::new(0) });
    set_long_step_hook(|| LONG_STEPS.set(LONG_STEPS.get() + 1));

    let long = format!("a{}", "\u{344}".repeat(100_000));
    for collation in collations() {
        for (a, b, is_long) in [("A", "b", false), ("A", &long, true), (&long, "A", true)] {
            LONG_STEPS.set(0);
            collation.compare_text(a, b);
            assert_eq!(LONG_STEPS.get() > 0, is_long);
        }
    }
}

/// Returns the key that one call of the collator computes for the whole text.
fn unsplit_key(collation: &Collation, text: &str) -> String {
    let mut key = Vec::new();
    let Ok(()) = collation.collator.write_sort_key_to(text, &mut key);
    key.into_iter().map(char::from).collect()
}

#[test]
fn long_text_has_the_collators_key() {
    let prefix = "x".repeat(RUN_BYTES_MAX - 1);
    let czech = collation("cs", 3, ("numericOrdering", true.into()));
    let shifted = collation("fr_CA", 4, ("alternate", "shifted".into()));

    // The end of a piece splits each of these.
    for middle in ["e\u{301}", "ch", "1005", "a\0\0b", "  \u{301}b"] {
        let text = format!("{prefix}{middle}{prefix}\u{c9}");
        for collation in [&czech, &shifted] {
            assert!(collation.text_key(&text) == unsplit_key(collation, &text), "{middle:?}");
        }
    }
}

#[test]
fn long_runs_of_ignored_characters_have_the_collators_key() {
    let cases = [
        (collation("en", 3, ("strength", 3.into())), "\0"),
        (collation("en", 1, ("strength", 1.into())), "\u{301}\u{640}"),
        (collation("en", 3, ("alternate", "shifted".into())), " -"),
        (collation("cs", 3, ("numericOrdering", true.into())), "\u{200b}"),
    ];

    for (collation, ignored) in cases {
        let run = ignored.repeat(3 * RUN_BYTES_MAX / ignored.len());
        let texts =
            [format!("c{run}h"), format!("1{run}2"), format!("{run}5"), format!("\u{c9}{run}")];
        for text in texts {
            assert!(collation.text_key(&text) == unsplit_key(&collation, &text), "{ignored:?}");
        }
    }
}

#[test]
fn punctuation_anywhere_in_a_run_hides_the_next_accent() {
    for strength in [2, 4] {
        let collation = collation("en", strength, ("alternate", "shifted".into()));
        for hidden in ["", " ", "-\u{301}"] {
            for offset in [0, PIECE_BYTES, RUN_BYTES_MAX + 7] {
                let before = "\0".repeat(offset);
                let after = "\0".repeat(2 * RUN_BYTES_MAX - 1);
                let text = format!("a{before}{hidden}{after}\u{301}");

                let is_exact = collation.text_key(&text) == unsplit_key(&collation, &text);
                assert!(is_exact, "{hidden:?} at {offset}, strength {strength}");
            }
        }
    }
}

/// A run of control characters, followed by characters whose weights depend on their neighbours.
#[derive(Clone, Debug)]
struct Segment {
    control: String,
    /// The run ends `gap` bytes before the end of this many pieces.
    pieces: usize,
    gap: usize,
    characters: String,
}

fn segment() -> impl Strategy<Value = Segment> {
    let pieces = prop_oneof![4 => 1..4_usize, 1 => Just(RUN_BYTES_MAX / PIECE_BYTES + 2)];
    let characters = "[ch01a \\-\u{301}\u{323}\u{30a}\u{e40}\u{e01}カー\u{f71}\u{f72}]{0,3}";
    ("[\0\u{1}]", pieces, 0..4_usize, characters)
        .prop_map(|(control, pieces, gap, characters)| Segment { control, pieces, gap, characters })
}

fn long_text_of(segments: &[Segment]) -> String {
    let mut text = "x".repeat(RUN_BYTES_MAX);
    for segment in segments {
        let run_end = (text.len() / PIECE_BYTES + segment.pieces) * PIECE_BYTES - segment.gap;
        text += &segment.control.repeat(run_end.saturating_sub(text.len()));
        text += &segment.characters;
    }
    text
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases / 8))]

    #[test]
    fn mostly_ignored_runs_have_the_collators_key(
        segments in proptest::collection::vec(segment(), 1..6),
        locale in prop::sample::select(vec!["en", "cs", "sv", "th", "ja", "fr_CA"]),
        strength in 1..=4,
        option in prop_oneof![
            3 => Just(("alternate", Bson::from("shifted"))),
            1 => Just(("numericOrdering", Bson::from(true))),
            1 => Just(("caseLevel", Bson::from(true))),
        ],
    ) {
        let collation = collation(locale, strength, option);
        let text = long_text_of(&segments);
        prop_assert!(collation.text_key(&text) == unsplit_key(&collation, &text));
    }
}

#[test]
fn different_strings_with_long_runs_stay_different() {
    let collation = collation("en", 2, ("numericOrdering", true.into()));

    for (character, other) in [("7", "0"), ("\u{301}", "\u{300}")] {
        let run = character.repeat(RUN_BYTES_MAX / character.len());
        let letters = "x".repeat(RUN_BYTES_MAX);
        let texts = [
            format!("{run}{character}"),
            format!("{run}{other}{character}"),
            format!("{run}{other}{other}{character}"),
            format!("{run}{run}{letters}{run}"),
            format!("{run}{letters}{run}{run}"),
        ];

        let keys: HashSet<_> = texts.iter().map(|text| collation.text_key(text)).collect();
        assert_eq!(keys.len(), texts.len(), "{character:?}");
    }
}

#[test]
fn letters_after_a_long_run_decide_the_order() {
    let collation = collation("en", 3, ("strength", 3.into()));
    let text = |accent: &str, last: char| format!("a{}{last}", accent.repeat(2 * RUN_BYTES_MAX));

    assert!(collation.compare_text(&text("\u{301}", 'b'), &text("\u{300}", 'C')).is_lt());
    assert!(collation.compare_text(&text("\u{300}", 'b'), &text("\u{301}", 'C')).is_lt());
}

#[test]
fn long_strings_compare_like_their_keys() {
    let filled = |character: &str| character.repeat(2 * RUN_BYTES_MAX);
    let texts = [
        "ez".to_owned(),
        format!("e{}z", filled("\0")),
        "e".to_owned(),
        format!("e{}", filled("\u{301}")),
        filled("e"),
        filled("\u{c9}") + "B",
        filled("e") + "c",
    ];

    for strength in [1, 5] {
        let collation = collation("en", strength, ("strength", strength.into()));
        let keys = texts.each_ref().map(|text| collation.text_key(text));
        for (texts, keys) in texts.windows(2).zip(keys.windows(2)) {
            assert_eq!(collation.compare_text(&texts[0], &texts[1]), keys[0].cmp(&keys[1]));
        }
    }
}
