//! A page requests animation frames only while something moves, and still reacts while it rests.

use crate::history::cluster;
use crate::playground::helpers::{leader, open_playground, position, speed_up};
use anyhow::Result;
use raftwerk_tests::{Browser, Signal, Viewport, cli, until_true};

/// Whether the page requests none of the next 30 frames. Counting frames instead of time keeps a
/// stalled browser from passing.
const IS_AT_REST: &str = "return (async () => {
    const request = requestAnimationFrame;
    let rests = true;
    window.requestAnimationFrame = callback => (rests = false, request(callback));
    for (let frame = 0; frame < 30 && rests; frame++) await new Promise(done => request(done));
    window.requestAnimationFrame = request;
    return rests;
})()";

/// Waits for the page to rest, performs an input, and waits for an expression to change.
async fn reacts(
    browser: &Browser,
    input: impl Future<Output = Result<()>>,
    expression: &str,
) -> Result<()> {
    browser.wait_for(IS_AT_REST).await?;
    browser
        .script(&format!("window.before = {expression}"))
        .await?;
    input.await?;
    let has_changed = format!("return window.before !== {expression}");
    browser.wait_for(&has_changed).await.map(drop)
}

#[tokio::test]
async fn paused_playground_rests_and_reacts_to_input() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    browser.prefer(&[("prefers-color-scheme", "light")]).await?;
    speed_up(&browser).await?;
    leader(&browser).await?;
    browser.press("Space").await?;
    let clock = "document.querySelector('.timebar .clock').textContent";
    reacts(&browser, browser.press("Home"), clock).await?;
    reacts(&browser, browser.click("#timeline"), clock).await?;

    // Only frames paint the space-time diagram.
    browser.press("s").await?;
    browser.find(".spacetime .twin li").await?;
    let canvas = "document.querySelector('.spacetime canvas').toDataURL()";
    reacts(&browser, browser.click("#time-in"), canvas).await?;
    let dark = [("prefers-color-scheme", "dark")];
    reacts(&browser, browser.prefer(&dark), canvas).await?;

    browser.wait_for(IS_AT_REST).await?;
    let paused_at = position(&browser).await?;
    browser.click("#play").await?;
    until_true("playback", async || {
        Ok(position(&browser).await? > paused_at + 20)
    })
    .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn idle_console_rests_between_heartbeats_and_needs_no_frame_for_updates() -> Result<()> {
    let (mut play, url) = cluster()?;
    cli(&url, &["put", "city", "Basel"])?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&format!("{url}/?mode=live")).await?;
    browser.find("[data-role=leader]").await?;
    browser.wait_for(IS_AT_REST).await?;
    // The next round of heartbeats starts the frames again.
    browser
        .wait_for(&format!("{IS_AT_REST}.then(rests => !rests)"))
        .await?;
    browser.find("[data-flight][data-kind^=Append]").await?;

    browser.click("#tab-data").await?;
    browser.wait_for_text("#data-keys", "city").await?;
    browser.wait_for(IS_AT_REST).await?;
    browser
        .script("window.requested = 0; window.requestAnimationFrame = () => ++requested")
        .await?;
    cli(&url, &["put", "river", "Rhine"])?;
    browser.wait_for_text("#data-keys", "river").await?;
    // Without reports, only a timer can reveal that the view is stale.
    browser.click("#tab-metrics").await?;
    browser.find("#live-moment[data-fresh=true]").await?;
    play.process().signal(Signal::STOP)?;
    let stale = browser.find("#live-moment[data-fresh=false]").await;
    play.process().signal(Signal::CONT)?;
    stale?;
    browser.wait_for("return requested === 0").await.map(drop)
}
