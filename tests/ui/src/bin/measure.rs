//! Measures the web UI in a real browser: first paint, main-thread time per frame, and frame rate.
//!
//! Run `cargo xtask ui`, then `cargo run -p raftwerk-tests --bin measure`. The last line
//! is a JSON object. This is not a test, because the results depend on the machine's load. They are
//! recorded in docs/internals/benchmarks.md.

use anyhow::Result;
use raftwerk_tests::{Browser, FileServer, Viewport, root};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// How long each case runs.
const RUN: Duration = Duration::from_secs(20);

#[tokio::main]
async fn main() -> Result<()> {
    let server = FileServer::start(&root().join("dist"))?;
    let url = format!("{}?mode=playground&seed=7", server.url());
    let idle = case(&format!("{url}&nodes=5"), 0).await?;
    let busy = case(&format!("{url}&nodes=9"), 200).await?;
    println!(
        "{}",
        json!({"five_nodes": idle, "nine_nodes_200_messages": busy})
    );
    Ok(())
}

/// Runs the playground and reads its own frame statistics. Unless `messages` is 0, the simulation
/// is switched to nine nodes with about that many messages in flight.
async fn case(url: &str, messages: u64) -> Result<Value> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(url).await?;
    browser.find("[data-node='1']").await?;
    let first_node_ms = browser.script("return performance.now()").await?;
    let paint = "return performance.getEntriesByName('first-contentful-paint')[0]?.startTime";
    let paint = browser.wait_for(paint).await?;
    if messages > 0 {
        browser
            .script(&format!("window.raftwerk.stress(9, {messages})"))
            .await?;
    }
    // Exclude startup from the frame statistics.
    tokio::time::sleep(Duration::from_secs(5)).await;
    browser.script("window.raftwerk.reset_stats()").await?;
    let mut total_drawn = 0;
    let mut samples = 0;
    let deadline = Instant::now() + RUN;
    while Instant::now() < deadline {
        let drawn = browser.script("return window.raftwerk.drawn()").await?;
        total_drawn += drawn.as_f64().unwrap_or(0.0) as u64;
        samples += 1;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let stats = browser
        .script("return window.raftwerk.frame_stats()")
        .await?;
    let frames = stats["frames"].as_f64().unwrap_or(0.0);
    Ok(json!({
        "first_paint_ms": paint,
        "stage_ms": first_node_ms,
        "work_ms": {"p50": stats["p50"], "p95": stats["p95"], "p99": stats["p99"]},
        "frames_per_second": (frames / RUN.as_secs_f64()).round(),
        "messages_drawn_mean": total_drawn / samples.max(1),
    }))
}
