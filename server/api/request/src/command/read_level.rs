//! Read concern levels.

use quire_bson::{RawValue, fields};
use quire_errors::{CommandError, Result};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReadConcernLevel {
    #[default]
    Local,
    Available,
    Majority,
    Linearizable,
    Snapshot,
}

const LEVELS: &[(&str, ReadConcernLevel)] = &[
    ("local", ReadConcernLevel::Local),
    ("available", ReadConcernLevel::Available),
    ("majority", ReadConcernLevel::Majority),
    ("linearizable", ReadConcernLevel::Linearizable),
    ("snapshot", ReadConcernLevel::Snapshot),
];

impl ReadConcernLevel {
    pub fn parse(value: RawValue<'_>) -> Result<ReadConcernLevel> {
        let Some(name) = value.as_str() else {
            return Err(fields::wrong_type("readConcern.level", value, "string"));
        };
        let known = LEVELS.iter().find(|(own, _)| *own == name).map(|(_, level)| *level);
        known.ok_or_else(|| {
            CommandError::bad_value(format!(
                "Enumeration value '{name}' for field 'readConcern.level' is not a valid value."
            ))
        })
    }

    pub fn name(self) -> &'static str {
        LEVELS.iter().find(|(_, level)| *level == self).map_or("local", |(name, _)| name)
    }
}
