//! The Ranges view with a simulated cluster.

use super::helpers::{
    choose_language, hash, open_playground, open_url, position, script_text, set_field,
};
use anyhow::{Result, ensure};
use raftwerk_lab::runner::Script;
use raftwerk_tests::{Browser, FileServer, Viewport, artifact, until};

async fn open_ranges(query: &str) -> Result<(Browser, FileServer)> {
    let (browser, server) = open_url(Viewport::DESKTOP, &format!("?{query}")).await?;
    browser.find("#ranges").await?;
    Ok((browser, server))
}

/// Presses a key until a script returns true.
async fn press_until(browser: &Browser, key: &str, script: &str) -> Result<()> {
    until(script, async || {
        let is_true = browser.script(&format!("return !!({script})")).await? == true;
        if !is_true {
            browser.press(key).await?;
        }
        Ok(is_true.then_some(()))
    })
    .await
}

/// Reloads the page, and waits until the new page has replaced the old one.
async fn reload(browser: &Browser) -> Result<()> {
    browser
        .script("window.old = true; location.reload()")
        .await?;
    browser.wait_for("return !window.old").await.map(drop)
}

/// Opens a new run, paused at its start.
async fn open_paused() -> Result<(Browser, FileServer)> {
    let (browser, server) = open_ranges("ranges").await?;
    browser.press("Home").await?;
    Ok((browser, server))
}

/// Adds a fourth node, and steps through the notable events until a replica is being moved.
async fn run_until_a_replica_moves(browser: &Browser) -> Result<()> {
    browser.click("#ranges-join").await?;
    press_until(browser, "]", "document.querySelector('#ranges .move')").await
}

async fn wait_for_hash(browser: &Browser, hash: &str) -> Result<()> {
    browser.find(&format!("#hash[data-hash='{hash}']")).await?;
    Ok(())
}

#[tokio::test]
async fn earlier_decisions_follow_a_language_switch() -> Result<()> {
    let (mut browser, _server) =
        super::helpers::open_url(Viewport::DESKTOP, "?ranges=scaling").await?;
    browser.click("#lesson-do").await?;
    super::lessons::advance_to_caption(&browser, "S4 stays a learner").await?;
    choose_language(&browser, "de").await?;
    browser.find("#lesson[lang=de]").await?;
    browser.click("#workbench").await?;
    let german = "hat 4 Replikate, S4 dagegen 0";
    browser.wait_for_text("#decisions", german).await?;
    let timeline =
        format!("return document.querySelector('#app footer').innerHTML.includes('{german}')");
    browser.wait_for(&timeline).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn links_and_branches_restore_the_same_state() -> Result<()> {
    let (mut browser, server) = open_paused().await?;
    run_until_a_replica_moves(&browser).await?;
    browser
        .screenshot(&artifact("playground-ranges.png"))
        .await?;
    browser
        .wait_for_text("#decisions", "has 4 replicas, while S4 has 0")
        .await?;
    let hash_during_move = hash(&browser).await?;
    browser.click("#share-open").await?;
    let link = script_text(
        &browser,
        "return document.getElementById('share-link').value",
    )
    .await?;
    browser
        .wait_for(&format!("return location.href === '{link}'"))
        .await?;
    reload(&browser).await?;
    wait_for_hash(&browser, &hash_during_move).await?;

    // An action in the past starts a branch, and the original is kept.
    browser.press("Home").await?;
    browser
        .wait_for("return !document.querySelector('[data-machine=\"4\"]')")
        .await?;
    browser.press("2").await?;
    browser.press("x").await?;
    browser
        .wait_for_text("[data-machine='2']", "crashed")
        .await?;
    browser.find("#branch").await?;
    browser.wait_for_text(".toast", "New branch").await?;
    browser.click("#undo").await?;
    browser.find("#drain-2 ~ #crash-2").await?;
    browser.press("End").await?;
    wait_for_hash(&browser, &hash_during_move).await?;

    // A truncated link shows an error and starts a new run.
    browser.goto(&format!("{}?lessons", server.url())).await?;
    browser.goto(&link[..link.len() - 3]).await?;
    browser
        .wait_for_text(".toast", "This run is damaged")
        .await?;
    browser.find("[data-machine='3']").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn a_saved_run_opens_from_another_view() -> Result<()> {
    let (mut browser, server) = open_paused().await?;
    run_until_a_replica_moves(&browser).await?;
    let hash_during_move = hash(&browser).await?;
    let saved = super::address::save_run(&browser).await?;

    browser
        .goto(&format!("{}?mode=playground", server.url()))
        .await?;
    browser.find("[data-role][data-node='1']").await?;
    let drop_file = format!(
        "const data = new DataTransfer(); data.items.add(new File([{}], 'run.json')); \
         document.dispatchEvent(new DragEvent('drop', {{cancelable: true, dataTransfer: data}}))",
        serde_json::json!(saved)
    );
    browser.script(&drop_file).await?;
    browser.find("#ranges .move").await?;
    wait_for_hash(&browser, &hash_during_move).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn version_1_link_warns_once_and_then_replays_exactly() -> Result<()> {
    // A link in the first format version, whose run splits the range `carts`.
    let token = "MQkJMAkxNTMJMTUzCTIzMzYxMzY5MzcKNzkJcAljYXJ0cwkJY2FydHMtMj_KRHk";
    let (mut browser, _server) =
        open_ranges(&format!("mode=playground&ranges#ranges={token}")).await?;
    browser.wait_for_text(".toast", "timing may differ").await?;
    browser.find("[data-row=carts-2]").await?;
    // Once the URL has been rewritten in format version 2, a reload shows no warning.
    let split = hash(&browser).await?;
    browser.press("Home").await?;
    browser
        .wait_for("return !document.querySelector('[data-row=carts-2]')")
        .await?;
    browser
        .wait_for("return location.hash.startsWith('#ranges=2')")
        .await?;
    reload(&browser).await?;
    browser.find("#ranges").await?;
    browser.press("End").await?;
    wait_for_hash(&browser, &split).await?;
    ensure!(
        browser
            .script("return !document.querySelector('.toast')")
            .await?
            == true
    );
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn write_is_routed_to_its_range_leader() -> Result<()> {
    let (mut browser, _server) = open_paused().await?;
    let letters =
        "return [...document.querySelectorAll('.letter')].map(l => l.textContent).join('')";
    ensure!(script_text(&browser, letters).await? == "abcdefghijklmnopqrstuvwxyz");
    browser.press("w").await?;
    set_field(&browser, "range-key", "kiwi").await?;
    browser.press("Enter").await?;
    browser
        .find(".trip[data-key='kiwi'][data-to='items']")
        .await?;
    browser
        .script("document.getElementById('ranges').focus()")
        .await?;
    // JavaScript for the text of the matching element that is nearest to the animated write.
    let nearest = |css: &str| {
        format!(
            "(() => {{ const at = e => {{ const r = e.getBoundingClientRect(); \
                 return [r.x + r.width / 2, r.y + r.height / 2] }}; \
             const [x, y] = at(document.querySelector('[data-key=kiwi] rect')); \
             const far = e => Math.hypot(at(e)[0] - x, at(e)[1] - y); \
             return [...document.querySelectorAll('{css}')].sort((a, b) => far(a) - far(b))[0].textContent \
             }})()"
        )
    };
    // The write first travels to its key's letter, and then to the range's leader.
    press_until(
        &browser,
        ".",
        "document.querySelector('[data-row=items].written')",
    )
    .await?;
    browser
        .wait_for(&format!("return {} === 'k'", nearest(".letter")))
        .await?;
    // The leader then replicates the write to its two followers.
    let copies = "document.querySelectorAll('[data-key=kiwi] .copy').length === 2";
    press_until(&browser, ".", copies).await?;
    let leader = "document.querySelector('[data-row=items] td:has(.is-leader)').dataset.on";
    browser
        .wait_for(&format!(
            "return {} === 'S' + {leader}",
            nearest(".holder .name")
        ))
        .await?;
    let before = position(&browser).await?;
    browser.click("#speed-menu summary").await?;
    browser.click("#back").await?;
    browser.click("#speed-menu summary").await?;
    ensure!(position(&browser).await? == before - 1);
    // The classes `t1` to `t8` are the colors of Raft terms.
    let terms = "return document.querySelectorAll('#ranges .owner:is(.t1, .t2, .t3, .t4, .t5, .t6, .t7, .t8), .owner :is(.t1, .t2, .t3, .t4, .t5, .t6, .t7, .t8)').length";
    ensure!(
        browser.script(terms).await? == 0,
        "only replicas have the color of a term"
    );
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn split_migrates_keys_and_merge_undoes_it() -> Result<()> {
    let (mut browser, _server) = open_paused().await?;
    for key in ["kiwi", "kale", "lime", "lime"] {
        set_field(&browser, "range-key", key).await?;
        browser.click("#range-write").await?;
        let arrived = format!("document.querySelector('[data-key={key}] .copy')");
        press_until(&browser, ".", &arrived).await?;
    }
    browser.click("[data-row=items] [data-do=Split]").await?;
    // The split creates `items-2`, and migrates the key `lime` to it. `#hand-over` is the panel
    // that shows a migration in progress.
    let is_migrating = "document.querySelector('.trip.handed[data-key=lime][data-to=items-2]')";
    press_until(&browser, ".", is_migrating).await?;
    browser.wait_for_text(".owner.handed", "items-2").await?;
    browser.find("#hand-over [data-do=Abort]").await?;
    browser
        .screenshot(&artifact("playground-split.png"))
        .await?;
    press_until(&browser, "]", "!document.querySelector('#hand-over')").await?;
    browser.click("[data-row=items-2] [data-do=Merge]").await?;
    press_until(
        &browser,
        "]",
        "!document.querySelector('[data-row=items-2]')",
    )
    .await?;
    browser
        .wait_for_text("[data-row=items]", "g \u{2264} key < m")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn playground_controls_work_in_the_ranges_view() -> Result<()> {
    let (mut browser, server) = open_paused().await?;
    browser.press("=").await?;
    browser
        .wait_for_text("#speed-menu summary", "4× slower")
        .await?;
    browser.press("?").await?;
    browser
        .wait_for_text(".dialog", "all keys in order")
        .await?;
    browser.press("Escape").await?;
    browser.click("#ranges-join").await?;
    browser.click("#present").await?;
    browser.find(".wall #ranges [data-holder='4']").await?;
    browser.press("PageDown").await?;
    browser
        .wait_for_text("#told", "S4 joins as a learner")
        .await?;
    browser.press("Escape").await?;
    browser.find("#decisions").await?;
    browser
        .goto(&format!("{}?ranges&view=embed", server.url()))
        .await?;
    browser.find(".article #ranges .trip").await?;
    browser.find("#whole-page").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn range_group_is_labeled_with_node_ids() -> Result<()> {
    let (mut browser, _server) = open_ranges("ranges=partitioned-store").await?;
    press_until(
        &browser,
        "PageDown",
        "document.querySelector('#lesson-do')?.textContent.includes('Split carts')",
    )
    .await?;
    let replica_nodes = "return [...document.querySelectorAll('[data-row=orders] td:has(svg)')]\
        .map(cell => cell.dataset.on).join()";
    let replica_nodes = script_text(&browser, replica_nodes).await?;
    ensure!(
        // The list reads like `2,3,4`. Replica IDs count from 1, so without S1 they cannot all
        // equal the node IDs.
        replica_nodes.len() == 5 && !replica_nodes.contains('1'),
        "{replica_nodes}"
    );
    // The diagram of the range's Raft group must name these nodes, and not the replica IDs.
    let leader = "return document.querySelector('[data-row=orders] td:has(.is-leader)').dataset.on";
    let leader = script_text(&browser, leader).await?;
    browser.click("[data-range='orders']").await?;
    let shows_replica_nodes = format!(
        "return [...document.querySelectorAll('[data-role][data-node]')].map(n => n.dataset.node).join() \
         === '{replica_nodes}' && location.search.includes('group=orders')"
    );
    browser.wait_for(&shows_replica_nodes).await?;
    reload(&browser).await?;
    browser.wait_for(&shows_replica_nodes).await?;
    browser
        .wait_for_text(".situation h2", &format!("S{leader} leads"))
        .await?;
    browser.press(&leader).await?;
    // S1 held a replica once, so the log and the timeline may name it.
    let mentioned_nodes = "return [...new Set(document.querySelector('main').innerText.match(/\\bS\\d/g))]\
        .map(name => name[1]).filter(id => id !== '1').sort().join()";
    ensure!(script_text(&browser, mentioned_nodes).await? == replica_nodes);
    browser.press("x").await?;
    browser
        .find(&format!("[data-node='{leader}'][data-condition='crashed']"))
        .await?;
    browser.click("#range-notice button").await?;
    browser.find("#ranges").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn lesson_has_tasks_and_is_fully_translated() -> Result<()> {
    let (mut browser, _server) = open_ranges("lesson=partitioned-store").await?;
    browser.find(".lesson-view #lesson").await?;
    choose_language(&browser, "de").await?;
    browser
        .wait_for_text("#lesson-do", "Schreibe den Schlüssel zebra")
        .await?;
    browser.click("#lesson-do").await?;
    browser
        .find(".trip[data-key='zebra'][data-to='main']")
        .await?;
    browser
        .wait_for_text("#lesson-do", "Lege den Bereich carts an")
        .await?;
    browser.click("#lesson-do").await?;
    browser.find("[data-range='carts']").await?;
    let english = "const labels = [...document.querySelectorAll('.app [aria-label], .app [title]')]\
        .map(e => `${e.ariaLabel} ${e.title}`).join(' '); \
        return (document.querySelector('.app').innerText + labels)\
        .match(/\\b(the|keys?|range|nodes?|learner|leaving|write|show)\\b/gi)?.join() ?? ''";
    let english = script_text(&browser, english).await?;
    ensure!(english.is_empty(), "{english}");
    // Deviate from the lesson by crashing S3. Returning to the lesson undoes the crash.
    browser.press("3").await?;
    browser.press("x").await?;
    browser.click("#lesson-back").await?;
    browser
        .wait_for("return !document.querySelector('.holder.down')")
        .await?;
    browser.click("#workbench").await?;
    browser.find("#decisions").await?;
    browser.find("#lesson").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn lesson_crashes_a_leader_during_a_split() -> Result<()> {
    let (mut browser, _server) = open_url(Viewport::PHONE, "?lesson=partitioned-store").await?;
    browser.find(".lesson-view #lesson").await?;
    let asks_for_crash = "document.querySelector('#lesson-do')?.textContent.includes('Crash S')";
    press_until(&browser, "PageDown", asks_for_crash).await?;
    browser.wait_for_text(".owner.handed", "goods").await?;
    browser.screenshot(&artifact("lesson-split.png")).await?;
    press_until(
        &browser,
        "PageDown",
        "document.querySelector('[data-standing=over]')",
    )
    .await?;
    browser.find("[data-row=goods] .is-leader").await?;
    browser
        .wait_for("return !document.querySelector('#hand-over')")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn phone_adds_a_range_and_rejects_an_overlap() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::PHONE).await?;
    browser.tap("#settings-open").await?;
    browser.tap("#ranges-open").await?;
    browser.find("#range-name").await?;
    set_field(&browser, "range-name", "zoo").await?;
    let add = "document.getElementById('range-add').click()";
    browser.script(add).await?;
    browser
        .wait_for_text(".toast", "overlaps range carts")
        .await?;
    set_field(&browser, "range-from", "z").await?;
    browser.script(add).await?;
    browser.find("[data-range='zoo']").await?;
    browser
        .wait_for("return document.getElementById('ranges').scrollWidth <= innerWidth")
        .await?;
    browser
        .script("document.getElementById('ranges-close').click()")
        .await?;
    browser.find(".stage").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn a_failed_simulation_opens_as_a_recording() -> Result<()> {
    // It fails because it never reaches the expected counter.
    let script =
        "profile ranges\nseed 1\nat 1000ms Crash 2\nheal 1500ms\nexpect migrations.aborted";
    let script: Script = script.parse().map_err(anyhow::Error::msg)?;
    let json = serde_json::json!(serde_json::to_string(&script.recording())?);
    let (mut browser, _server) = open_paused().await?;
    let drop_file = format!(
        "const data = new DataTransfer(); data.items.add(new File([{json}], 'ranges-1.json')); \
         document.dispatchEvent(new DragEvent('drop', {{cancelable: true, dataTransfer: data}}))"
    );
    browser.script(&drop_file).await?;
    browser
        .wait_for_text("#violation", "profile ranges, seed 1")
        .await?;
    browser
        .wait_for_text(".check-details", "migrations.aborted")
        .await?;
    let crash = "document.querySelector('.streams').textContent.includes('Crash(2)')";
    press_until(&browser, "ArrowLeft", crash).await?;
    browser
        .find("[data-node='2'][data-condition='crashed']")
        .await?;
    browser.ensure_no_console_errors().await
}
