//! The console continues on another node when its own fails, but never on another cluster.

use crate::faults::FLAGS;
use anyhow::{Result, ensure};
use raftwerk_launcher::Cluster;
use raftwerk_tests::{Browser, Signal, Viewport, binary, cli, cluster, free_port, until_true};
use serde_json::json;

/// Unlocks the console, and records its requests in `sent`, which loading a page would clear.
async fn unlock(browser: &Browser) -> Result<()> {
    browser.find("[data-role=leader]").await?;
    browser.click("#arm").await?;
    browser.find("#arm.unlocked").await?;
    let spy = "const real = fetch; window.sent = []; window.fetch = (url, init) => { \
        const request = {url, method: init.method, token: init.headers.has('authorization')}; \
        sent.push(request); \
        return real(url, init).then(response => (request.status = response.status, response)) }";
    browser.script(spy).await.map(drop)
}

/// Waits until the page has moved to a node other than `failed`, and returns that node.
async fn moved_from(browser: &Browser, failed: u64) -> Result<u64> {
    let newest = "document.querySelector('.feed').textContent.match(/now uses S(\\d)/)?.[1]";
    let script = format!("const node = +({newest} ?? 0); return node !== {failed} && node");
    Ok(serde_json::from_value(browser.wait_for(&script).await?)?)
}

/// Waits until the stage shows this many nodes besides `failed`, all in the term of a leader among them.
async fn wait_for_agreement(browser: &Browser, failed: Option<u64>, count: usize) -> Result<()> {
    let script = format!(
        "const nodes = [...document.querySelectorAll('.node[data-condition=up]')] \
            .map(node => node.dataset).filter(node => +node.node !== {}); \
         const leader = nodes.find(node => node.role === 'leader'); \
         return nodes.length === {count} && nodes.every(node => node.term === leader?.term)",
        json!(failed)
    );
    browser.wait_for(&script).await.map(drop)
}

/// Clicks Write once a node other than `failed` leads, and expects one successful request.
async fn write_without(browser: &Browser, failed: u64) -> Result<()> {
    // A follower in the old term would forward the write to the failed leader.
    wait_for_agreement(browser, Some(failed), 2).await?;
    browser.script("sent.length = 0").await?;
    browser.click("[data-action=write]").await?;
    let statuses = "return sent.filter(one => one.method === 'PUT').map(one => one.status).join()";
    let statuses = browser.wait_for(statuses).await?;
    ensure!(statuses == "200", "{statuses}");
    Ok(())
}

#[tokio::test]
async fn page_leaves_a_killed_a_frozen_and_an_isolated_node() -> Result<()> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let mut nodes = Cluster::start(&binary()?.to_string_lossy(), 3, &FLAGS);
    browser
        .goto(&format!("http://localhost:{}/", nodes.port(1)))
        .await?;
    unlock(&browser).await?;
    wait_for_agreement(&browser, None, 3).await?;
    nodes.kill(1);
    let second = moved_from(&browser, 1).await?;
    write_without(&browser, 1).await?;
    nodes.restart(1);
    // A node reports before it has rejoined, and the next fault needs it for the majority.
    wait_for_agreement(&browser, None, 3).await?;

    nodes.signal(second, Signal::STOP);
    let third = moved_from(&browser, second).await?;
    write_without(&browser, second).await?;
    nodes.signal(second, Signal::CONT);
    wait_for_agreement(&browser, None, 3).await?;
    browser.wait_for_text("#identity", "Healthy").await?;

    let fault = json!({"fault": "partition", "groups": [[third]]});
    let isolate = format!(
        "return fetch('v1/chaos?everywhere=true', {{method: 'POST', headers: new Headers(), body: '{fault}'}}).then(response => response.ok)"
    );
    ensure!(browser.script(&isolate).await? == true);
    moved_from(&browser, third).await?;
    write_without(&browser, third).await
}

#[tokio::test]
async fn page_outlives_the_removal_of_its_node() -> Result<()> {
    let (mut nodes, _) = cluster()?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&nodes.url(1)).await?;
    unlock(&browser).await?;
    browser.wait_for_text("#identity", "Healthy").await?;
    nodes.kill(1);
    let second = moved_from(&browser, 1).await?;
    cli(&nodes.url(second), &["member", "remove", "1", "--force"])?;
    until_true("the node is removed", async || {
        Ok(nodes.process(second).output().contains("node 1 is removed"))
    })
    .await?;
    write_without(&browser, 1).await
}

/// As in Compose, the page's port is not the one that its node advertises.
#[tokio::test]
async fn page_on_a_published_port_moves_to_a_member_that_joined_later() -> Result<()> {
    let published = format!("http://127.0.0.1:{}", free_port()?);
    let flags = ["--console-urls", &published, "--etcd-listen", &published];
    let mut nodes = Cluster::start(&binary()?.to_string_lossy(), 1, &flags);
    cli(&nodes.url(1), &["put", "city", "Basel"])?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&published).await?;
    unlock(&browser).await?;
    nodes.flags.truncate(2);
    nodes.join(1);
    browser.wait_for_text("#live-status", "2 of 2").await?;
    browser.script("sent.length = 0").await?;
    browser
        .wait_for("return sent.filter(one => one.url.endsWith('console')).length > 1")
        .await?;
    nodes.kill(1);
    moved_from(&browser, 1).await?;
    browser.wait_for_text("#live-status", "1 of 2").await
}

#[tokio::test]
async fn login_moves_over_tls_and_another_cluster_gets_no_token() -> Result<()> {
    let tls = tempfile::tempdir()?;
    let tls = tls.path().display().to_string();
    let mut nodes = Cluster::stopped(&binary()?.to_string_lossy(), 3, &["--tls-dir", &tls]);
    nodes.scheme = "https";
    (1..=3).for_each(|id| nodes.start_node(id));
    let ca = format!("{tls}/ca.pem");
    let run = |url: &str, line: &str| {
        cli(
            url,
            &Vec::from_iter(line.split(' ').chain(["--cacert", &ca])),
        )
    };
    let home = nodes.url(1);
    until_true(
        "a leader",
        async || Ok(run(&home, "put city Basel").is_ok()),
    )
    .await?;
    for change in ["add-user root secret", "grant root root", "enable"] {
        run(&home, &format!("access {change}"))?;
    }
    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser
        .devtools(
            "Security.setIgnoreCertificateErrors",
            json!({"ignore": true}),
        )
        .await?;
    browser.goto(&home).await?;
    browser.sign_in("root", "secret").await?;
    unlock(&browser).await?;
    nodes.kill(1);
    let second = moved_from(&browser, 1).await?;
    write_without(&browser, 1).await?;
    browser.wait_for_text("#live-status", "2 of 3").await?;
    browser.wait_for_text("#identity", "root").await?;

    // Another cluster takes the third address. It has the same member URLs, so it accepts the page.
    let third = if second == 2 { 3 } else { 2 };
    nodes.kill(third);
    replace_cluster(&mut nodes, third)?;
    browser.script("sent.length = 0").await?;
    let requests = format!(
        "sent.filter(one => one.url.startsWith('{}/'))",
        nodes.url(third)
    );
    browser
        .wait_for(&format!(
            "return {requests}.filter(one => one.status === 200).length > 2"
        ))
        .await?;
    let only_probes =
        format!("return {requests}.every(one => !one.token && one.url.endsWith('console'))");
    ensure!(browser.script(&only_probes).await? == true);
    browser
        .find(&format!("[data-node='{third}']:not([data-condition=up])"))
        .await?;

    nodes.kill(second);
    browser
        .wait_for("return !window.sent && document.title.includes('decade')")
        .await?;
    browser.find("#arm:not(.unlocked)").await.map(drop)
}

/// Starts a node of the new cluster `decade` at a stopped node's address.
fn replace_cluster(nodes: &mut Cluster, id: u64) -> Result<()> {
    std::fs::remove_dir_all(nodes.data(id))?;
    nodes.cluster = "decade".to_string();
    nodes.start_node(id);
    Ok(())
}

#[tokio::test]
async fn another_cluster_at_the_same_address_locks_the_page() -> Result<()> {
    let mut nodes = Cluster::start(&binary()?.to_string_lossy(), 1, &[]);
    cli(&nodes.url(1), &["put", "city", "Basel"])?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&nodes.url(1)).await?;
    unlock(&browser).await?;
    nodes.kill(1);
    replace_cluster(&mut nodes, 1)?;
    browser
        .wait_for("return !window.sent && document.body?.innerText.includes('A different cluster')")
        .await?;
    browser.find("#arm:not(.unlocked)").await.map(drop)
}
