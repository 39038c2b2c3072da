//! A cluster without a supervisor: any node's web UI shows all nodes and can inject faults into
//! them.

use crate::history::leader;
use anyhow::{Context, Result};
use raftwerk_tests::{Browser, Raftwerk, Viewport, artifact, cluster, free_port};

/// A playground link opens the playground, although a node's UI defaults to Live mode.
#[tokio::test]
async fn node_serves_playground_links() -> Result<()> {
    let (_nodes, ports) = cluster()?;
    let mut browser = Browser::open(Viewport::DESKTOP).await?;
    for query in ["?mode=playground", "?nodes=3&seed=1&clients=1"] {
        let url = format!("http://127.0.0.1:{}/{query}", ports[1]);
        browser.goto(&url).await?;
        browser
            .wait_for("return !!window.raftwerk && !document.querySelector('.is-live')")
            .await?;
    }
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn stage_shows_addresses_on_a_desktop_and_a_phone() -> Result<()> {
    let (nodes, ports) = cluster()?;
    for viewport in [Viewport::DESKTOP, Viewport::PHONE] {
        let browser = Browser::open(viewport).await?;
        browser.goto(&nodes.url(1)).await?;
        for (id, port) in (1..).zip(&ports) {
            browser
                .wait_for_text(
                    &format!("[data-label='{id}']"),
                    &format!("127.0.0.1:{port}"),
                )
                .await?;
        }
    }
    Ok(())
}

#[tokio::test]
async fn exposed_node_shows_a_security_warning() -> Result<()> {
    let address = format!("127.0.0.1:{}", free_port()?);
    let line = format!(
        "node --id 1 --data {{dir}}/data --cluster beef --listen {address} --initial-cluster \
         1=http://{address} --etcd-listen 0.0.0.0:0"
    );
    let _node = Raftwerk::start(&Vec::from_iter(line.split(' ')))?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&format!("http://{address}/")).await?;
    browser
        .wait_for_text("#live-notice", "without TLS and authentication")
        .await
}

#[tokio::test]
async fn one_node_shows_and_injects_faults_into_all() -> Result<()> {
    let (mut nodes, ports) = cluster()?;
    let mut browser = Browser::open(Viewport::DESKTOP).await?;
    browser
        .goto(&format!("http://127.0.0.1:{}/", ports[0]))
        .await?;
    let up = "const up = [...document.querySelectorAll('[data-role][data-node]')]\
        .filter(n => n.dataset.condition === 'up');";
    let is_healthy =
        format!("{up} return up.length === 3 && up.some(n => n.dataset.role === 'leader')");
    browser.wait_for(&is_healthy).await?;
    browser.screenshot(&artifact("live-nodes.png")).await?;
    browser.ensure_no_console_errors().await?;

    // Isolate the leader through this node's UI. The fault is forwarded to the affected nodes.
    let leader = "const l = [...document.querySelectorAll('[data-role=leader][data-node]')]\
        .sort((a, b) => b.dataset.term - a.dataset.term);";
    let leader_id = format!("{leader} return +l[0].dataset.node");
    let first = browser.script(&leader_id).await?;
    let first = first.as_u64().context("expected a number")?;
    browser.click("#arm").await?;
    browser.click_node(first).await?;
    let isolate = "const b = [...document.querySelectorAll('button')]\
        .find(b => b.textContent.trim().startsWith('Isolate'));\
        if (!b || b.disabled) return false; b.click(); return true;";
    browser.wait_for(isolate).await?;
    browser
        .wait_for(&format!(
            "{leader} return l.length > 0 && +l[0].dataset.node !== {first}"
        ))
        .await?;
    // H heals the network, and the old leader steps down.
    browser.press("h").await?;
    // A node that is cut off has no crown either, so compare the terms.
    let has_one_leader = format!(
        "{leader} {up} return l.length === 1 && up.length === 3 \
         && up.every(n => n.dataset.term === l[0].dataset.term)"
    );
    browser.wait_for(&has_one_leader).await?;

    nodes.kill(3);
    browser
        .wait_for(&format!(
            "{up} return up.length === 2 && !up.some(n => n.dataset.node === '3')"
        ))
        .await?;
    nodes.restart(3);
    browser.wait_for(&is_healthy).await?;
    Ok(())
}

#[tokio::test]
async fn range_can_be_added_inspected_and_drained() -> Result<()> {
    let (mut nodes, ports) = cluster()?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser
        .goto(&format!("http://127.0.0.1:{}/", ports[0]))
        .await?;
    browser.find("[data-role='leader']").await?;
    browser.click("#tab-ranges").await?;
    // Add the range `users` for the keys from `u` to `v`.
    browser.click("#tab-manage").await?;
    browser.find("#drain-3").await?;
    let fill = "const all = document.querySelectorAll('.manage input'); \
        ['users', 'u', 'v'].forEach((text, at) => all[at].value = text)";
    browser.script(fill).await?;
    browser.click("#range-add").await?;
    browser.click("#confirm").await?;
    browser
        .wait_for_text("#decisions", "from main to users has ended")
        .await?;
    browser.find("[data-group='users'] .is-leader").await?;
    browser.screenshot(&artifact("live-ranges.png")).await?;
    browser.click("#group-open").await?;
    browser
        .wait_for_text("#live-notice", "replicas of range users")
        .await?;
    browser.find("#arm.unlocked").await?;
    browser.wait_for_text("#live-status", "3 of 3").await?;
    browser.find("[data-role='leader']").await?;
    browser.click("#tab-ranges").await?;
    browser.click("#tab-manage").await?;
    // Draining moves a node's replicas elsewhere. With only three nodes, that happens only if the
    // node is down.
    // A killed leader is known to be down, and a killed follower only to be unreachable.
    let headline = if leader(&nodes.url(1))? == 3 {
        "S3 is down"
    } else {
        "S3 is unreachable"
    };
    nodes.kill(3);
    browser.wait_for_text(".situation h2", headline).await?;
    browser.wait_for_text(".manage", "unreachable").await?;
    browser
        .wait_for("return document.querySelectorAll('#ranges .is-leader').length >= 2")
        .await?;
    browser.click("#drain-3").await?;
    browser.click("#confirm").await?;
    browser
        .wait_for_text("#decisions", "The move of users has ended")
        .await
}

#[tokio::test]
async fn live_range_can_be_split_merged_and_removed() -> Result<()> {
    let (_nodes, ports) = cluster()?;
    let browser = Browser::open(Viewport::PHONE).await?;
    browser
        .goto(&format!("http://127.0.0.1:{}/?mode=live&ranges", ports[0]))
        .await?;
    browser.find("[data-group='main'] .is-leader").await?;
    let write = "Promise.all(['uma', 'una', 'ute'].map(key => fetch('v1/kv/' + key, {method: 'PUT', body: 'x'})))\
        .then(() => window.written = true); document.getElementById('tab-manage').click()";
    browser.script(write).await?;
    browser.wait_for("return !!window.written").await?;
    browser.find("#range-add").await?;
    let add = "const all = document.querySelectorAll('.manage input'); \
        ['users', 'u', 'v'].forEach((text, at) => all[at].value = text); \
        document.getElementById('range-add').click()";
    browser.script(add).await?;
    browser.click("#confirm").await?;
    // Each row names the key migration to wait for, and then the range and the button that start
    // the next change. The split creates the range `users-2`.
    for (migration, row, change) in [
        ("from main to users", "users", "Split"),
        ("from users to users-2", "users-2", "Merge"),
        ("from users-2 to users", "users", "Remove"),
    ] {
        browser
            .wait_for_text("#decisions", &format!("{migration} has ended"))
            .await?;
        let select = format!(
            "const select = document.getElementById('group'); select.value = '{row}'; \
             select.dispatchEvent(new Event('change', {{bubbles: true}}))"
        );
        browser.script(&select).await?;
        browser
            .find(&format!("[data-group={row}].selected"))
            .await?;
        browser
            .script(&format!(
                "document.querySelector('[data-do={change}]').click()"
            ))
            .await?;
        browser
            .screenshot(&artifact(&format!("live-{change}.png")))
            .await?;
        browser
            .wait_for_text(
                ".confirmation",
                "The keys that move lose their past revisions",
            )
            .await?;
        browser.click("#confirm").await?;
    }
    browser
        .wait_for_text("#decisions", "from users to main has ended")
        .await?;
    browser.wait_for_text("#group-summary", "3 keys").await
}

#[tokio::test]
async fn live_range_shows_writes_and_labels_replicas_by_node() -> Result<()> {
    let (_nodes, ports) = cluster()?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser
        .goto(&format!("http://127.0.0.1:{}/?mode=live&ranges", ports[0]))
        .await?;
    browser.find("[data-group='main'] .is-leader").await?;
    browser.click("#tab-manage").await?;
    // Drain S1, so that the new range's replica IDs (1 and 2) differ from its node IDs (2 and 3).
    browser.click("#drain-1").await?;
    browser.click("#confirm").await?;
    browser
        .wait_for_text("#decisions", "S1 is being drained")
        .await?;
    browser.wait_for("return document.querySelectorAll('.node-row:not(.down)').length === 3 && document.querySelector('[data-group=main] [data-on=\"1\"]:not(.is-leader)')").await?;
    let add = "const all = document.querySelectorAll('.manage input'); \
        ['users', 'u', 'v'].forEach((text, at) => all[at].value = text); \
        document.getElementById('range-add').click()";
    browser.script(add).await?;
    browser.click("#confirm").await?;
    browser.find("[data-group='users'] .is-leader").await?;
    browser
        .script("fetch('v1/kv/uma', {method: 'PUT', body: 'x'.repeat(3200)})")
        .await?;
    // The write appears in the range's column, and in its logs.
    browser.find(".trip[data-to='users']").await?;
    browser.find(".group-log .cell[title*='uma']").await?;
    browser
        // The summary shows the key count and the size, which is a little over 3 kB.
        .wait_for_text("#group-summary", "1 key \u{b7} 3.")
        .await?;
    // Record whether any node is ever shown as unknown while the view switches to the range.
    let watch = "new MutationObserver(() => window.lost ||= \
        !!document.querySelector('[data-node][data-condition=unknown]'))\
        .observe(document.body, {subtree: true, childList: true, attributes: true})";
    browser.script(watch).await?;
    browser.click("#group-open").await?;
    let shows_nodes_2_and_3 = "return [...document.querySelectorAll('[data-role][data-node][data-condition=up]')]\
        .map(node => node.dataset.node).join() === '2,3'";
    browser.wait_for(shows_nodes_2_and_3).await?;
    anyhow::ensure!(
        browser.script("return !window.lost").await? == true,
        "a node was briefly shown as unknown"
    );
    Ok(())
}
