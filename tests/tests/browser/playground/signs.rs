//! Every state has a sign that can be seen, and nothing is offered that cannot be done.

use super::visit::{answered, faster, leader, opened, opened_with, set, tab};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, until};
use serde_json::json;

/// Goes on in a lesson until something is on the page.
async fn until_shown(browser: &Browser, css: &str) -> Result<()> {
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
async fn a_removed_node_and_a_snapshot_are_drawn_and_explained() -> Result<()> {
    let (mut browser, server) = opened_with(Viewport::DESK, "&lesson=removed").await?;
    faster(&browser).await?;
    until_shown(&browser, ".node.outside").await?;
    browser
        .wait_for_text(".node.outside", "not a member")
        .await?;
    browser.press("Escape").await?;
    browser.wait_for_text("#inspector", "not a member").await?;
    browser.screenshot(&artifact("signs-removed.png")).await?;
    browser.press("?").await?;
    for sign in ["not a member", "learner", "overwritten"] {
        browser
            .wait_for_text("[role='dialog'] .signs", sign)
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
    faster(&browser).await?;
    until_shown(&browser, ".log-row .snapshot").await?;
    browser.screenshot(&artifact("signs-snapshot.png")).await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_long_value_is_read_whole_with_one_click() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    faster(&browser).await?;
    let leader = leader(&browser).await?;
    let value = "0123456789".repeat(8);
    for (id, value) in [("kv-op", "put"), ("kv-key", "long"), ("kv-value", &value)] {
        set(&browser, id, value).await?;
    }
    browser.click("#kv-send").await?;
    answered(&browser, "put long", "ok").await?;
    set(&browser, "kv-op", "get").await?;
    browser.click("#kv-send").await?;
    answered(&browser, "get long", "ok").await?;
    browser.press("Space").await?;
    browser.script("document.activeElement.blur()").await?;
    browser.press(&leader.to_string()).await?;
    for (name, place) in [
        ("clients", "#kv-answers .answer"),
        ("node", "#inspector .store .value"),
    ] {
        tab(&browser, name).await?;
        let rest = format!("{place} button[aria-expanded='false']");
        browser.find(&rest).await?;
        browser.click(&rest).await?;
        browser.wait_for_text(place, &value).await?;
    }
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_key_that_is_too_long_is_rejected_and_not_cut() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    let field = browser.find(".action-bar [name=key]").await?;
    field.send_keys(&"7".repeat(300)).await?;
    browser.click("[data-action=write]").await?;
    browser.wait_for_text(".toast", "accepts at most").await?;
    browser.find(".client[data-outcome=idle]").await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_crashed_node_is_offered_nothing_that_it_cannot_do() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    faster(&browser).await?;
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
    // The next thing that is selected begins with its name.
    browser
        .script("document.querySelector('.side-card .pane').scrollTop = 400")
        .await?;
    browser.press(&leader.to_string()).await?;
    browser
        .wait_for("return document.querySelector('.side-card .pane').scrollTop === 0")
        .await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_run_without_clients_says_so() -> Result<()> {
    let (mut browser, _server) = opened_with(Viewport::DESK, "&lesson=cold-start").await?;
    browser.find("#lesson").await?;
    browser.press("w").await?;
    browser.wait_for_text(".toast", "has no clients").await?;
    tab(&browser, "clients").await?;
    browser.wait_for_text(".kv", "has no clients").await?;
    browser.must_be_quiet().await
}

/// The part of light that a colour reflects, as the guidelines for accessibility define it.
fn luminance(colour: &str) -> Result<f64> {
    let numbers = colour.trim_start_matches("rgb(").trim_end_matches(')');
    let part = |text: &str| -> Result<f64> {
        let part = text.trim().parse::<f64>()? / 255.0;
        Ok(if part <= 0.039_28 {
            part / 12.92
        } else {
            ((part + 0.055) / 1.055).powf(2.4)
        })
    };
    let parts = numbers.split(',').map(part).collect::<Result<Vec<f64>>>()?;
    let [red, green, blue] = parts.as_slice() else {
        anyhow::bail!("{colour} is no plain colour");
    };
    Ok(0.2126 * red + 0.7152 * green + 0.0722 * blue)
}

#[tokio::test]
async fn links_in_use_are_seen_on_a_projector() -> Result<()> {
    let (browser, _server) = opened(Viewport::DESK).await?;
    faster(&browser).await?;
    leader(&browser).await?;
    for theme in ["light", "dark"] {
        browser.prefer(&[("prefers-color-scheme", theme)]).await?;
        let colours = "return [getComputedStyle(document.querySelector('.link.used .line')).stroke, \
            getComputedStyle(document.body).backgroundColor]";
        let colours: Vec<String> = serde_json::from_value(browser.script(colours).await?)?;
        let (line, ground) = (luminance(&colours[0])?, luminance(&colours[1])?);
        let contrast = (line.max(ground) + 0.05) / (line.min(ground) + 0.05);
        ensure!(contrast >= 3.0, "{theme}: {contrast:.2} to 1");
    }
    Ok(())
}

#[tokio::test]
async fn terms_that_share_a_color_are_told_apart_by_their_number() -> Result<()> {
    let (mut browser, _server) = opened_with(Viewport::DESK, "&lesson=figure-7").await?;
    faster(&browser).await?;
    until_shown(&browser, ".cell[data-term='7']").await?;
    let numbered = "return [...document.querySelectorAll('.cell[data-term]')] \
        .every(cell => cell.innerText.endsWith(cell.dataset.term))";
    ensure!(browser.script(numbered).await? == json!(true));
    browser.must_be_quiet().await.context("quiet")
}
