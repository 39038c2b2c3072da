//! Exporting images and events, and printing.

use super::helpers::{leader, open_playground, open_playground_with, share, speed_up};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, until};
use serde_json::{Value, json};
use std::path::Path;
use tempfile::TempDir;

/// Directs the browser's downloads to a new temporary directory.
async fn download_dir(browser: &Browser) -> Result<TempDir> {
    let directory = tempfile::tempdir()?;
    let params = json!({"behavior": "allow", "downloadPath": directory.path()});
    browser
        .devtools("Browser.setDownloadBehavior", params)
        .await?;
    Ok(directory)
}

/// Clicks an export button and returns the downloaded file.
async fn download(browser: &Browser, directory: &Path, id: &str, name: &str) -> Result<Vec<u8>> {
    share(browser, id).await?;
    until(name, async || {
        let saved = std::fs::read(directory.join(name)).ok();
        Ok(saved.filter(|bytes| !bytes.is_empty()))
    })
    .await
}

#[tokio::test]
async fn image_export_is_standalone() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    leader(&browser).await?;
    browser.press("Space").await?;
    browser.screenshot(&artifact("export-page.png")).await?;
    let directory = download_dir(&browser).await?;
    let svg = download(&browser, directory.path(), "#export-svg", "raftwerk.svg").await?;
    let svg = String::from_utf8(svg)?;
    // The SVG must not depend on the page's classes, CSS variables or other files.
    for dependency in ["class=", "var(", "href=", "data-"] {
        ensure!(!svg.contains(dependency), "{dependency} in {svg}");
    }
    for node in 1..=5 {
        ensure!(
            svg.matches(&format!(">S{node}<")).count() >= 2,
            "S{node} on the stage and in the logs"
        );
    }
    // The first term's color is resolved on both the stage and the logs.
    ensure!(svg.contains("rgb(28, 111, 209)") && svg.contains("#1c6fd1"));
    std::fs::write(artifact("export.svg"), &svg)?;
    let png = download(&browser, directory.path(), "#export-png", "raftwerk.png").await?;
    ensure!(
        png.starts_with(b"\x89PNG") && png.len() > 20_000,
        "{} bytes",
        png.len()
    );
    std::fs::write(artifact("export.png"), &png)?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn image_caption_is_the_remark_or_last_fault() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let follower = leader(&browser).await? % 5 + 1;
    // Pause, select the follower and crash it.
    for key in ["Space", &follower.to_string(), "x"] {
        browser.press(key).await?;
    }
    let saved = async |browser: &Browser| -> Result<String> {
        let directory = download_dir(browser).await?;
        let svg = download(browser, directory.path(), "#export-svg", "raftwerk.svg").await?;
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
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn events_export_as_text_json_and_shiviz() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    leader(&browser).await?;
    browser.press("Space").await?;
    let directory = download_dir(&browser).await?;
    let text = download(&browser, directory.path(), "#export-text", "raftwerk.txt").await?;
    let text = String::from_utf8(text)?;
    ensure!(text.contains("leader"), "{text}");
    let data = download(&browser, directory.path(), "#export-json", "raftwerk.json").await?;
    let data: Value = serde_json::from_slice(&data)?;
    let data = data.as_array().context("expected a list")?;
    ensure!(data.len() == text.lines().count());
    let log = download(
        &browser,
        directory.path(),
        "#export-shiviz",
        "raftwerk-shiviz.log",
    )
    .await?;
    let log = String::from_utf8(log)?;
    // Each event takes two lines: its description, and then its host and vector clock.
    ensure!(log.lines().count() == 2 * data.len());
    // ShiViz's default regular expression matches every event, and some clocks include other nodes.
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
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn print_layout_hides_the_controls() -> Result<()> {
    // Only a stage with a moved node has `.tools`.
    let (mut browser, _server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=figure-7&at=1.250.500").await?;
    browser.find("#lesson .said").await?;
    let media =
        json!({"media": "print", "features": [{"name": "prefers-color-scheme", "value": "dark"}]});
    browser
        .devtools("Emulation.setEmulatedMedia", media)
        .await?;
    let visible = "return ['.topbar', '.tab-rows', '.pane', 'footer', '.tools', '#lesson-on', '.board', '.log-grid', '.said']\
        .filter(s => document.querySelector(s).checkVisibility())";
    let visible = browser.script(visible).await?;
    ensure!(
        visible == json!([".board", ".log-grid", ".said"]),
        "on paper: {visible}"
    );
    let background = "return getComputedStyle(document.body).backgroundColor";
    ensure!(browser.script(background).await? == json!("rgb(255, 255, 255)"));
    browser.screenshot(&artifact("export-print.png")).await?;
    browser.ensure_no_console_errors().await
}
