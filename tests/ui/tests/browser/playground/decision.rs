//! "Be a node": what a question hides, how it is answered, and the path through the rounds.

use super::helpers::{
    choose_language, hash, open_stage, open_url, script_text, speed_up, wait_until_uncovered,
};
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Viewport};
use serde_json::json;

/// A question whose first choice, granting the vote, loses a committed write.
const STALE_CANDIDATE: &str = "?be=voting-3-0";

async fn ensure_cluster_is_hidden(browser: &Browser) -> Result<()> {
    browser.find(".undecided [data-flight]").await?;
    let leaks = "return [...document.querySelectorAll(`.decision :is(#timeline, .feed, .island, .cut, \
        [role=status], [data-row]:not([data-row='3']), \
        [data-node]:not([data-node='3'], [data-role=none][data-term='0'][data-condition=unknown]))`)] \
        .map(element => element.outerHTML).join()";
    let leaks = script_text(browser, leaks).await?;
    ensure!(leaks.is_empty(), "the question reveals {leaks}");
    let messages = "return document.querySelectorAll('[data-flight]').length";
    ensure!(browser.script(messages).await? == 1);
    Ok(())
}

#[tokio::test]
async fn unsafe_vote_reveals_the_cluster_and_plays_out() -> Result<()> {
    let (mut browser, _server) = open_stage(Viewport::DESKTOP, STALE_CANDIDATE).await?;
    for key in ["Home", "k", "1", "x", "s", "w"] {
        browser.press(key).await?;
    }
    ensure_cluster_is_hidden(&browser).await?;
    browser.press("?").await?;
    browser.find("#answer-keys").await?;
    browser.press("Escape").await?;
    browser.press("a").await?;
    browser.find("h2 [data-verdict=unsafe]").await?;
    speed_up(&browser).await?;
    browser.find(".revealed:not(:has(#decision-skip))").await?;
    browser
        .wait_for_text("#decision-heading", "is lost")
        .await?;
    for row in ["replaces the entry x=4 in your log", "You grant"] {
        browser.wait_for_text(".feed", row).await?;
    }
    ensure!(
        browser
            .script("return document.querySelectorAll('.feed li').length <= 6")
            .await?
            == true
    );
    browser.wait_for_text(".cell.named", "x=4").await?;
    ensure!(
        script_text(&browser, "return location.search + location.hash").await? == STALE_CANDIDATE
    );

    let harmed = hash(&browser).await?;
    browser.click("#decision-playground").await?;
    browser.find(".playground #banner-rule").await?;
    ensure!(hash(&browser).await? == harmed);
    browser.script("history.back()").await?;
    browser.click("#decision-again").await?;
    ensure_cluster_is_hidden(&browser).await?;
    browser.click("[data-answer='1']").await?;
    browser.find("h2 [data-verdict=correct]").await?;
    browser.find("#decision-next:focus").await?;
    browser.press("Enter").await?;
    browser.wait_for_text("#decision-progress", "2 of").await?;
    browser.find(".score [data-verdict=unsafe]").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn consequence_is_readable_on_short_screens() -> Result<()> {
    for (width, height, device) in [(390, 664, Viewport::PHONE), (1366, 650, Viewport::DESKTOP)] {
        let screen = Viewport {
            width,
            height,
            ..device
        };
        let (mut browser, _server) = open_stage(screen, "?be=restart-3-4101").await?;
        browser.click("[data-answer='0']").await?;
        browser.press("End").await?;
        browser
            .wait_for_text("#decision-heading", "is lost")
            .await?;
        wait_until_uncovered(&browser, ".feed .sentence, .rule-text").await?;
        browser.ensure_no_console_errors().await?;
    }
    Ok(())
}

#[tokio::test]
async fn every_round_fits_a_phone_and_leads_to_the_tutorial() -> Result<()> {
    let phone = Viewport {
        height: 664,
        ..Viewport::PHONE
    };
    let (mut browser, server) = open_url(phone, "?be").await?;
    let question = "#decision-heading h2, #decision-facts tbody th, [data-answer], .known [open] p";
    let screen = "return document.querySelector('#decision-facts, .decision .onward')?.id";
    for rule in ["voting-1", "entries-6", "leading-1", "restart-1", "reads-1"] {
        let (round, _) = rule.split_once('-').unwrap();
        let is_open = format!("return location.search.startsWith('?be={round}-')");
        browser.wait_for(&is_open).await?;
        // The page chose a seed from the clock. A link determines the whole round instead.
        browser
            .goto(&format!("{}?be={rule}-0", server.url()))
            .await?;
        while browser.wait_for(screen).await? == "decision-facts" {
            wait_until_uncovered(&browser, question).await?;
            browser.tap("[data-answer='0']").await?;
            browser.tap("#decision-next").await?;
        }
        if round != "reads" {
            browser.tap("#decision-next-round").await?;
        }
    }
    let completed = "return document.querySelectorAll('[data-round] [data-verdict]').length";
    ensure!(
        browser.script(completed).await? == 0,
        "always taking the first choice passes a round"
    );
    browser.find("#decision-repeat").await?;
    browser.click("#decision-write").await?;
    browser
        .wait_for_text(".manual h1", "Write your own Raft")
        .await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn a_quick_second_click_is_ignored_only_in_the_same_place() -> Result<()> {
    let (mut browser, _server) = open_stage(Viewport::DESKTOP, STALE_CANDIDATE).await?;
    let click = async |(x, y): (f64, f64), count: u32| {
        for kind in ["mousePressed", "mouseReleased"] {
            let event =
                json!({"type": kind, "x": x, "y": y, "button": "left", "clickCount": count});
            browser.devtools("Input.dispatchMouseEvent", event).await?;
        }
        anyhow::Ok(())
    };
    browser.click("[data-answer='0']").await?;
    // The unsafe answer takes the place of this button.
    let again = browser.center("#decision-again").await?;
    click(again, 1).await?;
    let correct = browser.center("[data-answer='1']").await?;
    click(again, 2).await?;
    click(correct, 3).await?;
    browser.find("h2 [data-verdict=correct]").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn embedded_round_is_passed_with_correct_answers() -> Result<()> {
    let link = "?be=reads-1-0&view=embed";
    let (mut browser, server) = open_stage(Viewport::DESKTOP, link).await?;
    // A link determines its whole round, so the first attempt finds the answers for the second.
    let verdict = "return document.querySelector('h2 [data-verdict]')?.dataset.verdict";
    let mut answers = Vec::new();
    for _ in 0..6 {
        browser.click("[data-answer='0']").await?;
        answers.push(u8::from(browser.wait_for(verdict).await? != "correct"));
        browser.click("#decision-next").await?;
    }
    browser.goto(&(server.url() + link)).await?;
    for answer in answers {
        browser.click(&format!("[data-answer='{answer}']")).await?;
        browser.click("#decision-next").await?;
    }
    browser.find("[data-round=reads] [data-verdict]").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn presented_question_is_answered_and_translated() -> Result<()> {
    let link = format!("{STALE_CANDIDATE}&view=present");
    let (mut browser, server) = open_stage(Viewport::DESKTOP, &link).await?;
    browser.press("PageUp").await?;
    ensure_cluster_is_hidden(&browser).await?;
    browser.press("a").await?;
    browser.press("End").await?;
    browser.find(".revealed:not(:has(#decision-skip))").await?;
    browser.click("#present-end").await?;
    let detail = "return document.querySelector('#decision-heading p').textContent";
    let english = script_text(&browser, detail).await?;
    choose_language(&browser, "de").await?;
    browser.find("h2 [aria-label=Unsicher]").await?;
    ensure!(script_text(&browser, detail).await? != english);

    browser.goto(&(server.url() + "?be=voting-99-x")).await?;
    browser.wait_for_text(".toast", "unbekannte Frage").await?;
    browser.click("[data-round=reads]").await?;
    browser.find("#decision-facts").await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn sideways_phone_shows_every_fact_beside_the_answers() -> Result<()> {
    let sideways = Viewport {
        width: 844,
        height: 390,
        mobile: true,
    };
    let (browser, server) = open_stage(sideways, STALE_CANDIDATE).await?;
    let hidden = "return [...document.querySelectorAll('#decision-facts th, #decision-heading p, [data-answer], .log-name')] \
        .filter(one => { \
            const box = one.getBoundingClientRect(), pane = one.closest('.pane, .card').getBoundingClientRect(); \
            return box.bottom > Math.min(pane.bottom, innerHeight) || box.right > pane.right }) \
        .map(one => one.textContent).join()";
    for language in ["en", "de"] {
        choose_language(&browser, language).await?;
        for round in ["voting", "entries", "leading", "restart", "reads"] {
            let link = format!("{}?be={round}-1-0", server.url());
            browser.goto(&link).await?;
            browser.find(".undecided").await?;
            while browser
                .script("return !!document.querySelector('.undecided')")
                .await?
                == true
            {
                let hidden = script_text(&browser, hidden).await?;
                ensure!(hidden.is_empty(), "{round} in {language} hides {hidden}");
                browser.press("a").await?;
                browser.click("#decision-next").await?;
                browser.find(".undecided, #decision-summary").await?;
            }
        }
    }
    Ok(())
}
