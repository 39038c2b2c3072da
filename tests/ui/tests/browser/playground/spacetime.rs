//! The space-time diagram, and its links to the stage and the other panels.

use super::helpers::{leader, open_playground, open_tab, position, speed_up};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, until_true};
use serde_json::json;

/// Returns the text of the diagram's accessible list.
const LIST_TEXT: &str = "return [...document.querySelectorAll('.spacetime .twin li')]\
    .map(line => line.textContent).join('\\n')";

/// Waits for a list item that contains `text`, and clicks the last one.
async fn click_item(browser: &Browser, text: &str) -> Result<()> {
    let script = format!(
        "const all = [...document.querySelectorAll('.spacetime .twin button')]; \
         const found = all.filter(line => line.textContent.includes('{text}')).pop(); \
         found?.click(); return found !== undefined"
    );
    browser.wait_for(&script).await?;
    Ok(())
}

#[tokio::test]
async fn diagram_selects_messages_and_search_seeks() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    browser.press("Space").await?;
    ensure!(
        browser
            .script("return document.querySelector('.spacetime') === null")
            .await?
            == json!(true)
    );
    // S opens the diagram. Clicking a message in its list selects that message.
    browser.press("s").await?;
    click_item(&browser, "RequestVote: S").await?;
    // The selected message is in flight on the stage, and the inspector shows its fields.
    browser.find(".flight.chosen[data-flight]").await?;
    open_tab(&browser, "node").await?;
    browser.wait_for_text("#inspector", "lastLogIndex").await?;
    open_tab(&browser, "time").await?;
    browser.screenshot(&artifact("spacetime-desk.png")).await?;
    // Hovering over it on the stage describes it in the diagram.
    let hover = "document.querySelector('.flight.chosen')\
        .dispatchEvent(new PointerEvent('pointerover', {bubbles: true}))";
    browser.script(hover).await?;
    browser
        .wait_for_text(".spacetime .about", "RequestVote")
        .await?;
    let before = position(&browser).await?;
    let find = "const e = document.getElementById('time-find'); e.value = 'wins term'; \
        e.dispatchEvent(new InputEvent('input', {bubbles: true}))";
    browser.script(find).await?;
    browser.wait_for_text("#time-found", "1 found").await?;
    browser.click("#time-next").await?;
    browser.wait_for_text("#time-found", "1 of 1").await?;
    ensure!(position(&browser).await? > before);
    browser
        .find(&format!(".node.selected[data-node='{leader}']"))
        .await?;
    // The event list is at the same position.
    open_tab(&browser, "events").await?;
    browser.wait_for_text(".events", "wins term").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn diagram_shows_only_the_current_branch() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    browser.press("Space").await?;
    // S opens the diagram. Clicking an item in its list seeks to that event.
    browser.press("s").await?;
    click_item(&browser, "wins term").await?;
    let elected = position(&browser).await?;
    // Crash another node in the past. The new branch must not show the original election.
    click_item(&browser, "RequestVote: S").await?;
    let follower = leader % 5 + 1;
    browser.press(&follower.to_string()).await?;
    browser.press("x").await?;
    browser.find("#branch").await?;
    until_true("the list of the branch", async || {
        let lines = browser.script(LIST_TEXT).await?;
        let lines = lines.as_str().context("expected a string")?;
        Ok(lines.contains("crash") && !lines.contains("wins term"))
    })
    .await?;
    ensure!(position(&browser).await? < elected);
    browser
        .screenshot(&artifact("spacetime-branch.png"))
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn diagram_fits_a_phone_in_both_themes() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::PHONE).await?;
    speed_up(&browser).await?;
    leader(&browser).await?;
    browser.tap("#tab-more").await?;
    browser.tap("#tab-time").await?;
    // Seek to a notable event, because the list omits heartbeats.
    browser.press("[").await?;
    browser
        .wait_for("return document.querySelectorAll('.spacetime .twin li').length > 1")
        .await?;
    for theme in ["light", "dark"] {
        browser.prefer(&[("prefers-color-scheme", theme)]).await?;
        // The canvas checks for a theme change twice a second.
        tokio::time::sleep(std::time::Duration::from_millis(900)).await;
        let name = format!("spacetime-phone-{theme}.png");
        browser.screenshot(&artifact(&name)).await?;
    }
    let width = browser
        .script("return document.documentElement.scrollWidth")
        .await?;
    ensure!(
        width == Viewport::PHONE.width,
        "the page is {width} px wide"
    );
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn playhead_spans_all_lanes() -> Result<()> {
    let (browser, _server) = open_playground(Viewport::DESKTOP).await?;
    browser.press("s").await?;
    let spans = "const line = document.querySelector('.spacetime .cover'); \
        return line?.offsetWidth > 400 && line.offsetWidth === line.parentElement.offsetWidth";
    browser.wait_for(spans).await.map(drop)
}
