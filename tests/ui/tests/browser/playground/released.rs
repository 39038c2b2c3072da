//! Links to lessons and rule scenarios that were made by released versions still open correctly.

use super::helpers::open_url;
use super::lessons::finish_lesson;
use anyhow::Result;
use raftwerk_tests::Viewport;

/// At the candidate's caption, which is now one event later, with a wrong answer chosen.
const COLD_START: &str = "#run=2BQFTeyJjbGllbnRzIjowLCJzd2l0Y2hlcyI6eyJjaGVja19xdW9ydW0iOmZhbHNlLCJwcmVfdm90ZSI6ZmFsc2\
    UsInN0aWNraW5lc3MiOmZhbHNlfX0BAAAAAQABAdaDCoTMo7oDAAEKY29sZC1zdGFydAADAAEBALwcM3I";
/// At the caption with two leaders. This lesson's run has changed since.
const TWO_LEADERS: &str = "#run=2BQF8eyJwYXRpZW5jZSI6eyJhdHRlbXB0IjoyMDAwMDAwMCwib3BlcmF0aW9uIjozMDAwMDAwMH0sInN3aXRjaG\
    VzIjp7ImNoZWNrX3F1b3J1bSI6ZmFsc2UsInByZV92b3RlIjpmYWxzZSwic3RpY2tpbmVzcyI6ZmFsc2V9fQEABQEABA\
    EmtJYFFgEBAAF4A29sZCe0lgUWAgEAAXkBMZoB6dQODQICAQIDAwQFmwHp1A4WAQEAAXgEbGVmdADtAQAB7QGchibHvc\
    nLDAABC3R3by1sZWFkZXJzAAgAAKXZjuU";
/// At the end of the fork, which has since gained two captions, with an answer chosen.
const FIGURE_8: &str = "#run=2BQHAAXsiY2xpZW50cyI6MCwibGltaXRzIjp7ImFwcGVuZF9ieXRlcyI6MX0sInN3aXRjaGVzIjp7ImNoZWNrX3\
    F1b3J1bSI6ZmFsc2UsInByZV92b3RlIjpmYWxzZSwic3RpY2tpbmVzcyI6ZmFsc2V9LCJ0aW1pbmciOnsiZWxlY3Rpb2\
    5fbWF4IjoxMjAwMDAwLCJlbGVjdGlvbl9taW4iOjYwMDAwMCwidHJhbnNmZXJfbGltaXQiOjEyMDAwMDB9fQIAEwEABA\
    ECAAQBD9uxAg8KENuxAg8LEduxAg8MF4aKAwABGIaKAwQFJpyoBQ8WJ5yoBQ8XKJyoBQ8YKZyoBQ8ZK4O1BQAFLIO1BQ\
    EBLYO1BQQBMPCPBgQBQveRCA8qT8eYCw8zUMeYCw80UovdCw82AFQBAFQDaOWnEgABaeWnEgEFauWnEgQFAM8BAQHPAf\
    aJYZjtiKIJAAEIZmlndXJlLTgBAQN3YXkJAQEFAK_22C8";
/// The `r14-half` mutant, one event before its violation.
const BROKEN_RULE: &str = "#run=2A72Sq7cDlwF7ImNsaWVudHMiOjEsIm5ldHdvcmsiOnsiZGVsYXlfbWluIjoyMDAwMH0sIm9ubHlfaGFybSI6dH\
    J1ZSwic2Fib3RhZ2UiOnsibm9kZXMiOjMwLCJydWxlIjoicjE0LWhhbGYifSwic3dpdGNoZXMiOnsicHJlX3ZvdGUiOm\
    ZhbHNlLCJzdGlja2luZXNzIjpmYWxzZX19AQAAAAUAAQS6wgqK2smnDwEPRWxlY3Rpb24gc2FmZXR5HVMyIGFuZCBTMy\
    Bib3RoIGxlYWQgaW4gdGVybSAxBZ7YuOyMzq6QFAAlLRvr";

#[tokio::test]
async fn old_links_open_in_changed_lessons() -> Result<()> {
    let chosen = "#lesson .ask [aria-pressed='true']";
    let (mut browser, server) = open_url(Viewport::DESKTOP, COLD_START).await?;
    browser.wait_for_text(chosen, "Two").await?;
    finish_lesson(&browser).await?;
    browser.goto(&format!("{}{FIGURE_8}", server.url())).await?;
    browser.wait_for_text("#lesson .said", "survived").await?;
    // The link's answer belongs to the other ending, so it is not graded against this one.
    browser
        .wait_for(&format!("return !document.querySelector({chosen:?})"))
        .await?;
    for caption in ["S4 has failed", "(e)", "(c)"] {
        browser.press("PageUp").await?;
        browser.wait_for_text("#lesson .said", caption).await?;
    }
    browser
        .wait_for_text("#lesson .ask", "still be lost")
        .await?;
    browser.wait_for_text(chosen, "No").await?;
    let link = format!("{}{TWO_LEADERS}", server.url());
    browser.goto(&link).await?;
    browser.wait_for_text("#lesson .said", "split vote").await?;
    finish_lesson(&browser).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn old_mutant_link_reaches_its_violation() -> Result<()> {
    let (mut browser, _server) = open_url(Viewport::DESKTOP, BROKEN_RULE).await?;
    // Jump to the violation, and then replay the run with the rule restored.
    browser.click("#rule-harm").await?;
    browser
        .wait_for_text("#banner-violation", "is violated")
        .await?;
    browser.click("#rule-replay").await?;
    browser.wait_for_text(".toast", "all checks hold").await?;
    browser.ensure_no_console_errors().await
}
