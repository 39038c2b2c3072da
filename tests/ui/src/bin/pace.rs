//! Measures the console's display lag and main-thread idle time, for `cargo xtask bench console-lag`.
//!
//! The browser records when each leader commit index was drawn, and this program polls the cluster to learn
//! when that index was current. The only argument is the duration of each load in seconds. The last output
//! line is a JSON array with one object per load.

use anyhow::{Context, Result, ensure};
use http::Request;
use http_body_util::BodyExt;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use raftwerk_tests::{Browser, Raftwerk, Viewport, WAIT_TIMEOUT, binary, free_port};
use serde_json::{Value, json};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::timeout;

/// Each load's name and its `raftwerk bench` flags.
const LOADS: [(&str, &str); 3] = [
    ("100 a second", "--clients 4 --rate 100"),
    ("1,000 a second", "--clients 16 --rate 1000"),
    ("full speed", "--clients 256"),
];
const RANGES: u64 = 4;
/// The initial part of a load, which is not measured.
const WARM_UP: Duration = Duration::from_secs(2);
/// The interval between polls of the cluster. It bounds how much the lag is overestimated.
const POLL_INTERVAL: Duration = Duration::from_millis(40);

/// A script that records each leader commit index with the time of the frame that shows it.
const RECORD_SHOWN_COMMITS: &str = "window.shown = []; \
    const look = () => { \
        const commit = +document.querySelector('[data-role=leader][data-node]')?.dataset.commit; \
        if (commit && commit !== shown.at(-1)?.[1]) shown.push([Date.now(), commit]); \
        requestAnimationFrame(look); \
    }; look(); return true";

struct Bench {
    browser: Browser,
    /// The address of `raftwerk play`, which serves the web UI and forwards requests to the nodes.
    play_address: String,
    /// A node's own address. Requests to the `play` port would queue behind the load.
    node_address: String,
    seconds: u64,
}

#[tokio::main]
async fn main() -> Result<()> {
    let seconds = std::env::args()
        .nth(1)
        .context("missing argument: the seconds per load")?;
    let port = free_port()?.to_string();
    let _play = Raftwerk::start(&["play", "--no-open", "--port", &port, "--data", "{dir}/data"])?;
    let mut bench = Bench {
        browser: Browser::open(Viewport::DESKTOP).await?,
        play_address: format!("127.0.0.1:{port}"),
        node_address: String::new(),
        seconds: seconds.parse()?,
    };
    // One write shows that the cluster is up. The status then gives the URL of a node.
    ensure!(bench.command("put city Basel")?.output()?.status.success());
    let status: Value = serde_json::from_slice(&bench.command("status --json")?.output()?.stdout)?;
    let node_url = status["from"]
        .as_str()
        .context("the status names no node")?;
    bench.node_address = node_url.trim_start_matches("http://").to_string();
    let mut rows = Vec::new();
    for (name, flags) in LOADS {
        rows.push(bench.measure(name, flags, None).await?);
    }
    // Split the benchmark's keys into equal key ranges, each with its own Raft group. The keys are
    // spread over all 32-bit numbers.
    let range_start = |index: u64| format!("bench/{:010}", (index << 32) / RANGES);
    let cleared = bench.command("del --prefix --yes bench/")?.output()?;
    ensure!(cleared.status.success(), "{cleared:?}");
    for index in 0..RANGES {
        let add = format!(
            "range add r{index} {}..{}",
            range_start(index),
            range_start(index + 1)
        );
        let added = bench.command(&add)?.output()?;
        ensure!(added.status.success(), "{added:?}");
    }
    let name = format!("full speed, one of {RANGES} ranges shown");
    let (_, full_speed_flags) = LOADS[2];
    rows.push(bench.measure(&name, full_speed_flags, Some("r0")).await?);
    println!("{}", Value::from(rows));
    Ok(())
}

impl Bench {
    fn command(&self, line: &str) -> Result<Command> {
        let mut command = Command::new(binary()?);
        let url = format!("http://{}", self.play_address);
        command.args(line.split(' ')).args(["--endpoint", &url]);
        Ok(command)
    }

    /// Runs `raftwerk bench` with `flags` while the web UI is open, and returns one result row.
    /// `range` names the key range whose Raft group the UI shows, or is `None` for the main group.
    async fn measure(&self, name: &str, flags: &str, range: Option<&str>) -> Result<Value> {
        let browser = &self.browser;
        let group = range.map_or_else(String::new, |range| format!("&group={range}"));
        let url = format!("http://{}/?mode=live{group}", self.play_address);
        browser.goto(&url).await?;
        browser.find("[data-role='leader']").await?;
        browser.devtools("Performance.enable", json!({})).await?;
        let revision_offset = self.revision_offset(range).await?;
        // The load outlasts the measurement, because an index that stops growing would look like lag.
        let duration = self.seconds + 2 * WARM_UP.as_secs();
        let mut load = self.command(&format!("bench --json --seconds {duration} {flags}"))?;
        let load = load.stdout(Stdio::piped()).spawn()?;
        browser.script(RECORD_SHOWN_COMMITS).await?;
        let mut commits = self.sample_commits(range, WARM_UP).await?;
        let start = unix_millis()?;
        let (clock_before, busy_before) = self.main_thread_times().await?;
        commits.extend(
            self.sample_commits(range, Duration::from_secs(self.seconds))
                .await?,
        );
        let end = unix_millis()?;
        // For a range, the polls returned revisions. Convert them to commit indexes.
        for (_, commit) in &mut commits {
            *commit = commit.saturating_sub(revision_offset);
        }
        let (clock_after, busy_after) = self.main_thread_times().await?;
        let shown = browser.script("return shown").await?;
        let load: Value = serde_json::from_slice(&load.wait_with_output()?.stdout)?;
        let ages = ages(serde_json::from_value(shown)?, &commits, (start, end));
        eprintln!("{name}: done");
        Ok(json!({
            "load": name,
            "writes_per_second": load["per_second"],
            "median_age_ms": ages.get(ages.len() / 2),
            "highest_age_ms": ages.last(),
            "idle_percent": 100.0 * (1.0 - (busy_after - busy_before) / (clock_after - clock_before)),
        }))
    }

    /// How far a key range's revision is ahead of its commit index, or 0 without a range. A new
    /// range continues the revisions of the group that it was split from, but starts a new log. The
    /// cluster must be idle, so that the index on screen is current.
    async fn revision_offset(&self, range: Option<&str>) -> Result<u64> {
        let shown =
            "return +document.querySelector('[data-role=leader][data-node]')?.dataset.commit";
        let commit: u64 = serde_json::from_value(self.browser.wait_for(shown).await?)?;
        let (_, revision) = self.sample_commits(range, POLL_INTERVAL).await?[0];
        Ok(range.map_or(0, |_| revision.saturating_sub(commit)))
    }

    /// The browser's clock and the main thread's total task time, both in seconds.
    async fn main_thread_times(&self) -> Result<(f64, f64)> {
        let all = self.browser.devtools("Performance.getMetrics", json!({}));
        let all = all.await?;
        let metric = |name: &str| {
            let mut all = all["metrics"].as_array()?.iter();
            all.find(|metric| metric["name"] == name)?["value"].as_f64()
        };
        let both = metric("Timestamp").zip(metric("TaskDuration"));
        both.context("the browser does not report its tasks")
    }

    /// Polls the commit index, or a range's revision, for `time`. Returns pairs of the request's
    /// send time and the polled number.
    async fn sample_commits(&self, range: Option<&str>, time: Duration) -> Result<Vec<(u64, u64)>> {
        let start = std::time::Instant::now();
        let mut commits = Vec::new();
        let client = Client::builder(TokioExecutor::new()).build_http::<String>();
        // The HTTP API does not report a range's commit index, so use its revision, which grows
        // at the same rate. See `revision_offset`.
        let (path, field) = range.map_or(("cluster", "commit"), |_| ("kv?limit=1", "revision"));
        while start.elapsed() < time {
            let sent_at = unix_millis()?;
            let mut request = Request::get(format!("http://{}/v1/{path}", self.node_address));
            if let Some(range) = range {
                request = request.header("Raftwerk-Range", range);
            }
            let body = async {
                let response = client.request(request.body(String::new())?).await?;
                anyhow::Ok(response.into_body().collect().await?.to_bytes())
            };
            let status: Value = serde_json::from_slice(&timeout(WAIT_TIMEOUT, body).await??)?;
            commits.extend(status[field].as_u64().map(|commit| (sent_at, commit)));
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        ensure!(!commits.is_empty(), "the cluster reports no commit index");
        Ok(commits)
    }
}

/// Returns how out of date each displayed commit index was when the next one replaced it, in
/// milliseconds and ascending order. For example, if the cluster was last seen at index 7 at time
/// 100, and the page showed 7 until time 160, the age is 60.
///
/// `shown` and `commits` hold (time, commit index) pairs from the page and from the cluster.
fn ages(shown: Vec<(u64, u64)>, commits: &[(u64, u64)], (start, end): (u64, u64)) -> Vec<u64> {
    let shown = Vec::from_iter(shown.into_iter().filter(|(time, _)| *time < end));
    let replaced_at = shown.iter().skip(1).map(|(time, _)| *time).chain([end]);
    let frames = shown
        .iter()
        .zip(replaced_at)
        .filter(|(_, time)| *time >= start);
    let mut ages = Vec::from_iter(frames.map(|((_, commit), replaced_at)| {
        let mut earlier_polls = commits.iter().filter(|(time, _)| *time <= replaced_at);
        // The last poll at which the cluster had not yet passed the index on screen. If the cluster
        // was ahead at every poll, count from the first.
        let last_current = earlier_polls.rfind(|(_, actual)| actual <= commit);
        let (current_at, _) = last_current.unwrap_or(&commits[0]);
        replaced_at - *current_at
    }));
    ages.sort_unstable();
    ages
}

fn unix_millis() -> Result<u64> {
    let since = SystemTime::now().duration_since(UNIX_EPOCH)?;
    Ok(u64::try_from(since.as_millis())?)
}
