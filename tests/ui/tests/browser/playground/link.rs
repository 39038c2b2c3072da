//! The links that failing simulations print. The UI opens one at the violation, with the
//! simulator's state hash, and reports a corrupt link.

use super::helpers::open_stage;
use anyhow::{Context, Result};
use raftwerk_lab::runner::Script;
use raftwerk_sim::{Claim, History, Run, Setup, URL_FRAGMENT, World};
use raftwerk_tests::{Browser, FileServer, Viewport, artifact};

/// A shrunk run that fails because its disks ignore fsync.
fn failing_run() -> Result<Run> {
    let mut setup = Setup::random(4);
    setup.disk.volatile_syncs = 8;
    let failed = Script::classic(setup).without("trace").generate(20_000);
    let shrunk = failed.shrink(300).context("the failure replays")?;
    shrunk.playground_run().context("the run has a link")
}

async fn open_token(token: &str) -> Result<(Browser, FileServer)> {
    open_stage(
        Viewport::DESKTOP,
        &format!("?mode=playground{URL_FRAGMENT}{token}"),
    )
    .await
}

#[tokio::test]
async fn failing_run_opens_at_its_violation() -> Result<()> {
    let run = failing_run()?;
    let claim = run.claim.as_ref().context("the run records no violation")?;
    let (mut browser, _server) = open_token(&run.to_token()).await?;
    let is_at_violation = format!(
        "return window.raftwerk.position() === {} && window.raftwerk.hash() === '{:016x}'",
        claim.event,
        History::of_run(&run).hash()
    );
    browser.wait_for(&is_at_violation).await?;
    browser
        .wait_for_text(".toast", &format!("At this event: {}", claim.check))
        .await?;
    browser.screenshot(&artifact("playground-link.png")).await?;
    browser.ensure_no_console_errors().await
}

/// A link from mutation testing replays with the same mutant, names it, and reaches the same state.
#[cfg(feature = "mutants")]
#[tokio::test]
async fn mutant_run_replays_with_its_mutant() -> Result<()> {
    let mutant = raftwerk_lab::mutation::Mutant::named("e4-pre-vote").context("no such mutant")?;
    let check = mutant.check;
    let max_steps = 20_000;
    let shrink_attempts = 100;
    let run = (0..20).find_map(|seed| mutant.shrunk_run(seed, max_steps, shrink_attempts));
    let run = run.context("the mutant was not caught")?;
    let claim = run.claim.as_ref().context("the run records no violation")?;
    let (mut browser, _server) = open_token(&run.to_token()).await?;
    let is_at_violation = format!(
        "return window.raftwerk.position() === {} && window.raftwerk.hash() === '{:016x}'",
        claim.event,
        History::of_run(&run).hash()
    );
    browser.wait_for(&is_at_violation).await?;
    browser.wait_for_text("#banner-violation", check).await?;
    browser
        .wait_for_text("#banner-rule", "A rule is switched off on")
        .await?;
    browser.ensure_no_console_errors().await
}

/// A violation found by a whole-run check gets the usual banner, but only from its event onward.
#[tokio::test]
async fn end_of_run_violation_shows_at_its_event() -> Result<()> {
    // Attach an invented violation to the last event of a correct three-node run.
    let traced = false;
    let mut world = World::recorded(&Setup::playground(3, 1), traced);
    while world.main().events() < 200 && world.step() {}
    let mut run = Run::of(&world);
    let found = "Linearizable history";
    run.claim = Some(Claim {
        check: found.to_owned(),
        detail: "C1 was told what nobody wrote.".to_owned(),
        event: world.main().events(),
        fingerprint: world.main().fingerprint().into(),
    });
    let (mut browser, _server) = open_token(&run.to_token()).await?;
    let banner = "#banner-violation";
    for text in [found, "is violated. C1 was told what nobody wrote."] {
        browser.wait_for_text(banner, text).await?;
    }
    let has_no_banner = format!("return document.querySelector('{banner}') === null");
    browser.press(",").await?;
    browser.wait_for(&has_no_banner).await?;
    browser.press(".").await?;
    browser.find(banner).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn corrupt_link_shows_an_error() -> Result<()> {
    let (mut browser, _server) = open_token("nonsense").await?;
    browser.wait_for_text(".toast", "This is not a run").await?;
    browser.ensure_no_console_errors().await
}
