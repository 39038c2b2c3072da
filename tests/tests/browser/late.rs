//! A page that is opened after something has happened, and the data of the cluster.

use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Raftwerk, Viewport, artifact, free_port, until_true};
use std::path::Path;
use std::process::Command;

/// Three processes, and the address of their page.
fn cluster() -> Result<(Raftwerk, String)> {
    let port = free_port()?.to_string();
    let args = ["play", "--no-open", "--nodes", "3", "--port", &port];
    let args = [&args[..], &["--data", "{dir}/data"]].concat();
    let play = Raftwerk::start(&args)?;
    Ok((play, format!("http://127.0.0.1:{port}")))
}

fn cli(url: &str, args: &[&str]) -> Result<String> {
    let run = Command::new(raftwerk_tests::binary()?)
        .args(args)
        .args(["--endpoint", url])
        .output()?;
    ensure!(run.status.success(), "{args:?}: {run:?}");
    Ok(String::from_utf8_lossy(&run.stdout).trim().to_string())
}

fn leader(url: &str) -> Result<u64> {
    let status: serde_json::Value = serde_json::from_str(&cli(url, &["status", "--json"])?)?;
    status["leader"].as_u64().context("somebody leads")
}

async fn fault(browser: &Browser, what: &str, node: u64) -> Result<()> {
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

/// Puts a file where the page lets a person choose one.
async fn choose(browser: &Browser, file: &Path) -> Result<()> {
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
    let browser = Browser::open(Viewport::DESK).await?;
    browser.goto(&format!("{url}/?mode=playground")).await?;
    fault(&browser, "crash", first).await?;
    until_true("another leader", async || {
        Ok(leader(&url).is_ok_and(|now| now != first))
    })
    .await?;
    fault(&browser, "restart", first).await?;

    // Opened after the incident: the one that crashed led before, and both have a mark.
    browser.goto(&format!("{url}/?mode=live")).await?;
    let marks = "return [...document.querySelectorAll('#live-strip .mark')].map(m => m.title)";
    let crashed = format!("S{first} crashed");
    until_true("the crash on the timeline", async || {
        let marks: Vec<String> = serde_json::from_value(browser.script(marks).await?)?;
        Ok(marks.contains(&crashed) && marks.iter().any(|mark| mark.contains("leads in term")))
    })
    .await?;
    browser.screenshot(&artifact("late-live.png")).await?;
    let go = format!(
        "const mark = [...document.querySelectorAll('#live-strip .mark')] \
         .find(m => m.title === '{crashed}'); \
         mark.dispatchEvent(new PointerEvent('pointerdown', {{bubbles: true}})); return true"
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

/// Writes into a field as a person does.
async fn fill(browser: &Browser, id: &str, text: &str) -> Result<()> {
    let script = format!(
        "const field = document.getElementById('{id}'); if (!field) return false; \
         field.value = '{text}'; field.dispatchEvent(new Event('input', {{bubbles: true}})); \
         return true"
    );
    browser.wait_for(&script).await.map(drop)
}

#[tokio::test]
async fn keys_are_read_changed_and_deleted_and_nobody_is_overwritten() -> Result<()> {
    let (_play, url) = cluster()?;
    for key in 0..60 {
        cli(&url, &["put", &format!("user/{key:02}"), "x"])?;
    }
    cli(&url, &["put", "city", "Basel"])?;
    let browser = Browser::open(Viewport::DESK).await?;
    browser.goto(&format!("{url}/?mode=live")).await?;
    browser.click("#tab-data").await?;
    browser.find("[data-key='city']").await?;
    browser.click("#data-next").await?;
    browser.find("[data-key='user/59']").await?;
    fill(&browser, "data-prefix", "ci").await?;
    browser
        .wait_for("return document.querySelectorAll('#data-keys li').length === 1")
        .await?;
    // Changes come by themselves.
    cli(&url, &["put", "city", "Bern"])?;
    browser.wait_for_text("#data-keys", "Bern").await?;
    browser.screenshot(&artifact("data-list.png")).await?;

    browser.click("[data-key='city']").await?;
    browser.click("#data-arm").await?;
    fill(&browser, "data-value", "Biel").await?;
    browser.click("#tab-events").await?;
    browser.click("#tab-data").await?;
    cli(&url, &["put", "city", "Chur"])?;
    browser.click("#data-save").await?;
    browser.wait_for_text("#data-conflict", "Chur").await?;
    browser.screenshot(&artifact("data-conflict.png")).await?;
    browser.click("#data-mine").await?;
    browser.wait_for_text("#data-source", "Written").await?;
    ensure!(cli(&url, &["get", "city"])? == "Biel");

    browser.resize(Viewport::PHONE).await?;
    browser.click("[data-key='city']").await?;
    browser.click("#data-delete").await?;
    browser.screenshot(&artifact("data-phone.png")).await?;
    browser
        .wait_for("return document.documentElement.scrollWidth === 390")
        .await?;
    browser.click("#data-delete-it").await?;
    browser.wait_for_text("#data-source", "Deleted").await?;
    ensure!(cli(&url, &["get", "city"]).is_err());
    Ok(())
}

#[tokio::test]
async fn saving_changes_only_what_was_edited() -> Result<()> {
    let (_play, url) = cluster()?;
    cli(&url, &["put", "city", "Basel"])?;
    cli(&url, &["range", "add", "users", "u..v"])?;
    let users = |args: &[&str]| cli(&url, &[args, &["--range", "users"]].concat());
    let lease = users(&["lease", "grant", "600"])?;
    let key = "u/../a b?#%";
    let put = |value: &str| users(&["put", key, value, "--lease", &lease]);
    let holds = |value: &str, is_leased: bool| -> Result<()> {
        let page: serde_json::Value = serde_json::from_str(&users(&["list", "u", "--json"])?)?;
        let item = &page["items"][0];
        ensure!(item["key"] == key && item["value"] == value, "{page}");
        ensure!(item["lease"].as_i64() == lease.parse().ok().filter(|_| is_leased));
        Ok(())
    };
    put("\u{feff}one\r\ntwo\rthree\n")?;
    let browser = Browser::open(Viewport::DESK).await?;
    browser.goto(&format!("{url}/?mode=live")).await?;
    browser.click("#tab-data").await?;
    let row = format!("[data-key='{key}']");
    browser.click(&row).await?;
    browser.click("#data-arm").await?;
    browser.wait_for_text("#data-lease", &lease).await?;
    let append = async |text: &str| {
        browser.find("#data-save").await?;
        let script = format!(
            "const field = document.getElementById('data-value'); field.focus(); \
             field.setSelectionRange(1e9, 1e9); document.execCommand('insertText', false, '{text}')"
        );
        browser.script(&script).await.map(drop)
    };
    let save = async |button: &str| {
        browser.click(button).await?;
        browser.wait_for_text("#data-source", "Written").await?;
        browser.click(&row).await
    };
    append("x").await?;
    save("#data-save").await?;
    holds("\u{feff}one\r\ntwo\rthree\nx", true)?;

    // After a conflict, the other value is the one whose line ends stay.
    put("a\rb\r\n")?;
    browser.click("#data-save").await?;
    browser.find("#data-conflict").await?;
    browser.screenshot(&artifact("data-lease.png")).await?;
    browser.click("#data-theirs").await?;
    append("y").await?;
    put("overwritten")?;
    browser.click("#data-save").await?;
    save("#data-mine").await?;
    holds("a\rb\r\ny", true)?;

    users(&["del", key])?;
    browser.click("#data-save").await?;
    browser.wait_for_text("#data-conflict", "deleted").await?;
    save("#data-mine").await?;
    holds("a\rb\r\ny", true)?;

    users(&["lease", "revoke", &lease])?;
    browser.click("#data-save").await?;
    browser.wait_for_text("#data-conflict", "has ended").await?;
    save("#data-mine").await?;
    holds("a\rb\r\ny", false)?;

    // Another prefix after a write: the keys of the first one are not gone.
    browser.click("#data-back").await?;
    cli(&url, &["put", "city", "Bern"])?;
    fill(&browser, "data-prefix", "ci").await?;
    let source = "return document.querySelectorAll('#data-keys li').length === 1 \
        && document.getElementById('data-source').textContent";
    let source = browser.wait_for(source).await?;
    ensure!(!source.to_string().contains("gone"), "{source}");
    Ok(())
}
