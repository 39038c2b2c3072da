//! The Data page: folders, search and value display. `changes` tests editing, versions and leases.

mod bulk;
mod changes;
mod pending;

use crate::history::{cluster, inject_fault, leader};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Raftwerk, Viewport, artifact, cli, free_port, until_true};
use serde_json::json;

/// Starts a single-node cluster and opens its Data page. Returns the node, its URL and the browser.
async fn open_single_node() -> Result<(Raftwerk, String, Browser)> {
    let address = format!("127.0.0.1:{}", free_port()?);
    let line = format!(
        "node --id 1 --data {{dir}}/data --cluster beef --listen {address} --initial-cluster \
         1=http://{address}"
    );
    let node = Raftwerk::start(&Vec::from_iter(line.split(' ')))?;
    open((node, format!("http://{address}"))).await
}

/// Writes one key, and opens the cluster's Data page once it lists that key.
async fn open((play, url): (Raftwerk, String)) -> Result<(Raftwerk, String, Browser)> {
    cli(&url, &["put", "city", "Basel"])?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&format!("{url}/?mode=live&data")).await?;
    browser.find("[data-key='city']").await?;
    Ok((play, url, browser))
}

/// Sets an input's value and fires its `input` event.
pub async fn fill(browser: &Browser, id: &str, text: &str) -> Result<()> {
    let script = format!(
        "const field = document.getElementById('{id}'); if (!field) return false; \
         field.value = {}; field.dispatchEvent(new Event('input', {{bubbles: true}})); return true",
        json!(text)
    );
    browser.wait_for(&script).await.map(drop)
}

/// Sends an HTTP request from the browser, bypassing the app. `body` is a JavaScript expression.
pub async fn send(browser: &Browser, method: &str, path: &str, body: &str) -> Result<()> {
    let script = format!(
        "return fetch('{path}', {{method: '{method}', body: {body}}}).then(one => one.ok || one.text())"
    );
    let response = browser.script(&script).await?;
    ensure!(response == true, "{path}: {response}");
    Ok(())
}

/// Passes a file to the file picker of the button with this ID.
async fn choose_file(browser: &Browser, id: &str, contents: &[u8]) -> Result<()> {
    let script = format!(
        "const input = document.querySelector('#{id} + input'); if (!input) return false; \
         const data = new DataTransfer(); data.items.add(new File([new Uint8Array({contents:?})], 'keys.json')); \
         input.files = data.files; input.dispatchEvent(new Event('change', {{bubbles: true}})); return true"
    );
    browser.wait_for(&script).await.map(drop)
}

/// Enables authentication, and signs in as a user with these permissions on prefixes.
async fn enable_auth_for_ada(browser: &Browser, permissions: &[(&str, &str)]) -> Result<()> {
    // Basic authentication for ada:pw, which the browser would send after prompting for it.
    let headers = json!({"headers": {"authorization": "Basic YWRhOnB3"}});
    browser.devtools("Network.enable", json!({})).await?;
    browser
        .devtools("Network.setExtraHTTPHeaders", headers)
        .await?;
    let changes = [
        json!({"do": "add_user", "user": "root", "password": "pw"}),
        json!({"do": "grant", "user": "root", "role": "root"}),
        json!({"do": "add_user", "user": "ada", "password": "pw"}),
        json!({"do": "add_role", "role": "a"}),
        json!({"do": "grant", "user": "ada", "role": "a"}),
    ];
    let permits = permissions.iter().map(|(right, key)| {
        json!({"do": "permit", "role": "a", "right": right, "key": key, "prefix": true})
    });
    for change in changes.into_iter().chain(permits) {
        send(browser, "POST", "v1/access", &format!("'{change}'")).await?;
    }
    // The page starts again for its new user, which may happen before it gets this response.
    let enable = r#"fetch('v1/access', {method: 'POST', body: '{"do": "enable"}'})"#;
    browser.script(enable).await?;
    browser.find("#identity .user").await.map(drop)
}

/// Waits until the elements that match `css` have exactly these texts.
pub async fn wait_for_texts(browser: &Browser, css: &str, expected: &[&str]) -> Result<()> {
    let script = format!(
        "return [...document.querySelectorAll({})].map(one => one.textContent)",
        json!(css)
    );
    let found = async || browser.script(&script).await;
    let result = until_true(css, async || Ok(found().await? == json!(expected))).await;
    ensure!(
        result.is_ok(),
        "{css} is {}, not {expected:?}",
        found().await?
    );
    Ok(())
}

/// Waits until the key list shows exactly these names.
async fn wait_for_keys(browser: &Browser, names: &[&str]) -> Result<()> {
    wait_for_texts(browser, "#data-keys .name", names).await
}

/// Clicks the key or folder with this name.
async fn open_row(browser: &Browser, name: &str) -> Result<()> {
    let script = format!(
        "const all = [...document.querySelectorAll('#data-keys .name')]; \
         const name = all.find(one => one.textContent === {}); name?.click(); return !!name",
        json!(name)
    );
    browser.wait_for(&script).await.map(drop)
}

async fn wait_for_query(browser: &Browser, query: &str) -> Result<()> {
    let script = format!("return location.search === '?mode=live&{query}'");
    browser.wait_for(&script).await.map(drop)
}

#[tokio::test]
async fn folders_and_search_span_ranges_and_update_the_url() -> Result<()> {
    let (_play, url, mut browser) = open_single_node().await?;
    cli(&url, &["range", "add", "late", "user/m..v"])?;
    let long_key = "user/ada/a-name-that-is-much-longer-than-a-phone-is-wide-and-has-to-stay-whole";
    for key in [
        "user/zoe/name",
        long_key,
        "user/",
        "/etc//hosts",
        "%FF%00/%3Cb%3E",
    ] {
        let path = format!("v1/kv/{}", key.replace('/', "%2F"));
        send(&browser, "PUT", &path, "'Lovelace'").await?;
    }
    wait_for_keys(&browser, &["/", "city", "user/", r"\xff\x00/"]).await?;
    wait_for_texts(
        &browser,
        "#data-keys .fact",
        &["1 key", "5 bytes", "3 keys", "1 key"],
    )
    .await?;
    browser.screenshot(&artifact("data-folders.png")).await?;

    // Empty path segments are folders too, and browser history retraces each step.
    for name in ["/", "/etc/", "/etc//", "/etc//hosts"] {
        open_row(&browser, name).await?;
    }
    wait_for_query(&browser, "data=/etc//&key=/etc//hosts").await?;
    browser.script("history.back()").await?;
    wait_for_texts(&browser, "#data-title", &[]).await?;
    browser.script("history.back()").await?;
    wait_for_keys(&browser, &["/etc//"]).await?;
    browser.click("#data-path a").await?;
    open_row(&browser, r"\xff\x00/").await?;
    open_row(&browser, r"\xff\x00/<b>").await?;
    browser
        .wait_for("return location.search.includes('key=')")
        .await?;
    browser.script("location.reload()").await?;
    wait_for_texts(
        &browser,
        "#data-title, #data-now pre",
        &[r"\xff\x00/<b>", "Lovelace"],
    )
    .await?;

    // A search in a folder spans both ranges, and long names wrap on a phone.
    browser
        .goto(&format!("{url}/?mode=live&data=user/"))
        .await?;
    wait_for_keys(&browser, &["user/", "user/ada/", "user/zoe/"]).await?;
    fill(&browser, "data-find", "NAME").await?;
    wait_for_keys(&browser, &[long_key, "user/zoe/name"]).await?;
    wait_for_texts(&browser, "#data-count", &["2 found among 3 keys"]).await?;
    browser.resize(Viewport::PHONE).await?;
    let fits = "return [...document.querySelectorAll('html, .data, .data section, .data ol, .name')] \
        .every(one => one.scrollWidth <= Math.min(390, one.clientWidth + 1))";
    browser.wait_for(fits).await?;
    browser.screenshot(&artifact("data-phone-list.png")).await?;
    open_row(&browser, long_key).await?;
    browser.wait_for_text("#data-now", "Lovelace").await?;
    browser.wait_for(fits).await?;
    browser.click(".data .close").await?;

    // Search by value in a folder without matches, then widen the search to all keys.
    fill(&browser, "data-find", "basel").await?;
    browser.click("#data-values").await?;
    browser.click(".data .nothing a").await?;
    wait_for_keys(&browser, &["city"]).await?;
    // Switching to deleted keys must not list the previous results as deleted.
    browser.click("[data-choice='Deleted']").await?;
    wait_for_texts(&browser, "#data-count", &["0 found among 0 deleted keys"]).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn values_display_as_json_text_or_hex() -> Result<()> {
    let (_play, url, mut browser) = open_single_node().await?;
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
    wait_for_texts(&browser, "[data-key='bytes'] .hex", &["00 ff 41 "]).await?;
    open_row(&browser, "bytes").await?;
    browser
        .wait_for_text("#data-now pre", "000000  00 ff 41")
        .await?;

    open_row(&browser, "json").await?;
    let indented = "{\n  \"id\": 12345678901234567890,\n  \"tags\": [\n    \"<img src=x>\"\n  ]\n}";
    wait_for_texts(&browser, "#data-now pre, .data img", &[indented]).await?;
    browser.screenshot(&artifact("data-json.png")).await?;
    browser.click("#data-arm").await?;
    browser.click("#data-edit").await?;
    browser.click("#data-save").await?;
    browser.wait_for_text("#data-facts", "Version 2").await?;
    ensure!(
        cli(&url, &["get", "json"])? == json,
        "saving without an edit changed the value"
    );

    open_row(&browser, "large").await?;
    browser
        .wait_for_text("#data-facts", "1,048,576 bytes")
        .await?;
    browser.click("#data-now .all").await?;
    let is_complete =
        "return document.querySelector('#data-now pre').textContent.endsWith('word theend')";
    browser.wait_for(is_complete).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn large_folder_is_fetched_one_page_at_a_time() -> Result<()> {
    let (_play, _url, mut browser) = open_single_node().await?;
    // Write 100,000 keys with 125 requests, each of 8 nested transactions with 100 puts.
    let list =
        |length: usize, element: &str| format!("Array.from({{length: {length}}}, {element})");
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
    wait_for_texts(&browser, ".folder .fact", &["100,000 keys"]).await?;
    open_row(&browser, "users/").await?;
    wait_for_texts(&browser, "#data-count", &["1 to 100 of 100,000 keys"]).await?;
    browser.click("#data-next").await?;
    wait_for_texts(&browser, "#data-count", &["101 to 200 of 100,000 keys"]).await?;
    wait_for_texts(
        &browser,
        "#data-keys li:first-child .name",
        &["users/00100/"],
    )
    .await?;
    browser.click("[data-choice='Keys']").await?;
    wait_for_texts(
        &browser,
        "#data-keys li:last-child .name",
        &["users/00099/name"],
    )
    .await?;
    fill(&browser, "data-find", "99998").await?;
    wait_for_keys(&browser, &["users/99998/name"]).await?;
    // No response may contain more than a page of keys.
    let sizes = "return performance.getEntriesByType('resource') \
        .filter(one => one.name.includes('v1/browse')).map(one => one.decodedBodySize)";
    let sizes: Vec<u64> = serde_json::from_value(browser.script(sizes).await?)?;
    ensure!(
        !sizes.is_empty() && sizes.iter().all(|size| *size < 20_000),
        "{sizes:?}"
    );
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn search_is_repeated_only_after_a_change() -> Result<()> {
    let (_node, url, browser) = open_single_node().await?;
    fill(&browser, "data-find", "town").await?;
    let requests = "const requests = part => performance.getEntriesByType('resource') \
        .filter(one => one.name.includes(part)).length;";
    let polled = format!("{requests} return requests('browse?limit=1&') >= 2");
    browser.wait_for(&polled).await?;
    let searches = format!("{requests} return requests('contains=town')");
    ensure!(browser.script(&searches).await? == 1);
    cli(&url, &["put", "town", "Thun"])?;
    wait_for_keys(&browser, &["town"]).await
}

#[tokio::test]
async fn user_sees_only_readable_keys() -> Result<()> {
    let (_play, url, browser) = open(cluster()?).await?;
    for key in ["team/ada/1", "team/bob/1", "team/bob/2"] {
        cli(&url, &["put", key, "x"])?;
    }
    enable_auth_for_ada(&browser, &[("read", "team/ada/")]).await?;
    wait_for_texts(
        &browser,
        "#data-keys .name, #data-count, .keys .size",
        &["team/", "1 key that you may read"],
    )
    .await?;
    // Only a folder that the user may read in full has a size.
    open_row(&browser, "team/").await?;
    wait_for_texts(
        &browser,
        "#data-keys .name, .keys .size",
        &["team/ada/", "11 bytes"],
    )
    .await?;
    browser
        .goto(&format!("{url}/?mode=live&key=team/bob/1"))
        .await?;
    browser
        .wait_for_text(".item .wrong", "Could not load")
        .await?;
    wait_for_keys(&browser, &[]).await
}

#[tokio::test]
async fn open_search_follows_a_change_of_permissions() -> Result<()> {
    let (_node, url, browser) = open_single_node().await?;
    for key in ["a/1", "b/1"] {
        cli(&url, &["put", key, "x"])?;
    }
    enable_auth_for_ada(&browser, &[("read", "a/")]).await?;
    fill(&browser, "data-find", "1").await?;
    wait_for_keys(&browser, &["a/1"]).await?;
    // No poll may see the state between the two changes, which has another number of keys.
    let pause = "const real = fetch, resumed = new Promise(done => window.resume = done); \
        window.fetch = (url, init) => url.includes('v1/browse') \
            ? (window.isPaused = true, resumed.then(() => real(url, init))) : real(url, init)";
    browser.script(pause).await?;
    browser.wait_for("return window.isPaused").await?;
    for line in [
        "add-role b",
        "permit b read b/1",
        "grant ada b",
        "revoke ada a",
    ] {
        let line = format!("access {line} --user root:pw");
        cli(&url, &Vec::from_iter(line.split(' ')))?;
    }
    browser.script("resume()").await?;
    wait_for_keys(&browser, &["b/1"]).await
}

#[tokio::test]
async fn lost_quorum_is_reported() -> Result<()> {
    let (_play, url, browser) = open(cluster()?).await?;
    cli(&url, &["put", "user/1", "Ada"])?;
    let survivor = leader(&url)?;
    for node in (1..=3).filter(|node| *node != survivor) {
        inject_fault(&browser, "crash", node).await?;
    }
    browser.wait_for_text(".keys", "may be stale").await?;
    wait_for_keys(&browser, &["city", "user/"]).await
}

#[tokio::test]
async fn a_search_is_part_of_the_link() -> Result<()> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let nodes =
        raftwerk_launcher::Cluster::start(&raftwerk_tests::binary()?.to_string_lossy(), 1, &[]);
    cli(&nodes.url(1), &["put", "swiss/city", "Basel"])?;
    browser
        .goto(&format!("{}/?mode=live&data=&search=cit", nodes.url(1)))
        .await?;
    browser.find("[data-key='swiss/city']").await?;
    browser.click("#data-find").await?;
    browser.press("y").await?;
    browser
        .wait_for("return location.search.includes('search=city')")
        .await
        .map(drop)
}
