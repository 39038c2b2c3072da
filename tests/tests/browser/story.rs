//! The front door: the story, the top bar, and who is shown which page.

use crate::playground::visit::choose_language;
use anyhow::{Result, ensure};
use raftwerk_tests::{
    Browser, FileServer, Flaw, Raftwerk, Viewport, artifact, cluster, dist, free_port, until_true,
};
use serde_json::json;
use std::net::TcpStream;

/// The first path of lessons.
const CHAPTERS: [&str; 5] = [
    "agreement",
    "cold-start",
    "leader-crash",
    "one-write",
    "two-leaders",
];

/// How many controls can be seen and used without scrolling, apart from nodes.
const CONTROLS: &str = "return [...document.querySelectorAll('a, button, input, select, summary, [tabindex]')]\
    .filter(one => one.checkVisibility() && !one.closest('[inert], .node'))\
    .filter(one => one.getBoundingClientRect().top < innerHeight).length";

/// Every page is in the top bar, whole.
const BAR: &str = "return ['story-open', 'lessons-open', 'challenges-open', 'mode-playground', 'mode-live']\
    .map(id => document.getElementById(id).getBoundingClientRect())\
    .every(box => box.width > 0 && box.left >= 0 && box.right <= innerWidth) \
    && document.documentElement.scrollWidth <= document.documentElement.clientWidth";

/// Whatever can be seen or is read aloud.
const ALL_WORDS: &str = "return document.body.innerText + [...document.querySelectorAll('[title], [aria-label]')]\
    .filter(one => one.checkVisibility()).map(one => ` ${one.title ?? ''} ${one.ariaLabel ?? ''}`).join()";

async fn opened(viewport: Viewport, query: &str) -> Result<(Browser, FileServer)> {
    let server = FileServer::start(&dist())?;
    let browser = Browser::open(viewport).await?;
    browser.goto(&format!("{}{query}", server.url())).await?;
    browser.find("#story-open").await?;
    Ok((browser, server))
}

async fn holds(browser: &Browser, script: &str) -> Result<()> {
    ensure!(browser.script(script).await? == true, "false: {script}");
    Ok(())
}

async fn shows_story(browser: &Browser) -> Result<()> {
    let figure = "return document.querySelector('[data-chapter] .said')?.checkVisibility()";
    browser.wait_for(figure).await.map(drop)
}

/// Presses the first button of a lesson until that is over.
async fn play(browser: &Browser, lesson: &str) -> Result<()> {
    let script = format!(
        "const lesson = document.querySelector(\"{lesson}\"); \
         if (lesson.dataset.standing === 'over') return true; \
         const button = lesson.querySelector('.row button'); \
         button.scrollIntoView({{block: 'end'}}); button.click(); return false"
    );
    browser.wait_for(&script).await.map(drop)
}

async fn listens(port: u16) -> Result<()> {
    let connects = async || Ok(TcpStream::connect(("127.0.0.1", port)).is_ok());
    until_true("the server listens", connects).await
}

fn chapter(id: &str) -> String {
    format!("[data-chapter='{id}'] .lesson")
}

#[tokio::test]
async fn the_text_is_there_before_the_program() -> Result<()> {
    let server = FileServer::start_at(&dist(), "/", Flaw::None)?;
    let browser = Browser::open(Viewport::PHONE).await?;
    let never = json!({"source": "window.fetch = () => new Promise(() => {})"});
    browser
        .devtools("Page.addScriptToEvaluateOnNewDocument", never)
        .await?;
    browser.goto(&server.url()).await?;
    browser.wait_for_text("#story", "set of rules").await?;
    browser.wait_for_text("#story", "Delete one line").await?;
    browser.wait_for_text("#boot nav", "Learn").await?;
    holds(&browser, "return window.raftwerk === undefined").await?;
    browser.click("#write-your-own a").await?;
    browser.wait_for_text("body > pre", "--starter").await?;
    Ok(())
}

#[tokio::test]
async fn a_phone_plays_the_story_and_loses_data_at_its_end() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::PHONE, "").await?;
    for id in CHAPTERS {
        play(&browser, &chapter(id)).await?;
        let said = format!("{} .said", chapter(id));
        browser.wait_for_text(&said, "Remember: ").await?;
        holds(&browser, BAR).await?;
        let picture = artifact(&format!("story-{id}.png"));
        browser.screenshot(&picture).await?;
    }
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
    browser.click("#delete-line").await?;
    browser.find("#break .code:not(.deleted)").await?;
    play(&browser, "#break .lesson").await?;
    browser.find("#break #verdict[data-holds='true']").await?;
    browser.click(".doors [href='?lessons']").await?;
    browser
        .find("#lessons [data-lesson='one-write'][data-done='true']")
        .await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn the_first_screen_has_few_controls_and_every_page_has_the_bar() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK, "").await?;
    for viewport in [Viewport::DESK, Viewport::PHONE] {
        browser.resize(viewport).await?;
        for (door, shows, query) in [
            ("#lessons-open", "#lessons", "?lessons"),
            ("[data-lesson='one-write']", ".lesson-view .log-row", ""),
            ("#workbench", ".playground", "?mode=playground"),
            ("#challenges-open", "#challenges", "?challenges"),
            ("#lessons-open", "#lessons", "?lessons"),
            ("#rules-open", "[data-rule]", "?break"),
            ("#mode-playground", ".playground", "?mode=playground"),
            ("#story-open", "[data-chapter] .lesson", ""),
        ] {
            browser.click(door).await?;
            browser.find(shows).await?;
            holds(&browser, BAR).await?;
            let address = format!("return location.search === '{query}'");
            browser.wait_for(&address).await?;
        }
        let controls = browser.script(CONTROLS).await?;
        ensure!(controls.as_u64().is_some_and(|n| n <= 10), "{controls}");
    }
    browser.script("history.back()").await?;
    browser.find(".playground").await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_figure_obeys_the_keyboard_and_stops_when_it_leaves_the_screen() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::DESK, "").await?;
    let first = chapter("agreement");
    let button = format!("document.querySelector(\"{first} .row button\")");
    browser
        .wait_for(&format!("{button}?.focus(); return !!{button}"))
        .await?;
    browser.press("Enter").await?;
    browser.find(&format!("{first} .said.faded")).await?;
    browser.script("scrollTo(0, 1e6)").await?;
    let rests = "return !document.querySelector('.figure.playing')";
    browser.wait_for(rests).await?;
    browser.find(&format!("{first} .said.faded")).await?;
    // With reduced motion it goes on from one interesting event to the next.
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
    holds(
        &browser,
        &format!("return document.activeElement === {button}"),
    )
    .await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn who_comes_back_gets_the_page_used_last() -> Result<()> {
    let (mut browser, server) = opened(Viewport::DESK, "?lesson=one-write").await?;
    let again = async |browser: &Browser, query: &str| {
        browser.goto("about:blank").await?;
        browser.goto(&format!("{}{query}", server.url())).await
    };
    again(&browser, "").await?;
    browser.wait_for_text("#lesson h2", "step by step").await?;
    browser.click("#mode-playground").await?;
    browser.find(".playground").await?;
    again(&browser, "?from=elsewhere").await?;
    browser.find(".playground").await?;
    holds(&browser, "return !story.checkVisibility()").await?;
    browser.click("#story-open").await?;
    shows_story(&browser).await?;
    again(&browser, "").await?;
    shows_story(&browser).await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn play_opens_the_story_and_a_node_its_cluster() -> Result<()> {
    let port = free_port()?;
    let line = format!("play --no-open --nodes 3 --port {port} --data {{dir}}/data");
    let play = Raftwerk::start(&Vec::from_iter(line.split(' ')))?;
    listens(port).await?;
    let browser = Browser::open(Viewport::DESK).await?;
    browser.goto(&format!("http://127.0.0.1:{port}/")).await?;
    shows_story(&browser).await?;
    browser.click("#story-kill").await?;
    browser.find(".is-live [data-role='leader']").await?;
    drop(play);

    let (_nodes, ports) = cluster()?;
    listens(ports[0]).await?;
    let node = format!("http://127.0.0.1:{}/", ports[0]);
    browser.goto(&node).await?;
    browser.find(".is-live").await?;
    browser.click("#story-open").await?;
    shows_story(&browser).await?;
    browser
        .wait_for("return location.search === '?story'")
        .await?;
    browser.goto(&node).await?;
    browser.find(".is-live").await.map(drop)
}

#[tokio::test]
async fn a_lesson_on_a_phone_shows_its_logs_and_ends_in_its_rule() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::PHONE, "?lesson=one-write").await?;
    browser.wait_for_text("#lesson-do", "Write x = 1").await?;
    let once = "return lesson.innerText.split('Write x = 1').length === 2";
    holds(&browser, once).await?;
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
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_german_browser_gets_the_story_and_lessons_wholly_in_german() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let mut browser = Browser::open(Viewport::DESK).await?;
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
        browser.wait_for(BAR).await?;
        holds(&browser, "return document.documentElement.lang === 'de'").await?;
        let all: String = serde_json::from_value(browser.script(ALL_WORDS).await?)?;
        let all = all.to_lowercase().replace("no-op", "");
        let english =
            "the of and is not no to with lessons playground rule majority node committed";
        let mut words = all.split(|letter: char| !letter.is_alphabetic());
        let found = words.find(|word| english.split(' ').any(|english| english == *word));
        ensure!(found.is_none(), "{found:?} in {all}");
    }
    choose_language(&browser, "en").await?;
    browser.wait_for_text("#lesson .said", "Remember: ").await?;
    browser.click("#story-open").await?;
    browser
        .wait_for_text("#story", "How computers agree")
        .await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn on_a_phone_a_figure_stays_whole_after_a_wrong_answer_and_its_logs_are_centred()
-> Result<()> {
    let (mut browser, _server) = opened(Viewport::PHONE, "").await?;
    let figure = "const figure = document.querySelector('[data-chapter=two-leaders]'), \
        box = css => figure.querySelector(css).getBoundingClientRect();";
    browser.find(&chapter("two-leaders")).await?;
    let answer = "if (figure.querySelector('[data-right=false][aria-pressed=true]')) return true; \
        figure.scrollIntoView(false); \
        figure.querySelector('.ask:not(:has([aria-pressed=true])) button, .row button').click()";
    browser.wait_for(&format!("{figure} {answer}")).await?;
    let whole = "return box('.board').top >= 0 && box('.row button').bottom <= innerHeight";
    browser.wait_for(&format!("{figure} {whole}")).await?;
    let centred = "const right = innerWidth - box('.log-table').right; \
        return Math.abs(box('.log-name').left - right) < 16";
    browser.wait_for(&format!("{figure} {centred}")).await?;
    browser
        .screenshot(&artifact("story-wrong-answer.png"))
        .await?;
    browser.must_be_quiet().await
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
    browser.tap(&part("[data-action=crash]")).await?;
    browser.find(&part(".node.crashed")).await?;
    browser.find(&part(".node.leader")).await?;
    browser.tap(&part("[data-action=read]")).await?;
    browser.wait_for_text(&part(".client"), "read x=1").await?;
    browser.tap(&part(".free button:last-of-type")).await?;
    browser.find(&part(".lesson[data-standing=going]")).await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn the_cover_survives_a_tap_on_its_leader() -> Result<()> {
    let (mut browser, _server) = opened(Viewport::PHONE, "").await?;
    browser.tap("#cover .node.leader .body").await?;
    browser.find("#cover .node.crashed").await?;
    browser
        .wait_for_text("#cover figcaption", "Still working")
        .await?;
    browser.tap("#cover .node.crashed .body").await?;
    browser
        .wait_for_text("#cover figcaption", "Tap a computer")
        .await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn every_stop_and_free_play_fit_a_low_screen() -> Result<()> {
    let screens = [(390, 664, true), (1366, 650, false)];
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
