//! Loads the settings by merging defaults, configuration file, environment and command line.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::Path;

use config::Config;

use crate::error::InvalidConfig;
use crate::layer::Layer;
use crate::secret::redact_uri;
use crate::settings::Settings;
use crate::tools::Tool;
use crate::{Tree, environment, file, first_start, flags, help, ini, support, tools};

/// The action that the command line selects.
#[derive(Debug, Clone, PartialEq)]
pub enum Launch {
    /// Print this text and exit: help, a completion script or the man page.
    Print(String),
    Version,
    Run(Box<Settings>),
    Tool(Tool),
}

/// The process's arguments, environment and file access, which tests can substitute.
pub struct ProcessInputs<'a> {
    pub argv: Vec<OsString>,
    pub environment: Vec<(OsString, OsString)>,
    pub read_file: &'a dyn Fn(&Path) -> io::Result<String>,
}

impl ProcessInputs<'static> {
    #[must_use]
    pub fn from_current_process() -> Self {
        Self {
            argv: std::env::args_os().collect(),
            environment: std::env::vars_os().collect(),
            read_file: &|path| std::fs::read_to_string(path),
        }
    }
}

/// Loads the settings. In increasing precedence: defaults, file, environment, flags.
///
/// # Errors
///
/// Fails on the first invalid or unsupported setting.
pub fn load(source: ProcessInputs<'_>) -> Result<Launch, InvalidConfig> {
    let mut args = Vec::with_capacity(source.argv.len());
    for word in source.argv {
        args.push(word.into_string().map_err(|word| {
            let text = word.to_string_lossy();
            InvalidConfig::command_line(format!("'{}' is not valid UTF-8", redact_uri(&text)))
        })?);
    }
    let mut args = args.into_iter();
    let program = args.next().unwrap_or_else(|| "quired".to_owned());
    let args: Vec<String> = args.collect();
    if let Some(launch) = tools::read(&args)? {
        return Ok(launch);
    }

    let runs_as_mongod = Path::new(&program).ends_with("mongod");
    let line = flags::read(program, args)?;
    if line.help {
        // mlaunch drops every flag that `mongod --help` does not list.
        return Ok(Launch::Print(help::for_server(line.help_all || runs_as_mongod)));
    }
    if line.version {
        return Ok(Launch::Version);
    }

    let variables = variables(source.environment)?;
    let first_start = first_start::read(&variables, source.read_file)?;
    let environment = environment::read(variables)?;
    let config_file = line.config_file.or(environment.config_file);
    let file = match &config_file {
        None => Layer::default(),
        Some(path) => {
            let text = (source.read_file)(Path::new(path)).map_err(|error| {
                InvalidConfig::new(format!("Error opening config file '{path}': {error}"))
            })?;
            if ini::is_ini(&text) { ini::read(&text)? } else { file::read(&text)? }
        }
    };

    let explicit = stack([file, environment.layer, line.layer])?;
    let all = Config::builder()
        .add_source(Layer::defaults()?)
        .add_source(explicit.clone())
        .build()
        .map_err(|error| InvalidConfig::new(error.to_string()))?;
    let warnings = support::check(&explicit)?;
    let parsed = parsed(explicit, config_file)?;
    Ok(Launch::Run(Box::new(Settings::read(&all, parsed, first_start, line.argv, warnings)?)))
}

fn stack(layers: [Layer; 3]) -> Result<Config, InvalidConfig> {
    let mut builder = Config::builder();
    for layer in layers {
        builder = builder.add_source(layer);
    }
    builder.build().map_err(|error| InvalidConfig::new(error.to_string()))
}

/// Returns whether the server reads the environment variable `name`.
#[must_use]
pub fn reads_variable(name: &str) -> bool {
    [environment::PREFIX, first_start::PREFIX].iter().any(|ours| name.starts_with(ours))
}

/// Returns the environment variables that the server reads. Other variables need not be valid
/// UTF-8.
fn variables(all: Vec<(OsString, OsString)>) -> Result<BTreeMap<String, String>, InvalidConfig> {
    let mut variables = BTreeMap::new();
    for (name, value) in all {
        let Ok(name) = name.into_string() else { continue };
        if !reads_variable(&name) {
            continue;
        }
        let value = value.into_string().map_err(|_| {
            InvalidConfig::new(format!("The environment variable {name} is not valid UTF-8"))
        })?;
        variables.insert(name, value);
    }
    Ok(variables)
}

fn parsed(explicit: Config, config_file: Option<String>) -> Result<Tree, InvalidConfig> {
    let mut tree: Tree =
        explicit.try_deserialize().map_err(|error| InvalidConfig::new(error.to_string()))?;
    if let (Some(path), Some(root)) = (config_file, tree.as_object_mut()) {
        root.insert("config".to_owned(), Tree::from(path));
    }
    for key in secrets() {
        if let Some(value) = tree.pointer_mut(&format!("/{}", key.replace('.', "/"))) {
            *value = Tree::from("<password>");
        }
    }
    Ok(tree)
}

fn secrets() -> impl Iterator<Item = &'static str> {
    crate::SETTINGS.iter().filter(|row| row.kind == crate::SettingKind::Secret).map(|row| row.key)
}

#[cfg(test)]
mod tests;
