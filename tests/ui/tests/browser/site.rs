//! The web UI as a static site and as an embed. It works under a subpath and in a frame, and
//! requests only its own files.

use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, FileServer, ServerFault, Viewport, artifact, dist};
use serde_json::{Value, json};
use std::path::Path;

/// The marker that `cargo xtask site` adds to `index.html`.
const STATIC_SITE_HEAD: &str = "<head><meta name=\"raftwerk-mode\" content=\"playground\" />";

fn copy(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy(&entry.path(), &target)?;
        } else {
            std::fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// Lists the URL of every resource that the page and its frame have requested.
const LIST_REQUESTS: &str = "return [window, frames[0]]\
    .flatMap(w => w.performance.getEntriesByType('resource').map(e => e.name))";

/// Serves a directory that has the static site in `raftwerk/`.
pub fn serve() -> Result<(FileServer, tempfile::TempDir)> {
    let directory = tempfile::tempdir()?;
    let site = directory.path().join("raftwerk");
    copy(&dist(), &site)?;
    let page = std::fs::read_to_string(site.join("index.html"))?;
    std::fs::write(
        site.join("index.html"),
        page.replacen("<head>", STATIC_SITE_HEAD, 1),
    )?;
    std::fs::remove_file(site.join("index.html.gz")).ok();
    std::fs::write(
        directory.path().join("index.html"),
        "<!doctype html><title>Home</title>",
    )?;
    let server = FileServer::start_at(directory.path(), "/some/where/", ServerFault::None)?;
    Ok((server, directory))
}

#[tokio::test]
async fn embedded_lesson_plays_without_third_party_requests() -> Result<()> {
    let (server, directory) = serve()?;
    let mut browser = Browser::open(Viewport::DESKTOP).await?;

    // Copy the embed code from the Share panel, and put it in an article.
    let lesson = format!("{}raftwerk/index.html?lesson=figure-8", server.url());
    browser.goto(&lesson).await?;
    browser.find("#lesson").await?;
    browser.click("#workbench").await?;
    let capture_clipboard =
        "navigator.clipboard.writeText = async line => { window.copied = line }";
    browser.script(capture_clipboard).await?;
    browser.click("#share-open").await?;
    browser.click("#export-embed").await?;
    let snippet = browser.wait_for("return window.copied").await?;
    let snippet = snippet.as_str().context("embed code")?;
    ensure!(
        !snippet.contains('\n') && snippet.starts_with("<iframe src="),
        "{snippet}"
    );
    let article = format!(
        "<!doctype html><link rel=icon href='data:,'><title>Article</title><p>See for yourself:</p>{snippet}<p>So it is.</p>"
    );
    std::fs::write(directory.path().join("index.html"), article)?;
    browser.goto(&server.url()).await?;

    let in_frame = |script: &str| {
        format!("const document = frames[0].document; return (() => {{ {script} }})()")
    };
    browser
        .wait_for(&in_frame(
            "return document.querySelectorAll('.article [data-role]').length === 5",
        ))
        .await?;
    // The embedded lesson advances when its button is clicked.
    browser
        .wait_for(&in_frame(
            "const b = document.querySelector('#lesson-do, #lesson-on'); if (b) b.click(); return !!b",
        ))
        .await?;
    browser
        .wait_for("return frames[0].raftwerk.position() > 0")
        .await?;
    browser.screenshot(&artifact("site-article.png")).await?;
    let requests: Vec<String> = serde_json::from_value(browser.script(LIST_REQUESTS).await?)?;
    ensure!(requests.len() > 3, "{requests:?}");
    let foreign = requests
        .iter()
        .find(|address| !address.starts_with(&server.url()));
    ensure!(foreign.is_none(), "asked for {foreign:?}");
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn embedded_view_never_connects_to_a_live_cluster() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let mut browser = Browser::open(Viewport::DESKTOP).await?;
    let count_sockets = json!({"source": "window.sockets = 0; const W = WebSocket; \
        window.WebSocket = function (...a) { window.sockets++; return new W(...a) }"});
    browser
        .devtools("Page.addScriptToEvaluateOnNewDocument", count_sockets)
        .await?;
    browser
        .goto(&format!("{}?mode=live&view=embed", server.url()))
        .await?;
    browser.find(".article [data-node='1']").await?;
    ensure!(browser.script("return window.sockets").await? == Value::from(0));
    browser.ensure_no_console_errors().await
}
