//! Fuzz target for configuration. Any file, command line or environment is accepted, or rejected
//! with a one-line error.

use crate::inputs::{Choices, text};
use quire_config::{ProcessInputs, SETTINGS};
use std::ffi::OsString;
use std::path::Path;

pub(crate) fn check(input: &[u8]) {
    let mut choices = Choices::new(input);
    let mut argv: Vec<OsString> = ["quired", "--config", "file"].map(OsString::from).to_vec();
    for _ in 0..choices.below(3) {
        let flags = SETTINGS[choices.below(SETTINGS.len())].flags;
        if let Some(flag) = flags.get(choices.below(flags.len())) {
            argv.push(format!("--{}={}", flag.name, setting_value(&mut choices)).into());
        }
    }
    let environment = vec![("QUIRE_PORT".into(), setting_value(&mut choices).into())];
    let file = match choices.below(4) {
        0 => String::from_utf8_lossy(choices.rest()).into_owned(),
        form => file(&mut choices, form == 1),
    };
    let read_file = |_: &Path| Ok(file.clone());
    if let Err(error) =
        quire_config::load(ProcessInputs { argv, environment, read_file: &read_file })
    {
        assert_eq!(error.to_string().lines().count(), 1, "{error:?}");
    }
}

fn file(choices: &mut Choices<'_>, is_ini: bool) -> String {
    let mut lines = String::new();
    for _ in 0..1 + choices.below(4) {
        let key = SETTINGS[choices.below(SETTINGS.len())].key;
        let value = setting_value(choices);
        if is_ini {
            lines.push_str(&format!("{} = {value}\n", key.rsplit('.').next().unwrap_or(key)));
            continue;
        }
        for (depth, part) in key.split('.').enumerate() {
            lines.push_str(&format!(
                "{}{}{part}:",
                if depth > 0 { "\n" } else { "" },
                "  ".repeat(depth)
            ));
        }
        lines.push_str(&format!(" {value}\n"));
    }
    lines
}

fn setting_value(choices: &mut Choices<'_>) -> String {
    const VALUES: &[&str] = &[
        "1",
        "true",
        "0",
        "-1",
        "27017",
        "0.25",
        "99999999999999999999",
        "a,b",
        "[1, 2]",
        "{a: 1}",
        "''",
        "\"",
        "null",
        "*x",
        "&x 1",
        "wiredTiger",
        "quiet",
        "rs0",
        "/tmp/x",
        "a=b",
        "|",
        "\t",
        "!!int 1",
    ];
    if choices.one_in(4) { text(choices) } else { choices.pick(VALUES).to_owned() }
}
