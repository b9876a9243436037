//! Validation of dotted field paths in sorts, projections and expressions.

use quire_errors::{Code, CommandError, Result};

/// Maximum number of components in a path. No stored document is nested deeper.
pub(crate) const COMPONENTS_MAX: usize = 200;

/// The `$`-prefixed field names of a DBRef, which are allowed in paths.
pub(crate) const REFERENCE_NAMES: [&str; 3] = ["$ref", "$id", "$db"];

pub(crate) fn components(path: &str) -> Result<std::str::Split<'_, char>> {
    if path.is_empty() {
        return Err(CommandError::location(
            40352,
            "FieldPath cannot be constructed with empty string",
        ));
    }
    if path.ends_with('.') {
        return Err(CommandError::location(40353, "FieldPath must not end with a '.'."));
    }
    for (depth, name) in path.split('.').enumerate() {
        if depth >= COMPONENTS_MAX {
            return Err(too_long());
        }
        if name.is_empty() {
            return Err(empty_name());
        }
        if name.contains('\0') {
            return Err(CommandError::location(
                16411,
                "FieldPath field names may not contain '\\0'.",
            ));
        }
        if name.starts_with('$') && !REFERENCE_NAMES.contains(&name) {
            return Err(CommandError::location(
                16410,
                "FieldPath field names may not start with '$'. Consider using $getField or $setField.",
            ));
        }
    }
    Ok(path.split('.'))
}

pub(crate) fn names(path: &str) -> Result<Vec<String>> {
    Ok(components(path)?.map(str::to_owned).collect())
}

pub fn depth_below(depth: usize, path: &str) -> Result<usize> {
    let depth = depth + 1 + memchr::memchr_iter(b'.', path.as_bytes()).count();
    if depth <= COMPONENTS_MAX { Ok(depth) } else { Err(too_long()) }
}

fn too_long() -> CommandError {
    CommandError::new(Code::Overflow, "FieldPath is too long")
}

fn empty_name() -> CommandError {
    CommandError::location(15998, "FieldPath field names may not be empty strings.")
}

/// Rejects a string that is not a valid single field name.
pub(crate) fn check_name(name: &str) -> Result<()> {
    if name.is_empty() {
        return Err(empty_name());
    }
    if name.contains('.') {
        return Err(CommandError::location(
            16412,
            "FieldPath field names may not contain '.'. Consider using $getField or $setField.",
        ));
    }
    components(name).map(|_| ())
}

pub fn check_field_path(path: &str) -> Result<()> {
    components(path).map(|_| ())
}

/// Parses a path component as an array index: decimal digits without a leading zero.
pub(crate) fn array_index(component: &str) -> Option<usize> {
    let digits = component.as_bytes();
    let plain = !digits.is_empty()
        && digits.iter().all(u8::is_ascii_digit)
        && (digits.len() == 1 || digits.first() != Some(&b'0'));
    if plain { component.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_paths_have_specific_codes() {
        for (path, code) in [
            ("", 40352),
            ("a.", 40353),
            ("a..b", 15998),
            (".a", 15998),
            ("$a", 16410),
            ("a.$b", 16410),
            ("a\0b", 16411),
            ("a.\0", 16411),
        ] {
            assert_eq!(components(path).unwrap_err().code().number(), code, "{path}");
        }
    }

    #[test]
    fn dbref_field_names_are_allowed() {
        assert_eq!(components("owner.$id").unwrap().collect::<Vec<_>>(), ["owner", "$id"]);
    }

    #[test]
    fn array_index_requires_plain_digits() {
        for (text, index) in
            [("0", Some(0)), ("10", Some(10)), ("01", None), ("-1", None), ("", None), ("a", None)]
        {
            assert_eq!(array_index(text), index, "{text}");
        }
    }
}
