//! A real safety violation: with disks that ignore fsync, a power failure loses an acknowledged
//! write. The UI names the violated check and links to the event.

use super::helpers::{
    leader, open_playground_with, open_tab, position, put, speed_up, wait_for_outcome,
};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact};
use serde_json::json;

/// Crashes or restarts every node by keyboard.
async fn toggle_all_nodes(browser: &Browser, to: &str) -> Result<()> {
    for node in 1..=5 {
        browser.press(&node.to_string()).await?;
        browser.press("x").await?;
        let state = format!("[data-role][data-node='{node}'][data-condition='{to}']");
        browser.find(&state).await?;
    }
    Ok(())
}

/// Completes a write, and then crashes and restarts every node.
async fn power_cut(browser: &Browser) -> Result<()> {
    speed_up(browser).await?;
    let leader = leader(browser).await?;
    put(browser, 1, leader, "x", "1").await?;
    wait_for_outcome(browser, "put x=1", "ok").await?;
    // Pause first, so that no election can intervene on a slow machine.
    browser.press("Space").await?;
    toggle_all_nodes(browser, "crashed").await?;
    toggle_all_nodes(browser, "up").await?;
    browser.press("Space").await
}

#[tokio::test]
async fn banner_names_the_violation_and_seeks_to_it() -> Result<()> {
    // `lies=2` makes the disks acknowledge fsyncs that a power cut can still undo.
    let (mut browser, _server) = open_playground_with(Viewport::DESKTOP, "&lies=2").await?;
    let has_no_banner = "return document.getElementById('banner-violation') === null";
    ensure!(
        browser.script(has_no_banner).await? == json!(true),
        "a check failed before the power cut"
    );
    power_cut(&browser).await?;
    browser
        .wait_for_text("#banner-violation", "Leader completeness is violated")
        .await?;
    browser
        .screenshot(&artifact("playground-violation.png"))
        .await?;
    // Playback paused at the violation. From a later position, the banner seeks back to it.
    let at = position(&browser).await?;
    browser.press("Space").await?;
    browser
        .wait_for(&format!("return window.raftwerk.position() > {at}"))
        .await?;
    browser.press("Space").await?;
    browser.click("#banner-violation button").await?;
    browser
        .wait_for(&format!("return window.raftwerk.position() === {at}"))
        .await?;
    // The banner disappears one event earlier, and returns at the violation.
    browser.press(",").await?;
    browser.wait_for(has_no_banner).await?;
    browser.press(".").await?;
    browser.find("#banner-violation").await?;
    // The Checks tab reports the same violation.
    browser.click("#tab-checks").await?;
    let broken = "return [...document.querySelectorAll('[data-holds=\"false\"] > b')]\
        .map(b => b.textContent)";
    browser.find("[data-holds='false']").await?;
    ensure!(browser.script(broken).await? == json!(["Leader completeness"]));
    browser.find("#tab-checks.violated").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn power_cut_is_safe_with_working_fsync() -> Result<()> {
    let (mut browser, _server) = open_playground_with(Viewport::DESKTOP, "").await?;
    power_cut(&browser).await?;
    let term = "const all = [...document.querySelectorAll('[data-role=\"leader\"]')]; \
        return all.some(n => n.dataset.term > 1)";
    browser.wait_for(term).await?;
    open_tab(&browser, "checks").await?;
    browser.find("[data-holds='true']").await?;
    let unfolded = "return [...document.querySelectorAll('.check-list > ul b')].map(b => b.textContent).join()";
    let figure_3 =
        "Election safety,Leader append-only,Log matching,Leader completeness,State machine safety";
    ensure!(browser.script(unfolded).await? == figure_3);
    let violated = "return document.querySelectorAll('[data-holds=false], .violated').length";
    ensure!(browser.script(violated).await? == 0);
    ensure!(
        browser
            .script("return document.getElementById('banner-violation') === null")
            .await?
            == json!(true)
    );
    browser.ensure_no_console_errors().await
}
