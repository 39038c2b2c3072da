//! What a room sees: stage, logs and one sentence, large enough for the last row, and the keys that a
//! presenter's remote has.

use super::visit::{faster, opened, opened_with, share};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact};
use serde_json::json;

/// Most projectors.
const WALL: Viewport = Viewport {
    width: 1280,
    height: 720,
    mobile: false,
};

/// How many rows of the logs are seen whole, the height of the smallest cell, and its letters.
const ROWS: &str = "const all = [...document.querySelectorAll('.log-row')], \
    frame = document.querySelector('.log-scroll').getBoundingClientRect(), \
    seen = all.filter(row => { const r = row.getBoundingClientRect(); \
        return r.top >= frame.top && r.bottom <= Math.min(frame.bottom, innerHeight) + 1 }), \
    cells = [...document.querySelectorAll('.cell')]; \
    return [seen.length, Math.min(...cells.map(cell => cell.getBoundingClientRect().height)), \
        Math.min(...cells.map(cell => parseFloat(getComputedStyle(cell).fontSize)))]";

/// Turns pages until the lesson says this.
pub async fn turn_to(browser: &Browser, text: &str) -> Result<()> {
    // Rendering can lag behind a playing lesson, so PageDown might pass the text unseen. The skip button cannot.
    let script = format!(
        "if (document.querySelector('#lesson .said')?.textContent.includes('{text}')) return true; \
         const skip = document.querySelector('#lesson-skip'); \
         if (skip) skip.click(); else document.body.dispatchEvent(new KeyboardEvent('keydown', \
            {{key: 'PageDown', bubbles: true, cancelable: true}})); return false"
    );
    browser.wait_for(&script).await.map(drop)
}

#[tokio::test]
async fn the_wall_leads_back_to_a_lesson_along_its_other_way_and_on_to_the_next() -> Result<()> {
    let (mut browser, _server) = opened_with(WALL, "&lesson=figure-8&view=present").await?;
    browser.find(".wall #lesson .deed").await?;
    browser.press("2").await?;
    browser.press("x").await?;
    browser.find("#lesson-back").await?;
    turn_to(&browser, "(c)").await?;
    browser.click(".way").await?;
    turn_to(&browser, "has survived").await?;
    browser.find("#lesson-next").await?;
    browser.press("PageDown").await?;
    let other = "return !document.querySelector('#lesson h2').textContent.includes('Figure 8')";
    browser.wait_for(other).await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn seven_logs_are_read_from_the_last_row() -> Result<()> {
    let (mut browser, _server) = opened_with(WALL, "&lesson=figure-7").await?;
    browser.find("#lesson").await?;
    faster(&browser).await?;
    browser.press("f").await?;
    browser.find(".wall").await?;
    turn_to(&browser, "seven logs").await?;
    let (rows, cell, letters): (u64, f64, f64) =
        serde_json::from_value(browser.script(ROWS).await?)?;
    ensure!(rows == 7, "{rows} of 7 logs are seen");
    // A thirty-sixth of the height of the wall is read from ten metres and more.
    ensure!(cell >= 32.0 && letters >= 20.0, "{cell} px, {letters} px");
    let said =
        "return parseFloat(getComputedStyle(document.querySelector('#lesson .said')).fontSize)";
    let said = browser.script(said).await?.as_f64();
    ensure!(said >= Some(24.0), "the sentence has {said:?} px");
    let rest = "return document.querySelector('aside, .topbar, #timeline') === null";
    ensure!(
        browser.script(rest).await? == json!(true),
        "nothing else is there"
    );
    for theme in ["light", "dark"] {
        browser.prefer(&[("prefers-color-scheme", theme)]).await?;
        let name = format!("present-figure-7-{theme}.png");
        browser.screenshot(&artifact(&name)).await?;
    }
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_remote_turns_pages_and_blanks_the_screen() -> Result<()> {
    let (mut browser, _server) = opened(WALL).await?;
    browser.press("Space").await?;
    share(&browser, "#present").await?;
    browser.find(".wall #told").await?;
    browser
        .wait_for("return location.search.includes('view=present')")
        .await?;
    let at = "return window.raftwerk.position()";
    browser.press("PageDown").await?;
    browser.wait_for(at).await?;
    browser.press("PageDown").await?;
    browser
        .wait_for("return document.querySelector('#told p') !== null")
        .await?;
    let here = browser.script(at).await?;
    browser.press(".").await?;
    browser.find("#dark").await?;
    ensure!(browser.script(at).await? == here, "a dot is no step here");
    browser.press("PageUp").await?;
    browser
        .wait_for("return document.getElementById('dark') === null")
        .await?;
    browser
        .wait_for(&format!("return window.raftwerk.position() < {here}"))
        .await?;
    browser.press("Escape").await?;
    browser.find(".side-card").await?;
    browser
        .wait_for("return !location.search.includes('view=')")
        .await?;
    browser.must_be_quiet().await
}
