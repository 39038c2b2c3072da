//! Binds the addresses that a host gets only while its node runs: those of the listeners that were
//! missing at the start, and further addresses of the names that it listens on.

use super::listeners;
use crate::options::{Listen, ListenRole, ListenUrl, NodeOptions};
use futures_util::future::join_all;
use parking_lot::Mutex;
use raftwerk_api::{Api, dns};
use raftwerk_channels::error::NodeError;
use raftwerk_net::listener::Listener;
use raftwerk_net::tls::Tls;
use raftwerk_wire::client::health::{HealthProblem, Severity};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{info, warn};

const LISTENER_MISSING: &str = "listener_missing";

/// The intervals between lookups, while a listener has no socket and once it has one.
const MISSING_INTERVAL: Duration = Duration::from_secs(1);
const BOUND_INTERVAL: Duration = Duration::from_secs(5);

pub struct LateListeners {
    pub options: NodeOptions,
    pub tls: Option<Arc<Tls>>,
    pub api: Arc<Api>,
    pub http: UnboundedSender<Listener>,
    pub dns: UnboundedSender<dns::Sockets>,
}

/// A flag's `host:port`, which may be given with both schemes.
type Key<'a> = (ListenRole, &'a str);

impl LateListeners {
    /// Returns once no further address can appear.
    pub async fn run(self) {
        let names = &self.options.names;
        let mut all = BTreeMap::<Key, Vec<&Listen>>::new();
        for (role, listen) in names.missing.iter().chain(&names.named) {
            all.entry((*role, listen.authority()))
                .or_default()
                .push(listen);
        }
        let problems = Mutex::default();
        join_all(
            all.iter()
                .map(|(key, values)| self.watch(*key, values, &problems)),
        )
        .await;
    }

    async fn watch<'a>(
        &self,
        key: Key<'a>,
        values: &[&Listen],
        problems: &Mutex<BTreeMap<Key<'a>, HealthProblem>>,
    ) {
        let (role, _) = key;
        let listen = values[0];
        let mut seen = listen.addresses().to_vec();
        while seen.is_empty() || listen.changeable_name().is_some() {
            let result = self.bind_new_address(role, values, &mut seen).await;
            {
                let mut problems = problems.lock();
                match result {
                    Err(reason) => {
                        let is_partial = !seen.is_empty();
                        problems.insert(key, missing_problem(role, listen, is_partial, &reason));
                    }
                    Ok(()) => _ = problems.remove(&key),
                }
                let problems = problems.values().cloned().collect();
                self.api.report(LISTENER_MISSING, problems);
            }
            sleep(if seen.is_empty() {
                MISSING_INTERVAL
            } else {
                BOUND_INTERVAL
            })
            .await;
        }
    }

    /// Binds the best local address that is not `seen` yet, if there is one.
    async fn bind_new_address(
        &self,
        role: ListenRole,
        values: &[&Listen],
        seen: &mut Vec<SocketAddr>,
    ) -> Result<(), String> {
        let listen = values[0].clone();
        let found = spawn_blocking(|| listen.find_local()).await;
        let found = match found.map_err(|err| err.to_string())? {
            Ok(found) => found,
            Err(reason) if seen.is_empty() => return Err(reason),
            // The sockets work without the name.
            Err(_) => return Ok(()),
        };
        let mut new = found.addresses().to_vec();
        new.retain(|address| !seen.contains(address));
        if let Some(&address) = new.first() {
            let url = |listen: &&Listen| ListenUrl {
                address,
                ..listen.url()
            };
            let urls = Vec::from_iter(values.iter().map(url));
            self.bind(role, &urls).map_err(|err| err.to_string())?;
        }
        seen.extend(new);
        Ok(())
    }

    /// A send fails only while the node stops.
    fn bind(&self, role: ListenRole, urls: &[ListenUrl]) -> Result<(), NodeError> {
        let address = urls[0].address;
        if role == ListenRole::Dns {
            let _ = self.dns.send(dns::Sockets::bind(address)?);
            return Ok(());
        }
        let (socket, _) = listeners::bind_async(address, role)?;
        let policy = match role {
            ListenRole::Node => listeners::node_policy(&self.options, self.tls.as_ref()),
            _ => listeners::client_policy(role, urls, self.tls.as_ref()),
        };
        let _ = self.http.send((socket, policy));
        urls.iter().for_each(|url| info!("listening on {url}"));
        // The warnings about missing TLS or authentication know only the addresses of the start.
        if !address.ip().is_loopback() && self.options.exposed_urls().next().is_none() {
            warn!("other hosts can now reach this node, at {address}");
        }
        Ok(())
    }
}

fn missing_problem(
    role: ListenRole,
    listen: &Listen,
    is_partial: bool,
    reason: &str,
) -> HealthProblem {
    let flag = role.flag();
    let part = if is_partial { "a new address of " } else { "" };
    let message = format!("it does not serve {part}{flag} {listen} yet: {reason}");
    let remedy =
        format!("It keeps trying. If the address is wrong, correct {flag} and restart it.");
    Severity::Warning.problem(LISTENER_MISSING, &message, &remedy)
}
