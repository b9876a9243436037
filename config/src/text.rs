//! Generates `--version`, the descriptions of flags and the Markdown settings reference.

use std::fmt::Write as _;

use crate::setting::{FlagSpelling, FlagValue, Setting, Support};
use crate::table::SETTINGS;

/// Renders the table of settings for `docs/src/reference/settings.md`.
#[must_use]
pub fn markdown_table() -> String {
    let mut text =
        String::from("| Setting | Flags | Value | Default | Meaning |\n|---|---|---|---|---|\n");
    for setting in SETTINGS {
        let flags: Vec<String> =
            setting.flags.iter().map(|flag| format!("`--{}`", flag.name)).collect();
        let default = setting.default.map_or_else(String::new, |value| format!("`{value}`"));
        let _ = writeln!(
            text,
            "| `{}` | {} | {} | {default} | {} |",
            setting.key,
            flags.join(" "),
            setting.kind.noun(),
            meaning(setting)
        );
    }
    text
}

/// Returns the `--version` text. Test harnesses parse its first line.
#[must_use]
pub fn version(server_version: &str, git_version: &str) -> String {
    let build_info = serde_json::json!({
        "version": server_version,
        "gitVersion": git_version,
        "modules": [],
        "allocator": "system",
        "quireVersion": env!("CARGO_PKG_VERSION"),
        "environment": { "distarch": std::env::consts::ARCH, "target_arch": std::env::consts::ARCH },
    });
    format!("db version v{server_version}\nBuild Info: {build_info:#}\n")
}

fn meaning(setting: &Setting) -> String {
    match remark(setting) {
        Some(remark) => format!("{} *{remark}.*", setting.description),
        None => setting.description.to_owned(),
    }
}

/// Returns a documentation note for a setting that Quire ignores or rejects.
fn remark(setting: &Setting) -> Option<String> {
    match setting.support {
        Support::Effective => None,
        Support::Ignored(why) => Some(format!("Accepted, no effect: {why}")),
        Support::Rejected { harmless: [], reason } => Some(format!("Rejected: {reason}")),
        Support::Rejected { harmless, reason } => {
            Some(format!("Rejected unless {}: {reason}", harmless.join(", ")))
        }
    }
}

pub(crate) fn flag_description(setting: &Setting, flag: &FlagSpelling) -> String {
    let meaning = setting.description;
    let (meaning, remark) = match flag.value_source {
        FlagValue::Constant(value) => {
            let remark = match setting.support {
                Support::Rejected { harmless, .. } if harmless.contains(&value) => None,
                Support::Rejected { reason, .. } => Some(format!("Rejected: {reason}")),
                _ => remark(setting),
            };
            let meaning = match value {
                "true" | "enabled" => meaning.to_owned(),
                "false" | "disabled" => format!("Do not {}", as_clause(meaning)),
                _ => format!("Same as {}: {value}.", setting.key),
            };
            (meaning, remark)
        }
        _ => (meaning.to_owned(), remark(setting)),
    };
    match remark {
        Some(remark) => format!("{meaning} ({remark}.)"),
        None => meaning,
    }
}

/// Adapts a flag's help text so that it can follow the words "Do not": lower-cases its first letter
/// and drops any text after a semicolon.
fn as_clause(meaning: &str) -> String {
    let first = meaning.split(';').next().unwrap_or_default().trim_end_matches('.');
    let mut letters = first.chars();
    let begin = letters.next().map(|letter| letter.to_ascii_lowercase());
    begin.into_iter().chain(letters).chain(['.']).collect()
}
