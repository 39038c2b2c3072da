//! Changes whose response is late or lost.

use super::changes::press;
use super::{choose_file, fill, open_row, open_single_node, wait_for_keys, wait_for_texts};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Raftwerk, cli};

/// Holds each write until the test releases it. `send` forwards it to the node, without its timeout.
const PROXY: &str = "const real = fetch; window.held = []; window.fetch = (url, init) => \
    init.method === 'PUT' || url.includes('v1/txn') && window.holdsTransactions \
        ? new Promise(respond => held.push({respond, send: () => real(url, {...init, signal: null})})) \
        : real(url, init); \
    window.holdsTransactions = true";
const DELIVER: &str = "respond(send())";
/// The node applies the write, but a gateway reports an error.
const LOSE_RESPONSE: &str = "send().then(() => respond(new Response('', {status: 503})))";
/// A gateway reports an error, and the write reaches the node only with `late()`.
const DELAY_WRITE: &str = "window.late = send; respond(new Response('', {status: 503}))";

/// Opens the key `city` for changes, with `town` beside it.
async fn open_city() -> Result<(Raftwerk, String, Browser)> {
    let (node, url, browser) = open_single_node().await?;
    cli(&url, &["put", "town", "Thun"])?;
    browser.script(PROXY).await?;
    open_row(&browser, "city").await?;
    press(&browser, "arm").await?;
    Ok((node, url, browser))
}

async fn release(browser: &Browser, action: &str) -> Result<()> {
    let script = format!(
        "if (!held.length) return false; const {{respond, send}} = held.shift(); {action}; return true"
    );
    browser.wait_for(&script).await.map(drop)
}

async fn save(browser: &Browser, value: &str) -> Result<()> {
    fill(browser, "data-value", value).await?;
    press(browser, "save").await
}

/// Waits until the key's panel offers nothing that would alter the pending change.
async fn wait_until_frozen(browser: &Browser) -> Result<()> {
    browser.wait_for("return held.length > 0").await?;
    let usable = ".item :is(.editor, #data-deletion) :is(button:enabled, input:not([hidden]):read-write, \
        textarea:read-write), .item .version:enabled, #data-put-back:enabled";
    wait_for_texts(browser, usable, &[]).await
}

#[tokio::test]
async fn each_change_owns_its_panel_and_reaches_its_key() -> Result<()> {
    let (_node, url, browser) = open_city().await?;
    let finish_elsewhere = async |key: &str, toast: &str| {
        wait_until_frozen(&browser).await?;
        // The panel is still frozen after a visit to another key.
        open_row(&browser, "town").await?;
        browser.wait_for_text(".keys .unsaved", "pending").await?;
        browser.click(".keys a:has(.unsaved)").await?;
        browser.wait_for_text("#data-title", key).await?;
        wait_until_frozen(&browser).await?;
        open_row(&browser, "town").await?;
        browser.click("#data-edit:enabled").await?;
        browser.find("#data-value:focus").await?;
        release(&browser, DELIVER).await?;
        browser.wait_for_text(".toast", toast).await?;
        wait_for_texts(&browser, ".keys .unsaved", &[]).await?;
        browser.find("#data-value:focus").await?;
        press(&browser, "cancel").await?;
        open_row(&browser, "city").await
    };
    press(&browser, "edit").await?;
    save(&browser, "{\"name\":\"Bern\"}").await?;
    finish_elsewhere("city", "city: Written").await?;
    browser.wait_for_text("#data-now pre", "Bern").await?;

    browser.click("[data-version='1']").await?;
    press(&browser, "put-back").await?;
    finish_elsewhere("city", "city: Restored").await?;
    ensure!(cli(&url, &["get", "city"])? == "Basel");

    browser.click(".data .new").await?;
    fill(&browser, "data-name", "lake").await?;
    save(&browser, "Biel").await?;
    finish_elsewhere("New key", "lake: Written").await?;

    open_row(&browser, "lake").await?;
    browser.wait_for_text("#data-now", "Biel").await?;
    press(&browser, "delete").await?;
    press(&browser, "confirm").await?;
    finish_elsewhere("lake", "lake: The key is deleted").await?;

    // Undo is a bulk operation, whose panel cannot be closed while it writes.
    browser.script("holdsTransactions = false").await?;
    browser.click("#bulk-undo").await?;
    browser.find("#bulk-apply:enabled").await?;
    browser.script("holdsTransactions = true").await?;
    browser.click("#bulk-apply").await?;
    browser
        .find(".keys[inert] ~ #bulk #bulk-close:disabled")
        .await?;
    browser.click("#tab-metrics").await?;
    release(&browser, "holdsTransactions = false; respond(send())").await?;
    browser.click("#tab-data").await?;
    wait_for_keys(&browser, &["city", "lake", "town"]).await
}

#[tokio::test]
async fn each_bulk_change_owns_its_panel_and_ends_in_another_tab() -> Result<()> {
    let (_node, url, browser) = open_city().await?;
    // A preview checks its permissions with a transaction too.
    browser.script("holdsTransactions = false").await?;
    let apply_late = async |keys: &[&str]| {
        browser.find("#bulk-apply:enabled").await?;
        browser.script("holdsTransactions = true").await?;
        browser.click("#bulk-apply").await?;
        browser.wait_for("return held.length > 0").await?;
        browser.press("Escape").await?;
        let usable = ".keys:not([inert]), #bulk :is(button, input):enabled";
        wait_for_texts(&browser, usable, &["Stop"]).await?;
        browser.click("#tab-metrics").await?;
        release(&browser, "holdsTransactions = false; respond(send())").await?;
        browser.click("#tab-data").await?;
        browser.find(".data:not(:has(#bulk)) #bulk-undo").await?;
        browser.click("#data-path a").await?;
        wait_for_keys(&browser, keys).await
    };
    let file = br#"{"prefix": "", "keys": {"a/lake": "Biel"}}"#;
    choose_file(&browser, "bulk-import", file).await?;
    apply_late(&["a/", "city", "town"]).await?;
    for (button, destination, keys) in [
        ("#bulk-copy", "b/", ["a/", "b/", "city", "town"]),
        ("#bulk-rename", "c/", ["b/", "c/", "city", "town"]),
    ] {
        open_row(&browser, "a/").await?;
        browser.click(button).await?;
        fill(&browser, "bulk-to", destination).await?;
        browser.click("#bulk-preview").await?;
        apply_late(&keys).await?;
    }
    open_row(&browser, "b/").await?;
    browser.click("#bulk-delete").await?;
    apply_late(&["c/", "city", "town"]).await?;
    ensure!(cli(&url, &["get", "c/lake"])? == "Biel");
    Ok(())
}

#[tokio::test]
async fn late_conflict_waits_at_its_key() -> Result<()> {
    let (_node, url, browser) = open_city().await?;
    press(&browser, "edit").await?;
    save(&browser, "Bern").await?;
    browser.click("#tab-metrics").await?;
    cli(&url, &["put", "city", "Chur"])?;
    release(&browser, DELIVER).await?;
    browser.wait_for_text(".toast", "city: Not applied").await?;
    browser.click("#tab-data").await?;
    wait_for_texts(&browser, "#data-conflict :is(del, ins)", &["Chur", "Bern"]).await
}

#[tokio::test]
async fn own_write_is_no_conflict() -> Result<()> {
    let (_node, url, browser) = open_city().await?;
    press(&browser, "edit").await?;
    save(&browser, "Bern").await?;
    release(&browser, LOSE_RESPONSE).await?;
    browser.wait_for_text(".toast", "has your value").await?;

    // The first attempt arrives after its error. The user then repeats it, or corrects it.
    for (first, second, requests) in [("Biel", "Biel", 1), ("Chru", "Chur", 2)] {
        press(&browser, "edit").await?;
        save(&browser, first).await?;
        release(&browser, DELAY_WRITE).await?;
        browser.wait_for_text("#data-conflict", "may have").await?;
        browser.script("return late().then(() => true)").await?;
        save(&browser, second).await?;
        for _ in 0..requests {
            release(&browser, DELIVER).await?;
        }
        browser.wait_for_text("#data-now pre.value", second).await?;
        ensure!(cli(&url, &["get", "city"])? == second);
    }

    press(&browser, "delete").await?;
    press(&browser, "confirm").await?;
    release(&browser, LOSE_RESPONSE).await?;
    browser.find("#bulk-undo").await?;
    wait_for_texts(&browser, "#data-conflict", &[]).await
}
