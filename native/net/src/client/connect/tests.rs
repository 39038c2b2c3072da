//! Slow and failing DNS lookups, and unreachable addresses.

use super::*;
use std::net::Ipv4Addr;
use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering::SeqCst};
use tokio::net::TcpListener;

const TIMEOUTS: ConnectTimeouts = ConnectTimeouts {
    dns: Duration::from_secs(60),
    connect: Duration::from_secs(60),
};

fn loopback(last: u8) -> IpAddr {
    Ipv4Addr::new(127, 0, 0, last).into()
}

fn resolver(resolve: fn(&str) -> io::Result<Vec<IpAddr>>) -> &'static Resolver {
    Box::leak(Box::new(Resolver::new(resolve)))
}

/// Makes the last lookup of `host` too old to be reused.
fn expire(resolver: &Resolver, host: &str) {
    let mut hosts = resolver.hosts.lock();
    let (time, _) = hosts.get_mut(host).unwrap().finished.as_mut().unwrap();
    *time -= LOOKUP_REUSE;
}

async fn server() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    (listener, port)
}

/// The first attempt times out, but the next one gets the same lookup's result.
#[tokio::test]
async fn slow_lookup_continues_for_next_attempt() {
    // A lookup finishes only when the test also waits here.
    static FINISH: Barrier = Barrier::new(2);
    let resolver = resolver(|_| {
        FINISH.wait();
        Ok(vec![loopback(1)])
    });
    let (_listener, port) = server().await;
    let short_dns_timeout = ConnectTimeouts {
        dns: Duration::from_millis(1),
        ..TIMEOUTS
    };
    let authority = format!("n1:{port}");
    let message = resolver
        .connect(&authority, short_dns_timeout)
        .await
        .unwrap_err()
        .to_string();
    assert!(message.contains("still in progress"), "{message}");
    let finish = async { FINISH.wait() };
    let (connected, _) = tokio::join!(resolver.connect(&authority, TIMEOUTS), finish);
    assert!(connected.is_ok());
    // The next lookup never finishes, so the cached address is used.
    expire(resolver, "n1");
    assert!(
        resolver
            .connect(&authority, short_dns_timeout)
            .await
            .is_ok()
    );
}

/// The peer is down, then loses its name, and then returns at another address.
#[tokio::test]
async fn repeated_attempts_share_a_lookup_until_it_expires() {
    static LOOKUPS: AtomicU8 = AtomicU8::new(0);
    let resolver = resolver(|_| match LOOKUPS.fetch_add(1, SeqCst) {
        0 => Ok(vec![Ipv6Addr::LOCALHOST.into()]),
        1 => Err(io::Error::other("no such name")),
        _ => Ok(vec![loopback(1)]),
    });
    let (_listener, port) = server().await;
    let authority = format!("n1:{port}");
    for (lookups, is_reached) in [(1, false), (2, false), (3, true)] {
        for _ in 0..3 {
            let connected = resolver.connect(&authority, TIMEOUTS).await;
            assert_eq!(connected.is_ok(), is_reached);
        }
        assert_eq!(LOOKUPS.load(SeqCst), lookups);
        expire(resolver, "n1");
    }
}

/// The removed hosts still accept connections, as behind a proxy, and the permanent peer is down.
#[tokio::test]
async fn names_of_removed_peers_do_not_evict_a_permanent_one() {
    let resolver = resolver(|_| Ok(vec![loopback(1)]));
    let (listener, port) = server().await;
    let _permanent = resolver.pin("permanent:0");
    assert!(resolver.connect("permanent:0", TIMEOUTS).await.is_err());
    for host in 0..2 * MAX_CACHED_NAMES {
        let removed = format!("n{host}:{port}");
        let _removed = resolver.pin(&removed);
        assert!(resolver.connect(&removed, TIMEOUTS).await.is_ok());
        listener.accept().await.unwrap();
    }
    assert!(resolver.hosts.lock().len() <= MAX_CACHED_NAMES);
    assert_eq!(resolver.cached("permanent"), [loopback(1)]);
}

#[tokio::test]
async fn cached_addresses_are_used_while_dns_is_down() {
    static DOWN: AtomicBool = AtomicBool::new(false);
    let resolver = resolver(|_| {
        if DOWN.load(SeqCst) {
            Err(io::Error::other("no name server"))
        } else {
            Ok(vec![loopback(1)])
        }
    });
    let (_listener, port) = server().await;
    let authority = format!("n1:{port}");
    assert!(resolver.connect(&authority, TIMEOUTS).await.is_ok());
    DOWN.store(true, SeqCst);
    expire(resolver, "n1");
    assert!(resolver.connect(&authority, TIMEOUTS).await.is_ok());
    let message = resolver
        .connect("n2:1", TIMEOUTS)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        message.contains("cannot resolve n2: no name server"),
        "{message}"
    );
}

/// The host has three addresses. The first drops connection attempts, because the test fills its
/// accept queue. Nothing listens on the second, and the third has the server.
#[cfg(target_os = "linux")] // Elsewhere, loopback has only one address.
#[tokio::test]
async fn unresponsive_address_does_not_delay_the_next() {
    let resolver = resolver(|_| Ok(vec![loopback(2), loopback(3), loopback(1)]));
    let (_listener, port) = server().await;
    let blackhole = tokio::net::TcpSocket::new_v4().unwrap();
    blackhole.bind(SocketAddr::new(loopback(2), port)).unwrap();
    let _blackhole = blackhole.listen(1).unwrap();
    let mut queued = Vec::new();
    let address = SocketAddr::new(loopback(2), port);
    while let Ok(Ok(stream)) = timeout(REFRESH_WAIT, TcpStream::connect(address)).await {
        queued.push(stream);
    }
    let stream = resolver
        .connect(&format!("n1:{port}"), TIMEOUTS)
        .await
        .unwrap();
    assert_eq!(stream.peer_addr().unwrap().ip(), loopback(1));
    assert_eq!(
        resolver.cached("n1")[0],
        loopback(1),
        "the working address should be preferred"
    );
    resolver.demote("n1", |ip| *ip == loopback(1));
    assert_eq!(
        resolver.cached("n1")[2],
        loopback(1),
        "a demoted address should be last"
    );
}

/// Each name has at most one lookup thread, and the number of threads is limited.
#[tokio::test]
async fn lookups_are_bounded() {
    let resolver = resolver(|_| {
        std::thread::sleep(Duration::from_secs(60));
        Ok(Vec::new())
    });
    for n in 0..MAX_LOOKUPS {
        assert!(resolver.start_lookup(&format!("n{n}")).is_ok());
    }
    assert!(
        resolver.start_lookup("n0").is_ok(),
        "a running lookup is shared"
    );
    assert!(resolver.start_lookup("another").is_err());
}

#[tokio::test]
async fn unresolved_localhost_name_falls_back_to_loopback_only_if_enabled() {
    let (_listener, port) = server().await;
    let resolver = resolver(|host| match host {
        "known.localhost" => Ok(vec![loopback(9)]),
        _ => Err(io::Error::other("no such name")),
    });
    let connects = async |host: &str| {
        let authority = format!("{host}:{port}");
        resolver.connect(&authority, TIMEOUTS).await.is_ok()
    };
    assert!(!connects("node2.localhost").await);
    resolver.has_localhost_fallback.store(true, SeqCst);
    expire(resolver, "node2.localhost");
    assert!(connects("node2.localhost").await);
    assert!(!connects("node2.notlocalhost").await);
    assert_eq!(resolver.look_up("known.localhost").unwrap(), [loopback(9)]);
}
