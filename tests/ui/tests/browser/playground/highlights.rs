//! The stage and the logs show and highlight what the caption mentions.

use super::helpers::{
    leader, open_playground, open_playground_with, press_crash, put, speed_up, wait_for_outcome,
};
use super::present::page_to_caption;
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact};
use serde_json::{Value, json};

/// Collects all text of the stage and the logs into `words`, including tooltips and ARIA labels.
const COLLECT_TEXT: &str = "const all = [...document.querySelectorAll('.scene, .scene *, .situation *, .logs, .logs *')]; \
    const words = all.flatMap(e => [e.getAttribute('title'), e.getAttribute('aria-label'), \
        ...[...e.childNodes].filter(n => n.nodeType === 3).map(n => n.data)]).filter(Boolean);";

/// Evaluates a JavaScript expression for each matching element `e`.
async fn map_elements(browser: &Browser, css: &str, value: &str) -> Result<Value> {
    let script = format!("return [...document.querySelectorAll(\"{css}\")].map(e => {value})");
    browser.script(&script).await
}

async fn texts(browser: &Browser, css: &str) -> Result<Value> {
    map_elements(browser, css, "e.textContent").await
}

/// Fails if any text of the stage or the logs matches a JavaScript regular expression.
async fn assert_no_match(browser: &Browser, expression: &str) -> Result<()> {
    let script = format!("{COLLECT_TEXT} return words.filter(word => {expression}.test(word))");
    let found = browser.script(&script).await?;
    ensure!(found == json!([]), "{expression} in {found}");
    Ok(())
}

#[tokio::test]
async fn first_lesson_does_not_mention_the_no_op() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=agreement").await?;
    browser.click("#tab-feed").await?;
    for caption in ["Three nodes each keep", "S1 and S2 have x = 2"] {
        page_to_caption(&browser, caption).await?;
        let text = texts(&browser, ".workspace main").await?.to_string();
        ensure!(!text.contains("no-op"), "{text}");
        assert_no_match(&browser, "/no-op/").await?;
    }
    browser.wait_for_text(".feed", "x=1 is committed").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn first_lesson_narrates_a_crash_before_its_election() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=agreement").await?;
    page_to_caption(&browser, "Three nodes each keep").await?;
    browser.press("Home").await?;
    browser.click_node(2).await?;
    press_crash(&browser).await?;
    browser.click("#tab-feed").await?;
    browser.wait_for_text(".feed", "S2 crashes").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn first_lesson_highlights_mentioned_values() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(Viewport::PHONE, "&lesson=agreement&view=embed").await?;
    page_to_caption(&browser, "S1 and S2 have x = 2").await?;
    ensure!(texts(&browser, ".node .value").await? == json!(["x=2", "x=2"]));
    let log = texts(&browser, "[data-row='1'] .cell").await?;
    ensure!(log == json!(["", "x=1", "x=2"]), "{log}");
    ensure!(texts(&browser, ".cell.named").await? == json!(["x=2", "x=2"]));
    // Committed entries stay solid in a crashed node's log.
    ensure!(texts(&browser, ".cell.pending").await? == json!([]));
    let terms = "return /term|T\\d/.test([...document.querySelectorAll('.node, .cell')].map(e => e.textContent).join())";
    ensure!(
        browser.script(terms).await? == false,
        "terms have not been introduced"
    );
    let overflows = map_elements(
        &browser,
        ".cell",
        "e.getBoundingClientRect().right > innerWidth",
    )
    .await?;
    ensure!(
        !overflows.to_string().contains("true"),
        "a cell is out of sight"
    );
    // The story has several stages on one page, so they must not use element IDs.
    ensure!(texts(&browser, ".stage [id], .logs [id]").await? == json!([]));
    browser.screenshot(&artifact("look-values.png")).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn captions_reveal_terms_and_highlight_indexes() -> Result<()> {
    let (mut browser, server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=cold-start").await?;
    // Whatever the caption mentions is highlighted with the class `named`.
    page_to_caption(&browser, "so S5 is the leader").await?;
    ensure!(map_elements(&browser, ".node.named", "e.dataset.node").await? == json!(["5"]));
    ensure!(texts(&browser, ".node:has(.crown) .label").await? == json!(["leader"]));
    page_to_caption(&browser, "this is term 1").await?;
    let terms = map_elements(&browser, ".node .label", "e.textContent.endsWith('term 1')").await?;
    ensure!(terms == json!(vec![true; 5]));
    let word = map_elements(
        &browser,
        ".said [data-names=term]",
        "getComputedStyle(e).color",
    )
    .await?;
    let fill = map_elements(&browser, ".node.leader .body", "getComputedStyle(e).fill").await?;
    ensure!(
        word[0].is_string() && word[0] == fill[0],
        "{word} and {fill}"
    );
    browser
        .goto(&format!("{}?lesson=one-write", server.url()))
        .await?;
    page_to_caption(&browser, "index 2").await?;
    ensure!(texts(&browser, ".tick.named").await? == json!(["2"]));
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn the_playground_shows_values_with_terms_and_no_fractions() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    put(&browser, 1, leader, "x", "<i>7").await?;
    wait_for_outcome(&browser, "put x", "ok").await?;
    // The leader has four peers, and each link is drawn as two halves.
    let visible = map_elements(&browser, ".link .line", "getComputedStyle(e).visibility").await?;
    ensure!(
        visible.to_string().matches("visible").count() == 8,
        "only the leader's links are in use: {visible}"
    );
    browser
        .wait_for_text(&format!("[data-state='{leader}']"), "x=<i>7")
        .await?;
    browser
        .wait_for_text(".cell.write", "x=<i>7\nterm 1")
        .await?;
    browser.script("document.activeElement.blur()").await?;
    // Select the leader and isolate it. The other four nodes then start an election.
    for key in [&leader.to_string(), "i"] {
        browser.press(key).await?;
    }
    browser.find(".votes").await?;
    ensure!(texts(&browser, ".island.quorum text").await? == json!(["4 of 5 nodes, a majority"]));
    assert_no_match(&browser, "/quorum/").await?;
    // Counts must read "4 of 5".
    let fraction = "return document.body.innerText.match(/\\d+\\/\\d+/g)";
    let fractions = browser.script(fraction).await?;
    ensure!(fractions.is_null(), "{fractions}");
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn stage_and_logs_are_translated() -> Result<()> {
    const ENGLISH: &str = "/\\b(the|of|to|is|not|no(?!-op)|on|at|has|votes?|knows?|known|committed|crashed|waits|\
        believes|majority|entry|entries|disk|node|idle|leader|follower|term|index|voters|open|written)\\b/";
    let (mut browser, server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=cold-start").await?;
    browser
        .script("localStorage.setItem('raftwerk-language', 'de')")
        .await?;
    for (lesson, selector) in [
        ("cold-start", ".votes"),
        ("two-leaders", ".island"),
        ("joint", ".hull"),
        ("conflicting-snapshot", ".snapshot"),
    ] {
        browser
            .goto(&format!("{}?lesson={lesson}", server.url()))
            .await?;
        let advance = format!(
            "if (document.querySelector('{selector}')) return true; \
             document.querySelector('#lesson-do, #lesson-on, #lesson-skip')?.click()"
        );
        browser.wait_for(&advance).await?;
        assert_no_match(&browser, ENGLISH).await?;
    }
    ensure!(map_elements(&browser, ".stage, section.logs", "e.lang").await? == json!(["de", "de"]));
    browser.ensure_no_console_errors().await
}
