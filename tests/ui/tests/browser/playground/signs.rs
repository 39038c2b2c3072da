//! Every node state has a visible indicator, and impossible actions are not offered.

use super::helpers::{
    leader, open_playground, open_playground_with, open_tab, set_field, speed_up, wait_for_outcome,
};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, until};
use serde_json::json;

/// Advances a lesson until an element that matches `css` appears.
async fn advance_until(browser: &Browser, css: &str) -> Result<()> {
    until(css, async || {
        let script = format!(
            "document.querySelector('#lesson-do, #lesson-on')?.click(); \
             return document.querySelector(\"{css}\") !== null"
        );
        Ok((browser.script(&script).await? == json!(true)).then_some(()))
    })
    .await
}

#[tokio::test]
async fn removed_node_and_snapshot_are_in_the_legend() -> Result<()> {
    let (mut browser, server) = open_playground_with(Viewport::DESKTOP, "&lesson=removed").await?;
    speed_up(&browser).await?;
    advance_until(&browser, ".node.outside").await?;
    browser
        .wait_for_text(".node.outside", "not a member")
        .await?;
    browser.press("Escape").await?;
    browser.wait_for_text("#inspector", "not a member").await?;
    browser.screenshot(&artifact("signs-removed.png")).await?;
    browser.press("?").await?;
    for label in ["not a member", "learner", "overwritten"] {
        browser
            .wait_for_text("[role='dialog'] .signs", label)
            .await?;
    }
    let undrawn = "return [...document.querySelectorAll('.signs dt')]\
        .filter(dt => !dt.querySelector('svg > g, .cell, .snapshot')?.getBoundingClientRect().width).length";
    ensure!(
        browser.script(undrawn).await? == json!(0),
        "a sign is not drawn"
    );
    browser.press("Escape").await?;
    browser
        .goto(&format!("{}?lesson=conflicting-snapshot", server.url()))
        .await?;
    browser.find("#lesson").await?;
    speed_up(&browser).await?;
    advance_until(&browser, ".log-row .snapshot").await?;
    browser.screenshot(&artifact("signs-snapshot.png")).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn long_value_expands_on_click() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    let value = "0123456789".repeat(8);
    for (id, value) in [("kv-op", "put"), ("kv-key", "long"), ("kv-value", &value)] {
        set_field(&browser, id, value).await?;
    }
    browser.click("#kv-send").await?;
    wait_for_outcome(&browser, "put long", "ok").await?;
    set_field(&browser, "kv-op", "get").await?;
    browser.click("#kv-send").await?;
    wait_for_outcome(&browser, "get long", "ok").await?;
    browser.press("Space").await?;
    browser.script("document.activeElement.blur()").await?;
    browser.press(&leader.to_string()).await?;
    for (name, selector) in [
        ("clients", "#kv-answers .answer"),
        ("node", "#inspector .store .value"),
    ] {
        open_tab(&browser, name).await?;
        let expand_button = format!("{selector} button[aria-expanded='false']");
        browser.find(&expand_button).await?;
        browser.click(&expand_button).await?;
        browser.wait_for_text(selector, &value).await?;
    }
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn oversized_key_is_rejected() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    let field = browser.find(".action-bar [name=key]").await?;
    field.send_keys(&"7".repeat(300)).await?;
    browser.click("[data-action=write]").await?;
    browser.wait_for_text(".toast", "accepts at most").await?;
    browser.find(".stage .clients:not(:has(.client))").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn crashed_node_offers_only_valid_actions() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    browser.press("Space").await?;
    browser.press(&(leader % 5 + 1).to_string()).await?;
    browser.wait_for_text("#inspector", "Make leader").await?;
    browser.press("x").await?;
    browser.wait_for_text("#inspector", "Restart").await?;
    let text = browser.find("#inspector").await?.text().await?;
    ensure!(
        !text.contains("Make leader") && !text.contains("ptional rule"),
        "{text}"
    );
    // Selecting another node scrolls the inspector back to the top.
    browser
        .script("document.querySelector('.side-card .pane').scrollTop = 400")
        .await?;
    browser.press(&leader.to_string()).await?;
    browser
        .wait_for("return document.querySelector('.side-card .pane').scrollTop === 0")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn missing_clients_are_explained() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=cold-start").await?;
    browser.find("#lesson").await?;
    browser.press("w").await?;
    browser.wait_for_text(".toast", "has no clients").await?;
    open_tab(&browser, "clients").await?;
    browser.wait_for_text(".kv", "has no clients").await?;
    browser.ensure_no_console_errors().await
}

/// The relative luminance of an `rgb(...)` color, as WCAG defines it.
fn luminance(color: &str) -> Result<f64> {
    let numbers = color.trim_start_matches("rgb(").trim_end_matches(')');
    let channel = |text: &str| -> Result<f64> {
        let channel = text.trim().parse::<f64>()? / 255.0;
        Ok(if channel <= 0.039_28 {
            channel / 12.92
        } else {
            ((channel + 0.055) / 1.055).powf(2.4)
        })
    };
    let channels = numbers
        .split(',')
        .map(channel)
        .collect::<Result<Vec<f64>>>()?;
    let [red, green, blue] = channels.as_slice() else {
        anyhow::bail!("{color} is not an opaque RGB color");
    };
    Ok(0.2126 * red + 0.7152 * green + 0.0722 * blue)
}

#[tokio::test]
async fn active_links_have_enough_contrast() -> Result<()> {
    let (browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    leader(&browser).await?;
    for theme in ["light", "dark"] {
        browser.prefer(&[("prefers-color-scheme", theme)]).await?;
        let colors = "return [getComputedStyle(document.querySelector('.link.used .line')).stroke, \
            getComputedStyle(document.body).backgroundColor]";
        let colors: Vec<String> = serde_json::from_value(browser.script(colors).await?)?;
        let line = luminance(&colors[0])?;
        let background = luminance(&colors[1])?;
        let contrast = (line.max(background) + 0.05) / (line.min(background) + 0.05);
        ensure!(contrast >= 3.0, "{theme}: {contrast:.2} to 1");
    }
    Ok(())
}

#[tokio::test]
async fn log_cells_print_their_term() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=figure-7").await?;
    speed_up(&browser).await?;
    advance_until(&browser, ".cell[data-term='7']").await?;
    let numbered = "return [...document.querySelectorAll('.cell[data-term]')] \
        .every(cell => cell.innerText.endsWith(cell.dataset.term))";
    ensure!(browser.script(numbered).await? == json!(true));
    browser
        .ensure_no_console_errors()
        .await
        .context("console errors")
}
