//! The feed, checked against known faults of real processes that have no supervisor.

use crate::history::leader;
use anyhow::{Result, ensure};
use raftwerk_launcher::{Cluster, Signal};
use raftwerk_tests::{Browser, Viewport, binary, cli, until};
use serde_json::{Value, json};

/// With these timeouts, a busy host causes no faults of its own.
pub const FLAGS: [&str; 5] = [
    "--enable-chaos",
    "--election-ms-min",
    "2000",
    "--election-ms-max",
    "3000",
];

#[derive(Clone, Copy)]
enum Fault {
    Kill,
    Freeze,
    CutOff,
}

#[derive(Clone, Copy, PartialEq)]
enum Victim {
    Leader,
    Follower,
}

async fn chaos(browser: &Browser, fault: Value) -> Result<()> {
    let script = format!(
        "return fetch('v1/chaos?everywhere=true', {{method: 'POST', body: '{fault}'}}).then(r => r.text())"
    );
    let error = browser.script(&script).await?;
    ensure!(error == "", "{error}");
    Ok(())
}

/// Waits until the feed's rows from the first fault on match these patterns, oldest first.
async fn wait_for_feed(browser: &Browser, expected: &[String]) -> Result<()> {
    let script = format!(
        "const rows = [...document.querySelectorAll('.feed > ol > li')].reverse(); \
         return /^{}$/.test(rows.slice(rows.findIndex(row => row.matches('.fault'))) \
            .map(row => row.querySelector('.sentence span').textContent).join('\\n'))",
        expected.join("\\n")
    );
    browser.wait_for(&script).await.map(drop)
}

async fn check(fault: Fault, victim: Victim) -> Result<()> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let mut nodes = Cluster::start(&binary()?.to_string_lossy(), 3, &FLAGS);
    let first = until("a leader", async || Ok(leader(&nodes.url(1)).ok())).await?;
    let serving = first % 3 + 1;
    let node = match victim {
        Victim::Leader => first,
        Victim::Follower => serving % 3 + 1,
    };
    browser.goto(&nodes.url(serving)).await?;
    browser.wait_for_text("#identity", "Healthy").await?;
    browser.wait_for_text("#live-status", "3 of 3").await?;

    match fault {
        Fault::Kill => nodes.kill(node),
        Fault::Freeze => nodes.signal(node, Signal::STOP),
        Fault::CutOff => chaos(&browser, json!({"fault": "partition", "groups": [[node]]})).await?,
    }
    let (began, ended) = match fault {
        Fault::CutOff => ("was cut off", "The network healed".to_string()),
        Fault::Kill => ("went down", format!("S{node} came back")),
        Fault::Freeze => ("became unreachable", format!("S{node} came back")),
    };
    let outcome = match victim {
        Victim::Leader => ", and S. took over in .*",
        Victim::Follower => ".",
    };
    // Only its restart shows that a follower had stopped.
    let at_first = match (fault, victim) {
        (Fault::Kill, Victim::Follower) => "became unreachable",
        _ => began,
    };
    wait_for_feed(&browser, &[format!("S{node} {at_first}{outcome}")]).await?;

    match fault {
        Fault::Kill => nodes.restart(node),
        Fault::Freeze => nodes.signal(node, Signal::CONT),
        Fault::CutOff => chaos(&browser, json!({"fault": "heal"})).await?,
    }
    let expected = [
        format!("S{node} {began}{outcome}"),
        format!("{ended} after .* s."),
    ];
    browser.wait_for_text("#identity", "Healthy").await?;
    wait_for_feed(&browser, &expected).await?;

    // A console that is opened afterwards agrees, even on the node that failed.
    browser.goto(&nodes.url(node)).await?;
    wait_for_feed(&browser, &expected).await
}

#[tokio::test]
async fn killed_leader_is_reported() -> Result<()> {
    check(Fault::Kill, Victim::Leader).await
}

#[tokio::test]
async fn killed_follower_is_reported() -> Result<()> {
    check(Fault::Kill, Victim::Follower).await
}

#[tokio::test]
async fn frozen_leader_is_reported() -> Result<()> {
    check(Fault::Freeze, Victim::Leader).await
}

#[tokio::test]
async fn frozen_follower_is_reported() -> Result<()> {
    check(Fault::Freeze, Victim::Follower).await
}

#[tokio::test]
async fn cut_off_leader_is_reported() -> Result<()> {
    check(Fault::CutOff, Victim::Leader).await
}

#[tokio::test]
async fn cut_off_follower_is_reported() -> Result<()> {
    check(Fault::CutOff, Victim::Follower).await
}

#[tokio::test]
async fn the_crash_button_restarts_a_node_from_its_disk() -> Result<()> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let mut nodes = Cluster::start(&binary()?.to_string_lossy(), 3, &FLAGS);
    let node = until("a leader", async || Ok(leader(&nodes.url(1)).ok())).await?;
    cli(&nodes.url(node), &["put", "city", "Basel"])?;
    browser.goto(&nodes.url(node % 3 + 1)).await?;
    browser.wait_for_text("#live-status", "3 of 3").await?;
    browser
        .click("[data-action=crash]:not([aria-disabled])")
        .await?;
    browser.click("#confirm").await?;
    browser
        .wait_for_text(&format!("[data-label='{node}']"), "restarts in")
        .await?;
    let expected = [
        format!("You crashed S{node}, and S. took over in .*"),
        format!("S{node} came back after .* s."),
    ];
    wait_for_feed(&browser, &expected).await?;
    browser.wait_for_text("#live-status", "3 of 3").await?;
    ensure!(cli(&nodes.url(node), &["get", "city"])? == "Basel");
    // The crash has erased the recording of the first election.
    browser
        .wait_for("return document.querySelectorAll('.feed .replay-election').length === 1")
        .await?;
    let log = nodes.process(node).output();
    ensure!(
        nodes.is_running(node) && !log.contains("transferred leadership"),
        "{log}"
    );
    Ok(())
}

#[tokio::test]
async fn partition_and_heal_skip_a_dead_node() -> Result<()> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let mut nodes = Cluster::start(&binary()?.to_string_lossy(), 3, &FLAGS);
    until("a leader", async || Ok(leader(&nodes.url(2)).ok())).await?;
    browser.goto(&nodes.url(2)).await?;
    browser.wait_for_text("#live-status", "3 of 3").await?;
    nodes.kill(1);
    browser.wait_for_text("#live-status", "2 of 3").await?;
    browser.click("#arm").await?;
    browser.click("[data-action=partition]").await?;
    browser.click("[data-action=cut-off]").await?;
    browser.wait_for_text(".feed", "You cut off").await?;
    browser.click("[data-action=heal]").await?;
    browser
        .wait_for("return !document.querySelector('.island')")
        .await?;
    let has_error = "return document.body.textContent.includes('not injected')";
    ensure!(browser.script(has_error).await? == false);
    Ok(())
}

#[tokio::test]
async fn a_lost_majority_and_a_full_restart_have_one_account() -> Result<()> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let mut nodes = Cluster::start(&binary()?.to_string_lossy(), 3, &FLAGS);
    until("a leader", async || Ok(leader(&nodes.url(1)).ok())).await?;
    browser.goto(&nodes.url(1)).await?;
    browser.wait_for_text("#identity", "Healthy").await?;
    browser.click("#arm").await?;
    nodes.kill(3);
    nodes.kill(1);
    browser
        .wait_for_text(
            ".situation h2",
            "No majority here: S2 cannot reach S1 and S3",
        )
        .await?;
    browser.wait_for_text("#identity", "No majority").await?;
    browser
        .wait_for_text("[data-label='3']", "unreachable for")
        .await?;
    browser.wait_for_text(".feed", "no majority here").await?;
    browser.find("#timeline [title='no majority here']").await?;
    let survivor = nodes.url(2);
    browser
        .find(&format!(".feed a[href^='{survivor}']"))
        .await?;
    browser.click("#share-open").await?;
    browser
        .wait_for(&format!(
            "return document.querySelector('#share-link')?.value.startsWith('{survivor}')"
        ))
        .await?;
    browser.click("#share-open").await?;

    nodes.kill(2);
    browser
        .wait_for_text(".situation h2", "No contact with any node")
        .await?;
    browser.click("[data-action=write]").await?;
    browser.wait_for_text(".feed", "nothing was sent").await?;
    (1..=3).for_each(|id| nodes.restart(id));
    for id in 1..=3 {
        browser
            .wait_for_text(".feed", &format!("S{id} came back after"))
            .await?;
    }
    // The restarts have shown that the nodes were down.
    browser.wait_for_text(".feed", "lost its majority").await?;
    browser.wait_for_text("#identity", "Healthy").await
}

#[tokio::test]
async fn a_hidden_tab_follows_a_failover_without_repeating_timers() -> Result<()> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let mut nodes = Cluster::start(&binary()?.to_string_lossy(), 3, &FLAGS);
    until("a leader", async || Ok(leader(&nodes.url(1)).ok())).await?;
    let source = "const repeat = setInterval; setInterval = (run, delay) => repeat(() => document.hidden || run(), delay)";
    browser
        .devtools(
            "Page.addScriptToEvaluateOnNewDocument",
            json!({"source": source}),
        )
        .await?;
    browser.goto(&nodes.url(1)).await?;
    browser.wait_for_text("#identity", "Healthy").await?;
    browser.script("Object.defineProperty(document, 'hidden', {value: true}); requestAnimationFrame = () => 0").await?;
    nodes.kill(1);
    browser
        .wait_for("return document.title.startsWith('Degraded')")
        .await
        .map(drop)
}
