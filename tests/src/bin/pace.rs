//! Measures Live under load, for `cargo xtask bench console-lag`: how old its picture is, and how idle its thread.
//!
//! The age does not rely on what the page says of itself. The page records when each commit index of
//! the leader was drawn, and this program asks the cluster when it had that index. The last line is
//! one JSON array, with an object for each load. The only argument is the seconds of a load.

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

/// The flags of `raftwerk bench` for each load, and the panel that is open meanwhile.
const LOADS: [(&str, &str, &str); 4] = [
    ("100 a second", "--clients 4 --rate 100", "events"),
    ("1,000 a second", "--clients 16 --rate 1000", "events"),
    ("full speed", "--clients 256", "events"),
    ("full speed, *Logs* open", "--clients 256", "logs"),
];
const RANGES: u64 = 4;
/// The beginning of a load, which is not measured.
const WARM_UP: Duration = Duration::from_secs(2);
/// Time between two questions to the cluster. An age is too high by at most this much.
const PAUSE: Duration = Duration::from_millis(40);

/// Notes each commit index of the leader with the time of the frame that shows it.
const RECORD: &str = "window.shown = []; \
    const look = () => { \
        const commit = +document.querySelector('[data-role=leader][data-node]')?.dataset.commit; \
        if (commit && commit !== shown.at(-1)?.[1]) shown.push([Date.now(), commit]); \
        requestAnimationFrame(look); \
    }; look(); return true";

struct Bench {
    browser: Browser,
    address: String,
    /// That of a node: at the port of `play`, a question would wait in line with the load.
    node: String,
    seconds: u64,
}

#[tokio::main]
async fn main() -> Result<()> {
    let seconds = std::env::args().nth(1).context("how many seconds?")?;
    let port = free_port()?.to_string();
    let _play = Raftwerk::start(&["play", "--no-open", "--port", &port, "--data", "{dir}/data"])?;
    let mut bench = Bench {
        browser: Browser::open(Viewport::DESKTOP).await?,
        address: format!("127.0.0.1:{port}"),
        node: String::new(),
        seconds: seconds.parse()?,
    };
    ensure!(bench.command("put city Basel")?.output()?.status.success());
    let status: Value = serde_json::from_slice(&bench.command("status --json")?.output()?.stdout)?;
    let from = status["from"].as_str().context("a node answers")?;
    bench.node = from.trim_start_matches("http://").to_string();
    let mut rows = Vec::new();
    for (name, flags, panel) in LOADS {
        rows.push(bench.row(name, flags, panel, None).await?);
    }
    // The driver scatters its keys over all numbers of 32 bits.
    let bound = |at: u64| format!("bench/{:010}", (at << 32) / RANGES);
    let cleared = bench.command("del --prefix bench/")?.output()?;
    ensure!(cleared.status.success(), "{cleared:?}");
    for at in 0..RANGES {
        let add = format!("range add r{at} {}..{}", bound(at), bound(at + 1));
        let added = bench.command(&add)?.output()?;
        ensure!(added.status.success(), "{added:?}");
    }
    let name = format!("full speed, one of {RANGES} ranges shown");
    rows.push(bench.row(&name, LOADS[2].1, "events", Some("r0")).await?);
    println!("{}", Value::from(rows));
    Ok(())
}

impl Bench {
    fn command(&self, line: &str) -> Result<Command> {
        let mut command = Command::new(binary()?);
        let url = format!("http://{}", self.address);
        command.args(line.split(' ')).args(["--endpoint", &url]);
        Ok(command)
    }

    async fn row(
        &self,
        name: &str,
        flags: &str,
        panel: &str,
        range: Option<&str>,
    ) -> Result<Value> {
        let browser = &self.browser;
        let group = range.map_or_else(String::new, |range| format!("&group={range}"));
        let url = format!("http://{}/?mode=live{group}", self.address);
        browser.goto(&url).await?;
        browser.find("[data-role='leader']").await?;
        browser.click(&format!("#tab-{panel}")).await?;
        browser.devtools("Performance.enable", json!({})).await?;
        // Longer than the measurement: an index that no longer grows would seem to be old.
        let lasts = self.seconds + 2 * WARM_UP.as_secs();
        let mut load = self.command(&format!("bench --json --seconds {lasts} {flags}"))?;
        let load = load.stdout(Stdio::piped()).spawn()?;
        browser.script(RECORD).await?;
        let mut commits = self.follow(range, WARM_UP).await?;
        let (begin, before) = (now()?, self.thread().await?);
        commits.extend(
            self.follow(range, Duration::from_secs(self.seconds))
                .await?,
        );
        let (end, after) = (now()?, self.thread().await?);
        let shown = browser.script("return shown").await?;
        let load: Value = serde_json::from_slice(&load.wait_with_output()?.stdout)?;
        let ages = ages(serde_json::from_value(shown)?, &commits, (begin, end));
        eprintln!("{name}: done");
        Ok(json!({
            "load": name,
            "writes_per_second": load["per_second"],
            "median_age_ms": ages.get(ages.len() / 2),
            "highest_age_ms": ages.last(),
            "idle_percent": 100.0 * (1.0 - (after.1 - before.1) / (after.0 - before.0)),
        }))
    }

    /// The browser's clock, and the time that the page's thread has spent in tasks (seconds).
    async fn thread(&self) -> Result<(f64, f64)> {
        let all = self.browser.devtools("Performance.getMetrics", json!({}));
        let all = all.await?;
        let metric = |name: &str| {
            let mut all = all["metrics"].as_array()?.iter();
            all.find(|one| one["name"] == name)?["value"].as_f64()
        };
        let both = metric("Timestamp").zip(metric("TaskDuration"));
        both.context("the browser does not report its tasks")
    }

    /// The commit index of the cluster for a while, each with a time at which it was no higher.
    async fn follow(&self, range: Option<&str>, time: Duration) -> Result<Vec<(u64, u64)>> {
        let (begin, mut commits) = (std::time::Instant::now(), Vec::new());
        let client = Client::builder(TokioExecutor::new()).build_http::<String>();
        // No route has the commit index of a range. Its revision is only a few entries lower.
        let (path, field) = range.map_or(("cluster", "commit"), |_| ("kv?limit=1", "revision"));
        while begin.elapsed() < time {
            let (asked, mut request) = (
                now()?,
                Request::get(format!("http://{}/v1/{path}", self.node)),
            );
            if let Some(range) = range {
                request = request.header("Raftwerk-Range", range);
            }
            let answer = async {
                let response = client.request(request.body(String::new())?).await?;
                anyhow::Ok(response.into_body().collect().await?.to_bytes())
            };
            let status: Value = serde_json::from_slice(&timeout(WAIT_TIMEOUT, answer).await??)?;
            commits.extend(status[field].as_u64().map(|commit| (asked, commit)));
            tokio::time::sleep(PAUSE).await;
        }
        ensure!(!commits.is_empty(), "the cluster reports no commit index");
        Ok(commits)
    }
}

/// The age of each picture at its oldest, when the next one replaced it, in order of age. Times are
/// milliseconds since 1970.
fn ages(shown: Vec<(u64, u64)>, commits: &[(u64, u64)], (begin, end): (u64, u64)) -> Vec<u64> {
    let shown = Vec::from_iter(shown.into_iter().filter(|(at, _)| *at < end));
    let replaced = shown.iter().skip(1).map(|(at, _)| *at).chain([end]);
    let pictures = shown.iter().zip(replaced).filter(|(_, at)| *at >= begin);
    let mut ages = Vec::from_iter(pictures.map(|((_, commit), replaced)| {
        let mut earlier = commits.iter().filter(|(at, _)| *at <= replaced);
        let last_true = earlier.rfind(|(_, real)| real <= commit);
        replaced - last_true.unwrap_or(&commits[0]).0
    }));
    ages.sort_unstable();
    ages
}

fn now() -> Result<u64> {
    let since = SystemTime::now().duration_since(UNIX_EPOCH)?;
    Ok(u64::try_from(since.as_millis())?)
}
