//! The stage of a cluster that was started as in the README, without fault injection.

use crate::playground::helpers::wait_until_uncovered;
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Raftwerk, Viewport, cli, free_port, until};

/// Starts the nodes `alpha`, `beta` and `gamma`, and opens the console of `alpha`, which leads.
async fn open() -> Result<(Vec<Raftwerk>, String, Browser)> {
    let browser = Browser::open(Viewport::DESKTOP).await?;
    let first = free_port()?;
    let url = format!("http://127.0.0.1:{first}");
    let mut nodes = Vec::new();
    for flags in [
        format!("--name alpha --listen :{first} --bootstrap"),
        format!("--name beta --listen :{} --join :{first}", free_port()?),
        format!("--name gamma --listen :{} --join :{first}", free_port()?),
    ] {
        let line = format!(
            "node --data {{dir}}/data --election-ms-min 2000 --election-ms-max 3000 {flags}"
        );
        nodes.push(Raftwerk::start(&Vec::from_iter(line.split(' ')))?);
    }
    until("three voters", async || {
        let members = cli(&url, &["member", "list"]).ok();
        Ok(members.filter(|members| members.matches("voter").count() == 3))
    })
    .await?;
    browser.goto(&url).await?;
    browser.wait_for_text("#live-status", "3 of 3").await?;
    // The key's width moves the Read button.
    wait_for_key(&browser, "demo/x").await?;
    Ok((nodes, url, browser))
}

/// The page suggests a key only once it has checked that the key is free.
pub async fn wait_for_key(browser: &Browser, key: &str) -> Result<()> {
    let script =
        format!("return document.querySelector('.action-bar [name=key]')?.value === '{key}'");
    browser.wait_for(&script).await.map(drop)
}

/// Clicks a button in the feed row with this text. Other rows can arrive at any time and move that
/// row, so it is found and clicked in one step.
async fn click_in_row(browser: &Browser, button: &str, text: &str) -> Result<()> {
    let script = format!(
        "const button = [...document.querySelectorAll('.feed {button}')] \
            .find(button => button.closest('li').textContent.includes('{text}')); \
         button?.click(); return !!button"
    );
    browser.wait_for(&script).await.map(drop)
}

async fn replay_cell(browser: &Browser, text: &str) -> Result<()> {
    browser
        .click(&format!(".cell.committed[data-log='2'][title*='{text}']"))
        .await?;
    browser.click("#replay-write").await
}

async fn expect_replay(browser: &Browser, title: &str) -> Result<()> {
    browser.wait_for_text("#replay-title", title).await?;
    // The note about the buttons is not squeezed into a column between them.
    browser
        .wait_for("return !(document.getElementById('acts-on-present')?.offsetHeight > 44)")
        .await?;
    browser.click("#replay-close").await
}

#[tokio::test]
async fn writes_and_a_failover_are_replayed_after_the_serving_leader_dies() -> Result<()> {
    let (mut nodes, url, browser) = open().await?;
    browser
        .wait_for_text("[data-label='1']", "alpha, leader")
        .await?;
    browser.click("[data-action=write]").await?;
    browser.click("#confirm").await?;
    click_in_row(&browser, ".replay-election", "You wrote demo/x").await?;
    expect_replay(&browser, "The write committed").await?;

    cli(&url, &["put", "city", "Basel"])?;
    browser
        .wait_for(
            "const label = document.querySelector('.cell[title*=Basel] > span'); \
        return !!label && label.scrollWidth <= label.clientWidth",
        )
        .await?;
    replay_cell(&browser, "Basel").await?;
    expect_replay(&browser, "The write committed").await?;

    // The first requests for the failover's replay fail, as on a busy host.
    let fail = "const real = fetch; let failures = 3; \
        window.fetch = (url, init) => url.includes('v1/past?max_age') && failures-- > 0 \
            ? Promise.resolve(new Response('', {status: 503})) : real(url, init)";
    browser.script(fail).await?;
    nodes[0].process().kill()?;
    browser.wait_for_text(".feed", "This page now uses").await?;
    browser
        .wait_for_text(".feed", "S1 (alpha) went down")
        .await?;
    browser
        .wait_for_text(".situation h2", "took over in")
        .await?;
    browser.click("#replay-failover").await?;
    expect_replay(&browser, "Failover took").await?;
    replay_cell(&browser, "Basel").await?;
    expect_replay(&browser, "as the followers saw it").await
}

#[tokio::test]
async fn a_result_is_visible_beside_any_panel_and_at_any_size() -> Result<()> {
    let (_nodes, _, browser) = open().await?;
    let is_visible = |text: &str| {
        format!(
            "const result = document.getElementById('own-result'); \
             if (!result?.textContent.includes('{text}')) return false; \
             const box = result.getBoundingClientRect(); \
             return result.contains(document.elementFromPoint(box.x + 20, box.bottom - 4))"
        )
    };
    browser.click("#tab-node").await?;
    browser.click("[data-action=write]").await?;
    browser.click("#confirm").await?;
    browser.wait_for(&is_visible("You wrote demo/x=1")).await?;
    browser.click("#tab-events").await?;
    browser.click("[data-action=read]").await?;
    let has_read = is_visible("You read demo/x: 1");
    browser.wait_for(&has_read).await?;
    browser.resize(Viewport::PHONE).await?;
    browser.wait_for(&has_read).await.map(drop)
}

#[tokio::test]
async fn legend_names_every_mark_on_a_short_phone() -> Result<()> {
    let (_nodes, _, browser) = open().await?;
    browser.click("#tab-node").await?;
    browser.wait_for_text(".legend", "matchIndex").await?;
    let phone = Viewport {
        height: 664,
        ..Viewport::PHONE
    };
    browser.resize(phone).await?;
    browser.find(".narrow").await?;
    wait_until_uncovered(&browser, ".legend span:not(:has(.committed))").await
}

#[tokio::test]
async fn a_slow_request_does_not_cancel_a_replay() -> Result<()> {
    let (_nodes, _, browser) = open().await?;
    browser.script("const send = fetch; window.fetch = (path, init) => \
        new Promise(done => setTimeout(done, path.includes('v1/past') ? 2500 : 0)).then(() => send(path, init))").await?;
    browser.click("[data-action=read]").await?;
    click_in_row(&browser, ".replay-election", "You read demo/x").await?;
    expect_replay(&browser, "read").await
}

#[tokio::test]
async fn a_ranges_stage_writes_its_own_keys_and_transfers_its_leadership() -> Result<()> {
    let (_nodes, url, browser) = open().await?;
    cli(&url, &["range", "add", "users", "--prefix", "users/"])?;
    browser
        .goto(&format!("{url}/?mode=live&group=users"))
        .await?;
    let leader = "document.querySelector('[data-node][data-role=leader]')?.dataset.node";
    browser.wait_for(&format!("return !!{leader}")).await?;
    wait_for_key(&browser, "users/demo/x").await?;
    browser.click("[data-action=write]").await?;
    browser.click("#confirm").await?;
    browser
        .find(".cell.committed[title*='users/demo/x']")
        .await?;
    browser
        .wait_for_text(".feed", "You wrote users/demo/x")
        .await?;
    let first = browser.script(&format!("return {leader}")).await?;
    browser.click("[data-action=transfer]").await?;
    browser
        .wait_for(&format!("return ({leader} ?? {first}) !== {first}"))
        .await?;

    let has_no_banner = "return !document.querySelector('#show-main')";
    browser.click("#tab-data").await?;
    browser.wait_for(has_no_banner).await?;
    browser.click("#tab-cluster").await?;
    browser.click("#show-main").await?;
    wait_for_key(&browser, "demo/x").await?;

    // Metrics describes all nodes, and not only those of the range.
    let range = format!("{url}/?mode=live&group=users");
    browser.goto(&range).await?;
    browser.find("#show-main").await?;
    browser.click("#tab-metrics").await?;
    browser.wait_for(has_no_banner).await?;

    browser.goto(&range).await?;
    wait_for_key(&browser, "users/demo/x").await?;
    cli(&url, &["range", "remove", "users"])?;
    browser
        .wait_for_text(".toast", "users was merged or removed")
        .await?;
    browser.wait_for_text("#live-status", "3 of 3").await
}

#[tokio::test]
async fn the_feed_has_one_sentence_for_each_change() -> Result<()> {
    let (mut nodes, url, browser) = open().await?;
    browser
        .wait_for_text(".feed", "A majority is now 2 of 3")
        .await?;
    for text in [
        "S1 (alpha) creates the cluster",
        "(beta) joins from 127.0.0.1:",
    ] {
        browser.wait_for_text(".feed", text).await?;
    }
    browser
        .wait_for("return document.querySelectorAll('.feed li').length <= 6")
        .await?;
    browser.wait_for_text(".logs", "3 voters").await?;

    let line = format!(
        "node --data {{dir}}/data --listen :{} --join {url}",
        free_port()?
    );
    nodes.push(Raftwerk::start(&Vec::from_iter(line.split(' ')))?);
    browser.wait_for_text(".feed", "S4 joins").await?;
    nodes[3].process().kill()?;
    until("the removal", async || {
        Ok(cli(&url, &["member", "remove", "4"]).ok())
    })
    .await?;
    browser.wait_for_text(".feed", "S4 is removed").await?;
    browser
        .wait_for("return !document.querySelector('[data-node=\"4\"]')")
        .await?;
    click_in_row(&browser, ".show-steps", "S4 is removed").await?;
    browser.wait_for_text(".feed .episode", "committed").await
}

#[tokio::test]
async fn the_buttons_protect_a_production_cluster() -> Result<()> {
    let (_nodes, url, browser) = open().await?;
    browser.click("[data-action=crash]").await?;
    browser.wait_for_text(".toast", "--enable-chaos").await?;

    cli(&url, &["put", "demo/x", "mine"])?;
    cli(&url, &["put", "demo/x2", "2"])?;
    browser.goto(&url).await?;
    wait_for_key(&browser, "demo/x3").await?;
    browser.click("[data-action=write]").await?;
    browser.click("#confirm").await?;
    browser.wait_for_text(".feed", "You wrote demo/x3").await?;
    ensure!(cli(&url, &["get", "demo/x"])? == "mine");
    ensure!(cli(&url, &["get", "demo/x2"])? == "2");

    // The page may replace its own value, but not that of a page at another address.
    browser.goto(&url).await?;
    wait_for_key(&browser, "demo/x3").await?;
    browser.goto(&url.replace("127.0.0.1", "localhost")).await?;
    wait_for_key(&browser, "demo/x4").await
}

#[tokio::test]
async fn enter_reads_a_typed_key_and_write_needs_a_typed_value() -> Result<()> {
    let (_nodes, url, browser) = open().await?;
    cli(&url, &["put", "db/host", "db1"])?;
    browser.click("#arm").await?;
    fill(&browser, ".pair [name=key]", "db/host").await?;
    browser.press("Enter").await?;
    browser
        .wait_for_text(".feed", "You read db/host: db1")
        .await?;
    browser.click("[data-action=write]").await?;
    browser.wait_for_text(".toast", "Type a value").await?;
    ensure!(cli(&url, &["get", "db/host"])? == "db1");

    fill(&browser, ".pair [name=value]", "2").await?;
    browser.press("Enter").await?;
    browser
        .wait_for_text(".feed", "You wrote db/host=2")
        .await?;
    fill(&browser, "#kv-read", "stale").await?;
    browser.click("[data-action=read]").await?;
    browser.wait_for_text(".feed", "ms old").await
}

/// Focuses a field, and enters a value.
pub async fn fill(browser: &Browser, field: &str, value: &str) -> Result<()> {
    let script = format!(
        "const field = document.querySelector('{field}'); field.focus(); field.value = '{value}'; \
         for (const kind of ['input', 'change']) field.dispatchEvent(new Event(kind, {{bubbles: true}}))"
    );
    browser.script(&script).await.map(drop)
}
