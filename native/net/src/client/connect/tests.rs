//! Names that are slow, gone, or have an address that leads nowhere.

use super::*;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use tokio::net::TcpListener;

const PATIENCE: Patience = Patience {
    name: Duration::from_secs(60),
    connect: Duration::from_secs(60),
};

fn loopback(last: u8) -> IpAddr {
    Ipv4Addr::new(127, 0, 0, last).into()
}

fn names(look_up: fn(&str) -> io::Result<Vec<IpAddr>>) -> &'static Names {
    Box::leak(Box::new(Names::new(look_up)))
}

async fn server() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    (listener, port)
}

/// The look-up outlasts the wait for it, and the next try has its answer.
#[tokio::test]
async fn a_slow_look_up_goes_on_for_the_next_try() {
    let names = names(|_| {
        std::thread::sleep(Duration::from_millis(300));
        Ok(vec![loopback(1)])
    });
    let (_listener, port) = server().await;
    let hasty = Patience {
        name: Duration::from_millis(1),
        ..PATIENCE
    };
    let place = format!("n1:{port}");
    let why = names.connect(&place, hasty).await.unwrap_err();
    assert!(why.contains("still in progress"), "{why}");
    assert!(names.connect(&place, PATIENCE).await.is_ok());
    // The next look-up is as slow; what is known serves meanwhile.
    assert!(names.connect(&place, hasty).await.is_ok());
}

#[tokio::test]
async fn addresses_that_worked_are_used_while_no_name_server_answers() {
    static DOWN: AtomicBool = AtomicBool::new(false);
    let names = names(|_| {
        if DOWN.load(SeqCst) {
            Err(io::Error::other("no name server"))
        } else {
            Ok(vec![loopback(1)])
        }
    });
    let (_listener, port) = server().await;
    let place = format!("n1:{port}");
    assert!(names.connect(&place, PATIENCE).await.is_ok());
    DOWN.store(true, SeqCst);
    assert!(names.connect(&place, PATIENCE).await.is_ok());
    let why = names.connect("n2:1", PATIENCE).await.unwrap_err();
    assert!(why.contains("cannot resolve n2: no name server"), "{why}");
}

/// The first address takes no connection, and does not refuse one either.
#[cfg(target_os = "linux")] // Elsewhere, loopback has only one address.
#[tokio::test]
async fn an_address_that_swallows_packets_does_not_hold_up_the_next() {
    let names = names(|_| Ok(vec![loopback(2), loopback(3), loopback(1)]));
    let (_listener, port) = server().await;
    let hole = tokio::net::TcpSocket::new_v4().unwrap();
    hole.bind(SocketAddr::new(loopback(2), port)).unwrap();
    let _hole = hole.listen(1).unwrap();
    let mut full = Vec::new();
    let place = SocketAddr::new(loopback(2), port);
    while let Ok(Ok(stream)) = timeout(SOON, TcpStream::connect(place)).await {
        full.push(stream);
    }
    let stream = names
        .connect(&format!("n1:{port}"), PATIENCE)
        .await
        .unwrap();
    assert_eq!(stream.peer_addr().unwrap().ip(), loopback(1));
    assert_eq!(
        names.known("n1")[0],
        loopback(1),
        "it is the first next time"
    );
    names.prefer("n1", |ip| *ip == loopback(1));
    assert_eq!(names.known("n1")[2], loopback(1), "of no use after all");
}

/// However many wait for names, each name has one thread, and there are only so many of them.
#[tokio::test]
async fn look_ups_are_bounded() {
    let names = names(|_| {
        std::thread::sleep(Duration::from_secs(60));
        Ok(Vec::new())
    });
    for n in 0..NAME_LOOKUPS {
        assert!(names.ask(&format!("n{n}")).is_ok());
    }
    assert!(names.ask("n0").is_ok(), "under way");
    assert!(names.ask("another").is_err());
}
