//! The cluster's history in a page that is opened after an incident, and helpers for live clusters.

use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Raftwerk, Viewport, artifact, cli, free_port, until_true};
use std::path::Path;

/// Starts `raftwerk play` with three nodes. Returns the process and its URL.
pub fn cluster() -> Result<(Raftwerk, String)> {
    let port = free_port()?.to_string();
    let args = ["play", "--no-open", "--nodes", "3", "--port", &port];
    let args = [&args[..], &["--data", "{dir}/data"]].concat();
    let play = Raftwerk::start(&args)?;
    Ok((play, format!("http://127.0.0.1:{port}")))
}

pub fn leader(url: &str) -> Result<u64> {
    let status: serde_json::Value = serde_json::from_str(&cli(url, &["status", "--json"])?)?;
    status["leader"]
        .as_u64()
        .context("the cluster has no leader")
}

/// Injects a fault such as `crash` or `restart` through the chaos API of the browser's current
/// origin.
pub async fn inject_fault(browser: &Browser, kind: &str, node: u64) -> Result<()> {
    let script = format!(
        "return fetch('v1/chaos', {{method: 'POST', headers: {{'content-type': 'application/json'}}, \
         body: JSON.stringify({{fault: '{kind}', node: {node}}})}}).then(answer => answer.ok)"
    );
    ensure!(
        browser.script(&script).await?.as_bool() == Some(true),
        "the server rejected the fault {kind}"
    );
    Ok(())
}

/// Opens a browser with automatic slow-motion replays disabled.
pub async fn without_replays(viewport: Viewport) -> Result<Browser> {
    let browser = Browser::open(viewport).await?;
    let source = "try { localStorage.setItem('raftwerk-auto-replay', 'false') } catch {}";
    let script = serde_json::json!({ "source": source });
    browser
        .devtools("Page.addScriptToEvaluateOnNewDocument", script)
        .await?;
    Ok(browser)
}

/// Opens a file in the web UI by simulating a drag and drop.
pub async fn drop_file(browser: &Browser, file: &Path) -> Result<()> {
    let text = serde_json::to_string(&std::fs::read_to_string(file)?)?;
    let script = format!(
        "const data = new DataTransfer(); data.items.add(new File([{text}], 'past.json')); \
         document.dispatchEvent(new DragEvent('drop', {{dataTransfer: data, cancelable: true}})); \
         return true"
    );
    browser.wait_for(&script).await.map(drop)
}

#[tokio::test]
async fn history_before_page_load_is_shown_and_can_be_saved() -> Result<()> {
    let (play, url) = cluster()?;
    cli(&url, &["put", "city", "Basel"])?;
    let old_leader = leader(&url)?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&format!("{url}/?mode=playground")).await?;
    inject_fault(&browser, "crash", old_leader).await?;
    until_true("another leader", async || {
        Ok(leader(&url).is_ok_and(|current| current != old_leader))
    })
    .await?;
    inject_fault(&browser, "restart", old_leader).await?;

    // A page opened after the incident shows the election, and can seek to before the crash.
    browser.goto(&format!("{url}/?mode=live")).await?;
    browser.wait_for_text(".feed", "took over").await?;
    browser.find("#timeline .event.election").await?;
    browser.screenshot(&artifact("late-live.png")).await?;
    let click_crash_line = format!(
        "const line = [...document.querySelectorAll('.feed .sentence')] \
         .find(line => line.textContent.includes('S{old_leader} went down')); line?.click(); return !!line"
    );
    browser.wait_for(&click_crash_line).await?;
    let crashed = format!("[data-node='{old_leader}'][data-condition='crashed']");
    browser.find(&crashed).await?;
    // One event before the crash, the node still leads.
    browser.press(",").await?;
    browser
        .find(&format!("[data-node='{old_leader}'][data-role='leader']"))
        .await?;
    browser.screenshot(&artifact("late-past.png")).await?;

    // A recording has keys and values only on request, from the CLI as from Share.
    cli(&url, &["put", "vault", "osprey"])?;
    let has_data = |text: &str| text.contains("vault") || text.contains("osprey");
    let file = play.dir().join("incident.json");
    let path = file.display().to_string();
    cli(&url, &["record", &path, "--include-data"])?;
    ensure!(has_data(&std::fs::read_to_string(&file)?));
    cli(&url, &["record", &path, "--force"])?;
    ensure!(!has_data(&std::fs::read_to_string(&file)?));
    let keep_downloads = "URL.createObjectURL = blob => { blob.text().then(text => window.saved = text); return '' }; \
        HTMLAnchorElement.prototype.click = () => {}";
    browser.script(keep_downloads).await?;
    browser.click("#share-open").await?;
    for includes_data in [false, true] {
        browser.script("window.saved = null").await?;
        browser.click("#save-past").await?;
        let saved = browser.wait_for("return window.saved").await?;
        ensure!(has_data(&saved.to_string()) == includes_data);
        browser.click("#record-data").await?;
    }

    // The recording without data shows the same history.
    browser.click("#mode-playground").await?;
    drop_file(&browser, &file).await?;
    browser.find("#recorded").await?;
    browser
        .wait_for_text("#live-notice", "A recording of S1, S2, S3")
        .await?;
    // Playing the recording from its start reaches a running leader.
    browser.press("Home").await?;
    browser.press("k").await?;
    browser
        .find("[data-role='leader'][data-condition='up']")
        .await?;
    browser.screenshot(&artifact("late-recording.png")).await?;
    // A truncated file is rejected.
    std::fs::write(&file, "{\"past\":1,\"clus")?;
    drop_file(&browser, &file).await?;
    browser.wait_for_text(".toast", "damaged").await?;
    browser.click("#close-recording").await?;
    browser.find("#position").await.map(drop)
}
