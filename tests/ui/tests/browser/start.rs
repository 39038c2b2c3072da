//! `cargo xtask play` serves the playground first, and adds the live cluster once the server is
//! built.
//!
//! A script replaces cargo, so the test controls when and how the build ends. Its outputs are the
//! UI bundle and the server binary that the other tests use.

use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Process, Signal, Viewport, artifact, binary, root, target, until};
use rustix::process::{Pid, getpgid, kill_process_group};
use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::process::Command;
use tempfile::TempDir;

/// A temporary target directory with links to the prebuilt artifacts.
struct Checkout(TempDir);

impl Checkout {
    fn new() -> Result<Checkout> {
        let directory = tempfile::tempdir()?;
        let wasm = "wasm32-unknown-unknown/wasm-dev/raftwerk-web.wasm";
        // The stamp tells xtask that the bundle, which other tests are using, is up to date.
        let stamp = "xtask/wasm-dev.stamp";
        for (built, name) in [
            (target().join(wasm), wasm),
            (target().join(stamp), stamp),
            (binary()?.canonicalize()?, "quick/raftwerk"),
        ] {
            let link = directory.path().join(name);
            fs::create_dir_all(link.parent().context("no parent directory")?)?;
            symlink(built, link)?;
        }
        Ok(Checkout(directory))
    }

    fn play(&self, port: &str) -> Result<Process> {
        let directory = self.0.path();
        let mut xtask = Command::new(target().join("wasm-dev/raftwerk-xtask"));
        xtask.args(["play", "--no-open", "--nodes", "3", "--port", port]);
        xtask.arg("--data").arg(directory.join("data"));
        xtask.env("CARGO", root().join("tests/ui/tests/browser/start/cargo"));
        xtask.env("CARGO_MANIFEST_DIR", root().join("xtask"));
        // Use a new process group, as a shell does.
        xtask.env("TARGET", directory).process_group(0);
        Process::start(xtask, &directory.join("output"))
    }

    /// Waits for the server's build to start, and returns its process ID.
    async fn build(&self) -> Result<Pid> {
        let line = until("the build of the server", async || {
            let line = fs::read_to_string(self.0.path().join("building")).ok();
            Ok(line.filter(|line| line.ends_with('\n')))
        });
        Pid::from_raw(line.await?.trim().parse()?).context("invalid process ID")
    }

    /// Makes the fake `cargo` script exit with this status.
    fn end_build(&self, status: u8) -> Result<()> {
        Ok(fs::write(self.0.path().join("status"), status.to_string())?)
    }
}

/// Waits for an output line that contains `prefix`, and returns the rest of it.
async fn wait_for_output(play: &mut Process, prefix: &str) -> Result<String> {
    until(prefix, async || {
        play.ensure_running()?;
        let output = play.output();
        let line = output
            .split_once(prefix)
            .and_then(|(_, rest)| rest.split_once('\n'));
        Ok(line.map(|(rest, _)| rest.to_string()))
    })
    .await
}

async fn offers_live(browser: &Browser) -> Result<bool> {
    let disabled_reason = "return document.getElementById('mode-live').title";
    Ok(browser.script(disabled_reason).await? == "")
}

async fn screenshots(browser: &Browser, name: &str) -> Result<()> {
    for (viewport, size, layout) in [
        (Viewport::PHONE, "phone", ".narrow"),
        (Viewport::DESKTOP, "desk", ".app:not(.narrow)"),
    ] {
        browser.resize(viewport).await?;
        browser.find(layout).await?;
        let path = artifact(&format!("start-{name}-{size}.png"));
        browser.screenshot(&path).await?;
    }
    Ok(())
}

#[tokio::test]
async fn live_becomes_available_without_a_reload() -> Result<()> {
    let checkout = Checkout::new()?;
    let mut play = checkout.play("0")?;
    let mut browser = Browser::open(Viewport::DESKTOP).await?;
    let url = wait_for_output(&mut play, "The playground is at ").await?;
    browser.goto(&format!("{url}/?mode=playground")).await?;
    browser.wait_for_text("#nodes-news", "being built").await?;
    ensure!(!offers_live(&browser).await?);
    browser.wait_for("return raftwerk.position() > 0").await?;
    // Opening the Share panel pauses playback, so that the state hash can be compared later.
    browser.click("#share-open").await?;
    browser.click("#share-open").await?;
    let save_hash = "return window.run = raftwerk.hash()";
    browser.script(save_hash).await?;
    screenshots(&browser, "building").await?;

    checkout.build().await?;
    checkout.end_build(0)?;
    ensure!(wait_for_output(&mut play, "Raftwerk runs on ").await? == url);
    browser.wait_for_text("#nodes-news", "are running").await?;
    screenshots(&browser, "running").await?;
    browser.click("#show-live").await?;
    browser.wait_for_text("#live-status", "3 of 3").await?;
    browser.click("#mode-playground").await?;
    let is_unchanged =
        "return window.run === raftwerk.hash() && !document.getElementById('nodes-news')";
    ensure!(
        browser.script(is_unchanged).await? == true,
        "the run was lost"
    );
    browser.ensure_no_console_errors().await?;
    let put =
        "return fetch('v1/kv/city', {method: 'PUT', body: 'Basel'}).then(answer => answer.ok)";
    browser.wait_for(put).await?;

    // xtask has replaced itself with the server, so this signal reaches the server.
    play.signal(Signal::INT)?;
    ensure!(
        until("the process exits", async || play.exit_status())
            .await?
            .success()
    );
    Ok(())
}

#[tokio::test]
async fn interrupted_and_failed_builds_are_reported() -> Result<()> {
    let checkout = Checkout::new()?;
    let mut play = checkout.play("0")?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let url = wait_for_output(&mut play, "The playground is at ").await?;
    browser.goto(&format!("{url}/?mode=live")).await?;
    browser.find("#lessons-open").await?;
    let health = "return fetch('healthz').then(answer => answer.status)";
    ensure!(browser.script(health).await? == 503);

    // Ctrl-C signals the whole process group, so do the same. Send SIGTERM, because SIGINT is
    // ignored when a script runs this test in the background.
    let build = checkout.build().await?;
    let group = Pid::from_raw(play.id().try_into()?).context("invalid process ID")?;
    ensure!(
        getpgid(Some(build))? == group,
        "Ctrl-C would not stop the build"
    );
    kill_process_group(group, Signal::TERM)?;
    until("the process exits", async || play.exit_status()).await?;
    browser
        .wait_for_text("#nodes-news", "The command exited")
        .await?;

    // Make the next build fail, with the exit status that Cargo uses for a compile error.
    checkout.end_build(101)?;
    let (_, port) = url.rsplit_once(':').context("found no port")?;
    let mut play = checkout.play(port)?;
    wait_for_output(&mut play, "could not be built").await?;
    browser
        .wait_for_text("#nodes-news", "could not be built")
        .await?;
    ensure!(!offers_live(&browser).await?);
    Ok(())
}

#[tokio::test]
async fn port_conflict_is_reported_before_building() -> Result<()> {
    let checkout = Checkout::new()?;
    let taken = TcpListener::bind("127.0.0.1:0")?;
    let mut play = checkout.play(&taken.local_addr()?.port().to_string())?;
    ensure!(
        !until("the process exits", async || play.exit_status())
            .await?
            .success()
    );
    let output = play.output();
    ensure!(
        output.contains("--port") && !output.contains("built"),
        "{output}"
    );
    Ok(())
}
