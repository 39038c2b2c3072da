//! `cargo xtask bench`: what all benchmarks share, and the one of the core.
//!
//! Each writes its tables into docs/internals/benchmarks.md. With `--quick` nothing is written, because the rounds
//! are too short to publish. `bench core` runs `cargo bench -p raftwerk-core` and `storm`, which both end
//! with one line of JSON.

mod clients;
mod cluster;
mod live;
mod rude;
mod server;
mod size;
mod tls;

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use crate::chart::{Axis, Chart, Curve, Panel, grouped};
use crate::page::{self, Table};
use crate::workspace::{Workspace, command_line};

/// Busy cores above which other programs take part of what is measured.
const MOST_LOAD: f64 = 0.5;

/// Seeds and steps of the simulator's run.
const STORM: [&str; 7] = [
    "--seeds",
    "300",
    "--steps",
    "20000",
    "--threads",
    "1",
    "--json",
];

/// One run of a benchmark.
struct Run<'a> {
    workspace: &'a Workspace,
    quick: bool,
    /// A quick run with unoptimized binaries, whose numbers mean nothing.
    debug: bool,
    as_json: bool,
    /// A server that is built already.
    program: Option<PathBuf>,
    /// Another Raftwerk server to compare with.
    baseline: Option<PathBuf>,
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
        "rude" => rude::run,
        "ranges" => server::ranges::run,
        "watched" => server::watched::run,
        "size" => size::run,
        "page" => live::run,
        _ => bail!("unknown benchmark; choose core, server, rude, ranges, size, watched or page"),
    };
    let program = take_file(&mut args, "--program")?;
    let baseline = take_file(&mut args, "--baseline")?;
    ensure!(
        program.is_none() || name != "core",
        "`bench core` runs no server"
    );
    ensure!(
        baseline.is_none() || name == "server",
        "only `bench server` takes --baseline"
    );
    crate::only(&args, &["--json", "--quick", "--debug"])?;
    let debug = crate::has(&args, "--debug");
    ensure!(!debug || program.is_some(), "--debug requires --program");
    if !debug {
        for binary in program.iter().chain(&baseline) {
            require_optimized(&said_by(&binary.to_string_lossy(), &["--version"]))?;
        }
    }
    let (quick, load) = (debug || crate::has(&args, "--quick"), load());
    ensure!(
        quick || load <= MOST_LOAD,
        "the machine is busy (load {load}), so the tables would be wrong. Wait until the load is below \
         {MOST_LOAD}, or use --quick, which writes nothing"
    );
    ensure!(
        quick || said_by("git", &["status", "--porcelain", "--", ":/", ":/!docs"]).is_empty(),
        "the tables name the commit that was measured, and there are changes outside docs/. Commit \
         them, or use --quick, which writes nothing"
    );
    benchmark(&Run {
        workspace,
        quick,
        as_json: crate::has(&args, "--json"),
        program,
        baseline,
        debug,
        machine: machine(load),
    })
}

/// Removes a flag and its file from the arguments.
fn take_file(args: &mut Vec<String>, flag: &str) -> Result<Option<PathBuf>> {
    let Some(at) = args.iter().position(|arg| arg == flag) else {
        return Ok(None);
    };
    let path = args
        .get(at + 1)
        .with_context(|| format!("{flag} needs a file"))?;
    let file = fs::canonicalize(path).with_context(|| format!("cannot find {path}"))?;
    args.drain(at..at + 2);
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
    /// The server that is measured.
    fn raftwerk(&self) -> Result<PathBuf> {
        let named = self.program.clone();
        named.map_or_else(|| crate::server::release(self.workspace, None), Ok)
    }

    /// Prints the result, and writes its text below this heading of the page. The text continues the
    /// sentence about the machine.
    fn publish(&self, heading: &str, text: &str, mut result: Value) -> Result<()> {
        let text = format!("{}{text}", describe(&self.machine));
        if !self.quick {
            let page = self.workspace.root.join("docs/internals/benchmarks.md");
            page::fill_section(&page, heading, &text)?;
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

fn core(run: &Run) -> Result<()> {
    let workspace = run.workspace;
    let mut bench = workspace.cargo();
    bench.args([
        "bench",
        "--quiet",
        "-p",
        "raftwerk-core",
        "--bench",
        "compare",
    ]);
    if run.quick {
        bench.args(["--", "--quick"]);
    }
    let mut storm = workspace.cargo();
    storm.args([
        "run",
        "--release",
        "--quiet",
        "-p",
        "raftwerk-lab",
        "--bin",
        "storm",
        "--",
    ]);
    storm.args(STORM);
    let result = json!({
        "core": last_line(&mut bench)?,
        "simulator": last_line(&mut storm)?,
    });
    if !run.quick {
        draw(workspace, &result)?;
    }
    run.publish("## Raft core", &table(&result)?, result)
}

/// Runs a program, shows its standard error, and parses its last line as JSON.
pub fn last_line(command: &mut Command) -> Result<Value> {
    let line = command_line(command);
    eprintln!("$ {line}");
    let mut child = command
        .stdout(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot start `{line}`"))?;
    let output = child.stdout.take().context("its output is a pipe")?;
    let mut last = String::new();
    for line in BufReader::new(output).lines() {
        if !last.is_empty() {
            eprintln!("{last}");
        }
        last = line?;
    }
    let status = child.wait()?;
    ensure!(status.success(), "`{line}` failed ({status})");
    serde_json::from_str(&last).with_context(|| format!("the last line of `{line}` is not JSON"))
}

/// How many cores are busy during the next second; 0 where the system does not say it. The system's own
/// average would remember the last build for minutes.
fn load() -> f64 {
    let busy_ticks = || {
        let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
        // The time of users, of niced users and of the system, in hundredths of a second.
        let ticks = stat.split_whitespace().skip(1).take(3);
        ticks
            .filter_map(|ticks| ticks.parse::<u64>().ok())
            .sum::<u64>()
    };
    let before = busy_ticks();
    std::thread::sleep(Duration::from_secs(1));
    (busy_ticks() - before) as f64 / 100.0
}

/// The machine that was measured.
fn machine(load: f64) -> Value {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let cpu = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let name = cpu.lines().find_map(|line| line.strip_prefix("model name"));
    let name = name.map_or("unknown CPU", |line| line.trim_matches([' ', '\t', ':']));
    json!({
        "cores": cores,
        "cpu": name,
        "system": std::env::consts::OS,
        "architecture": std::env::consts::ARCH,
        "date": said_by("date", &["-u", "+%Y-%m-%d"]),
        "commit": said_by("git", &["rev-parse", "--short", "HEAD"]),
        "load_before": load.to_string(),
    })
}

/// The machine in a sentence.
fn describe(machine: &Value) -> String {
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
    format!(
        "{cpu}, {cores} cores, {system} {architecture}, {date}, at {commit}; initial load average: {load}."
    )
}

/// The output of a small program; empty if it does not exist.
fn said_by(program: &str, args: &[&str]) -> String {
    let output = Command::new(program).args(args).output();
    let text = output.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned());
    text.unwrap_or_default()
}

fn draw(workspace: &Workspace, result: &Value) -> Result<()> {
    let pictures = workspace.root.join("docs/benchmarks");
    fs::create_dir_all(&pictures)?;
    let speed = Axis::decades("entries per second", (1e4, 1e8), |at| grouped(at as u64));
    let picture = chart(result, "per_second", "Committed entries per second", speed)?;
    let count = Axis::decades("allocations per entry", (0.01, 100.0), |at| format!("{at}"));
    fs::write(pictures.join("speed.svg"), picture.svg())?;
    let picture = chart(result, "allocations", "Allocations per entry", count)?;
    fs::write(pictures.join("allocations.svg"), picture.svg())?;
    Ok(())
}

/// One panel per payload, one curve per contestant.
fn chart(result: &Value, field: &str, title: &str, axis: Axis) -> Result<Chart> {
    let cells = list(&result["core"]["cells"])?;
    let mut panels: Vec<Panel> = Vec::new();
    for cell in cells {
        let (payload, per_drain) = (&cell["payload"], number(&cell["per_drain"])?);
        let head = format!("{title}, commands of {payload} bytes");
        let contestants = list(&cell["contestants"])?;
        if panels.last().is_none_or(|panel| panel.title != head) {
            panels.push(empty(head, &axis, contestants));
        }
        let panel = panels.last_mut().context("one was just added")?;
        for (curve, contestant) in panel.curves.iter_mut().zip(contestants) {
            curve.points.push((per_drain, number(&contestant[field])?));
        }
    }
    Ok(Chart {
        title: format!("{title}, three replicas in one thread"),
        panels,
    })
}

fn empty(title: String, axis: &Axis, contestants: &[Value]) -> Panel {
    let ticks = [1, 16, 256].map(|count| (f64::from(count), count.to_string()));
    let curve = |contestant: &Value| Curve {
        name: contestant["name"].as_str().unwrap_or_default().to_owned(),
        points: Vec::new(),
        marked: true,
    };
    Panel {
        title,
        x: Axis {
            label: "proposals per batch".to_owned(),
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
        curves: contestants.iter().map(curve).collect(),
        points: Vec::new(),
    }
}

/// All measurements, in Markdown.
fn table(result: &Value) -> Result<String> {
    let core = &result["core"];
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let headings = [
        "batch size",
        "relative time",
        "ns/entry",
        "allocations/entry",
        "messages/entry",
    ];
    let mut table = Table::new("bytes", &headings);
    for cell in list(&core["cells"])? {
        let contestants = list(&cell["contestants"])?;
        let ours = number(&contestants[0]["per_second"])?;
        let column = |field: &str, show: &dyn Fn(f64) -> String| {
            let values = contestants.iter().map(|one| number(&one[field]).map(show));
            anyhow::Ok(values.collect::<Result<Vec<_>>>()?.join(" / "))
        };
        let cells = [
            cell["per_drain"].to_string(),
            column("per_second", &|speed| format!("{:.2}", ours / speed))?,
            column("nanoseconds", &|time| grouped(time as u64))?,
            column("allocations", &|count| format!("{count:.2}"))?,
            column("messages", &|count| format!("{count:.2}"))?,
        ];
        table.row(&cell["payload"], &cells);
    }
    let versions = list(&core["contestants"])?.iter();
    let versions = versions.map(|one| format!("{} {}", text(&one["name"]), text(&one["version"])));
    let simulator = &result["simulator"];
    Ok(format!(
        " The best of {} interleaved rounds. Each cell lists `raftwerk`, `raft` and `openraft`.\n\n\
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

/// The value as a list.
pub fn list(value: &Value) -> Result<&[Value]> {
    value
        .as_array()
        .map(Vec::as_slice)
        .context("a list was expected")
}

/// The value as a number.
pub fn number(value: &Value) -> Result<f64> {
    value.as_f64().context("a number was expected")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_debug_build_is_not_measured() {
        require_optimized("raftwerk 0.4.0+1a2b3c4d (feature level 6)").unwrap();
        require_optimized("raftwerk 0.4.0+debug (feature level 6)").unwrap_err();
    }
}
