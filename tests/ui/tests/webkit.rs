//! The playground, sign-in and a failover in WebKit, Safari's engine.

use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, FileServer, Raftwerk, cli, cluster, dist, free_port, until_true};

#[tokio::test]
async fn playground_commits_a_write_and_drags_select_no_text() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let browser = Browser::open_webkit().await?;
    browser.goto(&(server.url() + "?mode=playground")).await?;
    browser.click("[data-action=write]").await?;
    browser.find(".client[data-outcome=ok]").await?;
    let downloads = "return performance.getEntriesByType('resource').filter(one => one.name.endsWith('.wasm')).length";
    ensure!(browser.script(downloads).await? == 1);

    browser.click("#play").await?;
    let headline = browser.center(".situation h2").await?;
    for (surface, result) in [
        (".node[data-node='2'] .body", ".island[data-group='2']"),
        ("#timeline", "#timeline:not(.at-end)"),
    ] {
        browser
            .drag(browser.center(surface).await?, headline)
            .await?;
        browser.find(result).await?;
        let selected = browser.script("return getSelection().toString()").await?;
        ensure!(selected == "", "{surface} selected {selected}");
    }
    Ok(())
}

#[tokio::test]
async fn logs_card_does_not_shrink_below_its_logs() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let browser = Browser::open_webkit().await?;
    browser.goto(&(server.url() + "?mode=playground")).await?;
    browser.find(".log-name").await?;
    let fits = "document.querySelector('.logs-card').style.setProperty('--logs-size', '0px'); \
        return [...document.querySelectorAll('.logs-card, .log-table')].every(box => box.scrollHeight <= box.clientHeight)";
    browser.wait_for(fits).await.map(drop)
}

#[tokio::test]
async fn reload_shows_the_same_part_of_every_chapter() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let browser = Browser::open_webkit().await?;
    browser.goto(&server.url()).await?;
    browser.find("[data-chapter] .node").await?;
    let count = "return document.querySelectorAll('[data-chapter]').length";
    let count = browser.script(count).await?.as_u64().unwrap_or_default();
    ensure!(count >= 5);
    for index in 0..count {
        let top = format!(
            "document.querySelectorAll('[data-chapter]')[{index}]?.getBoundingClientRect().top"
        );
        let scroll = format!(
            "scrollBy(0, {top} - 60); \
             return new Promise(done => requestAnimationFrame(() => done({top})))"
        );
        let before = browser.script(&scroll).await?;
        browser.client.refresh().await?;
        let is_back = format!("return Math.abs({top} - {before}) < 2");
        browser.wait_for(&is_back).await?;
    }
    Ok(())
}

/// Enables authentication, and signs in on the second try. The browser's own password dialog would
/// keep the form from reporting the first.
async fn signed_in(url: &str) -> Result<Browser> {
    until_true("a leader", async || {
        Ok(cli(url, &["put", "city", "Basel"]).is_ok())
    })
    .await?;
    for change in [
        "access add-user root secret",
        "access grant root root",
        "access enable",
    ] {
        cli(url, &Vec::from_iter(change.split(' ')))?;
    }
    let browser = Browser::open_webkit().await?;
    browser.goto(&format!("{url}/?mode=live")).await?;
    browser.sign_in("root", "wrong").await?;
    browser.wait_for_text("#error", "Wrong user").await?;
    browser.sign_in("root", "secret").await?;
    browser.wait_for_text("#live-status", "3 of 3").await?;
    Ok(browser)
}

#[tokio::test]
async fn signed_in_console_survives_its_node() -> Result<()> {
    let (mut nodes, _) = cluster()?;
    let browser = signed_in(&nodes.url(1)).await?;
    browser.click("#arm").await?;
    nodes.kill(1);
    browser.wait_for_text("#live-status", "2 of 3").await?;
    browser
        .find("[data-role=leader][data-condition=up]:not([data-node='1'])")
        .await?;
    browser.click("[data-action=write]").await?;
    let read = ["get", "demo/x", "--user", "root:secret"];
    until_true("the write", async || Ok(cli(&nodes.url(2), &read).is_ok())).await
}

#[tokio::test]
async fn play_cluster_signs_in_and_out() -> Result<()> {
    let port = free_port()?.to_string();
    let _play = Raftwerk::start(&[
        "play",
        "--no-open",
        "--nodes",
        "3",
        "--port",
        &port,
        "--data",
        "{dir}/data",
    ])?;
    let browser = signed_in(&format!("http://127.0.0.1:{port}")).await?;
    browser.click("#sign-out").await?;
    browser.find("[data-state=form]").await.map(drop)
}
