//! The Ranges view with a simulated cluster.

use super::helpers::{
    choose_language, hash, open_playground, open_url, script_text, set_field, wait_until_uncovered,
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

/// Adds a sixth node, and steps through the notable events until a replica is being moved.
async fn run_until_a_replica_moves(browser: &Browser) -> Result<()> {
    browser.click("#ranges-join").await?;
    press_until(browser, "]", "document.querySelector('#ranges .move')").await
}

/// Writes a key with the action bar, and steps until the client has its response.
async fn write(browser: &Browser, key: &str) -> Result<()> {
    let fill = format!(
        "const field = document.querySelector('.action-bar [name=key]'); field.value = '{key}'; \
         field.dispatchEvent(new Event('input', {{bubbles: true}}))"
    );
    browser.script(&fill).await?;
    browser.press("w").await?;
    let is_written =
        format!("document.querySelector('.requester')?.textContent.includes('wrote {key}')");
    press_until(browser, ".", &is_written).await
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
    browser.click("#tab-manage").await?;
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
        .wait_for_text(".feed", "has 3 replicas, while S6 has 0")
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
        .wait_for("return !document.querySelector('[data-holder=\"6\"]')")
        .await?;
    browser.press("2").await?;
    browser.press("x").await?;
    browser
        .wait_for_text("[data-holder='2']", "crashed")
        .await?;
    browser.find("#branch").await?;
    browser.wait_for_text(".toast", "New branch").await?;
    browser.click("#undo").await?;
    browser.find("[data-holder='2']:not(.down)").await?;
    browser.press("End").await?;
    wait_for_hash(&browser, &hash_during_move).await?;

    // A truncated link shows an error and starts a new run.
    browser.goto(&format!("{}?lessons", server.url())).await?;
    browser.goto(&link[..link.len() - 3]).await?;
    browser
        .wait_for_text(".toast", "This run is damaged")
        .await?;
    browser.find("[data-holder='3']").await?;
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
    browser.find("[data-group=carts-2]").await?;
    // Once the URL has been rewritten in the current format, a reload shows no warning.
    let split = hash(&browser).await?;
    browser.press("Home").await?;
    browser
        .wait_for("return !document.querySelector('[data-group=carts-2]')")
        .await?;
    browser
        .wait_for("return location.hash.startsWith('#ranges=3')")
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
async fn write_drops_onto_the_axis_and_replicates_within_its_column() -> Result<()> {
    let (mut browser, _server) = open_paused().await?;
    let bounds =
        "return [...document.querySelectorAll('.bound')].map(b => b.textContent).sort().join('')";
    ensure!(script_text(&browser, bounds).await? == "agmsw");
    let owners =
        "return [...document.querySelectorAll('.interval')].map(i => i.dataset.owner).join()";
    ensure!(script_text(&browser, owners).await? == "main,carts,items,orders,users,main");
    write(&browser, "kiwi").await?;
    browser.wait_for_text(".feed", "has committed").await?;
    browser
        .script("document.querySelector('.feed .show-steps[aria-expanded=false]')?.click()")
        .await?;
    browser
        .wait_for_text(".feed", "sorts between g and m")
        .await?;
    browser.find("[data-group=items].selected").await?;
    browser
        .find(".group-log .cell.committed[title*='kiwi=1']")
        .await?;
    // Rewind to the tick in which the client got its response, and then compare the copies with
    // the replicas.
    let line = "[...document.querySelectorAll('.feed .sentence')].find(line => line.textContent.includes('has committed'))";
    browser.script(&format!("{line}.click()")).await?;
    let nodes = |css: &str, name: &str| {
        format!("[...document.querySelectorAll('{css}')].map(e => e.dataset.{name}).sort().join()")
    };
    let copies = nodes("[data-key=kiwi][data-to=items] [data-copy]", "copy");
    let replicas = nodes("[data-group=items] [data-on]", "on");
    browser
        .wait_for(&format!(
            "return {copies} === {replicas} && {copies}.length === 5"
        ))
        .await?;
    browser.click(".feed .latest .ask-why").await?;
    browser
        .wait_for_text(".feed .reason.open", "a majority of its own voters")
        .await?;
    browser
        .wait_for_text(".feed .reason.open", "matchIndex")
        .await?;
    browser.click("[data-action=read]").await?;
    press_until(
        &browser,
        "]",
        "document.querySelector('.requester').textContent.includes('read: kiwi=1')",
    )
    .await?;
    write(&browser, "zoo").await?;
    browser.find("[data-group=main].selected").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn faults_appear_in_the_picture_the_headline_and_the_feed() -> Result<()> {
    let (mut browser, _server) = open_paused().await?;
    // S2 leads the selected range, which has its other replicas on S3 and S4.
    browser.click("[data-action=crash]").await?;
    browser
        .wait_for_text(".feed", "S2 crashes. It led orders.")
        .await?;
    browser.press("3").await?;
    browser.click("[data-action=crash]").await?;
    browser.find("[data-group=orders].stuck").await?;
    browser
        .wait_for_text(".situation h2", "no majority")
        .await?;
    browser
        .wait_for("return /no majority/.test(document.querySelector('p[aria-live]').textContent)")
        .await?;
    for node in [2, 3] {
        browser.click(&format!("[data-restart='{node}']")).await?;
        browser
            .wait_for_text(".feed", &format!("S{node} restarts."))
            .await?;
    }
    browser.click("[data-action=partition]").await?;
    browser.click("[data-action=cut-off]").await?;
    browser.find("#ranges .partition").await?;
    browser.click("[data-action=heal]").await?;
    browser
        .wait_for("return !document.querySelector('#ranges :is(.partition, .stuck)')")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn split_divides_a_column_and_merge_undoes_it() -> Result<()> {
    let (mut browser, _server) = open_paused().await?;
    for key in ["kiwi", "kale", "lime"] {
        write(&browser, key).await?;
    }
    browser.press("Home").await?;
    browser.press("End").await?;
    browser.click("[data-do=Split]").await?;
    // `#hand-over` shows a migration in progress.
    press_until(
        &browser,
        ".",
        "document.querySelector('[data-group=items-2].receiving')",
    )
    .await?;
    browser.find("#hand-over [data-do=Abort]").await?;
    browser
        .screenshot(&artifact("playground-split.png"))
        .await?;
    press_until(&browser, "]", "!document.querySelector('#hand-over')").await?;
    browser.find("[data-group=items].selected").await?;
    browser.click("[data-do=Merge]").await?;
    press_until(&browser, "]", "document.querySelector('#hand-over')").await?;
    press_until(&browser, "]", "!document.querySelector('#hand-over')").await?;
    browser
        .wait_for_text("#group-summary", "g \u{2264} key < m")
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
    browser.find(".wall #ranges [data-holder='6']").await?;
    browser.press("PageDown").await?;
    browser
        .wait_for_text("#told", "S6 joins main as a learner")
        .await?;
    browser.press("Escape").await?;
    browser.find(".feed").await?;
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
    let replica_nodes = "return [...document.querySelectorAll('[data-group=orders] [data-on]')]\
        .map(cell => cell.dataset.on).sort().join()";
    let replica_nodes = script_text(&browser, replica_nodes).await?;
    ensure!(
        // The list reads like `2,3,4`. Replica IDs count from 1, so without S1 they cannot all
        // equal the node IDs.
        replica_nodes.len() == 5 && !replica_nodes.contains('1'),
        "{replica_nodes}"
    );
    // The diagram of the range's Raft group must name these nodes, and not the replica IDs.
    let leader = "return document.querySelector('[data-group=orders] .is-leader').dataset.on";
    let leader = script_text(&browser, leader).await?;
    browser.click("[data-group=orders] .frame").await?;
    browser.find("[data-group=orders].selected").await?;
    browser.click("#group-open").await?;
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
    browser.find("[data-group=carts]").await?;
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
        .wait_for("return !document.querySelector('.node-row.down')")
        .await?;
    browser.click("#workbench").await?;
    browser.find("#tab-manage").await?;
    browser.find("#lesson").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn lesson_crashes_a_leader_during_a_split() -> Result<()> {
    let (mut browser, _server) = open_url(Viewport::PHONE, "?lesson=partitioned-store").await?;
    browser.find(".lesson-view #lesson").await?;
    let asks_for_crash = "document.querySelector('#lesson-do')?.textContent.includes('Crash S')";
    press_until(&browser, "PageDown", asks_for_crash).await?;
    browser.find("[data-group=goods].receiving").await?;
    browser.screenshot(&artifact("lesson-split.png")).await?;
    press_until(
        &browser,
        "PageDown",
        "document.querySelector('[data-standing=over]')",
    )
    .await?;
    browser.find("[data-group=goods] .is-leader").await?;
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
    browser.find("#tab-manage").await?;
    browser
        .script("document.getElementById('tab-manage').click()")
        .await?;
    browser.find("#range-name").await?;
    set_field(&browser, "range-name", "zoo").await?;
    let add = "document.getElementById('range-add').click()";
    browser.script(add).await?;
    browser
        .wait_for_text(".toast", "overlaps range carts")
        .await?;
    set_field(&browser, "range-from", "z").await?;
    browser.script(add).await?;
    browser.find("[data-group=zoo]").await?;
    browser
        .wait_for("return document.getElementById('ranges').scrollWidth <= innerWidth")
        .await?;
    browser
        .script("document.getElementById('ranges-close').click()")
        .await?;
    browser.find("[data-role][data-node]").await?;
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

#[tokio::test]
async fn short_phone_shows_the_newest_sentence_and_its_reason() -> Result<()> {
    let phone = Viewport {
        height: 664,
        ..Viewport::PHONE
    };
    let (mut browser, _server) = open_url(phone, "?ranges").await?;
    browser.tap("[data-action=write]").await?;
    browser.wait_for_text(".feed", "has committed").await?;
    wait_until_uncovered(&browser, ".feed .newest button").await?;
    browser.tap(".feed .newest .show-steps").await?;
    browser.find(".feed .latest .ask-why").await?;
    browser
        .script("document.querySelector('.feed .latest .ask-why').click()")
        .await?;
    wait_until_uncovered(&browser, ".feed .reason.open").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn link_keeps_the_selected_group() -> Result<()> {
    let (mut browser, _server) = super::helpers::open_url(Viewport::DESKTOP, "?ranges").await?;
    browser
        .find("#group")
        .await?
        .select_by_value("carts")
        .await?;
    browser
        .wait_for("return location.search.includes('group=carts')")
        .await?;
    super::helpers::reload(&browser).await?;
    let is_selected = "return document.getElementById('group')?.value === 'carts'";
    browser.wait_for(is_selected).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn reload_with_an_open_range_keeps_the_sharded_run() -> Result<()> {
    let (mut browser, _server) = super::helpers::open_url(Viewport::DESKTOP, "?ranges").await?;
    browser.click("#tab-manage").await?;
    set_field(&browser, "range-name", "zoo").await?;
    set_field(&browser, "range-from", "z").await?;
    browser.click("#range-add").await?;
    browser.find("[data-group=zoo]").await?;
    browser
        .find("#group")
        .await?
        .select_by_value("carts")
        .await?;
    browser.click("#group-open").await?;
    browser
        .wait_for("return location.search.includes('group=carts.')")
        .await?;
    reload(&browser).await?;
    browser.click("#range-notice button").await?;
    browser.find("[data-group=zoo]").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn both_runs_survive_an_opened_range_back_and_reloads() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    browser.press("1").await?;
    browser.press("x").await?;
    let own_run = "[data-node='1'][data-condition=crashed]";
    browser.find(own_run).await?;
    browser.click("#ranges-open").await?;
    browser.click("#tab-manage").await?;
    set_field(&browser, "range-name", "zoo").await?;
    set_field(&browser, "range-from", "z").await?;
    browser.click("#range-add").await?;
    browser.find("[data-group=zoo]").await?;
    let reload_at = async |query: &str| {
        let is_written = format!("return location.search.includes('{query}')");
        browser.wait_for(&is_written).await?;
        reload(&browser).await
    };
    let ways_back = ["button", "reload", "back"];
    let cases = ["zoo", "main"].map(|group| ways_back.map(|way_back| (group, way_back)));
    for (group, way_back) in cases.concat() {
        browser
            .click(&format!("[data-group={group}] .frame"))
            .await?;
        browser.click("#group-open").await?;
        browser.wait_for_text("#range-notice", group).await?;
        if way_back == "reload" {
            reload_at("group=").await?;
        }
        if way_back == "back" {
            browser.script("history.back()").await?;
        } else {
            browser.click("#range-notice button").await?;
        }
        browser.find("[data-group=zoo]").await?;
        if way_back == "reload" {
            reload_at("ranges").await?;
        }
        browser.click("#ranges-close").await?;
        browser.find(own_run).await?;
        if way_back == "reload" {
            reload_at("mode=playground").await?;
        }
        browser.click("#ranges-open").await?;
        browser.find("[data-group=zoo]").await?;
    }
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn a_migration_can_be_aborted_on_a_phone_in_german() -> Result<()> {
    let (mut browser, _server) = open_paused().await?;
    choose_language(&browser, "de").await?;
    browser.click("[data-group=orders] .frame").await?;
    browser.click("[data-do=Split]").await?;
    press_until(&browser, ".", "document.querySelector('[data-do=Abort]')").await?;
    super::helpers::resize(&browser, 390, 664).await?;
    let is_whole = "return document.querySelector('[data-do=Abort]').getBoundingClientRect().right \
        <= document.querySelector('#hand-over').getBoundingClientRect().right + 1";
    browser.wait_for(is_whole).await?;
    browser.ensure_no_console_errors().await
}
