//! The bundled UI starts under any path, and explains the failure when it cannot start.

use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, FileServer, ServerFault, Viewport, artifact, dist};

#[tokio::test]
async fn starts_without_console_errors() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let mut browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&server.url()).await?;
    browser.find("#app > *:not(#boot)").await?;
    let size = browser.script("return [innerWidth, innerHeight]").await?;
    ensure!(
        size == serde_json::json!([1440, 900]),
        "the window is {size}"
    );
    let loading = browser
        .script("return document.getElementById('boot') !== null")
        .await?;
    ensure!(loading == false, "the loading note is still there");
    browser.screenshot(&artifact("page-desk.png")).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn starts_on_a_phone_under_a_subpath() -> Result<()> {
    let server = FileServer::start_at(&dist(), "/some/where/", ServerFault::None)?;
    let mut browser = Browser::open(Viewport::PHONE).await?;
    browser.goto(&server.url()).await?;
    browser.find("#app > *:not(#boot)").await?;
    let width = browser.script("return innerWidth").await?;
    ensure!(width == Viewport::PHONE.width, "the window is {width} wide");
    browser.screenshot(&artifact("page-phone.png")).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn startup_failure_is_explained() -> Result<()> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    for defect in [
        ServerFault::Missing(".wasm"),
        ServerFault::Garbled(".wasm"),
        ServerFault::Missing(".js"),
        ServerFault::Garbled(".js"),
    ] {
        let server = FileServer::start_at(&dist(), "/", defect.clone())?;
        browser.goto(&server.url()).await?;
        let shown = browser
            .wait_for_text("#boot-error", "could not start")
            .await;
        shown.with_context(|| format!("{defect:?}"))?;
        let detail = browser.find("#boot-error code").await?.text().await?;
        ensure!(detail.len() > 10, "{defect:?} is explained by {detail:?}");
        browser.screenshot(&artifact("page-error.png")).await?;
    }
    Ok(())
}

#[tokio::test]
async fn browser_without_css_nesting_is_told_the_required_version() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let browser = Browser::open(Viewport::PHONE).await?;
    let source = "Object.defineProperty(CSSStyleRule.prototype, 'cssRules', {value: []})";
    let script = serde_json::json!({ "source": source });
    browser
        .devtools("Page.addScriptToEvaluateOnNewDocument", script)
        .await?;
    browser.goto(&server.url()).await?;
    browser.wait_for_text("#boot-error", "iOS 17.2").await
}
