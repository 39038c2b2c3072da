//! The space-time diagram: the same messages as on the stage, in a lane for each node.

use super::visit::{faster, leader, opened, position, tab};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, until_true};
use serde_json::json;

/// What the list for those who do not see the drawing says.
const LINES: &str = "return [...document.querySelectorAll('.spacetime .twin li')]\
    .map(line => line.textContent).join('\\n')";

/// Waits for a line that contains this, and clicks it.
async fn go(browser: &Browser, text: &str) -> Result<()> {
    let script = format!(
        "const all = [...document.querySelectorAll('.spacetime .twin button')]; \
         const found = all.filter(line => line.textContent.includes('{text}')).pop(); \
         found?.click(); return found !== undefined"
    );
    browser.wait_for(&script).await?;
    Ok(())
}

#[tokio::test]
async fn an_arrow_is_the_message_on_the_stage_and_search_jumps() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    faster(&browser).await?;
    let leader = leader(&browser).await?;
    browser.press("Space").await?;
    ensure!(
        browser
            .script("return document.querySelector('.spacetime') === null")
            .await?
            == json!(true)
    );
    browser.press("s").await?;
    go(&browser, "RequestVote: S").await?;
    // Selected here, it is on the way there, and the inspector knows its fields.
    browser.find(".flight.chosen[data-flight]").await?;
    tab(&browser, "node").await?;
    browser.wait_for_text("#inspector", "lastLogIndex").await?;
    tab(&browser, "time").await?;
    browser.screenshot(&artifact("spacetime-desk.png")).await?;
    // What is pointed at on the stage is described by the diagram.
    let over = "document.querySelector('.flight.chosen')\
        .dispatchEvent(new PointerEvent('pointerover', {bubbles: true}))";
    browser.script(over).await?;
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
    // The list of events is at the same moment.
    tab(&browser, "events").await?;
    browser.wait_for_text(".events", "wins term").await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_branch_does_not_show_what_happened_on_another() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    faster(&browser).await?;
    let leader = leader(&browser).await?;
    browser.press("Space").await?;
    browser.press("s").await?;
    go(&browser, "wins term").await?;
    let elected = position(&browser).await?;
    // In the past, somebody else crashes: the future that led to this leader stays behind.
    go(&browser, "RequestVote: S").await?;
    let gone = leader % 5 + 1;
    browser.press(&gone.to_string()).await?;
    browser.press("x").await?;
    browser.find("#branch").await?;
    until_true("the list of the branch", async || {
        let lines = browser.script(LINES).await?;
        let lines = lines.as_str().context("a text")?;
        Ok(lines.contains("crash") && !lines.contains("wins term"))
    })
    .await?;
    ensure!(position(&browser).await? < elected);
    browser
        .screenshot(&artifact("spacetime-branch.png"))
        .await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_phone_has_a_tab_and_both_themes() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::PHONE).await?;
    faster(&browser).await?;
    leader(&browser).await?;
    browser.tap("#tab-more").await?;
    browser.tap("#tab-time").await?;
    // Where something happened: heartbeats are not in the list.
    browser.press("[").await?;
    browser
        .wait_for("return document.querySelectorAll('.spacetime .twin li').length > 1")
        .await?;
    for theme in ["light", "dark"] {
        browser.prefer(&[("prefers-color-scheme", theme)]).await?;
        // The drawing looks for other colours twice a second.
        tokio::time::sleep(std::time::Duration::from_millis(900)).await;
        let name = format!("spacetime-phone-{theme}.png");
        browser.screenshot(&artifact(&name)).await?;
    }
    let wide = browser
        .script("return document.documentElement.scrollWidth")
        .await?;
    ensure!(wide == 390, "the page is {wide} px wide");
    browser.must_be_quiet().await
}

#[tokio::test]
async fn the_present_line_spans_all_nodes() -> Result<()> {
    let (browser, _server) = opened(Viewport::DESK).await?;
    browser.press("s").await?;
    let spans = "const line = document.querySelector('.spacetime .cover'); \
        return line?.offsetWidth > 400 && line.offsetWidth === line.parentElement.offsetWidth";
    browser.wait_for(spans).await.map(drop)
}
