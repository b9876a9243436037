//! First-start initialisation from the `MONGO_INITDB_*` variables of MongoDB's Docker image,
//! including their `_FILE` variants for secrets.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use crate::error::InvalidConfig;
use crate::secret::SecretText;

pub(crate) const PREFIX: &str = "MONGO_INITDB_";
const DATABASE: &str = "MONGO_INITDB_DATABASE";
const NAME: &str = "MONGO_INITDB_ROOT_USERNAME";
const PASSWORD: &str = "MONGO_INITDB_ROOT_PASSWORD";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FirstStart {
    pub user: Option<FirstUser>,
    /// The directory of initialisation scripts.
    pub scripts: Option<PathBuf>,
    /// The database in which the scripts start.
    pub database: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FirstUser {
    pub name: String,
    pub password: SecretText,
}

pub(crate) fn read(
    variables: &BTreeMap<String, String>,
    read_file: &dyn Fn(&Path) -> io::Result<String>,
) -> Result<FirstStart, InvalidConfig> {
    let user = match (value(NAME, variables, read_file)?, value(PASSWORD, variables, read_file)?) {
        (None, None) => None,
        (Some(name), Some(password)) => {
            Some(FirstUser { name, password: SecretText::new(password) })
        }
        _ => {
            return Err(InvalidConfig::new(format!(
                "missing '{NAME}' or '{PASSWORD}': both must be specified for a user to be created"
            )));
        }
    };
    let database = value(DATABASE, variables, read_file)?.unwrap_or_else(|| "test".to_owned());
    Ok(FirstStart { user, scripts: None, database })
}

/// Returns the value of the variable `name`, or the contents of the file in `<name>_FILE`. Empty
/// values count as unset.
fn value(
    name: &str,
    variables: &BTreeMap<String, String>,
    read_file: &dyn Fn(&Path) -> io::Result<String>,
) -> Result<Option<String>, InvalidConfig> {
    let of_file = format!("{name}_FILE");
    let non_empty = |name: &str| variables.get(name).filter(|value| !value.is_empty());
    match (non_empty(name), non_empty(&of_file)) {
        (None, None) => Ok(None),
        (Some(value), None) => Ok(Some(value.clone())),
        (None, Some(path)) => {
            let text = read_file(Path::new(path)).map_err(|error| {
                InvalidConfig::new(format!("Error reading {path} (from {of_file}): {error}"))
            })?;
            Ok(Some(text.trim_end_matches(['\r', '\n']).to_owned()).filter(|text| !text.is_empty()))
        }
        (Some(_), Some(_)) => Err(InvalidConfig::new(format!(
            "both {name} and {of_file} are set (but are exclusive)"
        ))),
    }
}
