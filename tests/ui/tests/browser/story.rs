//! The landing page: the story, the top bar, and which page a visitor sees first.

use crate::playground::helpers::{choose_language, reload, resize};
use anyhow::{Result, ensure};
use raftwerk_tests::{
    Browser, FileServer, Raftwerk, ServerFault, Viewport, artifact, cluster, dist, free_port,
    until_true,
};
use serde_json::json;
use std::net::TcpStream;

/// The lessons that the story embeds.
const CHAPTERS: [&str; 5] = [
    "agreement",
    "cold-start",
    "leader-crash",
    "one-write",
    "two-leaders",
];

/// Counts the usable controls that are visible without scrolling, excluding nodes.
const COUNT_CONTROLS: &str = "return [...document.querySelectorAll('a, button, input, select, summary, [tabindex]')]\
    .filter(one => one.checkVisibility() && !one.closest('[inert], .node'))\
    .filter(one => one.getBoundingClientRect().top < innerHeight).length";

/// Whether every link of the top bar is fully visible.
const TOP_BAR_FITS: &str = "return ['story-open', 'lessons-open', 'challenges-open', 'mode-playground', 'mode-live']\
    .map(id => document.getElementById(id).getBoundingClientRect())\
    .every(box => box.width > 0 && box.left >= 0 && box.right <= innerWidth) \
    && document.documentElement.scrollWidth <= document.documentElement.clientWidth";

/// Returns all visible and screen reader text.
const ALL_TEXT: &str = "return document.body.innerText + [...document.querySelectorAll('[title], [aria-label]')]\
    .filter(one => one.checkVisibility()).map(one => ` ${one.title ?? ''} ${one.ariaLabel ?? ''}`).join()";

async fn opened(viewport: Viewport, query: &str) -> Result<(Browser, FileServer)> {
    let server = FileServer::start(&dist())?;
    let browser = Browser::open(viewport).await?;
    browser.goto(&format!("{}{query}", server.url())).await?;
    browser.find("#story-open").await?;
    Ok((browser, server))
}

async fn assert_script(browser: &Browser, script: &str) -> Result<()> {
    ensure!(browser.script(script).await? == true, "false: {script}");
    Ok(())
}

async fn wait_for_story(browser: &Browser) -> Result<()> {
    let figure = "return document.querySelector('[data-chapter] .said')?.checkVisibility()";
    browser.wait_for(figure).await.map(drop)
}

/// Answers a lesson's questions, and clicks its primary button until the lesson has finished.
async fn play(browser: &Browser, lesson: &str) -> Result<()> {
    let script = format!(
        "const lesson = document.querySelector(\"{lesson}\"); \
         if (lesson.dataset.standing === 'over') return true; \
         lesson.querySelector('.ask:not(:has([aria-pressed=true])) button')?.click(); \
         const button = lesson.querySelector('.row button'); \
         button.scrollIntoView({{block: 'end'}}); button.click(); return false"
    );
    browser.wait_for(&script).await.map(drop)
}

async fn wait_for_port(port: u16) -> Result<()> {
    let connects = async || Ok(TcpStream::connect(("127.0.0.1", port)).is_ok());
    until_true("the server listens", connects).await
}

fn chapter(id: &str) -> String {
    format!("[data-chapter='{id}'] .lesson")
}

#[tokio::test]
async fn story_is_readable_before_wasm_loads() -> Result<()> {
    let server = FileServer::start_at(&dist(), "/", ServerFault::None)?;
    let browser = Browser::open(Viewport::PHONE).await?;
    let never = json!({"source": "window.fetch = () => new Promise(() => {})"});
    browser
        .devtools("Page.addScriptToEvaluateOnNewDocument", never)
        .await?;
    browser.goto(&server.url()).await?;
    browser.wait_for_text("#story", "set of rules").await?;
    browser.wait_for_text("#story", "Delete one line").await?;
    browser.wait_for_text("#boot nav", "Learn").await?;
    assert_script(&browser, "return window.raftwerk === undefined").await?;
    browser.click("#write-your-own a").await?;
    browser.wait_for_text(".manual pre", "--starter").await?;
    browser.click(".manual a[href='check.html']").await?;
    browser.find(".manual h2#rules").await?;
    Ok(())
}

#[tokio::test]
async fn story_plays_to_its_data_loss_on_a_phone() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::PHONE, "").await?;
    for id in CHAPTERS {
        play(&browser, &chapter(id)).await?;
        let caption = format!("{} .said", chapter(id));
        browser.wait_for_text(&caption, "Remember: ").await?;
        assert_script(&browser, TOP_BAR_FITS).await?;
        let path = artifact(&format!("story-{id}.png"));
        browser.screenshot(&path).await?;
    }
    // Deleting a line of Raft loses a committed write.
    browser.wait_for_text("#break del", "theirs < mine").await?;
    browser.click("#delete-line").await?;
    browser.find("#break .lesson").await?;
    play(&browser, "#break .lesson").await?;
    browser.wait_for_text("#break .said", "is gone").await?;
    browser.find("#break #verdict[data-holds='false']").await?;
    browser
        .wait_for_text("#break .lost-write[data-committed=true] s", "x=2")
        .await?;
    browser.click("#break .free-play").await?;
    browser.click("#break [data-action=crash]").await?;
    browser.find("#break .node.crashed").await?;
    browser.find("#break .node.leader").await?;
    // With the line restored, all checks hold.
    browser.click("#delete-line").await?;
    browser.find("#break .code:not(.deleted)").await?;
    play(&browser, "#break .lesson").await?;
    browser.find("#break #verdict[data-holds='true']").await?;
    browser.click(".doors [href='?lessons']").await?;
    browser.find("#course-next[href='?be=voting']").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn top_bar_reaches_every_page() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESKTOP, "").await?;
    for viewport in [Viewport::DESKTOP, Viewport::PHONE] {
        browser.resize(viewport).await?;
        for (link, selector, query) in [
            ("#lessons-open", "#lessons", "?lessons"),
            ("[data-lesson='no-op']", ".lesson-view .log-row", ""),
            ("#workbench", ".playground", "?mode=playground"),
            ("#challenges-open", "#challenges", "?challenges"),
            ("#lessons-open", "#lessons", "?lessons"),
            ("#rules-open", "[data-rule]", "?break"),
            ("#mode-playground", ".playground", "?mode=playground"),
            ("#story-open", "[data-chapter] .lesson", ""),
        ] {
            browser.click(link).await?;
            browser.find(selector).await?;
            assert_script(&browser, TOP_BAR_FITS).await?;
            let address = format!("return location.search === '{query}'");
            browser.wait_for(&address).await?;
        }
        let controls = browser.script(COUNT_CONTROLS).await?;
        ensure!(controls.as_u64().is_some_and(|n| n <= 10), "{controls}");
    }
    browser.script("history.back()").await?;
    browser.find(".playground").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn figure_accepts_keys_and_pauses_off_screen() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESKTOP, "").await?;
    let first = chapter("agreement");
    let button = format!("document.querySelector(\"{first} .row button\")");
    browser
        .wait_for(&format!("{button}?.focus(); return !!{button}"))
        .await?;
    // Enter starts the figure. Its caption (`.said`) is faded until playback reaches the next one,
    // which must not happen while the figure is scrolled out of view.
    browser.press("Enter").await?;
    browser.find(&format!("{first} .said.faded")).await?;
    browser.script("scrollTo(0, 1e6)").await?;
    let is_paused = "return !document.querySelector('.figure.playing')";
    browser.wait_for(is_paused).await?;
    browser.find(&format!("{first} .said.faded")).await?;
    // With reduced motion, playback jumps between notable events.
    browser
        .prefer(&[("prefers-reduced-motion", "reduce")])
        .await?;
    browser.find("[data-chapter] .stage.calm").await?;
    browser
        .script(&format!("{button}.scrollIntoView({{block: 'end'}})"))
        .await?;
    browser.press("Enter").await?;
    browser
        .wait_for_text(&format!("{first} .said:not(.faded)"), "agree")
        .await?;
    assert_script(
        &browser,
        &format!("return document.activeElement === {button}"),
    )
    .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn returning_visitor_gets_the_last_page() -> Result<()> {
    let (mut browser, server) = opened(Viewport::DESKTOP, "?lesson=one-write").await?;
    let revisit = async |browser: &Browser, query: &str| {
        browser.goto("about:blank").await?;
        browser.goto(&format!("{}{query}", server.url())).await
    };
    revisit(&browser, "").await?;
    browser.wait_for_text("#lesson h2", "step by step").await?;
    browser.click("#mode-playground").await?;
    browser.find(".playground").await?;
    revisit(&browser, "?from=elsewhere").await?;
    browser.find(".playground").await?;
    assert_script(&browser, "return !story.checkVisibility()").await?;
    browser.click("#story-open").await?;
    wait_for_story(&browser).await?;
    revisit(&browser, "?be=voting-3-0").await?;
    browser.find("#decision-facts").await?;
    revisit(&browser, "").await?;
    wait_for_story(&browser).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn story_keeps_its_place() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESKTOP, "").await?;
    let [first, second] = ["agreement", "cold-start"].map(chapter);
    play(&browser, &first).await?;
    browser.click(&format!("{second} .ask button")).await?;
    // Another tab has shown a lesson in the meantime.
    let visit = "localStorage['raftwerk-last'] = 'lesson=figure-8'";
    browser.script(visit).await?;
    reload(&browser).await?;
    browser
        .find(&format!("{first}[data-standing=over]"))
        .await?;
    browser
        .find(&format!("{second} [aria-pressed=true]"))
        .await?;
    browser.click("#lessons-open").await?;
    browser
        .find("#to-story [data-done=true] + [data-done=false]")
        .await?;
    browser.click("#course-next").await?;
    let is_at_top = "const {top, height} = election.getBoundingClientRect(); return height > 0 && top >= 0 && top < 100";
    browser.wait_for(is_at_top).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn reload_and_back_show_the_same_part_of_every_chapter() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::PHONE, "").await?;
    // These figures come back higher than their placeholders. Safari has no scroll anchoring.
    let like_safari =
        "addEventListener('DOMContentLoaded', () => document.body.style.overflowAnchor = 'none')";
    let script = json!({ "source": like_safari });
    browser
        .devtools("Page.addScriptToEvaluateOnNewDocument", script)
        .await?;
    play(&browser, &chapter("one-write")).await?;
    browser.click("#delete-line").await?;
    browser.find("#break .lesson").await?;
    let figures = CHAPTERS.map(|id| format!("[data-chapter={id}]"));
    let others = ["#break .figure", "#real h2[lang=en]", "#onward .doors"];
    for part in figures.iter().map(String::as_str).chain(others) {
        let top = format!("document.querySelector('{part}')?.getBoundingClientRect().top");
        let scroll = format!(
            "scrollBy(0, {top} - 60); \
             return new Promise(done => requestAnimationFrame(() => done({top})))"
        );
        let before = browser.script(&scroll).await?;
        let is_back = format!(
            "return !!document.querySelector('#break .lesson') && Math.abs({top} - {before}) < 2"
        );
        reload(&browser).await?;
        browser.wait_for(&is_back).await?;
        browser
            .script("document.getElementById('lessons-open').click()")
            .await?;
        browser.find("#lessons").await?;
        browser.script("history.back()").await?;
        browser.wait_for(&is_back).await?;
    }
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn first_screen_links_to_the_store() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESKTOP, "").await?;
    let link = "#story header .without-cluster[lang=en] a";
    for (width, height) in [(1440, 900), (844, 390), (390, 664)] {
        resize(&browser, width, height).await?;
        let is_in_view = format!(
            "const {{height, bottom}} = document.querySelector('{link}').getBoundingClientRect(); \
             return height > 0 && bottom <= innerHeight"
        );
        assert_script(&browser, &is_in_view).await?;
    }
    browser.click(link).await?;
    browser.wait_for_text(".manual pre", "--bootstrap").await?;
    browser.find(".manual a[href='install.html']").await?;
    browser.click(".manual nav a").await?;
    wait_for_story(&browser).await?;
    assert_script(&browser, "return scrollY === 0").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn back_returns_to_the_place_in_the_story() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESKTOP, "").await?;
    let figure = chapter("one-write");
    play(&browser, &figure).await?;
    // A page that holds a lock stays out of the back/forward cache, and so must start again.
    let lock = "return new Promise(held => navigator.locks.request('page', () => \
        new Promise(() => held(window.isFirstLoad = true))))";
    browser.script(lock).await?;
    let link = "[lang=en] a[href='?lesson=figure-8']";
    browser.click(link).await?;
    browser.wait_for_text("#lesson h2", "Figure 8").await?;
    browser.wait_for("return !window.isFirstLoad").await?;

    browser.client.back().await?;
    browser
        .find(&format!("{figure}[data-standing=over]"))
        .await?;
    assert_script(
        &browser,
        "return !window.isFirstLoad && location.search === ''",
    )
    .await?;
    let is_in_view = format!(
        "const {{top, height}} = document.querySelector({link:?}).getBoundingClientRect(); \
         return height > 0 && top >= 0 && top < innerHeight"
    );
    browser.wait_for(&is_in_view).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn tab_reaches_write_first_in_the_playground() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESKTOP, "").await?;
    browser.click("#cover-playground").await?;
    browser.find(".action-bar:focus").await?;
    browser.press("Tab").await?;
    browser.find("[data-action=write]:focus").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn play_opens_the_story_and_a_node_opens_live() -> Result<()> {
    let port = free_port()?;
    let line = format!("play --no-open --nodes 3 --port {port} --data {{dir}}/data");
    let play = Raftwerk::start(&Vec::from_iter(line.split(' ')))?;
    wait_for_port(port).await?;
    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&format!("http://127.0.0.1:{port}/")).await?;
    wait_for_story(&browser).await?;
    browser.click("#story-kill").await?;
    browser.find(".is-live [data-role='leader']").await?;
    drop(play);

    let (_nodes, ports) = cluster()?;
    wait_for_port(ports[0]).await?;
    let node = format!("http://127.0.0.1:{}/", ports[0]);
    browser.goto(&node).await?;
    browser.find(".is-live").await?;
    browser.click("#story-open").await?;
    wait_for_story(&browser).await?;
    browser
        .wait_for("return location.search === '?story'")
        .await?;
    let is_labeled = "return /Simulation\\s+not your cluster/.test(cover.innerText)";
    assert_script(&browser, is_labeled).await?;
    browser
        .click("#story header .with-cluster[lang=en] a")
        .await?;
    browser.find(".data-page").await?;
    browser.goto(&node).await?;
    browser.find(".is-live").await.map(drop)
}

#[tokio::test]
async fn phone_lesson_shows_logs_and_links_to_its_rule() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::PHONE, "?lesson=one-write").await?;
    browser.wait_for_text("#lesson-do", "Write x = 1").await?;
    // The instruction appears exactly once.
    let once = "return lesson.innerText.split('Write x = 1').length === 2";
    assert_script(&browser, once).await?;
    let in_sight = "return ['.stage', '[data-row=\"5\"]', '#lesson .said', '#lesson-do']\
        .map(css => document.querySelector(css).getBoundingClientRect())\
        .every(box => box.height > 20 && box.top >= 0 && box.bottom <= innerHeight)";
    browser.wait_for(in_sight).await?;
    browser.screenshot(&artifact("lesson-phone.png")).await?;
    play(&browser, "#lesson").await?;
    browser
        .wait_for_text("#lesson-break", "Now break this rule")
        .await?;
    browser.click("#lesson-break").await?;
    browser.find("#lessons-open[aria-current]").await?;
    browser.find("#lesson .source").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn german_browser_gets_german_text() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let mut browser = Browser::open(Viewport::DESKTOP).await?;
    let german = "Object.defineProperty(navigator, 'language', {get: () => 'de-CH'})";
    browser
        .devtools(
            "Page.addScriptToEvaluateOnNewDocument",
            json!({"source": german}),
        )
        .await?;
    for (query, lesson) in [
        ("", "[data-chapter='two-leaders'] .lesson"),
        ("?lesson=figure-8", "#lesson"),
    ] {
        browser.goto(&format!("{}{query}", server.url())).await?;
        browser.find(lesson).await?;
        play(&browser, lesson).await?;
        browser.resize(Viewport::PHONE).await?;
        browser.wait_for(TOP_BAR_FITS).await?;
        assert_script(&browser, "return document.documentElement.lang === 'de'").await?;
        let all: String = serde_json::from_value(browser.script(ALL_TEXT).await?)?;
        let all = all.to_lowercase().replace("no-op", "");
        let english =
            "the of and is not no to with lessons playground rule majority node committed";
        let mut words = all.split(|ch: char| !ch.is_alphabetic());
        let found = words.find(|word| english.split(' ').any(|english| english == *word));
        ensure!(found.is_none(), "{found:?} in {all}");
    }
    choose_language(&browser, "en").await?;
    browser.wait_for_text("#lesson .said", "Remember: ").await?;
    browser.click("#story-open").await?;
    browser
        .wait_for_text("#story", "How computers agree")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn phone_figure_fits_after_a_wrong_answer() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::PHONE, "").await?;
    let figure = "const figure = document.querySelector('[data-chapter=two-leaders]'), \
        box = css => figure.querySelector(css).getBoundingClientRect();";
    browser.find(&chapter("two-leaders")).await?;
    // Advance through the chapter, answering until a choice is wrong.
    let answer = "if (figure.querySelector('[data-right=false][aria-pressed=true]')) return true; \
        figure.scrollIntoView(false); \
        figure.querySelector('.ask:not(:has([aria-pressed=true])) button, .row button').click()";
    browser.wait_for(&format!("{figure} {answer}")).await?;
    let fits = "return box('.board').top >= 0 && box('.row button').bottom <= innerHeight";
    browser.wait_for(&format!("{figure} {fits}")).await?;
    let centered = "const right = innerWidth - box('.log-table').right; \
        return Math.abs(box('.log-name').left - right) < 16";
    browser.wait_for(&format!("{figure} {centered}")).await?;
    browser
        .screenshot(&artifact("story-wrong-answer.png"))
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn a_chapter_steps_back_and_ends_in_free_play() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::PHONE, "").await?;
    let part = |css: &str| format!("[data-chapter='one-write'] {css}");
    play(&browser, &part(".lesson")).await?;
    browser.tap(&part(".previous")).await?;
    browser.find(&part(".steps i:not(.read)")).await?;
    play(&browser, &part(".lesson")).await?;
    browser.tap(&part(".free-play")).await?;
    browser.find(&part(".free button:focus")).await?;
    browser.tap(&part("[data-action=crash]")).await?;
    browser.find(&part(".node.crashed")).await?;
    browser.find(&part(".node.leader")).await?;
    browser.tap(&part("[data-action=read]")).await?;
    browser.wait_for_text(&part(".client"), "read x=1").await?;
    browser.tap(&part(".free button:last-of-type")).await?;
    browser.find(&part(".lesson[data-standing=going]")).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn cover_cluster_recovers_after_a_tap_crashes_its_leader() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::PHONE, "").await?;
    browser.tap("#cover .node.leader .body").await?;
    browser.find("#cover .node.crashed").await?;
    browser
        .wait_for_text("#cover figcaption", "Still working")
        .await?;
    browser.tap("#cover .node.crashed .body").await?;
    browser
        .wait_for_text("#cover figcaption", "Tap a node")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn story_introduces_its_terms_and_its_cover_offers_be_a_node() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::PHONE, "").await?;
    browser.find("[data-chapter=agreement] .cell").await?;
    let text: String = serde_json::from_value(browser.script("return story.innerText").await?)?;
    let (_, rest) = text.split_once("called nodes").unwrap();
    for synonym in ["computer", "machine", "server"] {
        ensure!(!rest.contains(synonym), "a node is called a {synonym}");
    }
    let (before, _) = text.split_once("no-op").unwrap();
    ensure!(before.ends_with("It is called a "), "{before}");
    browser.tap("#cover-be").await?;
    browser.find("#decision-facts").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn every_figure_fits_a_short_screen() -> Result<()> {
    let screens = [(390, 664, true), (844, 390, true), (1366, 650, false)];
    let cases = ["en", "de"].map(|language| screens.map(|screen| (language, screen)));
    for (language, (width, height, mobile)) in cases.concat() {
        let (browser, _server) = opened(
            Viewport {
                width,
                height,
                mobile,
            },
            "",
        )
        .await?;
        if language == "de" {
            choose_language(&browser, "de").await?;
        }
        browser.find(&format!("html[lang={language}]")).await?;
        browser.click("#delete-line").await?;
        for id in CHAPTERS.into_iter().chain(["e5-no-check"]) {
            browser.find(&chapter(id)).await?;
            // `wait_for` repeats this script. Each run records the figure's height and clicks the
            // next button, until the chapter ends in free play (`.free`).
            let tallest = format!(
                "const figure = document.querySelector('[data-chapter={id}] .figure'); \
                 window.tallest = Math.max(window.tallest ?? 0, figure.offsetHeight); \
                 if (figure.querySelector('.free')) return tallest; \
                 figure.scrollIntoView(false); \
                 (figure.querySelector('.free-play, .ask:not(:has([aria-pressed=true])) button:enabled') \
                     ?? figure.querySelector('.row button')).click()"
            );
            let tallest = browser.wait_for(&tallest).await?;
            ensure!(
                tallest.as_u64() <= Some(height.into()),
                "{id} is {tallest} px high at {width}x{height} in {language}"
            );
        }
    }
    Ok(())
}
