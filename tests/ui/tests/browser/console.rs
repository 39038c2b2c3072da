//! The console of a live cluster: health, charts, tables, and the failover test, which kills the
//! leader under load. Element IDs call the failover test `drill` and a chart `curve`.

use crate::data::{fill, send, wait_for_texts};
use crate::history::{cluster as play, leader};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{
    Browser, Raftwerk, Signal, Viewport, artifact, cli, cluster, free_port, until, until_true,
};
use serde_json::json;
use std::io::{Write, read_to_string};
use std::net::TcpStream;

/// The prefix of the keys that the failover test writes.
const LOAD_PREFIX: &str = ".raftwerk-load/";

/// Opens the Metrics tab and waits until the cluster is healthy.
async fn open(url: &str, viewport: Viewport) -> Result<Browser> {
    let browser = Browser::open(viewport).await?;
    browser.goto(&format!("{url}/?mode=live&metrics")).await?;
    browser.find("#health[data-state='well']").await?;
    Ok(browser)
}

/// Lists the keys that the failover test has written.
fn load_keys(url: &str) -> Result<Vec<String>> {
    let listed = cli(url, &["list", LOAD_PREFIX])?;
    let keys = listed
        .lines()
        .filter_map(|line| line.split_whitespace().next());
    Ok(keys
        .filter(|key| key.starts_with(LOAD_PREFIX))
        .map(String::from)
        .collect())
}

/// Starts the failover test's write load, and returns its keys once there are at least five.
async fn start_load(browser: &Browser, url: &str) -> Result<Vec<String>> {
    browser.click("#load").await?;
    browser.click("#confirm").await?;
    until("some writes", async || {
        Ok(Some(load_keys(url)?).filter(|keys| keys.len() >= 5))
    })
    .await
}

/// Waits until a chart has a point above its baseline. The baseline is at y = 1000, so such a
/// point's y coordinate has at most three digits.
async fn wait_for_chart_data(browser: &Browser, chart: &str) -> Result<()> {
    let script = format!(
        "return [...document.querySelectorAll('{chart} :is(.filled, .p50) .line')] \
         .some(line => /L-?[0-9]+ [0-9]{{1,3}}(?![0-9])/.test(line.getAttribute('d')))"
    );
    browser.wait_for(&script).await.map(drop)
}

#[tokio::test]
async fn failover_test_loses_no_write_and_fits_a_phone() -> Result<()> {
    let (_play, url) = play()?;
    let old_leader = until("a leader", async || Ok(leader(&url).ok())).await?;
    let browser = open(&url, Viewport::PHONE).await?;
    browser.find("#kill:disabled").await?;
    start_load(&browser, &url).await?;
    browser.find("#kill:enabled").await?;
    browser.click("#kill").await?;
    // `#drill` is the failover test. Its state is `kept` if every acknowledged write was read back.
    browser.find("#drill[data-state='kept']").await?;
    let summary = browser.script("return document.getElementById('drill-result').textContent");
    let summary = summary.await?;
    let summary = summary.as_str().context("the result is not a string")?;
    for part in [
        &format!("S{old_leader} crashed, and"),
        "Writes paused for ",
        "None were lost",
    ] {
        ensure!(summary.contains(part), "{summary}");
    }
    ensure!(
        load_keys(&url)?.is_empty(),
        "the load's keys were not deleted"
    );
    let on_one_screen = "drill.scrollIntoView({block: 'nearest'}); \
        return document.documentElement.scrollWidth === 390 && \
        ['#health', '#kill', '#drill-result', '#drill-curve .pause'].every(css => { \
            const box = document.querySelector(css).getBoundingClientRect(); \
            return box.top >= 0 && box.bottom <= document.querySelector('footer').offsetTop })";
    browser.wait_for(on_one_screen).await?;
    browser.screenshot(&artifact("console-phone.png")).await?;

    // A newly opened console has the charts of the surviving nodes, and the event markers.
    browser.resize(Viewport::DESKTOP).await?;
    browser.goto(&format!("{url}/?mode=live&metrics")).await?;
    browser
        .wait_for_text("#health", &format!("S{old_leader} is down"))
        .await?;
    browser.wait_for_text("#health", "One more failure").await?;
    browser.wait_for_text("#nodes .absent", "down").await?;
    for chart in ["requests", "latency", "sync", "store"] {
        let chart = format!("#curve-{chart}");
        wait_for_chart_data(&browser, &chart).await?;
        browser.find(&format!("{chart} .mark.fault")).await?;
        browser.find(&format!("{chart} .mark.leads")).await?;
    }
    browser.screenshot(&artifact("console-down.png")).await?;

    // With one of three nodes down, another kill would lose quorum, so the button is disabled.
    start_load(&browser, &url).await?;
    browser.wait_for_text("#drill", "lose quorum").await?;
    browser.find("#kill:disabled").await?;
    // The suggested remedy restarts the killed node.
    browser.click("#remedy").await?;
    browser.find("#health[data-state='well']").await?;
    let restart = format!("#curve-store .mark.recovery[title*='S{old_leader} back']");
    browser.find(&restart).await?;
    browser.find("#kill:enabled").await.map(drop)
}

#[tokio::test]
async fn suspended_server_is_shown_as_no_contact_and_no_leader() -> Result<()> {
    let (mut play, url) = play()?;
    let browser = open(&url, Viewport::PHONE).await?;
    browser.wait_for_text("#live-status", "3 of 3").await?;
    browser.click("#tab-cluster").await?;
    browser.find(".node .crown").await?;
    browser.wait_for_text(".situation h2", "leads term").await?;
    // Suspend the server, and resume it before reporting any failure.
    play.process().signal(Signal::STOP)?;
    let while_stopped = async {
        browser.wait_for_text("#identity", "No contact").await?;
        let unknown = "return document.querySelector('.situation h2').textContent === 'No contact with any node' \
            && !document.querySelector('.node .crown')";
        browser.wait_for(unknown).await
    };
    let while_stopped = while_stopped.await;
    play.process().signal(Signal::CONT)?;
    while_stopped?;
    browser
        .find("#identity[data-health='Healthy']")
        .await
        .map(drop)
}

#[tokio::test]
async fn failover_test_lists_missing_and_changed_writes() -> Result<()> {
    let (_play, url) = play()?;
    until("a leader", async || Ok(leader(&url).ok())).await?;
    let mut browser = open(&url, Viewport::DESKTOP).await?;
    let keys = start_load(&browser, &url).await?;
    // The load's keys are `{LOAD_PREFIX}{lease}/{number}`. Delete one and overwrite another.
    let (prefix, _) = keys[0].rsplit_once('/').context("the key has no prefix")?;
    let lease = prefix.strip_prefix(LOAD_PREFIX).context("found no lease")?;
    cli(&url, &["del", &format!("{prefix}/2")])?;
    cli(
        &url,
        &["put", &format!("{prefix}/4"), "other", "--lease", lease],
    )?;
    browser.click("#load").await?;
    browser.find("#drill[data-state='lost']").await?;
    browser
        .wait_for_text("#drill-result", "(number 2, 4)")
        .await?;
    ensure!(
        load_keys(&url)?.is_empty(),
        "the load's keys were not deleted"
    );
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn leases_clients_and_folders_are_only_for_root() -> Result<()> {
    let (_play, url) = play()?;
    until_true(
        "a write",
        async || Ok(cli(&url, &["put", "a", "1"]).is_ok()),
    )
    .await?;
    let lease = cli(&url, &["lease", "grant", "600"])?;
    cli(&url, &["put", "alive/<b>web1", "here", "--lease", &lease])?;
    cli(&url, &["access", "add-user", "root", "secret"])?;
    cli(&url, &["access", "grant", "root", "root"])?;
    let mut browser = open(&url, Viewport::DESKTOP).await?;
    browser
        .script("new EventSource('v1/watch?prefix=jobs/')")
        .await?;
    wait_for_texts(
        &browser,
        "#client-loads tbody tr > :is(:first-child, :last-child)",
        &["127.0.0.1", "1"],
    )
    .await?;
    browser.wait_for_text("#leases", "alive/<b>web1").await?;
    browser.wait_for_text("#folders", "alive/").await?;
    browser.find("a#to-poll[href='poll']").await?;
    browser.ensure_no_console_errors().await?;

    // Once authentication is enabled, the supervisor's console needs a login, like that of a node.
    browser.goto(&format!("{url}/?mode=live&metrics")).await?;
    cli(&url, &["access", "enable"])?;
    browser.sign_in("root", "secret").await?;
    // The node count comes from the event stream.
    browser.find("#live-status").await?;
    browser.find("#sign-out").await?;
    browser.click("#tab-metrics").await?;
    browser.wait_for_text("#leases", "alive/<b>web1").await?;
    browser
        .script("new EventSource('v1/watch?prefix=jobs/')")
        .await?;
    browser.wait_for_text("#busiest tbody", "root").await
}

#[tokio::test]
async fn largest_folders_span_ranges_and_show_their_limits() -> Result<()> {
    let (nodes, _) = cluster()?;
    let url = nodes.url(1);
    let add = ["range", "add", "late", "shop/m..t"];
    until_true("a range", async || Ok(cli(&url, &add).is_ok())).await?;
    for (key, bytes) in [
        ("blog/a", 4),
        ("shop/<b>/a", 90),
        ("shop/z", 294),
        ("top", 47),
    ] {
        cli(&url, &["put", key, &"v".repeat(bytes)])?;
    }
    let mut browser = open(&url, Viewport::PHONE).await?;
    let limit = r#"{"do": "limit_bytes", "prefix": "blog/", "bytes": 20}"#;
    send(&browser, "POST", "v1/access", &format!("'{limit}'")).await?;
    let cells = "#folder-sizes tbody :is(th, td:last-child)";
    let all = ["shop/", "400 B", "top", "50 B", "blog/", "10 Blimit 20 B"];
    wait_for_texts(&browser, cells, &all).await?;
    browser.click("#folder-sizes .folder button").await?;
    wait_for_texts(&browser, cells, &["z", "300 B", "<b>/", "100 B"]).await?;
    let fits = "return [...document.querySelectorAll(':is(#busiest, #folders) > div')] \
        .every(list => list.scrollWidth <= list.clientWidth)";
    browser.wait_for(fits).await?;
    browser.click("#folder-sizes .path button").await?;
    wait_for_texts(&browser, cells, &all).await?;
    browser.ensure_no_console_errors().await?;

    // A single key opens in Data, which has the same sizes.
    browser.resize(Viewport::DESKTOP).await?;
    browser
        .click("#folder-sizes tbody tr:not(.folder) button")
        .await?;
    browser.wait_for_text("#data-title", "top").await?;
    wait_for_texts(
        &browser,
        ".keys .size",
        &["10 bytes", "400 bytes", "460 bytes"],
    )
    .await?;

    // A rejected write names its limit.
    browser.click("#data-arm").await?;
    browser.click(".data .new").await?;
    fill(&browser, "data-name", "blog/b").await?;
    fill(&browser, "data-value", "longer than the limit").await?;
    browser.click("#data-save:enabled").await?;
    let rejection = "The prefix \"blog/\" is limited to 20 bytes";
    browser.wait_for_text("#data-conflict", rejection).await
}

/// A suspended peer makes each metrics request wait for a second, so that the requests overlap.
#[tokio::test]
async fn excess_metrics_requests_are_rejected_and_the_console_recovers() -> Result<()> {
    let (nodes, ports) = cluster()?;
    let browser = open(&format!("http://127.0.0.1:{}", ports[0]), Viewport::DESKTOP).await?;
    nodes.signal(3, Signal::STOP);
    let call = |_| -> Result<TcpStream> {
        let mut stream = TcpStream::connect(("127.0.0.1", ports[0]))?;
        stream.write_all(b"GET /v1/figures HTTP/1.0\r\nHost: localhost\r\n\r\n")?;
        Ok(stream)
    };
    until_true(
        "some requests succeed and others are rejected",
        async || {
            let calls = (0..40).map(call).collect::<Result<Vec<_>>>()?;
            let responses = calls.into_iter().map(read_to_string);
            let responses = responses.collect::<Result<Vec<_>, _>>()?;
            let any_contains = |text| responses.iter().any(|answer| answer.contains(text));
            Ok(any_contains(" 200 OK") && any_contains("too many concurrent statistics"))
        },
    )
    .await?;
    nodes.signal(3, Signal::CONT);
    browser.find("#health[data-state='well']").await.map(drop)
}

#[tokio::test]
async fn node_console_lists_nodes_ranges_and_alarms() -> Result<()> {
    let (mut nodes, ports) = cluster()?;
    let url = format!("http://127.0.0.1:{}", ports[0]);
    let add = ["range", "add", "users", "u..v"];
    until_true("a range", async || Ok(cli(&url, &add).is_ok())).await?;
    cli(&url, &["put", "user/1", "Ada"])?;
    let browser = open(&url, Viewport::DESKTOP).await?;
    let rows = |table: &str| {
        format!(
            "const rows = [...document.querySelectorAll('{table} tbody tr')] \
             .map(row => [...row.cells].map(cell => cell.textContent));"
        )
    };
    // The columns are name, role, address, version, lag, used disk space, free disk space and
    // memory.
    let lists_all_nodes = "return rows.length === 3 && rows.filter(row => row[1] === 'leader').length === 1 \
        && rows.every(row => row[2].startsWith('127.0.0.1:') && /^[0-9]/.test(row[3]) \
            && row[4] === '0' && row.slice(5, 7).every(size => size.endsWith('B')))";
    browser
        .wait_for(&(rows("#nodes") + lists_all_nodes))
        .await?;
    let shows_range_load = "fetch('v1/kv/user/1', {method: 'PUT', body: 'Ada'}); \
        return rows.some(row => row[0] === 'users' && row[2] === '1' && row[4] !== '0')";
    browser
        .wait_for(&(rows("#range-figures") + shows_range_load))
        .await?;
    browser.find("#drill:has(#kill) #load").await?;

    // A NOSPACE alarm is critical, and the console shows the command that clears it.
    let raise = "return fetch('v3/maintenance/alarm', {method: 'POST', body: JSON.stringify( \
        {action: 'ACTIVATE', memberID: 1, alarm: 'NOSPACE'})}).then(answer => answer.ok)";
    browser.wait_for(raise).await?;
    browser.find("#health[data-state='grave']").await?;
    browser
        .wait_for_text("#health", "raftwerk alarm disarm")
        .await?;
    nodes.kill(3);
    browser
        .wait_for_text("#alarms", "S3 does not respond")
        .await?;
    browser.wait_for_text("#alarms", "NOSPACE").await?;
    browser.screenshot(&artifact("console-alarms.png")).await
}

#[tokio::test]
async fn node_console_reports_the_outage_of_a_manual_kill() -> Result<()> {
    let (mut nodes, ports) = cluster()?;
    let url = |node: usize| format!("http://127.0.0.1:{}", ports[node - 1]);
    let old_leader = until("a leader", async || Ok(leader(&url(1)).ok())).await?;
    let old_leader = usize::try_from(old_leader)?;
    // Open a follower's console, so that it survives when the leader is killed.
    let browser = open(&url(old_leader % 3 + 1), Viewport::DESKTOP).await?;
    let ranges = "return [...document.querySelectorAll('button')].filter(b => b.innerText === 'Ranges').length";
    ensure!(
        browser.script(ranges).await? == 1,
        "expected exactly one Ranges button"
    );
    browser
        .wait_for_text("#drill-result", "start the load first")
        .await?;
    start_load(&browser, &url(old_leader)).await?;
    browser
        .wait_for_text("#drill-result", "Now crash it")
        .await?;
    browser.screenshot(&artifact("console-by-hand.png")).await?;
    nodes.kill(old_leader as u64);
    browser
        .wait_for_text("#drill-result", "Writes paused for")
        .await?;
    browser
        .wait_for_text("#drill-result", "None were lost")
        .await
}

#[tokio::test]
async fn the_lock_guards_client_writes_and_the_load() -> Result<()> {
    let (_play, url) = play()?;
    until_true("a write", async || {
        Ok(cli(&url, &["put", "x", "precious"]).is_ok())
    })
    .await?;
    let browser = open(&url, Viewport::DESKTOP).await?;
    // While changes are locked, a write needs confirmation. The second Enter dismisses the dialog,
    // so nothing is sent.
    browser.click("#tab-cluster").await?;
    browser.find(".pair").await?;
    crate::own_nodes::fill(&browser, ".pair [name=key]", "x").await?;
    crate::own_nodes::fill(&browser, ".pair [name=value]", "1").await?;
    browser.press("Enter").await?;
    browser.wait_for_text(".confirmation", "put x=1").await?;
    browser.press("Enter").await?;
    browser
        .wait_for_text(".page:not([inert]) #arm", "Unlock changes")
        .await?;
    browser.click("#tab-metrics").await?;
    start_load(&browser, &url).await?;
    // Locking again stops the load.
    browser.click("#arm").await?;
    browser.find("#drill[data-state='kept']").await?;
    ensure!(cli(&url, &["get", "x"])? == "precious");
    Ok(())
}

#[tokio::test]
async fn a_production_console_has_no_fault_controls() -> Result<()> {
    let address = format!("127.0.0.1:{}", free_port()?);
    let url = format!("http://{address}");
    let line = format!(
        "node --id 1 --data {{dir}}/data --cluster beef --listen {address} --initial-cluster 1={url}"
    );
    let _node = Raftwerk::start(&Vec::from_iter(line.split(' ')))?;
    until("a leader", async || Ok(leader(&url).ok())).await?;
    let mut browser = open(&url, Viewport::DESKTOP).await?;
    browser
        .wait_for("return document.title === 'Healthy · beef · ' + location.host")
        .await?;
    browser.find(&format!("#nodes a[href='{url}']")).await?;
    // Switch the charts to a span of two minutes.
    browser
        .click("#curves .segments button:nth-child(2)")
        .await?;
    browser.wait_for_text("#curve-store .axis", "2:00").await?;
    // There is no failover test (`#drill`), and no button injects a fault.
    ensure!(
        browser
            .script("return !document.querySelector('#drill')")
            .await?
            == true
    );
    browser.click("#tab-cluster").await?;
    browser.find(".logs-card .log-row").await?;
    browser.click(".node .body").await?;
    browser.find("#inspector").await?;
    let buttons = "return [...document.querySelectorAll('.action-bar button:not(.unavailable), #inspector .actions button')]\
        .map(one => one.textContent)";
    let buttons = browser.script(buttons).await?;
    ensure!(
        buttons == json!(["Read", "Write", "Transfer leadership"]),
        "{buttons}"
    );
    browser.ensure_no_console_errors().await
}
