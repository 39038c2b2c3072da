//! Tests of the browser harness itself: input reaches the page, errors are detected, and no process
//! leaks.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, FileServer, Viewport, until_true};

/// A page that logs the input events that it receives.
const PAGE: &str = r#"<!doctype html><title>rig</title><link rel="icon" href="data:,">
<style>body{margin:0} #a{position:absolute;left:40px;top:40px;width:100px;height:100px}</style>
<div id="a"></div><p id="log"></p><script>
const log = document.getElementById("log");
for (const kind of ["keydown", "pointerdown", "pointermove", "pointerup"])
  addEventListener(kind, e => log.append(
    kind + ":" + (e.key ? (e.ctrlKey ? "^" : "") + e.key : e.pointerType + e.buttons) + " "));
</script>"#;

async fn opened(viewport: Viewport) -> Result<(Browser, FileServer, tempfile::TempDir)> {
    let directory = tempfile::tempdir()?;
    std::fs::write(directory.path().join("index.html"), PAGE)?;
    let server = FileServer::start(directory.path())?;
    let browser = Browser::open(viewport).await?;
    browser.goto(&server.url()).await?;
    Ok((browser, server, directory))
}

#[tokio::test]
async fn keyboard_and_mouse_events_arrive() -> Result<()> {
    let (browser, _server, _directory) = opened(Viewport::DESKTOP).await?;
    browser.press("ArrowLeft").await?;
    browser.wait_for_text("#log", "keydown:ArrowLeft").await?;
    browser.press("Control+z").await?;
    browser.wait_for_text("#log", "keydown:^z").await?;
    // The page logs each pointer event with its pointer type and its pressed buttons (1 or 0).
    browser.drag((90.0, 90.0), (300.0, 200.0)).await?;
    browser
        .wait_for_text("#log", "pointerdown:mouse1 pointermove:mouse1")
        .await?;
    browser.wait_for_text("#log", "pointerup:mouse0").await?;
    ensure!(browser.center("#a").await? == (90.0, 90.0));
    Ok(())
}

#[tokio::test]
async fn touch_events_arrive() -> Result<()> {
    let (browser, _server, _directory) = opened(Viewport::PHONE).await?;
    browser.tap("#a").await?;
    browser.wait_for_text("#log", "pointerdown:touch1").await?;
    browser.wait_for_text("#log", "pointerup:touch0").await
}

#[tokio::test]
async fn window_errors_are_detected() -> Result<()> {
    let (mut browser, _server, _directory) = opened(Viewport::DESKTOP).await?;
    let grow = "new ResizeObserver(() => { a.style.width = '200px' }).observe(a)";
    browser.script(grow).await?;
    until_true("the error", async || {
        Ok(browser.ensure_no_console_errors().await.is_err())
    })
    .await
}

#[tokio::test]
async fn console_errors_are_detected_and_the_browser_exits() -> Result<()> {
    let (mut browser, _server, _directory) = opened(Viewport::DESKTOP).await?;
    browser.ensure_no_console_errors().await?;
    browser
        .script("setTimeout(() => { throw new Error('as planned') })")
        .await?;
    until_true("the error on the console", async || {
        let lines = browser.console().await?;
        Ok(lines
            .iter()
            .any(|line| line.level == "SEVERE" && line.text.contains("as planned")))
    })
    .await?;
    ensure!(browser.ensure_no_console_errors().await.is_err());
    let id = browser
        .process_id()
        .context("chromedriver did not report the browser's process ID")?;
    drop(browser);
    until_true("the browser exits", async || {
        Ok(!Path::new("/proc").join(id.to_string()).join("exe").exists())
    })
    .await
}
