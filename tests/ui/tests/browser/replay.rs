//! Slow-motion replays of real processes: in Live, from a saved file, and on the static site.

use crate::history::{cluster as play, drop_file, leader};
use crate::playground::helpers::{resize, wait_until_uncovered};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, cli, cluster, until};

/// Makes the next download available as `window.saved`.
const CATCH_DOWNLOAD: &str = "const create = URL.createObjectURL; \
    URL.createObjectURL = blob => { blob.text().then(text => window.saved = text); return create(blob) }; \
    HTMLAnchorElement.prototype.click = () => {}";
/// Returns the duration of each phase of the replayed failover, in microseconds.
const PHASES: &str = "return [...document.querySelectorAll('#replay-details [data-micros]')].map(it => +it.dataset.micros)";

/// Steps through the replay from its start until `css` matches.
async fn step_until(browser: &Browser, css: &str) -> Result<()> {
    browser.press("Home").await?;
    let step = format!(
        "if (document.querySelector(\"{css}\")) return true; document.getElementById('next').click()"
    );
    browser.wait_for(&step).await.map(drop)
}

#[tokio::test]
async fn a_crash_is_replayed_and_opens_without_a_cluster() -> Result<()> {
    let (play, url) = play()?;
    let old = until("a leader", async || Ok(leader(&url).ok())).await?;
    cli(&url, &["put", "secret-key", "secret-value"])?;
    let mut browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&format!("{url}/?mode=live")).await?;
    browser.wait_for_text(".logs-card", "secret").await?;
    browser.click("[data-action=crash]").await?;
    browser.click("#confirm").await?;
    browser
        .wait_for_text("#replay-title", "Failover took")
        .await?;
    browser.script(CATCH_DOWNLOAD).await?;
    browser.click("#save-replay summary").await?;
    browser.click("#save-redacted").await?;
    let saved = browser.wait_for("return window.saved").await?;
    let saved = saved.as_str().context("the file is text")?;
    ensure!(!saved.contains("secret") && !saved.contains("127.0.0.1"));
    let phases = browser.script(PHASES).await?;
    ensure!(
        phases.as_array().is_some_and(|all| all.len() == 3),
        "{phases}"
    );

    let new = leader(&url)?;
    step_until(&browser, "[data-flight][data-kind=Vote]").await?;
    browser.screenshot(&artifact("replay-vote.png")).await?;
    // The buttons act on the present, even where the replay still shows the old leader.
    browser.press("Home").await?;
    browser
        .find(&format!("[data-node='{old}'][data-condition=up]"))
        .await?;
    browser.find("#acts-on-present").await?;
    browser
        .wait_for_text("[data-action=crash]", &format!("S{new}"))
        .await?;
    browser.press("End").await?;
    browser
        .wait_for_text(".feed", &format!("S{new} wins term"))
        .await?;
    browser.click("#replay-close").await?;
    browser.find("#live-moment[data-live='true']").await?;
    browser.ensure_no_console_errors().await?;

    // The saved file replays on the static site, with the same phases.
    let file = play.dir().join("replay.json");
    std::fs::write(&file, saved)?;
    let (site, _directory) = crate::site::serve()?;
    browser
        .goto(&format!(
            "{}raftwerk/index.html?mode=playground",
            site.url()
        ))
        .await?;
    browser.find("#position").await?;
    drop_file(&browser, &file).await?;
    browser.find("#replay-title").await?;
    ensure!(browser.script(PHASES).await? == phases);
    step_until(
        &browser,
        &format!("[data-node='{old}'][data-condition=crashed]"),
    )
    .await
}

#[tokio::test]
async fn a_write_and_a_read_are_replayed_and_the_present_returns() -> Result<()> {
    let (_play, url) = play()?;
    until("a leader", async || Ok(leader(&url).ok())).await?;
    let mut browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&format!("{url}/?mode=live")).await?;
    browser.find("[data-role=leader]").await?;
    browser.click("#arm").await?;
    crate::own_nodes::wait_for_key(&browser, "demo/x").await?;
    browser.click("[data-action=write]").await?;
    browser
        .wait_for_text("#replay-title", "The write committed in")
        .await?;
    // The buttons work during a replay, and its result stays visible during the next.
    browser.click("[data-action=read]").await?;
    browser
        .wait_for_text("#replay-title", "confirmed a read")
        .await?;
    // `demo/x` is the key that the Write and Read buttons use in a live cluster.
    browser.wait_for_text(".feed", "You read demo/x: 1").await?;
    browser.find("#live-moment[data-live='true']").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn election_before_page_load_is_replayed_without_its_dead_leader() -> Result<()> {
    let (mut nodes, ports) = cluster()?;
    let url = |node: u64| format!("http://127.0.0.1:{}", ports[node as usize - 1]);
    let old = until("a leader", async || Ok(leader(&url(1)).ok())).await?;
    let survivor = url(old % 3 + 1);
    cli(&survivor, &["put", "x", "1"])?;
    nodes.kill(old);
    until("a write", async || {
        Ok(cli(&survivor, &["put", "x", "2"]).ok())
    })
    .await?;

    let browser = Browser::open(Viewport::PHONE).await?;
    browser.goto(&survivor).await?;
    browser.wait_for("const button = document.querySelector('.replay-election'); button?.click(); return !!button").await?;
    for phase in ["detection", "first commit"] {
        browser.wait_for_text("#replay-details", phase).await?;
    }
    ensure!(
        browser
            .script("return document.body.textContent.includes('Nothing was recorded')")
            .await?
            == false
    );
    step_until(&browser, "[data-flight][data-kind=Vote]").await
}

/// Only `main` is recorded. Its failover must replay in full while a range has its own elections.
#[tokio::test]
async fn a_sharded_cluster_replays_the_failover_of_main() -> Result<()> {
    let (_play, url) = play()?;
    let add = ["range", "add", "users", "u..v"];
    until("a range", async || Ok(cli(&url, &add).ok())).await?;
    until("a write to the range", async || {
        Ok(cli(&url, &["put", "user/1", "Ada"]).ok())
    })
    .await?;
    let mut browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&format!("{url}/?mode=live")).await?;
    browser.find("[data-role=leader]").await?;
    browser.click("[data-action=crash]").await?;
    browser.click("#confirm").await?;
    browser
        .wait_for_text("#replay-title", "Failover took")
        .await?;
    let phases = browser.script(PHASES).await?;
    ensure!(
        phases.as_array().is_some_and(|all| all.len() == 3),
        "{phases}"
    );
    step_until(&browser, "[data-flight][data-kind=Vote]").await?;
    browser.press("End").await?;
    let winner = format!("S{} wins term", leader(&url)?);
    browser.wait_for_text(".feed", &winner).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn the_static_site_has_a_recorded_failover() -> Result<()> {
    let (site, _directory) = crate::site::serve()?;
    let mut browser = Browser::open(Viewport::DESKTOP).await?;
    for link in ["#mode-live", "#to-failover"] {
        browser
            .goto(&format!("{}raftwerk/index.html?lessons", site.url()))
            .await?;
        browser.click(link).await?;
        browser
            .wait_for_text("#replay-title", "Failover took")
            .await?;
    }
    browser
        .wait_for("return location.search === '?mode=live'")
        .await?;
    browser.script("location.reload()").await?;
    browser
        .wait_for_text("#live-notice", "five real processes")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn every_phase_is_readable_in_a_low_window() -> Result<()> {
    let (site, _directory) = crate::site::serve()?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let url = format!("{}raftwerk/index.html?mode=live", site.url());
    browser.goto(&url).await?;
    resize(&browser, 844, 390).await?;
    browser.find(".phases").await?;
    // Beside a live cluster's buttons, the phases have only this much room.
    browser
        .script("document.getElementById('replay-details').style.maxWidth = '250px'")
        .await?;
    wait_until_uncovered(&browser, ".phases b").await
}
