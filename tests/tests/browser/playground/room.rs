//! Windows of many sizes: everything that matters is in sight, nothing lies on anything else, and panels
//! can be resized and closed.

use super::overlap::{overlaps, overlaps_at};
use super::present::turn_to;
use super::visit::{faster, leader, opened, opened_at, opened_with, put, tab};
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, until_true};
use serde_json::json;

/// Laptops, projectors, a tablet held upright, a phone; 720 by 450 is a laptop at 200 %.
const WINDOWS: [(u32, u32); 7] = [
    (1440, 900),
    (1366, 768),
    (1280, 720),
    (800, 500),
    (768, 1024),
    (720, 450),
    (390, 844),
];

/// Whether an element is in the window, and nothing else is above its middle.
async fn is_seen(browser: &Browser, css: &str) -> Result<bool> {
    let script = format!(
        "const e = document.querySelector('{css}'), r = e.getBoundingClientRect(), \
         x = r.left + Math.min(r.width, 200) / 2, y = r.top + Math.min(r.height / 2, 9), \
         top = document.elementFromPoint(x, y); \
         return r.width > 0 && r.bottom > 0 && r.left >= -1 && r.right <= innerWidth + 1 \
            && !!top && (e.contains(top) || top.contains(e))"
    );
    Ok(browser.script(&script).await? == json!(true))
}

#[tokio::test]
async fn seven_nodes_and_a_sentence_fit_into_every_window() -> Result<()> {
    let (mut browser, _server) = opened_with(Viewport::DESK, "&lesson=figure-7").await?;
    browser.find("#lesson .said").await?;
    let mut faults = Vec::new();
    for (width, height) in WINDOWS {
        faults.extend(overlaps_at(&browser, "figure-7", (width, height)).await?);
        for part in [
            "#lesson .said",
            "#lesson-on",
            "#play",
            ".node[data-node=\"4\"] .body",
        ] {
            if !is_seen(&browser, part).await? {
                faults.push(format!("{width}x{height}: {part} is not seen"));
            }
        }
        let wide = browser
            .script("return document.documentElement.scrollWidth")
            .await?;
        if wide != width {
            faults.push(format!("{width}x{height}: the page is {wide} px wide"));
        }
    }
    ensure!(faults.is_empty(), "{}", faults.join("\n"));
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_question_and_the_logs_that_it_is_about_are_in_sight() -> Result<()> {
    let (mut browser, _server) = opened_with(Viewport::DESK, "&lesson=figure-7").await?;
    turn_to(&browser, "these are the seven logs").await?;
    for (width, height, part) in [
        (1366, 768, "[data-row=\"7\"] .cell"),
        (720, 450, "#lesson .ask button:last-of-type"),
        (720, 450, "#lesson-do"),
    ] {
        browser
            .resize(Viewport {
                width,
                height,
                mobile: false,
            })
            .await?;
        until_true(part, async || is_seen(&browser, part).await).await?;
    }
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_partition_with_an_election_overlaps_nothing_in_any_window() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    faster(&browser).await?;
    let old = leader(&browser).await?;
    browser.press(&old.to_string()).await?;
    browser.press("i").await?;
    browser.find(".stage:not(.sliding) .island").await?;
    // An election on one side, so that votes are counted, too.
    browser.press("Shift+t").await?;
    browser.find(".votes").await?;
    browser.press("Space").await?;
    let faults = overlaps(&browser, "election", &WINDOWS).await?;
    ensure!(faults.is_empty(), "{}", faults.join("\n"));
    browser.must_be_quiet().await
}

async fn width(browser: &Browser, css: &str) -> Result<f64> {
    let script = format!(
        "const e = document.querySelector('{css}'); return e ? e.getBoundingClientRect().width : 0"
    );
    browser.script(&script).await?.as_f64().context("a width")
}

#[tokio::test]
async fn panels_are_resized_and_closed_and_stay_so() -> Result<()> {
    let (mut browser, server) = opened(Viewport::DESK).await?;
    let first = width(&browser, ".side-column").await?;
    let (x, y) = browser.middle(".edge.right .grip").await?;
    browser.drag((x, y - 200.0), (x - 80.0, y - 200.0)).await?;
    let is_wider = async || Ok((width(&browser, ".side-column").await? - first - 80.0).abs() < 3.0);
    until_true("wider by dragging", is_wider).await?;
    browser.click(".edge.logs .fold").await?;
    browser.click(".edge.right .fold").await?;
    let closed = "return !document.querySelector('.side-column').checkVisibility()";
    browser.wait_for(closed).await?;
    browser
        .goto(&format!("{}?mode=playground&seed=7", server.url()))
        .await?;
    browser.find("[data-node='1']").await?;
    ensure!(
        browser.script(closed).await? == true,
        "closed the next time, too"
    );
    // What is asked for opens its panel.
    browser.press("w").await?;
    browser
        .wait_for("return document.activeElement.id === 'kv-key'")
        .await?;
    until_true("as wide as before", is_wider).await?;
    ensure!(
        width(&browser, ".logs-card").await? == 0.0,
        "the logs stay closed"
    );
    browser
        .script("document.querySelector('.edge.right .grip').focus()")
        .await?;
    browser.press("ArrowRight").await?;
    until_true("narrower by a key", async || {
        Ok(width(&browser, ".side-column").await? < first + 70.0)
    })
    .await?;
    browser.click(".edge.logs .fold").await?;
    browser
        .wait_for("return document.querySelector('.logs-card').checkVisibility()")
        .await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_lessons_main_button_is_on_a_short_phone_at_every_stop() -> Result<()> {
    let phone = Viewport {
        height: 664,
        ..Viewport::PHONE
    };
    for lesson in ["figure-7", "figure-8", "two-leaders"] {
        let (mut browser, _server) = opened_at(phone, &format!("?lesson={lesson}")).await?;
        until_true("the end of the lesson", async || {
            browser.find("#lesson > .row > button").await?;
            let step = "const button = document.querySelector('#lesson > .row > button'), \
                    {x, y, width, height} = button.getBoundingClientRect(), \
                    seen = button.contains(document.elementFromPoint(x + width / 2, y + height - 2)); \
                document.querySelector('#lesson-do, #lesson-on, #lesson-skip')?.click(); \
                return [seen, button.id]";
            let (seen, id): (bool, String) = serde_json::from_value(browser.script(step).await?)?;
            ensure!(seen, "{lesson}: {id} is off screen");
            Ok(id == "lesson-next")
        })
        .await?;
        browser.must_be_quiet().await?;
    }
    Ok(())
}

#[tokio::test]
async fn figure_seven_has_a_ring_and_no_clients() -> Result<()> {
    let laptop = Viewport {
        width: 1366,
        height: 768,
        mobile: false,
    };
    let (mut browser, _server) = opened_at(laptop, "?lesson=figure-7").await?;
    // Between any two nodes there is room for half of a third.
    let ring = "const discs = [...document.querySelectorAll('.node .body')].map(e => e.getBoundingClientRect()); \
        return !document.querySelector('.client') && discs.length === 7 && discs.every(a => a.width >= 40 \
            && discs.every(b => a === b || Math.hypot(a.x - b.x, a.y - b.y) >= 1.5 * a.width))";
    browser.wait_for(ring).await?;
    browser.click("#workbench").await?;
    browser.find(".playground").await?;
    browser.wait_for(ring).await?;
    browser.screenshot(&artifact("room-figure-7.png")).await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn the_inspector_and_the_diagram_have_room_for_what_matters() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK).await?;
    faster(&browser).await?;
    let leader = leader(&browser).await?;
    browser.press("Space").await?;
    browser.click(".edge.logs .fold").await?;
    browser.press(&leader.to_string()).await?;
    for part in [".peers", ".store"] {
        browser.find(part).await?;
        ensure!(is_seen(&browser, part).await?, "{part} is below the fold");
    }
    // A follower holds its acknowledgement back while it writes.
    let follower = (leader % 5 + 1).to_string();
    put(&browser, 1, leader, "x", "1").await?;
    browser.script("document.activeElement.blur()").await?;
    browser.press(&follower).await?;
    tab(&browser, "node").await?;
    let writes = "if (document.querySelector('[data-field=\"held back\"]')) return true; \
        document.getElementById('forward').click()";
    browser.wait_for(writes).await?;
    let beyond = "const card = document.querySelector('.two-columns').getBoundingClientRect(); \
        return [...document.querySelectorAll('.two-columns dd')].filter(dd => \
            dd.getBoundingClientRect().left + dd.scrollWidth > card.right).map(dd => dd.textContent)";
    let beyond = browser.script(beyond).await?;
    ensure!(beyond == json!([]), "{beyond}");
    browser.press("x").await?;
    let crash = format!("S{follower} crashes.");
    browser.wait_for_text(".why .what", &crash).await?;
    browser.press("Escape").await?;
    browser.wait_for_text(".why .what", &crash).await?;
    browser.press("s").await?;
    let large = "const r = document.querySelector('.spacetime .sheet')?.getBoundingClientRect(); \
        return r?.width > 470 && r?.height > 440";
    browser.wait_for(large).await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn on_a_laptop_the_workbench_has_a_round_ring_beside_seven_whole_logs() -> Result<()> {
    let laptop = Viewport {
        width: 1366,
        height: 768,
        mobile: false,
    };
    let (mut browser, _server) = opened_with(laptop, "&lesson=figure-7").await?;
    turn_to(&browser, "these are the seven logs").await?;
    let round = "const discs = [...document.querySelectorAll('.node .body')].map(e => e.getBoundingClientRect()), \
        spread = side => Math.max(...discs.map(d => d[side])) - Math.min(...discs.map(d => d[side])); \
        return spread('x') < 1.25 * spread('y')";
    browser.wait_for(round).await?;
    for cell in [
        r#"[data-log="7"][data-entry="1"]"#,
        r#"[data-log="5"][data-entry="12"]"#,
    ] {
        ensure!(is_seen(&browser, cell).await?, "{cell} is not seen");
    }
    browser.screenshot(&artifact("room-figure-7.png")).await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_low_window_shows_all_deleted_lines_of_a_rule() -> Result<()> {
    let low = Viewport {
        width: 800,
        height: 500,
        mobile: false,
    };
    let (mut browser, _server) = opened_at(low, "?break=r13-old-term").await?;
    let whole = "const bottom = css => document.querySelector(css).getBoundingClientRect().bottom; \
        return document.querySelectorAll('.source del').length === 3 && bottom('.source') <= bottom('main')";
    browser.wait_for(whole).await?;
    browser.screenshot(&artifact("room-rule.png")).await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn on_a_phone_figure_eight_has_whole_logs_and_names_its_terms() -> Result<()> {
    let (mut browser, _server) = opened_at(Viewport::PHONE, "?lesson=figure-8").await?;
    let whole = "const logs = document.querySelector('.log-scroll'), \
        cell = document.querySelector('.cell')?.getBoundingClientRect(); \
        return cell?.height >= 17 && logs.scrollHeight <= logs.clientHeight \
            && [...document.querySelectorAll('.node > g')].every(node => /term \\d|T\\d/.test(node.textContent))";
    browser.wait_for(whole).await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_lesson_finds_its_size_without_an_error() -> Result<()> {
    let wide = Viewport {
        width: 1440,
        height: 900,
        mobile: false,
    };
    for query in ["?lesson=leader-crash", "?lesson=one-write"] {
        let (mut browser, _server) = opened_at(wide, query).await?;
        browser.find(".node .crown").await?;
        let frames =
            "return new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))";
        browser.script(frames).await?;
        browser.must_be_quiet().await?;
    }
    Ok(())
}
