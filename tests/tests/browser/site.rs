//! The page on a plain web server and in an article: it works below a path, in a frame, and asks no
//! server for anything but its own files.

use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, FileServer, ServerFault, Viewport, artifact, dist};
use serde_json::{Value, json};
use std::path::Path;

/// What `cargo xtask site` adds to the page.
const ALONE: &str = "<head><meta name=\"raftwerk-mode\" content=\"playground\" />";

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

/// Everything that was loaded or asked for, on the page and in its frames.
const ASKED: &str = "return [window, frames[0]]\
    .flatMap(w => w.performance.getEntriesByType('resource').map(e => e.name))";

/// Serves a directory that has the static site in `raftwerk/`.
pub fn serve() -> Result<(FileServer, tempfile::TempDir)> {
    let folder = tempfile::tempdir()?;
    let site = folder.path().join("raftwerk");
    copy(&dist(), &site)?;
    let page = std::fs::read_to_string(site.join("index.html"))?;
    std::fs::write(site.join("index.html"), page.replacen("<head>", ALONE, 1))?;
    std::fs::remove_file(site.join("index.html.gz")).ok();
    std::fs::write(
        folder.path().join("index.html"),
        "<!doctype html><title>Home</title>",
    )?;
    let server = FileServer::start_at(folder.path(), "/some/where/", ServerFault::None)?;
    Ok((server, folder))
}

#[tokio::test]
async fn an_article_shows_a_lesson_and_reaches_nothing_else() -> Result<()> {
    let (server, folder) = serve()?;
    let mut browser = Browser::open(Viewport::DESKTOP).await?;

    // The line is copied from the page itself.
    let lesson = format!("{}raftwerk/index.html?lesson=figure-8", server.url());
    browser.goto(&lesson).await?;
    browser.find("#lesson").await?;
    browser.click("#workbench").await?;
    let kept = "navigator.clipboard.writeText = async line => { window.copied = line }";
    browser.script(kept).await?;
    browser.click("#share-open").await?;
    browser.click("#export-embed").await?;
    let line = browser.wait_for("return window.copied").await?;
    let line = line.as_str().context("embed code")?;
    ensure!(
        !line.contains('\n') && line.starts_with("<iframe src="),
        "{line}"
    );
    let article = format!(
        "<!doctype html><link rel=icon href='data:,'><title>Article</title><p>See for yourself:</p>{line}<p>So it is.</p>"
    );
    std::fs::write(folder.path().join("index.html"), article)?;
    browser.goto(&server.url()).await?;

    let inside = |script: &str| {
        format!("const document = frames[0].document; return (() => {{ {script} }})()")
    };
    browser
        .wait_for(&inside(
            "return document.querySelectorAll('.article [data-role]').length === 5",
        ))
        .await?;
    // It goes on when its reader wants.
    browser
        .wait_for(&inside(
            "const b = document.querySelector('#lesson-do, #lesson-on'); if (b) b.click(); return !!b",
        ))
        .await?;
    browser
        .wait_for("return frames[0].raftwerk.position() > 0")
        .await?;
    browser.screenshot(&artifact("site-article.png")).await?;
    let asked: Vec<String> = serde_json::from_value(browser.script(ASKED).await?)?;
    ensure!(asked.len() > 3, "{asked:?}");
    let foreign = asked
        .iter()
        .find(|address| !address.starts_with(&server.url()));
    ensure!(foreign.is_none(), "asked for {foreign:?}");
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn an_address_that_asks_for_live_gets_no_cluster_in_a_frame() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let mut browser = Browser::open(Viewport::DESKTOP).await?;
    let watch = json!({"source": "window.sockets = 0; const W = WebSocket; \
        window.WebSocket = function (...a) { window.sockets++; return new W(...a) }"});
    browser
        .devtools("Page.addScriptToEvaluateOnNewDocument", watch)
        .await?;
    browser
        .goto(&format!("{}?mode=live&view=embed", server.url()))
        .await?;
    browser.find(".article [data-node='1']").await?;
    ensure!(browser.script("return window.sockets").await? == Value::from(0));
    browser.ensure_no_console_errors().await
}
