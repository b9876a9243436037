//! `queryString`: Lucene's classic query syntax.
//!
//! As in Lucene, `AND` has no precedence over `OR`: it makes both of its neighbours required.

use super::text::{analyze, query_text};
use super::weights::Fuzzy;
use super::{Planner, TextPath};
use crate::query::function::ScoreFunction;
use crate::query::plan::{Boolean, Plan};
use crate::terms::{interruptible_budget, truncated};
use quire_analysis::options::{Options, invalid};
use quire_errors::{CommandError, Result};
use std::ops::Bound;

#[derive(Clone, Copy, PartialEq)]
enum Occurrence {
    Must,
    Should,
    MustNot,
}

struct Scanner<'a>(&'a str);

fn ends_word(next: char) -> bool {
    next.is_whitespace() || "()[]{}:^\"~/!".contains(next)
}

fn unescape(text: &str) -> String {
    let mut chars = text.chars();
    std::iter::from_fn(|| {
        chars.next().and_then(|it| if it == '\\' { chars.next() } else { Some(it) })
    })
    .collect()
}

impl<'a> Scanner<'a> {
    fn expected(&self, what: &str) -> CommandError {
        invalid(format!(
            "cannot parse \"queryString.query\": expected {what} at \"{}\"",
            truncated(self.0, 30)
        ))
    }

    fn symbol(&mut self, symbol: &str) -> bool {
        self.0 = self.0.trim_start();
        self.0.strip_prefix(symbol).map(|rest| self.0 = rest).is_some()
    }

    fn keyword(&mut self, word: &str) -> bool {
        self.0
            .trim_start()
            .strip_prefix(word)
            .is_some_and(|rest| rest.chars().next().is_none_or(ends_word))
            && self.symbol(word)
    }

    /// Consumes up to the first unescaped character that satisfies `ends`. Escapes are kept.
    fn until(&mut self, ends: impl Fn(char) -> bool) -> &'a str {
        let mut is_escaped = false;
        let end = self.0.find(|next| {
            let is_end = !is_escaped && ends(next);
            is_escaped = !is_escaped && next == '\\';
            is_end
        });
        let (taken, rest) = self.0.split_at(end.unwrap_or(self.0.len()));
        self.0 = rest;
        taken
    }

    fn delimited(&mut self, delimiter: &str) -> Result<Option<&'a str>> {
        if !self.symbol(delimiter) {
            return Ok(None);
        }
        let text = self.until(|it| delimiter.starts_with(it));
        if self.symbol(delimiter) { Ok(Some(text)) } else { Err(self.expected(delimiter)) }
    }

    fn field(&mut self) -> Option<String> {
        let mut ahead = Scanner(self.0.trim_start());
        let name = ahead.until(ends_word);
        (!name.is_empty() && ahead.symbol(":")).then(|| {
            *self = ahead;
            unescape(name)
        })
    }

    /// Reads a suffix such as `~2` or `^1.5`.
    fn suffix(&mut self, symbol: &str, default: Option<f64>) -> Result<Option<f64>> {
        if !self.symbol(symbol) {
            return Ok(None);
        }
        let digits = self.until(|it| !it.is_ascii_digit() && it != '.');
        digits.parse().ok().or(default).map(Some).ok_or_else(|| self.expected("a number"))
    }

    /// Returns `None` for an open bound.
    fn bound(&mut self) -> Result<Option<String>> {
        if let Some(quoted) = self.delimited("\"")? {
            return Ok(Some(unescape(quoted)));
        }
        match self.until(|it| it.is_whitespace() || it == ']' || it == '}') {
            "" => Err(self.expected("a bound")),
            "*" => Ok(None),
            text => Ok(Some(unescape(text))),
        }
    }
}

impl<'a> Planner<'a> {
    pub(super) fn query_string(&mut self, options: &mut Options<'a>) -> Result<Plan> {
        let path = TextPath::plain(options.required("defaultPath")?.string()?);
        let mut input = Scanner(query_text(options.required("query")?)?);
        let plan = self.group(&mut input, &path)?;
        if input.0.is_empty() {
            Ok(plan.unwrap_or(Plan::NOTHING))
        } else {
            Err(input.expected("the end"))
        }
    }

    /// Returns `None` if the group has only stop words.
    fn group(&mut self, input: &mut Scanner<'_>, path: &TextPath) -> Result<Option<Plan>> {
        let (mut clauses, mut is_conjunction) = (Vec::new(), false);
        loop {
            let occurrence = if input.keyword("NOT") || input.symbol("-") || input.symbol("!") {
                Occurrence::MustNot
            } else if input.symbol("+") || is_conjunction {
                Occurrence::Must
            } else {
                Occurrence::Should
            };
            let own = input.field().map(|it| TextPath::plain(&it));
            let plan =
                self.nested(|planner| planner.primary(input, own.as_ref().unwrap_or(path)))?;
            let boost =
                input.suffix("^", None)?.map(|it| ScoreFunction::Constant(it).times_relevance());
            clauses.extend(plan.map(|it| (occurrence, it.scored(boost))));
            input.0 = input.0.trim_start();
            if input.0.is_empty() || input.0.starts_with(')') {
                return Ok((!clauses.is_empty()).then(|| combine(clauses)));
            }
            is_conjunction = !(input.keyword("OR") || input.keyword("||"))
                && (input.keyword("AND") || input.keyword("&&"));
            if let Some(previous) =
                clauses.last_mut().filter(|it| is_conjunction && it.0 == Occurrence::Should)
            {
                previous.0 = Occurrence::Must;
            }
        }
    }

    fn primary(&mut self, input: &mut Scanner<'_>, path: &TextPath) -> Result<Option<Plan>> {
        if input.symbol("(") {
            let plan = self.group(input, path)?;
            return if input.symbol(")") { Ok(plan) } else { Err(input.expected(")")) };
        }
        let includes_lower = input.symbol("[");
        if includes_lower || input.symbol("{") {
            return self.term_range(input, path, includes_lower).map(Some);
        }
        if let Some(regex) = input.delimited("/")? {
            return self.pattern(path, regex, true).map(Some);
        }
        if let Some(phrase) = input.delimited("\"")? {
            let slop = input.suffix("~", Some(0.0))?.unwrap_or(0.0) as u32;
            let Some(corpus) = self.text_corpus(path)? else { return Ok(Some(Plan::NOTHING)) };
            let slots = analyze(&corpus, &unescape(phrase));
            return (!slots.is_empty()).then(|| self.sequence(&corpus, slots, slop)).transpose();
        }
        self.bare_word(input, path)
    }

    fn bare_word(&mut self, input: &mut Scanner<'_>, path: &TextPath) -> Result<Option<Plan>> {
        let word = input.until(ends_word);
        if matches!(word, "" | "AND" | "OR" | "NOT" | "&&" | "||") {
            return Err(input.expected("a term"));
        }
        let edits = input.suffix("~", Some(2.0))?;
        if word == "*" && path.path == "*" {
            return self.count_clause().map(|()| Some(Plan::All));
        }
        if Scanner(word).until(|it| it == '*' || it == '?') != word {
            return self.pattern(path, word, false).map(Some);
        }
        let Some(corpus) = self.text_corpus(path)? else { return Ok(Some(Plan::NOTHING)) };
        if let Some(edits) = edits {
            let fuzzy = Fuzzy { edits: edits.ceil().min(2.0) as u32, ..Fuzzy::DEFAULT };
            return self
                .words(
                    &corpus,
                    vec![
                        corpus
                            .field
                            .search_analyzer
                            .normalize(&unescape(word), &interruptible_budget()),
                    ],
                    Some(fuzzy),
                )
                .map(Some);
        }
        let plans = self.each_word(&corpus, analyze(&corpus, &unescape(word)), None)?;
        Ok((!plans.is_empty()).then(|| Plan::any(plans)))
    }

    fn term_range(
        &mut self,
        input: &mut Scanner<'_>,
        path: &TextPath,
        includes_lower: bool,
    ) -> Result<Plan> {
        let lower = input.bound()?;
        if !input.keyword("TO") {
            return Err(input.expected("TO"));
        }
        let (upper, includes_upper) = (input.bound()?, input.symbol("]"));
        if !includes_upper && !input.symbol("}") {
            return Err(input.expected("] or }"));
        }
        self.count_clause()?;
        let Some(field) = self.text_field(path) else { return Ok(Plan::NOTHING) };
        let [lower, upper] = [lower, upper]
            .map(|it| Some(field.search_analyzer.normalize(&it?, &interruptible_budget())));
        let bound = |text: Option<String>, is_included| match text {
            None => Bound::Unbounded,
            Some(it) if is_included => Bound::Included(it),
            Some(it) => Bound::Excluded(it),
        };
        Ok(Plan::Range {
            prefix: path.prefix(),
            lower: bound(lower, includes_lower),
            upper: bound(upper, includes_upper),
        })
    }
}

fn combine(clauses: Vec<(Occurrence, Plan)>) -> Plan {
    let mut boolean = Boolean::default();
    for (occurrence, plan) in clauses {
        match occurrence {
            Occurrence::Must => boolean.must.push(plan),
            Occurrence::Should => boolean.should.push(plan),
            Occurrence::MustNot => boolean.must_not.push(plan),
        }
    }
    Plan::Boolean(boolean)
}
