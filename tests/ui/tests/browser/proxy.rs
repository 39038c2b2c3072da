//! The console behind nginx, with the manual's configuration and with parts of it missing.

use anyhow::{Context, Result};
use raftwerk_tests::{Browser, Process, Viewport, cli, cluster, free_port, root, until_true};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

/// Starts nginx with this part of an `http` block, and opens its page.
async fn open(browser: &Browser, directory: &Path, block: &str) -> Result<Process> {
    let port = free_port()?;
    let block = block.replace(":8000;", &format!(":{port};"));
    let paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|kind| format!("{kind}_temp_path {kind};"))
        .concat();
    let config = format!(
        "daemon off; master_process off; pid pid; error_log stderr; events {{}} \
         http {{ access_log off; {paths} {block} }}"
    );
    std::fs::write(directory.join("nginx.conf"), config)?;
    let mut nginx = Command::new("/usr/sbin/nginx");
    nginx.args(["-c", "nginx.conf", "-p"]).arg(directory);
    let mut nginx = Process::start(nginx, &directory.join("nginx.log"))?;
    until_true("nginx listens", async || {
        nginx.ensure_running()?;
        Ok(TcpStream::connect(("127.0.0.1", port)).is_ok())
    })
    .await?;
    browser.goto(&format!("http://127.0.0.1:{port}/")).await?;
    Ok(nginx)
}

#[tokio::test]
async fn documented_nginx_block_works_and_each_obstacle_is_named() -> Result<()> {
    let (mut nodes, _) = cluster()?;
    cli(&nodes.url(1), &["put", "city", "Basel"])?;
    let manual = std::fs::read_to_string(root().join("docs/operate/configuration.md"))?;
    let block = manual
        .split("```")
        .find_map(|part| part.strip_prefix("nginx"));
    let block = block
        .context("no nginx block")?
        .replace("http://127.0.0.1:7878", &nodes.url(1));
    let browser = Browser::open(Viewport::DESKTOP).await?;
    for (header, advice) in [("Upgrade", "WebSocket upgrades"), ("Host", "Host header")] {
        let broken = block.replace(&format!("proxy_set_header {header}"), "#");
        let _nginx = open(&browser, nodes.directory(), &broken).await?;
        browser.wait_for_text("#live-notice", advice).await?;
        // Nothing remains of the playground, which the page starts with.
        browser
            .wait_for("return !document.querySelector('p.visually-hidden[aria-live]').textContent")
            .await?;
    }

    let _nginx = open(&browser, nodes.directory(), &block).await?;
    browser.wait_for_text("#live-status", "3 of 3").await?;
    // The other members run, but do not accept the proxy's origin.
    nodes.kill(1);
    browser
        .wait_for_text(
            ".situation:has(#other-consoles)",
            "No contact with any node",
        )
        .await?;
    nodes.restart(1);
    browser
        .find(".is-live:not(.stale) [data-role=leader][data-condition=up]")
        .await?;
    browser.click("[data-action=write]").await?;
    browser.click("#confirm").await?;
    browser.wait_for_text(".feed", "You wrote demo/x").await
}
