//! With German selected, all panels, dialogs, notices and banners are translated.

use super::helpers::{open_playground, open_tab};
use super::lessons::{ADVANCE_LESSON, unlisted_lessons};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, FileServer, Viewport, artifact};
use serde_json::json;

/// Collects visible and screen reader text that contains an English word. Source listings are
/// exempt.
const COLLECT_ENGLISH: &str = "window.english ??= new Set(); \
    const word = /\\b(the|of|to|is|not|no(?!-op)|on|at|has|its?|and|for|from|with|by|are|votes?|knows?|committed|\
        crashed|majority|entry|entries|disk|nodes?|leader|follower|term|voters?|read|write|message|event|rev|ver)\\b/; \
    const all = document.createTreeWalker(app, NodeFilter.SHOW_TEXT | NodeFilter.SHOW_ELEMENT); \
    for (let node; node = all.nextNode(); ) \
        for (const text of [node.data, node.title, node.ariaLabel, node.placeholder]) \
            if (word.test(text ?? '') && !node.parentElement.closest('.source, cite, style')) english.add(text);";

async fn open_in_german(query: &str) -> Result<(Browser, FileServer)> {
    let (browser, server) = open_playground(Viewport::DESKTOP).await?;
    browser
        .script("localStorage.setItem('raftwerk-language', 'de')")
        .await?;
    browser.goto(&(server.url() + query)).await?;
    browser.find("#lesson[lang='de']").await?;
    Ok((browser, server))
}

async fn assert_german(browser: &Browser) -> Result<()> {
    let found = browser
        .script(&format!("{COLLECT_ENGLISH} return [...english]"))
        .await?;
    ensure!(found == json!([]), "in English: {found:#}");
    Ok(())
}

/// Opens a lesson's panels, and lists routine events too.
async fn show_all_events(browser: &Browser) -> Result<()> {
    browser.click("#workbench").await?;
    open_tab(browser, "events").await?;
    let check = "const box = document.querySelector('#events-routine'); \
        if (box?.checked) return true; box?.click()";
    browser.wait_for(check).await.map(drop)
}

/// Plays a lesson to its end, and collects the English on the way.
async fn play(browser: &Browser, number: usize) -> Result<()> {
    browser.find("#lesson[data-standing='going']").await?;
    // Select S1 and S2 alternately, so that the inspector shows different roles.
    browser.press(["1", "2"][number % 2]).await?;
    let advance = format!("{COLLECT_ENGLISH} {ADVANCE_LESSON}");
    browser.wait_for(&advance).await.map(drop)
}

#[tokio::test]
async fn the_panels_of_every_lesson_are_german() -> Result<()> {
    let (mut browser, server) = open_in_german("?lesson=agreement").await?;
    show_all_events(&browser).await?;
    let mut lessons = 0;
    // Stop at the lessons about ranges, which come last and do not have these panels.
    while browser
        .script("return !document.getElementById('ranges')")
        .await?
        == true
    {
        play(&browser, lessons).await?;
        if lessons == 2 {
            browser.screenshot(&artifact("german-panels.png")).await?;
        }
        // The story and the paper lead to rounds and challenges. Go on with the next list of lessons.
        let next = browser.find("#lesson-next").await?.text().await?;
        let lists = [("Sei ein Knoten", ".cards"), ("Aufgabe", ".extras")];
        if let Some((_, list)) = lists.iter().find(|(label, _)| next.contains(label)) {
            browser.click("#lessons-open").await?;
            browser.click(&format!("{list} [data-lesson]")).await?;
            show_all_events(&browser).await?;
        } else {
            browser.click("#lesson-next").await?;
        }
        lessons += 1;
    }
    assert_german(&browser).await?;
    for id in unlisted_lessons()? {
        browser
            .goto(&format!("{}?lesson={id}", server.url()))
            .await?;
        show_all_events(&browser).await?;
        play(&browser, lessons).await?;
        // The next page load discards what was collected.
        assert_german(&browser).await?;
        lessons += 1;
    }
    ensure!(lessons >= 38, "only {lessons} lessons");
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn dialogs_are_german_but_values_are_untranslated() -> Result<()> {
    let (mut browser, _server) = open_in_german("?mode=playground&lesson=two-leaders").await?;
    browser.find(".log-name svg").await?;
    for (key, selector, text) in [
        ("?", ".dialog", "Tasten und Zeichen"),
        ("p", ".action-bar", "abtrennen"),
        ("h", ".toast", "Neuer Zweig"),
    ] {
        // Step back first, so that healing starts a new branch and shows its toast.
        if key == "h" {
            browser.press(",").await?;
        }
        browser.press(key).await?;
        browser.wait_for_text(selector, text).await?;
        browser
            .screenshot(&artifact(&format!("german-{text}.png")))
            .await?;
        assert_german(&browser).await?;
        browser.press("Escape").await?;
    }
    for button in [
        "#settings-open",
        "#share-open",
        "#tab-feed",
        "#tab-checks",
        "#tab-more",
    ] {
        browser.click(button).await?;
        assert_german(&browser).await?;
        browser.press("Escape").await?;
    }
    browser
        .script("document.getElementById('kv-value').value = 'yes, no'")
        .await?;
    browser.click("#kv-send").await?;
    browser.wait_for_text("#kv-answers", "x=yes, no").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn rule_banners_are_german() -> Result<()> {
    let (mut browser, _server) = open_in_german("?break=e5-no-check").await?;
    browser.wait_for(ADVANCE_LESSON).await?;
    browser.press("3").await?;
    browser.press("x").await?;
    browser
        .wait_for_text("#banner-rule", "Eine Regel ist abgeschaltet")
        .await?;
    browser.screenshot(&artifact("german-banners.png")).await?;
    assert_german(&browser).await?;
    browser.ensure_no_console_errors().await
}
