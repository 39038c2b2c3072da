//! `lease`: grants, shows, keeps alive and revokes leases.

mod keeper;

pub use keeper::LeaseKeeper;

use crate::base::encoding::{decode_json_bytes, escape_bytes};
use crate::base::output::{CommandKind, Failure, Output, StreamedArray, emit};
use crate::client::endpoints::{Endpoints, parse_json};
use crate::client::ranges::with_range;
use crate::client::{ClientFlags, run_client, run_streaming, run_with_array};
use base64::prelude::{BASE64_STANDARD, Engine};
use clap::{Args, Subcommand};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_kv::MAX_LEASE_SECONDS;
use raftwerk_net::client::Response;
use raftwerk_server::options::units;
use raftwerk_wire::lease::{LeaseDetails, LeaseList, LeaseTime, NewLease, parse_id};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use raftwerk_wire::transaction::{StepResult, TxnResult};
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeSet;
use std::process::ExitCode;

pub const HELP: &str = "\
Example: keep a key for as long as a service is running.
  LEASE=$(raftwerk lease grant 10)
  raftwerk put alive/web1 10.0.0.5 --lease $LEASE
  raftwerk lease keep $LEASE";

/// The number of keys that one transaction reads. Even the longest keys then fit in a request.
const KEYS_PER_READ: usize = 64;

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
    /// List leases with their remaining TTL in seconds, and their range unless that is main.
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
        LeaseCommand::Show(LeaseFlags { id, client_flags }) => run_with_array(
            &client_flags,
            CommandKind::Query,
            "items",
            async |endpoints, items| show(endpoints, id, &client_flags, items).await,
        ),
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

async fn show(
    endpoints: &Endpoints,
    id: i64,
    flags: &ClientFlags,
    items: &mut StreamedArray,
) -> Result<Output, Failure> {
    let mut lease = details(endpoints, id).await?;
    let mut keys = BTreeSet::new();
    let listed = async {
        for (endpoints, page) in copies(endpoints, &lease).await? {
            let in_range = keys_in_range(&endpoints, &page).await?;
            if !flags.json {
                keys.extend(in_range);
            } else if page.more {
                print_items(&endpoints, &in_range, items).await?;
            } else {
                items.extend(page.items.iter().map(|item| json!(item)))?;
            }
        }
        Ok(())
    };
    listed.await.map_err(|failure: Failure| Failure {
        detail: format!("cannot list all keys of the lease: {}", failure.detail),
        ..failure
    })?;
    let mut lines = vec![format!(
        "{} of {} s left",
        lease.seconds, lease.granted_seconds
    )];
    lines.extend(keys.iter().map(|key| escape_bytes(key)));
    lease.items.clear();
    lease.more = false;
    Ok(Output::line(json!(lease), lines.join("\n")))
}

/// Reads the values of keys in one range, and prints them. It omits keys that were just deleted.
async fn print_items(
    endpoints: &Endpoints,
    mut keys: &[Vec<u8>],
    items: &mut StreamedArray,
) -> Result<(), Failure> {
    let endpoints = endpoints.read_only();
    let get = |key| json!({"do": "get", "key_base64": BASE64_STANDARD.encode(key)});
    while !keys.is_empty() {
        let txn = json!({"then": Vec::from_iter(keys.iter().take(KEYS_PER_READ).map(get))});
        let request = endpoints.request(Method::POST, "/v1/txn", txn.to_string().into());
        let results = parse_json::<TxnResult>(&request.await?.1)?.results;
        // The next transaction repeats the reads that did not fit in this response.
        let found = Vec::from_iter(results.into_iter().map_while(|result| match result {
            StepResult::Read { items, more: false } => Some(items),
            _ => None,
        }));
        if found.is_empty() {
            let message = "the node is too busy to send the values; try again";
            return Err(Failure::new(ErrorKind::Overloaded.name(), message));
        }
        keys = keys.get(found.len()..).unwrap_or_default();
        if !items.extend(found.iter().flatten().map(|item| json!(item)))? {
            break;
        }
    }
    Ok(())
}

/// The lease's first page in every range that shares it, with the endpoints that select that range.
async fn copies(
    endpoints: &Endpoints,
    lease: &LeaseDetails,
) -> Result<Vec<(Endpoints, LeaseDetails)>, Failure> {
    let mut copies = vec![(endpoints.clone(), lease.clone())];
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
        pending.extend_from_slice(&copy.shared_with);
        copies.push((endpoints, copy));
    }
    Ok(copies)
}

/// The attached keys in one range. If they exceed `page`, etcd's API returns them at one revision.
async fn keys_in_range(
    endpoints: &Endpoints,
    page: &LeaseDetails,
) -> Result<Vec<Vec<u8>>, Failure> {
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
    let lines = leases.iter().map(|entry| match &entry.range {
        Some(range) => format!("{}\t{}\t{range}\n", entry.lease, entry.seconds),
        None => format!("{}\t{}\n", entry.lease, entry.seconds),
    });
    Ok(Output {
        plain: lines.collect::<String>().into_bytes(),
        json: json!({ "leases": leases }),
        note: None,
    })
}
