//! axe-core in every state of the page: a visitor who sees little, or uses no mouse, is not shut out.

use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, FileServer, Raftwerk, Viewport, dist, free_port, until_true};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Command;

/// What it finds that is serious, with the element and the reason. In the dark only colours differ.
const SERIOUS: &str = "const dark = matchMedia('(prefers-color-scheme: dark)').matches; \
    const rules = dark ? {runOnly: ['color-contrast']} : {}; \
    return axe.run(document, {resultTypes: ['violations'], ...rules}).then(found => \
    found.violations.filter(one => ['serious', 'critical'].includes(one.impact)).flatMap(one => \
    one.nodes.map(node => `${one.id}: ${node.target} ${node.failureSummary}`)))";

/// How to come to each state of the playground from the one before.
const STATES: [(&str, &str); 18] = [
    ("the actions of a node", "key('1'); key('Enter')"),
    ("Figure 2", "key('Escape'); click('#tab-figure2')"),
    ("the inspector", "click('#tab-node')"),
    ("a node", "key('1')"),
    ("a crashed node", "key('x')"),
    (
        "knobs",
        "key('Escape'); document.querySelectorAll('[id^=knobs-] > summary').forEach(one => one.click())",
    ),
    ("clients", "key('w'); document.activeElement.blur()"),
    ("events", "click('#tab-events')"),
    ("checks", "click('#tab-checks')"),
    ("space-time", "key('s')"),
    ("settings", "click('#settings-open')"),
    ("share", "click('#share-open')"),
    (
        "speed",
        "click('#share-open'); click('#speed-menu summary')",
    ),
    ("help", "click('#speed-menu summary'); key('?')"),
    ("partition", "key('Escape'); key('p')"),
    ("present", "key('Escape'); key('f')"),
    ("the end of it", "key('Escape')"),
    (
        "a cut in the default view",
        "click('#tab-feed'); key('2'); key('i')",
    ),
];

/// States that take a while: what to click in the one before, and what shows that it is there.
const BROKEN_RULE: [(&str, &str); 4] = [
    ("[data-rule='r14-half']", "#lesson .source"),
    ("#lesson-do", "#lesson:not(:has(.source)) #lesson-do"),
    ("#lesson-do", "#lesson-on"),
    ("#workbench", "#banner-rule"),
];
const DRILL: [(&str, &str); 3] = [
    ("#load", "#confirm"),
    ("#confirm", "#drill-curve"),
    ("#load", "#drill[data-state='kept']"),
];
const LIVE: [(&str, &str); 14] = [
    ("#tab-data", "[data-key='city']"),
    ("[data-key='city']", "#data-arm"),
    ("#data-arm", "#data-delete:enabled"),
    ("#data-versions li:first-child button", "#data-chosen ins"),
    ("#data-delete", "#data-delete-it"),
    ("#data-keep", "#data-edit"),
    ("#data-edit", "#data-value"),
    ("[data-choice='Deleted']", ".data .nothing"),
    ("#tab-cluster", "#timeline"),
    ("#timeline", "#live-moment[data-live='false']"),
    ("#to-now", ".replay-election"),
    (".replay-election", "#replay-title"),
    ("#save-replay summary", "#save-redacted"),
    ("#replay-close", "#replay-again"),
];

/// Drops the last minutes of the cluster on the page, as a file.
const OPEN_RECORDING: &str = "return fetch('v1/past').then(answer => answer.blob()).then(past => { \
    const data = new DataTransfer(); data.items.add(new File([past], 'past.json')); \
    document.dispatchEvent(new DragEvent('drop', {dataTransfer: data, cancelable: true})); })";

/// Whatever the page has requested from another server.
const FOREIGN: &str = "return performance.getEntriesByType('resource').map(one => one.name) \
    .filter(url => new URL(url).origin !== location.origin)";

/// axe-core in the folder into which its package was installed.
fn axe_core() -> Result<String> {
    let place = std::env::var_os("RAFTWERK_AXE").context("`cargo xtask test axe` runs this")?;
    let lib = Path::new(&place).join("lib");
    let versions = std::fs::read_dir(&lib)?;
    let file = "site-packages/axe_playwright_python/axe.min.js";
    let files = versions.map(|version| Ok(version?.path().join(file)));
    let files = files.collect::<Result<Vec<PathBuf>>>()?;
    let file = files.iter().find(|file| file.is_file());
    let file = file.with_context(|| format!("no axe-core below {}", lib.display()))?;
    Ok(std::fs::read_to_string(file)?)
}

struct Inspector {
    browser: Browser,
    axe: String,
    found: Vec<String>,
}

impl Inspector {
    async fn new() -> Result<Inspector> {
        Ok(Inspector {
            browser: Browser::open(Viewport::DESKTOP).await?,
            axe: axe_core()?,
            found: Vec::new(),
        })
    }

    /// Opens a page and looks at it.
    async fn open(&mut self, url: &str, shows: &str) -> Result<()> {
        self.browser.goto(url).await?;
        self.browser.find(shows).await?;
        // Module systems would keep it to themselves.
        let script = format!("{}; window.axe = axe", self.axe);
        self.browser.script(&script).await?;
        self.look(url).await
    }

    async fn click_through(&mut self, theme: &str, states: &[(&str, &str)]) -> Result<()> {
        for (click, shows) in states {
            self.browser.click(click).await?;
            self.browser.find(shows).await?;
            self.look(&format!("{theme}, after {click}")).await?;
        }
        Ok(())
    }

    async fn look(&mut self, state: &str) -> Result<()> {
        let foreign = self.browser.script(FOREIGN).await?;
        ensure!(foreign == json!([]), "{state}: requests to {foreign}");
        let found = self.browser.script(SERIOUS).await?;
        let found = found.as_array().context("a list")?;
        let line = |one: &Value| format!("{state}: {}", one.as_str().unwrap_or_default());
        self.found.extend(found.iter().map(line));
        Ok(())
    }
}

#[tokio::test]
#[ignore = "`cargo xtask test axe` installs what it needs"]
async fn no_state_of_the_page_shuts_people_out() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let mut inspector = Inspector::new().await?;
    let base = server.url();
    let at = |query: &str| format!("{base}?seed=7&{query}");
    let dos = "const click = css => document.querySelector(css).click(), \
        key = key => document.body.dispatchEvent(new KeyboardEvent('keydown', \
            {key, bubbles: true, cancelable: true}));";
    for theme in ["light", "dark"] {
        let prefer = [("prefers-color-scheme", theme)];
        inspector.browser.prefer(&prefer).await?;
        inspector
            .open(&at("nodes=5"), "[data-role='leader']")
            .await?;
        inspector.browser.press("Space").await?;
        for (state, deed) in STATES {
            let settled = "return new Promise(done => setTimeout(() => done(true), 600))";
            let script = format!("{dos} {deed}; {settled}");
            inspector.browser.script(&script).await?;
            inspector.look(&format!("{theme}, {state}")).await?;
        }
        inspector.open(&at("break"), "#rules").await?;
        inspector.click_through(theme, &BROKEN_RULE).await?;
        inspector.open(&at("story"), "#delete-line").await?;
        let deleted = [("#delete-line", "#break .lesson")];
        inspector.click_through(theme, &deleted).await?;
        inspector.open(&at("lessons"), "#lessons").await?;
        inspector.open(&at("challenges"), "#challenges").await?;
        inspector.open(&at("ranges"), "#decisions").await?;
        inspector.browser.press("?").await?;
        inspector.look(&format!("{theme}, help of ranges")).await?;
        let presented = at("ranges&view=present");
        inspector.open(&presented, "#ranges").await?;
        inspector.open(&at("lesson=scaling"), "#lesson").await?;
        let lesson = at("lesson=cold-start");
        inspector.open(&lesson, "#lesson .ask").await?;
        let values = at("lesson=two-leaders");
        inspector.open(&values, ".cell.named").await?;
    }
    let embedded = at("lesson=figure-7&view=embed");
    inspector.open(&embedded, "#lesson").await?;
    inspector.open(&at("mode=live"), "#live-notice").await?;
    inspector.browser.resize(Viewport::PHONE).await?;
    inspector
        .open(&at("lesson=leader-crash"), "#lesson")
        .await?;
    ensure!(inspector.found.is_empty(), "{}", inspector.found.join("\n"));
    Ok(())
}

#[tokio::test]
#[ignore = "`cargo xtask test axe` installs what it needs"]
async fn no_state_of_a_live_cluster_shuts_people_out() -> Result<()> {
    let port = free_port()?.to_string();
    let _play = Raftwerk::start(&["play", "--no-open", "--port", &port, "--data", "{dir}/data"])?;
    let url = format!("http://127.0.0.1:{port}");
    let mut put = Command::new(raftwerk_tests::binary()?);
    put.args(["put", "city", "Basel", "--endpoint", &url]);
    until_true("a write", async || Ok(put.output()?.status.success())).await?;
    crate::history::cli(&url, &["put", "city", "Bern"])?;
    crate::history::cli(&url, &["put", "user/1", "Ada"])?;
    let mut inspector = Inspector::new().await?;
    for theme in ["light", "dark"] {
        let prefer = [("prefers-color-scheme", theme)];
        inspector.browser.prefer(&prefer).await?;
        let live = format!("{url}/?mode=live");
        inspector.open(&live, "[data-role='leader']").await?;
        inspector.click_through(theme, &LIVE).await?;
        inspector.browser.script(OPEN_RECORDING).await?;
        inspector.browser.find("#recorded").await?;
        inspector.look(&format!("{theme}, a recording")).await?;
    }
    // Last, since its load leaves deleted keys behind.
    let live = format!("{url}/?mode=live&metrics");
    inspector.open(&live, "#curves").await?;
    inspector.click_through("the drill", &DRILL).await?;
    ensure!(inspector.found.is_empty(), "{}", inspector.found.join("\n"));
    Ok(())
}
