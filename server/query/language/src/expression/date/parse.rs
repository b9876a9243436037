//! Parsing of date strings without a format: ISO 8601 and common human-readable forms.

use super::calendar::{Civil, days_in_month};
use super::format::{MONTHS, month_name};
use super::zone::{Zone, named_offset, parse_offset};

/// Parses `text` into UTC milliseconds. `zone` applies if the text has no offset; an offset
/// combined with a non-UTC zone is an error.
pub(in crate::expression) fn parse_date(text: &str, zone: &Zone) -> Result<i64, String> {
    let trimmed =
        text.trim_matches(|c: char| c.is_ascii_whitespace() || matches!(c, '\0' | '\u{a0}'));
    let reordered = year_last(trimmed);
    let trimmed = reordered.as_deref().unwrap_or(trimmed);
    let unknown = || format!("Error parsing date string '{text}'");
    let (days, rest) = date(trimmed).ok_or_else(|| {
        if looks_incomplete(trimmed) {
            format!(
                "an incomplete date/time string has been found, with elements missing: \"{text}\""
            )
        } else {
            unknown()
        }
    })?;
    let (year, month, day) = days;
    if !(1..=12).contains(&month) || !(1..=days_in_month(year, month)).contains(&day) {
        return Err(unknown());
    }
    let mut civil = Civil { year, month, day, hour: 0, minute: 0, second: 0, millisecond: 0 };
    let rest = rest.strip_prefix([',']).unwrap_or(rest);
    let rest = match rest.strip_prefix(['T', 't']) {
        Some(rest) => rest,
        None => rest.trim_start(),
    };
    let rest = clock(rest, &mut civil).ok_or_else(unknown)?.trim_start();
    let own = match rest {
        "" => None,
        rest => Some(own_zone(rest).ok_or_else(unknown)?),
    };
    let zone = match &own {
        Some(_) if !zone.is_utc() => {
            return Err("you cannot pass in a date/time string with time zone information \
                        together with a timezone argument"
                .to_owned());
        }
        Some(own) => own,
        None => zone,
    };
    civil.to_millis().and_then(|local| zone.to_utc(local)).ok_or_else(unknown)
}

type Days = (i64, i64, i64);

/// Parses the calendar date at the start of the text.
fn date(text: &str) -> Option<(Days, &str)> {
    let forms = [year_first, compact, slashed, day_first, with_month_name];
    forms.into_iter().find_map(|form| form(text))
}

/// Reorders dates such as `Wed Jan 31 12:05:28 +03:30 1996` so that the year precedes the time.
fn year_last(text: &str) -> Option<String> {
    let text = match text.split_once(' ') {
        Some((day_name, rest)) if is_day_name(day_name) => rest.trim_start(),
        _ => text,
    };
    let (_, after_month) = month_word(text)?;
    let (_, after_day) = digits(after_month.trim_start(), 1, 2)?;
    let (time, year) = after_day.rsplit_once(' ')?;
    let (_, nothing) = digits(year, 4, 4)?;
    if !time.contains(':') || !nothing.is_empty() {
        return None;
    }
    let days = text.strip_suffix(after_day)?;
    Some(format!("{days} {year}{time}"))
}

/// Parses a leading number of `min` to `max` digits.
fn digits(text: &str, min: usize, max: usize) -> Option<(i64, &str)> {
    let count = text.bytes().take(max).take_while(u8::is_ascii_digit).count();
    let (number, rest) = text.split_at_checked(count)?;
    if count < min { None } else { Some((number.parse().ok()?, rest)) }
}

/// Parses `2024-05-06`, `2024/5/6` or `2024-May-06`.
fn year_first(text: &str) -> Option<(Days, &str)> {
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |text| (-1, text));
    let (year, rest) = digits(text, 4, 4)?;
    let year = sign * year;
    let rest = rest.strip_prefix(['-', '/'])?;
    let (month, rest) = digits(rest, 1, 2).or_else(|| month_word(rest))?;
    let (day, rest) = digits(rest.strip_prefix(['-', '/'])?, 1, 2)?;
    Some(((year, month, day), rest))
}

/// Parses `20240506`.
fn compact(text: &str) -> Option<(Days, &str)> {
    let (number, rest) = digits(text, 8, 8)?;
    Some(((number / 10_000, number / 100 % 100, number % 100), rest))
}

/// Parses `5/6/2024` or `5/6/24`, with the month first.
fn slashed(text: &str) -> Option<(Days, &str)> {
    let (month, rest) = digits(text, 1, 2)?;
    let (day, rest) = digits(rest.strip_prefix('/')?, 1, 2)?;
    let rest = rest.strip_prefix('/')?;
    let (year, rest) = digits(rest, 4, 4).or_else(|| short_year(rest))?;
    Some(((year, month, day), rest))
}

/// Parses a two-digit year: 00 to 69 are in the 2000s, the rest in the 1900s.
fn short_year(text: &str) -> Option<(i64, &str)> {
    let (year, rest) = digits(text, 2, 2)?;
    Some((year + if year < 70 { 2000 } else { 1900 }, rest))
}

/// Parses `6-5-2024` or `6.5.2024`, with the day first.
fn day_first(text: &str) -> Option<(Days, &str)> {
    let (day, rest) = digits(text, 1, 2)?;
    let (month, rest) = digits(rest.strip_prefix(['-', '.'])?, 1, 2)?;
    let (year, rest) = digits(rest.strip_prefix(['-', '.'])?, 4, 4)?;
    Some(((year, month, day), rest))
}

/// Parses `May 6, 2024`, `May 6th, 2024`, `6 May 2024` or `Mon, 06 May 2024`.
fn with_month_name(text: &str) -> Option<(Days, &str)> {
    let text = match text.split_once(',') {
        Some((day_name, rest)) if is_day_name(day_name) => rest.trim_start(),
        _ => text,
    };
    if let Some((month, rest)) = month_word(text) {
        let (day, rest) = digits(rest.trim_start_matches(['.', ' ', '-']), 1, 2)?;
        let rest = skip_ordinal(rest).trim_start_matches([',', ' ', '-']);
        let (year, rest) = digits(rest, 4, 4)?;
        return Some(((year, month, day), rest));
    }
    let (day, rest) = digits(text, 1, 2)?;
    let (month, rest) = month_word(skip_ordinal(rest).trim_start_matches(['-', ' ']))?;
    let (year, rest) = digits(rest.trim_start_matches(['-', ' ', ',', '.']), 4, 4)?;
    Some(((year, month, day), rest))
}

/// Skips an ordinal suffix, such as the `th` of `4th`.
fn skip_ordinal(text: &str) -> &str {
    let endings = ["st", "nd", "rd", "th"];
    match text.split_at_checked(2) {
        Some((end, rest)) if endings.iter().any(|known| known.eq_ignore_ascii_case(end)) => rest,
        _ => text,
    }
}

fn month_word(text: &str) -> Option<(i64, &str)> {
    month_name(text, true).or_else(|| month_name(text, false))
}

fn is_day_name(text: &str) -> bool {
    let known = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    let start = text.get(..3).map(str::to_ascii_lowercase);
    start.is_some_and(|start| known.contains(&start.as_str()))
}

/// Returns true if the text is only a year and month, or only a month name.
fn looks_incomplete(text: &str) -> bool {
    let year_and_month = digits(text, 4, 4)
        .and_then(|(_, rest)| digits(rest.strip_prefix('-')?, 1, 2))
        .is_some_and(|(_, rest)| rest.is_empty());
    year_and_month || MONTHS.iter().any(|month| month.eq_ignore_ascii_case(text))
}

/// Parses an optional leading time: `10:20[:30[.456]]`, `102030`, `10:20 am`, `10am` or `noon`.
fn clock<'t>(text: &'t str, civil: &mut Civil) -> Option<&'t str> {
    for (name, hour) in [("noon", 12), ("midnight", 0)] {
        if let Some((start, rest)) = text.split_at_checked(name.len())
            && start.eq_ignore_ascii_case(name)
        {
            civil.hour = hour;
            return Some(rest);
        }
    }
    if let Some((number, rest)) = digits(text, 6, 6)
        && !rest.starts_with(':')
    {
        civil.hour = number / 10_000;
        civil.minute = number / 100 % 100;
        civil.second = number % 100;
        return in_range(civil).then_some(fraction(rest, civil));
    }
    let Some((hour, rest)) = digits(text, 1, 2) else { return Some(text) };
    civil.hour = hour;
    let Some(rest) = rest.strip_prefix([':', '.']) else { return meridiem(rest, civil) };
    let (minute, mut rest) = digits(rest, 2, 2)?;
    civil.minute = minute;
    if let Some(after) = rest.strip_prefix([':', '.']) {
        let (second, after) = digits(after, 2, 2)?;
        civil.second = second;
        rest = fraction(after, civil);
    }
    let rest = meridiem(rest, civil).unwrap_or(rest);
    in_range(civil).then_some(rest)
}

/// Parses a 12-hour suffix such as `am` or `p.m.`.
fn meridiem<'t>(text: &'t str, civil: &mut Civil) -> Option<&'t str> {
    let (half, rest) = text.trim_start().split_at_checked(1)?;
    let rest = rest.strip_prefix('.').unwrap_or(rest).strip_prefix(['m', 'M'])?;
    let rest = rest.strip_prefix('.').unwrap_or(rest);
    let begins = match half {
        "a" | "A" => 0,
        "p" | "P" => 12,
        _ => return None,
    };
    if !(1..=12).contains(&civil.hour) || rest.starts_with(|c: char| c.is_alphanumeric()) {
        return None;
    }
    civil.hour = civil.hour % 12 + begins;
    Some(rest)
}

fn in_range(civil: &Civil) -> bool {
    civil.hour <= 24 && civil.minute < 60 && civil.second <= 60
}

/// Parses fractional seconds such as `.456`, truncating to milliseconds.
fn fraction<'t>(text: &'t str, civil: &mut Civil) -> &'t str {
    let Some(digits) = text.strip_prefix(['.', ',']) else { return text };
    let count = digits.bytes().take_while(u8::is_ascii_digit).count();
    let Some((fraction, rest)) = digits.split_at_checked(count) else { return text };
    let mut unit = 100;
    for digit in fraction.bytes().take(3) {
        civil.millisecond += i64::from(digit - b'0') * unit;
        unit /= 10;
    }
    rest
}

fn own_zone(text: &str) -> Option<Zone> {
    if let Some(seconds) = named_offset(text) {
        return Some(Zone::Fixed(seconds));
    }
    let offset = text.strip_prefix("GMT").or_else(|| text.strip_prefix("UTC")).unwrap_or(text);
    parse_offset(offset).map(Zone::Fixed)
}
