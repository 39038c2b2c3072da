//! Export, import, copy, rename, delete and undo on the Data page.

use super::{
    choose_file, enable_auth_for_ada, fill, open_row, open_single_node, wait_for_keys,
    wait_for_texts,
};
use crate::history::leader;
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Signal, Viewport, artifact, cli, cluster, until};
use serde_json::{Map, Value, json};
use std::path::Path;

async fn press(browser: &Browser, id: &str) -> Result<()> {
    browser.click(&format!("#bulk-{id}:enabled")).await
}

async fn import(browser: &Browser, prefix: &str, keys: &Value) -> Result<()> {
    let file = json!({"prefix": prefix, "keys": keys}).to_string();
    choose_file(browser, "bulk-import", file.as_bytes()).await
}

async fn preview_at(browser: &Browser, destination: &str) -> Result<()> {
    fill(browser, "bulk-to", destination).await?;
    press(browser, "preview").await
}

/// Applies the preview, which must have these counts, and waits until it is complete.
async fn apply(browser: &Browser, counts: &[&str]) -> Result<()> {
    wait_for_texts(browser, "#bulk-counts button", counts).await?;
    press(browser, "apply").await?;
    wait_for_texts(browser, "#bulk", &[]).await
}

/// Presses a button that downloads this file, and returns its contents.
async fn download(browser: &mut Browser, id: &str, file: &Path) -> Result<String> {
    let behavior = json!({"behavior": "allow", "downloadPath": file.parent()});
    browser
        .devtools("Browser.setDownloadBehavior", behavior)
        .await?;
    press(browser, id).await?;
    until("the download", async || {
        Ok(std::fs::read_to_string(file)
            .ok()
            .filter(|text| !text.is_empty()))
    })
    .await
}

fn ensure_stored(url: &str, prefix: &str, expected: &Value) -> Result<()> {
    let file: Value = serde_json::from_str(&cli(url, &["export", prefix])?)?;
    ensure!(file["keys"] == *expected, "{file}");
    Ok(())
}

/// Enough keys for four transactions.
fn many_keys() -> Value {
    Map::from_iter((0..500).map(|index| (format!("{index:03}"), json!("v")))).into()
}

/// Applies the preview up to its second transaction, whose response is held back. The page's
/// `deliver()` then passes that response on, and `lose()` fails the request.
async fn apply_and_hold(browser: &Browser) -> Result<()> {
    browser.find("#bulk-apply").await?;
    let hold = "const real = fetch; let count = 0; window.deliver = null; \
        window.fetch = (path, init) => !path.endsWith('v1/txn') || ++count != 2 ? real(path, init) : \
            real(path, init).then(response => new Promise((resolve, reject) => { \
                window.deliver = () => resolve(response); window.lose = () => reject(new TypeError()) }))";
    browser.script(hold).await?;
    press(browser, "apply").await?;
    browser.wait_for("return !!window.deliver").await.map(drop)
}

#[tokio::test]
async fn edited_export_is_imported_elsewhere_and_undone() -> Result<()> {
    let (node, url, mut browser) = open_single_node().await?;
    for (key, value) in [
        ("staging/db", "alpha"),
        ("staging/log", "info"),
        ("staging/port", "80"),
        ("prod/db", "old"),
        ("prod/port", "80"),
    ] {
        cli(&url, &["put", &format!("config/{key}"), value])?;
    }
    let lease = cli(&url, &["lease", "grant", "600"])?;
    cli(
        &url,
        &["put", "config/staging/lock", "x", "--lease", &lease],
    )?;
    open_row(&browser, "config/").await?;
    open_row(&browser, "config/staging/").await?;
    let file = download(
        &mut browser,
        "export",
        &node.dir().join("config-staging.json"),
    )
    .await?;
    let summary = "Exported 3 keys to config-staging.json. 1 leased key is skipped.";
    wait_for_texts(&browser, "#bulk-exported", &[summary]).await?;
    ensure!(file.trim() == cli(&url, &["export", "config/staging/"])?);

    choose_file(
        &browser,
        "bulk-import",
        file.replace("alpha", "beta").as_bytes(),
    )
    .await?;
    preview_at(&browser, "config/prod").await?;
    wait_for_texts(
        &browser,
        "#bulk-choices span",
        &["config/prod/db", "config/proddb"],
    )
    .await?;
    press(&browser, "as-folder").await?;
    wait_for_texts(&browser, "#bulk :is(del, ins)", &["old", "beta"]).await?;
    wait_for_texts(
        &browser,
        "#bulk-notes, #bulk-apply:enabled",
        &["1 key already matches."],
    )
    .await?;
    browser
        .wait_for_text("#bulk-atomicity", "One transaction")
        .await?;
    press(&browser, "unlock").await?;
    browser.screenshot(&artifact("data-import.png")).await?;
    apply(&browser, &["1 to create", "1 to change"]).await?;
    wait_for_keys(
        &browser,
        &["config/prod/db", "config/prod/log", "config/prod/port"],
    )
    .await?;
    ensure_stored(
        &url,
        "config/prod/",
        &json!({"db": "beta", "log": "info", "port": "80"}),
    )?;

    press(&browser, "undo").await?;
    wait_for_texts(&browser, "#bulk :is(del, ins)", &["beta", "old"]).await?;
    apply(&browser, &["1 to change", "1 to delete"]).await?;
    ensure_stored(&url, "config/prod/", &json!({"db": "old", "port": "80"}))?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn neither_import_nor_undo_overwrites_a_concurrent_write() -> Result<()> {
    let (_node, url, browser) = open_single_node().await?;
    import(&browser, "c/", &json!({"a": "mine", "b": "mine"})).await?;
    press(&browser, "unlock").await?;
    cli(&url, &["put", "c/a", "theirs"])?;
    press(&browser, "apply").await?;
    wait_for_texts(
        &browser,
        "#data-conflict :is(.mono, del, ins)",
        &["c/a", "theirs", "mine"],
    )
    .await?;
    ensure_stored(&url, "c/", &json!({"a": "theirs"}))?;
    press(&browser, "again").await?;
    apply(&browser, &["1 to create", "1 to change"]).await?;

    cli(&url, &["put", "c/b", "later"])?;
    press(&browser, "undo").await?;
    browser
        .wait_for_text("#bulk-notes", "later changes: c/b")
        .await?;
    apply(&browser, &["1 to change"]).await?;
    ensure_stored(&url, "c/", &json!({"a": "theirs", "b": "later"}))
}

#[tokio::test]
async fn apply_after_a_failover_has_no_failed_request() -> Result<()> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let (mut nodes, _) = cluster()?;
    let first = until("a leader", async || Ok(leader(&nodes.url(1)).ok())).await?;
    let serving = first % 3 + 1;
    let url = nodes.url(first);
    browser
        .goto(&format!("{}/?mode=live&data", nodes.url(serving)))
        .await?;
    browser.wait_for_text("#identity", "Healthy").await?;
    nodes.kill(serving);
    // Links name a node once the page has left its own.
    browser.find("#data-path a[href^=http]").await?;

    let keys = json!({"port": "80"});
    import(&browser, "a/", &keys).await?;
    press(&browser, "unlock").await?;
    browser.find("#bulk-apply:enabled").await?;
    // After another client's write, Apply checks its result through the etcd gateway.
    cli(&url, &["put", "unrelated", "1"])?;
    let spy = "const real = fetch; window.txns = []; window.fetch = (url, init) => { \
        const response = real(url, init); \
        if (url.endsWith('/txn')) txns.push(response.then(one => [url, one.ok], () => [url, false])); \
        return response }";
    browser.script(spy).await?;
    apply(&browser, &["1 to create"]).await?;
    let txns = browser.script("return Promise.all(txns)").await?;
    let txns: Vec<(String, bool)> = serde_json::from_value(txns)?;
    ensure!(txns.iter().all(|(_, is_ok)| *is_ok), "{txns:?}");
    ensure!(
        txns.iter().any(|(url, _)| url.ends_with("/v3/kv/txn")),
        "{txns:?}"
    );
    ensure_stored(&url, "a/", &keys)
}

#[tokio::test]
async fn import_survives_a_killed_leader_and_resumes_after_an_outage() -> Result<()> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let (mut nodes, _) = cluster()?;
    let first = until("a leader", async || Ok(leader(&nodes.url(1)).ok())).await?;
    let serving = first % 3 + 1;
    let url = nodes.url(serving);
    browser.goto(&format!("{url}/?mode=live&data")).await?;
    import(&browser, "a/", &many_keys()).await?;
    press(&browser, "unlock").await?;
    browser
        .wait_for_text("#bulk-atomicity", "4 transactions")
        .await?;
    apply_and_hold(&browser).await?;
    browser
        .wait_for_text("#bulk-progress", "128 of 500")
        .await?;
    nodes.kill(first);
    browser.script("lose()").await?;
    browser.wait_for_text("#bulk-last", "Done").await?;
    ensure_stored(&url, "a/", &many_keys())?;

    browser.click("#data-path a").await?;
    import(&browser, "b/", &many_keys()).await?;
    apply_and_hold(&browser).await?;
    nodes.kill(serving);
    browser.script("lose()").await?;
    browser
        .wait_for_text("#bulk-error", "128 of 500, and possibly 128 more")
        .await?;
    nodes.restart(serving);
    until("a leader", async || Ok(leader(&url).ok())).await?;
    press(&browser, "again").await?;
    apply(&browser, &["244 to create"]).await?;
    ensure_stored(&url, "b/", &many_keys())?;
    // One undo covers both attempts, including the transaction whose response was lost.
    press(&browser, "undo").await?;
    apply(&browser, &["500 to delete"]).await?;
    ensure_stored(&url, "b/", &json!({}))
}

#[tokio::test]
async fn import_leaves_a_frozen_node_whose_copy_cannot_revert_the_undo() -> Result<()> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let (nodes, _) = cluster()?;
    until("a leader", async || Ok(leader(&nodes.url(1)).ok())).await?;
    browser
        .goto(&format!("{}/?mode=live&data", nodes.url(1)))
        .await?;
    import(&browser, "a/", &many_keys()).await?;
    press(&browser, "unlock").await?;
    apply_and_hold(&browser).await?;
    nodes.signal(1, Signal::STOP);
    let keep_next = "const real = fetch; window.fetch = (path, init) => { \
        if (path.endsWith('v1/txn')) window.late ??= () => real(path, {...init, signal: null}); \
        return real(path, init) }; deliver()";
    browser.script(keep_next).await?;
    browser.wait_for_text("#bulk-last", "Done").await?;
    ensure_stored(&nodes.url(2), "a/", &many_keys())?;
    press(&browser, "undo").await?;
    apply(&browser, &["500 to delete"]).await?;

    // Whether the node executes its own copy depends on timing, so deliver one more.
    nodes.signal(1, Signal::CONT);
    browser
        .wait_for("return late().then(response => response.status < 500)")
        .await?;
    ensure_stored(&nodes.url(2), "a/", &json!({}))
}

#[tokio::test]
async fn locking_on_another_tab_stops_an_import() -> Result<()> {
    let (_node, url, browser) = open_single_node().await?;
    import(&browser, "a/", &many_keys()).await?;
    press(&browser, "unlock").await?;
    press(&browser, "next").await?;
    wait_for_texts(&browser, "#bulk-changes li:first-child .name", &["a/050"]).await?;
    apply_and_hold(&browser).await?;
    browser.click("#tab-metrics").await?;
    browser.click("#arm").await?;
    browser.script("deliver()").await?;
    browser.click("#tab-data").await?;
    browser.wait_for_text("#bulk-error", "256 of 500.").await?;
    let warns = "return !dispatchEvent(new Event('beforeunload', {cancelable: true}))";
    ensure!(browser.script(warns).await? == true);
    press(&browser, "undo").await?;
    press(&browser, "unlock").await?;
    apply(&browser, &["256 to delete"]).await?;
    ensure!(browser.script(warns).await? == false);
    ensure_stored(&url, "a/", &json!({}))
}

#[tokio::test]
async fn interrupted_import_with_nothing_left_to_write_is_done() -> Result<()> {
    let (node, url, browser) = open_single_node().await?;
    import(&browser, "a/", &many_keys()).await?;
    press(&browser, "unlock").await?;
    apply_and_hold(&browser).await?;
    press(&browser, "stop").await?;
    browser.script("deliver()").await?;
    browser.wait_for_text("#bulk-error", " of 500.").await?;

    let file = node.dir().join("all.json");
    let document = json!({"prefix": "a/", "keys": many_keys()});
    std::fs::write(&file, document.to_string())?;
    cli(&url, &["import", &file.to_string_lossy()])?;
    press(&browser, "again").await?;
    browser.wait_for_text("#bulk", "500 keys already").await?;
    let warns = "return !dispatchEvent(new Event('beforeunload', {cancelable: true}))";
    ensure!(browser.script(warns).await? == false);
    Ok(())
}

#[tokio::test]
async fn interrupted_undo_with_nothing_left_to_write_is_done() -> Result<()> {
    let (_node, url, browser) = open_single_node().await?;
    import(&browser, "a/", &many_keys()).await?;
    press(&browser, "unlock").await?;
    apply(&browser, &["500 to create"]).await?;
    press(&browser, "undo").await?;
    apply_and_hold(&browser).await?;
    press(&browser, "stop").await?;
    browser.script("deliver()").await?;
    browser.wait_for_text("#bulk-error", " of 500.").await?;

    cli(&url, &["del", "a/", "--prefix"])?;
    press(&browser, "again").await?;
    browser.wait_for_text("#bulk", "500 keys already").await?;
    press(&browser, "close").await?;
    wait_for_texts(&browser, "#bulk, #bulk-last", &[]).await
}

#[tokio::test]
async fn user_who_may_write_half_of_the_keys_cannot_apply_any() -> Result<()> {
    let (_node, url, browser) = open_single_node().await?;
    cli(&url, &["put", "team/bob/1", "old"])?;
    enable_auth_for_ada(&browser, &[("read", "team/"), ("write", "team/ada/")]).await?;
    browser
        .goto(&format!("{url}/?mode=live&data=team/"))
        .await?;
    browser.click("#arm").await?;
    import(&browser, "team/", &json!({"ada/1": "x", "bob/1": "x"})).await?;
    browser
        .wait_for_text("#bulk-error", "You cannot apply")
        .await?;
    wait_for_texts(&browser, "#bulk-apply, #bulk-unlock", &[]).await?;
    browser.screenshot(&artifact("data-denied.png")).await?;
    import(&browser, "team/", &json!({"ada/1": "x", "bob/1": "old"})).await?;
    apply(&browser, &["1 to create"]).await?;
    wait_for_keys(&browser, &["team/ada/", "team/bob/"]).await
}

#[tokio::test]
async fn selection_folder_and_key_move_across_ranges_and_back() -> Result<()> {
    let (_node, url, browser) = open_single_node().await?;
    cli(&url, &["range", "add", "users", "u..v"])?;
    for key in ["a/1", "a/2", "a/sub/3"] {
        cli(&url, &["put", key, key])?;
    }
    browser.click("#arm").await?;
    open_row(&browser, "a/").await?;
    browser.click("[aria-label='Select a/1']").await?;
    browser.click("[aria-label='Select a/sub/']").await?;
    press(&browser, "rename").await?;
    preview_at(&browser, "u/").await?;
    browser
        .wait_for_text("#bulk-atomicity", "2 transactions")
        .await?;
    apply(&browser, &["2 to create", "2 to delete"]).await?;
    open_row(&browser, "u/1").await?;
    browser.click("#data-copy-to").await?;
    preview_at(&browser, "u/copy").await?;
    apply(&browser, &["1 to create"]).await?;
    wait_for_texts(&browser, "#data-title", &["u/copy"]).await?;
    ensure_stored(&url, "a/", &json!({"2": "a/2"}))?;
    ensure_stored(
        &url,
        "u/",
        &json!({"1": "a/1", "copy": "a/1", "sub/3": "a/sub/3"}),
    )?;
    press(&browser, "delete").await?;
    apply(&browser, &["3 to delete"]).await?;

    for counts in [
        &["3 to create"][..],
        &["1 to delete"],
        &["2 to create", "2 to delete"],
    ] {
        press(&browser, "undo").await?;
        apply(&browser, counts).await?;
    }
    wait_for_keys(&browser, &["a/1", "a/2", "a/sub/"]).await?;
    ensure_stored(&url, "u/", &json!({}))?;
    ensure_stored(
        &url,
        "a/",
        &json!({"1": "a/1", "2": "a/2", "sub/3": "a/sub/3"}),
    )
}

#[tokio::test]
async fn bad_file_names_its_line_and_can_be_replaced() -> Result<()> {
    let (_node, url, browser) = open_single_node().await?;
    let file = "{\"prefix\": \"c/\", \"keys\": {\r\n\"<b>\": \"1\",\r\n\"<b>\": \"2\"}}";
    choose_file(&browser, "bulk-import", file.as_bytes()).await?;
    browser
        .wait_for_text("#bulk-error", "line 3: duplicate key")
        .await?;
    browser.wait_for_text("#bulk-error", "<b>").await?;
    ensure_stored(&url, "c/", &json!({}))?;
    let corrected = format!("\u{feff}{}", file.replacen("<b>", "ä", 1));
    let utf16 = Vec::from_iter(corrected.encode_utf16().flat_map(u16::to_le_bytes));
    choose_file(&browser, "bulk-file", &utf16).await?;
    press(&browser, "unlock").await?;
    apply(&browser, &["2 to create"]).await?;
    ensure_stored(&url, "c/", &json!({"ä": "1", "<b>": "2"}))
}

#[tokio::test]
async fn busy_folder_is_deleted_as_shown_and_brought_back_after_a_reload() -> Result<()> {
    let (node, url, mut browser) = open_single_node().await?;
    cli(&url, &["put", "a/busy", "1"])?;
    cli(&url, &["put", "a/text", "one\ntwo"])?;
    open_row(&browser, "a/").await?;
    press(&browser, "delete").await?;
    press(&browser, "unlock").await?;
    wait_for_texts(
        &browser,
        "#bulk-changes :is(.preview, pre)",
        &["1", "one\ntwo"],
    )
    .await?;
    let shown = "#data-conflict :is(.mono, del, ins, pre:not(.diff))";
    cli(&url, &["put", "a/busy", "2"])?;
    cli(&url, &["put", "a/new", "n"])?;
    press(&browser, "apply").await?;
    wait_for_texts(&browser, shown, &["a/busy", "1", "2", "a/new", "n"]).await?;
    cli(&url, &["put", "a/busy", "3"])?;
    press(&browser, "apply").await?;
    wait_for_texts(&browser, shown, &["a/busy", "2", "3"]).await?;
    ensure_stored(
        &url,
        "a/",
        &json!({"busy": "3", "new": "n", "text": {"lines": ["one", "two"]}}),
    )?;
    let file = download(&mut browser, "save", &node.dir().join("a.old.json")).await?;
    cli(&url, &["put", "a/late", "x"])?;
    press(&browser, "apply").await?;
    browser.wait_for_text("#bulk-last", "1 key remains").await?;

    browser
        .goto(&format!("{url}/?mode=live&data=other/"))
        .await?;
    choose_file(&browser, "bulk-import", file.as_bytes()).await?;
    press(&browser, "file-folder").await?;
    browser
        .wait_for_text("#bulk-notes", "1 key exists only at the destination")
        .await?;
    press(&browser, "unlock").await?;
    apply(&browser, &["3 to create"]).await?;
    ensure_stored(
        &url,
        "a/",
        &json!({"busy": "3", "late": "x", "new": "n", "text": {"lines": ["one", "two"]}}),
    )
}
