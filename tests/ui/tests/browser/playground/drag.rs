//! Dragging nodes, and staging the paper's Figure 8 that way.

use super::helpers::position;
use anyhow::{Result, ensure};
use fantoccini::Locator;
use raftwerk_tests::{Browser, FileServer, Viewport, artifact, dist};
use serde_json::json;

/// Presses Pause once the page shows `css`, and sets `hasPaused`. The page itself watches, so that a
/// slow driver cannot miss the moment.
async fn pause_at(browser: &Browser, css: &str) -> Result<()> {
    let script = format!(
        "window.hasPaused = false; (function watch() {{ \
         if (!document.querySelector({css:?})) return requestAnimationFrame(watch); \
         document.getElementById('play').click(); hasPaused = true }})()"
    );
    browser.script(&script).await.map(drop)
}

/// A new run, paused once S5 has committed its no-op.
async fn paused(viewport: Viewport) -> Result<(Browser, FileServer)> {
    let server = FileServer::start(&dist())?;
    let browser = Browser::open(viewport).await?;
    browser.goto(&(server.url() + "?mode=playground")).await?;
    browser.click("#new-run").await?;
    pause_at(&browser, ".node[data-node='5'][data-commit='1']").await?;
    browser.wait_for("return hasPaused").await?;
    Ok((browser, server))
}

async fn resting_center(browser: &Browser, node: u64) -> Result<(f64, f64)> {
    browser
        .find(".stage:not(.sliding) .board:not(.dragging)")
        .await?;
    browser.node_center(node).await
}

/// Puts a finger on a node, and moves it without letting go.
async fn hold(browser: &Browser, node: u64, to: (f64, f64)) -> Result<()> {
    let from = resting_center(browser, node).await?;
    // The first move is vertical, which elsewhere scrolls the page.
    for (kind, (x, y)) in [
        ("touchStart", from),
        ("touchMove", (from.0, from.1 - 40.0)),
        ("touchMove", to),
    ] {
        let touch = json!({"type": kind, "touchPoints": [{"x": x, "y": y}]});
        browser.devtools("Input.dispatchTouchEvent", touch).await?;
    }
    Ok(())
}

async fn release(browser: &Browser) -> Result<()> {
    let touch = json!({"type": "touchEnd", "touchPoints": []});
    browser
        .devtools("Input.dispatchTouchEvent", touch)
        .await
        .map(drop)
}

#[tokio::test]
async fn finger_previews_a_change_and_makes_it_on_release() -> Result<()> {
    let (mut browser, _server) = paused(Viewport::PHONE).await?;
    let before = position(&browser).await?;
    hold(&browser, 5, (20.0, 100.0)).await?;
    browser
        .wait_for_text(".above .drop-preview", "Cut off S5")
        .await?;
    ensure!(position(&browser).await? == before);
    release(&browser).await?;
    browser.find(".island[data-group='5']").await?;

    hold(&browser, 4, resting_center(&browser, 5).await?).await?;
    browser.wait_for_text(".island.joined", "2 of 5").await?;
    browser.press("Escape").await?;
    release(&browser).await?;
    browser.find(".island[data-group='5']").await?;

    hold(&browser, 1, resting_center(&browser, 3).await?).await?;
    release(&browser).await?;
    browser.find(".link.both[data-link='1-3']").await?;
    hold(&browser, 5, resting_center(&browser, 2).await?).await?;
    release(&browser).await?;
    browser
        .find(".stage:not(:has(.island)) .link.both[data-link='1-3']")
        .await?;
    browser.ensure_no_console_errors().await
}

/// Operates the playground, and counts each click or drag.
struct Lecturer<'a> {
    browser: &'a Browser,
    clicks: u32,
}

impl Lecturer<'_> {
    async fn click(&mut self, css: &str) -> Result<()> {
        self.clicks += 1;
        self.browser.click(css).await
    }

    async fn drag(&mut self, node: u64, to: (f64, f64)) -> Result<()> {
        self.clicks += 1;
        let before = position(self.browser).await?;
        self.browser
            .drag(resting_center(self.browser, node).await?, to)
            .await?;
        self.browser
            .find(&format!("#position:not([data-position='{before}'])"))
            .await
            .map(drop)
    }

    async fn join(&mut self, nodes: &[u64], other: u64) -> Result<()> {
        for node in nodes {
            self.drag(*node, resting_center(self.browser, other).await?)
                .await?;
        }
        Ok(())
    }

    async fn time_out(&mut self, node: u64) -> Result<()> {
        resting_center(self.browser, node).await?;
        self.click(&format!(".node[data-node='{node}'] .body"))
            .await?;
        self.browser.wait_for_text(".menu", "Time out now").await?;
        let item = Locator::XPath("//button[span='Time out now']");
        self.clicks += 1;
        Ok(self.browser.client.find(item).await?.click().await?)
    }

    async fn play_until(&mut self, css: &str) -> Result<()> {
        pause_at(self.browser, css).await?;
        self.click("#play").await?;
        self.clicks += 1;
        self.browser.wait_for("return hasPaused").await.map(drop)
    }

    /// Waits until the nodes have entries of these terms at index 2.
    async fn sees(&self, terms: &str) -> Result<()> {
        let term =
            "document.querySelector(`[data-log='${node}'][data-entry='2']`)?.dataset.term ?? '-'";
        let script =
            format!("return /^{terms}$/.test([1, 2, 3, 4, 5].map(node => {term}).join(''))");
        self.browser.wait_for(&script).await.map(drop)
    }
}

#[tokio::test]
async fn figure_8_takes_at_most_30_clicks() -> Result<()> {
    let (browser, _server) = paused(Viewport::DESKTOP).await?;
    let mut lecturer = Lecturer {
        browser: &browser,
        // New run and Pause.
        clicks: 2,
    };
    // (a) and (b): a minority has x=1, and the next leader has another entry at its index.
    lecturer.drag(5, (60.0, 180.0)).await?;
    lecturer.join(&[4], 5).await?;
    lecturer.click("[data-action=write]").await?;
    lecturer.time_out(1).await?;
    lecturer.play_until(".node.leader[data-node='1']").await?;
    lecturer.join(&[2, 3], 5).await?;
    lecturer.play_until(".node.follower[data-node='5']").await?;
    lecturer.sees("2--11").await?;
    // (c): a majority has x=1, but no node commits it.
    lecturer.time_out(5).await?;
    lecturer
        .play_until("[data-entry='2']:is([data-log='2'], [data-log='3'])")
        .await?;
    lecturer.sees("2(1.|.1)11").await?;
    browser
        .find(".node.leader[data-node='5'][data-commit='1']")
        .await?;
    browser.screenshot(&artifact("figure-8-c.png")).await?;
    // (d): it is overwritten.
    lecturer.join(&[2, 3], 1).await?;
    lecturer.play_until(".node.follower[data-node='1']").await?;
    lecturer.time_out(1).await?;
    lecturer.click("#play").await?;
    lecturer.sees("22211").await?;
    browser.find("#tab-checks:not(.violated)").await?;
    println!("{} clicks", lecturer.clicks);
    ensure!(lecturer.clicks <= 30);
    Ok(())
}

#[tokio::test]
async fn drop_on_a_live_cluster_only_selects() -> Result<()> {
    let (nodes, _) = raftwerk_tests::cluster()?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    raftwerk_tests::cli(&nodes.url(1), &["put", "city", "Basel"])?;
    browser.goto(&nodes.url(1)).await?;
    browser.wait_for_text("#live-status", "3 of 3").await?;
    browser.click("#arm").await?;
    browser.find(".stage.draggable").await?;
    browser
        .drag(browser.node_center(3).await?, (20.0, 100.0))
        .await?;
    browser.wait_for_text("[data-action=cut-off]", "S3").await?;
    browser
        .click(".stage:not(:has(.island)) [data-action=cut-off]")
        .await?;
    browser.find(".island[data-group='3']").await.map(drop)
}
