//! The page Data: folders, search and values. `changes` is about editing, versions and leases.

mod changes;

use crate::late::{cli, cluster, fault, leader};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Raftwerk, Viewport, artifact, free_port, until_true};
use serde_json::{Value, json};

/// A cluster of one node, its address, and a browser on its page Data.
async fn opened() -> Result<(Raftwerk, String, Browser)> {
    let address = format!("127.0.0.1:{}", free_port()?);
    let line = format!(
        "node --id 1 --data {{dir}}/data --cluster beef --listen {address} --initial-cluster \
         1=http://{address}"
    );
    let node = Raftwerk::start(&Vec::from_iter(line.split(' ')))?;
    open((node, format!("http://{address}"))).await
}

async fn open((play, url): (Raftwerk, String)) -> Result<(Raftwerk, String, Browser)> {
    cli(&url, &["put", "city", "Basel"])?;
    let browser = Browser::open(Viewport::DESK).await?;
    browser.goto(&format!("{url}/?mode=live&data")).await?;
    browser.find("[data-key='city']").await?;
    Ok((play, url, browser))
}

/// Writes into a field as a person does.
async fn fill(browser: &Browser, id: &str, text: &str) -> Result<()> {
    let script = format!(
        "const field = document.getElementById('{id}'); if (!field) return false; \
         field.value = {}; field.dispatchEvent(new Event('input', {{bubbles: true}})); return true",
        json!(text)
    );
    browser.wait_for(&script).await.map(drop)
}

/// Sends a request past the page's own program. `body` is a JavaScript expression.
async fn send(browser: &Browser, method: &str, path: &str, body: &str) -> Result<()> {
    let script = format!(
        "return fetch('{path}', {{method: '{method}', body: {body}}}).then(one => one.ok || one.text())"
    );
    let answer = browser.script(&script).await?;
    ensure!(answer == true, "{path}: {answer}");
    Ok(())
}

/// Waits until these elements have these texts.
async fn shows(browser: &Browser, css: &str, wanted: &[&str]) -> Result<()> {
    let script = format!(
        "return [...document.querySelectorAll({})].map(one => one.textContent)",
        json!(css)
    );
    let found = async || browser.script(&script).await;
    let waited = until_true(css, async || Ok(found().await? == json!(wanted))).await;
    ensure!(
        waited.is_ok(),
        "{css} is {}, not {wanted:?}",
        found().await?
    );
    Ok(())
}

async fn lists(browser: &Browser, names: &[&str]) -> Result<()> {
    shows(browser, "#data-keys .name", names).await
}

/// Clicks the row that has this name.
async fn enter(browser: &Browser, name: &str) -> Result<()> {
    let script = format!(
        "const all = [...document.querySelectorAll('#data-keys .name')]; \
         const name = all.find(one => one.textContent === {}); name?.click(); return !!name",
        json!(name)
    );
    browser.wait_for(&script).await.map(drop)
}

async fn is_at(browser: &Browser, query: &str) -> Result<()> {
    let script = format!("return location.search === '?mode=live&{query}'");
    browser.wait_for(&script).await.map(drop)
}

#[tokio::test]
async fn folders_and_search_reach_across_ranges_and_the_address_follows() -> Result<()> {
    let (_play, url, mut browser) = opened().await?;
    cli(&url, &["range", "add", "late", "user/m..v"])?;
    let long = "user/ada/a-name-that-is-much-longer-than-a-phone-is-wide-and-has-to-stay-whole";
    for key in [
        "user/zoe/name",
        long,
        "user/",
        "/etc//hosts",
        "%FF%00/%3Cb%3E",
    ] {
        let path = format!("v1/kv/{}", key.replace('/', "%2F"));
        send(&browser, "PUT", &path, "'Lovelace'").await?;
    }
    lists(&browser, &["/", "city", "user/", r"\xff\x00/"]).await?;
    shows(
        &browser,
        "#data-keys .fact",
        &["1 key", "5 bytes", "3 keys", "1 key"],
    )
    .await?;
    browser.screenshot(&artifact("data-folders.png")).await?;

    for name in ["/", "/etc/", "/etc//", "/etc//hosts"] {
        enter(&browser, name).await?;
    }
    is_at(&browser, "data=/etc//&key=/etc//hosts").await?;
    browser.script("history.back()").await?;
    shows(&browser, "#data-title", &[]).await?;
    browser.script("history.back()").await?;
    lists(&browser, &["/etc//"]).await?;
    browser.click("#data-path a").await?;
    enter(&browser, r"\xff\x00/").await?;
    enter(&browser, r"\xff\x00/<b>").await?;
    browser
        .wait_for("return location.search.includes('key=')")
        .await?;
    browser.script("location.reload()").await?;
    shows(
        &browser,
        "#data-title, #data-now pre",
        &[r"\xff\x00/<b>", "Lovelace"],
    )
    .await?;

    browser
        .goto(&format!("{url}/?mode=live&data=user/"))
        .await?;
    lists(&browser, &["user/", "user/ada/", "user/zoe/"]).await?;
    fill(&browser, "data-find", "NAME").await?;
    lists(&browser, &[long, "user/zoe/name"]).await?;
    shows(&browser, "#data-count", &["2 found among 3 keys"]).await?;
    browser.resize(Viewport::PHONE).await?;
    let fits = "return [...document.querySelectorAll('html, .data, .data section, .data ol, .name')] \
        .every(one => one.scrollWidth <= Math.min(390, one.clientWidth + 1))";
    browser.wait_for(fits).await?;
    browser.screenshot(&artifact("data-phone-list.png")).await?;
    enter(&browser, long).await?;
    browser.wait_for_text("#data-now", "Lovelace").await?;
    browser.wait_for(fits).await?;
    browser.click(".data .close").await?;

    // By value, and from a folder in which nothing is found to all keys.
    fill(&browser, "data-find", "basel").await?;
    browser.click("#data-values").await?;
    browser.click(".data .nothing a").await?;
    lists(&browser, &["city"]).await?;
    // Other keys after a write: none of those before is reported as deleted.
    browser.click("[data-choice='Deleted']").await?;
    shows(&browser, "#data-count", &["0 found among 0 deleted keys"]).await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn values_are_shown_as_json_as_text_or_in_hex() -> Result<()> {
    let (_play, url, mut browser) = opened().await?;
    let json = r#"{"id":12345678901234567890,"tags":["<img src=x>"]}"#;
    cli(&url, &["put", "json", json])?;
    send(
        &browser,
        "PUT",
        "v1/kv/bytes",
        "new Uint8Array([0, 255, 65])",
    )
    .await?;
    send(
        &browser,
        "PUT",
        "v1/kv/large",
        "'word '.repeat(209714) + 'theend'",
    )
    .await?;
    shows(&browser, "[data-key='bytes'] .hex", &["00 ff 41 "]).await?;
    enter(&browser, "bytes").await?;
    browser
        .wait_for_text("#data-now pre", "000000  00 ff 41")
        .await?;

    enter(&browser, "json").await?;
    let indented = "{\n  \"id\": 12345678901234567890,\n  \"tags\": [\n    \"<img src=x>\"\n  ]\n}";
    shows(&browser, "#data-now pre, .data img", &[indented]).await?;
    browser.screenshot(&artifact("data-json.png")).await?;
    browser.click("#data-arm").await?;
    browser.click("#data-edit").await?;
    browser.click("#data-save").await?;
    browser.wait_for_text("#data-facts", "Version 2").await?;
    ensure!(
        cli(&url, &["get", "json"])? == json,
        "reading has rewritten it"
    );

    enter(&browser, "large").await?;
    browser
        .wait_for_text("#data-facts", "1,048,576 bytes")
        .await?;
    browser.click("#data-now .all").await?;
    let whole =
        "return document.querySelector('#data-now pre').textContent.endsWith('word theend')";
    browser.wait_for(whole).await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn of_a_hundred_thousand_keys_the_page_fetches_a_hundred() -> Result<()> {
    let (_play, _url, mut browser) = opened().await?;
    let list = |length: usize, one: &str| format!("Array.from({{length: {length}}}, {one})");
    for part in 0..125 {
        let number = format!("String({part} * 800 + outer * 100 + at).padStart(5, '0')");
        let puts = list(
            100,
            &format!("(_, at) => ({{do: 'put', key: `users/${{{number}}}/name`}})"),
        );
        let all = list(8, &format!("(_, outer) => ({{do: 'txn', then: {puts}}})"));
        send(
            &browser,
            "POST",
            "v1/txn",
            &format!("JSON.stringify({{then: {all}}})"),
        )
        .await?;
    }
    shows(&browser, ".folder .fact", &["100,000 keys"]).await?;
    enter(&browser, "users/").await?;
    shows(&browser, "#data-count", &["1 to 100 of 100,000 keys"]).await?;
    browser.click("#data-next").await?;
    shows(&browser, "#data-count", &["101 to 200 of 100,000 keys"]).await?;
    shows(
        &browser,
        "#data-keys li:first-child .name",
        &["users/00100/"],
    )
    .await?;
    browser.click("[data-choice='Keys']").await?;
    shows(
        &browser,
        "#data-keys li:last-child .name",
        &["users/00099/name"],
    )
    .await?;
    fill(&browser, "data-find", "99998").await?;
    lists(&browser, &["users/99998/name"]).await?;
    let sizes = "return performance.getEntriesByType('resource') \
        .filter(one => one.name.includes('v1/browse')).map(one => one.decodedBodySize)";
    let sizes: Vec<u64> = serde_json::from_value(browser.script(sizes).await?)?;
    ensure!(
        !sizes.is_empty() && sizes.iter().all(|size| *size < 20_000),
        "{sizes:?}"
    );
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_user_sees_only_what_it_may_read() -> Result<()> {
    let (_play, url, browser) = open(cluster()?).await?;
    for key in ["team/ada/1", "team/bob/1", "team/bob/2"] {
        cli(&url, &["put", key, "x"])?;
    }
    // ada:pw, as a browser sends it once it has asked for the password.
    let headers = json!({"headers": {"authorization": "Basic YWRhOnB3"}});
    browser.devtools("Network.enable", json!({})).await?;
    browser
        .devtools("Network.setExtraHTTPHeaders", headers)
        .await?;
    let changes: [Value; 7] = [
        json!({"do": "add_user", "user": "root", "password": "pw"}),
        json!({"do": "grant", "user": "root", "role": "root"}),
        json!({"do": "add_user", "user": "ada", "password": "pw"}),
        json!({"do": "add_role", "role": "a"}),
        json!({"do": "permit", "role": "a", "right": "read", "key": "team/ada/", "prefix": true}),
        json!({"do": "grant", "user": "ada", "role": "a"}),
        json!({"do": "enable"}),
    ];
    for change in changes {
        send(&browser, "POST", "v1/access", &format!("'{change}'")).await?;
    }
    shows(
        &browser,
        "#data-keys .name, #data-count",
        &["team/", "1 key that you may read"],
    )
    .await?;
    browser
        .goto(&format!("{url}/?mode=live&key=team/bob/1"))
        .await?;
    browser
        .wait_for_text(".item .wrong", "Could not load")
        .await?;
    lists(&browser, &[]).await
}

#[tokio::test]
async fn an_older_node_and_a_missing_majority_are_named() -> Result<()> {
    let (_play, url, browser) = open(cluster()?).await?;
    cli(&url, &["put", "user/1", "Ada"])?;
    // An older node has no such routes, and answers as this one does for a path that it lacks.
    let older = "window.real = fetch; \
        window.fetch = (path, init) => real(path.replace(/v1.(browse|versions)/, 'v1/unknown'), init)";
    browser.script(older).await?;
    lists(&browser, &["city", "user/1"]).await?;
    browser
        .wait_for_text(".keys .note", "older version")
        .await?;
    enter(&browser, "user/1").await?;
    shows(&browser, "#data-now pre", &["Ada"]).await?;
    browser
        .wait_for_text("#data-versions", "older version")
        .await?;

    browser.script("window.fetch = real").await?;
    let stays = leader(&url)?;
    for node in (1..=3).filter(|node| *node != stays) {
        fault(&browser, "crash", node).await?;
    }
    browser.wait_for_text(".keys", "may be stale").await?;
    lists(&browser, &["city", "user/"]).await
}
