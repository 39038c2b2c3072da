//! Layout across window sizes: key elements are visible, nothing overlaps, and panels can be resized
//! and closed.

use super::helpers::{
    NEXT_PAINT, leader, open_playground, open_playground_with, open_stage, open_tab, open_url, put,
    resize, speed_up, wait_for_whole_logs, wait_until_uncovered,
};
use super::overlap::{overlaps, overlaps_at};
use super::present::page_to_caption;
use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, Viewport, artifact, until_true};
use serde_json::json;

/// Laptops, projectors, a portrait tablet and a phone in both orientations. 720x450 is a laptop at
/// 200% zoom.
const WINDOWS: [(u32, u32); 8] = [
    (1440, 900),
    (1366, 768),
    (1280, 720),
    (800, 500),
    (768, 1024),
    (720, 450),
    (390, 844),
    (844, 390),
];

/// Whether an element is inside the window and not covered by another.
async fn is_visible(browser: &Browser, css: &str) -> Result<bool> {
    // Probe a point near the element's top left, since a large element may extend below the window.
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
async fn seven_nodes_and_caption_fit_every_window() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=figure-7").await?;
    browser.find("#lesson .said").await?;
    let mut problems = Vec::new();
    for (width, height) in WINDOWS {
        problems.extend(overlaps_at(&browser, "figure-7", (width, height)).await?);
        for part in [
            "#lesson .said",
            "#lesson-on",
            "#play",
            ".node[data-node=\"4\"] .body",
        ] {
            if !is_visible(&browser, part).await? {
                problems.push(format!("{width}x{height}: {part} is not visible"));
            }
        }
        let page_width = browser
            .script("return document.documentElement.scrollWidth")
            .await?;
        if page_width != width {
            problems.push(format!(
                "{width}x{height}: the page is {page_width} px wide"
            ));
        }
    }
    ensure!(problems.is_empty(), "{}", problems.join("\n"));
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn question_and_logs_are_visible() -> Result<()> {
    let (mut browser, _server) =
        open_playground_with(Viewport::DESKTOP, "&lesson=figure-7").await?;
    page_to_caption(&browser, "these are the seven logs").await?;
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
        until_true(part, async || is_visible(&browser, part).await).await?;
    }
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn partition_with_election_has_no_overlap() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let old = leader(&browser).await?;
    // Select the leader and isolate it. Each side of the partition is drawn as an `.island`.
    browser.press(&old.to_string()).await?;
    browser.press("i").await?;
    browser.find(".stage:not(.sliding) .island").await?;
    // Start an election on one side, so that vote indicators are drawn too.
    browser.press("Shift+t").await?;
    browser.find(".votes").await?;
    browser.press("Space").await?;
    let problems = overlaps(&browser, "election", &WINDOWS).await?;
    ensure!(problems.is_empty(), "{}", problems.join("\n"));
    browser.ensure_no_console_errors().await
}

async fn width(browser: &Browser, css: &str) -> Result<f64> {
    let script = format!(
        "const e = document.querySelector('{css}'); return e ? e.getBoundingClientRect().width : 0"
    );
    browser
        .script(&script)
        .await?
        .as_f64()
        .context("the width is not a number")
}

#[tokio::test]
async fn panel_layout_persists() -> Result<()> {
    let (mut browser, server) = open_playground(Viewport::DESKTOP).await?;
    let initial_width = width(&browser, ".side-column").await?;
    let (x, y) = browser.center(".edge.right .grip").await?;
    browser.drag((x, y - 200.0), (x - 80.0, y - 200.0)).await?;
    let is_wider =
        async || Ok((width(&browser, ".side-column").await? - initial_width - 80.0).abs() < 3.0);
    until_true("dragging widens the panel", is_wider).await?;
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
        "the panel should stay closed after a reload"
    );
    // A shortcut that focuses a field reopens its panel.
    browser.press("Shift+r").await?;
    browser
        .wait_for("return document.activeElement.id === 'kv-read'")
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
    until_true("the arrow key narrows the panel", async || {
        Ok(width(&browser, ".side-column").await? < initial_width + 70.0)
    })
    .await?;
    browser.click(".edge.logs .fold").await?;
    browser
        .wait_for("return document.querySelector('.logs-card').checkVisibility()")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn lesson_button_is_visible_on_short_phone() -> Result<()> {
    let phone = Viewport {
        height: 664,
        ..Viewport::PHONE
    };
    for lesson in ["figure-7", "figure-8", "two-leaders"] {
        let (mut browser, _server) = open_stage(phone, &format!("?lesson={lesson}")).await?;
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
        browser.ensure_no_console_errors().await?;
    }
    Ok(())
}

#[tokio::test]
async fn legend_names_every_mark_in_every_window() -> Result<()> {
    for (query, words) in [
        ("?lesson=probe-and-replicate", "matchIndex"),
        ("?lesson=lagging-commit", "lastApplied"),
        ("?lesson=slow-disks", "on disk"),
        ("?lesson=figure-7", "commitIndex"),
    ] {
        let (browser, _server) = open_stage(Viewport::DESKTOP, query).await?;
        browser.wait_for_text(".legend", words).await?;
        for (width, height) in [(1366, 650), (800, 500), (390, 664)] {
            let viewport = Viewport {
                width,
                height,
                mobile: false,
            };
            browser.resize(viewport).await?;
            browser.script(NEXT_PAINT).await?;
            wait_until_uncovered(&browser, ".legend span:not(:has(.committed))")
                .await
                .with_context(|| format!("{query} at {width}x{height}"))?;
        }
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
    let (mut browser, _server) = open_stage(laptop, "?lesson=figure-7").await?;
    // The gap between any two nodes is at least half a node wide.
    let ring = "const discs = [...document.querySelectorAll('.node .body')].map(e => e.getBoundingClientRect()); \
        return !document.querySelector('.client') && discs.length === 7 && discs.every(a => a.width >= 40 \
            && discs.every(b => a === b || Math.hypot(a.x - b.x, a.y - b.y) >= 1.5 * a.width))";
    browser.wait_for(ring).await?;
    browser.click("#workbench").await?;
    browser.find(".playground").await?;
    browser.wait_for(ring).await?;
    browser.screenshot(&artifact("room-figure-7.png")).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn inspector_and_diagram_fit() -> Result<()> {
    let (mut browser, _server) = open_playground(Viewport::DESKTOP).await?;
    speed_up(&browser).await?;
    let leader = leader(&browser).await?;
    browser.press("Space").await?;
    browser.click(".edge.logs .fold").await?;
    browser.press(&leader.to_string()).await?;
    for part in [".peers", ".store"] {
        browser.find(part).await?;
        ensure!(
            is_visible(&browser, part).await?,
            "{part} is below the fold"
        );
    }
    // A follower delays its acknowledgment until its disk write completes.
    let follower = (leader % 5 + 1).to_string();
    put(&browser, 1, leader, "x", "1").await?;
    browser.script("document.activeElement.blur()").await?;
    browser.press(&follower).await?;
    open_tab(&browser, "node").await?;
    // Step forward until the inspector shows the withheld response. Its long text must not
    // overflow.
    let step_until_withheld = "if (document.querySelector('[data-field=\"held back\"]')) return true; \
        document.getElementById('forward').click()";
    browser.wait_for(step_until_withheld).await?;
    let overflowing = "const card = document.querySelector('.two-columns').getBoundingClientRect(); \
        return [...document.querySelectorAll('.two-columns dd')].filter(dd => \
            dd.getBoundingClientRect().left + dd.scrollWidth > card.right).map(dd => dd.textContent)";
    let overflowing = browser.script(overflowing).await?;
    ensure!(overflowing == json!([]), "{overflowing}");
    // X crashes the follower. The explanation of the crash stays after Escape deselects the node.
    browser.press("x").await?;
    let crash = format!("S{follower} crashes.");
    browser.wait_for_text(".why .what", &crash).await?;
    browser.press("Escape").await?;
    browser.wait_for_text(".why .what", &crash).await?;
    // S opens the space-time diagram.
    browser.press("s").await?;
    let large = "const r = document.querySelector('.spacetime .sheet')?.getBoundingClientRect(); \
        return r?.width > 470 && r?.height > 440";
    browser.wait_for(large).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn ring_and_seven_logs_fit_on_laptop() -> Result<()> {
    let laptop = Viewport {
        width: 1366,
        height: 768,
        mobile: false,
    };
    let (mut browser, _server) = open_playground_with(laptop, "&lesson=figure-7").await?;
    page_to_caption(&browser, "these are the seven logs").await?;
    let round = "const discs = [...document.querySelectorAll('.node .body')].map(e => e.getBoundingClientRect()), \
        spread = side => Math.max(...discs.map(d => d[side])) - Math.min(...discs.map(d => d[side])); \
        return spread('x') < 1.25 * spread('y')";
    browser.wait_for(round).await?;
    for cell in [
        r#"[data-log="7"][data-entry="1"]"#,
        r#"[data-log="5"][data-entry="12"]"#,
    ] {
        ensure!(is_visible(&browser, cell).await?, "{cell} is not visible");
    }
    browser.screenshot(&artifact("room-figure-7.png")).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn short_window_shows_all_deleted_lines() -> Result<()> {
    let short_window = Viewport {
        width: 800,
        height: 500,
        mobile: false,
    };
    let (mut browser, _server) = open_stage(short_window, "?break=r13-old-term").await?;
    let fits = "const bottom = css => document.querySelector(css).getBoundingClientRect().bottom; \
        return document.querySelectorAll('.source del').length === 3 && bottom('.source') <= bottom('main')";
    browser.wait_for(fits).await?;
    browser.screenshot(&artifact("room-rule.png")).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn figure_eight_shows_logs_and_terms_on_phone() -> Result<()> {
    let (mut browser, _server) = open_stage(Viewport::PHONE, "?lesson=figure-8").await?;
    let fits = "const logs = document.querySelector('.log-scroll'), \
        cell = document.querySelector('.cell')?.getBoundingClientRect(); \
        return cell?.height >= 17 && logs.scrollHeight <= logs.clientHeight \
            && [...document.querySelectorAll('.node > g')].every(node => /term \\d|T\\d/.test(node.textContent))";
    browser.wait_for(fits).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn lesson_layout_logs_no_error() -> Result<()> {
    let wide = Viewport {
        width: 1440,
        height: 900,
        mobile: false,
    };
    for query in ["?lesson=leader-crash", "?lesson=one-write"] {
        let (mut browser, _server) = open_stage(wide, query).await?;
        browser.find(".node .crown").await?;
        browser.script(NEXT_PAINT).await?;
        browser.ensure_no_console_errors().await?;
    }
    Ok(())
}

/// Under load, the browser may paint new columns before Yew's effects have scrolled to them.
#[tokio::test]
async fn logs_follow_their_columns_without_a_render() -> Result<()> {
    let (browser, _server) = open_stage(Viewport::PHONE, "?mode=playground").await?;
    speed_up(&browser).await?;
    let scroller = "document.querySelector('.log-scroll')";
    let write = "document.querySelector('[data-action=write]').click()";
    browser
        .wait_for(&format!("{write}; return {scroller}.scrollLeft > 100"))
        .await?;
    browser.click("#play").await?;
    for (width, condition) in [("1px", "=== 0"), ("", "> 100")] {
        let script = format!(
            "Object.assign({scroller}.firstChild.style, {{maxWidth: '{width}', overflow: 'hidden'}}); \
             return {scroller}.scrollLeft {condition}"
        );
        browser.wait_for(&script).await?;
        // A ResizeObserver misses a change that is undone within one frame.
        browser.script(NEXT_PAINT).await?;
    }
    Ok(())
}

/// Lists the parts of a lesson or challenge that cannot be read and reached by scrolling the page, and
/// the nodes that touch each other.
const HIDDEN_PARTS: &str = "const problems = []; \
    for (const card of document.querySelectorAll('.lesson-card, .lesson, .log-table')) \
        if (card.scrollHeight > card.clientHeight + 1) problems.push(card.className + ' is too small'); \
    for (const part of document.querySelectorAll('.lesson :is(.said, .ask > b, .clue, button), .action-bar button')) { \
        if (!part.checkVisibility() && !part.closest('.lesson')) continue; \
        part.scrollIntoView({block: 'center'}); \
        const {x, y, width, height} = part.getBoundingClientRect(); \
        if (![y + 4, y + height - 4].every(y => part.contains(document.elementFromPoint(x + width / 2, y)))) \
            problems.push(part.textContent + ' is hidden') } \
    const discs = [...document.querySelectorAll('.node .body')].map(node => node.getBoundingClientRect()); \
    if (discs.some(a => discs.some(b => a !== b && Math.hypot(a.x - b.x, a.y - b.y) < a.width))) \
        problems.push('nodes overlap'); \
    return problems";

#[tokio::test]
async fn lessons_and_challenges_work_in_low_windows() -> Result<()> {
    let (mut browser, server) = open_stage(Viewport::DESKTOP, "?lesson=figure-8").await?;
    page_to_caption(&browser, "(c)").await?;
    let check = async |browser: &Browser, (width, height): (u32, u32)| {
        resize(browser, width, height).await?;
        let mut problems = json!([]);
        until_true("a usable layout", async || {
            problems = browser.script(HIDDEN_PARTS).await?;
            Ok(problems == json!([]))
        })
        .await
        .with_context(|| format!("{width}x{height}: {problems}"))
    };
    let low_windows = [(844, 390), (740, 360), (1093, 525)];
    for window in low_windows {
        check(&browser, window).await?;
    }
    let challenge = format!("{}?lesson=shorter-log-wins", server.url());
    browser.goto(&challenge).await?;
    for count in 1..=3 {
        browser.click("#challenge-hint").await?;
        let shown = format!("return document.querySelectorAll('.clue').length === {count}");
        browser.wait_for(&shown).await?;
    }
    for window in low_windows.into_iter().chain([(1000, 600), (390, 664)]) {
        check(&browser, window).await?;
    }
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn phone_has_room_for_every_node_and_its_log() -> Result<()> {
    for (query, width, height) in [
        ("?lesson=partition", 390, 664),
        ("?nodes=9", 390, 664),
        ("?mode=playground", 844, 390),
        ("?ranges", 844, 390),
    ] {
        let (browser, _server) = open_url(Viewport::PHONE, query).await?;
        resize(&browser, width, height).await?;
        let fits = async {
            wait_until_uncovered(&browser, ".log-name").await?;
            until_true("a usable layout", async || {
                Ok(browser.script(HIDDEN_PARTS).await? == json!([]))
            })
            .await
        };
        fits.await
            .with_context(|| format!("{query} at {width}x{height}"))?;
    }
    Ok(())
}

#[tokio::test]
async fn wrapped_legend_covers_no_log() -> Result<()> {
    let (browser, _server) = open_url(Viewport::PHONE, "?nodes=3").await?;
    browser.find(".legend").await?;
    // Like a wide font or a long translation, this takes more lines than any layout reserves.
    browser
        .script("document.querySelector('.legend').style.width = '0'")
        .await?;
    for (width, height) in [(390, 664), (844, 390)] {
        wait_for_whole_logs(&browser, width, height).await?;
    }
    Ok(())
}

/// The rows' height selects their style, so a style that changed that height would flicker forever.
#[tokio::test]
async fn row_style_leaves_the_room_for_rows_unchanged() -> Result<()> {
    let (browser, _server) = open_playground(Viewport::DESKTOP).await?;
    browser.find(".log-name").await?;
    let heights = "return [1, 2].map(() => { \
        document.querySelector('section.logs').classList.toggle('one-line'); \
        return document.querySelector('.log-frame').offsetHeight })";
    for (width, height) in [(1440, 900), (1366, 610), (844, 390)] {
        resize(&browser, width, height).await?;
        let found = browser.script(heights).await?;
        ensure!(found[0] == found[1], "{width}x{height}: {found}");
    }
    Ok(())
}

#[tokio::test]
async fn controls_fit_a_phone() -> Result<()> {
    for query in ["?ranges", "?mode=playground", "?lesson=figure-8&view=embed"] {
        let (browser, _server) = open_url(Viewport::PHONE, query).await?;
        browser.find("#play").await?;
        for width in [390, 360] {
            resize(&browser, width, 664).await?;
            let fits = format!(
                "return innerWidth === {width} && [...document.querySelectorAll('.action-bar > *, footer > *')]\
                    .filter(part => part.checkVisibility()).every(part => {{ \
                        const {{left, right, top}} = part.getBoundingClientRect(); \
                        return left >= 0 && right <= innerWidth \
                            && part.contains(document.elementFromPoint((left + right) / 2, top + 2)) }})"
            );
            let found = browser.wait_for(&fits).await;
            found.with_context(|| format!("{query} at {width} px"))?;
        }
    }
    Ok(())
}
