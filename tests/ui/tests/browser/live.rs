//! Live mode: a real browser observes a cluster of five processes and injects faults into it.

use crate::history::without_replays;
use crate::own_nodes::fill;
use crate::playground::helpers::{resize, wait_for_whole_logs};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Raftwerk, Viewport, artifact, free_port, until, until_true};
use std::process::Command;
use std::time::Duration;

/// A five-node cluster started by `raftwerk play`.
struct Live {
    cluster: Raftwerk,
    port: u16,
}

impl Live {
    fn start() -> Result<Live> {
        let port = free_port()?;
        let text = port.to_string();
        let args = [
            "play",
            "--no-open",
            "--nodes",
            "5",
            "--port",
            &text,
            "--data",
            "{dir}/data",
        ];
        Ok(Live {
            cluster: Raftwerk::start(&args)?,
            port,
        })
    }

    fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Runs the command line against the cluster; returns whether it succeeded, and its output.
    fn cli(&self, args: &[&str]) -> Result<(bool, String)> {
        let run = Command::new(raftwerk_tests::binary()?)
            .args(args)
            .args(["--endpoint", &self.url()])
            .output()?;
        let stdout = String::from_utf8_lossy(&run.stdout).into_owned();
        Ok((run.status.success(), stdout))
    }

    async fn put_with_retry(&self, key: &str, value: &str) -> Result<()> {
        until_true("a write", async || Ok(self.cli(&["put", key, value])?.0)).await
    }

    async fn wait_for_value(&self, key: &str, value: &str) -> Result<()> {
        until_true("a read", async || {
            let (succeeded, stdout) = self.cli(&["get", key])?;
            Ok(succeeded && stdout.trim() == value)
        })
        .await
    }
}

/// Waits for a running leader on the stage, and returns the one with the highest term.
async fn leader(browser: &Browser) -> Result<u64> {
    let script = "const all = [...document.querySelectorAll('[data-role][data-node]')]\
        .filter(n => n.dataset.role === 'leader' && n.dataset.condition === 'up')\
        .sort((a, b) => b.dataset.term - a.dataset.term);\
        return all.length ? +all[0].dataset.node : 0";
    let found = browser.wait_for(script).await?;
    found.as_u64().context("the leader's ID is not a number")
}

#[tokio::test]
async fn a_live_cluster_survives_the_crash_of_its_leader_and_a_full_stop() -> Result<()> {
    let mut live = Live::start()?;
    live.put_with_retry("city", "Basel").await?;
    let mut browser = without_replays(Viewport::DESKTOP).await?;
    browser.goto(&format!("{}/?mode=live", live.url())).await?;
    let first = leader(&browser).await?;
    browser.screenshot(&artifact("live-leader.png")).await?;

    // Unlock changes, and kill the leader from the web UI.
    browser.find("#identity[data-health='Healthy']").await?;
    browser.click("#arm").await?;
    let position = "return document.querySelector('#arm').getBoundingClientRect().right";
    browser.find("#arm.unlocked").await?;
    let before = browser.script(position).await?;
    select(&browser, first).await?;
    press_button(&browser, "Crash").await?;
    browser
        .find(&format!(
            "[data-role][data-node='{first}'][data-condition='crashed']"
        ))
        .await?;
    let second = until("a new leader on screen", async || {
        let current = leader(&browser).await?;
        Ok((current != first).then_some(current))
    })
    .await?;
    ensure!(second != first);
    browser.find("#identity[data-health='Degraded']").await?;
    ensure!(
        browser.script(position).await? == before,
        "the status text moved the lock button"
    );
    browser.screenshot(&artifact("live-crashed.png")).await?;
    live.wait_for_value("city", "Basel").await?;
    live.put_with_retry("river", "Rhine").await?;
    browser.ensure_no_console_errors().await?;
    drop(browser);

    // Both writes survive a restart of the whole cluster.
    live.cluster.interrupt()?;
    until_true("the cluster exits", async || {
        Ok(live.cluster.process().exit_status()?.is_some())
    })
    .await?;
    live.cluster.restart()?;
    live.wait_for_value("city", "Basel").await?;
    live.wait_for_value("river", "Rhine").await
}

#[tokio::test]
async fn frozen_or_isolated_leader_is_replaced() -> Result<()> {
    let live = Live::start()?;
    live.put_with_retry("city", "Basel").await?;
    let mut browser = without_replays(Viewport::DESKTOP).await?;
    browser.goto(&format!("{}/?mode=live", live.url())).await?;
    let first = leader(&browser).await?;
    browser.click("#arm").await?;
    select(&browser, first).await?;
    press_button(&browser, "Freeze").await?;
    wait_for_condition(&browser, first, "frozen").await?;
    // The frozen node keeps its last reported state, so the stage shows two leaders.
    let terms = browser
        .wait_for(
            "const all = [...document.querySelectorAll('[data-role=leader][data-node]')]; \
             return all.length === 2 && all.map(n => +n.dataset.term).sort((a, b) => a - b)",
        )
        .await?;
    ensure!(terms[0].as_u64() < terms[1].as_u64(), "{terms}");
    browser
        .screenshot(&artifact("live-two-leaders.png"))
        .await?;
    press_button(&browser, "Thaw").await?;
    wait_for_condition(&browser, first, "up").await?;
    let second = leader(&browser).await?;

    // A follower's menu writes and reads through that follower.
    let follower = (1..=5).find(|id| *id != second).context("no follower")?;
    fill(&browser, ".pair [name=key]", "river").await?;
    fill(&browser, ".pair [name=value]", "Rhine").await?;
    for (button, result) in [
        ("Write here", "You wrote river=Rhine"),
        ("Read here", "You read river: Rhine"),
    ] {
        select(&browser, follower).await?;
        press_button(&browser, button).await?;
        browser.click("#tab-feed").await?;
        browser.wait_for_text(".feed", result).await?;
    }
    live.wait_for_value("river", "Rhine").await?;

    // Isolating the leader elects another. After healing, the isolated node follows it.
    select(&browser, second).await?;
    press_button(&browser, "Isolate").await?;
    let third = until("a leader in the majority", async || {
        let current = leader(&browser).await?;
        Ok((current != second).then_some(current))
    })
    .await?;
    browser.press("h").await?;
    let follows = format!(
        "const n = document.querySelector(\"[data-node='{second}'][data-role]\"); \
         const l = document.querySelector(\"[data-node='{third}'][data-role]\"); \
         return n.dataset.role === 'follower' && n.dataset.term === l.dataset.term"
    );
    browser.wait_for(&follows).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn timeline_seeks_into_history_and_survives_reconnects() -> Result<()> {
    let mut live = Live::start()?;
    live.put_with_retry("city", "Basel").await?;
    let browser = without_replays(Viewport::DESKTOP).await?;
    browser.goto(&format!("{}/?mode=live", live.url())).await?;
    let first = leader(&browser).await?;
    // `seek_before_crash` seeks one second into this term, so the term must last longer than that.
    tokio::time::sleep(Duration::from_secs(2)).await;
    browser.click("#arm").await?;
    select(&browser, first).await?;
    press_button(&browser, "Crash").await?;
    wait_for_condition(&browser, first, "crashed").await?;
    until("a new leader on screen", async || {
        Ok((leader(&browser).await? != first).then_some(()))
    })
    .await?;

    // Timeline markers lead back past the election and the crash to the old leader's term.
    let old_leader_selector =
        format!("[data-node='{first}'][data-role='leader'][data-condition='up']");
    seek_before_crash(&browser, &old_leader_selector).await?;
    browser.find("#live-moment[data-live='false']").await?;
    browser.screenshot(&artifact("live-past.png")).await?;
    // History is read-only even while changes are unlocked.
    press_button(&browser, "Crash").await?;
    browser
        .wait_for_text(".toast", "History is read-only")
        .await?;
    // The URL stores the displayed time, and the browser's Back button returns to it.
    browser
        .wait_for("return /mode=live.*&time=[0-9]+/.test(location.href)")
        .await?;
    browser.click("#mode-playground").await?;
    browser.find("#position").await?;
    browser.script("history.back()").await?;
    browser.find("#live-moment[data-live='false']").await?;
    browser.find(&old_leader_selector).await?;
    // The period key steps one event forward, and End returns to the present.
    browser.press(".").await?;
    browser.press("End").await?;
    browser.find("#live-moment[data-live='true']").await?;
    wait_for_condition(&browser, first, "crashed").await?;

    // Dragging on the timeline seeks into history. Dragging past its right edge returns to the
    // present.
    let (x, y) = browser.center("#timeline").await?;
    let right = "const r = document.querySelector('#timeline').getBoundingClientRect(); \
                 return r.right";
    let right = browser
        .script(right)
        .await?
        .as_f64()
        .context("expected a number")?;
    browser.drag((right - 40.0, y), (right - 8.0, y)).await?;
    browser.find("#live-moment[data-live='false']").await?;
    browser.drag((x, y), (right + 6.0, y)).await?;
    browser.find("#live-moment[data-live='true']").await?;

    // A reload restores the same time from the nodes' history, even if the browser that created the
    // link had a wrong clock.
    let wrong_clock = "Object.defineProperty(performance, 'timeOrigin', \
                       {value: performance.timeOrigin + 3_600_000}); return true";
    browser.script(wrong_clock).await?;
    seek_before_crash(&browser, &old_leader_selector).await?;
    browser.script("location.reload()").await?;
    browser.find("#live-moment[data-live='false']").await?;
    browser.find(&old_leader_selector).await?;
    browser.press("End").await?;
    browser.find("#live-moment[data-live='true']").await?;
    leader(&browser).await?;

    // Without a connection, the last known state stays visible. Afterward the timeline shows the
    // gap.
    live.cluster.process().kill()?;
    browser
        .wait_for_text(".stale .situation", "No contact with any node")
        .await?;
    browser.find(".stale [data-role='leader']").await?;
    // The timeline omits a gap of under a second, and a restart can be faster than that.
    let is_long_gap = "const label = document.getElementById('live-moment').textContent; \
                       return /Last update ([0-9.]+) s/.exec(label)?.[1] >= 3";
    browser.wait_for(is_long_gap).await?;
    live.cluster.restart()?;
    browser.find(".is-live:not(.stale)").await?;
    leader(&browser).await?;
    browser
        .find("#timeline .period[title='no contact']")
        .await?;

    // On a phone, the status line and the top bar fit without horizontal scrolling.
    browser.resize(Viewport::PHONE).await?;
    let fits = "const wide = document.documentElement.scrollWidth; \
        const line = document.getElementById('live-status').getClientRects(); \
        const bar = document.querySelector('.topbar'); \
        const inside = [...bar.querySelectorAll('button, span')] \
            .every(e => e.getBoundingClientRect().right <= 390); \
        return wide === 390 && line.length === 1 && line[0].height < 30 && inside";
    browser.wait_for(fits).await?;
    let timeline_width = "return document.getElementById('timeline').offsetWidth";
    let width_at_present = browser.script(timeline_width).await?;
    browser.press("Space").await?;
    browser.find("#to-now").await?;
    ensure!(
        browser.script(timeline_width).await? == width_at_present,
        "the button must not resize the timeline"
    );
    browser.screenshot(&artifact("live-phone.png")).await
}

/// Steps back through the timeline's markers until the old leader is shown, and then one second
/// forward. Returns once the URL stores that time.
async fn seek_before_crash(browser: &Browser, old_leader_selector: &str) -> Result<()> {
    let is_old_leader_shown =
        format!("return document.querySelector(\"{old_leader_selector}\") !== null");
    until_true("the old leader is shown", async || {
        browser.press("[").await?;
        tokio::time::sleep(Duration::from_millis(300)).await;
        Ok(browser.script(&is_old_leader_shown).await?.as_bool() == Some(true))
    })
    .await?;
    let focus_timeline = "document.querySelector('#timeline').focus()";
    browser.script(focus_timeline).await?;
    browser.press("ArrowRight").await?;
    browser.find(old_leader_selector).await?;
    // The URL is updated after a delay, but the share link is always current. Wait until they
    // match.
    browser.click("#share-open").await?;
    browser
        .wait_for("return document.getElementById('share-link')?.value === location.href")
        .await?;
    browser.click("#share-open").await
}

#[tokio::test]
async fn keys_do_what_buttons_do_and_nothing_while_locked() -> Result<()> {
    let live = Live::start()?;
    live.put_with_retry("city", "Basel").await?;
    let mut browser = without_replays(Viewport::DESKTOP).await?;
    browser.goto(&format!("{}/?mode=live", live.url())).await?;
    let first = leader(&browser).await?;
    select(&browser, first).await?;
    // While changes are locked, each fault shortcut only shows a notice.
    for key in ["x", "z", "t", "i", "p", "h", "Shift+t"] {
        browser.press("Escape").await?;
        select(&browser, first).await?;
        browser.press(key).await?;
        browser
            .wait_for_text(".toast", "Changes are locked")
            .await
            .with_context(|| format!("key {key}"))?;
        browser.press("Escape").await?;
        browser
            .wait_for("return document.querySelector('.toast') === null")
            .await?;
    }
    // The help dialog omits shortcuts that a live cluster does not support.
    browser.press("?").await?;
    browser.find("[role='dialog'] .keys kbd").await?;
    let shortcuts = "return [...document.querySelectorAll('[role=dialog] .keys kbd')]\
                .map(cap => cap.textContent)";
    let shortcuts: Vec<String> = serde_json::from_value(browser.script(shortcuts).await?)?;
    ensure!(shortcuts.contains(&"X".to_string()), "{shortcuts:?}");
    ensure!(!shortcuts.contains(&"G".to_string()), "{shortcuts:?}");
    browser.press("Escape").await?;
    let is_unchanged = "return document.querySelector('[role=dialog]') === null \
                && document.querySelector('.link.cut') === null";
    browser.wait_for(is_unchanged).await?;
    wait_for_condition(&browser, first, "up").await?;

    // Once unlocked, Z toggles freezing, X toggles crashing, I isolates and H heals.
    browser.click("#arm").await?;
    select(&browser, first).await?;
    browser.press("z").await?;
    wait_for_condition(&browser, first, "frozen").await?;
    browser.press("z").await?;
    wait_for_condition(&browser, first, "up").await?;
    browser.press("x").await?;
    wait_for_condition(&browser, first, "crashed").await?;
    browser.press("x").await?;
    wait_for_condition(&browser, first, "up").await?;
    browser.press("i").await?;
    // The node has four peers, and each link is cut in both directions.
    let cut = "return document.querySelectorAll('.link.cut').length === 8";
    browser.wait_for(cut).await?;
    browser.press("h").await?;
    let healed = "return document.querySelector('.link.cut') === null";
    browser.wait_for(healed).await?;
    browser.ensure_no_console_errors().await
}

/// Clicks a node and waits until it is selected.
async fn select(browser: &Browser, node: u64) -> Result<()> {
    browser.click_node(node).await?;
    let selected = format!("[data-role][data-node='{node}'][aria-pressed='true']");
    browser.find(&selected).await.map(drop)
}

async fn wait_for_condition(browser: &Browser, node: u64, name: &str) -> Result<()> {
    let selector = format!("[data-role][data-node='{node}'][data-condition='{name}']");
    browser.find(&selector).await.map(drop)
}

/// Clicks the button with this name for the selected node.
async fn press_button(browser: &Browser, name: &str) -> Result<()> {
    let script = format!(
        "const b = [...document.querySelectorAll('button')]\
        .find(b => b.textContent.trim().startsWith('{name}')); \
        if (!b || b.disabled) return false; b.click(); return true;"
    );
    browser.wait_for(&script).await?;
    Ok(())
}

#[tokio::test]
async fn logs_and_status_fit_small_windows() -> Result<()> {
    let live = Live::start()?;
    let browser = without_replays(Viewport::DESKTOP).await?;
    browser.goto(&format!("{}/?mode=live", live.url())).await?;
    leader(&browser).await?;
    for (width, height) in [(844, 390), (932, 430), (390, 664)] {
        wait_for_whole_logs(&browser, width, height).await?;
    }
    let status_clears_navigation = "const box = css => document.querySelector(css).getBoundingClientRect(), \
        status = box('#identity b'), link = box('#mode-live'); \
        return status.left >= link.right || status.top >= link.bottom";
    resize(&browser, 1100, 700).await?;
    browser.wait_for(status_clears_navigation).await.map(drop)
}

#[tokio::test]
async fn indexes_above_a_thousand_are_read_whole() -> Result<()> {
    let live = Live::start()?;
    live.put_with_retry("city", "Basel").await?;
    let mut written = 0;
    until_true("a thousand entries", async || {
        let (_, stdout) = live.cli(&["bench", "--clients", "64", "--seconds", "1"])?;
        let completed = stdout.split_whitespace().next().map(str::parse::<u64>);
        written += completed.and_then(Result::ok).unwrap_or(0);
        Ok(written > 1_000)
    })
    .await?;
    let mut browser = without_replays(Viewport::DESKTOP).await?;
    browser.goto(&format!("{}/?mode=live", live.url())).await?;
    leader(&browser).await?;
    let has_large_index =
        "return document.querySelector('.log-row .commit-index')?.dataset.commit > 1000";
    browser.wait_for(has_large_index).await?;
    // An index label is readable if no other element covers its first or last digit.
    let labels_unobscured = "const frame = document.querySelector('.log-frame').getBoundingClientRect(), \
        all = [...document.querySelectorAll('.log-ruler .tick')].filter(tick => tick.textContent \
            && tick.getBoundingClientRect().left >= frame.left && tick.getBoundingClientRect().right <= frame.right); \
        all[0]?.scrollIntoView({block: 'nearest'}); \
        return all.length > 1 && all.every(word => { \
            const range = document.createRange(); range.selectNodeContents(word); \
            const r = range.getBoundingClientRect(); \
            return [r.left + 1, r.right - 1].every(x => \
                document.elementFromPoint(x, r.top + r.height / 2) === word) }) \
        && [...document.querySelectorAll('.log-name small')].every(e => e.scrollWidth <= e.clientWidth)";
    browser.wait_for(labels_unobscured).await?;
    browser.screenshot(&artifact("live-indexes.png")).await?;
    browser.ensure_no_console_errors().await
}
