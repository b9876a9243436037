//! Term encoding: a type character, the path, a NUL, and the value.
//!
//! Values of one type sort as their encodings do, so a range query is a scan of the dictionary.

use quire_bson::{RawValue, hex_text};

/// Separates a path from the name of an alternate analyser (`multi`).
pub(crate) const MULTI_SEPARATOR: char = '\u{1}';
/// MongoDB truncates `token` values to this length.
const TOKEN_CHARS_MAX: usize = 8181;
const SIGN: u64 = 1 << 63;
const UUID_SUBTYPE: u8 = 4;

/// The scalar types are in BSON's sort order.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum TermKind {
    Null = b'0',
    Number,
    Token,
    Uuid,
    ObjectId,
    Boolean,
    Date,
    Text = b'a',
    Grams,
    /// The path is the prefix of an analysed field. The value is its norm and its token count.
    Length,
    Exists,
    Point,
    /// Marks a document with a geometry other than a point. The geometry is read from the row.
    Shape,
    /// Marks an embedded document.
    Scope,
}

impl TermKind {
    pub fn prefix(self, path: &str) -> String {
        self.term(path, "")
    }

    pub fn term(self, path: &str, value: &str) -> String {
        let mut term = String::with_capacity(path.len() + value.len() + 2);
        term.push(char::from(self as u8));
        term.extend([path, "\0", value]);
        term
    }
}

pub(crate) fn scalar(value: RawValue<'_>) -> Option<(TermKind, String)> {
    Some(match value {
        RawValue::Null => (TermKind::Null, String::new()),
        RawValue::Double(it) => (TermKind::Number, double(it)),
        RawValue::Int32(it) => (TermKind::Number, double(it.into())),
        RawValue::Int64(it) => (TermKind::Number, integer(it)),
        RawValue::DateTime(it) => (TermKind::Date, integer(it)),
        RawValue::String(it) => (TermKind::Token, truncated(it, TOKEN_CHARS_MAX).to_owned()),
        RawValue::Binary { subtype: UUID_SUBTYPE, bytes } if bytes.len() == 16 => {
            (TermKind::Uuid, hex_text(bytes))
        }
        RawValue::ObjectId(it) => (TermKind::ObjectId, it.to_hex()),
        RawValue::Boolean(it) => (TermKind::Boolean, u8::from(it).to_string()),
        _ => return None,
    })
}

pub(crate) fn truncated(text: &str, chars: usize) -> &str {
    text.char_indices().nth(chars).map_or(text, |(end, _)| &text[..end])
}

/// Both zeros are equal, and NaN is greater than infinity.
pub(crate) fn double(number: f64) -> String {
    let bits = if number.is_nan() { !SIGN } else { (number + 0.0).to_bits() };
    format!("{:016x}", if bits & SIGN == 0 { bits | SIGN } else { !bits })
}

/// Encodes the greatest double that does not exceed `number`, followed by any remainder.
fn integer(number: i64) -> String {
    let nearest = number as f64;
    let floor = if nearest as i128 > number.into() { nearest.next_down() } else { nearest };
    match number - floor as i64 {
        0 => double(floor),
        remainder => format!("{}{remainder:03x}", double(floor)),
    }
}

pub(crate) fn decode_double(text: &str) -> Option<f64> {
    let bits = u64::from_str_radix(text.get(..16)?, 16).ok()?;
    Some(f64::from_bits(if bits & SIGN == 0 { !bits } else { bits ^ SIGN }))
}

pub(crate) fn point([longitude, latitude]: [f64; 2]) -> String {
    double(longitude) + &double(latitude)
}

pub(crate) fn decode_point(text: &str) -> Option<[f64; 2]> {
    Some([decode_double(text)?, decode_double(text.get(16..)?)?])
}

/// Lucene's norm byte stores lengths below this exactly, and the excess with four significant bits.
const EXACT_NORMS: u32 = 24;

/// `positions` excludes tokens that overlap their predecessor; `tokens` includes them.
pub(crate) fn length(positions: u32, tokens: u32) -> String {
    let norm =
        positions.checked_sub(EXACT_NORMS).filter(|it| *it >= 8).map_or(positions, |excess| {
            let shift = excess.ilog2() - 3;
            EXACT_NORMS + (((excess >> shift) & 7) | ((shift + 1) << 3))
        });
    format!("{norm:02x}{tokens:x}")
}

pub(crate) fn decode_length(text: &str) -> Option<(u8, u64)> {
    let (norm, tokens) = text.split_at_checked(2)?;
    u8::from_str_radix(norm, 16).ok().zip(u64::from_str_radix(tokens, 16).ok())
}

pub(crate) fn length_of_norm(norm: u32) -> u32 {
    let code = norm.checked_sub(EXACT_NORMS).filter(|it| *it >= 8);
    code.map_or(norm, |code| EXACT_NORMS + (((code & 7) | 8) << ((code >> 3) - 1)))
}

/// Returns a budget that also ends when the computation is interrupted. The analysis is then
/// incomplete, and the computation fails at its next checkpoint.
pub(crate) fn interruptible_budget() -> quire_analysis::AnalysisBudget {
    quire_analysis::AnalysisBudget::new(|| quire_query::interruption::checkpoint().is_ok())
}
