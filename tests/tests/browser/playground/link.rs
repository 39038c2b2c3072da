//! The link that a failing run prints: the page opens it and stands at the event where the
//! check failed, in the state that the simulator was in; and a link that is damaged says so.

use super::visit::opened_at;
use anyhow::{Context, Result};
use raftwerk_lab::runner::Script;
use raftwerk_sim::{Claim, Run, Setup, URL_FRAGMENT, World};
use raftwerk_tests::{Browser, FileServer, Viewport, artifact};

/// A run on disks that lie, which fails.
fn failing() -> Result<Run> {
    let mut setup = Setup::random(4);
    setup.disk.lies = 8;
    let failed = Script::classic(setup).without("trace").generate(20_000);
    let shrunk = failed.shrink(300).context("the failure replays")?;
    shrunk.playground_run().context("the run has a link")
}

async fn opened(word: &str) -> Result<(Browser, FileServer)> {
    opened_at(
        Viewport::DESK,
        &format!("?mode=playground{URL_FRAGMENT}{word}"),
    )
    .await
}

#[tokio::test]
async fn a_failing_run_is_opened_where_it_failed() -> Result<()> {
    let run = failing()?;
    let claim = run.claim.as_ref().context("it says where it failed")?;
    let (mut browser, _server) = opened(&run.to_token()).await?;
    let there = format!(
        "return window.raftwerk.position() === {} && window.raftwerk.hash() === '{:016x}'",
        claim.event, claim.hash
    );
    browser.wait_for(&there).await?;
    browser
        .wait_for_text(".toast", &format!("At this event: {}", claim.check))
        .await?;
    browser.screenshot(&artifact("playground-link.png")).await?;
    browser.must_be_quiet().await
}

/// The link that `sabotage` prints: the page plays without the rule, says so, and comes to the same.
#[cfg(feature = "sabotage")]
#[tokio::test]
async fn a_run_without_a_rule_is_opened_without_it() -> Result<()> {
    let mutant = raftwerk_lab::mutation::Mutant::named("e4-pre-vote").context("no such mutant")?;
    let check = mutant.check;
    let run = (0..20).find_map(|seed| mutant.shrunk_run(seed, 20_000, 100));
    let run = run.context("it is noticed")?;
    let claim = run.claim.as_ref().context("it says where it failed")?;
    let (mut browser, _server) = opened(&run.to_token()).await?;
    let there = format!(
        "return window.raftwerk.position() === {} && window.raftwerk.hash() === '{:016x}'",
        claim.event, claim.hash
    );
    browser.wait_for(&there).await?;
    browser.wait_for_text("#banner-violation", check).await?;
    browser
        .wait_for_text("#banner-rule", "A rule is switched off on")
        .await?;
    browser.must_be_quiet().await
}

/// A violation that only a check of the whole run finds is shown like any other, and not before its
/// event.
#[tokio::test]
async fn what_was_found_at_the_end_of_a_run_is_a_violation_like_any_other() -> Result<()> {
    let mut world = World::recorded(&Setup::playground(3, 1), false);
    while world.events() < 200 && world.step() {}
    let mut run = Run::of(&world);
    let found = "Linearizable history";
    run.claim = Some(Claim {
        check: found.to_owned(),
        detail: "C1 was told what nobody wrote.".to_owned(),
        event: world.events(),
        hash: world.hash(),
    });
    let (mut browser, _server) = opened(&run.to_token()).await?;
    let banner = "#banner-violation";
    for text in [found, "is violated. C1 was told what nobody wrote."] {
        browser.wait_for_text(banner, text).await?;
    }
    let gone = format!("return document.querySelector('{banner}') === null");
    browser.press(",").await?;
    browser.wait_for(&gone).await?;
    browser.press(".").await?;
    browser.find(banner).await?;
    browser.must_be_quiet().await
}

#[tokio::test]
async fn a_damaged_link_says_so_and_the_page_works() -> Result<()> {
    let (mut browser, _server) = opened("nonsense").await?;
    browser.wait_for_text(".toast", "This is not a run").await?;
    browser.must_be_quiet().await
}
