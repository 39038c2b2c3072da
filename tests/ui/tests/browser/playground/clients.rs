//! Clients on the stage: animated requests and responses, and each client's cached leader.

use super::helpers::{leader, open_playground, open_tab, put, speed_up, wait_for_outcome};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, until};
use serde_json::{Value, json};

/// The kind, ID and center coordinates of each client message on the stage.
async fn client_messages(browser: &Browser) -> Result<Vec<(String, u64, f64, f64)>> {
    let script = "return [...document.querySelectorAll('.client-flight[data-flight]')].map(f => { \
        const r = f.querySelector('rect').getBoundingClientRect(); \
        return [f.dataset.kind, +f.dataset.flight, r.left + r.width / 2, r.top + r.height / 2] })";
    Ok(serde_json::from_value(browser.script(script).await?)?)
}

async fn center_of(browser: &Browser, css: &str) -> Result<(f64, f64)> {
    let script = format!(
        "const r = document.querySelector(\"{css}\").getBoundingClientRect(); \
         return [r.left + r.width / 2, r.top + r.height / 2]"
    );
    Ok(serde_json::from_value(browser.script(&script).await?)?)
}

/// Steps forward until a message of this kind is in flight. Returns its ID and position.
async fn step_until_in_flight(browser: &Browser, kind: &str) -> Result<(u64, f64, f64)> {
    until(kind, async || {
        let all = client_messages(browser).await?;
        let found = all.into_iter().find(|(other, ..)| other == kind);
        if found.is_none() {
            browser.press(".").await?;
        }
        Ok(found.map(|(_, id, x, y)| (id, x, y)))
    })
    .await
}

#[tokio::test]
async fn request_and_response_are_animated() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    browser.press("Space").await?;
    put(&browser, 1, leader, "x", "1").await?;
    let (id, x, y) = step_until_in_flight(&browser, "OpenSession").await?;
    let dock = center_of(&browser, ".client[data-client='1']").await?;
    let node = browser.node_center(leader).await?;
    // The request starts just above the client's box, wherever its path to the node is clearest.
    let width = "return document.querySelector('.client').getBoundingClientRect().width";
    let width: f64 = serde_json::from_value(browser.script(width).await?)?;
    ensure!(
        (x - dock.0).abs() < width / 2.0,
        "the request starts at {x}, but the client is at {dock:?}"
    );
    ensure!(y < dock.1 && dock.1 - y < 60.0, "{y} above {dock:?}");
    // Stepping ten simulated milliseconds moves it toward the node, and stepping back restores it.
    let before = browser.script("return window.raftwerk.hash()").await?;
    browser.press("Shift+.").await?;
    let later = until("the request is in flight", async || {
        let all = client_messages(&browser).await?;
        Ok(all.into_iter().find(|(_, other, ..)| *other == id))
    })
    .await?;
    let (_, _, later_x, later_y) = later;
    let distance_to_node = |(x, y): (f64, f64)| (x - node.0).hypot(y - node.1);
    ensure!(
        distance_to_node((later_x, later_y)) < distance_to_node((x, y)) - 20.0,
        "{later:?} should be nearer to {node:?} than {x}, {y}"
    );
    browser
        .screenshot(&artifact("playground-request.png"))
        .await?;
    browser.press("Shift+,").await?;
    browser
        .wait_for(&format!(
            "return window.raftwerk.hash() === '{}'",
            before.as_str().context("the hash is not a string")?
        ))
        .await?;
    let (_, again_x, again_y) = step_until_in_flight(&browser, "OpenSession").await?;
    ensure!(
        (again_x - x).hypot(again_y - y) < 6.0,
        "{again_x}, {again_y}"
    );
    // The response is drawn as a hollow pill.
    step_until_in_flight(&browser, "Answer").await?;
    let hollow = "return document.querySelector('[data-kind=\"Answer\"] .hollow') !== null";
    ensure!(browser.script(hollow).await? == json!(true));
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn client_shows_cached_leader() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    // Lists each client's cached leader as `client-node`, taken from its tooltip.
    let cached_leaders = "return [...document.querySelectorAll('.client')] \
        .flatMap(client => client.title.match(/Client (\\d) .* S(\\d) /)?.slice(1).join('-') ?? [])";
    ensure!(
        browser.script(cached_leaders).await? == json!([]),
        "no client should know a leader yet"
    );
    // A follower redirects the client to the leader.
    put(&browser, 1, leader % 5 + 1, "x", "1").await?;
    wait_for_outcome(&browser, "put x=1", "ok").await?;
    ensure!(browser.script(cached_leaders).await? == json!([format!("1-{leader}")]));
    // After a crash, the client keeps its cached leader until a request times out.
    browser.click_node(leader).await?;
    browser.press("x").await?;
    browser
        .find(&format!(
            "[data-role][data-node='{leader}'][data-condition='crashed']"
        ))
        .await?;
    ensure!(browser.script(cached_leaders).await? == json!([format!("1-{leader}")]));
    put(&browser, 1, leader, "y", "2").await?;
    wait_for_outcome(&browser, "put y=2", "ok").await?;
    let now: Vec<String> = serde_json::from_value(browser.script(cached_leaders).await?)?;
    ensure!(now.len() == 1 && now[0] != format!("1-{leader}"), "{now:?}");
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn request_can_be_inspected_and_dropped() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    browser.press("Space").await?;
    put(&browser, 2, leader, "k", "v").await?;
    let (id, ..) = step_until_in_flight(&browser, "OpenSession").await?;
    // The J shortcut selects client messages first.
    browser.script("document.activeElement.blur()").await?;
    browser.press("j").await?;
    open_tab(&browser, "node").await?;
    browser.wait_for_text("#inspector", "open session").await?;
    browser.wait_for_text("#inspector", "Client 2").await?;
    browser.press("d").await?;
    let gone = format!("return document.querySelector('[data-flight=\"{id}\"]') === null");
    browser.wait_for(&gone).await?;
    // The client times out and retries, and the write completes exactly once.
    browser.press("Escape").await?;
    browser.press("Space").await?;
    wait_for_outcome(&browser, "put k=v", "ok").await?;
    let count = "return document.querySelectorAll('#kv-answers li').length";
    ensure!(browser.script(count).await? == Value::from(1));
    browser.ensure_no_console_errors().await
}
