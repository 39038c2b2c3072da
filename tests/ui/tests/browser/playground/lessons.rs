//! Lessons: captions, questions, tasks and forks.

use super::helpers::{
    choose_language, open_playground, open_playground_with, open_stage, open_tab,
};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, root};

/// Clicks the lesson's Continue, task or Skip button. Returns true once the lesson has finished.
pub const ADVANCE_LESSON: &str = "const lesson = document.getElementById('lesson'); \
    if (lesson.dataset.standing === 'over') return true; \
    if (lesson.dataset.standing !== 'going') throw new Error(lesson.textContent); \
    const next = document.querySelector('#lesson-do, #lesson-skip, #lesson-on'); \
    if (next) next.click(); \
    return false";

pub async fn finish_lesson(browser: &Browser) -> Result<()> {
    browser.wait_for(ADVANCE_LESSON).await.map(drop)
}

/// The IDs of the lessons that only a link or the search opens.
pub fn unlisted_lessons() -> Result<Vec<String>> {
    let mut ids = Vec::new();
    for file in std::fs::read_dir(root().join("static/scenarios"))? {
        let path = file?.path();
        if path.extension().is_none_or(|extension| extension != "json") {
            continue;
        }
        let file: serde_json::Value = serde_json::from_slice(&std::fs::read(path)?)?;
        let id = file["id"].as_str().filter(|_| file["unlisted"] == true);
        ids.extend(id.map(str::to_owned));
    }
    Ok(ids)
}

/// Advances the lesson until its caption contains `text`.
pub async fn advance_to_caption(browser: &Browser, text: &str) -> Result<()> {
    let caption = "document.querySelector('#lesson .said')?.textContent ?? ''";
    let script = format!("if (({caption}).includes('{text}')) return true; {ADVANCE_LESSON}");
    browser.wait_for(&script).await.map(drop)
}

#[tokio::test]
async fn lesson_grades_an_answer_and_links_to_the_next() -> Result<()> {
    let (mut browser, _server) = open_stage(Viewport::DESKTOP, "?lesson=cold-start").await?;
    browser
        .wait_for_text("#lesson .said", "five nodes have just")
        .await?;
    let choose = "[...document.querySelectorAll('#lesson .ask button')] \
        .find(choice => choice.textContent === 'Two').click()";
    browser.script(choose).await?;
    browser
        .find("#lesson .ask button[aria-pressed='true']")
        .await?;
    browser
        .screenshot(&artifact("playground-lesson.png"))
        .await?;
    advance_to_caption(&browser, "three of five votes").await?;
    let wrong = "[data-right='false'][aria-pressed='true']";
    browser.find(&format!("#lesson .ask {wrong}")).await?;
    browser
        .wait_for_text("#lesson [data-right='true']", "Three")
        .await?;
    browser
        .wait_for_text("#lesson .why", "With two votes each")
        .await?;
    finish_lesson(&browser).await?;
    // Seeking to the start hides the correct answer again.
    browser.press("Home").await?;
    browser
        .wait_for_text("#lesson .said", "five nodes have just")
        .await?;
    browser
        .wait_for("return document.querySelector('#lesson [data-right]') === null")
        .await?;
    finish_lesson(&browser).await?;
    browser.click("#lesson-next").await?;
    browser
        .wait_for_text("#lesson h2", "The leader dies")
        .await?;
    browser.click("#lessons-open").await?;
    browser
        .find("section:has(#to-story) progress[value='1']")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn highlighted_button_waits_for_an_answer() -> Result<()> {
    let (mut browser, _server) = open_stage(Viewport::DESKTOP, "?lesson=split-vote").await?;
    let press_highlighted = "const button = document.querySelector('#lesson .primary:not(#lesson-next), #lesson-skip'); \
        button?.click(); return !button";
    browser.wait_for(press_highlighted).await?;
    browser.find("#lesson .ask.open").await?;
    browser.find("#lesson .onward").await?;
    browser.click("#lesson .ask button").await?;
    browser.find("#lesson .primary").await?;
    browser.wait_for(press_highlighted).await?;
    let completed = "return localStorage['raftwerk-lessons'] === 'split-vote'";
    browser.wait_for(completed).await?;
    browser.ensure_no_console_errors().await
}

/// Skip only speeds playback up and omits no event, so every lesson must reach its last caption.
#[tokio::test]
async fn every_lesson_finishes() -> Result<()> {
    let (mut browser, server) = open_playground(Viewport::DESKTOP).await?;
    browser.click("#lessons-open").await?;
    let ids = "return [...document.querySelectorAll('[data-lesson]')].map(b => b.dataset.lesson)";
    let ids: Vec<String> = serde_json::from_value(browser.script(ids).await?)?;
    // The story's test plays its five chapters, which have no cards.
    ensure!(ids.len() >= 25, "{ids:?}");
    ensure!(ids[0] == "split-vote", "the first one is {}", ids[0]);
    for id in ids {
        browser.click("#lessons-open").await?;
        browser.click(&format!("[data-lesson='{id}']")).await?;
        browser.find("#lesson[data-standing='going']").await?;
        finish_lesson(&browser).await?;
        browser.wait_for_text("#lesson .said", "Remember: ").await?;
    }
    for id in unlisted_lessons()? {
        browser
            .goto(&format!("{}?lesson={id}", server.url()))
            .await?;
        browser.find("#lesson[data-standing='going']").await?;
        finish_lesson(&browser).await?;
    }
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn buttons_of_an_ending_stay_wide_on_a_phone_and_keep_the_focus() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=figure-8").await?;
    choose_language(&browser, "de").await?;
    super::helpers::resize(&browser, 360, 640).await?;
    finish_lesson(&browser).await?;
    browser.find("#lesson .way ~ .way").await?;
    let have_two_lines_at_most = "return [...document.querySelectorAll('#lesson .row > button')].every(button => { \
        const text = document.createRange(); text.selectNodeContents(button); \
        return text.getClientRects().length <= 2; })";
    browser.wait_for(have_two_lines_at_most).await?;
    browser
        .screenshot(&artifact("lesson-ending-phone.png"))
        .await?;
    browser
        .script("document.querySelector('#lesson .way').focus()")
        .await?;
    browser.press("Enter").await?;
    browser
        .find("#lesson[data-standing=going] .row > :focus")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn fork_replays_from_its_branch_point() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=figure-8").await?;
    advance_to_caption(&browser, "(c)").await?;
    browser.click("#lesson .ask button").await?;
    browser.click("#lesson .way").await?;
    // This ending has its own question, which the earlier choice does not answer.
    advance_to_caption(&browser, "(e)").await?;
    browser
        .wait_for_text("#lesson .ask.open", "can S5 win")
        .await?;
    advance_to_caption(&browser, "only two of five votes").await?;
    browser
        .wait_for_text("#lesson [data-right='true']", "No")
        .await?;
    advance_to_caption(&browser, "has survived").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn logs_use_the_node_names_of_the_paper() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=figure-7").await?;
    advance_to_caption(&browser, "seven logs of the figure").await?;
    browser.wait_for_text(".log-name:last-child", "(f)").await?;
    browser
        .screenshot(&artifact("playground-figure-7.png"))
        .await?;
    browser.ensure_no_console_errors().await
}

/// The lesson asks for S1 to be crashed. Crashing S2 starts a side branch, from which the reader
/// can return.
#[tokio::test]
async fn reader_can_deviate_and_return_on_a_phone() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(Viewport::PHONE, "&lesson=leader-crash").await?;
    browser.wait_for_text("#lesson .deed", "Crash S1").await?;
    browser
        .screenshot(&artifact("playground-lesson-phone.png"))
        .await?;
    let fits = "return document.documentElement.scrollWidth <= innerWidth";
    ensure!(
        browser.script(fits).await?.as_bool() == Some(true),
        "the page scrolls horizontally"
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
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn lessons_are_read_in_german() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=cold-start").await?;
    browser.click("#lessons-open").await?;
    choose_language(&browser, "de").await?;
    browser
        .wait_for_text("#lessons h2", "Die Einführung")
        .await?;
    ensure!(browser.client.title().await?.contains("beobachten"));
    browser.click("[data-lesson='split-vote']").await?;
    browser.wait_for_text("#play", "Abspielen").await?;
    finish_lesson(&browser).await?;
    browser.wait_for_text("#lesson .said", "Merke: ").await?;
    browser.click("#workbench").await?;
    // The settings show this run's value, even though it is not one of their usual choices.
    browser.click("#settings-open").await?;
    let clients = "return document.getElementById('set-clients').value";
    ensure!(browser.script(clients).await? == "0", "expected no clients");
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn figure_2_highlights_the_rule_with_its_values() -> Result<()> {
    let (mut browser, _server) =
        open_stage(Viewport::DESKTOP, "?lesson=long-log-high-term").await?;
    open_tab(&browser, "figure2").await?;
    advance_to_caption(&browser, "S3 has denied").await?;
    browser
        .find(".figure2 [data-name='RequestVote 2'][aria-current]")
        .await?;
    browser
        .wait_for_text(".figure2 .fired", "lastLogTerm 1 (S1) < 2 (S3)")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn skip_does_not_wait_for_a_reduced_motion_step() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=cried-term").await?;
    browser
        .prefer(&[("prefers-reduced-motion", "reduce")])
        .await?;
    browser.find(".stage.calm").await?;
    // No time passes between frames, so the wait for the next step would never end.
    let freeze = "const request = requestAnimationFrame; \
        window.requestAnimationFrame = callback => request(() => callback(0))";
    browser.script(freeze).await?;
    browser.press("PageDown").await?;
    browser.click("#lesson-skip").await?;
    browser.find("#lesson .steps .read + .read").await?;
    browser.ensure_no_console_errors().await
}
