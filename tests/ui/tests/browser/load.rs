//! Live mode under load. If the UI falls behind, it misses no fault and shows the age of its data.

use super::history::{cluster, inject_fault, leader};
use crate::playground::helpers::{choose_language, resize, share};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Signal, Viewport, artifact, cli, until_true};
use serde_json::json;

/// Counts the page's requests for a batch (`asked`), the batches received, and the peak number of
/// AppendEntries messages drawn. A WebSocket message is a batch unless it is a single JSON object.
/// `lost` records whether the page ever showed a lost connection.
const SPY: &str = "window.spy = {asked: 0, batches: 0, drawn: 0, lost: false, sockets: []}; \
    const Real = WebSocket; \
    window.WebSocket = class extends Real { \
        constructor(url) { \
            super(url); spy.sockets.push(this); \
            this.addEventListener('message', event => spy.batches += event.data[0] !== '{'); \
        } \
        send(text) { spy.asked++; super.send(text); } \
    }; \
    new MutationObserver(() => { \
        spy.lost ||= !!document.querySelector('.is-live.stale'); \
        spy.drawn = Math.max(spy.drawn, document.querySelectorAll('[data-kind^=Append][data-flight]').length); \
    }).observe(document, {subtree: true, childList: true, characterData: true});";

/// Drops the page's requests for batches, so it keeps getting single reports. Each is delivered to the
/// page `late` milliseconds after it arrives.
const DELAY_SINGLE_REPORTS: &str = "window.late = 0; WebSocket.prototype.send = () => {}; \
    WebSocket.prototype.addEventListener = function (type, read, options) { \
        const listener = type !== 'message' ? read \
            : event => late ? setTimeout(() => read(event), late) : read(event); \
        EventTarget.prototype.addEventListener.call(this, type, listener, options); \
    };";

/// Opens the Live page, running `init_script` before the app starts.
async fn open(url: &str, init_script: &str) -> Result<Browser> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let script = json!({"source": init_script});
    let added = browser.devtools("Page.addScriptToEvaluateOnNewDocument", script);
    added.await?;
    browser.goto(&format!("{url}/?mode=live")).await?;
    browser.find("[data-role='leader']").await?;
    Ok(browser)
}

/// Waits until the page shows what the cluster has committed so far.
async fn wait_until_current(browser: &Browser, url: &str) -> Result<()> {
    let status: serde_json::Value = serde_json::from_str(&cli(url, &["status", "--json"])?)?;
    let nodes = status["nodes"].as_array().into_iter().flatten();
    let commit = nodes
        .filter_map(|node| node["status"]["commit"].as_u64())
        .max();
    let commit = commit.context("found no commit index")?;
    let script = format!(
        "return +document.querySelector('[data-role=leader][data-node]')?.dataset.commit >= {commit}"
    );
    browser.wait_for(&script).await?;
    browser.wait_for_text("#live-moment", "Live").await
}

#[tokio::test]
async fn stream_is_flow_controlled_and_sampled_under_load() -> Result<()> {
    let (_play, url) = cluster()?;
    cli(&url, &["put", "city", "Basel"])?;
    let mut browser = open(&url, SPY).await?;
    cli(&url, &["bench", "--clients", "16", "--requests", "1000"])?;
    wait_until_current(&browser, &url).await?;
    browser.wait_for("return spy.drawn > 0").await?;
    // Copy the counters that `SPY` keeps, without its sockets, which cannot be serialized.
    let spy = browser.script("return {...spy, sockets: 0}").await?;
    let count = |name: &str| spy[name].as_u64().unwrap_or(0);
    // Flow control: the server sends at most one batch per request.
    ensure!((1..=count("asked")).contains(&count("batches")), "{spy}");
    // `drawn` is the peak number of AppendEntries messages on screen. The limit allows a heartbeat,
    // an append and a response for each of the two followers, twice over.
    ensure!(count("drawn") <= 12 && spy["lost"] == false, "{spy}");

    // Routine events are hidden until the user asks for them.
    browser.click("#tab-events").await?;
    let lines = "return document.querySelector('.events').textContent";
    let lines = browser.script(lines).await?.to_string();
    ensure!(
        lines.contains("wins term"),
        "the election is missing: {lines}"
    );
    ensure!(!lines.contains("accepts"), "{lines}");
    browser.click("#events-routine").await?;
    browser.wait_for_text(".events", "accepts").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn blocked_page_catches_up_and_misses_no_fault() -> Result<()> {
    let (_play, url) = cluster()?;
    cli(&url, &["put", "city", "Basel"])?;
    let browser = open(&url, SPY).await?;
    browser.wait_for("return spy.batches > 12").await?;
    // Synchronous requests block the page's thread while the leader crashes, is replaced and
    // restarts. The second round also closes the WebSocket.
    for (round, close_socket) in ["", "spy.sockets.at(-1).close();"].into_iter().enumerate() {
        let first = leader(&url)?;
        let incident = format!(
            "{close_socket} const ask = (method, path, body) => {{ \
                const request = new XMLHttpRequest(); request.open(method, path, false); \
                request.setRequestHeader('content-type', 'application/json'); \
                request.send(JSON.stringify(body)); return request; }}; \
             ask('POST', 'v1/chaos', {{fault: 'crash', node: {first}}}); \
             for (let tries = 0; tries < 20 && ask('PUT', 'v1/kv/x', 1).status !== 200; tries++); \
             ask('POST', 'v1/chaos', {{fault: 'restart', node: {first}}}); \
             return JSON.parse(ask('GET', 'v1/cluster').responseText).term"
        );
        let term = browser.script(&incident).await?;
        let feed_has_incident = format!(
            "const lines = [...document.querySelectorAll('.feed .sentence')].map(one => one.textContent); \
             return lines.filter(line => line.includes('went down')).length === {round} + 1 \
                && lines.filter(line => line.includes('took over')).length === {round} + 1 \
                && document.querySelector('.situation h2').textContent.includes('term {term}')"
        );
        browser.wait_for(&feed_has_incident).await?;
        wait_until_current(&browser, &url).await?;
    }
    // The UI must never have reported a lost connection.
    ensure!(browser.script("return spy.lost").await? == false);
    Ok(())
}

#[tokio::test]
async fn stale_view_shows_its_age() -> Result<()> {
    let (mut play, url) = cluster()?;
    cli(&url, &["put", "city", "Basel"])?;
    let browser = open(&url, DELAY_SINGLE_REPORTS).await?;
    let shows_age = "return /Last update [0-9.]+ s ago/.test(document.getElementById('live-moment').textContent) \
        && [...document.querySelectorAll('.nodes .node')].every(node => node.textContent.includes('s ago'))";
    wait_until_current(&browser, &url).await?;
    // Reports keep arriving, but two seconds late.
    browser.script("late = 2000").await?;
    cli(&url, &["put", "city", "Bern"])?;
    browser.wait_for(shows_age).await?;
    browser.screenshot(&artifact("live-behind.png")).await?;
    browser.script("late = 0").await?;
    wait_until_current(&browser, &url).await?;

    // The age is also shown when reports stop altogether.
    play.process().signal(Signal::STOP)?;
    let result = browser.wait_for(shows_age).await;
    play.process().signal(Signal::CONT)?;
    result?;
    wait_until_current(&browser, &url).await
}

#[tokio::test]
async fn seeking_to_an_earlier_crash_shows_the_feed_and_logs_of_that_time() -> Result<()> {
    let (_play, url) = cluster()?;
    cli(&url, &["put", "city", "Basel"])?;
    cli(&url, &["bench", "--clients", "16", "--requests", "200"])?;
    let first = leader(&url)?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&format!("{url}/?mode=playground")).await?;
    inject_fault(&browser, "crash", first).await?;
    until_true(
        "a write",
        async || Ok(cli(&url, &["put", "x", "1"]).is_ok()),
    )
    .await?;

    browser.goto(&format!("{url}/?mode=live")).await?;
    let click_crash_line = "const line = [...document.querySelectorAll('.feed .fault .sentence')] \
        .find(line => line.textContent.includes('went down')); line?.click(); return !!line";
    browser.wait_for(click_crash_line).await?;
    browser.find("#live-moment[data-live='false']").await?;
    let crashed = format!("S{first} went down");
    browser.wait_for_text(".feed li", &crashed).await?;
    browser
        .screenshot(&artifact("live-crash-later.png"))
        .await?;
    // All logs show their state at the time of the crash, so they end at the same index.
    let logs_are_aligned = "const ends = [...document.querySelectorAll('.log-row')] \
        .map(row => +[...row.querySelectorAll('[data-entry]')].at(-1)?.dataset.entry); \
        return ends.length === 3 && ends.every(end => end > 0 && end === ends[0])";
    browser.wait_for(logs_are_aligned).await?;

    // In the present, the crashed node's log ends before the visible columns, and its row explains
    // that.
    browser.press("End").await?;
    cli(&url, &["bench", "--clients", "16", "--requests", "200"])?;
    let row = format!(".log-row[data-row='{first}']");
    browser.wait_for_text(&row, "Last at index").await?;
    browser
        .screenshot(&artifact("live-logs-behind.png"))
        .await?;

    // The exported crash belongs to its node.
    let capture = "const make = URL.createObjectURL; \
        URL.createObjectURL = blob => { blob.text().then(text => { window.saved = text }); return make(blob) }";
    browser.script(capture).await?;
    share(&browser, "#export-json").await?;
    let faults = "return window.saved && JSON.parse(saved) \
        .filter(one => one.kind === 'fault' && one.what.endsWith(' down.')).map(one => one.node)";
    let faults = browser.wait_for(faults).await?;
    ensure!(faults == serde_json::json!([first]), "{faults}");

    // The row's sentence fits a phone.
    browser.press("Escape").await?;
    for language in ["en", "de"] {
        choose_language(&browser, language).await?;
        resize(&browser, 390, 664).await?;
        let is_whole = "const note = document.querySelector('.log-row.crashed .earlier'); \
            return note?.offsetWidth > 0 && note.scrollWidth <= note.clientWidth && note.getBoundingClientRect().right \
                <= document.querySelector('.log-scroll').getBoundingClientRect().right";
        browser.wait_for(is_whole).await?;
    }
    Ok(())
}
