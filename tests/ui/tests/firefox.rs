//! The web UI runs in Firefox: it replays a released link exactly, commits a write, and keeps its
//! place in the story.
//!
//! Debian has no WebDriver for Firefox. A page therefore drives the UI in a frame, and prints its
//! result with `dump`.

use anyhow::{Context, Result, ensure};
use raftwerk_sim::{History, Recording};
use raftwerk_tests::{FileServer, Process, dist, until_true};
use std::fs;
use std::process::Command;

/// A run with two leaders, saved by release 0.5.0.
const RUN: &str = "2BaqeAVh7InBhcGVyX2xvZyI6dHJ1ZSwic3dpdGNoZXMiOnsiY2hlY2tfcXVvcnVtIjpmYWxzZSwicHJlX3ZvdGUiOmZhbHNl\
    LCJzdGlja2luZXNzIjpmYWxzZX19AgADMv-0FBYBBQABeAE0TuT8Fw0CAgQFAwECA0_k_BcWAQUAAXgBNQCTFgEA7AEB7QGkzDwWAQEAAXgB\
    NgCuFgEBhgK0tkCF4_yKBgAAgOS35g";

const HELPERS: &str = r"
    const ui = frames[0], all = css => [...ui.document.querySelectorAll(css)];
    const until = async condition => { while (!condition()) await new Promise(requestAnimationFrame) };";

const RELOADS: &str = r"
    await until(() => all('[data-chapter] .node').length && all('[data-chapter]').length >= 5);
    for (const index of all('[data-chapter]').keys()) {
        const top = () => all('[data-chapter]')[index]?.getBoundingClientRect().top;
        ui.scrollBy(0, top() - 60);
        await new Promise(requestAnimationFrame);
        const before = top(), old = ui.document;
        ui.location.reload();
        await until(() => ui.document !== old && Math.abs(top() - before) < 2);
    }
    dump('every chapter is back\n');";

const PLAYGROUND: &str = r"
    await until(() => all('.node.leader').length === 2);
    dump(`replayed to ${ui.raftwerk.hash()}\n`);
    for (let step = 0; step < 8; step++) ui.document.body.dispatchEvent(new ui.KeyboardEvent('keydown', { key: '=', bubbles: true }));
    all('[data-action=write]')[0].click();
    await until(() => all('.cell.committed').some(cell => cell.textContent.startsWith('x=7')));
    dump('committed\n');
    all('.logs-card')[0].style.setProperty('--logs-size', '0px');
    await until(() => all('.logs-card, .log-table').every(box => box.scrollHeight <= box.clientHeight));
    dump('the logs keep their room\n');
    ui.document.body.dispatchEvent(new ui.KeyboardEvent('keydown', { key: 's', bubbles: true }));
    await until(() => all('.spacetime').length && !all('.logs-card')[0].offsetHeight);
    dump('the diagram has its column\n');";

/// Enables `dump`, prints page errors, and keeps Firefox from contacting its own services.
const PREFERENCES: &str = r#"
    user_pref("browser.dom.window.dump.enabled", true);
    user_pref("devtools.console.stdout.content", true);
    user_pref("network.dns.disabled", true);
    user_pref("network.proxy.type", 0);
    user_pref("network.trr.mode", 5);"#;

/// Runs `script` beside the UI at `query`. Returns the output once it has all `stages`.
async fn run(query: &str, script: &str, stages: &[&str]) -> Result<String> {
    let site = tempfile::tempdir()?;
    std::os::unix::fs::symlink(dist(), site.path().join("ui"))?;
    let page = format!(
        "<!doctype html><iframe width=1280 height=720 src='ui/index.html{query}'></iframe>\
         <script type=module>{HELPERS}{script}</script>"
    );
    fs::write(site.path().join("index.html"), page)?;
    let server = FileServer::start(site.path())?;

    let profile = tempfile::tempdir()?;
    fs::write(profile.path().join("user.js"), PREFERENCES)?;
    let mut firefox = Command::new("firefox-esr");
    firefox.args(["--headless", "--no-remote", "--profile"]);
    firefox.arg(profile.path()).arg(server.url());
    firefox.env("HOME", profile.path());
    let mut firefox = Process::start(firefox, &profile.path().join("output.log"))?;
    for stage in stages {
        let reached = until_true(stage, async || {
            firefox.ensure_running()?;
            Ok(firefox.output().contains(stage))
        });
        reached.await.with_context(|| firefox.output())?;
    }
    Ok(firefox.output())
}

#[tokio::test]
async fn reload_shows_the_same_part_of_every_chapter() -> Result<()> {
    run("", RELOADS, &["every chapter is back"]).await.map(drop)
}

#[tokio::test]
async fn firefox_replays_a_link_and_commits_a_write() -> Result<()> {
    let stages = [
        "replayed to",
        "committed",
        "the logs keep their room",
        "the diagram has its column",
    ];
    let output = run(&format!("?mode=playground#run={RUN}"), PLAYGROUND, &stages).await?;
    let hash = History::of(&Recording::from_token(RUN)?).hash();
    ensure!(
        output.contains(&format!("replayed to {hash:016x}")),
        "{output}"
    );
    Ok(())
}
