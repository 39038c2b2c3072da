//! Waiting for the reader, and following the run by keyboard, by screen reader and at 200% zoom.

use super::helpers::{open_stage, open_tab, script_text, speed_up, wait_until_uncovered};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, FileServer, Viewport};

/// Records in `window.waited` whether playback ever offers to continue.
const WATCH_WAITS: &str = "window.waited = false; \
    new MutationObserver(() => waited ||= !!document.getElementById('continue')) \
        .observe(document.body, {subtree: true, childList: true})";

async fn open(viewport: Viewport) -> Result<(Browser, FileServer)> {
    let (browser, server) = open_stage(viewport, "?mode=playground").await?;
    open_tab(&browser, "feed").await?;
    Ok((browser, server))
}

/// Writes with the W key. Returns whether playback waited before the client had its response.
async fn write_waits(browser: &Browser, value: u64) -> Result<bool> {
    let settled = "return document.querySelector('.cell.committed') && !document.querySelector('.cell.pending, #continue')";
    browser.wait_for(settled).await?;
    browser.script(WATCH_WAITS).await?;
    browser.press("w").await?;
    browser
        .wait_for_text(".stage", &format!("wrote x={value}"))
        .await?;
    Ok(browser.script("return waited").await? == true)
}

#[tokio::test]
async fn w_writes_beside_the_feed_and_only_the_first_write_waits() -> Result<()> {
    let (mut browser, _server) = open(Viewport::DESKTOP).await?;
    ensure!(
        write_waits(&browser, 1).await?,
        "the first write did not wait"
    );
    ensure!(!write_waits(&browser, 2).await?, "the second write waited");
    browser.wait_for_text(".feed", "x=2 is committed").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn during_a_wait_space_pauses_and_continue_plays() -> Result<()> {
    // No time passes between frames, so the wait cannot end by itself.
    let freeze_in_a_wait = "if (!document.getElementById('continue')) return false; \
        const request = requestAnimationFrame; \
        window.requestAnimationFrame = callback => request(() => callback(0)); return true";
    for (pauses, label) in [(true, "Play"), (false, "Pause")] {
        let (browser, _server) = open(Viewport::DESKTOP).await?;
        browser.press("w").await?;
        browser
            .wait_for_text(".situation h2", "x=1 is committed")
            .await?;
        browser.wait_for(freeze_in_a_wait).await?;
        if pauses {
            browser.press("Space").await?;
        } else {
            browser.click("#continue").await?;
        }
        browser
            .wait_for("return !document.getElementById('continue')")
            .await?;
        browser.wait_for_text("#play", label).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_presentation_never_waits_and_has_the_speed_and_new_run() -> Result<()> {
    let (mut browser, _server) = open(Viewport::DESKTOP).await?;
    browser.press("f").await?;
    browser
        .wait_for_text(".wall #speed-menu summary", "40× slower")
        .await?;
    ensure!(!write_waits(&browser, 1).await?, "the presentation waited");
    wait_until_uncovered(&browser, ".wall .controls :is(summary, #new-run, #play)").await?;
    browser.click("#new-run").await?;
    let is_new =
        "return document.querySelector('.wall .beside').textContent.includes('x=1') === false";
    browser.wait_for(is_new).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn a_screen_reader_hears_hints_and_surprises() -> Result<()> {
    let (browser, _server) = open(Viewport::DESKTOP).await?;
    let listen = "const region = document.querySelector('p[aria-live]'); window.heard = ''; \
        new MutationObserver(() => heard += region.textContent) \
            .observe(region, {subtree: true, childList: true, characterData: true})";
    browser.script(listen).await?;
    speed_up(&browser).await?;
    browser.press("w").await?;
    browser
        .wait_for("return heard.includes('Now crash the leader')")
        .await?;
    for key in ["5", "i"] {
        browser.press(key).await?;
    }
    browser
        .wait_for("return heard.includes('Two leaders')")
        .await
        .map(drop)
}

#[tokio::test]
async fn the_whole_cluster_is_visible_at_double_zoom() -> Result<()> {
    let half_a_laptop = Viewport {
        width: 683,
        height: 325,
        mobile: false,
    };
    let (browser, _server) = open_stage(half_a_laptop, "?mode=playground").await?;
    for key in ["5", "i", "Escape"] {
        browser.press(key).await?;
    }
    browser.find(".stage:not(.sliding) .island").await?;
    let hidden = "const bar = document.querySelector('.action-bar').getBoundingClientRect(); \
        return [...document.querySelectorAll('.node, .situation')] \
            .filter(part => part.getBoundingClientRect().bottom > bar.top).length.toString()";
    let hidden = script_text(&browser, hidden).await?;
    ensure!(hidden == "0", "{hidden} parts are behind the buttons");
    Ok(())
}

#[tokio::test]
async fn a_vote_is_shown_only_while_its_candidate_runs() -> Result<()> {
    let (browser, _server) = open(Viewport::DESKTOP).await?;
    // The first leader has voted for itself, and knows no leader after its restart.
    for key in ["Space", "5", "x", "x"] {
        browser.press(key).await?;
    }
    browser.wait_for_text(".feed", "S5 restarts").await?;
    let stage = script_text(
        &browser,
        "return document.querySelector('.board').textContent",
    )
    .await?;
    ensure!(!stage.contains("voted for"), "{stage}");
    Ok(())
}
