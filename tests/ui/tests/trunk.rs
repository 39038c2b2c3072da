//! `trunk serve` shows the playground by itself, and Live once a cluster runs. Live survives any node.

use anyhow::Result;
use raftwerk_launcher::Cluster;
use raftwerk_tests::{
    Browser, Process, Raftwerk, Viewport, binary, cli, free_port, root, until_true,
};
use std::net::TcpStream;
use std::process::Command;

#[tokio::test]
async fn trunk_serves_the_playground_and_proxies_live() -> Result<()> {
    let page = free_port()?;
    let mut nodes = Cluster::stopped(&binary()?.to_string_lossy(), 3, &[]);
    let cluster = nodes.port(1).to_string();
    // Copy the project's config with free ports. It must be in the root, because its paths are
    // relative.
    let mut settings = std::fs::read_to_string(root().join("Trunk.toml"))?;
    let config = tempfile::Builder::new()
        .suffix(".toml")
        .tempfile_in(root())?;
    for (id, port) in (1..).zip(7878..=7880) {
        settings = settings.replace(&format!(":{port}/"), &format!(":{}/", nodes.port(id)));
    }
    std::fs::write(&config, settings)?;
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

    // Nodes of one's own then take the ports. An open page would reload for their cluster at some
    // point, and lock itself.
    browser.client.goto("about:blank").await?;
    play.process().kill()?;
    (1..=3).for_each(|id| nodes.start_node(id));
    browser
        .goto(&format!("http://localhost:{page}/?mode=live"))
        .await?;
    browser.wait_for_text("#identity", "Healthy").await?;
    browser.click("#arm").await?;
    browser.find("#arm.unlocked").await?;
    for id in 1..=3 {
        browser.wait_for_text("#identity", "Healthy").await?;
        let survivor = nodes.url(id % 3 + 1);
        nodes.kill(id);
        wait_for_outage(&browser, id).await?;
        browser.wait_for_text("#live-status", "2 of 3").await?;
        browser
            .find(&format!(
                "[data-role=leader][data-condition=up]:not([data-node='{id}'])"
            ))
            .await?;
        // The page chooses the key, and avoids its default if it could not read that.
        let write = "const pair = [...document.querySelectorAll('.pair input')].map(field => field.value); \
            document.querySelector('[data-action=write]').click(); return pair";
        let (key, value): (String, String) = serde_json::from_value(browser.script(write).await?)?;
        until_true(&format!("{key}={value} without S{id}"), async || {
            Ok(cli(&survivor, &["get", &key]).is_ok_and(|stored| stored == value))
        })
        .await?;
        nodes.restart(id);
    }

    // Trunk reloads the page after every edit, also while the first node is down.
    nodes.kill(1);
    browser.client.refresh().await?;
    browser.wait_for_text("#live-status", "2 of 3").await?;

    // The page chooses among the survivors, so leave it only one of the other proxies at a time.
    for (id, survivor) in [(2, 3), (3, 2)] {
        nodes.kill(id);
        wait_for_outage(&browser, id).await?;
        wait_for_condition(&browser, survivor, "up").await?;
        nodes.restart(id);
        wait_for_condition(&browser, id, "up").await?;
    }
    Ok(())
}

/// A node is down or unreachable only once the page has reached another node that confirms it.
async fn wait_for_outage(browser: &Browser, id: u64) -> Result<()> {
    let label = format!("document.querySelector(\"[data-label='{id}']\").textContent");
    let script = format!("return /down|unreachable/.test({label})");
    browser.wait_for(&script).await.map(drop)
}

async fn wait_for_condition(browser: &Browser, id: u64, condition: &str) -> Result<()> {
    let node = format!("[data-node='{id}'][data-condition={condition}]");
    browser.find(&node).await.map(drop)
}
