//! Parser for audit filters in shell syntax: `{ atype: { $in: ["dropCollection"] }, "param.ns":
//! /^test\./ }`.
//!
//! Accepts JSON with MongoDB's extensions: single quotes, unquoted field names and regular
//! expression literals.

use quire_bson::{Bson, Document, Regex};

const DEPTH_MAX: usize = 50;

/// Parses a filter. The error names the expected token and quotes the text found instead.
pub(super) fn read(text: &str) -> Result<Document, String> {
    let mut reader = AuditFilterParser { rest: text };
    let document = reader.document(DEPTH_MAX)?;
    match reader.peek_char() {
        None => Ok(document),
        Some(_) => Err(reader.expected("the end")),
    }
}

struct AuditFilterParser<'a> {
    rest: &'a str,
}

impl<'a> AuditFilterParser<'a> {
    fn expected(&self, what: &str) -> String {
        let found: String = self.rest.chars().take(20).collect();
        format!("expected {what} at '{found}'")
    }

    /// Skips whitespace and returns the next character without consuming it.
    fn peek_char(&mut self) -> Option<char> {
        self.rest = self.rest.trim_start();
        self.rest.chars().next()
    }

    fn consume_if(&mut self, ch: char) -> bool {
        let is_there = self.peek_char() == Some(ch);
        if is_there {
            self.rest = self.rest.get(ch.len_utf8()..).unwrap_or_default();
        }
        is_there
    }

    fn take(&mut self, ch: char) -> Result<(), String> {
        if self.consume_if(ch) { Ok(()) } else { Err(self.expected(&format!("'{ch}'"))) }
    }

    fn word(&mut self, belongs: fn(char) -> bool) -> &'a str {
        let end = self.rest.find(|ch| !belongs(ch)).unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        self.rest = rest;
        word
    }

    /// Parses a document with at most `depth` levels of nesting.
    fn document(&mut self, depth: usize) -> Result<Document, String> {
        self.take('{')?;
        let mut document = Document::new();
        while !self.consume_if('}') {
            if !document.is_empty() {
                self.take(',')?;
            }
            let name = match self.peek_char() {
                Some('"' | '\'') => self.quoted()?,
                _ => self.word(|l| l.is_alphanumeric() || "_$.".contains(l)).to_owned(),
            };
            if name.is_empty() {
                return Err(self.expected("a name"));
            }
            self.take(':')?;
            document.insert(name, self.value(depth)?);
        }
        Ok(document)
    }

    fn value(&mut self, depth: usize) -> Result<Bson, String> {
        let Some(inner) = depth.checked_sub(1) else {
            return Err("the audit filter is nested too deeply".into());
        };
        match self.peek_char() {
            Some('{') => self.document(inner).map(Bson::Document),
            Some('[') => self.array(inner),
            Some('"' | '\'') => self.quoted().map(Bson::String),
            Some('/') => self.regex(),
            _ => self.scalar(),
        }
    }

    fn array(&mut self, depth: usize) -> Result<Bson, String> {
        self.take('[')?;
        let mut items = Vec::new();
        while !self.consume_if(']') {
            if !items.is_empty() {
                self.take(',')?;
            }
            items.push(self.value(depth)?);
        }
        Ok(Bson::Array(items))
    }

    /// Consumes a delimited literal and returns the text up to the next unescaped delimiter.
    fn enclosed(&mut self) -> Result<&'a str, String> {
        let mut chars = self.rest.char_indices();
        let first = chars.next().map(|(_, ch)| ch);
        let mut is_escaped = false;
        for (offset, ch) in chars {
            if Some(ch) == first && !is_escaped {
                let inside = self.rest.get(1..offset).unwrap_or_default();
                self.rest = self.rest.get(offset + 1..).unwrap_or_default();
                return Ok(inside);
            }
            is_escaped = ch == '\\' && !is_escaped;
        }
        Err(self.expected("the end of a text"))
    }

    fn quoted(&mut self) -> Result<String, String> {
        let mut text = String::new();
        let mut chars = self.enclosed()?.chars();
        while let Some(ch) = chars.next() {
            text.push(match ch {
                '\\' => match chars.next() {
                    Some('n') => '\n',
                    Some('t') => '\t',
                    Some('r') => '\r',
                    Some(same @ ('\\' | '/' | '"' | '\'')) => same,
                    _ => return Err("an escape sequence in a string is invalid".to_owned()),
                },
                other => other,
            });
        }
        Ok(text)
    }

    fn regex(&mut self) -> Result<Bson, String> {
        let pattern = self.enclosed()?.replace("\\/", "/");
        let options = self.word(char::is_alphabetic);
        match (pattern.try_into(), options.try_into()) {
            (Ok(pattern), Ok(options)) => Ok(Bson::RegularExpression(Regex { pattern, options })),
            _ => Err("regular expression contains a NUL character".to_owned()),
        }
    }

    fn scalar(&mut self) -> Result<Bson, String> {
        let before = self.rest;
        let word = self.word(|ch| ch.is_alphanumeric() || "+-.".contains(ch));
        let number = || match (word.parse::<i32>(), word.parse::<i64>()) {
            (Ok(small), _) => Some(Bson::Int32(small)),
            (_, Ok(large)) => Some(Bson::Int64(large)),
            _ => word.parse::<f64>().ok().filter(|number| number.is_finite()).map(Bson::Double),
        };
        let value = match word {
            "true" => Some(Bson::Boolean(true)),
            "false" => Some(Bson::Boolean(false)),
            "null" => Some(Bson::Null),
            _ => number(),
        };
        value.ok_or_else(|| {
            self.rest = before;
            self.expected("a value")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::read;
    use quire_bson::{Bson, Regex, doc};

    #[test]
    fn parses_shell_syntax() {
        let regex =
            Regex { pattern: r"^test\./".try_into().unwrap(), options: "i".try_into().unwrap() };
        for (text, wanted) in [
            ("{}", doc! {}),
            (r#"{ atype: "authCheck" }"#, doc! { "atype": "authCheck" }),
            (r#"{atype:"authCheck",result:13}"#, doc! { "atype": "authCheck", "result": 13 }),
            (
                r#"{ atype: { $in: [ "a", 'b' ] }, "param.db": 'it\'s' }"#,
                doc! { "atype": { "$in": ["a", "b"] }, "param.db": "it's" },
            ),
            (r"{ param.ns: /^test\.\//i }", doc! { "param.ns": Bson::from(regex) }),
            (
                r#"{ roles: { role: "readWrite", db: "test" }, a: [true, null, -1.5, 5000000000] }"#,
                doc! {
                    "roles": { "role": "readWrite", "db": "test" },
                    "a": [true, null, -1.5, 5_000_000_000_i64],
                },
            ),
        ] {
            assert_eq!(read(text), Ok(wanted), "{text}");
        }
    }

    #[test]
    fn syntax_error_reports_position() {
        for (text, says) in [
            ("", "expected '{' at ''"),
            ("{ atype }", "expected ':' at '}'"),
            ("{ : 1 }", "expected a name at ': 1 }'"),
            ("{ a: b }", "expected a value at 'b }'"),
            ("{ a: 1 b: 2 }", "expected ',' at 'b: 2 }'"),
            ("{ a: 1 } x", "expected the end at 'x'"),
            (r#"{ a: "b }"#, "the end of a text"),
            (r#"{ a: "\q" }"#, "an escape"),
        ] {
            let refused = read(text).unwrap_err();
            assert!(refused.contains(says), "{text}: {refused}");
        }
        assert!(read(&"{a:".repeat(100)).unwrap_err().contains("too deep"));
    }
}
