//! JSON parser for `$convert`. The input is untrusted, so nesting and memory are limited and
//! parsing is interruptible.

use super::{NO_ON_ERROR, failure};
use crate::expression::memory::check_elements;
use crate::limits::interruption::checkpoint;
use quire_bson::validate::{DEPTH_MAX, USER_BYTES_MAX};
use quire_bson::{Bson, DocBuf, Document};
use quire_errors::{CommandError, Result};

pub(super) fn read(text: &str) -> Result<Bson> {
    let mut reader = JsonReader { text, at: 0, values: 0 };
    let value = reader.value(0)?;
    reader.skip_space();
    if reader.at < text.len() {
        return Err(reader.error("unexpected characters after the JSON value"));
    }
    // Check the BSON size only for long input: JSON grows by a bounded factor when converted, so
    // short input cannot exceed the limit.
    if text.len() > USER_BYTES_MAX / 8 && DocBuf::of_value(&value).as_bytes().len() > USER_BYTES_MAX
    {
        return Err(failure(format!("Result exceeds maximum BSON size limit of {USER_BYTES_MAX}")));
    }
    Ok(value)
}

struct JsonReader<'t> {
    text: &'t str,
    at: usize,
    values: usize,
}

impl JsonReader<'_> {
    fn error(&self, why: &str) -> CommandError {
        failure(format!("Failed to parse JSON {NO_ON_ERROR}, at position {}: {why}", self.at))
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn skip_space(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
    }

    fn take(&mut self, expected: u8) -> bool {
        self.skip_space();
        let found = self.peek() == Some(expected);
        self.at += usize::from(found);
        found
    }

    fn value(&mut self, depth: usize) -> Result<Bson> {
        checkpoint()?;
        self.values += 1;
        check_elements(self.values, "$convert")?;
        if depth >= DEPTH_MAX {
            return Err(self.error("nesting is too deep"));
        }
        self.skip_space();
        match self.peek() {
            Some(b'{') => self.object(depth + 1).map(Bson::Document),
            Some(b'[') => self.array(depth + 1).map(Bson::Array),
            Some(b'"') => self.string().map(Bson::String),
            Some(b'-' | b'0'..=b'9') => self.number(),
            _ => self.word(),
        }
    }

    fn word(&mut self) -> Result<Bson> {
        let words =
            [("true", Bson::Boolean(true)), ("false", Bson::Boolean(false)), ("null", Bson::Null)];
        let rest = self.text.get(self.at..).unwrap_or_default();
        let Some((word, value)) = words.into_iter().find(|(word, _)| rest.starts_with(word)) else {
            return Err(self.error("expected a value"));
        };
        self.at += word.len();
        Ok(value)
    }

    fn array(&mut self, depth: usize) -> Result<Vec<Bson>> {
        let mut items = Vec::new();
        self.at += 1;
        if self.take(b']') {
            return Ok(items);
        }
        loop {
            items.push(self.value(depth)?);
            if self.take(b']') {
                return Ok(items);
            }
            if !self.take(b',') {
                return Err(self.error("expected ',' or ']'"));
            }
        }
    }

    fn object(&mut self, depth: usize) -> Result<Document> {
        let mut object = Document::new();
        self.at += 1;
        if self.take(b'}') {
            return Ok(object);
        }
        loop {
            self.skip_space();
            if self.peek() != Some(b'"') {
                return Err(self.error("expected a quoted field name"));
            }
            let name = self.string()?;
            if name.contains('\0') {
                return Err(self.error("field name contains a null byte"));
            }
            if !self.take(b':') {
                return Err(self.error("expected ':'"));
            }
            object.insert(name, self.value(depth)?);
            if self.take(b'}') {
                return Ok(object);
            }
            if !self.take(b',') {
                return Err(self.error("expected ',' or '}'"));
            }
        }
    }

    fn string(&mut self) -> Result<String> {
        let mut out = String::new();
        self.at += 1;
        loop {
            let rest = self.text.get(self.at..).unwrap_or_default();
            let plain = rest.find(|c: char| matches!(c, '"' | '\\') || c < ' ');
            let Some(plain) = plain else { return Err(self.error("unterminated string")) };
            out.push_str(rest.get(..plain).unwrap_or_default());
            self.at += plain + 1;
            match rest.as_bytes().get(plain) {
                Some(b'"') => return Ok(out),
                Some(b'\\') => out.push(self.escaped()?),
                _ => return Err(self.error("unescaped control character in string")),
            }
        }
    }

    fn escaped(&mut self) -> Result<char> {
        let code = self.peek();
        self.at += 1;
        Ok(match code {
            Some(c @ (b'"' | b'\\' | b'/')) => char::from(c),
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'u') => self.code_point()?,
            _ => return Err(self.error("invalid escape sequence")),
        })
    }

    /// Parses a `\u` escape, which is a surrogate pair for code points above U+FFFF.
    fn code_point(&mut self) -> Result<char> {
        let first = self.four_digits()?;
        let code = match first {
            0xD800..=0xDBFF if self.text.get(self.at..self.at + 2) == Some("\\u") => {
                self.at += 2;
                let second = self.four_digits()?.wrapping_sub(0xDC00);
                if second >= 0x400 {
                    return Err(self.error("unpaired UTF-16 surrogate"));
                }
                0x1_0000 + ((first - 0xD800) << 10) + second
            }
            _ => first,
        };
        char::from_u32(code).ok_or_else(|| self.error("unpaired UTF-16 surrogate"))
    }

    fn four_digits(&mut self) -> Result<u32> {
        let digits = self.text.get(self.at..self.at + 4);
        let digits = digits.filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
        let number = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok());
        self.at += 4;
        number.ok_or_else(|| self.error("expected four hexadecimal digits"))
    }

    /// Parses a number as the narrowest integer type that fits, or else as a double.
    fn number(&mut self) -> Result<Bson> {
        let rest = self.text.get(self.at..).unwrap_or_default();
        let is_part = |c: char| matches!(c, '0'..='9' | '-' | '+' | '.' | 'e' | 'E');
        let text = rest.get(..rest.find(|c| !is_part(c)).unwrap_or(rest.len())).unwrap_or_default();
        if !is_json_number(text) {
            return Err(self.error("malformed number"));
        }
        self.at += text.len();
        if let Ok(n) = text.parse() {
            return Ok(Bson::Int32(n));
        }
        if let Ok(n) = text.parse() {
            return Ok(Bson::Int64(n));
        }
        match text.parse::<f64>() {
            Ok(x) if x.is_finite() => Ok(Bson::Double(x)),
            _ => Err(self.error("number is out of range")),
        }
    }
}

/// Checks JSON number syntax, which excludes `+1`, `01`, `1.` and `.5`.
fn is_json_number(text: &str) -> bool {
    let text = text.strip_prefix('-').unwrap_or(text);
    let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let exponent = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
    let are_digits = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
    [whole, fraction, exponent].into_iter().all(are_digits)
        && (whole == "0" || !whole.starts_with('0'))
}
