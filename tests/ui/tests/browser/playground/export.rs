//! Exporting images and events, and printing.

use super::helpers::{
    NEXT_PAINT, leader, open_playground, open_playground_with, open_tab, put, resize, share,
    speed_up, wait_for_outcome,
};
use anyhow::{Context, Result, ensure};
use fantoccini::wd::{PrintConfiguration, PrintSize};
use raftwerk_tests::{Browser, FileServer, Viewport, artifact, until};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;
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
    browser.wait_for_text(".restart text", "Restart").await?;
    let svg = saved(&browser).await?;
    ensure!(svg.contains(&format!("S{follower} crashes.")) && !svg.contains(">Restart<"));
    browser.click("#share-open").await?;
    let field = browser.find("#share-remark").await?;
    field.send_keys("Four are enough.").await?;
    browser.press("Escape").await?;
    browser.wait_for_text("#remark", "Four are enough.").await?;
    ensure!(saved(&browser).await?.contains("Four are enough."));
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn events_export_as_text_json_and_shiviz() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    put(&browser, 1, leader, "city", "Basel").await?;
    wait_for_outcome(&browser, "Basel", "ok").await?;
    browser.click("#play").await?;
    browser.click("[data-action=crash]").await?;
    let directory = download_dir(&browser).await?;
    let text = download(&browser, directory.path(), "#export-text", "raftwerk.txt").await?;
    let text = String::from_utf8(text)?;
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
    for export in [&text, &json!(data).to_string(), &log] {
        for part in ["leader", "put city=Basel", &format!("S{leader} crashes")] {
            ensure!(export.contains(part), "no {part} in {export}");
        }
    }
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

/// Opens a run in which every log has each of these writes, and pauses it.
async fn run_with_writes(query: &str, writes: &[(&str, &str)]) -> Result<(Browser, FileServer)> {
    let (browser, server) = open_playground_with(Viewport::DESKTOP, query).await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    for (key, value) in writes {
        put(&browser, 1, leader, key, value).await?;
        wait_for_outcome(&browser, value, "ok").await?;
        let is_everywhere = format!(
            "return [...document.querySelectorAll('.log-row')].every(row => row.textContent.includes('{value}'))"
        );
        browser.wait_for(&is_everywhere).await?;
    }
    browser.click("#play").await?;
    Ok((browser, server))
}

#[tokio::test]
async fn image_shows_each_entry_in_full() -> Result<()> {
    let writes = [("city", "Basel"), ("balance", "WWW100")];
    let (mut browser, _server) = run_with_writes("", &writes).await?;
    let directory = download_dir(&browser).await?;
    let svg = download(&browser, directory.path(), "#export-svg", "raftwerk.svg").await?;
    let svg = json!(String::from_utf8(svg)?);
    for (key, value) in writes {
        // In the logs, a label follows its cell's rectangle.
        let fitting = format!(
            "const box = document.body.appendChild(document.createElement('div')); box.innerHTML = {svg}; \
             const count = [...box.querySelectorAll(':scope > svg > g > rect + text')].filter(text => \
                text.textContent === '{key}={value}' \
                    && text.getBBox().width < text.previousSibling.getBBox().width).length; \
             box.remove(); return count"
        );
        let fitting = browser.script(&fitting).await?;
        ensure!(fitting == 5, "{key}={value} fits in {fitting} logs");
    }
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn image_shows_the_space_time_diagram_while_it_is_open() -> Result<()> {
    let (mut browser, _server) = run_with_writes("", &[("city", "Basel")]).await?;
    open_tab(&browser, "time").await?;
    browser.find(".spacetime canvas[width]").await?;
    let directory = download_dir(&browser).await?;
    let svg = download(&browser, directory.path(), "#export-svg", "raftwerk.svg").await?;
    let svg = String::from_utf8(svg)?;
    ensure!(svg.contains("data:image/png") && svg.matches(">S5<").count() == 1);
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn state_column_counts_and_lists_the_other_keys() -> Result<()> {
    let (mut browser, _server) = run_with_writes("", &[("a", "A1"), ("b", "B2")]).await?;
    browser.click("#play").await?;
    let state = ".log-state[title='a=A1\\a b=B2']";
    browser.wait_for_text(state, "+1").await?;
    browser.ensure_no_console_errors().await
}

/// Prints the page, and returns the PDF's text. A form feed ends each page.
async fn printed_text(browser: &Browser, size: PrintSize) -> Result<String> {
    let options = PrintConfiguration::builder().size(size).build();
    let options = options.ok().context("invalid paper size")?;
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("print.pdf");
    std::fs::write(&path, browser.client.print(options).await?)?;
    let output = Command::new("pdftotext").arg(&path).arg("-").output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

#[tokio::test]
async fn printout_has_all_nine_logs_on_one_page() -> Result<()> {
    let (mut browser, _server) = run_with_writes("&nodes=9", &[("city", "Basel")]).await?;
    browser.prefer(&[("prefers-color-scheme", "dark")]).await?;
    // The space-time diagram hides the logs on the screen.
    for (width, height, tab) in [
        (1920, 1000, "node"),
        (1280, 800, "time"),
        (844, 390, "node"),
        (390, 664, "node"),
    ] {
        resize(&browser, width, height).await?;
        open_tab(&browser, tab).await?;
        for size in [PrintSize::A4, PrintSize::US_LETTER] {
            let text = printed_text(&browser, size).await?;
            ensure!(
                text.matches("no-op").count() >= 9
                    && text.matches("city=Basel").count() >= 9
                    && text.matches('\x0c').count() == 1
                    && !text.contains("Partition"),
                "{width}x{height}: {text}"
            );
        }
    }
    let paper = "dispatchEvent(new Event('beforeprint')); \
        return document.querySelector('#printout rect').getAttribute('fill')";
    ensure!(browser.script(paper).await? == "#ffffff");
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn printing_leaves_the_logs_where_they_were() -> Result<()> {
    let values = Vec::from_iter((10..15).map(|number| format!("v{number}")));
    let writes = Vec::from_iter(values.iter().map(|value| ("city", value.as_str())));
    let (mut browser, _server) = run_with_writes("", &writes).await?;
    let logs = "const logs = document.querySelector('.log-scroll'); return [logs.scrollLeft, logs.textContent]";
    for scrolls_back in [false, true] {
        if scrolls_back {
            let scroll = "document.querySelector('.log-scroll').scrollLeft = 100";
            browser.script(scroll).await?;
            browser.find("#logs-latest").await?;
        }
        let before = browser.script(logs).await?;
        printed_text(&browser, PrintSize::A4).await?;
        browser.script(NEXT_PAINT).await?;
        let after = browser.script(logs).await?;
        ensure!(before[0] != 0 && after == before, "{before}, then {after}");
    }
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn a_refused_copy_is_not_confirmed() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    let refuse = "navigator.clipboard.writeText = () => Promise.reject(new Error('denied'))";
    browser.script(refuse).await?;
    share(&browser, "#export-embed").await?;
    browser.wait_for_text(".toast", "<iframe").await?;
    share(&browser, "#copy-link").await?;
    browser.wait_for_text(".toast", "Could not copy").await?;
    browser.ensure_no_console_errors().await
}
