//! Editing keys on the Data page, including conflicts, versions and leases.

use super::{
    choose_file, fill, open_row, open_single_node, send, wait_for_keys, wait_for_query,
    wait_for_texts,
};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, cli};

/// Clicks the button `#data-{id}` as soon as it is enabled.
pub async fn press(browser: &Browser, id: &str) -> Result<()> {
    browser.click(&format!("#data-{id}:enabled")).await
}

#[tokio::test]
async fn edits_detect_concurrent_writes() -> Result<()> {
    let (_play, url, browser) = open_single_node().await?;
    // The list updates without a reload.
    cli(&url, &["put", "city", "Bern"])?;
    browser.wait_for_text("#data-keys", "Bern").await?;
    open_row(&browser, "city").await?;
    browser.find("#data-arm").await?;
    wait_for_texts(&browser, "#data-edit, #data-delete", &[]).await?;
    // `arm` unlocks changes. After a conflict, `mine` overwrites the other write and `theirs`
    // adopts it.
    press(&browser, "arm").await?;
    press(&browser, "edit").await?;
    fill(&browser, "data-value", "Biel").await?;
    browser.click(".item .close").await?;
    browser.click("#data-keys .unsaved").await?;
    browser.click("#tab-cluster").await?;
    browser.click("#tab-data").await?;
    cli(&url, &["put", "city", "Chur"])?;
    // The UI has seen the concurrent write, but must still save against the revision that was
    // edited.
    browser.wait_for_text("#data-versions", "Chur").await?;
    press(&browser, "save").await?;
    browser
        .wait_for_text("#data-conflict", "Not applied: the key has changed since")
        .await?;
    wait_for_texts(&browser, "#data-conflict :is(del, ins)", &["Chur", "Biel"]).await?;
    browser.screenshot(&artifact("data-conflict.png")).await?;
    press(&browser, "mine").await?;
    browser.wait_for_text(".toast", "Written").await?;
    ensure!(cli(&url, &["get", "city"])? == "Biel");

    // Creating a key that already exists is a conflict too.
    browser.click(".data .new").await?;
    fill(&browser, "data-name", "city").await?;
    fill(&browser, "data-value", "Thun").await?;
    press(&browser, "save").await?;
    browser
        .wait_for_text("#data-conflict", "already exists")
        .await?;
    fill(&browser, "data-name", "town").await?;
    press(&browser, "save").await?;
    wait_for_query(&browser, "data=&key=town").await?;
    ensure!(cli(&url, &["get", "town"])? == "Thun");

    browser.resize(Viewport::PHONE).await?;
    press(&browser, "delete").await?;
    browser.screenshot(&artifact("data-phone.png")).await?;
    press(&browser, "confirm").await?;
    browser.wait_for_text("#data-facts", "was deleted").await?;
    ensure!(cli(&url, &["get", "town"]).is_err());
    Ok(())
}

#[tokio::test]
async fn versions_can_be_compared_and_restored() -> Result<()> {
    let (_play, url, mut browser) = open_single_node().await?;
    let config = |port: u16| format!(r#"{{"host":"db","port":{port}}}"#);
    for port in [1111, 2222, 3333] {
        cli(&url, &["put", "config", &config(port)])?;
    }
    open_row(&browser, "config").await?;
    browser.click("[data-version='2']").await?;
    wait_for_texts(&browser, "#data-chosen mark", &["1111", "2222"]).await?;
    browser
        .click("[data-choice='Compare with current']")
        .await?;
    wait_for_texts(
        &browser,
        "#data-chosen :is(del, ins)",
        &["  \"port\": 2222", "  \"port\": 3333"],
    )
    .await?;
    browser.screenshot(&artifact("data-versions.png")).await?;
    // Unlock changes, and restore version 2.
    press(&browser, "arm-back").await?;
    press(&browser, "put-back").await?;
    browser.wait_for_text("#data-facts", "Version 4").await?;
    ensure!(cli(&url, &["get", "config"])? == config(2222));

    // Restoring a deleted key recovers its whole value, not just the list's preview.
    send(
        &browser,
        "PUT",
        "v1/kv/blob",
        "new Uint8Array(500).fill(255)",
    )
    .await?;
    cli(&url, &["del", "blob"])?;
    browser.click("[data-choice='Deleted']").await?;
    wait_for_keys(&browser, &["blob"]).await?;
    open_row(&browser, "blob").await?;
    press(&browser, "put-back").await?;
    browser.wait_for_text("#data-facts", "500 bytes").await?;
    let is_restored = "return fetch('v1/kv/blob').then(one => one.arrayBuffer()) \
        .then(all => new Uint8Array(all).every(byte => byte === 255))";
    ensure!(browser.script(is_restored).await? == true);

    browser.click("[data-choice='Keys']").await?;
    open_row(&browser, "config").await?;
    browser.find("[data-version='4']").await?;
    browser.ensure_no_console_errors().await?;
    // Compact the history up to revision 5, which is the third version of `config`. The store
    // starts at revision 1, and the setup wrote one other key first.
    send(&browser, "POST", "v3/kv/compaction", r#"'{"revision":5}'"#).await?;
    browser
        .wait_for_text("#data-versions", "Versions 1 to 2 are no longer kept")
        .await
}

#[tokio::test]
async fn restore_replaces_only_the_version_that_the_user_saw() -> Result<()> {
    let (_node, url, browser) = open_single_node().await?;
    let restore_after_other_write = async |key: &str, restored: &str| {
        browser.find("#data-put-back").await?;
        cli(&url, &["put", key, "unseen"])?;
        browser.wait_for_text("#data-now", "unseen").await?;
        press(&browser, "put-back").await?;
        browser
            .wait_for_text("#data-conflict", "the key has changed")
            .await?;
        ensure!(cli(&url, &["get", key])? == "unseen");
        press(&browser, "mine").await?;
        wait_for_texts(&browser, "#data-chosen", &[]).await?;
        ensure!(cli(&url, &["get", key])? == restored);
        Ok(())
    };
    browser.click("#arm").await?;
    cli(&url, &["put", "city", "Bern"])?;
    open_row(&browser, "city").await?;
    browser.click("[data-version='1']").await?;
    restore_after_other_write("city", "Basel").await?;

    // Only etcd's API and transactions can write a value of this size.
    let large = "JSON.stringify({then: [{do: 'put', key: 'large', value: 'x'.repeat(1400000)}]})";
    send(&browser, "POST", "v1/txn", large).await?;
    cli(&url, &["del", "large"])?;
    browser.click("[data-choice='Deleted']").await?;
    open_row(&browser, "large").await?;
    restore_after_other_write("large", &"x".repeat(1_400_000)).await
}

#[tokio::test]
async fn delete_removes_only_the_version_that_the_user_saw() -> Result<()> {
    let (_node, url, browser) = open_single_node().await?;
    open_row(&browser, "city").await?;
    press(&browser, "arm").await?;
    press(&browser, "delete").await?;
    for (button, seen, unseen) in [("confirm", "Basel", "Bern"), ("mine", "Bern", "Chur")] {
        browser.find(&format!("#data-{button}")).await?;
        cli(&url, &["put", "city", unseen])?;
        browser.wait_for_text("#data-versions", unseen).await?;
        press(&browser, button).await?;
        wait_for_texts(&browser, "#data-conflict :is(del, ins)", &[seen, unseen]).await?;
        ensure!(cli(&url, &["get", "city"])? == unseen);
    }
    // The second half of a double click sends nothing.
    let click_again = "document.querySelector('#data-mine').dispatchEvent(new MouseEvent('click', {bubbles: true, detail: 2})); \
        return new Promise(done => setTimeout(() => done(!!document.querySelector('#data-mine:enabled'))))";
    ensure!(browser.script(click_again).await? == true);
    press(&browser, "mine").await?;
    browser.wait_for_text("#data-facts", "was deleted").await?;

    browser.click("#bulk-undo").await?;
    browser.click("#bulk-apply:enabled").await?;
    browser.wait_for_text("#data-now", "Chur").await?;
    ensure!(cli(&url, &["get", "city"])? == "Chur");
    Ok(())
}

#[tokio::test]
async fn saving_preserves_line_endings_and_lease() -> Result<()> {
    const LEASED: bool = true;
    const NOT_LEASED: bool = false;
    let (_play, url, browser) = open_single_node().await?;
    cli(&url, &["range", "add", "users", "u..v"])?;
    let users = |args: &[&str]| cli(&url, &[args, &["--range", "users"]].concat());
    let lease = users(&["lease", "grant", "600"])?;
    let key = "u/../a b?#%";
    let put = |value: &str| users(&["put", key, value, "--lease", &lease]);
    let assert_stored = |value: &str, is_leased: bool| -> Result<()> {
        let page: serde_json::Value = serde_json::from_str(&users(&["list", "u", "--json"])?)?;
        let item = &page["items"][0];
        ensure!(item["key"] == key && item["value"] == value, "{page}");
        let expected_lease = lease.parse::<i64>().ok().filter(|_| is_leased);
        ensure!(item["lease"].as_i64() == expected_lease);
        Ok(())
    };
    put("\u{feff}one\r\ntwo\rthree\n")?;
    users(&["put", "u2", "x", "--lease", &lease])?;
    open_row(&browser, "u2").await?;
    browser
        .wait_for_text("#data-lease", &format!("Lease {lease}"))
        .await?;
    browser.wait_for_text("#data-lease", "TTL 10 min").await?;
    wait_for_texts(&browser, "#data-lease a", &[key]).await?;
    browser.click("#data-lease a").await?;
    wait_for_texts(&browser, "#data-lease a", &["u2"]).await?;
    press(&browser, "arm").await?;
    press(&browser, "edit").await?;
    let append = async |text: &str| {
        browser.find("#data-save").await?;
        let script = format!(
            "const field = document.getElementById('data-value'); field.focus(); \
             field.setSelectionRange(1e9, 1e9); document.execCommand('insertText', false, '{text}')"
        );
        browser.script(&script).await.map(drop)
    };
    let save = async |button: &str| {
        press(&browser, button).await?;
        press(&browser, "edit").await
    };
    // `save` presses a button that saves the value, and then opens the editor again.
    append("x").await?;
    save("save").await?;
    assert_stored("\u{feff}one\r\ntwo\rthree\nx", LEASED)?;

    // After accepting the other writer's value, its line endings are the ones preserved.
    put("a\rb\r\n")?;
    press(&browser, "save").await?;
    browser.find("#data-conflict").await?;
    browser.screenshot(&artifact("data-lease.png")).await?;
    // Adopt the other writer's value (`theirs`) and edit it. Then overwrite a second conflicting
    // write (`mine`).
    press(&browser, "theirs").await?;
    append("y").await?;
    put("overwritten")?;
    press(&browser, "save").await?;
    save("mine").await?;
    assert_stored("a\rb\r\ny", LEASED)?;

    // Saving after a concurrent delete recreates the key with its lease.
    users(&["del", key])?;
    wait_for_texts(&browser, "#data-lease", &[]).await?;
    ensure!(browser.script("return document.activeElement.id").await? == "data-value");
    press(&browser, "save").await?;
    browser.wait_for_text("#data-conflict", "deleted").await?;
    save("mine").await?;
    assert_stored("a\rb\r\ny", LEASED)?;

    // Once the lease is revoked, the key is saved without one.
    users(&["lease", "revoke", &lease])?;
    press(&browser, "save").await?;
    browser
        .wait_for_text("#data-conflict", "was revoked")
        .await?;
    save("mine").await?;
    assert_stored("a\rb\r\ny", NOT_LEASED)
}

#[tokio::test]
async fn editor_points_to_syntax_errors_and_guards_the_edit() -> Result<()> {
    let (_node, url, browser) = open_single_node().await?;
    let warns = async || {
        browser
            .script("return !dispatchEvent(new Event('beforeunload', {cancelable: true}))")
            .await
    };
    open_row(&browser, "city").await?;
    press(&browser, "arm").await?;
    press(&browser, "edit").await?;
    ensure!(warns().await? == false);
    let yaml = "a:   1\nb: c: d";
    fill(&browser, "data-value", yaml).await?;
    browser
        .wait_for_text("#data-syntax", "Invalid YAML at line 2, column 5")
        .await?;
    press(&browser, "show-error").await?;
    ensure!(
        browser
            .script("return document.activeElement.selectionStart")
            .await?
            == 11
    );
    // A failed poll does not move Save.
    let save = browser.center("#data-save").await?;
    let fail = "window.real = fetch; window.fetch = (path, init) => \
        path.includes('v1/versions') ? Promise.resolve(new Response('', {status: 500})) : real(path, init)";
    browser.script(fail).await?;
    browser.find(".item .wrong").await?;
    ensure!(browser.center("#data-save").await? == save);
    browser.script("window.fetch = real").await?;
    press(&browser, "cancel").await?;
    press(&browser, "keep").await?;
    browser.click("#tab-metrics").await?;
    ensure!(warns().await? == true);
    browser.click("#tab-data").await?;
    press(&browser, "save").await?;
    press(&browser, "edit").await?;
    ensure!(cli(&url, &["get", "city"])? == yaml);
    fill(&browser, "data-value", "other").await?;
    press(&browser, "cancel").await?;
    press(&browser, "discard").await?;
    ensure!(warns().await? == false);
    Ok(())
}

#[tokio::test]
async fn editor_saves_a_binary_file_with_a_ttl_in_a_range() -> Result<()> {
    let (_node, url, browser) = open_single_node().await?;
    cli(&url, &["range", "add", "users", "u..v"])?;
    browser.click(".data .new").await?;
    press(&browser, "arm").await?;
    fill(&browser, "data-name", "u1").await?;
    choose_file(&browser, "data-upload", &[0, 255, 13]).await?;
    browser.wait_for_text("#data-binary", "3 bytes").await?;
    fill(&browser, "data-ttl", "soon").await?;
    browser.find("#data-save:disabled").await?;
    fill(&browser, "data-ttl", "600").await?;
    press(&browser, "save").await?;
    browser.wait_for_text("#data-lease", "TTL 10 min").await?;
    press(&browser, "edit").await?;
    fill(&browser, "data-ttl", "0").await?;
    press(&browser, "save").await?;
    wait_for_texts(&browser, "#data-lease", &[]).await?;
    browser.wait_for_text("#data-now pre", "00 ff 0d").await
}
