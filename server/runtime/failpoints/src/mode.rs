//! The `mode` of `configureFailPoint`, which decides when an enabled fail point is entered.

use quire_bson::{RawDoc, RawValue};
use quire_errors::{CommandError, Result};

/// The activation mode of a fail point.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum FailPointMode {
    Off,
    AlwaysOn,
    /// The fail point triggers this many more times, and is then disabled.
    Times(u32),
    /// The fail point skips this many more evaluations, and then always triggers.
    Skip(u32),
    /// The fail point triggers with this probability.
    Random(f64),
}

impl FailPointMode {
    pub fn parse(mode: Option<RawValue<'_>>) -> Result<FailPointMode> {
        match mode {
            None => Err(CommandError::illegal_operation(
                "When setting a failpoint, you must supply a 'mode'",
            )),
            Some(RawValue::String("off")) => Ok(FailPointMode::Off),
            Some(RawValue::String("alwaysOn")) => Ok(FailPointMode::AlwaysOn),
            Some(RawValue::String(unknown)) => {
                Err(CommandError::bad_value(format!("unknown mode: {unknown}")))
            }
            Some(RawValue::Document(mode)) => parse_document(mode),
            Some(_) => Err(CommandError::type_mismatch("'mode' must be a string or JSON object")),
        }
    }

    /// Returns whether the fail point triggers, and updates its counter. `random` must be uniformly
    /// distributed.
    pub(crate) fn decide(&mut self, random: impl FnOnce() -> u64) -> bool {
        match *self {
            FailPointMode::Off | FailPointMode::Times(0) => {
                *self = FailPointMode::Off;
                false
            }
            FailPointMode::AlwaysOn | FailPointMode::Skip(0) => true,
            FailPointMode::Times(left) => {
                *self = if left == 1 { FailPointMode::Off } else { FailPointMode::Times(left - 1) };
                true
            }
            FailPointMode::Skip(left) => {
                *self = FailPointMode::Skip(left - 1);
                false
            }
            FailPointMode::Random(probability) => {
                // Use the upper 53 bits, the precision of a double.
                let share = (random() >> 11) as f64 / (1_u64 << 53) as f64;
                share < probability
            }
        }
    }

    /// Returns whether the fail point can still be entered.
    pub(crate) fn is_on(self) -> bool {
        !matches!(self, FailPointMode::Off | FailPointMode::Times(0))
    }

    /// Returns the mode's number as reported by `getParameter`.
    pub(crate) fn number(self) -> i32 {
        match self {
            FailPointMode::Off => 0,
            FailPointMode::AlwaysOn => 1,
            FailPointMode::Random(_) => 2,
            FailPointMode::Times(_) => 3,
            FailPointMode::Skip(_) => 4,
        }
    }
}

/// Parses a mode document. As in MongoDB, `times` takes precedence over `skip`, and both over
/// `activationProbability`; the Go driver's tests send `times` with `skip: 0`.
fn parse_document(mode: RawDoc<'_>) -> Result<FailPointMode> {
    if let Some(count) = mode.get("times") {
        return Ok(FailPointMode::Times(parse_count("times", count)?));
    }
    if let Some(count) = mode.get("skip") {
        return Ok(FailPointMode::Skip(parse_count("skip", count)?));
    }
    mode.get("activationProbability").map_or_else(|| Err(no_such_mode()), parse_probability)
}

fn no_such_mode() -> CommandError {
    CommandError::bad_value(
        "'mode' must be one of 'off', 'alwaysOn', 'times', 'skip', and 'activationProbability'",
    )
}

fn parse_count(name: &str, count: RawValue<'_>) -> Result<u32> {
    let count = match count {
        RawValue::Int32(n) => i64::from(n),
        RawValue::Int64(n) => n,
        RawValue::Double(x) if x.fract() == 0.0 => x as i64,
        RawValue::Double(x) => {
            return Err(CommandError::bad_value(format!(
                "Expected field \"{name}\" to have a value exactly representable as a 64-bit \
                 integer, but found {name}: {x}"
            )));
        }
        other => {
            return Err(CommandError::type_mismatch(format!(
                "Expected field \"{name}\" to have numeric type, but found {}",
                other.type_name()
            )));
        }
    };
    if count < 0 {
        return Err(CommandError::bad_value(format!("'{name}' option to 'mode' must be positive")));
    }
    match i32::try_from(count) {
        Ok(count) => Ok(count.unsigned_abs()),
        Err(_) => Err(CommandError::bad_value(format!("'{name}' option to 'mode' is too large"))),
    }
}

fn parse_probability(probability: RawValue<'_>) -> Result<FailPointMode> {
    let probability = match probability {
        RawValue::Double(x) => x,
        RawValue::Int32(n) => f64::from(n),
        RawValue::Int64(n) => n as f64,
        _ => {
            return Err(CommandError::type_mismatch(
                "the 'activationProbability' option to 'mode' must be a double between 0 and 1",
            ));
        }
    };
    if !(0.0..=1.0).contains(&probability) {
        return Err(CommandError::bad_value(format!(
            "activationProbability must be between 0.0 and 1.0; found {probability}"
        )));
    }
    Ok(FailPointMode::Random(probability))
}

#[cfg(test)]
mod tests {
    use super::FailPointMode;
    use quire_bson::{Bson, DocBuf, bson, doc};

    fn parse(mode: Bson) -> Result<FailPointMode, i32> {
        let command = DocBuf::from(&doc! { "mode": mode });
        FailPointMode::parse(command.as_raw().get("mode")).map_err(|error| error.code().number())
    }

    #[test]
    fn modes_parse_or_fail_with_expected_code() {
        let table = [
            (bson!("off"), Ok(FailPointMode::Off)),
            (bson!("alwaysOn"), Ok(FailPointMode::AlwaysOn)),
            (bson!("on"), Err(2)),
            (bson!({ "times": 3 }), Ok(FailPointMode::Times(3))),
            (bson!({ "times": 3_i64 }), Ok(FailPointMode::Times(3))),
            (bson!({ "times": 3.0 }), Ok(FailPointMode::Times(3))),
            (bson!({ "times": 0 }), Ok(FailPointMode::Times(0))),
            (bson!({ "times": 0.5 }), Err(2)),
            (bson!({ "times": -1 }), Err(2)),
            (bson!({ "times": 1_i64 << 31 }), Err(2)),
            (bson!({ "times": "1" }), Err(14)),
            (bson!({ "skip": 2 }), Ok(FailPointMode::Skip(2))),
            (bson!({ "skip": -2 }), Err(2)),
            (bson!({ "times": 1, "skip": 0 }), Ok(FailPointMode::Times(1))),
            (bson!({ "skip": 1, "times": 2 }), Ok(FailPointMode::Times(2))),
            (bson!({ "activationProbability": 0.5, "skip": 1 }), Ok(FailPointMode::Skip(1))),
            (bson!({ "activationProbability": 0.25 }), Ok(FailPointMode::Random(0.25))),
            (bson!({ "activationProbability": 1 }), Ok(FailPointMode::Random(1.0))),
            (bson!({ "activationProbability": 1.5 }), Err(2)),
            (bson!({ "activationProbability": f64::NAN }), Err(2)),
            (bson!({ "activationProbability": "1" }), Err(14)),
            (bson!({}), Err(2)),
            (bson!({ "often": 1 }), Err(2)),
            (bson!(1), Err(14)),
        ];
        for (mode, wanted) in table {
            assert_eq!(parse(mode.clone()), wanted, "{mode}");
        }
        assert_eq!(FailPointMode::parse(None).unwrap_err().code().number(), 20);
    }

    #[test]
    fn each_mode_activates_as_specified() {
        let entered = |mut mode: FailPointMode, random: u64| {
            let decisions: Vec<bool> = (0..5).map(|_| mode.decide(|| random)).collect();
            (decisions, mode.is_on())
        };
        let (yes, no) = (true, false);
        let table = [
            (FailPointMode::Off, 0, [no, no, no, no, no], false),
            (FailPointMode::AlwaysOn, 0, [yes, yes, yes, yes, yes], true),
            (FailPointMode::Times(0), 0, [no, no, no, no, no], false),
            (FailPointMode::Times(2), 0, [yes, yes, no, no, no], false),
            (FailPointMode::Skip(0), 0, [yes, yes, yes, yes, yes], true),
            (FailPointMode::Skip(3), 0, [no, no, no, yes, yes], true),
            (FailPointMode::Random(0.0), 0, [no, no, no, no, no], true),
            (FailPointMode::Random(0.5), 1 << 62, [yes, yes, yes, yes, yes], true),
            (FailPointMode::Random(0.5), 3 << 62, [no, no, no, no, no], true),
            (FailPointMode::Random(1.0), u64::MAX, [yes, yes, yes, yes, yes], true),
        ];
        for (mode, random, wanted, is_on) in table {
            assert_eq!(entered(mode, random), (wanted.to_vec(), is_on), "{mode:?}");
        }
    }
}
