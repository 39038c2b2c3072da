//! Helpers that open the playground, read its state and operate its controls.

use anyhow::{Context, Result};
use raftwerk_tests::{Browser, FileServer, Viewport, dist, until};
use serde_json::json;

/// A script that returns once the browser has painted a frame.
pub const NEXT_PAINT: &str =
    "return new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))";

/// Opens the playground with a fixed seed.
pub async fn open_playground(viewport: Viewport) -> Result<(Browser, FileServer)> {
    open_playground_with(viewport, "").await
}

/// Like [`open_playground`], with extra query parameters such as `&lies=2`.
pub async fn open_playground_with(
    viewport: Viewport,
    extra: &str,
) -> Result<(Browser, FileServer)> {
    open_stage(viewport, &format!("?mode=playground&seed=7{extra}")).await
}

/// Opens a URL and waits for its stage.
pub async fn open_stage(viewport: Viewport, query: &str) -> Result<(Browser, FileServer)> {
    let (browser, server) = open_url(viewport, query).await?;
    browser.find("[data-node='1']").await?;
    Ok((browser, server))
}

/// Opens a URL without waiting for its content. The inspector is preset as the last used tab.
pub async fn open_url(viewport: Viewport, query: &str) -> Result<(Browser, FileServer)> {
    let server = FileServer::start(&dist())?;
    let browser = Browser::open(viewport).await?;
    let inspect = "if (origin !== 'null') localStorage['raftwerk-tab'] ??= 'tab-node'";
    browser
        .devtools(
            "Page.addScriptToEvaluateOnNewDocument",
            json!({"source": inspect}),
        )
        .await?;
    browser.goto(&(server.url() + query)).await?;
    Ok((browser, server))
}

/// Opens a tab of the side card, such as `node` or `events`, without moving the focus.
pub async fn open_tab(browser: &Browser, name: &str) -> Result<()> {
    let script = format!(
        "const tab = document.getElementById('tab-{name}'); \
         if (tab?.ariaSelected === 'true') return true; \
         (tab ?? document.getElementById('tab-more'))?.click()"
    );
    browser.wait_for(&script).await.map(drop)
}

/// Resizes the window, and waits until the browser has painted it.
pub async fn resize(browser: &Browser, width: u32, height: u32) -> Result<()> {
    let mobile = width < 500;
    browser
        .resize(Viewport {
            width,
            height,
            mobile,
        })
        .await?;
    browser.script(NEXT_PAINT).await.map(drop)
}

/// Reloads the page, and waits until the old one is gone.
pub async fn reload(browser: &Browser) -> Result<()> {
    Ok(browser.client.refresh().await?)
}

/// Selects a language in Settings.
pub async fn choose_language(browser: &Browser, code: &str) -> Result<()> {
    browser.click("#settings-open").await?;
    browser.click(&format!("#language-{code}")).await?;
    browser.click("#settings-open").await
}

/// Clicks a button in Share.
pub async fn share(browser: &Browser, button: &str) -> Result<()> {
    browser.click("#share-open").await?;
    browser.click(button).await
}

/// Raises the playback speed by four steps.
pub async fn speed_up(browser: &Browser) -> Result<()> {
    for _ in 0..4 {
        browser.press("=").await?;
    }
    Ok(())
}

/// The running leader with the highest term, once there is one.
pub async fn leader(browser: &Browser) -> Result<u64> {
    let script = "const all = [...document.querySelectorAll('[data-role][data-node]')]\
        .filter(n => n.dataset.role === 'leader' && n.dataset.condition === 'up')\
        .sort((a, b) => b.dataset.term - a.dataset.term);\
        return all.length ? +all[0].dataset.node : 0";
    let found = browser.wait_for(script).await?;
    found.as_u64().context("the leader's ID is not a number")
}

/// Waits for a leader other than `old`.
pub async fn other_leader(browser: &Browser, old: u64) -> Result<u64> {
    until("another leader", async || {
        let now = leader(browser).await?;
        Ok((now != old).then_some(now))
    })
    .await
}

/// Runs a script and returns its result as a string.
pub async fn script_text(browser: &Browser, script: &str) -> Result<String> {
    let value = browser.script(script).await?;
    Ok(value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned))
}

pub async fn hash(browser: &Browser) -> Result<String> {
    script_text(
        browser,
        "return document.getElementById('hash').dataset.hash",
    )
    .await
}

pub async fn position(browser: &Browser) -> Result<u64> {
    let script = "return document.getElementById('position').dataset.position";
    Ok(script_text(browser, script).await?.parse()?)
}

/// Sets a form field and fires its events. Opens the Clients tab first for the key-value form's
/// fields.
pub async fn set_field(browser: &Browser, id: &str, value: &str) -> Result<()> {
    if id.starts_with("kv-") {
        open_tab(browser, "clients").await?;
    }
    browser.find(&format!("#{id}")).await?;
    let script = format!(
        "const e = document.getElementById('{id}'); \
         const proto = e.tagName === 'SELECT' ? HTMLSelectElement : HTMLInputElement; \
         Object.getOwnPropertyDescriptor(proto.prototype, 'value').set.call(e, '{value}'); \
         e.dispatchEvent(new Event('input', {{bubbles: true}})); \
         e.dispatchEvent(new Event('change', {{bubbles: true}}));"
    );
    browser.script(&script).await?;
    Ok(())
}

/// Submits a put from this client to this node.
pub async fn put(browser: &Browser, client: u64, node: u64, key: &str, value: &str) -> Result<()> {
    let client = client.to_string();
    let node = node.to_string();
    let fields = [
        ("kv-client", client.as_str()),
        ("kv-op", "put"),
        ("kv-node", node.as_str()),
        ("kv-key", key),
        ("kv-value", value),
    ];
    for (id, value) in fields {
        set_field(browser, id, value).await?;
    }
    browser.click("#kv-send").await
}

/// Waits until the Clients tab lists an operation with this text and outcome.
pub async fn wait_for_outcome(browser: &Browser, text: &str, outcome: &str) -> Result<()> {
    open_tab(browser, "clients").await?;
    let script = format!(
        "return [...document.querySelectorAll('#kv-answers li[data-outcome=\"{outcome}\"]')]\
         .some(li => li.textContent.includes('{text}'))"
    );
    browser.wait_for(&script).await?;
    Ok(())
}

/// Clicks Crash in the open context menu.
pub async fn press_crash(browser: &Browser) -> Result<()> {
    let script = "const b = [...document.querySelectorAll('.menu button')]\
        .find(b => b.textContent.trim().startsWith('Crash')); \
        if (!b) return false; b.click(); return true;";
    browser.wait_for(script).await?;
    Ok(())
}

/// Waits until elements match, and the bottom edge of each is visible without scrolling.
pub async fn wait_until_uncovered(browser: &Browser, css: &str) -> Result<()> {
    let script = format!(
        "const all = [...document.querySelectorAll({css:?})]; \
        return all.length > 0 && all.every(element => {{ const box = element.getBoundingClientRect(); \
        return element.contains(document.elementFromPoint(box.x + box.width / 2, box.bottom - 3)) }})"
    );
    browser.wait_for(&script).await?;
    Ok(())
}

/// Resizes the window, and waits until the logs card shows every log without scrolling.
pub async fn wait_for_whole_logs(browser: &Browser, width: u32, height: u32) -> Result<()> {
    resize(browser, width, height).await?;
    let fits = "return !!document.querySelector('.log-name') \
        && [...document.querySelectorAll('.logs-card, .log-table')].every(box => box.scrollHeight <= box.clientHeight)";
    let found = browser.wait_for(fits).await.map(drop);
    found.with_context(|| format!("a log is cut off at {width}x{height}"))
}
