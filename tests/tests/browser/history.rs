//! A page that is opened after something has happened.

use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Raftwerk, Viewport, artifact, free_port, until_true};
use std::path::Path;
use std::process::Command;

/// Three processes, and the address of their page.
pub fn cluster() -> Result<(Raftwerk, String)> {
    let port = free_port()?.to_string();
    let args = ["play", "--no-open", "--nodes", "3", "--port", &port];
    let args = [&args[..], &["--data", "{dir}/data"]].concat();
    let play = Raftwerk::start(&args)?;
    Ok((play, format!("http://127.0.0.1:{port}")))
}

pub fn cli(url: &str, args: &[&str]) -> Result<String> {
    let run = Command::new(raftwerk_tests::binary()?)
        .args(args)
        .args(["--endpoint", url])
        .output()?;
    ensure!(run.status.success(), "{args:?}: {run:?}");
    Ok(String::from_utf8_lossy(&run.stdout).trim().to_string())
}

pub fn leader(url: &str) -> Result<u64> {
    let status: serde_json::Value = serde_json::from_str(&cli(url, &["status", "--json"])?)?;
    status["leader"].as_u64().context("somebody leads")
}

pub async fn fault(browser: &Browser, what: &str, node: u64) -> Result<()> {
    let script = format!(
        "return fetch('v1/chaos', {{method: 'POST', headers: {{'content-type': 'application/json'}}, \
         body: JSON.stringify({{fault: '{what}', node: {node}}})}}).then(answer => answer.ok)"
    );
    ensure!(
        browser.script(&script).await?.as_bool() == Some(true),
        "{what}"
    );
    Ok(())
}

/// A browser that stays in the present after a request or a fault.
pub async fn without_replays(viewport: Viewport) -> Result<Browser> {
    let browser = Browser::open(viewport).await?;
    let source = "try { localStorage.setItem('raftwerk-auto-replay', 'false') } catch {}";
    let script = serde_json::json!({ "source": source });
    browser
        .devtools("Page.addScriptToEvaluateOnNewDocument", script)
        .await?;
    Ok(browser)
}

/// Puts a file where the page lets a person choose one.
pub async fn choose(browser: &Browser, file: &Path) -> Result<()> {
    let text = serde_json::to_string(&std::fs::read_to_string(file)?)?;
    let script = format!(
        "const data = new DataTransfer(); data.items.add(new File([{text}], 'past.json')); \
         document.dispatchEvent(new DragEvent('drop', {{dataTransfer: data, cancelable: true}})); \
         return true"
    );
    browser.wait_for(&script).await.map(drop)
}

#[tokio::test]
async fn what_was_before_the_page_is_there_and_can_be_taken_away() -> Result<()> {
    let (play, url) = cluster()?;
    cli(&url, &["put", "city", "Basel"])?;
    let first = leader(&url)?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&format!("{url}/?mode=playground")).await?;
    fault(&browser, "crash", first).await?;
    until_true("another leader", async || {
        Ok(leader(&url).is_ok_and(|now| now != first))
    })
    .await?;
    fault(&browser, "restart", first).await?;

    // Opened after the incident: the one that crashed led before, and both have a mark.
    browser.goto(&format!("{url}/?mode=live")).await?;
    browser.wait_for_text(".feed", "wins term").await?;
    browser.find("#timeline .event.election").await?;
    browser.screenshot(&artifact("late-live.png")).await?;
    let go = format!(
        "const line = [...document.querySelectorAll('.feed .sentence')] \
         .find(line => line.textContent.includes('S{first} crashed')); line?.click(); return !!line"
    );
    browser.wait_for(&go).await?;
    let gone = format!("[data-node='{first}'][data-condition='crashed']");
    browser.find(&gone).await?;
    browser.press(",").await?;
    browser
        .find(&format!("[data-node='{first}'][data-role='leader']"))
        .await?;
    browser.screenshot(&artifact("late-past.png")).await?;

    // The same from a file, when the cluster is gone.
    let file = play.folder().join("incident.json");
    cli(&url, &["record", &file.display().to_string()])?;
    browser.click("#mode-playground").await?;
    choose(&browser, &file).await?;
    browser.find("#recorded").await?;
    browser
        .wait_for_text("#live-notice", "A recording of S1, S2, S3")
        .await?;
    // It runs as it did then: at first nobody leads.
    browser.press("Home").await?;
    browser.press("k").await?;
    browser
        .find("[data-role='leader'][data-condition='up']")
        .await?;
    browser.screenshot(&artifact("late-recording.png")).await?;
    std::fs::write(&file, "{\"past\":1,\"clus")?;
    choose(&browser, &file).await?;
    browser.wait_for_text(".toast", "damaged").await?;
    browser.click("#close-recording").await?;
    browser.find("#position").await.map(drop)
}
