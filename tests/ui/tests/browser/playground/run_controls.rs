//! Changing network quality, timeouts and membership during a run.

use super::helpers::{leader, open_playground, position, set_field, speed_up};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, until_true};
use serde_json::json;

/// Clicks a button by its text.
async fn press_button(browser: &Browser, label: &str) -> Result<()> {
    let script = format!(
        "const b = [...document.querySelectorAll('#inspector button, .menu button')]\
         .find(b => b.textContent.trim() === '{label}' && !b.disabled); \
         if (!b) return false; b.click(); return true;"
    );
    browser.wait_for(&script).await.context(label.to_string())?;
    Ok(())
}

/// Waits until the pending membership change is committed, so that another can start.
async fn wait_for_config_commit(browser: &Browser) -> Result<()> {
    let none = "return document.querySelector('[data-half]') === null";
    browser.wait_for(none).await?;
    Ok(())
}

#[tokio::test]
async fn slow_network_prevents_elections() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    leader(&browser).await?;
    browser.click("#knobs-network summary").await?;
    press_button(&browser, "Other continent").await?;
    browser.click("#knobs-timeouts summary").await?;
    browser.click("#timeouts-half").await?;
    browser
        .wait_for_text("#knobs-advice", "no leader can be elected")
        .await?;
    browser.wait_for_text(".situation h2", "No leader").await?;
    browser
        .wait_for_text(".situation p", "a round trip takes")
        .await?;
    let start_position = position(&browser).await?;
    until_true("three hundred events without a leader", async || {
        let text = browser.find(".situation h2").await?.text().await?;
        ensure!(
            text.starts_with("No leader") || text.contains("nobody can win"),
            "{text}"
        );
        Ok(position(&browser).await? > start_position + 300)
    })
    .await?;
    browser.screenshot(&artifact("knobs-network.png")).await?;
    // The settings survive a reload.
    browser.click("#play").await?;
    until_true("the URL stops changing", async || {
        let before = browser.script("return location.href").await?;
        tokio::time::sleep(std::time::Duration::from_millis(700)).await;
        Ok(browser.script("return location.href").await? == before)
    })
    .await?;
    browser.script("location.reload()").await?;
    browser
        .wait_for_text("#knobs-network", "100\u{2013}120 ms")
        .await?;
    browser
        .wait_for_text("#knobs-timeouts", "75\u{2013}150 ms")
        .await?;
    // An invalid timeout is rejected with advice.
    browser.click("#knobs-timeouts summary").await?;
    set_field(&browser, "timeouts-min", "10").await?;
    browser.click("#timeouts-set").await?;
    browser
        .wait_for_text(".toast", "Raise it, or shorten the heartbeat")
        .await?;
    // With the timeouts and links reset to their defaults, a leader is elected.
    browser.click("#timeouts-back").await?;
    browser.click("#knobs-network summary").await?;
    browser.click("#links-back").await?;
    // The reload restored the default speed.
    speed_up(&browser).await?;
    browser.click("#play").await?;
    leader(&browser).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn membership_change_draws_both_quorums() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let first = leader(&browser).await?;
    // The leader rejects membership changes until it has committed an entry in its term.
    browser.find(".commit-index[data-commit='2']").await?;
    browser.click("#knobs-members summary").await?;
    browser.click("#members-add").await?;
    browser.find("[data-role][data-node='6']").await?;
    browser
        .wait_for_text("#knobs-members summary", "5 voters, 1 learner")
        .await?;
    // Slow down so that the joint configuration can be observed.
    for _ in 0..10 {
        browser.press("-").await?;
    }
    let other = first % 5 + 1;
    // Option 2 is "not a member" and option 0 is "voter", so this swaps a voter for the learner.
    set_field(&browser, &format!("part-{other}"), "2").await?;
    set_field(&browser, "part-6", "0").await?;
    browser
        .wait_for_text("#knobs-members", "joint consensus")
        .await?;
    browser.click("#members-change").await?;
    let shows_both_quorums = "return document.querySelector('[data-half=\"old\"]') !== null \
        && document.querySelector('[data-half=\"new\"]') !== null \
        && document.querySelectorAll('[data-confirms]').length > 1";
    browser.wait_for(shows_both_quorums).await?;
    browser.click("#play").await?;
    browser.screenshot(&artifact("knobs-joint.png")).await?;
    browser.wait_for("return [...document.querySelectorAll('.cell.pending')].some(cell => cell.textContent.includes('joint'))").await?;
    browser.click("#play").await?;
    // Speed playback up again.
    for _ in 0..11 {
        browser.press("=").await?;
    }
    browser
        .wait_for_text(&format!(".node[data-node='{other}']"), "not a member")
        .await?;
    // Add the removed node back as a learner from its inspector, then promote it.
    wait_for_config_commit(&browser).await?;
    browser.press(&other.to_string()).await?;
    press_button(&browser, "Add as learner").await?;
    wait_for_config_commit(&browser).await?;
    press_button(&browser, "Promote to voter").await?;
    browser.press("Escape").await?;
    browser
        .wait_for_text("#knobs-members summary", "6 voters")
        .await?;
    // Crash every node. Adding a member then fails, and the UI explains why.
    let all: Vec<u64> = (1..=6).collect();
    for node in &all {
        browser.press(&node.to_string()).await?;
        browser.press("x").await?;
    }
    browser.press("Escape").await?;
    browser.press("Escape").await?;
    browser.click("#members-add").await?;
    browser
        .wait_for_text(".toast", "because there is no leader")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn link_controls_work_on_phone() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::PHONE).await?;
    browser.click("#knobs-network summary").await?;
    browser
        .click(".matrix button[aria-label^='S1 to S3']")
        .await?;
    // The loss rate is in parts per million.
    set_field(&browser, "link-lost", "500000").await?;
    browser.wait_for_text("#inspector", "50 % lost").await?;
    browser.screenshot(&artifact("knobs-phone.png")).await?;
    let fits_width = "return document.documentElement.scrollWidth === 390";
    ensure!(
        browser.script(fits_width).await? == json!(true),
        "the page overflows"
    );
    browser.find(".link.lossy[data-link='1-3']").await?;
    browser.click("#link-back").await.ok();
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn new_run_keeps_the_clients_and_the_network() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    browser.click("#settings-open").await?;
    set_field(&browser, "set-clients", "1").await?;
    browser.click("#settings-open").await?;
    browser.click("#knobs-network summary").await?;
    set_field(&browser, "links-lost", "100000").await?;
    browser
        .wait_for_text("#knobs-network summary", "10")
        .await?;
    browser.press("1").await?;
    browser.press("x").await?;
    browser.find("[data-condition=crashed]").await?;
    browser.click("#new-run").await?;
    browser.find("[data-node='1'][data-condition=up]").await?;
    browser.click("#settings-open").await?;
    let is_kept = "return document.getElementById('set-clients')?.value === '1' \
        && document.getElementById('links-lost')?.value === '100000'";
    browser.wait_for(is_kept).await?;
    browser.ensure_no_console_errors().await
}
