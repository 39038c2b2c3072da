//! Lessons in the page: read, answered, acted in, taken another way.

use super::visit::{choose_language, opened, opened_at, opened_with, tab};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact};

/// Goes on as soon as the lesson waits, and plays fast in between; true at its end.
pub const GO_ON: &str = "const lesson = document.getElementById('lesson'); \
    if (lesson.dataset.standing === 'over') return true; \
    if (lesson.dataset.standing !== 'going') throw new Error(lesson.textContent); \
    const next = document.querySelector('#lesson-do, #lesson-skip, #lesson-on'); \
    if (next) next.click(); \
    return false";

pub async fn to_the_end(browser: &Browser) -> Result<()> {
    browser.wait_for(GO_ON).await.map(drop)
}

/// Goes on until the lesson says this.
pub async fn to_text(browser: &Browser, text: &str) -> Result<()> {
    let said = "document.querySelector('#lesson .said')?.textContent ?? ''";
    let script = format!("if (({said}).includes('{text}')) return true; {GO_ON}");
    browser.wait_for(&script).await.map(drop)
}

#[tokio::test]
async fn a_lesson_is_read_answered_and_ends_with_the_next_one() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    browser.click("#lessons-open").await?;
    browser
        .screenshot(&artifact("playground-lessons.png"))
        .await?;
    browser.click("[data-lesson='cold-start']").await?;
    browser
        .wait_for_text("#lesson .said", "five nodes have just")
        .await?;
    browser.click("#lesson .ask button:nth-of-type(1)").await?;
    browser
        .find("#lesson .ask button[aria-pressed='true']")
        .await?;
    browser
        .screenshot(&artifact("playground-lesson.png"))
        .await?;
    to_text(&browser, "three of five votes").await?;
    let wrong = "[data-right='false'][aria-pressed='true']";
    browser.find(&format!("#lesson .ask {wrong}")).await?;
    browser
        .wait_for_text("#lesson [data-right='true']", "Three")
        .await?;
    browser
        .wait_for_text("#lesson .why", "With two votes each")
        .await?;
    to_the_end(&browser).await?;
    // Back at the start it is as unanswered as it was.
    browser.press("Home").await?;
    browser
        .wait_for_text("#lesson .said", "five nodes have just")
        .await?;
    browser
        .wait_for("return document.querySelector('#lesson [data-right]') === null")
        .await?;
    to_the_end(&browser).await?;
    browser.click("#lesson-next").await?;
    browser
        .wait_for_text("#lesson h2", "The leader dies")
        .await?;
    browser.click("#lessons-open").await?;
    browser
        .find("[data-lesson='cold-start'][data-done='true']")
        .await?;
    browser.must_be_quiet().await
}

/// *Skip* leaves nothing out, so the last text is true and no lesson gets stuck.
#[tokio::test]
async fn every_lesson_comes_to_its_end() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    browser.click("#lessons-open").await?;
    let ids = "return [...document.querySelectorAll('[data-lesson]')].map(b => b.dataset.lesson)";
    let ids: Vec<String> = serde_json::from_value(browser.script(ids).await?)?;
    ensure!(ids.len() >= 36, "{ids:?}");
    ensure!(ids[0] == "agreement", "the first one is {}", ids[0]);
    for (at, id) in ids.iter().enumerate() {
        match at {
            0 => browser.click(&format!("[data-lesson='{id}']")).await?,
            _ => browser.click("#lesson-next").await?,
        }
        browser.find("#lesson[data-standing='going']").await?;
        to_the_end(&browser).await?;
        browser.wait_for_text("#lesson .said", "Remember: ").await?;
    }
    browser.must_be_quiet().await
}

#[tokio::test]
async fn the_other_way_of_a_story_is_taken_from_where_it_leaves() -> Result<()> {
    let (mut browser, _server) = opened_with(Viewport::DESK, "&lesson=figure-8").await?;
    to_text(&browser, "(c)").await?;
    browser.click("#lesson .way").await?;
    for stop in ["(e)", "only two of five votes", "has survived"] {
        to_text(&browser, stop).await?;
    }
    browser
        .wait_for_text("#lesson [data-right='true']", "No")
        .await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_figure_carries_the_names_of_the_paper() -> Result<()> {
    let (mut browser, _server) = opened_with(Viewport::DESK, "&lesson=figure-7").await?;
    to_text(&browser, "seven logs of the figure").await?;
    browser.wait_for_text(".log-name:last-child", "(f)").await?;
    browser
        .screenshot(&artifact("playground-figure-7.png"))
        .await?;
    browser.must_be_quiet().await
}

/// The lesson waits for the crash of S1. Whoever crashes S2 has a run of their own and can go back.
#[tokio::test]
async fn the_reader_acts_and_a_phone_can_read_it() -> Result<()> {
    let (mut browser, _server) = opened_with(Viewport::PHONE, "&lesson=leader-crash").await?;
    browser.wait_for_text("#lesson .deed", "Crash S1").await?;
    browser
        .screenshot(&artifact("playground-lesson-phone.png"))
        .await?;
    let wide = "return document.documentElement.scrollWidth <= innerWidth";
    ensure!(
        browser.script(wide).await?.as_bool() == Some(true),
        "nothing sticks out at the side"
    );
    browser.press("2").await?;
    browser.press("x").await?;
    browser.find("#lesson[data-standing='aside']").await?;
    browser.click("#lesson-back").await?;
    browser.wait_for_text("#lesson .deed", "Crash S1").await?;
    browser.press("1").await?;
    browser.press("x").await?;
    browser
        .wait_for_text("#lesson .said", "nobody leads")
        .await?;
    browser
        .find("[data-node='1'][data-condition='crashed']")
        .await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn lessons_are_read_in_german() -> Result<()> {
    let (mut browser, _server) = opened_with(Viewport::DESK, "&lesson=cold-start").await?;
    browser.click("#lessons-open").await?;
    choose_language(&browser, "de").await?;
    browser.wait_for_text("#lessons h2", "Grundlagen").await?;
    browser.click("[data-lesson='cold-start']").await?;
    browser.wait_for_text("#play", "Abspielen").await?;
    to_the_end(&browser).await?;
    browser.wait_for_text("#lesson .said", "Merke: ").await?;
    browser.click("#workbench").await?;
    // The settings say what this run has, though they offer other numbers.
    browser.click("#settings-open").await?;
    let clients = "return document.getElementById('set-clients').value";
    ensure!(browser.script(clients).await? == "0", "it has no clients");
    browser.must_be_quiet().await
}

#[tokio::test]
async fn figure_2_highlights_the_rule_with_its_values() -> Result<()> {
    let (mut browser, _server) = opened_at(Viewport::DESK, "?lesson=long-log-high-term").await?;
    tab(&browser, "figure2").await?;
    to_text(&browser, "S3 has denied").await?;
    browser
        .find(".figure2 [data-name='RequestVote 2'][aria-current]")
        .await?;
    browser
        .wait_for_text(".figure2 .fired", "lastLogTerm 1 (S1) < 2 (S3)")
        .await?;
    browser.must_be_quiet().await
}
