//! The playground's basic interactions in a real browser.

mod address;
mod autopilot;
mod challenges;
mod checks;
mod clients;
mod controls;
mod course;
mod decision;
mod drag;
mod export;
mod german;
pub mod helpers;
mod highlights;
mod keys;
mod lessons;
mod link;
mod overlap;
mod pace;
mod present;
mod ranges;
mod released;
mod room;
mod rules;
mod run_controls;
mod signs;
mod spacetime;
mod stage;

use anyhow::{Result, ensure};
use helpers::{
    hash, leader, open_playground, other_leader, position, press_crash, put, speed_up,
    wait_for_outcome,
};
use raftwerk_tests::{Viewport, artifact, until_true};
use serde_json::Value;

#[tokio::test]
async fn crashing_the_leader_elects_another() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let first = leader(&browser).await?;
    browser
        .screenshot(&artifact("playground-leader.png"))
        .await?;
    browser.click_node(first).await?;
    press_crash(&browser).await?;
    browser
        .find(&format!(
            "[data-role][data-node='{first}'][data-condition='crashed']"
        ))
        .await?;
    let second = other_leader(&browser, first).await?;
    ensure!(second != first);
    browser
        .screenshot(&artifact("playground-crashed.png"))
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn only_the_majority_side_accepts_writes() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let old = leader(&browser).await?;
    // P starts a partition with the leader selected, a digit adds its neighbor, and Enter cuts both
    // off.
    let neighbor = old % 5 + 1;
    let majority: Vec<u64> = (1..=5).filter(|n| *n != old && *n != neighbor).collect();
    for key in ["p", &neighbor.to_string(), "Enter"] {
        browser.press(key).await?;
    }
    browser
        .wait_for("return document.querySelectorAll('[data-group]').length === 2")
        .await?;
    // A write on each side of the cut.
    put(&browser, 1, old, "left", "1").await?;
    let new = other_leader(&browser, old).await?;
    ensure!(
        majority.contains(&new),
        "the majority elects: {new} of {majority:?}"
    );
    put(&browser, 2, new, "right", "2").await?;
    wait_for_outcome(&browser, "right", "ok").await?;
    // Neither minority node may acknowledge the write. After timing out, the client may have
    // retried it on the majority side.
    let minority_acks = format!(
        "return [...document.querySelectorAll('#kv-answers li[data-outcome=\"ok\"]')]\
         .map(li => li.textContent).filter(text => text.includes('put left'))\
         .filter(text => /at S({old}|{neighbor})\\b/.test(text))"
    );
    let acks = browser.script(&minority_acks).await?;
    ensure!(
        acks == serde_json::json!([]),
        "answered without a majority: {acks}"
    );
    browser
        .screenshot(&artifact("playground-partition.png"))
        .await?;
    browser.press("h").await?;
    browser
        .wait_for("return document.querySelectorAll('[data-group]').length === 0")
        .await?;
    browser
        .find(&format!(
            "[data-role][data-node='{old}'][data-role='follower']"
        ))
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn lasso_creates_a_partition() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    browser.press("Space").await?;
    // Draw a lasso around only the top node.
    let (x, y) = browser.node_center(1).await?;
    let corner = |dx: f64, dy: f64| (x + dx, y + dy);
    let around = [
        corner(-95.0, -62.0),
        corner(95.0, -60.0),
        corner(95.0, 75.0),
        corner(-95.0, 75.0),
        corner(-95.0, -55.0),
    ];
    browser.draw(&around).await?;
    browser.click("[data-action=cut-off]").await?;
    browser
        .wait_for("return document.querySelectorAll('[data-group]').length === 2")
        .await?;
    browser
        .screenshot(&artifact("playground-lasso.png"))
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn stepping_back_and_forward_restores_each_state() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    leader(&browser).await?;
    browser.press("Space").await?;
    // The comma key steps one event back, and the period key steps one event forward.
    let at = position(&browser).await?;
    let mut states = vec![(at, hash(&browser).await?)];
    for step in 1..=20 {
        browser.press(",").await?;
        until_true("one event back", async || {
            Ok(position(&browser).await? == at - step)
        })
        .await?;
        states.push((at - step, hash(&browser).await?));
    }
    ensure!(
        states.array_windows().any(|[one, next]| one.1 != next.1),
        "all states have the same hash"
    );
    for (event, expected_hash) in states.iter().rev().skip(1) {
        browser.press(".").await?;
        until_true("one event forward", async || {
            Ok(position(&browser).await? == *event)
        })
        .await?;
        ensure!(
            hash(&browser).await? == *expected_hash,
            "event {event} has another hash"
        );
    }
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn phone_layout_has_no_horizontal_scroll() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::PHONE).await?;
    speed_up(&browser).await?;
    leader(&browser).await?;
    let width = browser
        .script("return document.documentElement.scrollWidth")
        .await?;
    ensure!(
        width == Viewport::PHONE.width,
        "the page is {width} px wide"
    );
    let controls_visible = "return ['play', 'prev', 'next', 'timeline', 'speed-menu'].every(id => { \
        const r = document.getElementById(id).getBoundingClientRect(); \
        return r.width > 0 && r.left >= 0 && r.right <= 390 && r.bottom <= innerHeight; })";
    ensure!(
        browser.script(controls_visible).await? == Value::Bool(true),
        "a playback control is off screen"
    );
    browser
        .screenshot(&artifact("playground-phone.png"))
        .await?;
    browser.ensure_no_console_errors().await
}

/// For 50 seeds, the native and WebAssembly simulators have the same state hash after every event.
#[tokio::test]
async fn native_and_wasm_hashes_match() -> Result<()> {
    const EVENTS: u64 = 2_000;
    let (browser, _server) = open_playground(Viewport::DESKTOP).await?;
    browser.press("Space").await?;
    for seed in 0..50 {
        let script = format!("return window.raftwerk.trail({seed}, {EVENTS})");
        let wasm = browser.script(&script).await?;
        let wasm: Vec<String> = serde_json::from_value(wasm)?;
        let native = raftwerk_sim::state_hashes(seed, EVENTS);
        ensure!(
            wasm.len() == native.len(),
            "seed {seed}: {} events in the browser",
            wasm.len()
        );
        for (event, (wasm_hash, native_hash)) in wasm.iter().zip(&native).enumerate() {
            ensure!(
                *wasm_hash == format!("{native_hash:016x}"),
                "seed {seed} differs at event {event}"
            );
        }
    }
    Ok(())
}
