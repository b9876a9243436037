//! The `path` option: names, alternate analysers and wildcards.

use super::{CLAUSES_MAX, Planner};
use crate::definition::{FieldMapping, TextField};
use crate::query::pattern::Pattern;
use crate::query::plan::Plan;
use crate::terms::{MULTI_SEPARATOR, TermKind};
use quire_analysis::options::OptionValue;
use quire_errors::Result;
use quire_query::interruption::checkpoint;
use std::collections::BTreeSet;
use std::ops::{Bound::Unbounded, ControlFlow};

pub(crate) struct TextPath {
    pub path: String,
    pub multi: Option<String>,
    pub is_from_wildcard: bool,
}

impl TextPath {
    pub fn plain(path: &str) -> TextPath {
        TextPath { path: path.to_owned(), multi: None, is_from_wildcard: false }
    }

    pub fn prefix(&self) -> String {
        match &self.multi {
            Some(multi) => TermKind::Text.prefix(&format!("{}{MULTI_SEPARATOR}{multi}", self.path)),
            None => TermKind::Text.prefix(&self.path),
        }
    }

    pub fn text<'f>(&self, field: &'f FieldMapping) -> Option<&'f TextField> {
        self.multi.as_ref().map_or(field.text.as_ref(), |it| field.multi.get(it))
    }
}

impl<'a> Planner<'a> {
    pub(super) fn any_path(
        &mut self,
        paths: OptionValue<'_>,
        mut compile: impl FnMut(&mut Self, &str) -> Result<Plan>,
    ) -> Result<Plan> {
        paths.list(|it| compile(self, it.string()?)).map(Plan::any)
    }

    pub(super) fn text_field(&self, path: &TextPath) -> Option<&'a TextField> {
        path.text(self.field(&path.path)?)
    }

    pub fn text_paths(&self, value: OptionValue<'_>) -> Result<Vec<TextPath>> {
        let mut paths = Vec::new();
        value.list(|it| {
            paths.extend(self.text_path(it)?);
            value.ensure(
                paths.len() <= CLAUSES_MAX,
                format_args!("matches more than {CLAUSES_MAX} fields"),
            )
        })?;
        Ok(paths)
    }

    fn text_path(&self, value: OptionValue<'_>) -> Result<Vec<TextPath>> {
        if value.raw.as_document().is_none() {
            return Ok(vec![TextPath::plain(value.string()?)]);
        }
        value.options(|options| {
            let name = options.exactly_one(&["value", "wildcard"])?;
            if name.name == "wildcard" {
                return self.wildcard_paths(name);
            }
            let multi = options.optional("multi", OptionValue::string)?;
            if let Some(multi) = multi {
                self.require_indexed(
                    name.string()?,
                    &format!("string with the multi \"{multi}\""),
                    |it| it.multi.contains_key(multi),
                )?;
            }
            Ok(vec![TextPath {
                multi: multi.map(str::to_owned),
                ..TextPath::plain(name.string()?)
            }])
        })
    }

    /// Finds the matching text fields through their length terms.
    fn wildcard_paths(&self, value: OptionValue<'_>) -> Result<Vec<TextPath>> {
        let source = super::text::query_text(value)?;
        value.ensure(
            source.contains('*') && !source.contains("**"),
            "must contain a *, and no two in a row",
        )?;
        let pattern = Pattern::wildcard(&source.replace('?', "\\?"), str::to_owned)?;
        let prefix =
            String::from_iter([TermKind::Length, TermKind::Text].map(|it| char::from(it as u8)));
        let mut paths = BTreeSet::new();
        for part in self.segments() {
            part.segment.scan_terms(&prefix, (Unbounded, Unbounded), None, &mut |term, _| {
                checkpoint()?;
                let path = term.split(['\0', MULTI_SEPARATOR]).next().unwrap_or_default();
                if !paths.contains(path) && pattern.matches(path) && self.field(path).is_some() {
                    paths.insert(path.to_owned());
                }
                Ok(if paths.len() > CLAUSES_MAX {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                })
            })?;
        }
        Ok(paths
            .into_iter()
            .map(|path| TextPath { path, multi: None, is_from_wildcard: true })
            .collect())
    }
}
