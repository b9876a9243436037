//! Inline SVG plots of recent metrics for the status page. They load no external resources.

use super::format::Bytes;
use crate::monitoring::history::{self, ServerSample};
use std::fmt::{self, Display, Formatter};

const WIDTH: f64 = 260.0;
const HEIGHT: f64 = 48.0;

/// Renders all plots. A plot needs at least two samples.
pub(super) fn render(out: &mut Formatter<'_>, samples: &[ServerSample]) -> fmt::Result {
    let count = |n: f64| format!("{n:.1}");
    let operations = history::rates(samples, |sample| sample.operations);
    plot(out, "Operations per second", &operations, count)?;
    let slow = history::rates(samples, |sample| sample.slow);
    plot(out, "Slow operations per second", &slow, count)?;
    let resident: Vec<f64> = samples.iter().map(|sample| sample.resident_bytes as f64).collect();
    plot(out, "Memory", &resident, |bytes| Bytes(bytes as u64).to_string())?;
    let lag: Vec<f64> = samples.iter().filter_map(|s| s.lag_seconds).map(f64::from).collect();
    plot(out, "Maximum replication lag", &lag, |seconds| format!("{seconds} s"))
}

fn plot(
    out: &mut Formatter<'_>,
    name: &str,
    values: &[f64],
    format_value: impl Fn(f64) -> String,
) -> fmt::Result {
    let (Some(now), 2..) = (values.last(), values.len()) else { return Ok(()) };
    let peak = values.iter().copied().fold(0.0, f64::max);
    let (now, at_most) = (format_value(*now), format_value(peak));
    writeln!(
        out,
        "<figure><figcaption>{name}: <b>{now}</b>, peak {at_most}</figcaption><svg \
         width=\"{WIDTH}\" height=\"{HEIGHT}\" role=\"img\" aria-label=\"{name}\"><polyline \
         points=\"{}\"/></svg></figure>",
        Line { values, peak }
    )
}

/// Formats values as the points of an SVG polyline that spans the plot's width.
struct Line<'a> {
    values: &'a [f64],
    peak: f64,
}

impl Display for Line<'_> {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let steps = self.values.len().saturating_sub(1).max(1) as f64;
        // Leave a margin so that the 2-pixel stroke is not clipped.
        let (top, height) = (1.0, HEIGHT - 2.0);
        let scale = if self.peak > 0.0 { height / self.peak } else { 0.0 };
        for (n, value) in self.values.iter().enumerate() {
            let (x, y) = (n as f64 * WIDTH / steps, top + height - value * scale);
            write!(out, "{x:.1},{y:.1} ")?;
        }
        Ok(())
    }
}
