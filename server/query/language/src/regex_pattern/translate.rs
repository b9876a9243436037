//! Translates PCRE syntax to that of the linear regex engine.
//!
//! Handles the differences: `$` also matches before a final newline; `\w`, `\d`, `\s` and `\b` are
//! ASCII-only; extended mode does not apply inside character classes; an unmatched brace or bracket
//! is a literal; and `\Q...\E` quotes. The translation preserves whether a pattern matches, but not
//! always where the match ends. It is a single pass without recursion.

use quire_pcre::PatternFlags;
use std::fmt::Write;

/// Returns `None` if the pattern is invalid, or has a construct that the linear engine lacks.
pub(super) fn translate(source: &str, flags: PatternFlags) -> Option<String> {
    Translator::new(source, flags).run()
}

/// Returns the literal prefix of every match, if the pattern is anchored at the start.
pub(super) fn literal_prefix(source: &str, flags: PatternFlags) -> Option<String> {
    if flags.ignore_case || flags.multi_line || flags.extended || source.contains('|') {
        return None;
    }
    let rest = source.strip_prefix('^').or_else(|| source.strip_prefix("\\A"))?;
    let mut prefix = String::new();
    let mut chars = rest.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => match chars.next() {
                Some(escaped) if !escaped.is_ascii_alphanumeric() => prefix.push(escaped),
                _ => break,
            },
            '?' | '*' | '{' => {
                // The quantifier makes the previous character optional.
                prefix.pop();
                break;
            }
            '+' | '.' | '[' | '(' | ')' | '^' | '$' => break,
            c => prefix.push(c),
        }
    }
    (!prefix.is_empty()).then_some(prefix)
}

const WORD: &str = "0-9A-Za-z_";
const DIGIT: &str = "0-9";
const SPACE: &str = r"\t\n\x0B\x0C\r\x20";
const HORIZONTAL: &str = r"\t\x20\x{A0}\x{1680}\x{180E}\x{2000}-\x{200A}\x{202F}\x{205F}\x{3000}";
const VERTICAL: &str = r"\n\x0B\x0C\r\x{85}\x{2028}\x{2029}";
const TEXT_END: &str = r"(?:\n?\z)";

/// A character and whether `\Q...\E` quoted it.
type Char = (char, bool);

struct Translator {
    chars: Vec<Char>,
    at: usize,
    out: String,
    flags: PatternFlags,
    /// The flags to restore when each open group closes.
    groups: Vec<PatternFlags>,
    unicode_classes: bool,
}

enum Member {
    Char(char),
    Set(String),
}

/// The translated contents of a character class.
#[derive(Default)]
struct ClassMembers {
    sets: String,
    characters: String,
}

impl Translator {
    fn new(source: &str, flags: PatternFlags) -> Translator {
        Translator {
            chars: unquote(source),
            at: 0,
            out: String::with_capacity(source.len() + 8),
            flags,
            groups: Vec::new(),
            unicode_classes: false,
        }
    }

    fn run(mut self) -> Option<String> {
        if self.flags.ignore_case {
            self.out.push_str("(?i)");
        }
        if self.flags.dot_all {
            self.out.push_str("(?s)");
        }
        while self.take_if("(*UTF8)") || self.take_if("(*UTF)") {}
        if self.take_if("(*UCP)") {
            self.unicode_classes = true;
        }
        while let Some((c, quoted)) = self.next() {
            if quoted {
                self.literal(c);
            } else {
                self.one(c)?;
            }
        }
        Some(self.out)
    }

    fn one(&mut self, c: char) -> Option<()> {
        match c {
            '\\' => self.escape()?,
            '[' => self.class()?,
            '(' => self.open()?,
            ')' => {
                self.flags = self.groups.pop()?;
                self.out.push(')');
            }
            '^' if self.flags.multi_line => self.out.push_str("(?m:^)"),
            '$' if self.flags.multi_line => self.out.push_str("(?m:$)"),
            '$' => self.out.push_str(TEXT_END),
            '?' | '*' | '+' => self.quantifier(c.encode_utf8(&mut [0; 4]))?,
            '{' => match self.counted() {
                Some(count) => self.quantifier(&count)?,
                None => self.literal('{'),
            },
            '^' | '.' | '|' => self.out.push(c),
            c if self.flags.extended && !c.is_ascii() && !c.is_alphanumeric() => return None,
            c if self.flags.extended && c.is_whitespace() => {}
            '#' if self.flags.extended => while self.next().is_some_and(|(c, _)| c != '\n') {},
            c => self.literal(c),
        }
        Some(())
    }

    fn next(&mut self) -> Option<Char> {
        let c = self.chars.get(self.at).copied();
        self.at += usize::from(c.is_some());
        c
    }

    fn peek(&self) -> Option<char> {
        self.chars.get(self.at).filter(|(_, quoted)| !quoted).map(|(c, _)| *c)
    }

    fn take_if(&mut self, text: &str) -> bool {
        let rest = self.chars.get(self.at..).unwrap_or_default();
        let matches = text.chars().count() <= rest.len()
            && text.chars().zip(rest).all(|(wanted, (c, quoted))| wanted == *c && !quoted);
        if matches {
            self.at += text.chars().count();
        }
        matches
    }

    /// Consumes text through the given delimiter, and returns it without the delimiter.
    fn until(&mut self, end: char) -> Option<String> {
        let mut text = String::new();
        loop {
            match self.next()? {
                (c, _) if c == end => return Some(text),
                (c, _) => text.push(c),
            }
        }
    }

    fn literal(&mut self, c: char) {
        push_literal(&mut self.out, c);
    }

    fn quantifier(&mut self, quantifier: &str) -> Option<()> {
        let is_possessive = self.peek() == Some('+');
        if is_possessive {
            return None;
        }

        self.out.push_str(quantifier);
        if self.take_if("?") {
            self.out.push('?');
        }
        Some(())
    }

    /// Parses `{n}`, `{n,}` or `{n,m}` after the opening brace. Returns `None` if the brace is a
    /// literal.
    fn counted(&mut self) -> Option<String> {
        let rest = self.chars.get(self.at..)?;
        let is_count = |c: &char| c.is_ascii_digit() || *c == ',';
        let body: String = rest.iter().map(|(c, _)| *c).take_while(is_count).collect();
        let (low, high) = body.split_once(',').unwrap_or((&body, ""));
        let (end, _) = rest.get(body.len())?;
        if *end != '}' || low.is_empty() || high.contains(',') {
            return None;
        }
        self.at += body.len() + 1;
        Some(format!("{{{body}}}"))
    }

    fn open(&mut self) -> Option<()> {
        let outside = self.flags;
        if self.take_if("?#") {
            self.until(')')?;
            return Some(());
        }
        let is_control_verb = self.peek() == Some('*');
        if is_control_verb {
            return None;
        }

        if !self.take_if("?") {
            self.out.push('(');
        } else if self.take_if("P<") || self.take_if("<") {
            self.named_group('>')?;
        } else if self.take_if("'") {
            self.named_group('\'')?;
        } else {
            return self.inline_flags(outside);
        }
        self.groups.push(outside);
        Some(())
    }

    /// The name is copied, so it must not contain any syntax. That also excludes a lookbehind.
    fn named_group(&mut self, end: char) -> Option<()> {
        let name = self.until(end)?;
        let _ = write!(self.out, "(?P<{name}>");
        name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_').then_some(())
    }

    /// Translates inline flags such as `(?i)`, `(?i-s)` or `(?i:`. The regex engine receives only
    /// `i` and `s`.
    fn inline_flags(&mut self, outside: PatternFlags) -> Option<()> {
        let mut on = true;
        let mut shown = [String::new(), String::new()];
        loop {
            let (c, _) = self.next()?;
            match c {
                '-' => on = false,
                'i' | 's' => {
                    if c == 'i' {
                        self.flags.ignore_case = on;
                    } else {
                        self.flags.dot_all = on;
                    }
                    if let Some(list) = shown.get_mut(usize::from(!on)) {
                        list.push(c);
                    }
                }
                'm' => self.flags.multi_line = on,
                'x' if self.peek() != Some('x') => self.flags.extended = on,
                ')' | ':' => {
                    let [set, clear] = &shown;
                    let dash = if clear.is_empty() { "" } else { "-" };
                    if c == ':' {
                        self.groups.push(outside);
                        let _ = write!(self.out, "(?{set}{dash}{clear}:");
                    } else if !(set.is_empty() && clear.is_empty()) {
                        let _ = write!(self.out, "(?{set}{dash}{clear})");
                    }
                    return Some(());
                }
                _ => return None,
            }
        }
    }

    fn escape(&mut self) -> Option<()> {
        let (c, _) = self.next()?;
        match c {
            'A' => self.out.push_str(r"\A"),
            'z' => self.out.push_str(r"\z"),
            'Z' => self.out.push_str(TEXT_END),
            'b' | 'B' if self.unicode_classes => {
                let _ = write!(self.out, "\\{c}");
            }
            'b' | 'B' => {
                let _ = write!(self.out, "(?-u:\\{c})");
            }
            'N' if self.peek() != Some('{') => self.out.push_str(r"[^\n]"),
            // A backreference, or an octal escape if there is no such group.
            '1'..='9' => return None,
            c => match self.escaped_member(c)? {
                Member::Char(c) => self.literal(c),
                Member::Set(set) => self.out.push_str(&set),
            },
        }
        Some(())
    }

    /// Parses an escape for a character or character set, valid both inside and outside classes.
    fn escaped_member(&mut self, c: char) -> Option<Member> {
        let set = |members: &str, negated: bool| {
            Some(Member::Set(format!("[{}{members}]", if negated { "^" } else { "" })))
        };
        match c {
            'd' | 'w' | 's' | 'D' | 'W' | 'S' if self.unicode_classes => {
                Some(Member::Set(format!("\\{c}")))
            }
            'd' | 'D' => set(DIGIT, c == 'D'),
            'w' | 'W' => set(WORD, c == 'W'),
            's' | 'S' => set(SPACE, c == 'S'),
            'h' | 'H' => set(HORIZONTAL, c == 'H'),
            'v' | 'V' => set(VERTICAL, c == 'V'),
            'n' => Some(Member::Char('\n')),
            'r' => Some(Member::Char('\r')),
            't' => Some(Member::Char('\t')),
            'f' => Some(Member::Char('\x0C')),
            'a' => Some(Member::Char('\x07')),
            'e' => Some(Member::Char('\x1B')),
            'x' => self.code_point(16, 2),
            'o' => self.code_point(8, 0),
            '0'..='7' => {
                self.at -= 1;
                self.code_point(8, 3)
            }
            'c' => {
                let control = self.next().map(|(c, _)| c.to_ascii_uppercase());
                let control = control.filter(char::is_ascii)?;
                Some(Member::Char(char::from(control as u8 ^ 0x40)))
            }
            'p' | 'P' => self.property(c),
            c if c.is_ascii_alphanumeric() => None,
            c => Some(Member::Char(c)),
        }
    }

    /// Parses a code point: either digits in braces, or up to `digits_max` digits.
    fn code_point(&mut self, radix: u32, digits_max: usize) -> Option<Member> {
        let digits = if self.take_if("{") {
            self.until('}')?
        } else {
            let mut digits = String::new();
            while digits.len() < digits_max
                && let Some(c) = self.peek().filter(|c| c.is_digit(radix))
            {
                digits.push(c);
                self.at += 1;
            }
            digits
        };
        let digits = if digits.is_empty() { "0" } else { &digits };
        let point = u32::from_str_radix(digits, radix).ok().and_then(char::from_u32);
        point.map(Member::Char)
    }

    fn property(&mut self, letter: char) -> Option<Member> {
        let name = if self.take_if("{") {
            self.until('}')?
        } else {
            self.next().map(|(c, _)| c.to_string())?
        };
        let (name, inverted) = name.strip_prefix('^').map_or((&*name, false), |n| (n, true));
        let name = if name == "L&" { "LC" } else { name };

        // For PCRE, a script also includes the characters that it shares with other scripts. Those differ in the
        // other engine's version of Unicode.
        let is_category = name.len() <= 2 && name.starts_with(['C', 'L', 'M', 'N', 'P', 'S', 'Z']);
        if !is_category && name != "Any" {
            return None;
        }

        let letter = if (letter == 'P') == inverted { 'p' } else { 'P' };
        Some(Member::Set(format!("\\{letter}{{{name}}}")))
    }

    fn class(&mut self) -> Option<()> {
        self.out.push('[');
        if self.peek() == Some('^') {
            self.at += 1;
            self.out.push('^');
        }

        let mut members = ClassMembers::default();
        loop {
            match self.member()? {
                Member::Set(set) => members.sets.push_str(&set),
                Member::Char(low) => self.range_from(low, &mut members)?,
            }
            if self.take_if("]") {
                break;
            }
        }

        // The engine case-folds each nested class once, before it negates it. A character beside a set would make
        // it fold their union too, which takes 10 ms for `[\W_]`.
        let ClassMembers { sets, characters } = members;
        let _ = match sets.is_empty() || characters.is_empty() {
            true => write!(self.out, "{sets}{characters}]"),
            false => write!(self.out, "{sets}[{characters}]]"),
        };
        Some(())
    }

    /// Translates a character of a class, or the range that starts with it.
    fn range_from(&mut self, low: char, members: &mut ClassMembers) -> Option<()> {
        push_literal(&mut members.characters, low);
        let after = self.chars.get(self.at + 1);
        let closes = after.is_none_or(|(c, quoted)| *c == ']' && !quoted);
        if self.peek() != Some('-') || closes {
            return Some(());
        }

        self.at += 1;
        match self.member()? {
            Member::Char(high) if high < low => return None,
            Member::Char(high) => {
                members.characters.push('-');
                push_literal(&mut members.characters, high);
            }
            Member::Set(set) => {
                push_literal(&mut members.characters, '-');
                members.sets.push_str(&set);
            }
        }
        Some(())
    }

    fn member(&mut self) -> Option<Member> {
        let (c, quoted) = self.next()?;
        match c {
            _ if quoted => Some(Member::Char(c)),
            '[' if self.peek() == Some(':') => self.posix_class(),
            '\\' => match self.next()? {
                ('b', false) => Some(Member::Char('\x08')),
                (c, _) => self.escaped_member(c),
            },
            c => Some(Member::Char(c)),
        }
    }

    /// Parses a POSIX class such as `[:alpha:]` after its opening bracket.
    fn posix_class(&mut self) -> Option<Member> {
        let rest = self.chars.get(self.at + 1..)?;
        let length = rest.iter().position(|(c, _)| !(c.is_ascii_lowercase() || *c == '^'))?;
        let name: String = rest.get(..length)?.iter().map(|(c, _)| *c).collect();
        let closes = rest.get(length..length + 2)?.iter().map(|(c, _)| *c).eq([':', ']']);
        if !closes || name.is_empty() || self.unicode_classes {
            return None;
        }
        self.at += length + 3;
        Some(Member::Set(format!("[:{name}:]")))
    }
}

fn push_literal(out: &mut String, c: char) {
    if c.is_alphanumeric() || c == '_' || !c.is_ascii() {
        out.push(c);
    } else {
        let _ = write!(out, "\\x{{{:X}}}", u32::from(c));
    }
}

/// Removes `\Q...\E` quoting from a pattern. Returns each character with a flag that says whether
/// it was quoted.
fn unquote(source: &str) -> Vec<Char> {
    let mut chars = Vec::with_capacity(source.len());
    let mut rest = source;
    while let Some(c) = rest.chars().next() {
        if let Some(after) = rest.strip_prefix("\\Q") {
            let (quoted, after) = after.split_once("\\E").unwrap_or((after, ""));
            chars.extend(quoted.chars().map(|c| (c, true)));
            rest = after;
        } else if let Some(after) = rest.strip_prefix("\\E") {
            rest = after;
        } else if let Some(escaped) = rest.strip_prefix('\\') {
            chars.push(('\\', false));
            let next = escaped.chars().next();
            chars.extend(next.map(|c| (c, false)));
            rest = escaped.get(next.map_or(0, char::len_utf8)..).unwrap_or("");
        } else {
            chars.push((c, false));
            rest = rest.get(c.len_utf8()..).unwrap_or("");
        }
    }
    chars
}
