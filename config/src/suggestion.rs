//! Spelling suggestions for mistyped flags and subcommands.

/// Returns ` (did you mean '<prefix><name>'?)` for the name with the smallest edit distance to
/// `typed`, ignoring case, or an empty string if no name is close.
pub(crate) fn hint(typed: &str, prefix: &str, names: &[String]) -> String {
    let typed = typed.to_lowercase();
    names
        .iter()
        .map(|name| (strsim::osa_distance(&typed, &name.to_lowercase()), name))
        .filter(|(distance, _)| *distance <= typed.len() / 3)
        .min()
        .map_or_else(String::new, |(_, name)| format!(" (did you mean '{prefix}{name}'?)"))
}
