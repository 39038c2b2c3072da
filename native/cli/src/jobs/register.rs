//! `register`: keeps a service's DNS record alive under a lease while its command runs.
//!
//! Unlike a lost lock, a lost record harms no other process, so the command keeps running and the
//! record is recreated, even in a recovered or restored cluster. DNS records never leave `main`, so
//! range operations do not affect them.

use crate::base::output::{Failure, Output, emit, print_stderr};
use crate::base::terminal;
use crate::client::ClientFlags;
use crate::client::endpoints::{Endpoints, invalid_response, parse_json};
use crate::jobs::lease::LeaseKeeper;
use crate::jobs::lock::{Job, Signals, not_run, wrapper};
use anyhow::{anyhow, bail};
use clap::{Args, value_parser};
use hyper::body::Bytes;
use hyper::http::{HeaderValue, Method};
use raftwerk_api::dns::{DOMAIN, RECORD_BYTES, key_of};
use raftwerk_disk::identity::generate_id;
use raftwerk_peers::seeds;
use raftwerk_server::options::units;
use raftwerk_wire::client::{Status, WriteResult};
use raftwerk_wire::encoding::percent_encode;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use serde::Deserialize;
use serde_json::json;
use std::cell::{Cell, RefCell};
use std::ffi::OsString;
use std::net::IpAddr;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

pub const HELP: &str = "\
Nodes started with --dns resolve the name to the addresses and ports of all registered instances:
  raftwerk register web --port 8080 -- ./web
  dig @127.0.0.1 -p 8600 web.raftwerk.internal SRV

Without COMMAND, the record's key is printed and kept until Ctrl-C or SIGTERM. If the lease expires
during an outage, COMMAND keeps running and the record is recreated. If the cluster rejects the user,
COMMAND receives SIGTERM, then SIGKILL after 10 seconds. The exit status is COMMAND's, 1 if it did not
start, or 2 if it was stopped in this way. See `raftwerk help lock` for terminals and signals.";

/// The delay before recreating a lost record.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The delay between checks of a cluster that is waiting for its restore.
const RESTORE_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// A restore or recovery takes its revision from a clock, which has long passed this value.
const MIN_RESTORED_REVISION: u64 = 1 << 32;

/// The delay from SIGTERM to SIGKILL, once the service can no longer be registered.
const GRACE: Duration = Duration::from_secs(10);

/// A DNS name has at most 253 characters, and this instance's label is prepended.
const MAX_NAME_BYTES: usize = 230;

/// Flags of `register`.
#[derive(Debug, Args)]
pub struct RegisterFlags {
    /// Service name. A name without a dot is placed under raftwerk.internal.
    #[arg(value_parser = parse_service_name)]
    name: String,
    /// Service port for the SRV record.
    #[arg(long, value_parser = value_parser!(u16).range(1..))]
    port: u16,
    /// Service address or host name [default: the local address that routes to the cluster].
    #[arg(long, value_parser = parse_host)]
    host: Option<String>,
    /// TXT record content.
    #[arg(long)]
    text: Option<String>,
    /// Lease TTL. If this process dies, the record remains for up to this long.
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    #[arg(value_parser = units::within::<u64>(units::seconds, 2..=86_400))]
    ttl: u64,
    #[command(flatten)]
    pub client_flags: ClientFlags,
    /// Command to run, with its arguments.
    #[arg(last = true)]
    command: Vec<OsString>,
}

fn parse_dns_name(text: &str) -> anyhow::Result<String> {
    let text = text.trim_suffix('.');
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && !label.starts_with('-')
            && label
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    if text.len() <= MAX_NAME_BYTES && text.split('.').all(is_label) {
        return Ok(text.to_string());
    }
    Err(anyhow!(
        "expected a name such as web or web.example.com, with up to 63 letters, digits, - and _ \
         per label and {MAX_NAME_BYTES} in total"
    ))
}

fn parse_service_name(text: &str) -> anyhow::Result<String> {
    // The DNS server uses the name `nodes` for the cluster's own nodes, and the label `any` as a
    // wildcard.
    let matches_label = |word: &str, label: &str| label.eq_ignore_ascii_case(word);
    if matches_label("nodes", text) || text.split('.').any(|label| matches_label("any", label)) {
        bail!("`nodes` and `any` are reserved; choose another name");
    }
    parse_dns_name(text)
}

fn parse_host(text: &str) -> anyhow::Result<String> {
    // Otherwise a mistyped IP address would be accepted as a host name.
    if text
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.')
    {
        text.parse::<IpAddr>()?;
    }
    text.parse::<IpAddr>()
        .map(|ip| ip.to_string())
        .or_else(|_| parse_dns_name(text))
}

/// Registers a service, runs it and removes the record.
pub fn run(flags: &RegisterFlags) -> ExitCode {
    let has_job = !flags.command.is_empty();
    wrapper::run(&flags.client_flags, has_job, async |endpoints, signals| {
        register(endpoints, flags, signals).await
    })
}

async fn register(
    endpoints: &Endpoints,
    flags: &RegisterFlags,
    signals: &mut Signals,
) -> Result<u8, Failure> {
    let endpoints = &endpoints.idempotent();
    let registration = tokio::select! {
        registration = Registration::new(endpoints, flags) => registration?,
        failure = signals.interruption() => return Err(failure),
    };
    let published = tokio::select! {
        published = registration.publish(endpoints) => published.map_err(not_run),
        failure = signals.interruption() => Err(failure),
    };
    let status = match published {
        Ok(keeper) => {
            let rejection = registration.keep_registered(keeper);
            run_service(flags, &registration.key, rejection, signals).await
        }
        Err(failure) => Err(failure),
    };
    if let Some(keeper) = registration.lease.take() {
        signals.clean_up(keeper.release()).await;
    }
    status
}

/// Runs the user's command. Without a command, prints the record's key and waits for a signal.
/// Either ends early if `rejection` completes.
async fn run_service(
    flags: &RegisterFlags,
    key: &str,
    rejection: impl Future<Output = Failure>,
    signals: &mut Signals,
) -> Result<u8, Failure> {
    terminal::prevent_suspension();
    let Some((program, arguments)) = flags.command.split_first() else {
        emit(
            &Output::line(json!({ "key": key }), key.to_string()),
            flags.client_flags.json,
        )?;
        return tokio::select! {
            failure = rejection => Err(failure),
            _ = signals.interruption() => Ok(0),
        };
    };
    let mut job = Job::start(program, arguments, Vec::new())?;
    let failure = tokio::select! {
        failure = rejection => failure,
        status = job.run(signals) => return Ok(status),
    };
    job.terminate(GRACE, signals).await;
    Err(Failure {
        // The command may have done part of its work.
        outcome_unknown: true,
        detail: format!(
            "stopped the command, because {key} cannot stay registered: {}",
            failure.detail
        ),
        ..failure
    })
}

/// This process's DNS record.
struct Registration<'a> {
    endpoints: &'a Endpoints,
    key: String,
    value: Bytes,
    seconds: u64,
    /// The newest lease.
    lease: RefCell<Option<Rc<LeaseKeeper>>>,
    /// The revision of the newest record.
    revision: Cell<u64>,
}

impl<'a> Registration<'a> {
    async fn new(endpoints: &'a Endpoints, flags: &RegisterFlags) -> Result<Self, Failure> {
        let host = match &flags.host {
            Some(host) => host.clone(),
            None => {
                // Use the local address from which this host would connect to the cluster.
                // Only the nodes' IP addresses matter for that, so any TLS setting will do.
                let tls_for_srv_names = false;
                let (nodes, _failures) = seeds::resolve(endpoints.urls(), tls_for_srv_names).await;
                let local_address = seeds::local_address(&nodes);
                let message = "cannot determine the local address because there is no route to the \
                           cluster: check --endpoint, or add --host";
                local_address
                    .ok_or_else(|| Failure::new("unreachable", message))?
                    .to_string()
            }
        };
        let mut value = json!({"host": host, "port": flags.port, "ttl": flags.ttl});
        if let Some(text) = &flags.text {
            value["text"] = json!(text);
        }
        let value = Bytes::from(value.to_string());
        if value.len() > RECORD_BYTES {
            let message = format!("a record must be at most {RECORD_BYTES} bytes: shorten --text");
            return Err(Failure::new("too_large", message));
        }
        // A random first label gives each instance of the service its own record.
        let label = generate_id().map_err(|err| Failure::new("runtime", err.to_string()))?;
        let domain = if flags.name.contains('.') { "" } else { DOMAIN };
        let key = key_of(&format!("{label:x}.{}.{domain}", flags.name));
        Ok(Registration {
            endpoints,
            key,
            value,
            seconds: flags.ttl,
            lease: RefCell::default(),
            revision: Cell::default(),
        })
    }

    /// Puts the record under a new lease.
    async fn publish(&self, endpoints: &Endpoints) -> Result<Rc<LeaseKeeper>, Failure> {
        let keeper = Rc::new(LeaseKeeper::grant(endpoints, self.seconds).await?);
        self.lease.replace(Some(Rc::clone(&keeper)));
        let lease = keeper.lease.lease;
        let path = format!(
            "/v1/kv/{}?lease={lease}",
            percent_encode(self.key.as_bytes())
        );
        let (_, response) = endpoints
            .request(Method::PUT, &path, self.value.clone())
            .await?;
        let written: WriteResult = parse_json(&response)?;
        self.revision.set(written.revision);
        Ok(keeper)
    }

    /// Like [`Self::publish`], but not in a new, empty cluster. With `--initial-cluster`, that has
    /// the old one's ID, and only its revision tells them apart.
    async fn publish_again(&self, endpoints: &Endpoints) -> Result<Rc<LeaseKeeper>, Failure> {
        check_has_data(endpoints, self.revision.get().min(MIN_RESTORED_REVISION)).await?;
        self.publish(endpoints).await
    }

    /// Renews the lease, and publishes the record again whenever the lease is lost. Returns only if
    /// the user is rejected.
    async fn keep_registered(&self, mut keeper: Rc<LeaseKeeper>) -> Failure {
        let mut endpoints = self.endpoints.clone();
        loop {
            let mut failure = keeper.keep_alive().await;
            // Each kind of error is printed only once in a row.
            let mut last_printed_kind = String::new();
            keeper = loop {
                if failure.is_access_denied() {
                    return failure;
                }
                if failure.server_error == Some(ErrorKind::OtherCluster) {
                    endpoints = self.wait_for_restore().await;
                } else if failure.kind != last_printed_kind {
                    print_stderr(&format!(
                        "raftwerk: registering {} again: {}",
                        self.key, failure.detail
                    ));
                    last_printed_kind = failure.kind;
                }
                sleep(RETRY_DELAY).await;
                match self.publish_again(&endpoints).await {
                    Ok(keeper) => break keeper,
                    Err(next) => failure = next,
                }
            };
        }
    }

    /// Waits until the cluster that has replaced the old one has its data. A record in an empty
    /// cluster would block the restore. A rejected user is no reason to stop, because the restore
    /// brings the users.
    async fn wait_for_restore(&self) -> Endpoints {
        let mut last_printed_kind = String::new();
        loop {
            let failure = match restored_cluster(self.endpoints).await {
                Ok(endpoints) => {
                    let key = &self.key;
                    print_stderr(&format!("raftwerk: registering {key} in the new cluster"));
                    return endpoints;
                }
                Err(failure) => failure,
            };
            if failure.kind != last_printed_kind {
                print_stderr(&format!(
                    "raftwerk: the cluster was replaced, and {} waits for its restore: {}",
                    self.key, failure.detail
                ));
                last_printed_kind = failure.kind;
            }
            sleep(RESTORE_POLL_INTERVAL).await;
        }
    }
}

/// The response of `GET /v1/browse`, which counts the keys that the user may read.
#[derive(Deserialize)]
struct Contents {
    keys: u64,
    revision: u64,
}

/// Binds the endpoints to the cluster that now serves them. Fails if it is new and empty.
async fn restored_cluster(endpoints: &Endpoints) -> Result<Endpoints, Failure> {
    let (_, response) = endpoints
        .request(Method::GET, "/v1/cluster", Bytes::new())
        .await?;
    let cluster = parse_json::<Status>(&response)?.cluster;
    let endpoints = endpoints.in_cluster(cluster.try_into().map_err(invalid_response)?);
    check_has_data(&endpoints, MIN_RESTORED_REVISION).await?;
    Ok(endpoints)
}

/// Fails if the cluster has no keys, and has not reached `min_revision`.
async fn check_has_data(endpoints: &Endpoints, min_revision: u64) -> Result<(), Failure> {
    // `main` comes first, because a recovered cluster may have lost its ranges.
    for range in [Some(HeaderValue::from_static(MAIN)), None] {
        let scope = endpoints.in_range(range);
        let (_, response) = scope
            .request(Method::GET, "/v1/browse?limit=1", Bytes::new())
            .await?;
        let contents: Contents = parse_json(&response)?;
        if contents.keys > 0 || contents.revision >= min_revision {
            return Ok(());
        }
    }
    Err(Failure::new("empty", "the new cluster is still empty"))
}
