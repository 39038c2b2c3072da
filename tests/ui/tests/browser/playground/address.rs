//! The URL always links to the current state. Reloading, browser history, a shared link and a saved
//! file all restore the same run at the same position.

use super::helpers::{
    hash, leader, open_playground, open_playground_with, open_stage, position, reload, script_text,
    speed_up, wait_until_uncovered,
};
use anyhow::{Result, ensure};
use raftwerk_sim::{Annotation, MAX_ANNOTATION_CHARS, Recording, Setup, URL_FRAGMENT};
use raftwerk_tests::{Browser, Viewport, artifact, until, until_true};

/// A run's event number, state hash and branch.
type RunState = (u64, String, String);

async fn run_state(browser: &Browser) -> Result<RunState> {
    let branch = "const all = document.getElementById('branch'); \
                  return all ? `${all.value} of ${all.options.length}` : ''";
    Ok((
        position(browser).await?,
        hash(browser).await?,
        script_text(browser, branch).await?,
    ))
}

/// The selected node, which links also store.
async fn selected(browser: &Browser) -> Result<String> {
    let script = "return document.querySelector('.node.selected')?.dataset.node ?? 'none'";
    script_text(browser, script).await
}

async fn wait_for_state(browser: &Browser, expected: &RunState) -> Result<()> {
    let what = format!("the page shows {expected:?}");
    until_true(&what, async || {
        let shown = browser.find("#hash").await.is_ok();
        Ok(shown && run_state(browser).await.is_ok_and(|now| now == *expected))
    })
    .await
}

/// The URL, once it has stopped changing.
async fn settled_url(browser: &Browser) -> Result<String> {
    let read = "return location.href";
    let mut before = script_text(browser, read).await?;
    until("the URL settles", async || {
        // Wait with the browser's timer. On a busy machine it is delayed as much as the URL update.
        browser
            .script("return new Promise(done => setTimeout(done, 600))")
            .await?;
        let now = script_text(browser, read).await?;
        let is_stable = now == before;
        before.clone_from(&now);
        Ok(is_stable.then_some(now))
    })
    .await
}

/// Crashes the leader, steps back, and crashes a different node there, which creates a second
/// branch.
async fn create_two_branches(browser: &Browser) -> Result<RunState> {
    speed_up(browser).await?;
    let leader = leader(browser).await?;
    browser.press("Space").await?;
    browser.press(&leader.to_string()).await?;
    browser.press("x").await?;
    let crashed = format!("[data-node='{leader}'][data-condition='crashed']");
    browser.find(&crashed).await?;
    for _ in 0..5 {
        browser.press(",").await?;
    }
    browser.press(&(leader % 5 + 1).to_string()).await?;
    browser.press("x").await?;
    browser.find("#branch").await?;
    run_state(browser).await
}

#[tokio::test]
async fn branch_menu_is_in_view_and_names_the_shown_branch() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    create_two_branches(&browser).await?;
    wait_until_uncovered(&browser, "#branch").await?;
    for (id, label) in [("0", "Original"), ("1", "Branch 1"), ("0", "Original")] {
        browser.find("#branch").await?.select_by_value(id).await?;
        browser.wait_for_text(".branches span", label).await?;
    }
    browser.script("document.activeElement.blur()").await?;
    browser.press(",").await?;
    browser.click("[data-action=write]").await?;
    let is_new = "return document.getElementById('branch').value === '2'";
    browser.wait_for(is_new).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn reload_keeps_branches_and_position() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    let original = create_two_branches(&browser).await?;
    let link = settled_url(&browser).await?;
    let node = selected(&browser).await?;
    ensure!(link.len() < 300 && node != "none", "{node}, {link}");
    browser.script("location.reload()").await?;
    wait_for_state(&browser, &original).await?;
    ensure!(
        selected(&browser).await? == node,
        "S{node} is still selected"
    );
    // Opening the link afresh gives the same state.
    browser.goto("about:blank").await?;
    browser.goto(&link).await?;
    wait_for_state(&browser, &original).await?;
    ensure!(
        selected(&browser).await? == node,
        "S{node} is selected there"
    );
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn browser_history_restores_each_run() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    let original = create_two_branches(&browser).await?;
    browser.click("#settings-open").await?;
    // Changing a rule starts a new run, which has no branches and gets its own history entry.
    browser.click("#rule-pre-vote").await?;
    browser
        .wait_for("return document.getElementById('branch') === null")
        .await?;
    browser.press("Escape").await?;
    // Until the popover has closed, Space belongs to its checkbox.
    browser
        .wait_for("return document.getElementById('settings') === null")
        .await?;
    browser.press("Space").await?;
    settled_url(&browser).await?;
    let other = run_state(&browser).await?;
    ensure!(selected(&browser).await? == "none");
    browser.script("history.back()").await?;
    wait_for_state(&browser, &original).await?;
    ensure!(selected(&browser).await? != "none", "it is selected again");
    browser.script("history.forward()").await?;
    wait_for_state(&browser, &other).await?;
    browser.click("#settings-open").await?;
    browser.find("#rule-pre-vote:not(:checked)").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn shared_link_includes_the_remark() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    let original = create_two_branches(&browser).await?;
    browser.click("#share-open").await?;
    set_text(&browser, "share-remark", "Two of five are gone.").await?;
    browser.wait_for_text("#remark", "Two of five").await?;
    browser
        .screenshot(&artifact("playground-share.png"))
        .await?;
    let link = script_text(
        &browser,
        "return document.getElementById('share-link').value",
    )
    .await?;
    let recipient = Browser::open(Viewport::PHONE).await?;
    recipient.goto(&link).await?;
    wait_for_state(&recipient, &original).await?;
    recipient.wait_for_text("#remark", "Two of five").await?;
    recipient
        .screenshot(&artifact("playground-remark-phone.png"))
        .await?;
    // The remark belongs to one event. It disappears before it, and playback pauses on reaching it.
    let gone = "return document.getElementById('remark') === null";
    recipient.press(",").await?;
    recipient.wait_for(gone).await?;
    recipient.press("Space").await?;
    wait_for_state(&recipient, &original).await?;
    browser.ensure_no_console_errors().await
}

/// Saves the run from the Share panel and returns the downloaded text.
pub async fn save_run(browser: &Browser) -> Result<String> {
    browser.click("#share-open").await?;
    let capture_download = "const make = URL.createObjectURL; \
        URL.createObjectURL = blob => { blob.text().then(t => { window.saved = t }); return make(blob) }";
    browser.script(capture_download).await?;
    browser.click("#save-run").await?;
    let saved = browser.wait_for("return window.saved").await?;
    Ok(saved.as_str().unwrap_or_default().to_string())
}

#[tokio::test]
async fn saved_run_can_be_reopened() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    let original = create_two_branches(&browser).await?;
    let saved = save_run(&browser).await?;
    let read = raftwerk_sim::Recording::from_file(saved.as_bytes());
    ensure!(read.is_ok_and(|read| read.branches.len() == 2), "{saved}");

    let file = format!("new File([{}], 'run.json')", serde_json::json!(saved));
    let closed = "return document.getElementById('share') === null";
    // Open the file once through the file picker and once by drag and drop.
    for open in [
        "document.getElementById('open-run').files = data.files; \
         document.getElementById('open-run').dispatchEvent(new Event('change', {bubbles: true}))",
        "document.querySelector('main').dispatchEvent(new DragEvent('drop', \
         {bubbles: true, cancelable: true, dataTransfer: data}))",
    ] {
        browser.press("Home").await?;
        until_true("the start", async || Ok(position(&browser).await? == 0)).await?;
        if browser.script(closed).await?.as_bool() == Some(true) {
            browser.click("#share-open").await?;
        }
        let script = format!("const data = new DataTransfer(); data.items.add({file}); {open}");
        browser.script(&script).await?;
        wait_for_state(&browser, &original).await?;
    }
    // An invalid file leaves the run unchanged.
    let other = "const data = new DataTransfer(); data.items.add(new File(['{}'], 'x.json')); \
        document.dispatchEvent(new DragEvent('drop', {cancelable: true, dataTransfer: data}))";
    browser.script(other).await?;
    browser.wait_for_text(".toast", "This is not a run").await?;
    wait_for_state(&browser, &original).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn reload_keeps_a_run_that_is_too_long_for_the_url() -> Result<()> {
    let mut run = Recording::new(Setup::playground(5, 7));
    let last = 50;
    let note = |event| Annotation {
        event,
        text: format!("{event}{}", "\u{8a9e}".repeat(MAX_ANNOTATION_CHARS - 2)),
    };
    run.branches[0].annotations = (1..=last).map(note).collect();
    run.branches[0].end = last;
    run.position.event = Some(last);
    let link = format!("{URL_FRAGMENT}{}", run.to_token());
    let (mut browser, _server) = open_stage(Viewport::DESKTOP, &link).await?;
    browser.press("1").await?;
    browser.press("x").await?;
    browser.find("[data-condition=crashed]").await?;
    let original = run_state(&browser).await?;
    let url = settled_url(&browser).await?;
    ensure!(!url.contains(URL_FRAGMENT), "the run fits the URL");
    reload(&browser).await?;
    wait_for_state(&browser, &original).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn reload_keeps_the_lesson_step() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=leader-crash").await?;
    speed_up(&browser).await?;
    let caption =
        "const said = document.querySelector('#lesson .said'); return said && said.textContent";
    let first = script_text(&browser, caption).await?;
    until_true("the next caption", async || {
        let go = "document.querySelector('#lesson-do, #lesson-on')?.click()";
        browser.script(go).await?;
        let now = script_text(&browser, caption).await?;
        Ok(now != first && now != "null")
    })
    .await?;
    let next_button = "#lesson-do, #lesson-on";
    browser.find(next_button).await?;
    let original = run_state(&browser).await?;
    let caption_text = script_text(&browser, caption).await?;
    settled_url(&browser).await?;
    browser.script("location.reload()").await?;
    wait_for_state(&browser, &original).await?;
    browser
        .wait_for_text("#lesson .said", &caption_text)
        .await?;
    // The lesson can continue.
    browser.click(next_button).await?;
    until_true("an event", async || {
        Ok(position(&browser).await? > original.0)
    })
    .await?;
    browser.ensure_no_console_errors().await
}

/// Sets an input's value and fires its `change` event.
async fn set_text(browser: &Browser, id: &str, value: &str) -> Result<()> {
    let script = format!(
        "const e = document.getElementById('{id}'); e.value = {}; \
         e.dispatchEvent(new Event('change', {{bubbles: true}}))",
        serde_json::json!(value)
    );
    browser.script(&script).await?;
    Ok(())
}

#[tokio::test]
async fn a_click_from_the_note_selects_the_new_link() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    browser.click("#share-open").await?;
    let note = browser.find("#share-remark").await?;
    note.send_keys("Look here.").await?;
    browser.click("#share-link").await?;
    browser.wait_for_text("#remark", "Look here.").await?;
    let is_selected = "const link = document.querySelector('#share-link:focus'); \
        return link.selectionEnd - link.selectionStart === link.value.length";
    browser.wait_for(is_selected).await?;
    browser.ensure_no_console_errors().await
}
