//! Break a rule: the cards, each run up to its harm, and the same run with the rule.

use super::lessons::{to_text, to_the_end};
use super::visit::{loaded, share, text};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact};

/// What the page says, but for its source code.
const WORDS: &str = "const page = document.getElementById('app').cloneNode(true); \
    page.querySelectorAll('.source').forEach(source => source.remove()); return page.textContent";
/// A sheet scrolls by itself, so the document alone would not show that it is too wide.
const FITS: &str = "return [document.documentElement, document.querySelector('main')] \
    .every(part => part.scrollWidth <= part.clientWidth)";

/// Waits until the three nodes show this value.
async fn all_show(browser: &Browser, value: &str) -> Result<()> {
    let script = format!(
        "return [1, 2, 3].every(node => \
         document.querySelector(`[data-node='${{node}}']`).textContent.includes('{value}'))"
    );
    browser.wait_for(&script).await.map(drop)
}

#[tokio::test]
async fn a_confirmed_write_is_seen_to_be_lost_and_the_rule_saves_it() -> Result<()> {
    let (mut browser, _server) = loaded(Viewport::DESK, "?break").await?;
    let motto = "Delete one line of Raft, and watch it lose your data.";
    browser.wait_for_text("#rules h1", motto).await?;
    browser.wait_for_text("#rules del", "theirs < mine").await?;
    browser.wait_for_text("#rules pre", "fn is_behind").await?;
    browser.screenshot(&artifact("rules-cards.png")).await?;
    browser.click("[data-rule='e5-no-check']").await?;
    browser.wait_for_text("#lesson ins", "false").await?;
    to_text(&browser, "confirmed the write").await?;
    browser.wait_for_text("[data-node='1']", "x=2").await?;
    to_the_end(&browser).await?;
    all_show(&browser, "x=1").await?;
    browser.find("[data-check='Leader completeness']").await?;
    browser.screenshot(&artifact("rules-harm.png")).await?;
    // The address names the rule and holds the moment: whoever opens it sees the same.
    let there = "return location.search === '?break=e5-no-check' && location.hash.length > 0";
    browser.wait_for(there).await?;
    browser.click("#rule-keep").await?;
    browser.wait_for_text("#lesson .said", "is back").await?;
    to_the_end(&browser).await?;
    all_show(&browser, "x=2").await?;
    browser.find("#verdict[data-holds='true']").await?;
    browser.wait_for_text("#rule-next", "Treat half").await?;
    browser.script("history.back()").await?;
    browser.find("#verdict[data-holds='false']").await?;
    // On the workbench the check names its event.
    browser.click("#workbench").await?;
    browser
        .wait_for_text("#banner-violation", "Leader completeness is violated")
        .await?;
    browser.find("#banner-rule").await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn every_card_leads_to_a_check_that_fails() -> Result<()> {
    let (mut browser, _server) = loaded(Viewport::PHONE, "?break").await?;
    browser.find("#rules").await?;
    let rules = "return [...document.querySelectorAll('#rules a[href^=\"?break=\"]')].map(link => link.search)";
    let rules: Vec<String> = serde_json::from_value(browser.script(rules).await?)?;
    ensure!(rules.len() == 14, "{rules:?}");
    ensure!(
        browser.script(FITS).await? == true,
        "the cards are too wide"
    );
    for query in rules {
        browser.click(&format!("[href='{query}']")).await?;
        let there = format!("return location.search === '{query}'");
        browser.wait_for(&there).await?;
        browser.find("#lesson .source :is(del, ins)").await?;
        // The stage and logs are sized a frame after they appear.
        browser
            .wait_for(FITS)
            .await
            .context(format!("{query} is too wide"))?;
        to_the_end(&browser).await?;
        // Only a check that the page can put into words has a sentence.
        browser
            .wait_for_text("#verdict[data-holds='false'] q", ".")
            .await?;
        let words = text(&browser, WORDS).await?;
        let name = query.trim_start_matches("?break=");
        ensure!(!words.contains(name), "an internal name: {words}");
        browser
            .script("return new Promise(done => { onpopstate = () => done(); history.back() })")
            .await?;
    }
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_link_opens_its_rule_also_in_german() -> Result<()> {
    let (mut browser, server) = loaded(Viewport::PHONE, "?break=no-such-rule").await?;
    browser.find("#rules").await?;
    browser.wait_for_text(".toast", "No such rule").await?;
    let cut = format!("{}?break=r14-half#run=2BA", server.url());
    browser.goto(&cut).await?;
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
    to_the_end(&browser).await?;
    browser.wait_for_text("#verdict", "verletzt").await?;
    browser.wait_for_text("#rule-keep", "mit der Regel").await?;
    browser.must_be_quiet().await
}

/// The two sides disagree about who the members are, and that is the harm.
#[tokio::test]
async fn each_side_of_a_partition_is_counted_by_its_own_members() -> Result<()> {
    let (mut browser, _server) = loaded(Viewport::DESK, "?break").await?;
    browser.click("[data-rule='m4-direct']").await?;
    let focused = "return document.activeElement.matches('#lesson h2')";
    browser.wait_for(focused).await?;
    to_the_end(&browser).await?;
    for (group, sum) in [("12", "2 of 2"), ("345", "3 of 5")] {
        let outline = format!("[data-group='{group}'][data-quorum='true']");
        browser.wait_for_text(&outline, sum).await?;
    }
    let clipboard = "navigator.clipboard.writeText = async text => { window.copied = text }";
    browser.script(clipboard).await?;
    share(&browser, "#copy-link").await?;
    let copied = "return !!window.copied?.includes('?break=m4-direct#run=')";
    browser.wait_for(copied).await?;
    browser.must_be_quiet().await
}
