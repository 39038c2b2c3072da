//! `elect`: leader election among clients, unrelated to the cluster's Raft leader. The leader is
//! the holder of a lock, and the value of its key identifies it.

use crate::base::encoding::{decode_json_bytes, escape_bytes};
use crate::base::output::{CommandKind, Failure, Output, emit};
use crate::client::endpoints::Endpoints;
use crate::jobs::lock::{self, HoldFlags, Purpose, Queue};
use clap::{ArgGroup, Args};
use raftwerk_wire::client::Item;
use raftwerk_wire::problem::ErrorKind;
use serde_json::json;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::process::ExitCode;

pub const HELP: &str = "\
Examples:
  raftwerk elect scheduler 10.0.0.5 -- ./scheduler
  raftwerk elect scheduler --listen

An election is a lock with a value. See `raftwerk help lock` for signals, fencing and exit statuses.";

/// Flags of `elect`.
#[derive(Debug, Args)]
#[command(group = campaign())]
pub struct ElectFlags {
    /// Election name.
    name: OsString,
    /// Value to campaign with, such as an address. If omitted, print the leader's value, or exit
    /// with status 1 if there is no leader.
    value: Option<OsString>,
    /// Print the leader's value whenever it changes. An empty line means there is no leader.
    #[arg(long, conflicts_with_all = ["value", "campaign"])]
    listen: bool,
    #[command(flatten)]
    pub hold: HoldFlags,
}

/// The flags that only a candidate has.
fn campaign() -> ArgGroup {
    let flags = ArgGroup::new("campaign").args(["ttl", "wait", "command"]);
    flags.multiple(true).requires("value")
}

/// `elect NAME [VALUE]`.
pub fn run(flags: &ElectFlags) -> ExitCode {
    match &flags.value {
        Some(value) => lock::run(
            &flags.name,
            Purpose::Election(value.as_bytes()),
            &flags.hold,
        ),
        // Without a value, only show the leader. Although that writes nothing, `Write` selects the
        // same exit statuses as for a campaign.
        None => crate::client::run_streaming(
            &flags.hold.client_flags,
            CommandKind::Write,
            async |endpoints| print_leader(endpoints, flags).await,
        ),
    }
}

async fn print_leader(endpoints: &Endpoints, flags: &ElectFlags) -> Result<u8, Failure> {
    let queue = Queue::open(endpoints, &flags.name).await?;
    let print = |leader: Option<&Item>| emit(&line(leader)?, flags.hold.client_flags.json);
    if flags.listen {
        queue.observe(print).await?;
        return Ok(0);
    }
    let Some(leader) = queue.owner().await? else {
        let name = escape_bytes(flags.name.as_bytes());
        let detail = format!("the election {name} has no leader");
        return Err(Failure::new(ErrorKind::NotFound.name(), detail));
    };
    print(Some(&leader))?;
    Ok(0)
}

fn line(leader: Option<&Item>) -> Result<Output, Failure> {
    let value = leader.map(|item| decode_json_bytes(&item.value, item.value_base64.as_deref()));
    Ok(Output::line(
        json!(leader),
        escape_bytes(&value.transpose()?.unwrap_or_default()),
    ))
}
