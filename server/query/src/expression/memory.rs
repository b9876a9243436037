//! The memory that computed values may take.
//!
//! A short expression can ask for a huge value: a range, a list that doubles at every level, a string
//! split into single letters. What would not fit is refused before it is built.

use quire_bson::{Bson, Document};
use quire_errors::{Code, CommandError, Result};

/// What the values of one evaluation may take together. Decoded values are several times larger than
/// their BSON, and an array of a document of 16 MiB still has to fit.
const BYTES_MAX: usize = 256 * 1024 * 1024;

pub(crate) fn check(bytes: usize, what: &str) -> Result<()> {
    if bytes <= BYTES_MAX {
        return Ok(());
    }
    Err(CommandError::new(
        Code::ExceededMemoryLimit,
        format!(
            "{what} would use too much memory ({bytes} bytes) and cannot spill to disk. Memory \
             limit: {BYTES_MAX} bytes"
        ),
    ))
}

/// Refuses to build an array of `len` elements that would take too much memory.
pub(crate) fn check_elements(len: usize, what: &str) -> Result<()> {
    check(len.saturating_mul(size_of::<Bson>()), what)
}

/// How deep values nest at most, as documents do. An expression, a step of `$reduce` and a stage can each put a
/// value into another one, and whatever walks over it goes down on the stack.
const LEVELS_MAX: usize = 200;

/// What a value takes in memory. Refuses one that is nested so deeply that no document could hold it.
pub(crate) fn measure(value: &Bson) -> Result<usize> {
    size_within(value, LEVELS_MAX).ok_or_else(|| {
        CommandError::new(
            Code::Overflow,
            format!("a computed value exceeds the maximum nesting depth of {LEVELS_MAX}"),
        )
    })
}

/// Collects the values of a list of expressions, with their total size. Fails as soon as they exceed
/// the limit of one evaluation.
pub fn collect_values(
    values: impl Iterator<Item = Result<Option<Bson>>>,
    what: &str,
) -> Result<(Vec<Option<Bson>>, usize)> {
    let (mut all, mut bytes) = (Vec::with_capacity(values.size_hint().0), 0_usize);
    for value in values {
        let value = value?;
        bytes = bytes.saturating_add(value.as_ref().map_or(0, size_of_value));
        check(bytes, what)?;
        all.push(value);
    }
    Ok((all, bytes))
}

/// About what a value takes in memory.
pub(crate) fn size_of_value(value: &Bson) -> usize {
    size_within(value, usize::MAX).unwrap_or(usize::MAX)
}

/// The size of a value that has so many levels at most.
fn size_within(value: &Bson, levels: usize) -> Option<usize> {
    let own = size_of::<Bson>();
    let content = match value {
        Bson::String(text) | Bson::Symbol(text) | Bson::JavaScriptCode(text) => text.len(),
        Bson::Binary(binary) => binary.bytes.len(),
        Bson::Array(items) => {
            let levels = levels.checked_sub(1)?;
            let sizes = items.iter().map(|item| size_within(item, levels));
            sizes.sum::<Option<usize>>()?
        }
        Bson::Document(doc) => fields_within(doc, levels)?,
        Bson::RegularExpression(regex) => {
            regex.pattern.as_str().len() + regex.options.as_str().len()
        }
        Bson::DbPointer(_) => quire_bson::DocBuf::of_value(value).as_bytes().len(),
        Bson::JavaScriptCodeWithScope(code) => {
            code.code.len() + fields_within(&code.scope, levels)?
        }
        _ => 0,
    };
    Some(own + content)
}

fn fields_within(doc: &Document, levels: usize) -> Option<usize> {
    let levels = levels.checked_sub(1)?;
    // Each field has its name, its place in the order and its hash beside its value.
    let sizes = doc.iter().map(|(key, value)| {
        size_within(value, levels).map(|size| size_of::<Bson>() / 2 + key.len() + size)
    });
    sizes.sum()
}

/// False for the common scalars, which need not be measured.
pub(super) fn is_of_variable_size(value: &Bson) -> bool {
    !matches!(
        value,
        Bson::Int32(_)
            | Bson::Int64(_)
            | Bson::Double(_)
            | Bson::Boolean(_)
            | Bson::DateTime(_)
            | Bson::Null
    )
}
