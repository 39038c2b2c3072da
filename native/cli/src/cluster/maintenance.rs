//! `compact` and `alarm`: recovery from a full store.

use crate::base::output::{CommandKind, Failure, Output};
use crate::client::ClientFlags;
use crate::client::endpoints::{Endpoints, parse_json};
use crate::client::ranges::{fetch_ranges, with_range};
use bytes::Bytes;
use clap::Subcommand;
use hyper::http::Method;
use raftwerk_wire::client::RangeRevision;
use raftwerk_wire::client::health::{AlarmList, Compaction};
use serde::de::DeserializeOwned;
use serde_json::json;
use std::process::ExitCode;

pub const HELP: &str = "\
Example: recover from a NOSPACE alarm.
  raftwerk alarm list
  raftwerk top
  raftwerk del cache/ --prefix --yes
  raftwerk compact
  raftwerk alarm disarm

After a compaction, earlier revisions can no longer be read or watched. If a range is unavailable,
`compact` compacts the others, names that range, and exits with status 2.";

/// Subcommands of `alarm`.
#[derive(Debug, Subcommand)]
pub enum AlarmCommand {
    /// List active alarms with the ID of the node that raised each one.
    List(ClientFlags),
    /// Disarm alarms of one type and print them. NOSPACE is raised again if its cause remains.
    Disarm {
        /// Alarm type. Disarm CORRUPT only after replacing the corrupt node.
        #[arg(default_value = "NOSPACE", value_parser = ["NOSPACE", "CORRUPT"], ignore_case = true)]
        alarm: String,
        #[command(flatten)]
        client_flags: ClientFlags,
    },
}

/// `alarm list` and `alarm disarm`.
pub fn alarm(command: AlarmCommand) -> ExitCode {
    match command {
        AlarmCommand::List(client_flags) => {
            crate::client::run_client(&client_flags, CommandKind::Query, async |endpoints| {
                Ok(format_alarms(
                    &request(endpoints, Method::GET, "/v1/alarms").await?,
                ))
            })
        }
        AlarmCommand::Disarm {
            alarm,
            client_flags,
        } => crate::client::run_client(&client_flags, CommandKind::Write, async |endpoints| {
            disarm(endpoints, &alarm.to_uppercase()).await
        }),
    }
}

async fn disarm(endpoints: &Endpoints, alarm: &str) -> Result<Output, Failure> {
    // The response lists all alarms that were active before the request.
    let before: AlarmList = request(
        endpoints,
        Method::DELETE,
        &format!("/v1/alarms?alarm={alarm}"),
    )
    .await?;
    let (disarmed, remaining) = before
        .alarms
        .into_iter()
        .partition(|entry| entry.alarm == alarm);
    let mut output = format_alarms(&AlarmList { alarms: disarmed });
    if let Some(other) = remaining.first() {
        output.note = Some(format!(
            "{} is still active; see `raftwerk status`",
            other.alarm
        ));
    }
    output.json["remaining"] = json!(remaining);
    Ok(output)
}

fn format_alarms(list: &AlarmList) -> Output {
    let lines = list
        .alarms
        .iter()
        .map(|entry| format!("{}\t{}\n", entry.node, entry.alarm));
    Output {
        json: json!(list),
        plain: String::from_iter(lines).into_bytes(),
        note: list.alarms.is_empty().then(|| "no active alarms".into()),
    }
}

async fn request<T: DeserializeOwned>(
    endpoints: &Endpoints,
    method: Method,
    path: &str,
) -> Result<T, Failure> {
    let endpoints = endpoints.idempotent();
    let (_, response) = endpoints.request(method, path, Bytes::new()).await?;
    parse_json(&response)
}

/// `compact [REVISION]`.
pub async fn compact(endpoints: &Endpoints, revision: Option<u64>) -> Result<Output, Failure> {
    let mut path = "/v1/compact".to_string();
    path.extend(revision.map(|revision| format!("?revision={revision}")));
    let mut compaction: Compaction = request(endpoints, Method::POST, &path).await?;
    // A deleted secret must not survive in a range that is newer than the request, or because the
    // node runs 0.11.0, which compacts only `main`.
    if endpoints.range().is_none() && revision.is_none() {
        let incomplete = |failure: Failure| {
            Failure::outcome_unknown(format!("the compaction is incomplete: {}", failure.detail))
        };
        let view = fetch_ranges(endpoints).await.map_err(incomplete)?;
        let mut missed = Vec::new();
        for range in view.map.ranges {
            let range = range.name;
            if compaction.ranges.iter().all(|done| done.range != range) {
                let result = request(&with_range(endpoints, &range)?, Method::POST, &path).await;
                match result {
                    Ok(Compaction {
                        compacted: revision,
                        ..
                    }) => compaction.ranges.push(RangeRevision { range, revision }),
                    Err(failure) => missed.push(format!("range {range}: {}", failure.detail)),
                }
            }
        }
        if !missed.is_empty() {
            let missed = missed.join("\n");
            let detail = format!("the compaction is incomplete. It has missed:\n{missed}");
            return Err(Failure::outcome_unknown(detail));
        }
    }
    let mut text = format!("compacted to revision {}", compaction.compacted);
    for RangeRevision { range, revision } in &compaction.ranges {
        text += &format!("\ncompacted range {range} to revision {revision}");
    }
    Ok(Output::line(json!(compaction), text))
}
