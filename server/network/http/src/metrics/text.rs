//! A writer for Prometheus's text exposition format.

use quire_telemetry::counters::{LATENCY_BOUNDS_MICROS, Latency};
use std::fmt::{self, Display, Write};
use std::sync::atomic::Ordering;

pub(super) struct MetricsPage<'a> {
    pub(super) out: &'a mut String,
}

impl MetricsPage<'_> {
    pub(super) fn describe(&mut self, name: &str, kind: &str, help: &str) {
        let _ = writeln!(self.out, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }

    pub(super) fn gauge(&mut self, name: &str, help: &str, value: impl Display) {
        self.describe(name, "gauge", help);
        let _ = writeln!(self.out, "{name} {value}");
    }

    pub(super) fn counter(&mut self, name: &str, help: &str, value: impl Display) {
        self.describe(name, "counter", help);
        let _ = writeln!(self.out, "{name} {value}");
    }

    pub(super) fn labelled(&mut self, name: &str, label: &str, value: &str, number: u64) {
        let _ = writeln!(self.out, "{name}{{{label}=\"{}\"}} {number}", Label(value));
    }

    /// Writes an info metric: a constant 1 with the data in its labels.
    pub(super) fn info(&mut self, name: &str, help: &str, labels: &[(&str, &str)]) {
        self.describe(name, "gauge", help);
        let labels = labels.iter().map(|(label, value)| format!("{label}=\"{}\"", Label(value)));
        let _ = writeln!(self.out, "{name}{{{}}} 1", labels.collect::<Vec<_>>().join(","));
    }

    pub(super) fn histogram(&mut self, name: &str, class: &str, latency: &Latency) {
        let mut below = 0;
        for (bound, bucket) in LATENCY_BOUNDS_MICROS.iter().zip(&latency.buckets) {
            below += bucket.load(Ordering::Relaxed);
            let seconds = *bound as f64 / 1e6;
            let _ =
                writeln!(self.out, "{name}_bucket{{class=\"{class}\",le=\"{seconds}\"}} {below}");
        }
        let count = latency.operations.load(Ordering::Relaxed);
        let sum = latency.micros.load(Ordering::Relaxed) as f64 / 1e6;
        let _ = writeln!(self.out, "{name}_bucket{{class=\"{class}\",le=\"+Inf\"}} {count}");
        let _ = writeln!(self.out, "{name}_sum{{class=\"{class}\"}} {sum}");
        let _ = writeln!(self.out, "{name}_count{{class=\"{class}\"}} {count}");
    }
}

/// A label value, escaped on output.
struct Label<'a>(&'a str);

impl Display for Label<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for letter in self.0.chars() {
            match letter {
                '\\' => out.write_str("\\\\")?,
                '"' => out.write_str("\\\"")?,
                '\n' => out.write_str("\\n")?,
                _ => out.write_char(letter)?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_values_are_escaped() {
        let mut out = String::new();
        MetricsPage { out: &mut out }.labelled("up", "member", "a\"} 1\n\\", 2);
        assert_eq!(out, "up{member=\"a\\\"} 1\\n\\\\\"} 2\n");
    }
}
