//! `cargo xtask bench`: code shared by all benchmarks, and the benchmark of the Raft core.
//!
//! Each benchmark writes its tables into docs/internals/benchmarks.md, except with `--quick`, whose
//! rounds are too short to publish. `bench core` runs `cargo bench -p raftwerk-core` and the
//! simulator. Both print JSON as their last line.

mod clients;
mod cluster;
mod degraded;
mod fleet;
mod instructions;
mod interfaces;
mod overload;
mod server;
mod size;
mod spread;
mod tls;

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use procfs_core::{CpuInfo, ExplicitSystemInfo, FromRead, FromReadSI, KernelStats};
use serde_json::{Value, json};

use crate::chart::{Axis, Chart, Panel, Series, grouped};
use crate::report::{self, Table};
use crate::workspace::{Workspace, command_line};
use crate::{package, pgo};

/// The maximum number of busy cores before a run. Above it, other processes distort the results.
const MAX_LOAD: f64 = 0.5;

/// Arguments for the simulator benchmark.
const SIM_ARGS: [&str; 7] = [
    "--seeds",
    "300",
    "--steps",
    "20000",
    "--threads",
    "1",
    "--json",
];

/// The options and environment of a benchmark run.
struct Run<'a> {
    workspace: &'a Workspace,
    /// A short run that writes nothing to the benchmarks page.
    quick: bool,
    /// A quick run with unoptimized binaries, whose numbers mean nothing.
    debug: bool,
    as_json: bool,
    /// A prebuilt server binary, from `--program`.
    binary: Option<PathBuf>,
    /// Another Raftwerk server to compare with.
    baseline: Option<PathBuf>,
    /// A description of the host, the commit and the server's build.
    machine: Value,
}

/// Runs the named benchmark.
pub fn run(workspace: &Workspace, args: &[String]) -> Result<()> {
    let (name, mut args) = args.split_first().map_or(("", Vec::new()), |(name, rest)| {
        (name.as_str(), rest.to_vec())
    });
    let benchmark = match name {
        "core" => core,
        "server" => server::run,
        "instructions" => instructions::run,
        "interfaces" => interfaces::run,
        "overload" => overload::run,
        "degraded" => degraded::run,
        "fleet" => fleet::run,
        "ranges" => server::ranges::run,
        "size" => size::run,
        _ => bail!(
            "unknown benchmark; choose core, server, instructions, interfaces, overload, \
             degraded, fleet, ranges or size"
        ),
    };
    let binary = take_file(&mut args, "--program")?;
    let baseline = take_file(&mut args, "--baseline")?;
    ensure!(
        binary.is_none() || name != "core",
        "`bench core` runs no server"
    );
    ensure!(
        baseline.is_none() || matches!(name, "server" | "instructions"),
        "only `bench server` and `bench instructions` take --baseline"
    );
    crate::reject_unknown(&args, &["--json", "--quick", "--debug"])?;
    let debug = crate::has_flag(&args, "--debug");
    ensure!(!debug || binary.is_some(), "--debug requires --program");
    if !debug {
        for path in binary.iter().chain(&baseline) {
            require_optimized(&stdout_of(&path.to_string_lossy(), &["--version"]))?;
        }
    }
    let quick = debug || crate::has_flag(&args, "--quick");
    let load = count_busy_cores();
    ensure!(
        quick || load <= MAX_LOAD,
        "the machine is busy (load {load}), so the tables would be wrong. Wait until the load is below \
         {MAX_LOAD}, or use --quick, which writes nothing"
    );
    let status_outside_docs = ["status", "--porcelain", "--", ":/", ":/!docs"];
    ensure!(
        quick || stdout_of("git", &status_outside_docs).is_empty(),
        "the tables name the commit that was measured, and there are changes outside docs/. Commit \
         them, or use --quick, which writes nothing"
    );
    let mut machine = describe_machine(load);
    if name != "core" {
        machine["server"] = describe_server(binary.is_some()).into();
    }
    benchmark(&Run {
        workspace,
        quick,
        as_json: crate::has_flag(&args, "--json"),
        binary,
        baseline,
        debug,
        machine,
    })
}

/// Removes `FLAG FILE` from the arguments, and returns the file's absolute path.
fn take_file(args: &mut Vec<String>, flag: &str) -> Result<Option<PathBuf>> {
    let Some(index) = args.iter().position(|arg| arg == flag) else {
        return Ok(None);
    };
    let path = args
        .get(index + 1)
        .with_context(|| format!("{flag} needs a file"))?;
    let file = fs::canonicalize(path).with_context(|| format!("cannot find {path}"))?;
    args.drain(index..index + 2);
    Ok(Some(file))
}

/// Rejects a binary whose `--version` output marks it as a debug build.
fn require_optimized(version: &str) -> Result<()> {
    ensure!(
        !version.contains("debug"),
        "{version} is an unoptimized build, whose speed is not representative. Use a release binary"
    );
    Ok(())
}

impl Run<'_> {
    /// The server binary to measure. Builds the packaged one unless `--program` was given.
    fn raftwerk(&self) -> Result<PathBuf> {
        let prebuilt = self.binary.clone();
        prebuilt.map_or_else(|| package::binary(self.workspace), Ok)
    }

    /// Prints the result and, unless the run is quick, writes it below `heading` in the benchmarks
    /// page. `text` is appended to the description of the host.
    fn publish(&self, heading: &str, text: &str, mut result: Value) -> Result<()> {
        let text = format!("{}{text}", machine_sentence(&self.machine));
        if !self.quick {
            let page = self.workspace.root.join("docs/internals/benchmarks.md");
            report::fill_section(&page, heading, &text)?;
        }
        if self.as_json {
            result["machine"] = self.machine.clone();
            println!("{result}");
        } else {
            println!("{text}");
        }
        Ok(())
    }
}

/// Benchmarks the core against other Raft crates, and measures the simulator's speed.
fn core(run: &Run) -> Result<()> {
    let workspace = run.workspace;
    let mut bench = workspace.cargo();
    bench.args([
        "bench",
        "--profile=lab",
        "--quiet",
        "-p",
        "raftwerk-core",
        "--bench",
        "compare",
    ]);
    bench.arg("--");
    if run.quick {
        bench.arg("--quick");
    } else {
        bench.args(["--rounds", "9"]);
    }
    let mut sim = workspace.cargo();
    sim.args([
        "run",
        "--profile=lab",
        "--quiet",
        "-p",
        "raftwerk-lab",
        "--bin",
        "sim",
        "--",
    ]);
    sim.args(SIM_ARGS);
    let result = json!({
        "core": run_for_json(&mut bench)?,
        "simulator": run_for_json(&mut sim)?,
    });
    if !run.quick {
        write_charts(workspace, &result)?;
    }
    run.publish("## Raft core", &table(&result)?, result)
}

/// Runs a program, and parses the last line of its output as JSON. All earlier lines are passed on
/// to standard error.
pub fn run_for_json(command: &mut Command) -> Result<Value> {
    let line = command_line(command);
    eprintln!("$ {line}");
    let mut child = command
        .stdout(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot start `{line}`"))?;
    let output = child.stdout.take().context("stdout is not piped")?;
    let mut last = String::new();
    for next in BufReader::new(output).lines() {
        if !last.is_empty() {
            eprintln!("{last}");
        }
        last = next?;
    }
    let status = child.wait()?;
    ensure!(status.success(), "`{line}` failed ({status})");
    serde_json::from_str(&last).with_context(|| format!("the last line of `{line}` is not JSON"))
}

/// Measures the number of busy cores over one second, or returns 0 without `/proc/stat`. The
/// system's load average would still include the last build for minutes.
fn count_busy_cores() -> f64 {
    let system = ExplicitSystemInfo {
        boot_time_secs: 0,
        ticks_per_second: 100,
        page_size: 4096,
        is_little_endian: true,
    };
    let busy_ticks = || {
        let stat = KernelStats::from_file("/proc/stat", &system);
        stat.map_or(0, |stat| {
            stat.total.user + stat.total.nice + stat.total.system
        })
    };
    let before = busy_ticks();
    std::thread::sleep(Duration::from_secs(1));
    (busy_ticks() - before) as f64 / 100.0
}

/// Describes the host and the commit, as JSON.
fn describe_machine(load: f64) -> Value {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let cpu = CpuInfo::from_file("/proc/cpuinfo").ok();
    let name = cpu
        .as_ref()
        .and_then(|cpu| cpu.model_name(0))
        .unwrap_or("unknown CPU");
    json!({
        "cores": cores,
        "cpu": name,
        "system": std::env::consts::OS,
        "architecture": std::env::consts::ARCH,
        "date": stdout_of("date", &["-u", "+%Y-%m-%d"]),
        "commit": stdout_of("git", &["rev-parse", "--short", "HEAD"]),
        "load_before": load.to_string(),
    })
}

/// Says how the measured server was built.
fn describe_server(is_prebuilt: bool) -> &'static str {
    if is_prebuilt {
        "a binary given with `--program`"
    } else if pgo::is_enabled() {
        "the packaged binary, with profile-guided optimization"
    } else {
        "the packaged binary, without profile-guided optimization"
    }
}

/// Formats the result of [`describe_machine`], and the server's build if there is one.
fn machine_sentence(machine: &Value) -> String {
    let [cpu, system, architecture, date, commit, load] = [
        "cpu",
        "system",
        "architecture",
        "date",
        "commit",
        "load_before",
    ]
    .map(|field| machine[field].as_str().unwrap_or_default());
    let cores = &machine["cores"];
    let server = machine["server"].as_str();
    let server = server.map_or_default(|server| format!(" Server: {server}."));
    format!(
        "{cpu}, {cores} cores, {system} {architecture}, {date}, at {commit}; initial load average: {load}.{server}"
    )
}

/// Runs a command and returns its trimmed output, or an empty string if it cannot start.
fn stdout_of(binary: &str, args: &[&str]) -> String {
    let output = Command::new(binary).args(args).output();
    let text = output.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned());
    text.unwrap_or_default()
}

/// Writes the throughput and allocation charts.
fn write_charts(workspace: &Workspace, result: &Value) -> Result<()> {
    let dir = workspace.root.join("docs/benchmarks");
    fs::create_dir_all(&dir)?;
    let speed = Axis::decades("entries per second", (1e4, 1e8), |value| {
        grouped(value as u64)
    });
    let plot = chart(result, "per_second", "Committed entries per second", speed)?;
    let count = Axis::decades("allocations per entry", (0.01, 100.0), |value| {
        format!("{value}")
    });
    fs::write(dir.join("speed.svg"), plot.svg())?;
    let plot = chart(result, "allocations", "Allocations per entry", count)?;
    fs::write(dir.join("allocations.svg"), plot.svg())?;
    Ok(())
}

/// Plots `field` with one panel per payload size, and one series per Raft crate.
fn chart(result: &Value, field: &str, title: &str, axis: Axis) -> Result<Chart> {
    // A cell holds the results of all crates (`contestants`) for one payload size and batch size.
    // Cells are ordered by payload size.
    let cells = list(&result["core"]["cells"])?;
    let mut panels: Vec<Panel> = Vec::new();
    for cell in cells {
        let payload = &cell["payload"];
        let batch_size = number(&cell["per_drain"])?;
        let panel_title = format!("{title}, commands of {payload} bytes");
        let contestants = list(&cell["contestants"])?;
        if panels.last().is_none_or(|panel| panel.title != panel_title) {
            panels.push(empty_panel(panel_title, &axis, contestants));
        }
        let panel = panels.last_mut().context("no panel was added")?;
        for (series, contestant) in panel.series.iter_mut().zip(contestants) {
            series
                .points
                .push((batch_size, number(&contestant[field])?));
        }
    }
    Ok(Chart {
        title: format!("{title}, three replicas in one thread"),
        panels,
    })
}

/// A panel with one empty series per Raft crate, and the batch size on its x axis.
fn empty_panel(title: String, axis: &Axis, contestants: &[Value]) -> Panel {
    let ticks = [1, 16, 256].map(|count| (f64::from(count), count.to_string()));
    let series = |contestant: &Value| Series {
        name: contestant["name"].as_str().unwrap_or_default().to_owned(),
        points: Vec::new(),
        marked: true,
    };
    Panel {
        title,
        x: Axis {
            label: "proposals per batch".to_owned(),
            // Leave a margin around the first and last tick.
            range: (0.8, 320.0),
            logarithmic: true,
            ticks: ticks.to_vec(),
        },
        y: Axis {
            label: axis.label.clone(),
            range: axis.range,
            logarithmic: axis.logarithmic,
            ticks: axis.ticks.clone(),
        },
        series: contestants.iter().map(series).collect(),
        points: Vec::new(),
    }
}

/// Formats all measurements as Markdown.
fn table(result: &Value) -> Result<String> {
    let core = &result["core"];
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let headings = [
        "batch size",
        "time of `raft` / `openraft`, `raftwerk` = 1",
        "ns/entry",
        "allocations/entry",
        "messages/entry",
    ];
    let mut table = Table::new("bytes", &headings);
    // Each element of `cells` becomes a row. It holds the results of all Raft crates
    // (`contestants`) for one payload size and one batch size (`per_drain`).
    for cell in list(&core["cells"])? {
        let contestants = list(&cell["contestants"])?;
        ensure!(
            contestants.len() > 1,
            "the other Raft crates were not built, so there is nothing to compare"
        );
        // The first contestant is `raftwerk-core`, the baseline for relative times.
        let speeds = |contestant: &Value| {
            let rounds = list(&contestant["rounds"])?;
            rounds.iter().map(number).collect::<Result<Vec<_>>>()
        };
        let raftwerk_speeds = speeds(&contestants[0])?;
        let relative_times = contestants[1..]
            .iter()
            .map(|other| Ok(spread::ratio_spread(&raftwerk_speeds, &speeds(other)?)));
        let column = |field: &str, format_cell: &dyn Fn(f64) -> String| {
            let values = contestants
                .iter()
                .map(|contestant| number(&contestant[field]).map(format_cell));
            anyhow::Ok(values.collect::<Result<Vec<_>>>()?.join(" / "))
        };
        let row = [
            cell["per_drain"].to_string(),
            relative_times.collect::<Result<Vec<_>>>()?.join(" / "),
            column("nanoseconds", &|time| grouped(time as u64))?,
            column("allocations", &|count| format!("{count:.2}"))?,
            column("messages", &|count| format!("{count:.2}"))?,
        ];
        table.row(&cell["payload"], &row);
    }
    let versions = list(&core["contestants"])?.iter();
    let versions = versions.map(|contestant| {
        format!(
            "{} {}",
            text(&contestant["name"]),
            text(&contestant["version"])
        )
    });
    let simulator = &result["simulator"];
    Ok(format!(
        " The last three columns list the best of {} interleaved rounds for `raftwerk`, `raft` \
         and `openraft`.\n\n\
         {table}\nVersions: {}.\n\nSimulator, all checks on, one thread: {} steps per second \
         ({} steps of {} seeds, {} violations).",
        core["rounds"],
        versions.collect::<Vec<_>>().join(", "),
        grouped(number(&simulator["steps_per_second_per_thread"])? as u64),
        grouped(number(&simulator["steps"])? as u64),
        simulator["seeds"],
        simulator["violations"],
    ))
}

/// Returns the JSON value as an array, or an error.
pub fn list(value: &Value) -> Result<&[Value]> {
    value
        .as_array()
        .map(Vec::as_slice)
        .context("expected a JSON array")
}

/// Returns the JSON value as a number, or an error.
pub fn number(value: &Value) -> Result<f64> {
    value.as_f64().context("expected a JSON number")
}

/// Returns the number in `field` of each report, or an error.
fn numbers(reports: &[Value], field: &str) -> Result<Vec<f64>> {
    reports
        .iter()
        .map(|report| number(&report[field]))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_build_is_rejected() {
        require_optimized("raftwerk 0.4.0+1a2b3c4d (feature level 6)").unwrap();
        require_optimized("raftwerk 0.4.0+debug (feature level 6)").unwrap_err();
    }
}
