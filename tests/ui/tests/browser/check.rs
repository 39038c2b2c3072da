//! `raftwerk check --open` plays a failure step by step.

use crate::playground::helpers::wait_for_whole_logs;
use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, Process, Signal, Viewport, artifact, binary, root, until};
use std::path::Path;
use std::process::Command;

/// Makes the reference implementation always truncate, and print markup while it does.
const BUG: &str = "if success:
            del self.log[prev:]
            print('<img src=x id=injected>', file=sys.stderr)";

/// Checks a reference implementation with one text replaced, and opens the failure.
async fn open_failure(
    directory: &Path,
    reference: &str,
    (old, new): (&str, &str),
    flags: &str,
) -> Result<(Process, Browser)> {
    let source = std::fs::read_to_string(root().join("native/check/tests").join(reference))?;
    std::fs::write(directory.join("raft.py"), source.replace(old, new))?;
    let mut command = Command::new(binary()?);
    command.args(format!("check {flags} --open -- python3 raft.py").split(' '));
    command
        .current_dir(directory)
        .env_remove("DISPLAY")
        .env_remove("WAYLAND_DISPLAY");
    let mut checker = Process::start(command, &directory.join("log"))?;
    let url = until("the viewer's URL", async || {
        checker.ensure_running()?;
        Ok(checker
            .output()
            .split_whitespace()
            .find(|word| word.ends_with("/?check"))
            .map(String::from))
    })
    .await?;

    let browser = Browser::open(Viewport::DESKTOP).await?;
    browser.goto(&url).await?;
    Ok((checker, browser))
}

#[tokio::test]
async fn failure_viewer_shows_snapshots_and_reads() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let skip_data = (r#"body["data"]"#, r#"EMPTY_SNAPSHOT["data"]"#);
    let flags = "--scenario conflicting-snapshot";
    let (_checker, mut browser) =
        open_failure(directory.path(), "raft_extended.py", skip_data, flags).await?;
    browser
        .find("#violation a[href='?lesson=slow-follower']")
        .await?;
    browser.find(".snapshot").await?;
    browser.find("[data-entry][title*='read']").await?;
    wait_for_whole_logs(&browser, 844, 390).await?;
    browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn failure_viewer_shows_the_rule_and_logs() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let truncate = ("if success:", BUG);
    let (mut checker, mut browser) =
        open_failure(directory.path(), "raft.py", truncate, "--stage replication").await?;
    browser
        .wait_for_text("#violation", "AppendEntries 3")
        .await?;
    browser
        .find("#violation a[href='?break=r1-cut-all']")
        .await?;
    browser
        .find(".figure2 .broken[data-name='AppendEntries 3']")
        .await?;
    // HTML in the checked program's output is shown as text, and creates no element.
    browser
        .wait_for_text(".streams", "<img src=x id=injected>")
        .await?;
    ensure!(
        browser
            .script("return !document.getElementById('injected')")
            .await?
            == true
    );
    browser.find("[data-role=leader]").await?;
    browser.screenshot(&artifact("check.png")).await?;

    // One step earlier, the follower still has the entry that it deletes.
    let entries = "return document.querySelectorAll('[data-entry]').length";
    let at_end = browser.wait_for(entries).await?;
    browser.press("ArrowLeft").await?;
    browser.wait_for(&format!("{entries} > {at_end}")).await?;
    browser.press("Home").await?;
    browser.wait_for_text("#caption", "nodes start").await?;
    browser.press("ArrowRight").await?;
    browser.wait_for_text("#caption", "Step 1 of").await?;
    browser.find("[data-role=candidate]").await?;
    browser.ensure_no_console_errors().await?;

    checker.signal(Signal::INT)?;
    ensure!(
        until("the checker's exit", async || checker.exit_status())
            .await?
            .code()
            == Some(1)
    );
    Ok(())
}
