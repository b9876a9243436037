//! `storedSource`. Nothing is stored twice: the option is a projection of the row.

use quire_analysis::options::OptionValue;
use quire_bson::{ArrayBuilder, DocBuf, DocBuilder, RawDoc, RawValue};
use quire_errors::Result;
use quire_query::interruption::checkpoint;

#[derive(Clone)]
pub(crate) struct StoredSource {
    is_inclusion: bool,
    paths: Vec<String>,
}

impl StoredSource {
    pub(super) fn parse(value: OptionValue<'_>) -> Result<Option<StoredSource>> {
        if let Some(is_stored) = value.raw.as_bool() {
            return Ok(is_stored.then_some(StoredSource { is_inclusion: false, paths: Vec::new() }));
        }
        let list = value.options(|it| it.exactly_one(&["include", "exclude"]))?;
        let mut paths = list.list(|it| it.nonempty_string().map(str::to_owned))?;
        let is_inclusion = list.name == "include";
        paths.extend(is_inclusion.then(|| "_id".to_owned()));
        Ok(Some(StoredSource { is_inclusion, paths }))
    }

    pub fn project(&self, doc: RawDoc<'_>) -> Result<DocBuf> {
        let mut out = DocBuilder::new();
        self.document(doc, &self.paths.iter().map(String::as_str).collect::<Vec<_>>(), &mut out);
        checkpoint().map(|()| out.finish())
    }

    fn document(&self, doc: RawDoc<'_>, paths: &[&str], out: &mut DocBuilder) {
        for element in doc.iter().take_while(|_| checkpoint().is_ok()) {
            let (name, is_listed) = (element.key(), paths.contains(&element.key()));
            let below: Vec<_> =
                paths.iter().filter_map(|it| it.strip_prefix(name)?.strip_prefix('.')).collect();
            let descends = !is_listed && !below.is_empty();
            match element.value() {
                RawValue::Document(it) if descends => {
                    out.append_with(name, |out| self.document(it, &below, out))
                }
                RawValue::Array(it) if descends => {
                    out.append_array(name, |out| self.array(it, &below, out))
                }
                _ if is_listed == self.is_inclusion => out.append_element(element),
                _ => continue,
            };
        }
    }

    fn array(&self, array: RawDoc<'_>, paths: &[&str], out: &mut ArrayBuilder) {
        for element in array {
            match element.value() {
                RawValue::Document(it) => out.push_with(|out| self.document(it, paths, out)),
                RawValue::Array(it) => out.push_array(|out| self.array(it, paths, out)),
                _ if self.is_inclusion => continue,
                value => out.push(value),
            };
        }
    }
}
