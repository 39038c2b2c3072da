//! The picture shows what the sentence speaks of, and lights it up.

use super::present::turn_to;
use super::visit::{answered, faster, leader, opened, opened_with, put};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact};
use serde_json::{Value, json};

/// Every word of stage and logs: what is drawn, tooltips, and what screen readers say.
const WORDS: &str = "const all = [...document.querySelectorAll('.scene, .scene *, .situation *, .logs, .logs *')]; \
    const words = all.flatMap(e => [e.getAttribute('title'), e.getAttribute('aria-label'), \
        ...[...e.childNodes].filter(n => n.nodeType === 3).map(n => n.data)]).filter(Boolean);";

/// A value of each element that matches.
async fn each(browser: &Browser, css: &str, value: &str) -> Result<Value> {
    let script = format!("return [...document.querySelectorAll(\"{css}\")].map(e => {value})");
    browser.script(&script).await
}

async fn texts(browser: &Browser, css: &str) -> Result<Value> {
    each(browser, css, "e.textContent").await
}

/// None of the words of the picture matches this expression.
async fn must_not_say(browser: &Browser, expression: &str) -> Result<()> {
    let script = format!("{WORDS} return words.filter(word => {expression}.test(word))");
    let found = browser.script(&script).await?;
    ensure!(found == json!([]), "{expression} in {found}");
    Ok(())
}

#[tokio::test]
async fn the_first_lesson_shows_values_and_lights_what_it_names() -> Result<()> {
    let (mut browser, _server) =
        opened_with(Viewport::PHONE, "&lesson=agreement&view=embed").await?;
    turn_to(&browser, "S1 and S2 have x = 2").await?;
    ensure!(texts(&browser, ".node .value").await? == json!(["x=2", "x=2"]));
    let log = texts(&browser, "[data-row='1'] .cell").await?;
    ensure!(log == json!(["no-op", "x=1", "x=2"]), "{log}");
    ensure!(texts(&browser, ".cell.named").await? == json!(["x=2", "x=2"]));
    // What a crashed node has on its disk was agreed on all the same.
    ensure!(texts(&browser, ".cell.pending").await? == json!([]));
    let terms = "return /term|T\\d/.test([...document.querySelectorAll('.node, .cell')].map(e => e.textContent).join())";
    ensure!(
        browser.script(terms).await? == false,
        "terms have not been introduced"
    );
    let cut = each(
        &browser,
        ".cell",
        "e.getBoundingClientRect().right > innerWidth",
    )
    .await?;
    ensure!(!cut.to_string().contains("true"), "a cell is out of sight");
    // A page may have several pictures.
    ensure!(texts(&browser, ".stage [id], .logs [id]").await? == json!([]));
    browser.screenshot(&artifact("look-values.png")).await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn terms_appear_when_they_are_explained_and_an_index_lights_its_column() -> Result<()> {
    let (mut browser, server) = opened_with(Viewport::DESK, "&lesson=cold-start").await?;
    turn_to(&browser, "so S5 is the leader").await?;
    ensure!(each(&browser, ".node.named", "e.dataset.node").await? == json!(["5"]));
    ensure!(texts(&browser, ".node:has(.crown) .label").await? == json!(["leader"]));
    turn_to(&browser, "this is term 1").await?;
    let terms = each(&browser, ".node .label", "e.textContent.endsWith('term 1')").await?;
    ensure!(terms == json!(vec![true; 5]));
    let word = each(
        &browser,
        ".said [data-names=term]",
        "getComputedStyle(e).color",
    )
    .await?;
    let fill = each(&browser, ".node.leader .body", "getComputedStyle(e).fill").await?;
    ensure!(
        word[0].is_string() && word[0] == fill[0],
        "{word} and {fill}"
    );
    browser
        .goto(&format!("{}?lesson=one-write", server.url()))
        .await?;
    turn_to(&browser, "index 2").await?;
    ensure!(texts(&browser, ".tick.named").await? == json!(["2"]));
    browser.must_be_quiet().await
}

#[tokio::test]
async fn the_playground_shows_values_with_terms_and_no_fractions() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    faster(&browser).await?;
    let leader = leader(&browser).await?;
    put(&browser, 1, leader, "x", "<i>7").await?;
    answered(&browser, "put x", "ok").await?;
    let visible = each(&browser, ".link .line", "getComputedStyle(e).visibility").await?;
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
    for key in [&leader.to_string(), "i"] {
        browser.press(key).await?;
    }
    browser.find(".votes").await?;
    ensure!(texts(&browser, ".island.quorum text").await? == json!(["4 of 5 nodes, a majority"]));
    must_not_say(&browser, "/quorum/").await?;
    // Counts must read "4 of 5".
    let fraction = "return document.body.innerText.match(/\\d+\\/\\d+/g)";
    let fractions = browser.script(fraction).await?;
    ensure!(fractions.is_null(), "{fractions}");
    browser.must_be_quiet().await
}

#[tokio::test]
async fn the_picture_of_a_german_lesson_is_german() -> Result<()> {
    const ENGLISH: &str = "/\\b(the|of|to|is|not|no(?!-op)|on|at|has|votes?|knows?|known|committed|crashed|waits|\
        believes|majority|entry|entries|disk|node|idle|leader|follower|term|index|voters|open|written)\\b/";
    let (mut browser, server) = opened_with(Viewport::DESK, "&lesson=cold-start").await?;
    browser
        .script("localStorage.setItem('raftwerk-language', 'de')")
        .await?;
    for (lesson, shows) in [
        ("cold-start", ".votes"),
        ("two-leaders", ".island"),
        ("joint", ".hull"),
        ("conflicting-snapshot", ".snapshot"),
    ] {
        browser
            .goto(&format!("{}?lesson={lesson}", server.url()))
            .await?;
        let on = format!(
            "if (document.querySelector('{shows}')) return true; \
             document.querySelector('#lesson-do, #lesson-on, #lesson-skip')?.click()"
        );
        browser.wait_for(&on).await?;
        must_not_say(&browser, ENGLISH).await?;
    }
    ensure!(each(&browser, ".stage, section.logs", "e.lang").await? == json!(["de", "de"]));
    browser.must_be_quiet().await
}
