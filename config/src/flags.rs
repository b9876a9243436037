//! Command line parsing, with mongod's syntax: `--port 1`, `--port=1`, `-port 1`, `-vvv`, `-f
//! file`.

use crate::error::InvalidConfig;
use crate::layer::Layer;
use crate::secret::redact_uri;
use crate::setting::{FlagSpelling, FlagValue, Setting, SettingKind};
use crate::{help, subcommands, suggestion, table};

#[derive(Debug, Default)]
pub(crate) struct CommandLine {
    pub(crate) layer: Layer,
    pub(crate) config_file: Option<String>,
    pub(crate) help: bool,
    pub(crate) help_all: bool,
    pub(crate) version: bool,
    /// The original arguments, with passwords redacted.
    pub(crate) argv: Vec<String>,
}

/// Parses the arguments that follow the program name.
pub(crate) fn read(program: String, args: Vec<String>) -> Result<CommandLine, InvalidConfig> {
    let mut reader = Reader {
        line: CommandLine { argv: vec![program], ..CommandLine::default() },
        args: args.into_iter().peekable(),
        seen: Vec::new(),
    };
    while let Some(word) = reader.args.next() {
        reader.word(&word)?;
    }
    Ok(reader.line)
}

struct Reader {
    line: CommandLine,
    args: std::iter::Peekable<std::vec::IntoIter<String>>,
    /// Each setting seen so far and the flag that set it, to reject duplicates.
    seen: Vec<(&'static str, String)>,
}

impl Reader {
    fn word(&mut self, word: &str) -> Result<(), InvalidConfig> {
        let body = match word.strip_prefix("--") {
            Some(body) => body,
            None => match word.strip_prefix('-') {
                Some(short) if !short.is_empty() => match short_flag(short) {
                    Some((name, argument)) => {
                        self.line.argv.push(word.to_owned());
                        return self.flag(name, argument, word);
                    }
                    None => short,
                },
                _ => {
                    let is_first = self.line.argv.len() == 1;
                    let names = if is_first { subcommands::names() } else { Vec::new() };
                    let hint = suggestion::hint(word, "", &names);
                    return Err(InvalidConfig::command_line(format!(
                        "unexpected positional argument '{}'{hint}",
                        redact_uri(word)
                    )));
                }
            },
        };
        let (name, argument) = match body.split_once('=') {
            Some((name, argument)) => (name, Some(argument.to_owned())),
            None => (body, None),
        };
        let secret = table::by_flag(name).is_some_and(|(row, _)| row.kind == SettingKind::Secret);
        self.line.argv.push(match (&argument, secret) {
            (Some(_), true) => format!("--{name}=<password>"),
            _ => word.to_owned(),
        });
        self.flag(name, argument, &format!("--{name}"))
    }

    fn flag(
        &mut self,
        name: &str,
        argument: Option<String>,
        flag_text: &str,
    ) -> Result<(), InvalidConfig> {
        match name {
            "help" | "help-all" => {
                self.line.help_all |= name == "help-all";
                self.line.help = true;
                return no_argument(argument, flag_text);
            }
            "version" => {
                self.line.version = true;
                return no_argument(argument, flag_text);
            }
            "config" => {
                self.once("config", flag_text)?;
                self.line.config_file = Some(self.argument(argument, flag_text, false)?);
                return Ok(());
            }
            "configExpand" => {
                let expansions = self.argument(argument, flag_text, false)?;
                return match expansions.as_str() {
                    "none" => Ok(()),
                    _ => Err(InvalidConfig::command_line(
                        "configExpand supports only the value 'none'",
                    )),
                };
            }
            _ => {}
        }
        let Some((setting, spelling)) = table::by_flag(name) else {
            let names = help::server_flags::names();
            let hint = suggestion::hint(name, "--", &names);
            return Err(InvalidConfig::command_line(format!(
                "unrecognised option '{flag_text}'{hint}"
            )));
        };
        if setting.kind == SettingKind::Parameters {
            let pair = self.argument(argument, flag_text, false)?;
            let Some((name, value)) = pair.split_once('=') else {
                return Err(InvalidConfig::command_line(format!(
                    "Illegal option assignment: \"{pair}\": expected name=value"
                )));
            };
            return self.line.layer.set_parameter(name, value);
        }
        self.once(setting.key, flag_text)?;
        self.apply(setting, spelling, argument, flag_text)
    }

    fn apply(
        &mut self,
        setting: &'static Setting,
        spelling: &FlagSpelling,
        argument: Option<String>,
        flag_text: &str,
    ) -> Result<(), InvalidConfig> {
        let text = match spelling.value_source {
            FlagValue::Value => {
                self.argument(argument, flag_text, setting.kind == SettingKind::Secret)?
            }
            FlagValue::Mapped(args) => {
                let supplied = self.argument(argument, flag_text, false)?;
                match args.iter().find(|(word, _)| *word == supplied) {
                    Some((_, value)) => (*value).to_owned(),
                    None => {
                        let known: Vec<&str> = args.iter().map(|(word, _)| *word).collect();
                        return Err(InvalidConfig::new(format!(
                            "Bad value for {flag_text}: '{supplied}': expected one of {}",
                            known.join(", ")
                        )));
                    }
                }
            }
            FlagValue::Constant(value) => {
                no_argument(argument, flag_text)?;
                value.to_owned()
            }
            FlagValue::Optional(value) => match argument {
                Some(text) => text,
                None => self.optional_argument(setting).unwrap_or_else(|| value.to_owned()),
            },
        };
        self.line.layer.set(setting, flag_text, &text)?;
        // `--logpath` implies `systemLog.destination: file`.
        if setting.key == "systemLog.path"
            && let Some(destination) = table::by_key("systemLog.destination")
            && !self.line.layer.contains(destination.key)
        {
            self.line.layer.set(destination, flag_text, "file")?;
        }
        Ok(())
    }

    /// Returns a flag's argument: the text after `=`, or the next argument unless that is a flag.
    fn argument(
        &mut self,
        attached: Option<String>,
        flag_text: &str,
        secret: bool,
    ) -> Result<String, InvalidConfig> {
        if let Some(text) = attached {
            return Ok(text);
        }
        let next = self.args.next_if(|word| !looks_like_flag(word));
        let Some(text) = next else {
            return Err(InvalidConfig::command_line(format!(
                "the required argument for option '{flag_text}' is missing"
            )));
        };
        self.line.argv.push(if secret { "<password>".to_owned() } else { text.clone() });
        Ok(text)
    }

    /// Consumes the next argument if it is a valid value for this flag.
    fn optional_argument(&mut self, setting: &Setting) -> Option<String> {
        let next =
            self.args.next_if(|word| !looks_like_flag(word) && setting.kind.read(word).is_ok())?;
        self.line.argv.push(next.clone());
        Some(next)
    }

    fn once(&mut self, key: &'static str, flag_text: &str) -> Result<(), InvalidConfig> {
        if let Some((_, first)) = self.seen.iter().find(|(seen, _)| *seen == key) {
            return Err(InvalidConfig::command_line(if first == flag_text {
                format!("option '{flag_text}' cannot be specified more than once")
            } else {
                format!("'{flag_text}' conflicts with '{first}'")
            }));
        }
        self.seen.push((key, flag_text.to_owned()));
        Ok(())
    }
}

/// Expands the short flags `-f`, `-h` and `-v`, `-vv`, ...
fn short_flag(short: &str) -> Option<(&'static str, Option<String>)> {
    match short {
        "f" => Some(("config", None)),
        "h" => Some(("help", None)),
        _ if short.chars().all(|letter| letter == 'v') => Some(("verbose", Some(short.to_owned()))),
        _ => None,
    }
}

/// Returns whether an argument starts with a dash and is not a negative number.
fn looks_like_flag(word: &str) -> bool {
    word.len() > 1 && word.starts_with('-') && word.parse::<f64>().is_err()
}

fn no_argument(argument: Option<String>, flag_text: &str) -> Result<(), InvalidConfig> {
    match argument {
        None => Ok(()),
        Some(_) => Err(InvalidConfig::command_line(format!(
            "option '{flag_text}' does not take any arguments"
        ))),
    }
}
