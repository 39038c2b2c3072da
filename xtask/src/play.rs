//! `cargo xtask play`: shows the playground as soon as it can, then starts a cluster on the same port.
//!
//! The web UI is ready first. xtask serves it while the server compiles, and then replaces
//! itself with `raftwerk play`. The server reads the same UI files, so an open tab keeps working. Both
//! builds favor compile time over speed.

mod playground;

#[path = "../../native/cli/src/ui/browser.rs"]
mod browser;
// xtask only validates most flags; the server reads them.
#[allow(dead_code)]
#[path = "../../native/cli/src/play/flags.rs"]
mod flags;

use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc::channel;
use std::time::Duration;

use anyhow::{Error, Result, anyhow};
use clap::{CommandFactory, Parser};

use crate::server::QuickBuild;
use crate::ui::{self, Profile};
use crate::workspace::Workspace;
use flags::PlayFlags;
use playground::{BuildStatus, Playground};

/// A no-op server build finishes within this time. The browser then opens directly on the cluster.
const NO_OP_BUILD_TIME: Duration = Duration::from_secs(2);

/// Build the web UI and the server, and start a local cluster.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask play", no_binary_name = true)]
struct Play {
    #[command(flatten)]
    flags: PlayFlags,
}

/// The text of `cargo xtask play --help`.
pub fn help() -> String {
    Play::command().render_help().to_string()
}

/// Builds everything, then replaces this process with `raftwerk play`, passing on the arguments.
pub fn run(workspace: &Workspace, args: &[String]) -> Result<()> {
    let flags = parse(args)?;
    // Bind the ports first, so that a conflict is reported before the long build.
    let listener = flags.listen()?;
    // The `--share` address is only tested here. The server binds it again.
    flags.listen_shared()?;
    let playground =
        Playground::start(listener.try_clone()?, Profile::Quick.output_dir(workspace))?;
    print_line(BuildStatus::BuildingUi.message());
    // The server builds in the background, while this thread builds the web UI.
    let build = cfg!(unix)
        .then(|| QuickBuild::start(workspace))
        .transpose()?;
    let ui_changed = ui::build(workspace, Profile::Quick)?;

    let mut is_announced = false;
    // Prints the URL and the build status. The first call also opens the browser.
    let mut announce = |status: BuildStatus| {
        let url = playground.url();
        playground.report(status);
        print_line(&format!(
            "\nThe playground is at {url}\n{}\n",
            status.message()
        ));
        if !is_announced && !flags.no_open {
            browser::open(&url);
        }
        is_announced = true;
    };
    // There is no server build on Windows.
    let Some(build) = build else {
        announce(BuildStatus::Unsupported);
        serve_forever();
    };
    playground.report(BuildStatus::BuildingServer);
    // If the UI had to be rebuilt, the server build is probably slow too, so do not wait for it.
    let timeout = if ui_changed {
        Duration::ZERO
    } else {
        NO_OP_BUILD_TIME
    };
    let binary = match await_server(build, timeout, || announce(BuildStatus::BuildingServer)) {
        Ok(binary) => binary,
        Err(error) => {
            print_line(&format!("xtask: {error:#}"));
            announce(BuildStatus::Failed);
            serve_forever();
        }
    };
    let mut command = workspace.command(binary);
    command.arg("play").args(args);
    if is_announced && !flags.no_open {
        command.arg("--no-open");
    }
    // From here on, connections wait until the server accepts them.
    drop(playground);
    Err(exec_server(command, listener))
}

/// Parses the arguments as `raftwerk play` will, so that a typo fails before a build of several minutes.
fn parse(args: &[String]) -> Result<PlayFlags> {
    let play = Play::try_parse_from(args).map_err(|err| {
        let message = err.to_string();
        anyhow!("{}", message.trim_start_matches("error: ").trim())
    })?;
    Ok(play.flags)
}

/// Waits for the server build, and calls `on_slow` if that takes longer than `timeout`.
fn await_server(build: QuickBuild, timeout: Duration, on_slow: impl FnOnce()) -> Result<PathBuf> {
    let (done, built) = channel();
    std::thread::scope(|scope| {
        scope.spawn(move || done.send(build.finish()));
        built.recv_timeout(timeout).or_else(|_| {
            on_slow();
            built.recv()
        })?
    })
}

/// Keeps serving the playground and the lessons when no real nodes can be started.
fn serve_forever() -> ! {
    print_line("The playground and the lessons work without them. Ctrl-C stops serving them.");
    loop {
        std::thread::park();
    }
}

/// Replaces this process, so that Ctrl-C and other signals reach the server itself. The server takes the
/// listener from its standard input. Returns only if that fails.
fn exec_server(command: Command, listener: TcpListener) -> Error {
    cfg_select! {
        unix => {
            use std::os::unix::process::CommandExt;
            let mut command = command;
            let err = command.stdin(std::os::fd::OwnedFd::from(listener)).exec();
            anyhow!("cannot start {}: {err}", command.get_program().display())
        }
        _ => {
            drop((command, listener));
            anyhow!(BuildStatus::Unsupported.message())
        }
    }
}

/// Prints to standard error, like cargo. Standard output is reserved for the server.
fn print_line(text: &str) {
    eprintln!("{text}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_flags_fail_before_the_build() {
        let check = |line: &str| {
            let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            parse(&args).map_err(|err| err.to_string())
        };
        check("--nodes 3 --port=0 --data x --no-open").unwrap();
        for line in ["--no-opne", "--port x", "--port", "--nodes 10", "5"] {
            let err = check(line).unwrap_err();
            assert!(err.contains("--help"), "{line}: {err}");
        }
    }
}
