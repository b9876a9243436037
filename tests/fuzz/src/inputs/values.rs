//! Generator of BSON values and documents.
//!
//! Uses few field names and small numbers, so that filters match and paths resolve, plus the
//! boundary values of each type.

use super::Choices;
use quire_bson::{
    Binary, BinarySubtype, Bson, DateTime, Decimal128, Document, JavaScriptCodeWithScope, ObjectId,
    Regex, Timestamp, doc,
};

const NAMES: &[&str] = &["a", "b", "c", "_id", "0", "1", "a b", "", "é"];

/// Strings that some operator interprets: units, formats, time zones, type names and patterns.
const TEXTS: &[&str] = &[
    "a",
    "b",
    "ab",
    "B",
    "",
    "é",
    "ﬁ",
    "\u{1F600}",
    "1",
    "-12.5",
    "0x1F",
    "1e400",
    "NaN",
    "true",
    "day",
    "week",
    "month",
    "millisecond",
    "monday",
    "%Y-%m-%dT%H:%M:%S.%LZ",
    "%G %V %u %j %z %Z %%",
    "%",
    "2024-02-29T12:00:00.5Z",
    "2024-060",
    "UTC",
    "+05:30",
    "Europe/Berlin",
    "America/New_York",
    "int",
    "string",
    "array",
    "decimal",
    "binData",
    "uuid",
    "base64",
    "hex",
    "utf8",
    "approximate",
    "a.b",
    "a.0",
    "$a",
    "^a",
    "(a|b)+?",
    "a{2,3}",
    "[^a]",
    "(?=a)",
    "(a)\\1",
    "\\b",
    "imsx",
    "aaaaaaaaaaaaaaaaaaaaaaaa",
    "3b241101-e2bb-4255-8caf-4136c566a962",
    "YWI=",
    "\u{0}",
    "\u{301}",
];

const DOUBLES: &[f64] = &[
    0.0,
    -0.0,
    0.5,
    1.0,
    2.0,
    -1.5,
    1e15,
    1e308,
    5e-324,
    f64::NAN,
    f64::INFINITY,
    f64::NEG_INFINITY,
    9_007_199_254_740_993.0,
    9_223_372_036_854_775_808.0,
    2_147_483_648.0,
];

const LONGS: &[i64] = &[
    0,
    1,
    -1,
    2,
    10,
    1 << 31,
    1 << 53,
    i64::MAX,
    i64::MIN,
    86_400_000,
    1_709_208_000_500,
    -62_135_596_800_000,
];

const DECIMALS: &[&str] = &[
    "0",
    "-0",
    "1",
    "1.00",
    "0.1",
    "-2.5",
    "NaN",
    "Infinity",
    "-Infinity",
    "1E+6144",
    "1E-6176",
    "1E+20",
    "9999999999999999999999999999999999",
    "9223372036854775808",
    "3.141592653589793238462643383279503",
];

pub fn text(choices: &mut Choices<'_>) -> String {
    match choices.one_in(8) {
        true => choices.some(6, |choices| choices.pick(TEXTS)).concat(),
        false => choices.pick(TEXTS).to_owned(),
    }
}

fn decimal(choices: &mut Choices<'_>) -> Bson {
    let written = choices.pick(DECIMALS).parse::<Decimal128>();
    written.map_or(Bson::Null, Bson::Decimal128)
}

pub fn scalar(choices: &mut Choices<'_>) -> Bson {
    match choices.below(28) {
        0..6 => Bson::Int32(choices.below(5) as i32 - 1),
        6 => Bson::Int32(choices.pick(&[i32::MAX, i32::MIN, 100, 1000, 7])),
        7..9 => Bson::Int64(choices.pick(LONGS)),
        9..11 => Bson::Double(choices.pick(DOUBLES)),
        11..13 => decimal(choices),
        13..17 => Bson::String(text(choices)),
        17 => Bson::Null,
        18 => Bson::Boolean(choices.one_in(2)),
        19..21 => Bson::DateTime(DateTime::from_millis(choices.pick(LONGS))),
        21 => Bson::ObjectId(ObjectId::from_bytes([choices.byte(); 12])),
        22 => Bson::Timestamp(Timestamp {
            time: choices.byte().into(),
            increment: choices.byte().into(),
        }),
        23 => Bson::Binary(Binary {
            subtype: BinarySubtype::from(choices.pick(&[0, 3, 4, 5, 9, 128])),
            bytes: choices.some(20, Choices::byte),
        }),
        24 => {
            let pattern = without_nul(choices).try_into();
            let options = choices.pick(&["", "i", "imsx"]).try_into();
            match (pattern, options) {
                (Ok(pattern), Ok(options)) => Bson::RegularExpression(Regex { pattern, options }),
                _ => Bson::Null,
            }
        }
        25 => choices.pick(&[Bson::Undefined, Bson::MinKey, Bson::MaxKey].each_ref()).clone(),
        26 => Bson::Symbol(text(choices)),
        _ => match choices.one_in(2) {
            true => Bson::JavaScriptCode(text(choices)),
            false => Bson::JavaScriptCodeWithScope(JavaScriptCodeWithScope {
                code: text(choices),
                scope: doc! { "a": 1 },
            }),
        },
    }
}

/// Generates a string without NUL bytes, as BSON requires for field names and regex patterns.
fn without_nul(choices: &mut Choices<'_>) -> String {
    text(choices).replace('\0', "")
}

pub fn value(choices: &mut Choices<'_>, depth: usize) -> Bson {
    match choices.below(8) {
        6 if depth > 0 => Bson::Array(choices.some(5, |choices| value(choices, depth - 1))),
        7 if depth > 0 => Bson::Document(document(choices, depth - 1)),
        _ => scalar(choices),
    }
}

pub fn document(choices: &mut Choices<'_>, depth: usize) -> Document {
    let fields = choices.some(5, |choices| {
        let name = match choices.one_in(32) {
            true => without_nul(choices),
            false => choices.pick(NAMES).to_owned(),
        };
        (name, value(choices, depth))
    });
    fields.into_iter().collect()
}

pub fn stored(choices: &mut Choices<'_>, id: i32) -> Document {
    let mut stored = doc! { "_id": id };
    stored.extend(document(choices, 3).into_iter().filter(|(name, _)| name != "_id"));
    stored
}
