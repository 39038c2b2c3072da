//! The screen of ranges over a simulated cluster.

use super::visit::{opened, set};
use anyhow::Result;
use raftwerk_tests::{Viewport, artifact};

#[tokio::test]
async fn a_range_moves_to_a_new_node_and_its_raft_is_one_click_away() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    browser.click("#ranges-open").await?;
    browser.click("#ranges-join").await?;
    browser.find("#ranges svg .move").await?;
    browser
        .screenshot(&artifact("playground-ranges.png"))
        .await?;
    browser
        .wait_for_text("#decisions", "has 4 replicas, while node 4 has 0")
        .await?;
    browser.click("[data-range='carts']").await?;
    browser.find("[data-role][data-node='4']").await?;
    browser.script("history.back()").await?;
    browser
        .wait_for_text("[data-machine='4']", "carts S4")
        .await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn on_a_phone_a_range_is_added_unless_it_overlaps() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::PHONE).await?;
    browser.tap("#ranges-tool").await?;
    browser.find("#range-name").await?;
    set(&browser, "range-name", "zoo").await?;
    let add = "document.getElementById('range-add').click()";
    browser.script(add).await?;
    browser
        .wait_for_text(".toast", "overlaps range carts")
        .await?;
    set(&browser, "range-from", "z").await?;
    browser.script(add).await?;
    browser.find("[data-range='zoo']").await?;
    browser
        .wait_for("return document.querySelector('.overview').scrollWidth <= innerWidth")
        .await?;
    browser.press("Escape").await?;
    browser.press("Escape").await?;
    browser.find("#ranges-tool").await?;
    browser.must_be_quiet().await
}
