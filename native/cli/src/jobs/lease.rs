//! `lease`: grants, shows, keeps alive and revokes leases.

mod keeper;

pub use keeper::LeaseKeeper;

use crate::base::encoding::{decode_json_bytes, escape_bytes};
use crate::base::output::{CommandKind, Failure, Output, emit};
use crate::client::endpoints::{Endpoints, parse_json};
use crate::client::ranges::{fetch_ranges, with_range};
use crate::client::{ClientFlags, run_client, run_streaming};
use clap::{Args, Subcommand};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_kv::MAX_LEASE_SECONDS;
use raftwerk_net::client::Response;
use raftwerk_server::options::units;
use raftwerk_wire::lease::{LeaseDetails, LeaseList, LeaseTime, NewLease, parse_id};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeSet;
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
        #[arg(long, value_parser = new_id)]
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
    /// Lease ID, in decimal.
    #[arg(value_parser = parse_id)]
    id: i64,
    #[command(flatten)]
    client_flags: ClientFlags,
}

fn new_id(text: &str) -> anyhow::Result<i64> {
    let id = parse_id(text)?;
    anyhow::ensure!(id > 0, "the lease ID must be positive");
    Ok(id)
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
                show(endpoints, id, &client_flags).await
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

async fn details(endpoints: &Endpoints, id: i64) -> Result<LeaseDetails, Failure> {
    let (_, response) = endpoints
        .request(Method::GET, &path(id), Bytes::new())
        .await?;
    parse_json(&response)
}

async fn show(endpoints: &Endpoints, id: i64, flags: &ClientFlags) -> Result<Output, Failure> {
    let lease = details(endpoints, id).await?;
    let mut lines = vec![format!(
        "{} of {} s left",
        lease.seconds, lease.granted_seconds
    )];
    // JSON also has the values, so it stays one page and reports `more` and `shared_with`.
    if !flags.json {
        let keys = all_keys(endpoints, &lease)
            .await
            .map_err(|failure| Failure {
                detail: format!(
                    "cannot list all keys of the lease: {}. --json prints the first page",
                    failure.detail
                ),
                ..failure
            })?;
        lines.extend(keys.iter().map(|key| escape_bytes(key)));
    }
    Ok(Output::line(json!(lease), lines.join("\n")))
}

/// The attached keys in every range that shares the lease.
async fn all_keys(
    endpoints: &Endpoints,
    lease: &LeaseDetails,
) -> Result<BTreeSet<Vec<u8>>, Failure> {
    let mut keys = keys_in_range(endpoints, lease).await?;
    let selected = endpoints.range().and_then(|name| name.to_str().ok());
    let mut visited = BTreeSet::from([selected.unwrap_or(MAIN).to_string()]);
    let mut pending = lease.shared_with.clone();
    while let Some(name) = pending.pop() {
        let endpoints = with_range(endpoints, &name)?;
        if !visited.insert(name) {
            continue;
        }
        let copy = match details(&endpoints, lease.lease).await {
            // A range that was restored without the lease has none of its keys.
            Err(failure) if failure.server_error == Some(ErrorKind::UnknownLease) => continue,
            copy => copy?,
        };
        keys.extend(keys_in_range(&endpoints, &copy).await?);
        pending.extend(copy.shared_with);
    }
    Ok(keys)
}

/// The attached keys in one range. If they exceed `page`, etcd's API returns them at one revision.
async fn keys_in_range(
    endpoints: &Endpoints,
    page: &LeaseDetails,
) -> Result<BTreeSet<Vec<u8>>, Failure> {
    #[derive(Deserialize)]
    struct TimeToLive {
        #[serde(rename = "grantedTTL")]
        granted: Option<String>,
        #[serde(default)]
        keys: Vec<String>,
    }
    if !page.more {
        let items = page.items.iter();
        return items
            .map(|item| decode_json_bytes(&item.key, item.key_base64.as_deref()))
            .collect();
    }
    let endpoints = endpoints.read_only();
    let body = json!({"ID": page.lease.to_string(), "keys": true}).to_string();
    let (_, response) = endpoints
        .request(Method::POST, "/v3/lease/timetolive", body.into())
        .await?;
    let lease: TimeToLive = parse_json(&response)?;
    if lease.granted.is_none() {
        return Err(Failure::new(
            ErrorKind::UnknownLease.name(),
            "the lease has just expired or been revoked",
        ));
    }
    lease
        .keys
        .iter()
        .map(|key| decode_json_bytes("", Some(key)))
        .collect()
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
    let ranges = fetch_ranges(endpoints).await.ok()?.map.ranges;
    let names = Vec::from_iter(ranges.into_iter().map(|range| range.name)).join(", ");
    (!names.is_empty())
        .then(|| format!("only the leases of main are listed; use --range for: {names}"))
}
