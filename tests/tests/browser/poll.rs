//! The poll, with users enabled: the leader is killed, requests are repeated, the keys move between
//! ranges, and each vote counts once.

use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Raftwerk, Viewport, artifact, binary, cluster, free_port};
use serde_json::Value;
use std::process::Command;

/// The first answer to each transaction is lost on its way to the phone, which notices that after `held`.
const LOSE_ANSWERS: &str = "const send = fetch; window.answers = 0;
    window.fetch = async (url, request) => {
        const response = await send(url, request);
        if (url.endsWith('/txn') && response.ok && answers++ % 2 === 0) {
            await window.held;
            throw new Error('lost');
        }
        return response;
    };";

/// With a student's login: reads the question, and then tries what the role must not do.
const OVERSTEP: &str = "const [id, password] = location.hash.slice(1).split('.');
    const headers = { Authorization: 'Basic ' + btoa(`poll-${id}:${password}`) };
    const status = async ([method, path]) => (await fetch('/v1/' + path, { method, headers })).status;
    const question = `kv/poll/${id}/question`;
    const tries = [['GET', question], ['PUT', question], ['GET', 'kv/x'], ['PUT', 'kv/x'], ['GET', 'access']];
    return Promise.all(tries.map(status)).then(all => all.join())";

/// A client without a watch, which learns of a hand-over only from a refusal. Its key counts for no answer.
const WRITER: &str = "return import('/poll/poll.js').then(({ Poll }) => {
    const { student, votes } = new Poll(location.hash.slice(1));
    window.put = () => student.transact({ then: [{ do: 'put', key: votes + 'blind', value: '9' }] });
    return student.discover();
})";

fn as_root(port: u16, line: &str) -> Result<Value> {
    let line = format!("{line} --endpoint :{port} --user root:pw --timeout 60 --json");
    let output = Command::new(binary()?).args(line.split(' ')).output()?;
    ensure!(output.status.success(), "{line}: {output:?}");
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// Enables users. Returns the leader.
fn prepare(port: u16) -> Result<usize> {
    for change in ["add-user root pw", "grant root root", "enable"] {
        as_root(port, &format!("access {change}"))?;
    }
    let leader = as_root(port, "member list")?["leader"].as_u64();
    Ok(leader.context("no leader")?.try_into()?)
}

/// The lecturer asks, and a student votes for the first answer.
async fn begin(port: u16) -> Result<(Browser, Browser)> {
    let wall = Browser::open(Viewport::DESK).await?;
    wall.goto(&format!("http://127.0.0.1:{port}/poll")).await?;
    wall.wait_for("return !login.hidden").await?;
    wall.script("password.value = 'pw'; text.value = '<b>How many?'")
        .await?;
    wall.click("#ask").await?;
    counts(&wall, "0,0,0,0").await?;
    let link = wall
        .wait_for("return code.naturalWidth && link.href")
        .await?;
    let phone = Browser::open(Viewport::PHONE).await?;
    phone.goto(link.as_str().context("no link")?).await?;
    phone.wait_for_text("#question", "<b>How many?").await?;
    phone.tap(".answer").await?;
    counts(&wall, "1,0,0,0").await?;
    Ok((wall, phone))
}

async fn counts(page: &Browser, expected: &str) -> Result<()> {
    let all = "[...document.querySelectorAll('.count')].map(count => count.textContent)";
    page.wait_for(&format!("return {all}.join() === '{expected}'"))
        .await
        .map(drop)
}

/// Waits until the wall shows this node in this state, and a leader.
async fn shows(wall: &Browser, node: usize, state: &str) -> Result<()> {
    wall.wait_for(&format!(
        "const states = [...nodes.children].map(node => node.dataset.state);
        return states[{node} - 1] === '{state}' && states.includes('leader')"
    ))
    .await
    .map(drop)
}

/// The second student goes on voting while the keys go to a range, to another one, and back to `main`.
async fn votes_follow_their_keys(wall: &Browser, phone: &Browser, port: u16) -> Result<()> {
    phone.script("return put()").await?;
    // This vote is executed before the split, and repeated after it.
    phone
        .script("window.held = new Promise(go => window.release = go)")
        .await?;
    phone.tap(".answer:nth-child(4)").await?;
    counts(wall, "1,0,0,1").await?;
    for change in [
        "add low poll/..poll0",
        "split low poll/0 --new high",
        "remove high",
    ] {
        as_root(port, &format!("range {change}"))?;
        phone.script("release(); return put()").await?;
        if change.starts_with("add") {
            phone.tap(".answer:nth-child(3)").await?;
            counts(wall, "1,0,1,0").await?;
        }
    }
    phone.tap(".answer:nth-child(1)").await?;
    counts(wall, "2,0,0,0").await?;
    counts(phone, "2,0,0,0").await?;
    ensure!(phone.script("return error.textContent").await? == "");
    let list = as_root(port, "list poll/")?;
    let items = list["items"].as_array().context("no keys")?;
    let writes: u64 = items.iter().filter_map(|it| it["version"].as_u64()).sum();
    ensure!(
        writes == 11,
        "not a question, six votes and four puts: {list}"
    );
    Ok(())
}

#[tokio::test]
async fn the_poll_outlives_the_leader_that_served_it() -> Result<()> {
    let (mut nodes, ports) = cluster()?;
    let leader = prepare(ports[0])?;
    let (wall, phone) = begin(ports[leader - 1]).await?;
    ensure!(phone.script(OVERSTEP).await? == "200,403,403,403,403");
    // Another student.
    phone
        .script("localStorage.clear(); location.reload()")
        .await?;
    phone.wait_for_text("#total", "Tap your answer").await?;
    phone.script(LOSE_ANSWERS).await?;
    phone.script(WRITER).await?;
    shows(&wall, leader, "leader").await?;
    nodes.kill(leader as u64);
    shows(&wall, leader, "no contact").await?;
    phone.tap(".answer:nth-child(3)").await?;
    phone.tap(".answer:nth-child(2)").await?;
    phone.wait_for("return answers === 4").await?;
    counts(&wall, "1,1,0,0").await?;
    counts(&phone, "1,1,0,0").await?;
    wall.wait_for("return link.origin !== location.origin && code.complete && code.naturalWidth")
        .await?;
    wall.screenshot(&artifact("poll-wall.png")).await?;
    phone.screenshot(&artifact("poll-phone.png")).await?;
    let boxes = "const [bars, ring] = [answers, nodes].map(part => part.getBoundingClientRect());";
    wall.wait_for(&format!(
        "{boxes} return ring.left >= bars.right && ring.top < bars.bottom"
    ))
    .await?;
    wall.resize(Viewport::PHONE).await?;
    wall.wait_for(&format!("{boxes} return ring.top >= bars.bottom"))
        .await?;
    wall.screenshot(&artifact("poll-wall-narrow.png")).await?;
    wall.resize(Viewport::DESK).await?;
    let survivor = ports[leader % 3];
    let revision = &as_root(survivor, "list")?["revision"];
    ensure!(
        revision == 5,
        "a question and three votes lead to revision 5, not {revision}"
    );
    votes_follow_their_keys(&wall, &phone, survivor).await?;

    wall.click("#next").await?;
    wall.click("#end").await?;
    phone.wait_for_text("#question", "has ended").await
}

#[tokio::test]
async fn play_shares_the_poll_but_not_its_faults() -> Result<()> {
    let (port, shared) = (free_port()?, free_port()?);
    let line = format!(
        "play --no-open --nodes 3 --data {{dir}}/data --port {port} --share 127.0.0.1:{shared}"
    );
    let _play = Raftwerk::start(&Vec::from_iter(line.split(' ')))?;
    let leader = prepare(port)?;
    let (wall, phone) = begin(shared).await?;
    let fault = |fault: &str| {
        let request = format!(
            "{{method: 'POST', body: JSON.stringify({{fault: '{fault}', node: {leader}}})}}"
        );
        format!("return fetch('/v1/chaos', {request}).then(answer => answer.ok)")
    };
    ensure!(phone.script(&fault("crash")).await? == false);
    wall.goto(&format!("http://127.0.0.1:{port}/healthz"))
        .await?;
    // The node itself has to obey the first.
    for name in ["time_out", "crash"] {
        ensure!(wall.script(&fault(name)).await? == true, "{name}");
    }
    phone.tap(".answer:nth-child(2)").await?;
    counts(&phone, "0,1,0,0").await
}
