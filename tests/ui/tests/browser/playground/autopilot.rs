//! The autopilot in the playground. It is the code that servers run, and replaces a dead voter with
//! a spare automatically.

use super::helpers::{leader, open_playground, open_playground_with, set_field, speed_up};
use anyhow::Result;
use raftwerk_tests::{Browser, Viewport, artifact};

/// Learners are drawn as rounded squares.
const SPARES: &str = "return [4, 5].every(n => \
    document.querySelector(`[data-role][data-node='${n}'] rect.body`) !== null)";

/// Sets the autopilot's target number of voters in the settings.
async fn set_autopilot(browser: &Browser, wanted: &str) -> Result<()> {
    browser.click("#settings-open").await?;
    browser.find("#set-autopilot").await?;
    set_field(browser, "set-autopilot", wanted).await?;
    browser.click("#settings-open").await
}

#[tokio::test]
async fn spare_replaces_a_dead_voter() -> Result<()> {
    // The autopilot keeps three voters, so S4 and S5 start as spares.
    let (mut browser, _server) = open_playground_with(Viewport::DESKTOP, "&autopilot=3").await?;
    browser.wait_for(SPARES).await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    let dead = (1..=3).find(|node| *node != leader).expect("two others");
    browser.press(&dead.to_string()).await?;
    browser.press("x").await?;
    browser
        .find(&format!("[data-node='{dead}'][data-condition='crashed']"))
        .await?;
    let replaced = "return [4, 5].some(n => \
        document.querySelector(`[data-role][data-node='${n}'] circle.body`) !== null)";
    browser.wait_for(replaced).await?;
    browser.press(&leader.to_string()).await?;
    browser
        .wait_for_text("#inspector", &format!("takes the place of S{dead}"))
        .await?;
    browser
        .screenshot(&artifact("playground-autopilot.png"))
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn settings_toggle_the_autopilot() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    set_autopilot(&browser, "3").await?;
    browser.wait_for(SPARES).await?;
    set_autopilot(&browser, "0").await?;
    let voters = "return document.querySelectorAll('[data-role] circle.body').length === 5";
    browser.wait_for(voters).await?;
    browser.ensure_no_console_errors().await
}
