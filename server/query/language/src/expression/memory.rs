//! Memory and nesting limits for computed values.
//!
//! A short expression can request a huge value, such as a large `$range` or an array that doubles
//! at every level. Such values are rejected before they are built.

use crate::limits::abort::abort_point;
use crate::limits::interruption::{checkpoint, checkpoint_before_long_step};
use quire_bson::{Bson, Document, RawValue};
use quire_errors::{Code, CommandError, Result};

/// Memory limit for all values in one evaluation. Decoded values are several times larger than
/// BSON, and an array from a 16 MiB document must still fit.
const BYTES_MAX: usize = 256 * 1024 * 1024;

/// The size of a decoded array element or field, excluding its contents.
pub(super) const ELEMENT_BYTES: usize = size_of::<Bson>();

/// Building a larger value must be interruptible.
const SMALL_BYTES_MAX: usize = 1 << 20;

/// A larger encoded value takes too long to decode on a thread that serves other clients.
const SMALL_STORED_BYTES_MAX: usize = 256 << 10;

/// Fails if `bytes` exceeds the limit. For a large value, this is also a checkpoint.
#[inline]
pub(crate) fn check(bytes: usize, what: &str) -> Result<()> {
    abort_point();
    if bytes <= SMALL_BYTES_MAX {
        return Ok(());
    }

    checkpoint()?;
    if bytes <= BYTES_MAX { Ok(()) } else { Err(too_large(bytes, what)) }
}

/// Leaves a thread that serves other clients if `value` is large. Call it before decoding or hashing a stored value,
/// which the operation's measured memory does not include.
#[inline]
pub(super) fn checkpoint_if_large(value: RawValue<'_>) -> Result<()> {
    let bytes = match value {
        RawValue::Array(doc) | RawValue::Document(doc) => doc.as_bytes().len(),
        RawValue::String(text) => text.len(),
        _ => 0,
    };
    if bytes <= SMALL_STORED_BYTES_MAX { Ok(()) } else { checkpoint_before_long_step() }
}

#[cold]
fn too_large(bytes: usize, what: &str) -> CommandError {
    CommandError::new(
        Code::ExceededMemoryLimit,
        format!(
            "{what} would use too much memory ({bytes} bytes) and cannot spill to disk. Memory \
             limit: {BYTES_MAX} bytes"
        ),
    )
}

/// Fails if an array of `len` elements would exceed the memory limit.
pub(crate) fn check_elements(len: usize, what: &str) -> Result<()> {
    check(len.saturating_mul(ELEMENT_BYTES), what)
}

/// Maximum nesting depth of a value. Expressions, `$reduce` steps and stages can each add nesting,
/// and values are traversed recursively.
pub(super) const LEVELS_MAX: usize = 200;

/// Returns a value's approximate size in memory. Fails if it is nested too deeply.
pub(crate) fn measure(value: &Bson) -> Result<usize> {
    size_within(value, LEVELS_MAX).ok_or_else(too_deep)
}

#[cold]
pub(super) fn too_deep() -> CommandError {
    CommandError::new(
        Code::Overflow,
        format!("a computed value exceeds the maximum nesting depth of {LEVELS_MAX}"),
    )
}

/// Collects the values of a list of expressions, with their total size. Fails as soon as they
/// exceed the memory limit for evaluating an expression.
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

pub(crate) fn size_of_value(value: &Bson) -> usize {
    size_within(value, usize::MAX).unwrap_or(usize::MAX)
}

/// Returns a value's size, or `None` if it is nested deeper than `levels`.
pub(super) fn size_within(value: &Bson, levels: usize) -> Option<usize> {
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
    // Besides its value, each field stores its name, position and hash.
    let sizes = doc.iter().map(|(key, value)| {
        size_within(value, levels).map(|size| size_of::<Bson>() / 2 + key.len() + size)
    });
    sizes.sum()
}

/// Returns false for common fixed-size scalars, whose size need not be measured.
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
