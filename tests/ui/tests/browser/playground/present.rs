//! Presentation mode: its text is legible from the back of a room, and a presentation remote
//! controls it.

use super::helpers::{
    open_playground, open_playground_with, open_stage, open_tab, open_url, script_text, speed_up,
};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, until_true};
use serde_json::json;

/// A typical projector.
const PROJECTOR: Viewport = Viewport {
    width: 1280,
    height: 720,
    mobile: false,
};

/// Returns the number of fully visible log rows, the smallest cell height, and the smallest font
/// size.
const MEASURE_ROWS: &str = "const all = [...document.querySelectorAll('.log-row')], \
    frame = document.querySelector('.log-scroll').getBoundingClientRect(), \
    seen = all.filter(row => { const r = row.getBoundingClientRect(); \
        return r.top >= frame.top && r.bottom <= Math.min(frame.bottom, innerHeight) + 1 }), \
    cells = [...document.querySelectorAll('.cell')]; \
    return [seen.length, Math.min(...cells.map(cell => cell.getBoundingClientRect().height)), \
        Math.min(...cells.map(cell => parseFloat(getComputedStyle(cell).fontSize)))]";

/// Presses Page Down until the lesson's caption contains `text`.
pub async fn page_to_caption(browser: &Browser, text: &str) -> Result<()> {
    // Prefer the Skip button while it is shown. Rendering can lag behind a playing lesson, so Page
    // Down could move past the caption before it appears.
    let script = format!(
        "if (document.querySelector('#lesson .said')?.textContent.includes('{text}')) return true; \
         const skip = document.querySelector('#lesson-skip'); \
         if (skip) skip.click(); else document.body.dispatchEvent(new KeyboardEvent('keydown', \
            {{key: 'PageDown', bubbles: true, cancelable: true}})); return false"
    );
    browser.wait_for(&script).await.map(drop)
}

#[tokio::test]
async fn presentation_supports_detours_forks_and_next_lesson() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(PROJECTOR, "&lesson=figure-8&view=present").await?;
    browser.find(".wall #lesson .deed").await?;
    // Deviate from the lesson by crashing S2. Paging forward returns to the lesson.
    browser.press("2").await?;
    browser.press("x").await?;
    browser.find("#lesson-back").await?;
    page_to_caption(&browser, "(c)").await?;
    // The lesson forks after step (c) of Figure 8. Take the alternative ending.
    browser.click(".way").await?;
    page_to_caption(&browser, "has survived").await?;
    browser.find("#lesson-next").await?;
    browser.press("PageDown").await?;
    let other = "return !document.querySelector('#lesson h2').textContent.includes('Figure 8')";
    browser.wait_for(other).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn seven_logs_are_legible_on_a_projector() -> Result<()> {
    let (mut browser, _server) = open_playground_with(PROJECTOR, "&lesson=figure-7").await?;
    browser.find("#lesson").await?;
    speed_up(&browser).await?;
    // F opens the presentation view (`.wall`).
    browser.press("f").await?;
    browser.find(".wall").await?;
    page_to_caption(&browser, "seven logs").await?;
    let (rows, cell, font_size): (u64, f64, f64) =
        serde_json::from_value(browser.script(MEASURE_ROWS).await?)?;
    ensure!(rows == 7, "{rows} of 7 logs are seen");
    // Text that is 1/36 of the screen's height is legible from at least ten meters.
    ensure!(
        cell >= 32.0 && font_size >= 20.0,
        "{cell} px, {font_size} px"
    );
    let caption_size =
        "return parseFloat(getComputedStyle(document.querySelector('#lesson .said')).fontSize)";
    let caption_size = browser.script(caption_size).await?.as_f64();
    ensure!(
        caption_size >= Some(24.0),
        "the sentence has {caption_size:?} px"
    );
    let has_no_panels = "return document.querySelector('aside, .topbar, #timeline') === null";
    ensure!(
        browser.script(has_no_panels).await? == json!(true),
        "a panel is still visible"
    );
    for theme in ["light", "dark"] {
        browser.prefer(&[("prefers-color-scheme", theme)]).await?;
        let name = format!("present-figure-7-{theme}.png");
        browser.screenshot(&artifact(&name)).await?;
    }
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn remote_steps_and_blanks_the_screen() -> Result<()> {
    let (mut browser, _server) = open_playground(PROJECTOR).await?;
    browser.press("Space").await?;
    browser.click("#present").await?;
    browser.find(".wall #told").await?;
    browser
        .wait_for("return location.search.includes('view=present')")
        .await?;
    let position = "return window.raftwerk.position()";
    browser.press("PageDown").await?;
    browser.wait_for(position).await?;
    until_true("the headline names the leader", async || {
        browser.press("PageDown").await?;
        let title = "return document.querySelector('#told h2').textContent";
        Ok(script_text(&browser, title).await?.contains("leads term 1"))
    })
    .await?;
    let before = browser.script(position).await?;
    // In a presentation, the period key blanks the screen, as it does on a presenter's remote.
    browser.press(".").await?;
    browser.find("#dark").await?;
    ensure!(
        browser.script(position).await? == before,
        "the blank key also stepped"
    );
    browser.press("PageUp").await?;
    browser
        .wait_for("return document.getElementById('dark') === null")
        .await?;
    browser
        .wait_for(&format!("return window.raftwerk.position() < {before}"))
        .await?;
    browser.press("Escape").await?;
    browser.find(".side-card").await?;
    browser
        .wait_for("return !location.search.includes('view=')")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn lecturer_drives_a_paused_run_with_all_five_buttons() -> Result<()> {
    let (mut browser, _server) = open_url(PROJECTOR, "?mode=playground").await?;
    // The open inspector would keep the run paused by itself.
    open_tab(&browser, "feed").await?;
    browser.click("#present").await?;
    browser.click(".wall #play").await?;
    browser.wait_for_text("#play", "Play").await?;
    browser.press("w").await?;
    browser.find(".client[data-outcome=waits]").await?;
    for action in ["read", "partition", "cut-off", "heal"] {
        browser.click(&format!("[data-action={action}]")).await?;
    }
    browser
        .find("[data-action=heal][aria-disabled]:focus")
        .await?;
    browser.click("[data-action=crash]").await?;
    browser.find(".node.crashed").await?;
    let label = script_text(
        &browser,
        "return document.querySelector('#play').textContent",
    );
    ensure!(label.await? == "Play", "an action ended the pause");
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn an_action_dismisses_the_notice_that_a_step_found_nothing() -> Result<()> {
    let (browser, _server) = open_url(PROJECTOR, "?mode=playground").await?;
    browser.find("#next").await?;
    browser
        .wait_for(
            "if (document.querySelector('.toast')) return true; \
             document.querySelector('#next').click(); return false",
        )
        .await?;
    browser.click("[data-action=write]").await?;
    browser.find(".client[data-outcome=waits]").await?;
    let count = "return String(document.querySelectorAll('.toast').length)";
    ensure!(script_text(&browser, count).await? == "0");
    Ok(())
}

#[tokio::test]
async fn presenting_keeps_the_timeline_and_the_next_value() -> Result<()> {
    let (mut browser, _server) = open_stage(PROJECTOR, "?mode=playground").await?;
    browser.click("#play").await?;
    browser.wait_for_text("#play", "Play").await?;
    // While the run is paused, the write reaches no store from which to derive the next value.
    browser.click("[data-action=write]").await?;
    let value = "document.querySelector('.action-bar [name=value]').value";
    let has_value = |text| format!("return {value} === '{text}'");
    browser.wait_for(&has_value("2")).await?;
    let timeline = "document.querySelector('.timebar .clock')?.textContent \
        + document.querySelector('.playhead')?.style.transform";
    let after_a_frame = format!("return new Promise(requestAnimationFrame).then(() => {timeline})");
    let before = browser.script(&after_a_frame).await?;

    browser.click("#present").await?;
    browser.find(".wall .action-bar").await?;
    browser.wait_for(&has_value("2")).await?;
    browser.click(".action-bar [name=value]").await?;
    browser.press("End").await?;
    browser.press("a").await?;
    browser.click("#present-end").await?;
    browser
        .wait_for(&format!("return {timeline} === {before}"))
        .await?;
    browser.wait_for(&has_value("2a")).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn the_log_of_a_question_is_legible_on_a_projector() -> Result<()> {
    let (browser, _server) = open_stage(PROJECTOR, "?be=leading-3-4101&view=present").await?;
    let is_legible = format!(
        "const [rows, height, font] = (() => {{ {MEASURE_ROWS} }})(); \
         return rows === 1 && height >= 50 && font >= 18"
    );
    browser.find(".cell").await?;
    browser.wait_for(&is_legible).await.map(drop)
}

#[tokio::test]
async fn a_toast_leaves_the_headline_the_buttons_and_the_timeline_visible() -> Result<()> {
    // The toast about a corrupt link stays until it is closed.
    let (browser, _server) = open_stage(PROJECTOR, "?mode=playground#run=corrupt").await?;
    let covered = "const toast = document.querySelector('.toast').getBoundingClientRect(); \
        return ['.situation', '.action-bar', '.timebar'].filter(css => { \
            const box = document.querySelector(css).getBoundingClientRect(); \
            return box.left < toast.right && toast.left < box.right \
                && box.top < toast.bottom && toast.top < box.bottom }).join()";
    for (viewport, toast) in [(PROJECTOR, ".toast"), (Viewport::PHONE, ".narrow .toast")] {
        browser.resize(viewport).await?;
        browser.find(toast).await?;
        let covered = script_text(&browser, covered).await?;
        ensure!(covered.is_empty(), "{toast} covers {covered}");
    }
    Ok(())
}

#[tokio::test]
async fn typing_triggers_no_shortcut() -> Result<()> {
    let (mut browser, _server) = open_playground_with(PROJECTOR, "&view=present").await?;
    let field = browser.find(".action-bar input").await?;
    let text = String::from_iter(' '..='~');
    for part in text.as_bytes().chunks(8) {
        let part = std::str::from_utf8(part)?;
        field.clear().await?;
        field.send_keys(part).await?;
        let value = field.prop("value").await?.unwrap_or_default();
        ensure!(value.ends_with(part), "typed {part:?}, got {value:?}");
    }
    browser.find(".wall:not(:has(#dark))").await?;
    browser.ensure_no_console_errors().await
}
