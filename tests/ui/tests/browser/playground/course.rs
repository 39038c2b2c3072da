//! The Learn and Challenges pages, and the story's sliders.

use super::helpers::{open_url, script_text, set_field};
use super::lessons::{ADVANCE_LESSON, finish_lesson};
use anyhow::Result;
use raftwerk_tests::Viewport;

#[tokio::test]
async fn search_finds_a_lesson_and_completion_is_tracked() -> Result<()> {
    let (mut browser, _server) = open_url(Viewport::PHONE, "?lessons").await?;
    browser.find("[data-lesson=figure-7] svg .solid").await?;
    set_field(&browser, "course-search", "<zzzz>").await?;
    browser
        .wait_for_text("#course-found", "Nothing matches")
        .await?;
    set_field(&browser, "course-search", "can a failed write commit").await?;
    browser.click("#course-results [data-lesson=no-op]").await?;
    browser.find("#lesson").await?;
    // A lesson counts only once its question is answered.
    finish_lesson(&browser).await?;
    browser.find("#lesson .unanswered").await?;
    browser.click("#lesson-leave").await?;
    browser
        .click("[data-lesson=no-op][data-done=false]")
        .await?;
    browser.find("#lesson").await?;
    let answer = "const choice = document.querySelector('#lesson .ask button'); \
        if (choice) { choice.click(); return true; }";
    browser
        .wait_for(&format!("{answer} {ADVANCE_LESSON}"))
        .await?;
    finish_lesson(&browser).await?;
    browser.click("#lessons-open").await?;
    browser.find("[data-lesson=no-op][data-done=true]").await?;
    browser
        .find("section:has([data-lesson=no-op]) progress[value='1']")
        .await?;
    browser.click("#lessons #rules-open").await?;
    browser.find("[data-rule]").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn an_answer_opens_its_run_whose_terms_lead_to_the_glossary() -> Result<()> {
    let (mut browser, _server) = open_url(Viewport::PHONE, "?lessons").await?;
    set_field(&browser, "course-search", "Are follower reads OK?").await?;
    let link = "[data-answer=follower-read] a";
    let href = browser.find(link).await?.attr("href").await?.unwrap();
    browser.click(link).await?;
    let caption = "#lesson .said:not(.faded)";
    browser.wait_for_text(caption, "stale x = 1").await?;
    browser.click("#lesson .glossary-term").await?;
    browser.find("[data-answer=stale-read]:focus").await?;
    browser.script("history.back()").await?;
    browser.wait_for_text(caption, "stale x = 1").await?;
    browser.click("#lessons-open").await?;
    browser.find("#lessons").await?;
    browser.script(&format!("location.href = '{href}'")).await?;
    browser.wait_for_text(caption, "stale x = 1").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn back_restores_the_search_and_the_scroll_position() -> Result<()> {
    let (mut browser, _server) = open_url(Viewport::PHONE, "?lessons").await?;
    set_field(&browser, "course-search", "leader crash").await?;
    browser.wait_for_text("#course-found", "results").await?;
    let scroll = "const sheet = document.querySelector('main.sheet'); \
        return new Promise(done => { sheet.addEventListener('scroll', () => done()); sheet.scrollTop = 300 })";
    browser.script(scroll).await?;
    browser
        .script("document.querySelector('#course-results a').click()")
        .await?;
    browser.find("#lesson").await?;
    browser.script("history.back()").await?;
    let is_restored = "return document.querySelector('#course-search')?.value === 'leader crash' \
        && document.querySelector('main.sheet').scrollTop === 300";
    browser.wait_for(is_restored).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn a_challenge_reacts_to_a_commit_without_a_majority() -> Result<()> {
    let (mut browser, _server) = open_url(Viewport::DESKTOP, "?challenges").await?;
    browser.click("[data-challenge=first-bug]").await?;
    browser.find(".challenge").await?;
    // Crash S3 and S4, and then write through S1.
    for key in ["3", "x", "4", "x"] {
        browser.press(key).await?;
    }
    browser.press("1").await?;
    browser.click("[data-action=write]").await?;
    browser
        .wait_for_text(".near-miss", "only two of four copies")
        .await?;
    browser.click("#lesson-leave").await?;
    browser.find("#challenges").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn the_story_figures_respond_to_their_sliders() -> Result<()> {
    let (mut browser, _server) = open_url(Viewport::DESKTOP, "?story").await?;
    // The text gives the majority of the cluster size, and then the number of failures tolerated.
    browser.wait_for_text("#sizes", "of 5 is 3, so 2").await?;
    browser
        .script("document.querySelector('#sizes input').focus()")
        .await?;
    browser.press("ArrowRight").await?;
    browser.wait_for_text("#sizes", "of 6 is 4, so 2").await?;
    browser
        .script("document.querySelector('#timeouts input').focus()")
        .await?;
    // With no spread between the timeouts, all 100 elections split. With the widest spread, few do.
    browser.press("Home").await?;
    browser.wait_for_text("#timeouts", "100 of 100").await?;
    browser.press("End").await?;
    browser
        .wait_for("return document.querySelectorAll('#timeouts .dots .split').length < 15")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn glossary_can_be_searched() -> Result<()> {
    let (mut browser, _server) = open_url(Viewport::PHONE, "?glossary").await?;
    browser.find("#glossary .answers").await?;
    set_field(&browser, "course-search", "quorum").await?;
    browser
        .find("#course-results > [data-answer=quorum]")
        .await?;
    browser.click("[data-answer=quorum] a").await?;
    browser.find("#lesson").await?;
    browser.script("history.back()").await?;
    browser
        .find("#course-results > [data-answer=quorum][aria-current]")
        .await?;
    set_field(&browser, "course-search", "").await?;
    browser
        .find("#glossary .answers [data-answer=stale-read]")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn a_students_own_address_in_a_new_tab_still_counts() -> Result<()> {
    let (mut browser, _server) = open_url(Viewport::DESKTOP, "?lesson=vote-once").await?;
    browser.find("#lesson").await?;
    let has_question = "if (document.querySelector('#lesson .ask button')) return true;";
    browser
        .wait_for(&format!("{has_question} {ADVANCE_LESSON}"))
        .await?;
    browser.click("#lesson .ask button").await?;
    browser.click("#share-open").await?;
    let has_answer =
        "return location.hash === new URL(document.getElementById('share-link').value).hash";
    browser.wait_for(has_answer).await?;
    let address = script_text(&browser, "return location.href").await?;
    browser.goto("about:blank").await?;
    browser.goto(&address).await?;
    browser.find("#lesson .ask [aria-pressed=true]").await?;
    finish_lesson(&browser).await?;
    let is_completed = "return localStorage['raftwerk-lessons'] === 'vote-once'";
    browser.wait_for(is_completed).await?;
    browser.ensure_no_console_errors().await
}
