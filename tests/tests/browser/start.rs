//! `cargo xtask play` shows the playground first, and the real nodes when they are built.
//!
//! A script stands in for cargo, so the test decides when and how the build of the server ends. What it
//! "builds" are the page and the server that the other tests use.

use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Process, Signal, Viewport, artifact, binary, root, target, until};
use rustix::process::{Pid, getpgid, kill_process_group};
use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::process::Command;
use tempfile::TempDir;

/// The target folder of a checkout.
struct Checkout(TempDir);

impl Checkout {
    fn new() -> Result<Checkout> {
        let folder = tempfile::tempdir()?;
        let wasm = "wasm32-unknown-unknown/wasm-dev/raftwerk-web.wasm";
        // The stamp tells xtask that the bundle, which other tests are using, is up to date.
        let stamp = "xtask/wasm-dev.stamp";
        for (built, name) in [
            (target().join(wasm), wasm),
            (target().join(stamp), stamp),
            (binary()?.canonicalize()?, "quick/raftwerk"),
        ] {
            let link = folder.path().join(name);
            fs::create_dir_all(link.parent().context("a folder")?)?;
            symlink(built, link)?;
        }
        Ok(Checkout(folder))
    }

    fn play(&self, port: &str) -> Result<Process> {
        let folder = self.0.path();
        let mut xtask = Command::new(target().join("debug/raftwerk-xtask"));
        xtask.args(["play", "--no-open", "--nodes", "3", "--port", port]);
        xtask.arg("--data").arg(folder.join("data"));
        xtask.env("CARGO", root().join("tests/tests/browser/start/cargo"));
        // As a shell starts it.
        xtask.env("TARGET", folder).process_group(0);
        Process::start(xtask, &folder.join("output"))
    }

    /// Waits until the server is being built; returns the process of that build.
    async fn build(&self) -> Result<Pid> {
        let line = until("the build of the server", async || {
            let line = fs::read_to_string(self.0.path().join("building")).ok();
            Ok(line.filter(|line| line.ends_with('\n')))
        });
        Pid::from_raw(line.await?.trim().parse()?).context("a process")
    }

    fn end_build(&self, status: u8) -> Result<()> {
        Ok(fs::write(self.0.path().join("status"), status.to_string())?)
    }
}

/// Waits for a line of the terminal; returns what follows these words.
async fn said(play: &mut Process, words: &str) -> Result<String> {
    until(words, async || {
        play.must_run()?;
        let output = play.output();
        let line = output
            .split_once(words)
            .and_then(|(_, rest)| rest.split_once('\n'));
        Ok(line.map(|(rest, _)| rest.to_string()))
    })
    .await
}

async fn offers_live(browser: &Browser) -> Result<bool> {
    let why_not = "return document.getElementById('mode-live').title";
    Ok(browser.script(why_not).await? == "")
}

async fn pictures(browser: &Browser, name: &str) -> Result<()> {
    for (viewport, size, room) in [
        (Viewport::PHONE, "phone", ".narrow"),
        (Viewport::DESK, "desk", ".app:not(.narrow)"),
    ] {
        browser.resize(viewport).await?;
        browser.find(room).await?;
        let picture = artifact(&format!("start-{name}-{size}.png"));
        browser.screenshot(&picture).await?;
    }
    Ok(())
}

#[tokio::test]
async fn the_playground_opens_first_and_offers_live_without_a_reload() -> Result<()> {
    let checkout = Checkout::new()?;
    let mut play = checkout.play("0")?;
    let mut browser = Browser::open(Viewport::DESK).await?;
    let url = said(&mut play, "The playground is at ").await?;
    browser.goto(&format!("{url}/?mode=playground")).await?;
    browser.wait_for_text("#nodes-news", "being built").await?;
    ensure!(!offers_live(&browser).await?);
    browser.wait_for("return raftwerk.position() > 0").await?;
    // The panel stops the time, so that the run can be compared.
    browser.click("#share-open").await?;
    browser.click("#share-open").await?;
    let keep = "return window.run = raftwerk.hash()";
    browser.script(keep).await?;
    pictures(&browser, "building").await?;

    checkout.build().await?;
    checkout.end_build(0)?;
    ensure!(said(&mut play, "Raftwerk runs on ").await? == url);
    browser.wait_for_text("#nodes-news", "are running").await?;
    pictures(&browser, "running").await?;
    browser.click("#show-live").await?;
    browser.wait_for_text("#live-status", "3 of 3").await?;
    browser.click("#mode-playground").await?;
    let same = "return window.run === raftwerk.hash() && !document.getElementById('nodes-news')";
    ensure!(browser.script(same).await? == true, "the run was lost");
    browser.must_be_quiet().await?;
    let put =
        "return fetch('v1/kv/city', {method: 'PUT', body: 'Basel'}).then(answer => answer.ok)";
    browser.wait_for(put).await?;

    // The process that was xtask is the server now.
    play.signal(Signal::INT)?;
    ensure!(until("its end", async || play.ended()).await?.success());
    Ok(())
}

#[tokio::test]
async fn the_page_says_what_became_of_a_build_that_did_not_finish() -> Result<()> {
    let checkout = Checkout::new()?;
    let mut play = checkout.play("0")?;
    let browser = Browser::open(Viewport::DESK).await?;
    let url = said(&mut play, "The playground is at ").await?;
    browser.goto(&format!("{url}/?mode=live")).await?;
    browser.find("#lessons-open").await?;
    let health = "return fetch('healthz').then(answer => answer.status)";
    ensure!(browser.script(health).await? == 503);

    // Ctrl-C signals the whole group. SIGINT itself is ignored if a script runs this in the background.
    let build = checkout.build().await?;
    let group = Pid::from_raw(play.id().try_into()?).context("a process")?;
    ensure!(getpgid(Some(build))? == group, "the build would go on");
    kill_process_group(group, Signal::TERM)?;
    until("its end", async || play.ended()).await?;
    browser
        .wait_for_text("#nodes-news", "The command exited")
        .await?;

    checkout.end_build(101)?;
    let (_, port) = url.rsplit_once(':').context("a port")?;
    let mut play = checkout.play(port)?;
    said(&mut play, "could not be built").await?;
    browser
        .wait_for_text("#nodes-news", "could not be built")
        .await?;
    ensure!(!offers_live(&browser).await?);
    Ok(())
}

#[tokio::test]
async fn a_taken_port_is_reported_before_anything_is_built() -> Result<()> {
    let (checkout, taken) = (Checkout::new()?, TcpListener::bind("127.0.0.1:0")?);
    let mut play = checkout.play(&taken.local_addr()?.port().to_string())?;
    ensure!(!until("its end", async || play.ended()).await?.success());
    let output = play.output();
    ensure!(
        output.contains("--port") && !output.contains("built"),
        "{output}"
    );
    Ok(())
}
