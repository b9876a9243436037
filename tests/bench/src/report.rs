//! Benchmark output: tables, and one JSON line per metric.
//!
//! Both go to standard output; `grep '^{'` selects the JSON lines.

use crate::measures::{Measure, MeasuredValue};
use crate::options::BenchOptions;
use crate::stats::{BaselineStats, Window, WorkloadStats};
use crate::workloads::BenchWorkload;
use quire_harness::TestResult;
use serde_json::json;
use std::io::{StdoutLock, Write};

pub(crate) fn begin(options: &BenchOptions) -> TestResult<()> {
    let mut out = std::io::stdout().lock();
    let processors = std::thread::available_parallelism()?.get();
    let seconds = options.window.as_secs_f64();
    writeln!(
        out,
        "{} rounds of {seconds} s windows, {} documents, {processors} CPUs shared with the load \
         generator; values are medians, and ratios are medians of per-round ratios; \
         single-connection runs pin server and generator to one CPU",
        options.rounds, options.records
    )?;
    let run = json!({
        "figure": "run",
        "rounds": options.rounds,
        "window_seconds": seconds,
        "records": options.records,
        "cache_gib": options.cache_gib,
        "processors": processors,
        "quired": options.quired.display().to_string(),
    });
    writeln!(out, "{run}")?;
    Ok(())
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SummaryGroup {
    Small,
    Queries,
    Operations,
    Memory,
}

/// One row of the final table.
pub(crate) struct SummaryRow {
    pub(crate) name: String,
    pub(crate) group: SummaryGroup,
    /// The throughput of `quired`. For the memory group, its peak in MiB.
    pub(crate) per_second: f64,
    /// The ratio to each baseline. Above 1, `quired` is better.
    pub(crate) ratios: Vec<(&'static str, f64)>,
}

pub(crate) fn scenario(row: &SummaryRow) -> TestResult<()> {
    let ratios: serde_json::Map<_, _> =
        row.ratios.iter().map(|(name, ratio)| ((*name).to_owned(), json!(ratio))).collect();
    let line = json!({ "workload": row.name, "value": row.per_second, "ratios": ratios });
    Ok(writeln!(std::io::stdout().lock(), "{line}")?)
}

/// Prints a Markdown table for each group, with the geometric mean of its ratios.
pub(crate) fn summary(comparisons: &[SummaryRow]) -> TestResult<()> {
    let mut out = std::io::stdout().lock();
    for (group, title, unit) in [
        (SummaryGroup::Small, "Small reads and writes", "per second"),
        (SummaryGroup::Queries, "Queries and pipelines", "per second"),
        (SummaryGroup::Operations, "Operations", "per second"),
        (SummaryGroup::Memory, "Memory", "MiB"),
    ] {
        let rows: Vec<_> = comparisons.iter().filter(|row| row.group == group).collect();
        let Some(first) = rows.first() else { continue };
        let names = first.ratios.iter().map(|(name, _)| format!(" ratio to {name} |"));
        let (names, rules) = (names.collect::<String>(), "--:|".repeat(first.ratios.len()));
        writeln!(out, "\n## {title}\n\n| Workload | Quire, {unit} |{names}\n|---|--:|{rules}")?;
        let mut logarithms = vec![0.0; first.ratios.len()];
        for row in &rows {
            let decimals = if row.per_second < 100.0 { 2 } else { 0 };
            write!(out, "| {} | {:.decimals$} |", row.name, row.per_second)?;
            for ((_, ratio), sum) in row.ratios.iter().zip(&mut logarithms) {
                let emphasis = if *ratio < 1.0 { "**" } else { "" };
                write!(out, " {emphasis}{ratio:.2}{emphasis} |")?;
                *sum += ratio.ln();
            }
            writeln!(out)?;
        }
        let means =
            logarithms.iter().map(|sum| format!(" {:.2} |", (sum / rows.len() as f64).exp()));
        writeln!(out, "| *Geometric mean* | |{}", means.collect::<String>())?;
    }
    Ok(out.flush()?)
}

pub(crate) fn workload(
    workload: &BenchWorkload,
    measured: &[(u16, WorkloadStats)],
) -> TestResult<()> {
    let mut out = std::io::stdout().lock();
    writeln!(out, "\n{}: {}", workload.name, workload.summary)?;
    writeln!(
        out,
        "{:>5}  {:<20} {:>10} {:>9} {:>9} {:>9} {:>8} {:>8} {:>8} {:>8}  quired / baseline: ops/s, CPU",
        "conns",
        "target",
        "ops/s",
        "p50 us",
        "p99 us",
        "p99.9 us",
        "CPU us",
        "load us",
        "RSS MiB",
        "written",
    )?;
    for (connections, stats) in measured {
        row(&mut out, *connections, "quired", &stats.subject, None)?;
        for baseline in &stats.baselines {
            row(&mut out, *connections, baseline.name, &baseline.window, Some(baseline))?;
        }
        if stats.is_disturbed() {
            writeln!(
                out,
                "       DISTURBED: other processes used the machine in {} of {} rounds",
                stats.rounds - stats.quiet_rounds,
                stats.rounds
            )?;
        }
    }
    for (connections, stats) in measured {
        json_lines(&mut out, workload.name, *connections, stats)?;
    }
    Ok(())
}

pub(crate) fn measure(measure: &Measure, values: &[MeasuredValue]) -> TestResult<()> {
    let mut out = std::io::stdout().lock();
    writeln!(out, "\n{}: {}", measure.name, measure.summary)?;
    for MeasuredValue { label, value, unit } in values {
        writeln!(out, "       {label:<56} {value:>12.2} {unit}")?;
    }
    for MeasuredValue { label, value, unit } in values {
        let line = json!({
            "workload": measure.name,
            "figure": label,
            "value": value,
            "unit": unit,
        });
        writeln!(out, "{line}")?;
    }
    Ok(())
}

fn row(
    out: &mut StdoutLock<'_>,
    connections: u16,
    name: &str,
    window: &Window,
    baseline: Option<&BaselineStats>,
) -> TestResult<()> {
    let process = |metric: Option<f64>| metric.map_or("-".to_owned(), |f| format!("{f:.1}"));
    let ratios = baseline.map_or(String::new(), |baseline| {
        let cpu = baseline.cpu_ratio.map_or(String::new(), |ratio| format!(", {ratio:.2}"));
        format!("{:.3}{cpu}", baseline.throughput_ratio)
    });
    writeln!(
        out,
        "{connections:>5}  {name:<20} {:>10.0} {:>9.1} {:>9.1} {:>9.1} {:>8} {:>8} {:>8} {:>8}  \
         {ratios}",
        window.per_second,
        window.p50_us,
        window.p99_us,
        window.p999_us,
        process(window.process.map(|p| p.cpu_us)),
        process(window.process.map(|p| p.generator_cpu_us)),
        process(window.process.map(|p| p.rss_mib)),
        process(window.process.and_then(|p| p.written_per_byte)),
    )?;
    Ok(())
}

/// Returns the metrics of one measurement, by name.
fn named_metrics(window: &Window) -> Vec<(&'static str, f64)> {
    let mut stats = vec![
        ("operations_per_second", window.per_second),
        ("p50_us", window.p50_us),
        ("p99_us", window.p99_us),
        ("p999_us", window.p999_us),
    ];
    if let Some(process) = window.process {
        stats.push(("cpu_us_per_operation", process.cpu_us));
        stats.push(("generator_cpu_us_per_operation", process.generator_cpu_us));
        stats.push(("rss_mib", process.rss_mib));
        stats.extend(process.written_per_byte.map(|ratio| ("bytes_written_per_byte", ratio)));
    }
    stats
}

fn json_lines(
    out: &mut StdoutLock<'_>,
    workload: &str,
    connections: u16,
    stats: &WorkloadStats,
) -> TestResult<()> {
    let mut line = |of: &str, metric: &str, value: f64| -> TestResult<()> {
        let line = json!({
            "workload": workload,
            "connections": connections,
            "of": of,
            "figure": metric,
            "value": value,
            "rounds": stats.rounds,
            "quiet_rounds": stats.quiet_rounds,
        });
        writeln!(out, "{line}")?;
        Ok(())
    };
    for (metric, value) in named_metrics(&stats.subject) {
        line("quired", metric, value)?;
    }
    for baseline in &stats.baselines {
        for (metric, value) in named_metrics(&baseline.window) {
            line(baseline.name, metric, value)?;
        }
        line(baseline.name, "ratio_of_operations_per_second", baseline.throughput_ratio)?;
        if let Some(ratio) = baseline.cpu_ratio {
            line(baseline.name, "ratio_of_cpu_us_per_operation", ratio)?;
        }
    }
    Ok(())
}
