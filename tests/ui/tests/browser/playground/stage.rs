//! Stage gestures: moving nodes, resetting the layout, and how these interact with other input.

use super::helpers::{leader, open_playground, open_playground_with, open_stage, speed_up};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Viewport, until_true};
use serde_json::{Value, json};

async fn link_path(browser: &Browser, link: &str) -> Result<Value> {
    browser
        .script(&format!(
            "return document.querySelector(\"[data-link='{link}'] .line\").getAttribute('d')"
        ))
        .await
}

fn near((x, y): (f64, f64), (to_x, to_y): (f64, f64)) -> bool {
    (x - to_x).hypot(y - to_y) < 3.0
}

#[tokio::test]
async fn alt_drag_and_arrow_keys_move_node() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    leader(&browser).await?;
    browser.press("Space").await?;
    let origin = browser.node_center(3).await?;
    let original_path = link_path(&browser, "2-3").await?;
    // Simulate an Alt-drag by dispatching the pointer events directly.
    let drag = format!(
        "const n = document.querySelector(\"[data-role][data-node='3']\"); \
         const at = (type, dx) => n.dispatchEvent(new PointerEvent(type, {{bubbles: true, \
            pointerId: 1, altKey: true, button: 0, clientX: {x} + dx, clientY: {y}}})); \
         at('pointerdown', 0); at('pointermove', 20); at('pointermove', 70); at('pointerup', 70);",
        x = origin.0,
        y = origin.1
    );
    browser.script(&drag).await?;
    until_true("S3 moved", async || {
        Ok(near(
            browser.node_center(3).await?,
            (origin.0 + 70.0, origin.1),
        ))
    })
    .await?;
    ensure!(
        browser
            .script("return document.querySelectorAll('.link.cut').length")
            .await?
            == json!(0),
        "Alt-drag should not cut a link"
    );
    ensure!(link_path(&browser, "2-3").await? != original_path);
    let s5_origin = browser.node_center(5).await?;
    browser.click_node(5).await?;
    browser.find(".node.selected[data-node='5']").await?;
    browser.press("Shift+ArrowUp").await?;
    until_true("S5 higher", async || {
        let now = browser.node_center(5).await?;
        Ok((now.0 - s5_origin.0).abs() < 3.0 && (5.0..20.0).contains(&(s5_origin.1 - now.1)))
    })
    .await?;
    browser.find(".node.selected[data-node='5']").await?;
    // This button returns all nodes to their places on the ring.
    browser.click("#ring").await?;
    until_true("both on the ring", async || {
        Ok(near(browser.node_center(3).await?, origin)
            && near(browser.node_center(5).await?, s5_origin))
    })
    .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn click_selects_each_node_whatever_its_label() -> Result<()> {
    // Paused just after S5's election, with messages in flight. S2, S4 and S5 have a wide label at
    // their side, which moves the center of their element off the node.
    let run = "?mode=playground#run=2BQcAAQAAAB0AAR262g_Y3eTTBwAAA_EKaA";
    let (mut browser, _server) = open_stage(Viewport::DESKTOP, run).await?;
    browser
        .wait_for_text("[data-label='5']", "leader, writing")
        .await?;
    for node in 1..=5 {
        browser.click_node(node).await?;
        browser
            .find(&format!(".node.selected[data-node='{node}']"))
            .await?;
        // The node's menu could cover the next node.
        browser.press("Escape").await?;
        browser
            .wait_for("return !document.querySelector('.stage .menu')")
            .await?;
    }
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn url_restores_node_positions() -> Result<()> {
    // `at=1.250.500` puts S1 at 25% of the stage's width and 50% of its height.
    let (mut browser, _server) = open_playground_with(Viewport::DESKTOP, "&at=1.250.500").await?;
    let board = "const r = document.querySelector('.board').getBoundingClientRect(); \
        return [r.left + 0.25 * r.width, r.top + 0.5 * r.height]";
    let expected: (f64, f64) = serde_json::from_value(browser.script(board).await?)?;
    ensure!(near(browser.node_center(1).await?, expected));
    browser.find("#ring").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn character_shortcuts_can_be_disabled() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    browser.press("?").await?;
    browser.find("[role='dialog'] .keys").await?;
    browser.press("Escape").await?;
    browser.click("#settings-open").await?;
    browser.click("#letters").await?;
    browser.press("Escape").await?;
    browser.script("document.activeElement.blur()").await?;
    // The help, partition and select-node shortcuts now do nothing.
    browser.press("?").await?;
    browser.press("p").await?;
    browser.press("1").await?;
    let none = "return document.querySelector('[role=\"dialog\"], .picking') === null \
        && document.querySelector('.node.selected') === null";
    ensure!(browser.script(none).await? == json!(true));
    // Other keys still work.
    browser.press("ArrowRight").await?;
    browser.find(".node.selected").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn a_slow_tap_on_restart_restarts_the_node() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::PHONE).await?;
    browser
        .tap("[data-action=crash]:not([aria-disabled])")
        .await?;
    browser.find(".node.crashed .restart").await?;
    // Hold the press for 600 ms, which is longer than the UI's long-press delay.
    let tap = "const button = document.querySelector('.restart'), \
        send = type => button.dispatchEvent(new PointerEvent(type, {bubbles: true, pointerType: 'touch'})); \
        send('pointerdown'); \
        return new Promise(done => setTimeout(() => done(send('pointerup')), 600))";
    browser.script(tap).await?;
    browser
        .wait_for("return !document.querySelector('.node.crashed')")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn stage_follows_a_resize_after_a_menu_was_opened() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    browser.click_node(1).await?;
    browser.find(".menu").await?;
    browser.resize(Viewport::PHONE).await?;
    browser.find(".stage.slim").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn speed_menu_closes_like_other_popovers() -> Result<()> {
    let (browser, _server) = open_playground(Viewport::DESKTOP).await?;
    browser.click("#speed-menu summary").await?;
    browser.click("#skip-idle").await?;
    browser.find("#speed-menu[open]").await?;
    browser.press("Escape").await?;
    browser.click("#speed-menu:not([open]) summary").await?;
    browser.click("#share-open").await?;
    browser.find("#speed-menu:not([open])").await.map(drop)
}

#[tokio::test]
async fn lesson_shows_its_logs_after_the_time_tab() -> Result<()> {
    let (browser, server) = open_playground(Viewport::DESKTOP).await?;
    browser.press("s").await?;
    browser.find(".spacetime").await?;
    browser.goto(&(server.url() + "?lesson=figure-8")).await?;
    browser
        .wait_for("return document.querySelector('.lesson-view .logs-card')?.offsetHeight")
        .await
        .map(drop)
}
