//! Keyboard shortcuts: they work as documented, are ignored while typing, and can be disabled.

use super::helpers::{
    leader, open_playground, open_playground_with, open_tab, speed_up, wait_for_outcome,
};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, until_true};
use serde_json::json;

/// Opens the playground and pauses it once a leader is elected. Also returns the leader's ID.
async fn open_paused() -> Result<(Browser, raftwerk_tests::FileServer, u64)> {
    let (browser, server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    browser.press("Space").await?;
    Ok((browser, server, leader))
}

async fn wait_for_selection(browser: &Browser, node: u64) -> Result<()> {
    let glyph = format!(".node.selected[data-node='{node}']");
    browser.find(&glyph).await.map(drop)
}

#[tokio::test]
async fn tooltips_match_the_help_dialog() -> Result<()> {
    let (mut browser, _server, _) = open_paused().await?;
    browser.press("?").await?;
    browser.find("[role='dialog'] .keys kbd").await?;
    let listed_keys = "return [...document.querySelectorAll('[role=dialog] .keys kbd')]\
                .map(cap => cap.textContent)";
    let listed_keys: Vec<String> = serde_json::from_value(browser.script(listed_keys).await?)?;
    browser.screenshot(&artifact("playground-keys.png")).await?;
    browser.press("Escape").await?;
    browser.press("1").await?;
    browser.find("#inspector .actions kbd").await?;
    // Each button's shortcut appears in the help dialog and at the end of its tooltip.
    let pairs = "return [...document.querySelectorAll('[aria-keyshortcuts]')]\
        .map(e => [e.getAttribute('aria-keyshortcuts').replace('+', ' '), e.title])\
        .concat([...document.querySelectorAll('#inspector .actions button')]\
        .filter(b => b.querySelector('kbd'))\
        .map(b => [b.querySelector('kbd').textContent, b.title]))";
    let pairs: Vec<(String, String)> = serde_json::from_value(browser.script(pairs).await?)?;
    ensure!(pairs.len() > 10, "{pairs:?}");
    for (key, title) in pairs {
        ensure!(listed_keys.contains(&key), "{key} is not in the list");
        ensure!(title.ends_with(&format!("({key})")), "{title} and {key}");
    }
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn shortcuts_transfer_leadership_and_split_a_vote() -> Result<()> {
    let (mut browser, _server, first) = open_paused().await?;
    let successor = first % 5 + 1;
    browser.press(&successor.to_string()).await?;
    wait_for_selection(&browser, successor).await?;
    // G transfers leadership to the selected node.
    browser.press("g").await?;
    browser.press("Space").await?;
    browser
        .find(&format!("[data-node='{successor}'][data-role='leader']"))
        .await?;
    browser.press("Space").await?;
    // Shift+T times out two followers at once.
    browser.press("Shift+t").await?;
    browser
        .wait_for("return document.querySelectorAll('[data-role=pre_candidate]').length === 2")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn clogging_and_releasing_a_link_are_explained() -> Result<()> {
    let (mut browser, _server, leader) = open_paused().await?;
    browser.press(&leader.to_string()).await?;
    wait_for_selection(&browser, leader).await?;
    // N selects one of the node's links, and M clogs or releases it.
    browser.press("n").await?;
    browser.find(".link.selected").await?;
    browser.press("m").await?;
    browser.find(".link.selected.clogged .plug").await?;
    browser.press("Space").await?;
    browser
        .wait_for("return +document.querySelector('.link.clogged .held').textContent >= 3")
        .await?;
    browser.wait_for_text("#inspector", "held back").await?;
    browser
        .screenshot(&artifact("playground-clogged.png"))
        .await?;
    open_tab(&browser, "events").await?;
    browser.wait_for_text(".events", "is clogged.").await?;
    browser
        .wait_for_text(".events", "messages wait instead")
        .await?;
    browser.press("m").await?;
    browser
        .wait_for("return document.querySelector('.link.clogged') === null")
        .await?;
    browser.wait_for_text(".events", "oldest first").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn message_can_be_held_released_and_dropped() -> Result<()> {
    let (mut browser, _server, _) = open_paused().await?;
    // Step forward (.) until there is a message in flight for J to select.
    until_true("a message", async || {
        browser.press(".").await?;
        browser.press("j").await?;
        let chosen = "return document.querySelector('.flight.chosen') !== null";
        Ok(browser.script(chosen).await? == json!(true))
    })
    .await?;
    // M holds or releases the selected message, and D drops it.
    browser.press("m").await?;
    browser
        .wait_for_text("#inspector", "when it is released")
        .await?;
    browser.press("m").await?;
    browser
        .wait_for("return !document.querySelector('#inspector').textContent.includes('when it is released')")
        .await?;
    browser.press("d").await?;
    browser
        .wait_for_text("#inspector", "no longer in flight")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn enter_cuts_off_without_the_focus() -> Result<()> {
    let (mut browser, _server, _) = open_paused().await?;
    browser.press("p").await?;
    browser.find("[data-action=cut-off]:focus").await?;
    browser.script("document.activeElement.blur()").await?;
    browser.press("Enter").await?;
    browser.find(".island[data-quorum=false]").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn focus_stays_nearby_after_picking_a_side() -> Result<()> {
    let (browser, server) = open_playground(Viewport::DESKTOP).await?;
    // A guided lesson has an action bar only while the user picks.
    for (query, key, focused) in [
        ("mode=playground", "Enter", ".action-bar :focus"),
        ("lesson=figure-8", "Escape", "#lesson .row > :focus"),
    ] {
        browser.goto(&format!("{}?{query}", server.url())).await?;
        browser.find("[data-node='1']").await?;
        browser.press("1").await?;
        browser.press("p").await?;
        browser.find("[data-action=cut-off]:focus").await?;
        browser.press(key).await?;
        let has_ended = "return !document.querySelector('[data-action=cut-off]')";
        browser.wait_for(has_ended).await?;
        browser.find(focused).await?;
    }
    Ok(())
}

#[tokio::test]
async fn shortcuts_navigate_panels_and_lessons() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=cold-start").await?;
    browser
        .wait_for_text("#lesson .said", "five nodes have just")
        .await?;
    // V cycles through the tabs.
    for tab in ["checks", "clients", "events", "time", "feed", "figure2"] {
        browser.press("v").await?;
        browser
            .find(&format!("#tab-{tab}[aria-selected='true']"))
            .await?;
    }
    browser.find("#lesson-on:not([disabled])").await?;
    speed_up(&browser).await?;
    browser.press("PageDown").await?;
    let has_advanced = "return !document.querySelector('#lesson .said').textContent\
                   .includes('five nodes have just')";
    browser.wait_for(has_advanced).await?;
    until_true("the first caption", async || {
        browser.press("PageUp").await?;
        let caption = browser.find("#lesson .said").await?.text().await?;
        Ok(caption.contains("five nodes have just"))
    })
    .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn shortcuts_are_ignored_while_typing() -> Result<()> {
    let (mut browser, _server, leader) = open_paused().await?;
    browser.press(&leader.to_string()).await?;
    wait_for_selection(&browser, leader).await?;
    open_tab(&browser, "clients").await?;
    browser.click("#kv-key").await?;
    // X and H would crash the leader and heal the network, but the field takes them as text.
    browser.press("x").await?;
    browser.press("h").await?;
    let typed = browser
        .script("return document.getElementById('kv-key').value")
        .await?;
    let typed = typed.as_str().context("expected a string")?;
    ensure!(typed.contains("xh"), "the field says {typed:?}");
    browser
        .find(&format!("[data-node='{leader}'][data-condition='up']"))
        .await?;
    browser.script("document.activeElement.blur()").await?;
    // As on a slow machine, Yew's scheduler now yields whenever it can.
    browser
        .script("let now = Date.now(); Date.now = () => now += 20")
        .await?;
    // Shift+R focuses the read mode, and R reads.
    browser.press("Shift+r").await?;
    browser
        .wait_for("return document.activeElement.id === 'kv-read'")
        .await?;
    browser.script("document.activeElement.blur()").await?;
    browser.press("r").await?;
    // K resumes playback, so that the read can complete.
    browser.press("k").await?;
    wait_for_outcome(&browser, "get", "ok").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn disabled_shortcuts_persist_and_are_hidden() -> Result<()> {
    let (mut browser, server) = open_playground(Viewport::DESKTOP).await?;
    browser.click("#settings-open").await?;
    // Turn off single-character shortcuts. After a reload, 1 and ? do nothing, but arrow keys work.
    browser.click("#letters").await?;
    browser.goto(&format!("{}?seed=7", server.url())).await?;
    browser.find("[data-node='1']").await?;
    browser.press("1").await?;
    browser.press("?").await?;
    browser.press("ArrowRight").await?;
    browser.find(".node.selected").await?;
    let shortcuts_hidden = "return document.querySelector('[role=dialog]') === null \
        && document.getElementById('start').title.endsWith('(Home)') \
        && document.querySelector('#inspector .actions kbd') === null";
    browser.wait_for(shortcuts_hidden).await?;
    browser.click("#settings-open").await?;
    browser.find("#help[title='Shortcuts and legend']").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn tab_goes_from_the_header_to_the_playback_controls() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    browser
        .script("document.querySelector('#settings-open').focus()")
        .await?;
    browser.press("Tab").await?;
    browser.find("#prev:focus").await?;
    browser.ensure_no_console_errors().await
}
