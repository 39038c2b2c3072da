//! What is taken out of the page: pictures, events, and paper.

use super::visit::{faster, leader, opened, opened_with, share};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, until};
use serde_json::{Value, json};
use std::path::Path;
use tempfile::TempDir;

/// Lets the browser save files in a folder of their own.
async fn with_folder(browser: &Browser) -> Result<TempDir> {
    let folder = tempfile::tempdir()?;
    let params = json!({"behavior": "allow", "downloadPath": folder.path()});
    browser
        .devtools("Browser.setDownloadBehavior", params)
        .await?;
    Ok(folder)
}

/// Takes one thing from the list and waits for the file.
async fn take(browser: &Browser, folder: &Path, id: &str, name: &str) -> Result<Vec<u8>> {
    share(browser, id).await?;
    until(name, async || {
        let saved = std::fs::read(folder.join(name)).ok();
        Ok(saved.filter(|bytes| !bytes.is_empty()))
    })
    .await
}

#[tokio::test]
async fn the_picture_is_saved_as_it_is_seen() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    faster(&browser).await?;
    leader(&browser).await?;
    browser.press("Space").await?;
    browser.screenshot(&artifact("export-page.png")).await?;
    let folder = with_folder(&browser).await?;
    let svg = take(&browser, folder.path(), "#export-svg", "raftwerk.svg").await?;
    let svg = String::from_utf8(svg)?;
    // Nothing in it needs the page: no class, no variable, no other file.
    for foreign in ["class=", "var(", "href=", "data-"] {
        ensure!(!svg.contains(foreign), "{foreign} in {svg}");
    }
    for node in 1..=5 {
        ensure!(
            svg.matches(&format!(">S{node}<")).count() >= 2,
            "S{node} on the stage and in the logs"
        );
    }
    // A browser draws it without a complaint, in the colour of the first term.
    ensure!(svg.contains("rgb(28, 111, 209)") && svg.contains("#1c6fd1"));
    std::fs::write(artifact("export.svg"), &svg)?;
    let png = take(&browser, folder.path(), "#export-png", "raftwerk.png").await?;
    ensure!(
        png.starts_with(b"\x89PNG") && png.len() > 20_000,
        "{} bytes",
        png.len()
    );
    std::fs::write(artifact("export.png"), &png)?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn the_caption_is_the_remark_or_else_the_last_fault() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    faster(&browser).await?;
    let follower = leader(&browser).await? % 5 + 1;
    for key in ["Space", &follower.to_string(), "x"] {
        browser.press(key).await?;
    }
    let saved = async |browser: &Browser| -> Result<String> {
        let folder = with_folder(browser).await?;
        let svg = take(browser, folder.path(), "#export-svg", "raftwerk.svg").await?;
        Ok(String::from_utf8(svg)?)
    };
    ensure!(
        saved(&browser)
            .await?
            .contains(&format!("S{follower} crashes."))
    );
    browser.click("#share-open").await?;
    let remark = "const e = document.getElementById('share-remark'); e.value = 'Four are enough.'; \
        for (const kind of ['input', 'change']) e.dispatchEvent(new Event(kind, {bubbles: true}))";
    browser.script(remark).await?;
    browser.wait_for_text("#remark", "Four are enough.").await?;
    browser.press("Escape").await?;
    ensure!(saved(&browser).await?.contains("Four are enough."));
    browser.must_be_quiet().await
}

#[tokio::test]
async fn events_are_saved_for_people_and_for_programs() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    faster(&browser).await?;
    leader(&browser).await?;
    browser.press("Space").await?;
    let folder = with_folder(&browser).await?;
    let text = take(&browser, folder.path(), "#export-text", "raftwerk.txt").await?;
    let text = String::from_utf8(text)?;
    ensure!(text.contains("leader"), "{text}");
    let data = take(&browser, folder.path(), "#export-json", "raftwerk.json").await?;
    let data: Value = serde_json::from_slice(&data)?;
    let data = data.as_array().context("a list")?;
    ensure!(data.len() == text.lines().count());
    let log = take(
        &browser,
        folder.path(),
        "#export-shiviz",
        "raftwerk-shiviz.log",
    )
    .await?;
    let log = String::from_utf8(log)?;
    ensure!(log.lines().count() == 2 * data.len());
    // The expression that ShiViz begins with finds every event; some know of other nodes.
    let read = format!(
        "const log = {}, all = [...log.matchAll(/(?<event>.*)\\n(?<host>\\S*) (?<clock>{{.*}})/g)]; \
         return [all.length, all.filter(e => Object.keys(JSON.parse(e.groups.clock)).length > 1).length]",
        json!(log)
    );
    let (found, caused): (usize, usize) = serde_json::from_value(browser.script(&read).await?)?;
    ensure!(
        found == data.len() && caused > 0,
        "{found} events, {caused} after a message"
    );
    browser.must_be_quiet().await
}

#[tokio::test]
async fn paper_shows_the_picture_and_not_the_application() -> Result<()> {
    let (mut browser, _server) = opened_with(Viewport::DESK, "&lesson=figure-7").await?;
    browser.find("#lesson .said").await?;
    let media =
        json!({"media": "print", "features": [{"name": "prefers-color-scheme", "value": "dark"}]});
    browser
        .devtools("Emulation.setEmulatedMedia", media)
        .await?;
    let seen = "return ['.topbar', '.tab-rows', '.pane', 'footer', '.tools', '#lesson-on', '.board', '.log-grid', '.said']\
        .filter(s => document.querySelector(s).checkVisibility())";
    let seen = browser.script(seen).await?;
    ensure!(
        seen == json!([".board", ".log-grid", ".said"]),
        "on paper: {seen}"
    );
    let ground = "return getComputedStyle(document.body).backgroundColor";
    ensure!(browser.script(ground).await? == json!("rgb(255, 255, 255)"));
    browser.screenshot(&artifact("export-print.png")).await?;
    browser.must_be_quiet().await
}
