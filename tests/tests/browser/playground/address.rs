//! The address is always a link to what is shown: a reload, *Back* and *Forward*, a colleague and a
//! file come to the same run and the same moment.

use super::visit::{faster, hash, leader, opened, opened_with, position, text};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, until, until_true};

/// Where a run stands: event, state, and branch.
type Moment = (u64, String, String);

async fn moment(browser: &Browser) -> Result<Moment> {
    let branch = "const all = document.getElementById('branch'); \
                  return all ? `${all.value} of ${all.options.length}` : ''";
    Ok((
        position(browser).await?,
        hash(browser).await?,
        text(browser, branch).await?,
    ))
}

/// The selected node; a link holds that, too.
async fn selected(browser: &Browser) -> Result<String> {
    let script = "return document.querySelector('.node.selected')?.dataset.node ?? 'none'";
    text(browser, script).await
}

async fn arrives(browser: &Browser, wanted: &Moment) -> Result<()> {
    let what = format!("the page shows {wanted:?}");
    until_true(&what, async || {
        let shown = browser.find("#hash").await.is_ok();
        Ok(shown && moment(browser).await.is_ok_and(|now| now == *wanted))
    })
    .await
}

/// The address, once it has come to rest.
async fn address(browser: &Browser) -> Result<String> {
    let read = "return location.href";
    let mut before = text(browser, read).await?;
    until("the address rests", async || {
        // By the page's own timers, which a busy machine delays together with the address.
        browser
            .script("return new Promise(done => setTimeout(done, 600))")
            .await?;
        let now = text(browser, read).await?;
        let rests = now == before;
        before.clone_from(&now);
        Ok(rests.then_some(now))
    })
    .await
}

/// Elects a leader, crashes it, stops, and crashes another node in the past: two branches.
async fn play(browser: &Browser) -> Result<Moment> {
    faster(browser).await?;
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
    moment(browser).await
}

#[tokio::test]
async fn a_reload_keeps_the_run_its_branches_and_the_moment() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    let left = play(&browser).await?;
    let (link, node) = (address(&browser).await?, selected(&browser).await?);
    ensure!(link.len() < 300 && node != "none", "{node}, {link}");
    browser.script("location.reload()").await?;
    arrives(&browser, &left).await?;
    ensure!(
        selected(&browser).await? == node,
        "S{node} is still selected"
    );
    // A colleague sees the same.
    browser.goto("about:blank").await?;
    browser.goto(&link).await?;
    arrives(&browser, &left).await?;
    ensure!(
        selected(&browser).await? == node,
        "S{node} is selected there"
    );
    browser.must_be_quiet().await
}

#[tokio::test]
async fn back_leads_to_the_run_as_it_was_left_and_forward_on_again() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    let left = play(&browser).await?;
    browser.click("#settings-open").await?;
    browser.click("#rule-pre-vote").await?;
    browser
        .wait_for("return document.getElementById('branch') === null")
        .await?;
    browser.press("Escape").await?;
    browser.press("Space").await?;
    let other = moment(&browser).await?;
    address(&browser).await?;
    ensure!(selected(&browser).await? == "none");
    browser.script("history.back()").await?;
    arrives(&browser, &left).await?;
    ensure!(selected(&browser).await? != "none", "it is selected again");
    browser.script("history.forward()").await?;
    arrives(&browser, &other).await?;
    browser.click("#settings-open").await?;
    browser.find("#rule-pre-vote:not(:checked)").await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_shared_link_shows_the_moment_with_its_remark() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    let left = play(&browser).await?;
    browser.click("#share-open").await?;
    set_text(&browser, "share-remark", "Two of five are gone.").await?;
    browser.wait_for_text("#remark", "Two of five").await?;
    browser
        .screenshot(&artifact("playground-share.png"))
        .await?;
    let link = text(
        &browser,
        "return document.getElementById('share-link').value",
    )
    .await?;
    let colleague = Browser::open(Viewport::PHONE).await?;
    colleague.goto(&link).await?;
    arrives(&colleague, &left).await?;
    colleague.wait_for_text("#remark", "Two of five").await?;
    colleague
        .screenshot(&artifact("playground-remark-phone.png"))
        .await?;
    // It belongs to this moment. Time stops again when the run gets there.
    let gone = "return document.getElementById('remark') === null";
    colleague.press(",").await?;
    colleague.wait_for(gone).await?;
    colleague.press("Space").await?;
    arrives(&colleague, &left).await?;
    browser.must_be_quiet().await
}

/// Saves the run from the Share panel and returns the downloaded text.
pub async fn save_run(browser: &Browser) -> Result<String> {
    browser.click("#share-open").await?;
    let keep = "const make = URL.createObjectURL; \
        URL.createObjectURL = blob => { blob.text().then(t => { window.saved = t }); return make(blob) }";
    browser.script(keep).await?;
    browser.click("#save-run").await?;
    let saved = browser.wait_for("return window.saved").await?;
    Ok(saved.as_str().unwrap_or_default().to_string())
}

#[tokio::test]
async fn a_run_is_saved_as_a_file_and_opened_again() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    let left = play(&browser).await?;
    let saved = save_run(&browser).await?;
    let read = raftwerk_sim::Recording::from_file(saved.as_bytes());
    ensure!(read.is_ok_and(|read| read.branches.len() == 2), "{saved}");

    let file = format!("new File([{}], 'run.json')", serde_json::json!(saved));
    let closed = "return document.getElementById('share') === null";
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
        arrives(&browser, &left).await?;
    }
    // Another file changes nothing.
    let other = "const data = new DataTransfer(); data.items.add(new File(['{}'], 'x.json')); \
        document.dispatchEvent(new DragEvent('drop', {cancelable: true, dataTransfer: data}))";
    browser.script(other).await?;
    browser.wait_for_text(".toast", "This is not a run").await?;
    arrives(&browser, &left).await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_lesson_comes_back_at_its_step() -> Result<()> {
    let (mut browser, _server) = opened_with(Viewport::DESK, "&lesson=leader-crash").await?;
    faster(&browser).await?;
    let said =
        "const said = document.querySelector('#lesson .said'); return said && said.textContent";
    let first = text(&browser, said).await?;
    until_true("the lesson says more", async || {
        let go = "document.querySelector('#lesson-do, #lesson-on')?.click()";
        browser.script(go).await?;
        let now = text(&browser, said).await?;
        Ok(now != first && now != "null")
    })
    .await?;
    let waits = "#lesson-do, #lesson-on";
    browser.find(waits).await?;
    let (left, words) = (moment(&browser).await?, text(&browser, said).await?);
    address(&browser).await?;
    browser.script("location.reload()").await?;
    arrives(&browser, &left).await?;
    browser.wait_for_text("#lesson .said", &words).await?;
    // It goes on.
    browser.click(waits).await?;
    until_true("an event", async || Ok(position(&browser).await? > left.0)).await?;
    browser.must_be_quiet().await
}

/// Sets the text of a field as a person would.
async fn set_text(browser: &Browser, id: &str, value: &str) -> Result<()> {
    let script = format!(
        "const e = document.getElementById('{id}'); e.value = {}; \
         e.dispatchEvent(new Event('change', {{bubbles: true}}))",
        serde_json::json!(value)
    );
    browser.script(&script).await?;
    Ok(())
}
