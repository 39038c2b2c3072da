//! `trunk serve` shows the playground by itself, and Live once a cluster runs.

use anyhow::Result;
use raftwerk_tests::{Browser, Process, Raftwerk, Viewport, free_port, root, until_true};
use std::net::TcpStream;
use std::process::Command;

#[tokio::test]
async fn trunk_serves_the_playground_and_proxies_live() -> Result<()> {
    let page = free_port()?;
    let cluster = free_port()?.to_string();
    // Copy the project's config with a free port. It must be in the root, because its paths are
    // relative.
    let settings = std::fs::read_to_string(root().join("Trunk.toml"))?;
    let config = tempfile::Builder::new()
        .suffix(".toml")
        .tempfile_in(root())?;
    std::fs::write(&config, settings.replace("7878", &cluster))?;
    let mut trunk = Command::new("trunk");
    trunk.args(["serve", "--offline", "--port", &page.to_string()]);
    trunk.arg("--config").arg(config.path()).current_dir(root());
    let log = tempfile::NamedTempFile::new()?;
    let mut trunk = Process::start(trunk, log.path())?;
    until_true("Trunk listens", async || {
        trunk.ensure_running()?;
        Ok(TcpStream::connect(("127.0.0.1", page)).is_ok())
    })
    .await?;

    let mut browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&format!("http://127.0.0.1:{page}/")).await?;
    browser.click("#mode-playground").await?;
    browser.find("[data-role='leader']").await?;
    browser.ensure_no_console_errors().await?;
    browser.click("#mode-live").await?;
    browser
        .wait_for_text("#live-notice", "reaches no node")
        .await?;

    // Once a cluster runs on the proxied port, the open page connects to it.
    let args = ["play", "--no-open", "--nodes", "3", "--port", &cluster];
    let mut play = Raftwerk::start(&[&args[..], &["--data", "{dir}/data"]].concat())?;
    let put =
        "return fetch('v1/kv/city', {method: 'PUT', body: 'Basel'}).then(answer => answer.ok)";
    browser.wait_for_text("#live-status", "3 of 3").await?;
    browser.wait_for(put).await?;

    browser
        .goto(&format!("http://localhost:{page}/?mode=live"))
        .await?;
    browser.wait_for_text("#live-status", "3 of 3").await?;
    browser.wait_for(put).await?;

    // A node of one's own then takes the port.
    play.process().kill()?;
    let listen = format!(":{cluster}");
    let _node = Raftwerk::start(&[
        "node",
        "--data",
        "{dir}/data",
        "--bootstrap",
        "--listen",
        &listen,
    ])?;
    browser
        .wait_for("return document.querySelector('#live-status')?.textContent.includes('1 of 1')")
        .await?;
    browser.wait_for(put).await?;
    Ok(())
}
