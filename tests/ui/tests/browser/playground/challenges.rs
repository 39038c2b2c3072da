//! Challenges: solving one with the visible buttons, sharing the solution, and getting help.

use super::helpers::{open_stage, open_url, reload, script_text, speed_up};
use super::lessons::finish_lesson;
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Viewport};

#[tokio::test]
async fn feed_omits_the_set_up_of_a_challenge() -> Result<()> {
    let (mut browser, _server) = open_stage(Viewport::DESKTOP, "?lesson=first-bug").await?;
    browser.find(".feed > ol:empty").await?;
    browser.click("[data-action=write]").await?;
    browser.wait_for_text(".feed li", "x=2").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn solved_challenge_can_be_shared() -> Result<()> {
    let (mut browser, _server) = open_url(Viewport::DESKTOP, "?challenges").await?;
    browser.click("[data-challenge=two-crowns]").await?;
    browser.click("[data-action=partition]").await?;
    browser.click("[data-action=cut-off]").await?;
    speed_up(&browser).await?;
    browser.find(".challenge[data-standing=solved]").await?;
    browser
        .script("navigator.clipboard.writeText = async link => { window.copied = link }")
        .await?;
    browser.click("#challenge-link").await?;
    browser.wait_for("return !!window.copied").await?;
    let completed = "return localStorage['raftwerk-lessons']";
    ensure!(browser.script(completed).await? == "two-crowns");
    let link = script_text(&browser, "return copied").await?;
    browser.ensure_no_console_errors().await?;
    drop(browser);
    let mut browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&link).await?;
    browser
        .wait_for_text(".borrowed", "from a shared link")
        .await?;
    // The solution stays someone else's in the viewer's own browser history.
    browser.press(",").await?;
    browser.wait_for("return history.state !== null").await?;
    reload(&browser).await?;
    browser.find(".challenge").await?;
    browser.press("End").await?;
    browser.find(".challenge[data-standing=solved]").await?;
    browser.click("#lesson-try").await?;
    browser.find(".challenge[data-standing=going]").await?;
    browser.script("history.back()").await?;
    browser.find(".borrowed").await?;
    browser.click("#challenge-next").await?;
    browser.wait_for_text("#lesson h2", "Stop four").await?;
    browser
        .find(".action-bar:not(:has([data-action=crash]))")
        .await?;
    browser.press("1").await?;
    browser.press("x").await?;
    browser.wait_for_text(".toast", "does not allow").await?;
    browser.click("#lesson-leave").await?;
    browser
        .find("[data-challenge=two-crowns][data-done=false]")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn hints_lead_to_a_solution_and_back_to_the_challenge() -> Result<()> {
    let (mut browser, _server) = open_stage(Viewport::PHONE, "?lesson=first-bug").await?;
    for hint in ["how many nodes", "two pairs"] {
        browser.click("#challenge-hint").await?;
        browser.wait_for_text("#lesson .telling", hint).await?;
    }
    // A double click on the last hint opens nothing more, and a reload keeps both hints.
    browser.click("#challenge-hint").await?;
    reload(&browser).await?;
    for text in ["One line of this Raft", "how many nodes", "two pairs"] {
        browser.wait_for_text("#lesson .telling", text).await?;
    }
    browser.click("#challenge-solution").await?;
    browser.find("#lesson-do").await?;
    finish_lesson(&browser).await?;
    browser
        .wait_for_text("#lesson .said", "exactly half")
        .await?;
    browser.click("#lesson-try").await?;
    browser.find(".challenge[data-standing=going]").await?;
    browser.ensure_no_console_errors().await
}
