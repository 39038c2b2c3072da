//! Restarts a node by re-executing its process.
//!
//! `exec` ends every thread, discards memory and closes all sockets and files without running any
//! cleanup, as SIGKILL does. The process keeps its ID, so a shell or container sees no exit.

use super::stop_signals::{SIGNALS, exec_unless_stopped};
use crate::base::inherited;
use crate::node::config::piped;
use raftwerk_server::logging;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;
use tracing::{error, warn};

/// Tells the new process that it follows an injected crash.
pub const CRASHED_VARIABLE: &str = "RAFTWERK_CRASHED";
/// How long a crashed node stays down. The web UI counts down from the same value.
const CRASH_DOWNTIME: Duration = Duration::from_secs(10);

/// Restarts at once, so that no thread of a removed node can write to the new node's data
/// directory. Returns only if it fails.
pub fn rejoin() -> io::Error {
    let mut command = own_command();
    command.env_remove(CRASHED_VARIABLE);
    exec_unless_stopped(command)
}

/// Injects a crash.
pub fn crash() -> ! {
    let mut command = own_command();
    command.env(CRASHED_VARIABLE, "1");
    let err = exec_unless_stopped(command);
    // A failed `exec` has already reset signal handling, so the node cannot continue.
    error!("crashed by fault injection, and cannot restart: {err}. Restart the node");
    logging::flush();
    std::process::exit(1)
}

/// Keeps the node down after an injected crash.
pub async fn wait_if_crashed() {
    if std::env::var_os(CRASHED_VARIABLE).is_some() {
        let seconds = CRASH_DOWNTIME.as_secs();
        warn!("crashed by fault injection; restarting in {seconds} s");
        tokio::time::sleep(CRASH_DOWNTIME).await;
    }
}

fn own_command() -> Command {
    let mut argv = std::env::args_os();
    let name = argv.next().unwrap_or_default();
    // An upgrade may have replaced the file.
    let mut command = match std::env::current_exe() {
        Ok(path) if path.exists() => Command::new(path),
        _ => Command::new(&name),
    };
    command.arg0(name).args(argv);
    piped::pass_to(&mut command);
    // `exec` would reset the signals that the node handles, and so undo `nohup`. Ignoring a stop
    // signal would discard a pending one.
    inherited::pass_to(&mut command, &SIGNALS);
    command
}
