//! `compact` and `alarm`: recovery from a full store.

use super::ClientFlags;
use super::endpoints::{Endpoints, read};
use super::output::{Failure, Kind, Output};
use bytes::Bytes;
use clap::Subcommand;
use hyper::http::Method;
use raftwerk_wire::client::health::{AlarmList, Compaction};
use serde_json::json;
use std::process::ExitCode;

pub const HELP: &str = "\
Example: recover from a NOSPACE alarm.
  raftwerk alarm list
  raftwerk del cache/ --prefix
  raftwerk compact
  raftwerk alarm disarm

After a compaction, earlier revisions can no longer be read or watched.";

/// Subcommands of `alarm`.
#[derive(Debug, Subcommand)]
pub enum AlarmCommand {
    /// List active alarms with the ID of the node that raised each one.
    List(ClientFlags),
    /// Disarm all alarms and print them. NOSPACE is raised again if its cause remains.
    Disarm(ClientFlags),
}

/// `alarm list` and `alarm disarm`.
pub fn alarm(command: AlarmCommand) -> ExitCode {
    let (reach, kind, method) = match command {
        AlarmCommand::List(reach) => (reach, Kind::Question, Method::GET),
        AlarmCommand::Disarm(reach) => (reach, Kind::Change, Method::DELETE),
    };
    super::ask(&reach, kind, async |to| {
        let list: AlarmList = read(
            &to.repeating()
                .ask(method, "/v1/alarms", Bytes::new())
                .await?
                .1,
        )?;
        let lines = list
            .alarms
            .iter()
            .map(|one| format!("{}\t{}\n", one.node, one.alarm));
        Ok(Output {
            json: json!(list),
            plain: String::from_iter(lines).into_bytes(),
            note: list.alarms.is_empty().then(|| "no active alarms".into()),
        })
    })
}

/// `compact [REVISION]`.
pub async fn compact(to: &Endpoints, revision: Option<u64>) -> Result<Output, Failure> {
    let mut path = "/v1/compact".to_string();
    path.extend(revision.map(|revision| format!("?revision={revision}")));
    let done: Compaction = read(
        &to.repeating()
            .ask(Method::POST, &path, Bytes::new())
            .await?
            .1,
    )?;
    Ok(Output::line(
        json!(done),
        format!("compacted to revision {}", done.compacted),
    ))
}
