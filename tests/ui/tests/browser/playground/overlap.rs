//! No two stage elements overlap, for every cluster size, window size and partition.

use super::helpers::{leader, open_stage, put, resize, speed_up, wait_for_outcome};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact};
use serde_json::json;

const WINDOWS: [(u32, u32); 3] = [(1440, 900), (1366, 650), (390, 664)];

/// Lists the pairs of static elements that overlap, and the elements that leave the stage or the window.
///
/// A node is treated as a disc, and every other element as a rectangle. `depth` is how many pixels
/// two elements reach into each other, and `slack` is how much of that an element tolerates.
const OVERLAPS: &str = "
    const parts = [...document.querySelectorAll('.stage :is(.node .halo, .node .label, .island text, .divide .line, '
            + '.hull text, .client, .situation h2, .situation p, .rule-sets, .action-bar > *)')]
        .map(element => {
            const node = element.closest('.node')?.dataset.node, isDisc = element.matches('.halo');
            // On a phone, the buttons are fixed to the window instead of the stage.
            const isFixed = getComputedStyle(element.parentElement).position === 'fixed';
            // The halo is 4 px outside the node.
            return { isDisc, isFixed, box: element.getBoundingClientRect(), slack: isDisc ? 4.5 : 0.5,
                name: isDisc ? 'S' + node : element.textContent || element.getAttribute('class') };
        })
        .filter(part => part.box.width && part.box.height);
    const center = box => [box.x + box.width / 2, box.y + box.height / 2];
    const distance = ([x, y], box) =>
        Math.hypot(Math.max(box.left - x, 0, x - box.right), Math.max(box.top - y, 0, y - box.bottom));
    const depth = (a, b) => {
        if (b.isDisc && !a.isDisc) return depth(b, a);
        if (!a.isDisc) return Math.min(a.box.right - b.box.left, b.box.right - a.box.left,
            a.box.bottom - b.box.top, b.box.bottom - a.box.top);
        if (!b.isDisc) return a.box.width / 2 - distance(center(a.box), b.box);
        const [[ax, ay], [bx, by]] = [center(a.box), center(b.box)];
        return (a.box.width + b.box.width) / 2 - Math.hypot(ax - bx, ay - by);
    };
    return parts.flatMap((a, at) => {
        const stage = document.querySelector(a.isFixed ? 'body' : '.stage').getBoundingClientRect();
        const outside = Math.max(stage.left - a.box.left, a.box.right - stage.right, stage.top - a.box.top,
            a.box.bottom - Math.min(stage.bottom, innerHeight));
        return [...parts.slice(at + 1).filter(b => depth(a, b) > a.slack + b.slack).map(b => `${a.name} overlaps ${b.name}`),
            ...outside > a.slack + 1 ? [`${a.name} is outside the stage`] : []];
    })";

/// Lists the headline, client and button texts that their boxes cut off.
const CLIPPED: &str = "
    return [...document.querySelectorAll('.stage :is(.situation h2, .situation p, .client, .action-bar button)')]
        .filter(box => box.scrollWidth > box.clientWidth + 1 || box.scrollHeight > box.clientHeight + 1)
        .map(box => `${box.textContent} is clipped`)";

/// Steps through 40 events. Returns how many message labels it saw, and those that touched
/// another labeled message or were smaller than 10 pixels.
const STEP_AND_CHECK_MESSAGES: &str = "return (async () => {
    let seen = 0;
    const problems = [];
    for (let step = 0; step < 40; step++) {
        document.body.dispatchEvent(new KeyboardEvent('keydown', { key: '.', bubbles: true }));
        await new Promise(requestAnimationFrame);
        const labeled = [...document.querySelectorAll('.stage [data-flight]:not(.collapsed) > text')].map(text => ({
            name: text.textContent,
            fontSize: parseFloat(getComputedStyle(text).fontSize) * text.getScreenCTM().a,
            box: text.parentElement.querySelector('rect').getBoundingClientRect(),
        }));
        seen += labeled.length;
        labeled.forEach((a, at) => {
            if (a.fontSize < 10) problems.push(`${a.name} is ${a.fontSize} px`);
            for (const b of labeled.slice(at + 1)) {
                const depth = Math.min(a.box.right - b.box.left, b.box.right - a.box.left,
                    a.box.bottom - b.box.top, b.box.bottom - a.box.top);
                if (depth > 0) problems.push(`${a.name} overlaps ${b.name}`);
            }
        });
    }
    return [seen, problems];
})()";

/// Resizes the window, waits for the stage to follow, and describes what overlaps.
pub async fn overlaps_at(
    browser: &Browser,
    state: &str,
    (width, height): (u32, u32),
) -> Result<Option<String>> {
    resize(browser, width, height).await?;
    let laid_out = "const drawing = document.querySelector('.stage:not(.sliding) .board > svg'); \
        if (!drawing) return false; \
        const box = drawing.getBoundingClientRect(), { width, height } = drawing.viewBox.baseVal; \
        return Math.abs(box.width * height / width - box.height) < 1";
    browser.wait_for(laid_out).await?;
    let overlaps = browser.script(OVERLAPS).await?;
    if overlaps == json!([]) {
        return Ok(None);
    }
    let name = format!("overlap-{state}-{width}x{height}");
    browser
        .screenshot(&artifact(&format!("{name}.png")))
        .await?;
    Ok(Some(format!("{name}: {overlaps}")))
}

/// Describes what overlaps in each window size.
pub async fn overlaps(
    browser: &Browser,
    state: &str,
    windows: &[(u32, u32)],
) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for window in windows {
        found.extend(overlaps_at(browser, state, *window).await?);
    }
    Ok(found)
}

/// Like [`overlaps`], and also describes text that is cut off.
async fn overlaps_and_clipping(browser: &Browser, state: &str) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for window in WINDOWS {
        found.extend(overlaps_at(browser, state, window).await?);
        let clipped = browser.script(CLIPPED).await?;
        if clipped != json!([]) {
            found.push(format!("{state} at {window:?}: {clipped}"));
        }
    }
    Ok(found)
}

/// Checks a paused cluster: whole, in each partition, and with a crashed node and two waiting clients.
async fn nothing_overlaps(nodes: u64) -> Result<()> {
    let (mut browser, _server) = open_stage(
        Viewport::DESKTOP,
        &format!("?mode=playground&nodes={nodes}&seed=7"),
    )
    .await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    browser.click("[data-action=write]").await?;
    browser.find(".client[data-outcome=ok]").await?;
    // Once every node knows of the commit, the moment of the pause no longer affects the headline.
    let is_settled = "const nodes = [...document.querySelectorAll('[data-role][data-node]')]; \
        return new Set(nodes.map(node => node.dataset.commit)).size === 1";
    browser.wait_for(is_settled).await?;
    browser.script("document.activeElement.blur()").await?;
    browser.press("Space").await?;
    let mut found = overlaps_and_clipping(&browser, &format!("{nodes}-whole")).await?;
    // The leader alone, and then with as many nodes as a minority can have.
    for size in 1..=nodes / 2 {
        browser.press("h").await?;
        browser
            .wait_for("return !document.querySelector('.island')")
            .await?;
        // P starts a partition with the leader selected. Digits add nodes to its side.
        let others = (1..size).map(|step| ((leader - 1 + step) % nodes + 1).to_string());
        for key in ["p".to_string()]
            .into_iter()
            .chain(others)
            .chain(["Enter".to_string()])
        {
            browser.press(&key).await?;
        }
        browser
            .wait_for_text(".island:not(.quorum)", &size.to_string())
            .await?;
        found.extend(overlaps_and_clipping(&browser, &format!("{nodes}-minority-{size}")).await?);
    }
    // P has also opened the inspector, so these buttons do not resume playback.
    for (action, effect) in [
        ("write", ".client:not([data-outcome=ok])"),
        ("write", ".client + .client"),
        ("crash", ".node.crashed"),
    ] {
        let click = format!("document.querySelector('[data-action={action}]').click()");
        browser.script(&click).await?;
        browser.find(effect).await?;
    }
    found.extend(overlaps_and_clipping(&browser, &format!("{nodes}-crashed-in-partition")).await?);
    browser.press("h").await?;
    browser
        .wait_for("return !document.querySelector('.island')")
        .await?;
    found.extend(overlaps_and_clipping(&browser, &format!("{nodes}-crashed")).await?);
    let label = browser.find("#play").await?.text().await?;
    ensure!(label == "Play", "playback has resumed");
    ensure!(found.is_empty(), "{}", found.join("\n"));
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn nothing_overlaps_with_three_nodes() -> Result<()> {
    nothing_overlaps(3).await
}

#[tokio::test]
async fn nothing_overlaps_with_five_nodes() -> Result<()> {
    nothing_overlaps(5).await
}

#[tokio::test]
async fn nothing_overlaps_with_seven_nodes() -> Result<()> {
    nothing_overlaps(7).await
}

/// The first election of seven nodes, and the broadcast of the winner's no-op.
#[tokio::test]
async fn messages_are_readable_and_do_not_cover_each_other() -> Result<()> {
    let (mut browser, _server) =
        open_stage(Viewport::DESKTOP, "?mode=playground&nodes=7&seed=7").await?;
    speed_up(&browser).await?;
    leader(&browser).await?;
    browser.script("document.activeElement.blur()").await?;
    browser.press("Space").await?;
    for window in WINDOWS {
        browser.press("Home").await?;
        let overlaps = overlaps_at(&browser, "7-start", window).await?;
        ensure!(overlaps.is_none(), "{overlaps:?}");
        let (seen, problems): (u64, Vec<String>) =
            serde_json::from_value(browser.script(STEP_AND_CHECK_MESSAGES).await?)?;
        ensure!(seen > 0 && problems.is_empty(), "{window:?}: {problems:?}");
    }
    browser.ensure_no_console_errors().await
}

/// Imitates a device on which every render is slow, and steps through 40 events without a pause.
/// Returns how many different sets of messages were on the stage.
const STEP_ON_A_SLOW_DEVICE: &str = "return (async () => {
    // Yew yields to the browser whenever this clock has advanced by 16 ms.
    const now = Date.now;
    let delay = 0;
    Date.now = () => now() + (delay += 20);
    const seen = new Set();
    for (let step = 0; step < 40; step++) {
        document.body.dispatchEvent(new KeyboardEvent('keydown', { key: '.', bubbles: true }));
        await new Promise(done => setTimeout(done));
        const messages = [...document.querySelectorAll('.stage [data-flight]')];
        if (messages.length) seen.add(messages.map(message => message.dataset.flight).join());
    }
    Date.now = now;
    return seen.size;
})()";

#[tokio::test]
async fn messages_are_drawn_when_events_arrive_faster_than_renders() -> Result<()> {
    let (mut browser, _server) = open_stage(Viewport::DESKTOP, "?mode=playground&seed=7").await?;
    browser.press("Home").await?;
    let is_at_start = "return document.getElementById('position').dataset.position === '0' \
        && !document.querySelector('.stage [data-flight]')";
    browser.wait_for(is_at_start).await?;
    let sets = browser.script(STEP_ON_A_SLOW_DEVICE).await?;
    ensure!(
        sets.as_u64() > Some(1),
        "the stage showed {sets} sets of messages"
    );
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn keys_are_readable_beside_long_values() -> Result<()> {
    let (mut browser, _server) = open_stage(Viewport::DESKTOP, "?mode=playground&seed=7").await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    for (key, value) in [("user:name", "Maximiliane"), ("city", "Basel")] {
        put(&browser, 1, leader, key, value).await?;
        wait_for_outcome(&browser, value, "ok").await?;
    }
    browser.wait_for_text(".log-states", "=Basel").await?;
    // Keys are complete, and a value is either complete or hidden.
    let is_readable = "const parts = [...document.querySelectorAll('.key-value > span')]; \
        return parts.length > 0 && parts.every(part => \
            part.offsetTop > part.parentNode.firstChild.offsetTop || part.scrollWidth <= part.clientWidth)";
    for window in WINDOWS {
        overlaps_at(&browser, "long-keys", window).await?;
        browser.wait_for(is_readable).await?;
    }
    browser.ensure_no_console_errors().await
}
