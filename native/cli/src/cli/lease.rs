//! `lease`: grants, shows, keeps alive and revokes leases.

mod keeper;

pub use keeper::LeaseKeeper;

use super::encoding::{decode_json_bytes, escape_bytes};
use super::endpoints::{Endpoints, parse_json};
use super::output::{CommandKind, Failure, Output, emit};
use super::{ClientFlags, range, run_client, run_streaming};
use clap::{Args, Subcommand};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_kv::MAX_LEASE_SECONDS;
use raftwerk_net::client::Response;
use raftwerk_server::options::units;
use raftwerk_wire::lease::{LeaseDetails, LeaseList, LeaseTime, NewLease};
use serde_json::json;
use std::process::ExitCode;

pub const HELP: &str = "\
Example: keep a key for as long as a service is running.
  LEASE=$(raftwerk lease grant 10)
  raftwerk put alive/web1 10.0.0.5 --lease $LEASE
  raftwerk lease keep $LEASE";

/// Subcommands of `lease`.
#[derive(Debug, Subcommand)]
pub enum LeaseCommand {
    /// Grant a lease and print its ID.
    Grant {
        /// Time to live (TTL).
        #[arg(value_parser = units::within::<u64>(units::seconds, 1..=MAX_LEASE_SECONDS))]
        seconds: u64,
        /// Lease ID [default: generated].
        #[arg(long, value_parser = 1..)]
        id: Option<i64>,
        #[command(flatten)]
        client_flags: ClientFlags,
    },
    /// Renew a lease until interrupted. Exits with status 1 if the lease ends or a renewal is rejected.
    Keep {
        /// Renew once and exit.
        #[arg(long)]
        once: bool,
        #[command(flatten)]
        flags: LeaseFlags,
    },
    /// Revoke a lease and delete its keys.
    Revoke(LeaseFlags),
    /// Show a lease's remaining TTL and attached keys.
    Show(LeaseFlags),
    /// List the leases of main, or of --range, with their remaining TTL in seconds.
    List(ClientFlags),
}

/// Flags for subcommands that operate on one lease.
#[derive(Debug, Args)]
pub struct LeaseFlags {
    /// Lease ID.
    id: i64,
    #[command(flatten)]
    client_flags: ClientFlags,
}

/// `lease ...`.
pub fn run(command: LeaseCommand) -> ExitCode {
    match command {
        LeaseCommand::Grant {
            seconds,
            id,
            client_flags,
        } => run_client(&client_flags, CommandKind::Write, async |endpoints| {
            let lease: LeaseTime = parse_json(&grant(endpoints, &NewLease { seconds, id }).await?)?;
            Ok(Output::line(json!(lease), lease.lease.to_string()))
        }),
        LeaseCommand::Keep { once, flags } => {
            run_streaming(&flags.client_flags, CommandKind::Query, async |endpoints| {
                let keeper = LeaseKeeper::start(endpoints, flags.id).await?;
                let line = format!("lease {} lasts {} s", flags.id, keeper.lease.seconds);
                emit(
                    &Output::line(json!(keeper.lease), line),
                    flags.client_flags.json,
                )?;
                if once {
                    Ok(0)
                } else {
                    Err(keeper.keep_alive().await)
                }
            })
        }
        LeaseCommand::Revoke(LeaseFlags { id, client_flags }) => {
            run_client(&client_flags, CommandKind::Write, async |endpoints| {
                endpoints
                    .request(Method::DELETE, &path(id), Bytes::new())
                    .await?;
                Ok(Output::line(
                    json!({"lease": id}),
                    format!("revoked lease {id}"),
                ))
            })
        }
        LeaseCommand::Show(LeaseFlags { id, client_flags }) => {
            run_client(&client_flags, CommandKind::Query, async |endpoints| {
                show(endpoints, id).await
            })
        }
        LeaseCommand::List(client_flags) => run_client(&client_flags, CommandKind::Query, list),
    }
}

/// The API path of a lease.
fn path(id: i64) -> String {
    format!("/v1/leases/{id}")
}

async fn grant(endpoints: &Endpoints, lease: &NewLease) -> Result<Response, Failure> {
    let body = json!(lease).to_string();
    Ok(endpoints
        .request(Method::POST, "/v1/leases", body.into())
        .await?
        .1)
}

async fn show(endpoints: &Endpoints, id: i64) -> Result<Output, Failure> {
    let (_, response) = endpoints
        .request(Method::GET, &path(id), Bytes::new())
        .await?;
    let lease: LeaseDetails = parse_json(&response)?;
    let mut lines = vec![format!(
        "{} of {} s left",
        lease.seconds, lease.granted_seconds
    )];
    for item in &lease.items {
        lines.push(escape_bytes(&decode_json_bytes(
            &item.key,
            item.key_base64.as_deref(),
        )?));
    }
    Ok(Output {
        note: lease.more.then(|| "more keys are attached".to_string()),
        ..Output::line(json!(lease), lines.join("\n"))
    })
}

async fn list(endpoints: &Endpoints) -> Result<Output, Failure> {
    let mut leases = Vec::new();
    let mut path = Some("/v1/leases".to_string());
    while let Some(next) = path {
        let (_, response) = endpoints.request(Method::GET, &next, Bytes::new()).await?;
        let page: LeaseList = parse_json(&response)?;
        let last = page.leases.last().filter(|_| page.more);
        path = last.map(|last| format!("/v1/leases?after={}", last.lease));
        leases.extend(page.leases);
    }
    let lines = leases
        .iter()
        .map(|entry| format!("{}\t{}\n", entry.lease, entry.seconds));
    Ok(Output {
        plain: lines.collect::<String>().into_bytes(),
        json: json!({ "leases": leases }),
        note: unlisted_ranges(endpoints).await,
    })
}

/// A note that names the ranges whose leases `list` has not shown. Their leases are not added to the
/// list, because the other subcommands could not use those IDs without `--range`.
async fn unlisted_ranges(endpoints: &Endpoints) -> Option<String> {
    if endpoints.range().is_some() {
        return None;
    }
    let ranges = range::fetch_ranges(endpoints).await.ok()?.map.ranges;
    let names = Vec::from_iter(ranges.into_iter().map(|range| range.name)).join(", ");
    (!names.is_empty())
        .then(|| format!("only the leases of main are listed; use --range for: {names}"))
}
