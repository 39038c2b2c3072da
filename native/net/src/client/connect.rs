//! Opening a connection to `host:port`, for the client and for the links to peers.
//!
//! Resolving a name has its own time limit: if the first name server is down, it takes seconds, far
//! more than a connection may take. It also blocks its thread, so there is one thread for each
//! name, however many callers wait for it. The answer is kept for the next attempt even if no
//! caller waited long enough. Each connection resolves the name again, since addresses change. If
//! that takes long or fails, the addresses of the last answer are used.
//!
//! All addresses of a name are tried, each a little after the one before (RFC 8305), so that an
//! IPv6 address that swallows packets does not delay IPv4. The address that worked is the first one
//! next time.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Host names that are resolved at the same time.
const NAME_LOOKUPS: usize = 64;

/// Host names whose addresses are kept.
const NAMES_KEPT: usize = 256;

/// Addresses of one name that are tried.
const NAME_ADDRESSES: usize = 64;

/// How long to wait for the new addresses of a known name, before the last ones are used.
const SOON: Duration = Duration::from_millis(100);

/// Longest time between the starts of two attempts.
const APART: Duration = Duration::from_millis(100);

/// How long each part may take.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    /// Resolving the name. A lookup that takes longer continues, for the next attempt.
    pub name: Duration,
    /// Connecting to any of its addresses.
    pub connect: Duration,
}

static NAMES: Names = Names::new(look_up);

/// Connects to `host:port`.
///
/// # Errors
/// Why none of the addresses answers, or the name has none.
pub async fn connect(authority: &str, patience: Patience) -> Result<TcpStream, String> {
    NAMES.connect(authority, patience).await
}

/// The addresses that a host has now.
///
/// # Errors
/// It has none, or the lookup takes too long.
pub async fn addresses(host: &str, patience: Duration) -> Result<Vec<IpAddr>, String> {
    match host.trim_matches(['[', ']']).parse() {
        Ok(address) => Ok(vec![address]),
        Err(_) => answer_within(host, &mut NAMES.ask(host)?, patience).await,
    }
}

fn look_up(host: &str) -> io::Result<Vec<IpAddr>> {
    let addresses = (host, 0).to_socket_addrs()?;
    Ok(addresses.map(|address| address.ip()).collect())
}

/// The result of resolving a name.
type Lookup = Result<Vec<IpAddr>, String>;

/// An address accepted the connection but then did not answer: the others are tried first next
/// time.
pub fn distrust(authority: &str, place: SocketAddr) {
    let host = authority.rsplit_once(':').map_or("", |(host, _)| host);
    NAMES.prefer(host, |ip| *ip == place.ip());
}

/// Names and their addresses.
struct Names {
    look_up: fn(&str) -> io::Result<Vec<IpAddr>>,
    hosts: Mutex<BTreeMap<String, Host>>,
}

#[derive(Default)]
struct Host {
    /// From the last lookup that found any, the best one first.
    addresses: Vec<IpAddr>,
    /// The lookup in progress; it holds the answer when there is one.
    running: Option<watch::Receiver<Option<Lookup>>>,
}

impl Names {
    const fn new(look_up: fn(&str) -> io::Result<Vec<IpAddr>>) -> Names {
        let hosts = Mutex::new(BTreeMap::new());
        Names { look_up, hosts }
    }

    async fn connect(
        &'static self,
        authority: &str,
        patience: Patience,
    ) -> Result<TcpStream, String> {
        if let Ok(address) = authority.parse() {
            return race(&[address], patience.connect).await;
        }
        let (host, port) = authority.rsplit_once(':').ok_or("there is no port")?;
        let port = port.parse().map_err(|_| "the port is not a number")?;
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let known = self.known(host);
        let mut answer = self.ask(host)?;
        if !known.is_empty() {
            let soon = timeout(SOON, answer_of(&mut answer)).await;
            let (addresses, is_new) = match soon {
                Ok(Ok(addresses)) => (addresses, true),
                Ok(Err(_)) | Err(_) => (known, false),
            };
            let connected = self.reach(host, port, &addresses, patience.connect).await;
            if connected.is_ok() || is_new {
                return connected;
            }
        }
        let addresses = answer_within(host, &mut answer, patience.name).await?;
        self.reach(host, port, &addresses, patience.connect).await
    }

    /// Connects to one of the addresses of a host, and remembers which one it was.
    async fn reach(
        &self,
        host: &str,
        port: u16,
        addresses: &[IpAddr],
        patience: Duration,
    ) -> Result<TcpStream, String> {
        let places = addresses.iter().map(|ip| SocketAddr::new(*ip, port));
        let stream = race(&places.collect::<Vec<_>>(), patience).await?;
        if let Ok(place) = stream.peer_addr() {
            self.prefer(host, |ip| *ip != place.ip());
        }
        Ok(stream)
    }

    /// Moves the addresses for which `later` is false to the front.
    fn prefer(&self, host: &str, later: impl Fn(&IpAddr) -> bool) {
        if let Some(host) = self.lock().get_mut(host) {
            host.addresses.sort_by_key(later);
        }
    }

    fn known(&self, host: &str) -> Vec<IpAddr> {
        let hosts = self.lock();
        hosts
            .get(host)
            .map_or_else(Vec::new, |host| host.addresses.clone())
    }

    /// Starts to resolve a name, unless that is in progress.
    fn ask(&'static self, host: &str) -> Result<watch::Receiver<Option<Lookup>>, String> {
        let mut hosts = self.lock();
        if let Some(running) = hosts.get(host).and_then(|host| host.running.clone()) {
            return Ok(running);
        }
        if hosts.values().filter(|host| host.running.is_some()).count() >= NAME_LOOKUPS {
            return Err("too many concurrent DNS lookups".to_string());
        }
        if hosts.len() >= NAMES_KEPT && !hosts.contains_key(host) {
            hosts.retain(|_, host| host.running.is_some());
        }
        let (finished, answer) = watch::channel(None);
        let name = host.to_string();
        let work = move || {
            let found = (self.look_up)(&name).map_err(|error| error.to_string());
            finished.send_replace(Some(self.finish(&name, found)));
        };
        // Its own thread, not one of the runtime: the runtime waits for its threads when it ends,
        // and other work would wait behind slow names.
        let thread = std::thread::Builder::new().name("name look-up".to_string());
        thread
            .spawn(work)
            .map_err(|why| format!("cannot start a DNS lookup thread: {why}"))?;
        hosts.entry(host.to_string()).or_default().running = Some(answer.clone());
        Ok(answer)
    }

    /// A lookup has ended. Known addresses keep their order, after the new ones.
    fn finish(&self, host: &str, found: Lookup) -> Lookup {
        let mut hosts = self.lock();
        let host = hosts.entry(host.to_string()).or_default();
        host.running = None;
        let mut addresses = found?;
        if addresses.is_empty() {
            return Err("empty DNS response".to_string());
        }
        addresses.truncate(NAME_ADDRESSES);
        addresses.sort_by_key(|ip| host.addresses.iter().position(|known| known == ip));
        host.addresses.clone_from(&addresses);
        Ok(addresses)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Host>> {
        self.hosts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn answer_within(
    host: &str,
    answer: &mut watch::Receiver<Option<Lookup>>,
    patience: Duration,
) -> Lookup {
    let found = timeout(patience, answer_of(answer)).await;
    let found = found.map_err(|_| format!("the DNS lookup for {host} is still in progress"))?;
    found.map_err(|why| format!("cannot resolve {host}: {why}"))
}

async fn answer_of(answer: &mut watch::Receiver<Option<Lookup>>) -> Lookup {
    match answer.wait_for(Option::is_some).await {
        Ok(found) => found.clone().unwrap_or_else(|| Ok(Vec::new())),
        Err(_) => Err("the DNS lookup returned no result".to_string()),
    }
}

/// Tries all addresses, and returns the first connection. The next attempt starts when one fails,
/// or a little later. All have started after half of the time.
async fn race(places: &[SocketAddr], patience: Duration) -> Result<TcpStream, String> {
    let apart = APART.min(patience / (2 * u32::try_from(places.len()).unwrap_or(u32::MAX)).max(1));
    let first = async {
        let (mut tries, mut left) = (JoinSet::new(), places.iter().copied());
        let mut error = "there is no address".to_string();
        loop {
            if let Some(place) = left.next() {
                tries.spawn(TcpStream::connect(place));
            } else if tries.is_empty() {
                return Err(error);
            }
            tokio::select! {
                Some(ended) = tries.join_next() => match ended {
                    Ok(Ok(stream)) => return Ok(stream),
                    Ok(Err(why)) => error = why.to_string(),
                    Err(why) => error = why.to_string(),
                },
                () = sleep(apart), if left.len() > 0 => {}
            }
        }
    };
    let in_time = timeout(patience, first).await;
    in_time.unwrap_or_else(|_| Err("connection timed out".to_string()))
}

#[cfg(test)]
mod tests;
