//! Breaking a rule, from the click to the moment at which it does harm, and back.

use super::visit::{opened, position, text};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact};

/// Opens the list and breaks a rule; returns once the run that was found is there.
async fn break_rule(browser: &Browser, rule: &str) -> Result<()> {
    browser.click("#tab-checks").await?;
    browser.click("#rules > summary").await?;
    browser.click(&format!("[data-rule='{rule}']")).await?;
    browser.find("#rule-step").await?;
    Ok(())
}

#[tokio::test]
async fn a_missing_rule_is_seen_doing_harm_and_the_rule_prevents_it() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    break_rule(&browser, "e5-no-check").await?;
    browser
        .wait_for_text("#banner-rule", "A node votes without comparing the logs.")
        .await?;
    // The moment before: every check holds, and the node that the check will name is marked.
    let violated = "return document.getElementById('banner-violation') !== null";
    ensure!(browser.script(violated).await? == false);
    let marked =
        "return document.querySelector('#rule-story style').textContent.includes('[data-node=')";
    browser.wait_for(marked).await?;
    browser.screenshot(&artifact("rules-before.png")).await?;
    let before = position(&browser).await?;
    browser.click("#rule-step").await?;
    browser
        .wait_for_text("#banner-violation", "is violated")
        .await?;
    ensure!(position(&browser).await? == before + 1);
    browser.screenshot(&artifact("rules-harm.png")).await?;
    // The address is the run: whoever opens it sees the same.
    let address = text(&browser, "return location.href").await?;
    ensure!(address.contains("#run="), "{address}");
    // With the rule in force, the same faults do no harm.
    browser.click("#rule-keep").await?;
    browser
        .wait_for("return document.getElementById('banner-rule') === null")
        .await?;
    ensure!(browser.script(violated).await? == false);
    browser.must_be_quiet().await
}

#[tokio::test]
async fn on_a_phone_a_search_can_be_stopped_and_the_healthy_core_is_one_press_away() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::PHONE).await?;
    break_rule(&browser, "r14-half").await?;
    browser.screenshot(&artifact("rules-phone.png")).await?;
    browser.click("#rule-heal").await?;
    browser
        .wait_for("return document.getElementById('banner-rule') === null")
        .await?;
    // A worker that never gets its program cannot end the search before the click does.
    browser
        .script("Worker.prototype.postMessage = () => {}")
        .await?;
    browser.click("[data-rule='m1-no-own-entry']").await?;
    browser.click("#rule-stop").await?;
    browser
        .wait_for("return document.getElementById('rule-search') === null")
        .await?;
    browser.must_be_quiet().await
}
