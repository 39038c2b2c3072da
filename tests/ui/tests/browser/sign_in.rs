//! Signing in to a node's console, and the cluster's identity in the header and tab title.

use crate::data::fill;
use crate::history::leader;
use crate::playground::helpers::NEXT_PAINT;
use anyhow::{Result, ensure};
use raftwerk_launcher::Cluster;
use raftwerk_tests::{Browser, Viewport, binary, cli, cluster, until};
use serde_json::json;
use std::io::{Write, read_to_string};
use std::net::TcpStream;

/// Contains characters that are special in URLs and in Basic authentication.
const PASSWORD: &str = "p%41:ß @/#";

/// Sends a raw `GET /` with these headers, and returns the whole response.
fn get(port: u16, host: &str, accept: &str) -> Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.write_all(
        format!("GET / HTTP/1.0\r\nHost: {host}\r\nAccept: {accept}\r\n\r\n").as_bytes(),
    )?;
    Ok(read_to_string(stream)?)
}

#[tokio::test]
async fn the_console_follows_the_login_and_the_serving_node() -> Result<()> {
    let (mut nodes, ports) = cluster()?;
    let url = format!("http://127.0.0.1:{}", ports[0]);
    until("a leader", async || Ok(leader(&url).ok())).await?;
    cli(&url, &["put", "city", "Basel"])?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&format!("{url}/healthz")).await?;
    for change in [
        json!({"do": "add_user", "user": "root", "password": PASSWORD}),
        json!({"do": "add_user", "user": "ada", "password": "secret"}),
        json!({"do": "grant", "user": "root", "role": "root"}),
        json!({"do": "add_role", "role": "reader"}),
        json!({"do": "permit", "role": "reader", "right": "read", "key": "city"}),
        json!({"do": "grant", "user": "ada", "role": "reader"}),
        json!({"do": "enable"}),
    ] {
        let post = format!(
            "return fetch('v1/access', {{method: 'POST', body: '{change}'}}).then(r => r.text())"
        );
        let error = browser.script(&post).await?;
        ensure!(error == "", "{error}");
    }
    // API clients get a Basic challenge. A browser with a disallowed Host gets an escaped error
    // page.
    let api = get(ports[0], "localhost", "*/*")?;
    ensure!(
        api.contains("Basic realm") && api.contains("\"status\":401"),
        "{api}"
    );
    let page = get(ports[0], "<i>", "text/html")?;
    ensure!(
        page.contains("&lt;i>") && page.contains("--allowed-hosts"),
        "{page}"
    );

    browser.goto(&format!("{url}/?mode=live&data")).await?;
    browser.sign_in("root", "wrong").await?;
    browser
        .wait_for_text("#error", "Wrong user or password")
        .await?;
    browser.sign_in("ada", "secret").await?;
    browser
        .wait_for_text("#live-notice", "require the root role")
        .await?;
    browser.wait_for_text("#data-keys", "Basel").await?;
    browser
        .wait_for("return /^Signed in · [0-9a-f]+ · 127/.test(document.title)")
        .await?;
    // A user without the event stream changes nodes too.
    nodes.kill(1);
    let root = format!("root:{PASSWORD}");
    cli(
        &nodes.url(2),
        &["put", "city", "Basel-Stadt", "--user", &root],
    )?;
    browser.wait_for_text("#data-keys", "Basel-Stadt").await?;
    // Signing out without the page's node finishes once that node is back.
    browser.click("#sign-out").await?;
    browser
        .wait_for_text("#message", "does not respond")
        .await?;
    nodes.restart(1);
    cli(&url, &["get", "city", "--user", &root])?;
    browser
        .wait_for("return document.title.startsWith('Sign in')")
        .await?;
    browser.goto(&format!("{url}/?mode=live&data")).await?;
    browser.sign_in("root", PASSWORD).await?;
    browser.wait_for_text("#data-keys", "Basel").await?;
    browser.wait_for_text("#identity", "root").await?;
    let title = |health| format!("return /^{health} · [0-9a-f]+ · 127.0.0.1/.test(document.title)");
    browser.wait_for(&title("Healthy")).await?;

    // Changing the password ends the login, but not an edit.
    browser.click("#data-keys [href$='key=city']").await?;
    browser.click("#arm").await?;
    browser.click("#data-edit:enabled").await?;
    fill(&browser, "data-value", "Bern").await?;
    let change = json!({"do": "set_password", "user": "root", "password": "changed"});
    browser
        .script(&format!(
            "return fetch('v1/access', {{method: 'POST', body: '{change}'}}).then(r => r.ok)"
        ))
        .await?;
    browser.find("#signed-out").await?;
    browser.sign_in("root", "wrong").await?;
    browser.wait_for_text("#error", "Wrong user").await?;
    browser.sign_in("root", "changed").await?;
    browser.wait_for(&title("Healthy")).await?;
    browser.click("#data-save:enabled").await?;
    browser.wait_for_text("#data-keys", "Bern").await?;
    // A sign-out in another tab discards an edit.
    browser.click("#data-edit:enabled").await?;
    fill(&browser, "data-value", "secret").await?;
    browser
        .script("localStorage.setItem('raftwerk-signed-out', 'now')")
        .await?;
    browser.find("#signed-out").await?;
    browser.sign_in("root", "changed").await?;
    browser.click("#tab-data").await?;
    browser
        .find("[data-key='city']:not(:has(.unsaved))")
        .await?;
    browser.click("#tab-cluster").await?;
    browser.wait_for(&title("Healthy")).await?;
    nodes.kill(3);
    browser.wait_for(&title("Degraded")).await?;

    // Signing in still works without a quorum.
    nodes.kill(2);
    browser.click("#sign-out").await?;
    browser
        .wait_for("return document.title.startsWith('Sign in')")
        .await?;
    browser.sign_in("root", "changed").await?;
    browser.wait_for(&title("No majority")).await?;
    browser.find("[data-node='1'][data-condition='up']").await?;
    nodes.kill(1);
    browser.wait_for(&title("No contact")).await?;
    browser
        .find(".stale [data-node='1'][data-condition='unknown']")
        .await?;
    browser
        .find(&format!("#other-consoles a[href$=':{}']", ports[1]))
        .await
        .map(drop)
}

#[tokio::test]
async fn page_shows_only_what_its_current_user_may_see() -> Result<()> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let nodes = Cluster::start(&binary()?.to_string_lossy(), 1, &[]);
    let url = nodes.url(1);
    let run = |line: &str| cli(&url, &Vec::from_iter(line.split(' ')));
    for line in [
        "put vault osprey",
        "put shop apple",
        "access add-user root first",
        "access grant root root",
        "access add-user ada hers",
        "access add-role clerk",
        "access permit clerk read shop",
        "access grant ada clerk",
        "access enable",
    ] {
        run(line)?;
    }
    let as_root = |line: &str| run(&format!("{line} --user root:second"));
    let hides_secret = "return !/vault|osprey/.test(document.body.innerHTML + location.search)";
    let track_sockets = "window.sockets = []; window.WebSocket = class extends WebSocket { \
        constructor(...all) { super(...all); sockets.push(this) } }";
    let script = json!({ "source": track_sockets });
    browser
        .devtools("Page.addScriptToEvaluateOnNewDocument", script)
        .await?;
    browser.goto(&format!("{url}/?mode=live&key=vault")).await?;
    browser.sign_in("root", "first").await?;
    browser.wait_for_text("#data-now", "osprey").await?;
    browser.click("#arm").await?;
    browser.click("#data-edit:enabled").await?;
    fill(&browser, "data-value", "osprey 2").await?;

    run("access set-password root second --user root:first")?;
    browser.find("#signed-out").await?;
    browser.wait_for(hides_secret).await?;
    let has_closed = "return sockets.length > 0 && sockets.every(socket => socket.readyState > 1)";
    browser.wait_for(has_closed).await?;

    browser.sign_in("ada", "hers").await?;
    browser.click("[data-key='shop']").await?;
    browser.find("#arm:not(.unlocked)").await?;
    browser.wait_for(hides_secret).await?;

    // A key disappears with the permission to read it, and returns with it.
    browser.wait_for_text("#data-now", "apple").await?;
    as_root("access revoke ada clerk")?;
    browser
        .wait_for("return !document.body.innerHTML.includes('apple')")
        .await?;
    as_root("access grant ada clerk")?;
    browser.wait_for_text("#data-now", "apple").await?;

    // So do the logs with the root role.
    as_root("access grant ada root")?;
    browser.click("#tab-cluster").await?;
    browser.wait_for_text(".logs-card", "shop").await?;
    browser.script("window.isOldPage = true").await?;
    as_root("access revoke ada root")?;
    browser.wait_for("return !window.isOldPage").await.map(drop)
}

#[tokio::test]
async fn nothing_of_a_login_outlasts_it() -> Result<()> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let nodes = Cluster::start(&binary()?.to_string_lossy(), 1, &[]);
    let url = nodes.url(1);
    for line in [
        "put vault/osprey falcon",
        "put vault/heron falcon",
        "access add-user root first",
        "access grant root root",
        "access enable",
    ] {
        cli(&url, &Vec::from_iter(line.split(' ')))?;
    }
    let link = format!("{url}/?mode=live&key=vault/osprey");
    browser.goto(&link).await?;
    browser.sign_in("root", "first").await?;
    browser.wait_for_text("#data-title", "osprey").await?;
    browser.click("[data-key='vault/heron']").await?;
    browser.wait_for_text("#data-title", "heron").await?;
    fill(&browser, "data-find", "hero").await?;
    browser.click("#share-open").await?;
    let shares_all = "return /data=vault.&search=hero&key=vault.heron$/.test(document.getElementById('share-link')?.value)";
    browser.wait_for(shares_all).await?;
    browser.click("#share-open").await?;
    // Back and Forward still work.
    browser.click("#tab-cluster").await?;
    browser.find("[data-action=write]").await?;
    for (step, key) in [(-1, "heron"), (-1, "osprey"), (1, "heron")] {
        browser.script(&format!("history.go({step})")).await?;
        browser.wait_for_text("#data-title", key).await?;
    }
    browser.click("#tab-cluster").await?;
    browser.wait_for_text("[data-label='1']", "leader").await?;
    // A click goes to a position, so let the stage finish its layout first.
    browser.script(NEXT_PAINT).await?;
    browser.click("[data-action=write]").await?;
    browser.click("#confirm").await?;
    browser.wait_for_text(".feed", "You wrote demo/x").await?;
    browser.click("#sign-out").await?;
    browser
        .wait_for("return document.title.startsWith('Sign in')")
        .await?;

    let history = browser
        .devtools("Page.getNavigationHistory", json!({}))
        .await?;
    let entries = history["entries"].as_array().unwrap();
    let shown = entries.iter().map(|entry| [&entry["url"], &entry["title"]]);
    let addresses = json!(Vec::from_iter(shown));
    browser.script("history.back()").await?;
    browser
        .wait_for("return location.search.includes('data')")
        .await?;
    let stored = "return [{...localStorage}, {...sessionStorage}, history.state]";
    let remains = format!("{addresses} {}", browser.script(stored).await?);
    for secret in ["vault", "hero", "demo/x", "root"] {
        ensure!(!remains.contains(secret), "{secret} is in {remains}");
    }
    Ok(())
}
