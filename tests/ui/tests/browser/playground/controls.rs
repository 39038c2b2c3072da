//! Manual controls: cutting links, node shortcuts, and each client operation and read mode.

use super::helpers::{leader, open_playground, set_field, speed_up};
use anyhow::{Context, Result};
use raftwerk_tests::{Browser, Viewport, until_true};

/// Clicks the enabled button whose label has this prefix.
async fn press_button(browser: &Browser, prefix: &str) -> Result<()> {
    let script = format!(
        "const b = [...document.querySelectorAll('button')] \
         .find(b => b.textContent.trim().startsWith('{prefix}') && !b.disabled); \
         if (!b) return false; b.click(); return true"
    );
    browser.wait_for(&script).await.map(drop)
}

/// A point one third of the way along a link, where no node or other link overlaps it.
async fn point_on_link(browser: &Browser, link: &str) -> Result<(f64, f64)> {
    let script = format!(
        "const p = document.querySelector(\"[data-link='{link}'] .grip\"); \
         const m = p.getScreenCTM(), q = p.getPointAtLength(p.getTotalLength() / 3); \
         return [m.a * q.x + m.c * q.y + m.e, m.b * q.x + m.d * q.y + m.f]"
    );
    let point = browser.script(&script).await?;
    serde_json::from_value(point).context("expected a point")
}

#[tokio::test]
async fn link_can_be_cut_per_direction_and_healed() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    leader(&browser).await?;
    browser.press("Space").await?;
    until_true("the link is selected", async || {
        let point = point_on_link(&browser, "1-2").await?;
        browser.drag(point, point).await?;
        let selected = "return document.querySelector(\".link.selected[data-link='1-2'], \
                        .link.selected[data-link='2-1']\") !== null";
        Ok(browser.script(selected).await?.as_bool() == Some(true))
    })
    .await?;
    press_button(&browser, "Cut S1").await?;
    browser
        .find(".link.cut:not(.both)[data-link='1-2']")
        .await?;
    browser.find(".link:not(.cut)[data-link='2-1']").await?;
    press_button(&browser, "Cut S2").await?;
    browser.find(".link.both[data-link='1-2']").await?;
    press_button(&browser, "Restore S1").await?;
    browser.find(".link:not(.cut)[data-link='1-2']").await?;
    browser.find(".link.cut[data-link='2-1']").await?;
    browser.press("h").await?;
    browser
        .wait_for("return document.querySelector('.link.cut') === null")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn shortcuts_freeze_time_out_and_isolate_a_node() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    browser.press("Space").await?;
    let node = leader % 5 + 1;
    let node_with = |state: &str| format!("[data-role][data-node='{node}']{state}");
    // A digit selects a node. Z toggles freezing, T fires its election timeout, and I toggles
    // isolation.
    browser.press(&node.to_string()).await?;
    browser.press("z").await?;
    browser
        .find(&node_with("[data-condition='frozen']"))
        .await?;
    browser.press("z").await?;
    browser.find(&node_with("[data-condition='up']")).await?;
    browser.press("t").await?;
    browser
        .find(&node_with("[data-role='pre_candidate']"))
        .await?;
    browser.press("i").await?;
    browser
        .find(&format!(".link.both[data-link='{leader}-{node}']"))
        .await?;
    browser.press("i").await?;
    browser
        .wait_for("return document.querySelector('.link.cut') === null")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn client_form_sends_each_operation() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    leader(&browser).await?;
    let steps: [&[(&str, &str)]; 6] = [
        &[("kv-op", "put"), ("kv-key", "x"), ("kv-value", "1")],
        &[("kv-op", "get"), ("kv-key", "x"), ("kv-read", "leader")],
        &[("kv-op", "get"), ("kv-key", "x"), ("kv-read", "follower")],
        &[("kv-op", "get"), ("kv-key", "x"), ("kv-read", "stale")],
        &[
            ("kv-op", "cas"),
            ("kv-key", "x"),
            ("kv-expect", "1"),
            ("kv-value", "2"),
        ],
        &[("kv-op", "delete"), ("kv-key", "x")],
    ];
    for (done, step) in steps.iter().enumerate() {
        for (id, value) in *step {
            set_field(&browser, id, value).await?;
        }
        browser.click("#kv-send").await?;
        let answers = format!(
            "return document.querySelectorAll('#kv-answers li[data-outcome=\"ok\"]').length > {done}"
        );
        browser.wait_for(&answers).await?;
    }
    browser.ensure_no_console_errors().await
}
