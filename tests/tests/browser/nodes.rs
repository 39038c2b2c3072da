//! A cluster without a supervisor: the page of any node shows all of them, and breaks them.

use anyhow::{Context, Result};
use raftwerk_tests::{Browser, Raftwerk, Viewport, artifact, cluster, free_port};

/// A link to the playground opens it even on a page that a node serves.
#[tokio::test]
async fn a_link_to_the_playground_opens_it_at_a_node() -> Result<()> {
    let (_nodes, ports) = cluster()?;
    let mut browser = Browser::open(Viewport::DESK).await?;
    for query in ["?mode=playground", "?nodes=3&seed=1&clients=1"] {
        let url = format!("http://127.0.0.1:{}/{query}", ports[1]);
        browser.goto(&url).await?;
        browser
            .wait_for("return !!window.raftwerk && !document.querySelector('.is-live')")
            .await?;
    }
    browser.must_be_quiet().await
}

#[tokio::test]
async fn the_page_of_a_node_that_is_open_to_other_machines_says_so() -> Result<()> {
    let address = format!("127.0.0.1:{}", free_port()?);
    let line = format!(
        "node --id 1 --data {{dir}}/data --cluster beef --listen {address} --initial-cluster \
         1=http://{address} --etcd-listen 0.0.0.0:0"
    );
    let _node = Raftwerk::start(&Vec::from_iter(line.split(' ')))?;
    let browser = Browser::open(Viewport::DESK).await?;
    browser.goto(&format!("http://{address}/")).await?;
    browser
        .wait_for_text("#live-notice", "without TLS and authentication")
        .await
}

#[tokio::test]
async fn the_page_of_one_node_shows_and_breaks_all_of_them() -> Result<()> {
    let (mut nodes, ports) = cluster()?;
    let mut browser = Browser::open(Viewport::DESK).await?;
    browser
        .goto(&format!("http://127.0.0.1:{}/", ports[0]))
        .await?;
    let up = "const up = [...document.querySelectorAll('[data-role][data-node]')]\
        .filter(n => n.dataset.condition === 'up');";
    let all = format!("{up} return up.length === 3 && up.some(n => n.dataset.role === 'leader')");
    browser.wait_for(&all).await?;
    browser.screenshot(&artifact("live-nodes.png")).await?;
    browser.must_be_quiet().await?;

    // Requested here, done by the nodes concerned: the leader is isolated wherever it is.
    let leader = "const l = [...document.querySelectorAll('[data-role=leader][data-node]')]\
        .sort((a, b) => b.dataset.term - a.dataset.term);";
    let asked = format!("{leader} return +l[0].dataset.node");
    let first = browser.script(&asked).await?;
    let first = first.as_u64().context("a number")?;
    browser.click("#arm").await?;
    browser
        .click(&format!("[data-role][data-node='{first}']"))
        .await?;
    let isolate = "const b = [...document.querySelectorAll('button')]\
        .find(b => b.textContent.trim().startsWith('Isolate'));\
        if (!b || b.disabled) return false; b.click(); return true;";
    browser.wait_for(isolate).await?;
    browser
        .wait_for(&format!(
            "{leader} return l.length > 0 && +l[0].dataset.node !== {first}"
        ))
        .await?;
    browser.press("h").await?;
    let one = "return document.querySelectorAll('[data-role=leader][data-node]').length === 1";
    browser.wait_for(one).await?;

    nodes.kill(3);
    browser
        .wait_for(&format!(
            "{up} return up.length === 2 && !up.some(n => n.dataset.node === '3')"
        ))
        .await?;
    nodes.restart(3);
    browser.wait_for(&all).await?;
    Ok(())
}

#[tokio::test]
async fn a_range_is_added_on_the_page_and_its_raft_is_one_click_away() -> Result<()> {
    let (mut nodes, ports) = cluster()?;
    let browser = Browser::open(Viewport::DESK).await?;
    browser
        .goto(&format!("http://127.0.0.1:{}/", ports[0]))
        .await?;
    browser.find("[data-role='leader']").await?;
    browser.click("#tab-ranges").await?;
    browser.click("#ranges-arm").await?;
    browser.find("#drain-3").await?;
    let fill = "const all = document.querySelectorAll('#ranges input'); \
        ['users', 'u', 'v'].forEach((text, at) => all[at].value = text)";
    browser.script(fill).await?;
    browser.click("#range-add").await?;
    browser.click("#confirm").await?;
    browser
        .wait_for_text("#decisions", "from main to users has ended")
        .await?;
    browser.find("[data-row='users'] .is-leader").await?;
    browser.screenshot(&artifact("live-ranges.png")).await?;
    browser.click("[data-range='users']").await?;
    browser
        .wait_for_text("#live-notice", "replicas of range users")
        .await?;
    browser.wait_for_text("#live-status", "3 of 3").await?;
    browser.find("[data-role='leader']").await?;
    browser.click("#tab-ranges").await?;
    browser.click("#ranges-arm").await?;
    // One of three is drained only if it does not answer.
    nodes.kill(3);
    browser.wait_for_text("#ranges", "silent").await?;
    browser
        .wait_for(
            "return document.querySelectorAll('.holder:not(.down) .arc.is-leader').length >= 2",
        )
        .await?;
    browser.click("#drain-3").await?;
    browser.click("#confirm").await?;
    browser
        .wait_for_text("#decisions", "The move of users has ended")
        .await
}

#[tokio::test]
async fn a_live_range_is_split_merged_and_removed_on_the_page() -> Result<()> {
    let (_nodes, ports) = cluster()?;
    let browser = Browser::open(Viewport::PHONE).await?;
    browser
        .goto(&format!("http://127.0.0.1:{}/?mode=live&ranges", ports[0]))
        .await?;
    browser.find("[data-row='main'] .is-leader").await?;
    let write = "Promise.all(['uma', 'una', 'ute'].map(key => fetch('v1/kv/' + key, {method: 'PUT', body: 'x'})))\
        .then(() => window.written = true); document.getElementById('ranges-arm').click()";
    browser.script(write).await?;
    browser.wait_for("return !!window.written").await?;
    browser.find("#range-add").await?;
    let add = "const all = document.querySelectorAll('#ranges input'); \
        ['users', 'u', 'v'].forEach((text, at) => all[at].value = text); \
        document.getElementById('range-add').click()";
    browser.script(add).await?;
    browser.click("#confirm").await?;
    for (ended, row, change) in [
        ("from main to users", "users", "Split"),
        ("from users to users-3", "users-3", "Merge"),
        ("from users-3 to users", "users", "Remove"),
    ] {
        browser
            .wait_for_text("#decisions", &format!("{ended} has ended"))
            .await?;
        let button = format!("document.querySelector('[data-row={row}] [data-do={change}]')");
        browser
            .script(&format!(
                "{button}.scrollIntoView({{block: 'center'}}); {button}.click()"
            ))
            .await?;
        browser
            .screenshot(&artifact(&format!("live-{change}.png")))
            .await?;
        browser
            .wait_for_text(".confirmation", "Past revisions are lost")
            .await?;
        browser.click("#confirm").await?;
    }
    browser
        .wait_for_text("#decisions", "from users to main has ended")
        .await?;
    browser.wait_for_text("[data-row='main']", "3 keys").await
}

#[tokio::test]
async fn a_live_range_shows_its_writes_and_its_raft_names_its_nodes() -> Result<()> {
    let (_nodes, ports) = cluster()?;
    let browser = Browser::open(Viewport::DESK).await?;
    browser
        .goto(&format!("http://127.0.0.1:{}/?mode=live&ranges", ports[0]))
        .await?;
    browser.find("[data-row='main'] .is-leader").await?;
    browser.click("#ranges-arm").await?;
    // So the replicas 1 and 2 are on the nodes 2 and 3.
    browser.click("#drain-1").await?;
    browser.click("#confirm").await?;
    browser
        .wait_for_text("#decisions", "S1 is being drained")
        .await?;
    browser.wait_for("return document.querySelectorAll('.holder:not(.down)').length === 3 && document.querySelector('[data-row=main] [data-on=\"1\"] .is-follower')").await?;
    let add = "const all = document.querySelectorAll('#ranges input'); \
        ['users', 'u', 'v'].forEach((text, at) => all[at].value = text); \
        document.getElementById('range-add').click()";
    browser.script(add).await?;
    browser.click("#confirm").await?;
    browser.find("[data-row='users'] .is-leader").await?;
    browser
        .script("fetch('v1/kv/uma', {method: 'PUT', body: 'x'.repeat(3200)})")
        .await?;
    browser.find(".trip[data-to='users']").await?;
    browser
        .wait_for_text("[data-row='users']", "1 key \u{b7} 3.")
        .await?;
    let watch = "new MutationObserver(() => window.lost ||= \
        !!document.querySelector('[data-node][data-condition=unknown]'))\
        .observe(document.body, {subtree: true, childList: true, attributes: true})";
    browser.script(watch).await?;
    browser.click("[data-range='users']").await?;
    let staged = "return [...document.querySelectorAll('[data-role][data-node][data-condition=up]')]\
        .map(node => node.dataset.node).join() === '2,3'";
    browser.wait_for(staged).await?;
    anyhow::ensure!(
        browser.script("return !window.lost").await? == true,
        "it opened without contact"
    );
    Ok(())
}
