//! The classroom poll with authentication enabled. Each vote counts exactly once, even when the
//! leader is killed, requests are retried, and keys migrate between ranges.

use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Raftwerk, Viewport, artifact, binary, cluster, free_port};
use serde_json::Value;
use std::process::Command;

/// Drops the first response to each transaction. The phone sees the failure once `window.held`
/// resolves.
const DROP_RESPONSES: &str = "const send = fetch; window.answers = 0;
    window.fetch = async (url, request) => {
        const response = await send(url, request);
        if (url.endsWith('/txn') && response.ok && answers++ % 2 === 0) {
            await window.held;
            throw new Error('lost');
        }
        return response;
    };";

/// With a student's credentials, reads the question and then tries requests that the role forbids.
const PROBE_PERMISSIONS: &str = "const [id, password] = location.hash.slice(1).split('.');
    const headers = { Authorization: 'Basic ' + btoa(`poll-${id}:${password}`) };
    const status = async ([method, path]) => (await fetch('/v1/' + path, { method, headers })).status;
    const question = `kv/poll/${id}/question`;
    const tries = [['GET', question], ['PUT', question], ['GET', 'kv/x'], ['PUT', 'kv/x'], ['GET', 'access']];
    return Promise.all(tries.map(status)).then(all => all.join())";

/// Defines `put()`, which writes through a second client. That client has no watch, so it learns of
/// a key migration only from a rejected request. It votes as the voter "blind" for answer 9, which
/// does not exist and so changes no count.
const WRITER: &str = "return import('/poll/poll.js').then(({ Poll }) => {
    const { student, votes } = new Poll(location.hash.slice(1));
    window.put = () => student.transact({ then: [{ do: 'put', key: votes + 'blind', value: '9' }] });
    return student.discover();
})";

/// Runs a CLI command as root and parses its JSON output.
fn as_root(port: u16, line: &str) -> Result<Value> {
    let line = format!("{line} --endpoint :{port} --user root:pw --timeout 60 --json");
    let output = Command::new(binary()?).args(line.split(' ')).output()?;
    ensure!(output.status.success(), "{line}: {output:?}");
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// Enables authentication, and returns the leader's ID.
fn enable_auth(port: u16) -> Result<usize> {
    for change in ["add-user root pw", "grant root root", "enable"] {
        as_root(port, &format!("access {change}"))?;
    }
    let leader = as_root(port, "member list")?["leader"].as_u64();
    Ok(leader.context("no leader")?.try_into()?)
}

/// Publishes a question and casts one vote for the first answer. Returns the lecturer's and the
/// student's browsers.
async fn start_poll(port: u16) -> Result<(Browser, Browser)> {
    let screen = Browser::open(Viewport::DESKTOP).await?;
    screen
        .goto(&format!("http://127.0.0.1:{port}/poll"))
        .await?;
    // Browsers expose each element as a global named after its ID. These scripts use `login`,
    // `password`, `text`, `link` and `code`, which is the link's QR code.
    screen.wait_for("return !login.hidden").await?;
    screen
        .script("password.value = 'pw'; text.value = '<b>How many?'")
        .await?;
    screen.click("#ask").await?;
    wait_for_counts(&screen, "0,0,0,0").await?;
    let link = screen
        .wait_for("return code.naturalWidth && link.href")
        .await?;
    let phone = Browser::open(Viewport::PHONE).await?;
    phone.goto(link.as_str().context("no link")?).await?;
    phone.wait_for_text("#question", "<b>How many?").await?;
    phone.tap(".answer").await?;
    wait_for_counts(&screen, "1,0,0,0").await?;
    Ok((screen, phone))
}

async fn wait_for_counts(page: &Browser, expected: &str) -> Result<()> {
    let all = "[...document.querySelectorAll('.count')].map(count => count.textContent)";
    page.wait_for(&format!("return {all}.join() === '{expected}'"))
        .await
        .map(drop)
}

/// Waits until the lecturer's screen shows this node in this state, and some leader.
async fn wait_for_node_state(screen: &Browser, node: usize, state: &str) -> Result<()> {
    screen
        .wait_for(&format!(
            "const states = [...nodes.children].map(node => node.dataset.state);
        return states[{node} - 1] === '{state}' && states.includes('leader')"
        ))
        .await
        .map(drop)
}

/// The second student keeps voting while the poll's keys migrate from `main` to the range `low`,
/// then to `high`, and back to `main`. The counts are the votes for each of the four answers.
async fn votes_follow_their_keys(screen: &Browser, phone: &Browser, port: u16) -> Result<()> {
    phone.script("return put()").await?;
    // Hold back the next vote's lost response until `release()` is called. The vote is then applied
    // before the first migration, and retried after it.
    phone
        .script("window.held = new Promise(go => window.release = go)")
        .await?;
    phone.tap(".answer:nth-child(4)").await?;
    wait_for_counts(screen, "1,0,0,1").await?;
    for change in [
        "add low poll/..poll0",
        "split low poll/0 --new high",
        "remove high",
    ] {
        as_root(port, &format!("range {change}"))?;
        phone.script("release(); return put()").await?;
        if change.starts_with("add") {
            phone.tap(".answer:nth-child(3)").await?;
            wait_for_counts(screen, "1,0,1,0").await?;
        }
    }
    phone.tap(".answer:nth-child(1)").await?;
    wait_for_counts(screen, "2,0,0,0").await?;
    wait_for_counts(phone, "2,0,0,0").await?;
    ensure!(phone.script("return error.textContent").await? == "");
    // A key's version counts its writes, so a retry that was applied twice would raise the sum.
    // This function adds three votes and four puts to the question and three earlier votes.
    let list = as_root(port, "list poll/")?;
    let items = list["items"].as_array().context("no keys")?;
    let writes: u64 = items
        .iter()
        .filter_map(|item| item["version"].as_u64())
        .sum();
    ensure!(
        writes == 11,
        "expected one question, six votes and four puts: {list}"
    );
    Ok(())
}

#[tokio::test]
async fn crown_follows_the_range_with_the_votes() -> Result<()> {
    let (_nodes, ports) = cluster()?;
    enable_auth(ports[0])?;
    let (screen, _phone) = start_poll(ports[0]).await?;
    as_root(ports[0], "range add polls poll/..poll0")?;
    for node in 1..=3 {
        as_root(ports[0], &format!("transfer {node} --range polls"))?;
        wait_for_node_state(&screen, node, "leader").await?;
    }
    Ok(())
}

#[tokio::test]
async fn poll_survives_a_leader_crash() -> Result<()> {
    let (mut nodes, ports) = cluster()?;
    let leader = enable_auth(ports[0])?;
    let (screen, phone) = start_poll(ports[leader - 1]).await?;
    // A student may read the question, but not write it, access other keys or list the users.
    ensure!(phone.script(PROBE_PERMISSIONS).await? == "200,403,403,403,403");
    // Clearing the storage makes the phone a new student.
    phone
        .script("localStorage.clear(); location.reload()")
        .await?;
    phone.wait_for_text("#total", "Tap your answer").await?;
    phone.script(DROP_RESPONSES).await?;
    phone.script(WRITER).await?;
    wait_for_node_state(&screen, leader, "leader").await?;
    nodes.kill(leader as u64);
    wait_for_node_state(&screen, leader, "no contact").await?;
    // Each of the two votes is sent twice, because its first response is dropped.
    phone.tap(".answer:nth-child(3)").await?;
    phone.tap(".answer:nth-child(2)").await?;
    // `answers` is the number of responses that `DROP_RESPONSES` has seen.
    phone.wait_for("return answers === 4").await?;
    wait_for_counts(&screen, "1,1,0,0").await?;
    wait_for_counts(&phone, "1,1,0,0").await?;
    // The page came from the killed node, so the link and its QR code must now use another node.
    screen
        .wait_for("return link.origin !== location.origin && code.complete && code.naturalWidth")
        .await?;
    screen.screenshot(&artifact("poll-wall.png")).await?;
    phone.screenshot(&artifact("poll-phone.png")).await?;
    // The cluster diagram is beside the results on a wide screen, and below them on a narrow one.
    let boxes = "const [bars, ring] = [answers, nodes].map(part => part.getBoundingClientRect());";
    screen
        .wait_for(&format!(
            "{boxes} return ring.left >= bars.right && ring.top < bars.bottom"
        ))
        .await?;
    screen.resize(Viewport::PHONE).await?;
    screen
        .wait_for(&format!("{boxes} return ring.top >= bars.bottom"))
        .await?;
    screen.screenshot(&artifact("poll-wall-narrow.png")).await?;
    screen.resize(Viewport::DESKTOP).await?;
    // `ports` is indexed from 0, so this is the node after the killed leader.
    let survivor = ports[leader % 3];
    // An empty store is at revision 1, and each write adds one. A retried vote must add nothing.
    let revision = &as_root(survivor, "list")?["revision"];
    ensure!(
        revision == 5,
        "a question and three votes lead to revision 5, not {revision}"
    );
    votes_follow_their_keys(&screen, &phone, survivor).await?;

    screen.click("#next").await?;
    screen.click("#end").await?;
    phone.wait_for_text("#question", "has ended").await
}

#[tokio::test]
async fn shared_port_serves_the_poll_but_rejects_faults() -> Result<()> {
    let port = free_port()?;
    let shared = free_port()?;
    let line = format!(
        "play --no-open --nodes 3 --data {{dir}}/data --port {port} --share 127.0.0.1:{shared}"
    );
    let _play = Raftwerk::start(&Vec::from_iter(line.split(' ')))?;
    let leader = enable_auth(port)?;
    let (screen, phone) = start_poll(shared).await?;
    let fault = |fault: &str| {
        let request = format!(
            "{{method: 'POST', body: JSON.stringify({{fault: '{fault}', node: {leader}}})}}"
        );
        format!("return fetch('/v1/chaos', {request}).then(answer => answer.ok)")
    };
    // The phone uses the shared port, which rejects faults. The main port accepts them.
    ensure!(phone.script(&fault("crash")).await? == false);
    screen
        .goto(&format!("http://127.0.0.1:{port}/healthz"))
        .await?;
    // The node itself executes `time_out`, while the supervisor executes `crash`.
    for name in ["time_out", "crash"] {
        ensure!(screen.script(&fault(name)).await? == true, "{name}");
    }
    phone.tap(".answer:nth-child(2)").await?;
    wait_for_counts(&phone, "0,1,0,0").await
}

#[tokio::test]
async fn student_needs_no_storage_and_a_hidden_tab_no_connection() -> Result<()> {
    let (_nodes, ports) = cluster()?;
    enable_auth(ports[0])?;
    let (screen, phone) = start_poll(ports[0]).await?;
    let source = "for (const name of ['localStorage', 'sessionStorage'])
            Object.defineProperty(window, name, { get() { throw new Error('blocked') } });
        window.watches = [];
        const send = fetch;
        window.fetch = (url, request) => {
            if (url.includes('/watch')) watches.push(request.signal);
            return send(url, request);
        };
        window.hide = (value) => {
            Object.defineProperty(document, 'hidden', { value, configurable: true });
            document.dispatchEvent(new Event('visibilitychange', { bubbles: true }));
        };";
    let script = serde_json::json!({ "source": source });
    phone
        .devtools("Page.addScriptToEvaluateOnNewDocument", script)
        .await?;
    phone.script("location.reload()").await?;
    phone
        .wait_for("return window.watches?.length && answers.children.length")
        .await?;
    phone.script("hide(true)").await?;
    phone.tap(".answer:nth-child(2)").await?;
    wait_for_counts(&screen, "1,1,0,0").await?;
    let has_no_watch = "return watches.every(signal => signal.aborted)";
    ensure!(phone.script(has_no_watch).await? == true);
    phone.script("hide(false)").await?;
    wait_for_counts(&phone, "1,1,0,0").await
}
