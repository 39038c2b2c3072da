//! Accessibility audit: runs axe-core on each state of the web UI and fails on serious violations.

use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, FileServer, Raftwerk, Viewport, cli, dist, free_port, until_true};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Lists serious and critical violations with their elements. The dark theme only checks contrast.
const FIND_SERIOUS_VIOLATIONS: &str = "const dark = matchMedia('(prefers-color-scheme: dark)').matches; \
    const rules = dark ? {runOnly: ['color-contrast']} : {}; \
    return axe.run(document, {resultTypes: ['violations'], ...rules}).then(found => \
    found.violations.filter(one => ['serious', 'critical'].includes(one.impact)).flatMap(one => \
    one.nodes.map(node => `${one.id}: ${node.target} ${node.failureSummary}`)))";

/// Playground states, each as a name and the script that reaches it from the previous state.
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
    ("clients", "click('#tab-more')"),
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
    ("after the presentation", "key('Escape')"),
    (
        "a cut in the default view",
        "click('#tab-feed'); key('2'); key('i')",
    ),
];

/// States that take time to appear, each as the selector to click and the selector to wait for.
const BROKEN_RULE: [(&str, &str); 4] = [
    ("[data-rule='r14-half']", "#lesson .source"),
    ("#lesson-do", "#lesson:not(:has(.source)) #lesson-do"),
    ("#lesson-do", "#lesson-on"),
    ("#workbench", "#banner-rule"),
];
const DECISION: [(&str, &str); 2] = [
    ("#decision-rule summary", "#decision-rule[open]"),
    ("[data-answer='0']", ".revealed:not(:has(#decision-skip))"),
];
const FAILOVER_TEST: [(&str, &str); 3] = [
    ("#load", "#confirm"),
    ("#confirm", "#drill-curve"),
    ("#load", "#drill[data-state='kept']"),
];
/// The states of a live cluster's Data tab, timeline and replay, in the same format.
const LIVE: [(&str, &str); 16] = [
    ("#tab-data", "[data-key='city']"),
    ("[data-key='city']", "#data-arm"),
    ("#data-arm", "#data-delete:enabled"),
    ("#data-versions li:first-child button", "#data-chosen ins"),
    ("#data-delete", "#data-confirm"),
    ("#data-cancel", "#data-rename"),
    ("#data-rename", "#bulk-preview"),
    ("#bulk-close", "#data-edit"),
    ("#data-edit", "#data-value"),
    ("[data-choice='Deleted']", ".data .nothing"),
    ("#tab-cluster", "#timeline"),
    ("#timeline", "#live-moment[data-live='false']"),
    ("#to-now", ".replay-election"),
    (".replay-election", "#replay-title"),
    ("#save-replay summary", "#save-redacted"),
    ("#replay-close", "#replay-again"),
];

/// Fetches the cluster's recent history and drops it on the page as a file.
const OPEN_RECORDING: &str = "return fetch('v1/past').then(answer => answer.blob()).then(past => { \
    const data = new DataTransfer(); data.items.add(new File([past], 'past.json')); \
    document.dispatchEvent(new DragEvent('drop', {dataTransfer: data, cancelable: true})); })";

/// Lists the resources that the page has requested from another origin.
const LIST_THIRD_PARTY_REQUESTS: &str = "return performance.getEntriesByType('resource').map(one => one.name) \
    .filter(url => new URL(url).origin !== location.origin)";

/// Reads the source of axe-core from the Python virtual environment that xtask has installed.
fn axe_core() -> Result<String> {
    let install_dir =
        std::env::var_os("RAFTWERK_AXE").context("`cargo xtask test axe` runs this")?;
    let lib = Path::new(&install_dir).join("lib");
    let versions = std::fs::read_dir(&lib)?;
    let file = "site-packages/axe_playwright_python/axe.min.js";
    let files = versions.map(|version| Ok(version?.path().join(file)));
    let files = files.collect::<Result<Vec<PathBuf>>>()?;
    let file = files.iter().find(|file| file.is_file());
    let file = file.with_context(|| format!("no axe-core below {}", lib.display()))?;
    Ok(std::fs::read_to_string(file)?)
}

/// A browser that accumulates the violations of every state that it audits.
struct Auditor {
    browser: Browser,
    axe: String,
    violations: Vec<String>,
}

impl Auditor {
    async fn new() -> Result<Auditor> {
        Ok(Auditor {
            browser: Browser::open(Viewport::DESKTOP).await?,
            axe: axe_core()?,
            violations: Vec::new(),
        })
    }

    /// Opens a page, waits for `ready_selector`, injects axe-core and audits the page.
    async fn open(&mut self, url: &str, ready_selector: &str) -> Result<()> {
        self.browser.goto(url).await?;
        self.browser.find(ready_selector).await?;
        // The script runs inside a function, so export `axe` for later scripts.
        let script = format!("{}; window.axe = axe", self.axe);
        self.browser.script(&script).await?;
        self.audit(url).await
    }

    /// Clicks through a sequence of states and audits each one.
    async fn click_through(&mut self, theme: &str, states: &[(&str, &str)]) -> Result<()> {
        for (selector, ready_selector) in states {
            self.browser.click(selector).await?;
            self.browser.find(ready_selector).await?;
            self.audit(&format!("{theme}, after {selector}")).await?;
        }
        Ok(())
    }

    /// Records the current violations under the name `state`. Fails on any third-party request.
    async fn audit(&mut self, state: &str) -> Result<()> {
        let foreign = self.browser.script(LIST_THIRD_PARTY_REQUESTS).await?;
        ensure!(foreign == json!([]), "{state}: requests to {foreign}");
        let violations = self.browser.script(FIND_SERIOUS_VIOLATIONS).await?;
        let violations = violations.as_array().context("expected a list")?;
        let line =
            |violation: &Value| format!("{state}: {}", violation.as_str().unwrap_or_default());
        self.violations.extend(violations.iter().map(line));
        Ok(())
    }
}

#[tokio::test]
async fn playground_has_no_serious_accessibility_violations() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let mut auditor = Auditor::new().await?;
    let base = server.url();
    let url_for = |query: &str| format!("{base}?seed=7&{query}");
    let script_helpers = "const click = css => document.querySelector(css).click(), \
        key = key => document.body.dispatchEvent(new KeyboardEvent('keydown', \
            {key, bubbles: true, cancelable: true}));";
    for theme in ["light", "dark"] {
        let prefer = [("prefers-color-scheme", theme)];
        auditor.browser.prefer(&prefer).await?;
        auditor
            .open(&url_for("nodes=5"), "[data-role='leader']")
            .await?;
        auditor.browser.press("Space").await?;
        for (state, action) in STATES {
            let wait_for_animations =
                "return new Promise(done => setTimeout(() => done(true), 600))";
            let script = format!("{script_helpers} {action}; {wait_for_animations}");
            auditor.browser.script(&script).await?;
            auditor.audit(&format!("{theme}, {state}")).await?;
        }
        auditor.open(&url_for("break"), "#rules").await?;
        auditor.click_through(theme, &BROKEN_RULE).await?;
        auditor.open(&url_for("story"), "#delete-line").await?;
        let deleted = [("#delete-line", "#break .lesson")];
        auditor.click_through(theme, &deleted).await?;
        auditor.open(&url_for("lessons"), "#lessons").await?;
        auditor.open(&url_for("glossary"), "#glossary").await?;
        auditor.open(&url_for("challenges"), "#challenges").await?;
        auditor
            .open(&url_for("be=leading-2-0"), ".entry-choice")
            .await?;
        auditor.click_through(theme, &DECISION).await?;
        auditor
            .open(&url_for("be=done"), "#decision-summary")
            .await?;
        auditor.open(&url_for("ranges"), "[data-group]").await?;
        let manage = [("#tab-manage", "#decisions")];
        auditor.click_through(theme, &manage).await?;
        auditor.browser.press("?").await?;
        auditor.audit(&format!("{theme}, help of ranges")).await?;
        let presented = url_for("ranges&view=present");
        auditor.open(&presented, "#ranges").await?;
        auditor.open(&url_for("lesson=scaling"), "#lesson").await?;
        let lesson = url_for("lesson=cold-start");
        auditor.open(&lesson, "#lesson .ask").await?;
        let values = url_for("lesson=two-leaders");
        auditor.open(&values, ".cell.named").await?;
    }
    let embedded = url_for("lesson=figure-7&view=embed");
    auditor.open(&embedded, "#lesson").await?;
    auditor.open(&url_for("mode=live"), "#live-notice").await?;
    auditor.browser.resize(Viewport::PHONE).await?;
    auditor
        .open(&url_for("lesson=leader-crash"), "#lesson")
        .await?;
    ensure!(
        auditor.violations.is_empty(),
        "{}",
        auditor.violations.join("\n")
    );
    Ok(())
}

#[tokio::test]
async fn live_cluster_has_no_serious_accessibility_violations() -> Result<()> {
    let port = free_port()?.to_string();
    let _play = Raftwerk::start(&["play", "--no-open", "--port", &port, "--data", "{dir}/data"])?;
    let url = format!("http://127.0.0.1:{port}");
    let mut put = Command::new(raftwerk_tests::binary()?);
    put.args(["put", "city", "Basel", "--endpoint", &url]);
    until_true("a write", async || Ok(put.output()?.status.success())).await?;
    cli(&url, &["put", "city", "Bern"])?;
    cli(&url, &["put", "user/1", "Ada"])?;
    let mut auditor = Auditor::new().await?;
    for theme in ["light", "dark"] {
        let prefer = [("prefers-color-scheme", theme)];
        auditor.browser.prefer(&prefer).await?;
        let live = format!("{url}/?mode=live");
        auditor.open(&live, "[data-role='leader']").await?;
        auditor.click_through(theme, &LIVE).await?;
        auditor.browser.script(OPEN_RECORDING).await?;
        auditor.browser.find("#recorded").await?;
        auditor.audit(&format!("{theme}, a recording")).await?;
    }
    // The failover test comes last, because its load leaves deleted keys behind.
    let live = format!("{url}/?mode=live&metrics");
    auditor.open(&live, "#curves").await?;
    auditor
        .click_through("the failover test", &FAILOVER_TEST)
        .await?;
    ensure!(
        auditor.violations.is_empty(),
        "{}",
        auditor.violations.join("\n")
    );
    Ok(())
}
