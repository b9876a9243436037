//! Time zones: UTC, fixed offsets and the named zones of the time zone database.

use super::calendar::MILLIS_PER_DAY;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use quire_bson::Bson;
use quire_errors::{CommandError, Result};

use crate::expression::value::type_name;

#[derive(Clone, Debug)]
pub(in crate::expression) enum Zone {
    /// A fixed offset from UTC, in seconds east.
    Fixed(i64),
    Named(TimeZone),
}

impl Zone {
    pub(in crate::expression) const UTC: Zone = Zone::Fixed(0);

    /// Parses `UTC`, an offset (`+05:30`, `+0530`, `+05`) or a case-sensitive IANA name such as
    /// `Europe/Berlin`.
    pub(in crate::expression) fn parse(name: &str) -> Option<Zone> {
        if name == "UTC" {
            return Some(Zone::UTC);
        }
        if name.starts_with(['+', '-']) {
            return parse_offset(name).map(Zone::Fixed);
        }
        let zone = TimeZone::get(name).ok()?;
        (zone.iana_name() == Some(name)).then_some(Zone::Named(zone))
    }

    pub(super) fn read(value: &Bson, _: &str) -> Result<Zone> {
        let Bson::String(name) = value else {
            return Err(CommandError::location(
                40517,
                format!("timezone must evaluate to a string, found {}", type_name(Some(value))),
            ));
        };
        Zone::parse(name).ok_or_else(|| {
            CommandError::location(40485, format!("unrecognized time zone identifier: \"{name}\""))
        })
    }

    pub(super) fn is_utc(&self) -> bool {
        matches!(self, Zone::Fixed(0))
    }

    /// Returns the UTC offset at an instant, in milliseconds east.
    pub(super) fn offset_at(&self, utc: i64) -> i64 {
        match self {
            Zone::Fixed(seconds) => seconds * 1000,
            Zone::Named(zone) => {
                // Outside the range of the time zone database, use its first or last rule.
                let at = Timestamp::from_millisecond(utc).unwrap_or(if utc < 0 {
                    Timestamp::MIN
                } else {
                    Timestamp::MAX
                });
                i64::from(zone.to_offset(at).seconds()) * 1000
            }
        }
    }

    pub(super) fn to_local(&self, utc: i64) -> Option<i64> {
        utc.checked_add(self.offset_at(utc))
    }

    /// Converts local milliseconds to UTC. A time skipped by a daylight saving change moves forward
    /// by the gap; an ambiguous time resolves to its first occurrence.
    pub(super) fn to_utc(&self, local: i64) -> Option<i64> {
        let before = self.offset_at(local.saturating_sub(MILLIS_PER_DAY));
        let after = self.offset_at(local.saturating_add(MILLIS_PER_DAY));
        let early = local.checked_sub(before)?;
        if before == after || self.offset_at(early) == before {
            return Some(early);
        }
        let late = local.checked_sub(after)?;
        Some(if self.offset_at(late) == after { late } else { early })
    }
}

/// Parses `±hh`, `±hhmm` or `±hh:mm` into seconds.
pub(super) fn parse_offset(text: &str) -> Option<i64> {
    let (sign, digits) = match text.split_at_checked(1)? {
        ("+", digits) => (1, digits),
        ("-", digits) => (-1, digits),
        _ => return None,
    };
    let number = |part: &str| -> Option<i64> {
        let plain = part.len() == 2 && part.bytes().all(|b| b.is_ascii_digit());
        if plain { part.parse().ok() } else { None }
    };
    let (hours, minutes) = match digits.len() {
        2 => (number(digits)?, 0),
        4 => (number(digits.get(..2)?)?, number(digits.get(2..)?)?),
        5 if digits.get(2..3) == Some(":") => {
            (number(digits.get(..2)?)?, number(digits.get(3..)?)?)
        }
        _ => return None,
    };
    Some(sign * (hours * 3600 + minutes * 60))
}

/// UTC offsets, in seconds, of the time zone abbreviations accepted in date strings. IANA names are
/// not accepted there.
const ABBREVIATIONS: [(&str, i64); 15] = [
    ("Z", 0),
    ("GMT", 0),
    ("UTC", 0),
    ("WET", 0),
    ("BST", 3600),
    ("CET", 3600),
    ("CEST", 7200),
    ("EET", 7200),
    ("EST", -18_000),
    ("EDT", -14_400),
    ("CST", -21_600),
    ("CDT", -18_000),
    ("MST", -25_200),
    ("PDT", -25_200),
    ("PST", -28_800),
];

/// Returns the UTC offset, in seconds, of a time zone abbreviation or military zone letter.
pub(super) fn named_offset(name: &str) -> Option<i64> {
    let known = ABBREVIATIONS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
    if let Some((_, seconds)) = known {
        return Some(*seconds);
    }
    let [letter] = name.as_bytes() else { return None };
    let hours = match letter.to_ascii_uppercase() {
        letter @ b'A'..=b'I' => i64::from(letter - b'A') + 1,
        letter @ b'K'..=b'M' => i64::from(letter - b'K') + 10,
        letter @ b'N'..=b'Y' => -i64::from(letter - b'N') - 1,
        _ => return None,
    };
    Some(hours * 3600)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000;
    /// 2023-03-26T01:00:00Z, when Berlin went from +1 to +2.
    const SPRING: i64 = 1_679_792_400_000;
    /// 2023-10-29T01:00:00Z, when daylight saving time ended in Berlin.
    const AUTUMN: i64 = 1_698_541_200_000;

    #[test]
    fn offsets_parse_in_all_forms() {
        for (text, seconds) in [("+05:30", 19800), ("-0330", -12600), ("+02", 7200), ("-00:00", 0)]
        {
            assert_eq!(parse_offset(text), Some(seconds), "{text}");
        }
        for text in ["+5", "+05:3", "05:30", "+a5", "", "+05-30"] {
            assert_eq!(parse_offset(text), None, "{text}");
        }
    }

    #[test]
    fn named_zone_handles_daylight_saving() {
        let berlin = Zone::parse("Europe/Berlin").unwrap();
        assert_eq!(berlin.offset_at(SPRING - 1), HOUR);
        assert_eq!(berlin.offset_at(SPRING), 2 * HOUR);
        // Local time 02:30 does not exist on the spring changeover day and becomes 03:30. In autumn
        // it occurs twice and resolves to the first occurrence.
        let skipped = SPRING + HOUR + HOUR / 2;
        assert_eq!(berlin.to_utc(skipped), Some(SPRING + HOUR / 2));
        let twice = AUTUMN + HOUR + HOUR / 2;
        assert_eq!(berlin.to_utc(twice), Some(AUTUMN - HOUR / 2));
        assert_eq!(berlin.to_utc(AUTUMN + 3 * HOUR), Some(AUTUMN + 2 * HOUR));
    }

    #[test]
    fn unknown_zone_names_are_rejected() {
        for name in ["Europe/Atlantis", "europe/berlin", "EUROPE/BERLIN", "utc", "Z", "", "+5"] {
            assert!(Zone::parse(name).is_none(), "{name}");
        }
    }
}
