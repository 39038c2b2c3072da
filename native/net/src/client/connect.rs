//! Resolves host names and opens TCP connections, for the client and for peer links.
//!
//! DNS has its own timeout, because a dead name server takes far longer than a connection may. A
//! lookup blocks its thread, so there is one thread per name, however many callers wait. Its result
//! is cached even if they all time out. It is reused for [`LOOKUP_REUSE`], also if it is a failure,
//! because a node dials a missing peer ten times a second. After that, a connection resolves the name
//! again, and falls back to the cached addresses if that is slow or fails.
//!
//! All addresses of a name are tried with staggered starts (Happy Eyeballs, RFC 8305), so that an
//! unreachable IPv6 address does not delay IPv4. The address that worked is tried first next time.

use parking_lot::Mutex;
use raftwerk_wire::peer_url::LOOKUP_REUSE;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// The maximum number of concurrent lookups.
const MAX_LOOKUPS: usize = 64;

/// The number of cached host names at which all are dropped that are not in use.
const MAX_CACHED_NAMES: usize = 256;

/// The maximum number of addresses to try per name.
const MAX_ADDRESSES: usize = 64;

/// How long to wait for a fresh lookup before using cached addresses.
const REFRESH_WAIT: Duration = Duration::from_millis(100);

/// The maximum delay between starting two connection attempts.
const ATTEMPT_DELAY: Duration = Duration::from_millis(100);

/// Why a connection could not be opened.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ConnectError {
    /// The authority has no port.
    #[error("there is no port")]
    MissingPort,
    /// The port is malformed.
    #[error("the port is not a number")]
    InvalidPort,
    /// The limit on concurrent lookups is reached.
    #[error("too many concurrent DNS lookups")]
    TooManyLookups,
    /// The operating system could not start a thread.
    #[error("cannot start a DNS lookup thread: {0}")]
    LookupThread(Arc<io::Error>),
    /// The lookup of this host timed out. It continues for the next attempt.
    #[error("the DNS lookup for {0} is still in progress")]
    LookupTimeout(String),
    /// The lookup of this host failed.
    #[error("cannot resolve {0}: {1}{hint}", hint = lookup_hint(.0, cfg!(target_env = "musl")))]
    Lookup(String, Arc<io::Error>),
    /// Every address failed. Holds the last error.
    #[error("{0}")]
    Io(Arc<io::Error>),
    /// No address accepted the connection in time.
    #[error("connection timed out")]
    Timeout,
}

/// musl does not load the host's name services, so `ping` can find a name that it cannot.
fn lookup_hint(host: &str, is_static: bool) -> &'static str {
    let name = host.trim_suffix('.').to_ascii_lowercase();
    if is_static && name.ends_with(".local") {
        ". This static binary does not use mDNS: give an address, or add the name to /etc/hosts"
    } else {
        ""
    }
}

#[test]
fn only_the_static_binary_explains_a_local_name() {
    assert!(lookup_hint("Pi2.local.", true).contains("mDNS"));
    assert_eq!(lookup_hint("pi2.local", false), "");
    assert_eq!(lookup_hint("pi2.localdomain", true), "");
}

/// The timeouts for opening a connection.
#[derive(Clone, Copy, Debug)]
pub struct ConnectTimeouts {
    /// For resolving the name. A lookup that takes longer continues, for the next attempt.
    pub dns: Duration,
    /// For connecting to any of the addresses.
    pub connect: Duration,
}

static RESOLVER: Resolver = Resolver::new(resolve);

/// From now on, this process uses loopback if the lookup of a name under `.localhost` fails, as
/// browsers and curl do. A node must not, because in a container such a name is a stopped peer's.
pub fn enable_localhost_fallback() {
    RESOLVER.has_localhost_fallback.store(true, Relaxed);
}

/// Connects to `host:port`.
pub async fn connect(
    authority: &str,
    timeouts: ConnectTimeouts,
) -> Result<TcpStream, ConnectError> {
    RESOLVER.connect(authority, timeouts).await
}

/// Resolves a host name without falling back to older addresses.
pub async fn addresses(host: &str, time_limit: Duration) -> Result<Vec<IpAddr>, ConnectError> {
    match host.trim_matches(['[', ']']).parse() {
        Ok(address) => Ok(vec![address]),
        Err(_) => lookup_within(host, &mut RESOLVER.start_lookup(host)?, time_limit).await,
    }
}

fn resolve(host: &str) -> io::Result<Vec<IpAddr>> {
    let addresses = (host, 0).to_socket_addrs()?;
    Ok(addresses.map(|address| address.ip()).collect())
}

/// The result of a lookup, which all its waiters share.
type Lookup = Result<Vec<IpAddr>, Arc<io::Error>>;

/// Moves an address to the back of its host's list, because it accepted a connection but did not
/// respond.
pub fn deprioritize(authority: &str, address: SocketAddr) {
    let host = authority.rsplit_once(':').map_or("", |(host, _)| host);
    RESOLVER.demote(host, |ip| *ip == address.ip());
}

/// Keeps a host's addresses in the cache until it is dropped.
#[derive(Clone, Debug, Default)]
pub struct CachePin(Arc<()>);

/// Protects a host from eviction. A peer needs its cached addresses in a DNS outage, although its
/// last lookup may be months old.
pub fn pin(authority: &str) -> Option<CachePin> {
    RESOLVER.pin(authority)
}

/// A DNS cache with deduplicated lookups.
struct Resolver {
    resolve: fn(&str) -> io::Result<Vec<IpAddr>>,
    hosts: Mutex<BTreeMap<String, Host>>,
    has_localhost_fallback: AtomicBool,
}

#[derive(Default)]
struct Host {
    /// The result of the last successful lookup, in order of preference.
    addresses: Vec<IpAddr>,
    pin: CachePin,
    /// Receives the result of the lookup in progress.
    running: Option<watch::Receiver<Option<Lookup>>>,
    /// When the last lookup ended, and its error if it failed.
    finished: Option<(Instant, Option<Arc<io::Error>>)>,
}

impl Host {
    /// The lookup in progress, or one that has just ended.
    fn current_lookup(&self) -> Option<watch::Receiver<Option<Lookup>>> {
        match &self.finished {
            Some((time, error)) if time.elapsed() < LOOKUP_REUSE => {
                let result = error
                    .clone()
                    .map_or_else(|| Ok(self.addresses.clone()), Err);
                Some(watch::channel(Some(result)).1)
            }
            _ => self.running.clone(),
        }
    }
}

impl Resolver {
    const fn new(resolve: fn(&str) -> io::Result<Vec<IpAddr>>) -> Resolver {
        Resolver {
            resolve,
            hosts: Mutex::new(BTreeMap::new()),
            has_localhost_fallback: AtomicBool::new(false),
        }
    }

    /// Blocks until the lookup has ended.
    fn look_up(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        let name = host.trim_end_matches('.').to_ascii_lowercase();
        match (self.resolve)(host) {
            Err(_) if name.ends_with(".localhost") && self.has_localhost_fallback.load(Relaxed) => {
                Ok(vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()])
            }
            found => found,
        }
    }

    async fn connect(
        &'static self,
        authority: &str,
        timeouts: ConnectTimeouts,
    ) -> Result<TcpStream, ConnectError> {
        if let Ok(address) = authority.parse() {
            return race(&[address], timeouts.connect).await;
        }
        let (host, port) = authority
            .rsplit_once(':')
            .ok_or(ConnectError::MissingPort)?;
        let port = port.parse().map_err(|_| ConnectError::InvalidPort)?;
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let cached = self.cached(host);
        let mut lookup = self.start_lookup(host)?;
        // With cached addresses, wait only briefly for the new lookup. If it is slow or fails, try
        // the cached addresses. If they fail too, continue below and give the lookup its full time.
        if !cached.is_empty() {
            let refreshed = timeout(REFRESH_WAIT, lookup_result(&mut lookup)).await;
            let (addresses, is_fresh) = match refreshed {
                Ok(Ok(addresses)) => (addresses, true),
                Ok(Err(_)) | Err(_) => (cached, false),
            };
            let connected = self
                .connect_to_any(host, port, &addresses, timeouts.connect)
                .await;
            if connected.is_ok() || is_fresh {
                return connected;
            }
        }
        let addresses = lookup_within(host, &mut lookup, timeouts.dns).await?;
        self.connect_to_any(host, port, &addresses, timeouts.connect)
            .await
    }

    /// Connects to one of the addresses of a host, and moves that address to the front of the
    /// host's list.
    async fn connect_to_any(
        &self,
        host: &str,
        port: u16,
        addresses: &[IpAddr],
        time_limit: Duration,
    ) -> Result<TcpStream, ConnectError> {
        let candidates = addresses.iter().map(|ip| SocketAddr::new(*ip, port));
        let stream = race(&candidates.collect::<Vec<_>>(), time_limit).await?;
        if let Ok(address) = stream.peer_addr() {
            // Moving all other addresses to the back puts this one first.
            self.demote(host, |ip| *ip != address.ip());
        }
        Ok(stream)
    }

    /// Moves the addresses for which `is_worse` holds to the back of the host's list.
    fn demote(&self, host: &str, is_worse: impl Fn(&IpAddr) -> bool) {
        if let Some(host) = self.hosts.lock().get_mut(host) {
            host.addresses.sort_by_key(is_worse);
        }
    }

    /// Returns `None` for an IP address, which is not cached.
    fn pin(&self, authority: &str) -> Option<CachePin> {
        let (host, _) = authority.rsplit_once(':')?;
        let is_name = authority.parse::<SocketAddr>().is_err();
        is_name.then(|| entry(&mut self.hosts.lock(), host).pin.clone())
    }

    fn cached(&self, host: &str) -> Vec<IpAddr> {
        let hosts = self.hosts.lock();
        hosts
            .get(host)
            .map_or_else(Vec::new, |host| host.addresses.clone())
    }

    /// Starts a lookup, unless one is in progress or has just ended.
    fn start_lookup(
        &'static self,
        host: &str,
    ) -> Result<watch::Receiver<Option<Lookup>>, ConnectError> {
        let mut hosts = self.hosts.lock();
        if let Some(current) = hosts.get(host).and_then(Host::current_lookup) {
            return Ok(current);
        }
        if hosts.values().filter(|host| host.running.is_some()).count() >= MAX_LOOKUPS {
            return Err(ConnectError::TooManyLookups);
        }
        let (finished, lookup) = watch::channel(None);
        let name = host.to_string();
        let work = move || {
            let found = self.look_up(&name).map_err(Arc::new);
            finished.send_replace(Some(self.finish(&name, found)));
        };
        // Tokio's blocking pool is unsuitable: shutdown waits for its threads, and other work would
        // queue behind slow lookups.
        let thread = std::thread::Builder::new().name("dns lookup".to_string());
        thread
            .spawn(work)
            .map_err(|err| ConnectError::LookupThread(err.into()))?;
        entry(&mut hosts, host).running = Some(lookup.clone());
        Ok(lookup)
    }

    /// Caches a lookup's result. Known addresses keep their order, after any new ones.
    fn finish(&self, host: &str, found: Lookup) -> Lookup {
        let mut hosts = self.hosts.lock();
        let host = hosts.entry(host.to_string()).or_default();
        host.running = None;
        let found = found.and_then(|addresses| match addresses.is_empty() {
            true => Err(io::Error::other("empty DNS response").into()),
            false => Ok(addresses),
        });
        host.finished = Some((Instant::now(), found.as_ref().err().cloned()));
        let mut addresses = found?;
        addresses.truncate(MAX_ADDRESSES);
        // A new address has no position, and `None` sorts first.
        addresses.sort_by_key(|ip| host.addresses.iter().position(|cached| cached == ip));
        host.addresses.clone_from(&addresses);
        Ok(addresses)
    }
}

/// Finds or adds a host. A full cache first drops the hosts that have no lookup or pin.
fn entry<'a>(hosts: &'a mut BTreeMap<String, Host>, name: &str) -> &'a mut Host {
    if hosts.len() >= MAX_CACHED_NAMES && !hosts.contains_key(name) {
        hosts.retain(|_, host| host.running.is_some() || Arc::strong_count(&host.pin.0) > 1);
    }
    hosts.entry(name.to_string()).or_default()
}

async fn lookup_within(
    host: &str,
    lookup: &mut watch::Receiver<Option<Lookup>>,
    time_limit: Duration,
) -> Result<Vec<IpAddr>, ConnectError> {
    let found = timeout(time_limit, lookup_result(lookup)).await;
    let found = found.map_err(|_| ConnectError::LookupTimeout(host.to_string()))?;
    found.map_err(|err| ConnectError::Lookup(host.to_string(), err))
}

async fn lookup_result(lookup: &mut watch::Receiver<Option<Lookup>>) -> Lookup {
    match lookup.wait_for(Option::is_some).await {
        Ok(found) => found.clone().unwrap_or_else(|| Ok(Vec::new())),
        Err(_) => Err(io::Error::other("the DNS lookup returned no result").into()),
    }
}

/// Tries all addresses and returns the first connection. Each attempt starts when the previous one
/// fails or after a short delay, so that all have started within half of the time limit.
async fn race(candidates: &[SocketAddr], time_limit: Duration) -> Result<TcpStream, ConnectError> {
    let count = u32::try_from(candidates.len()).unwrap_or(u32::MAX);
    let delay = ATTEMPT_DELAY.min(time_limit / (2 * count).max(1));
    let first = async {
        let mut attempts = JoinSet::new();
        let mut remaining = candidates.iter().copied();
        let mut error = io::Error::other("there is no address");
        loop {
            if let Some(address) = remaining.next() {
                attempts.spawn(TcpStream::connect(address));
            } else if attempts.is_empty() {
                return Err(ConnectError::Io(error.into()));
            }
            tokio::select! {
                Some(attempt) = attempts.join_next() => match attempt {
                    Ok(Ok(stream)) => return Ok(stream),
                    Ok(Err(err)) => error = err,
                    Err(err) => error = io::Error::other(err),
                },
                () = sleep(delay), if remaining.len() > 0 => {}
            }
        }
    };
    let result = timeout(time_limit, first).await;
    result.unwrap_or(Err(ConnectError::Timeout))
}

#[cfg(test)]
mod tests;
