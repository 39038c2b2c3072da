//! The "Break a rule" page: its cards, the violation in each run, and the replay with the rule restored.

use super::helpers::{open_url, script_text, share};
use super::lessons::{advance_to_caption, finish_lesson};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact};

/// Returns the page's text, excluding source listings.
const PAGE_TEXT: &str = "const page = document.getElementById('app').cloneNode(true); \
    page.querySelectorAll('.source').forEach(source => source.remove()); return page.textContent";
/// A sheet scrolls by itself, so the document alone would not show that it is too wide.
const FITS_WIDTH: &str = "return [document.documentElement, document.querySelector('main')] \
    .every(part => part.scrollWidth <= part.clientWidth)";

/// Waits until the three nodes show this value.
async fn all_show(browser: &Browser, value: &str) -> Result<()> {
    let script = format!(
        "return [1, 2, 3].every(node => \
         document.querySelector(`.log-state[data-state='${{node}}']`).textContent.includes('{value}'))"
    );
    browser.wait_for(&script).await.map(drop)
}

#[tokio::test]
async fn acknowledged_write_is_lost_without_rule() -> Result<()> {
    let (mut browser, _server) = open_url(Viewport::DESKTOP, "?break").await?;
    let heading = "Delete one line of Raft, and watch it lose your data.";
    browser.wait_for_text("#rules h1", heading).await?;
    browser.wait_for_text("#rules del", "theirs < mine").await?;
    browser.wait_for_text("#rules pre", "fn is_behind").await?;
    browser.screenshot(&artifact("rules-cards.png")).await?;
    browser.click("[data-rule='e5-no-check']").await?;
    browser.wait_for_text("#lesson ins", "false").await?;
    advance_to_caption(&browser, "confirmed the write").await?;
    browser.wait_for_text("[data-state='1']", "x=2").await?;
    finish_lesson(&browser).await?;
    all_show(&browser, "x=1").await?;
    browser.find("[data-check='Leader completeness']").await?;
    browser.screenshot(&artifact("rules-harm.png")).await?;
    // The URL includes the rule and the playback position, so it can be shared.
    let url_matches = "return location.search === '?break=e5-no-check' && location.hash.length > 0";
    browser.wait_for(url_matches).await?;
    // Replay the same run with the rule restored.
    browser.click("#rule-keep").await?;
    browser.wait_for_text("#lesson .said", "is back").await?;
    finish_lesson(&browser).await?;
    all_show(&browser, "x=2").await?;
    browser.find("#verdict[data-holds='true']").await?;
    browser.wait_for_text("#rule-next", "Treat half").await?;
    browser.script("history.back()").await?;
    browser.find("#verdict[data-holds='false']").await?;
    // The playground shows the violation in a banner.
    browser.click("#workbench").await?;
    browser
        .wait_for_text("#banner-violation", "Leader completeness is violated")
        .await?;
    browser.find("#banner-rule").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn every_card_ends_in_violation() -> Result<()> {
    let (mut browser, _server) = open_url(Viewport::PHONE, "?break").await?;
    browser.find("#rules").await?;
    let rules = "return [...document.querySelectorAll('#rules a[href^=\"?break=\"]')].map(link => link.search)";
    let rules: Vec<String> = serde_json::from_value(browser.script(rules).await?)?;
    ensure!(rules.len() == 14, "{rules:?}");
    ensure!(
        browser.script(FITS_WIDTH).await? == true,
        "the cards are too wide"
    );
    for query in rules {
        browser.click(&format!("[href='{query}']")).await?;
        let url_matches = format!("return location.search === '{query}'");
        browser.wait_for(&url_matches).await?;
        browser.find("#lesson .source :is(del, ins)").await?;
        // The stage and logs are sized a frame after they appear.
        browser
            .wait_for(FITS_WIDTH)
            .await
            .context(format!("{query} is too wide"))?;
        finish_lesson(&browser).await?;
        // The verdict contains a sentence only if the UI has a description of the check.
        browser
            .wait_for_text("#verdict[data-holds='false'] q", ".")
            .await?;
        let page_text = script_text(&browser, PAGE_TEXT).await?;
        // Each broken rule is implemented by a mutant, which the URL names.
        let name = query.trim_start_matches("?break=");
        ensure!(
            !page_text.contains(name),
            "the page shows the mutant's internal name: {page_text}"
        );
        browser
            .script("return new Promise(done => { onpopstate = () => done(); history.back() })")
            .await?;
    }
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn rule_link_opens_in_german() -> Result<()> {
    let (mut browser, server) = open_url(Viewport::PHONE, "?break=no-such-rule").await?;
    browser.find("#rules").await?;
    browser.wait_for_text(".toast", "No such rule").await?;
    let truncated_link = format!("{}?break=r14-half#run=2BA", server.url());
    browser.goto(&truncated_link).await?;
    browser.wait_for_text(".toast", "damaged").await?;
    let german = "localStorage.setItem('raftwerk-language', 'de')";
    browser.script(german).await?;
    let unknown = format!("{}?lesson=no-such-lesson", server.url());
    browser.goto(&unknown).await?;
    browser.find("#lessons").await?;
    browser.wait_for_text(".toast", "Eine Lektion").await?;
    browser.goto(&format!("{}?break", server.url())).await?;
    browser.wait_for_text("#rules h1", "eine Zeile").await?;
    let link = format!("{}?break=r14-half", server.url());
    browser.goto(&link).await?;
    browser.wait_for_text("#lesson .said", "Hälfte").await?;
    browser.screenshot(&artifact("rules-phone.png")).await?;
    finish_lesson(&browser).await?;
    browser.wait_for_text("#verdict", "verletzt").await?;
    browser.wait_for_text("#rule-keep", "mit der Regel").await?;
    browser.ensure_no_console_errors().await
}

/// The two sides disagree about who the members are, so each has its own quorum.
#[tokio::test]
async fn each_side_uses_its_own_configuration() -> Result<()> {
    let (mut browser, _server) = open_url(Viewport::DESKTOP, "?break").await?;
    browser.click("[data-rule='m4-direct']").await?;
    let focused = "return document.activeElement.matches('#lesson h2')";
    browser.wait_for(focused).await?;
    finish_lesson(&browser).await?;
    // S1 and S2 use a configuration of two voters, while S3 to S5 use one of five.
    for (group, sum) in [("12", "2 of 2"), ("345", "3 of 5")] {
        let outline = format!("[data-group='{group}'][data-quorum='true']");
        browser.wait_for_text(&outline, sum).await?;
    }
    let clipboard = "navigator.clipboard.writeText = async text => { window.copied = text }";
    browser.script(clipboard).await?;
    share(&browser, "#copy-link").await?;
    let copied = "return !!window.copied?.includes('?break=m4-direct#run=')";
    browser.wait_for(copied).await?;
    browser.ensure_no_console_errors().await
}
