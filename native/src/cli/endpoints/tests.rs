//! Endpoints against small servers that answer, refuse, break off or hang.

use super::*;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

/// A server that gives the same answer to every request except the short question, which it answers
/// as a node with this leader. It counts the requests.
struct Mock {
    url: String,
    requests: Arc<AtomicUsize>,
}

const LEADS: Option<u64> = Some(1);
const KNOWS_NONE: Option<u64> = None;
const FOLLOWS: Option<u64> = Some(2);

async fn node(leader: Option<u64>, answer: fn(usize) -> &'static str) -> Mock {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let requests = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&requests);
    let status = serde_json::to_string(&raftwerk_wire::client::Status {
        node: 1,
        leader,
        ..Default::default()
    });
    let status = status.unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let (counted, status) = (Arc::clone(&counted), status.clone());
            tokio::spawn(async move {
                let mut buffer = [0; 1024];
                let bytes = stream.read(&mut buffer).await.unwrap_or(0);
                let asked = String::from_utf8_lossy(&buffer[..bytes]).contains(" /v1/cluster ");
                let text = if asked {
                    format!(
                        "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{status}",
                        status.len()
                    )
                } else {
                    answer(counted.fetch_add(1, SeqCst)).to_string()
                };
                let _ = stream.write_all(text.as_bytes()).await;
            });
        }
    });
    Mock { url, requests }
}

/// An address at which nobody listens.
async fn nobody() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    format!("http://{}", listener.local_addr().unwrap())
}

const GOOD: &str = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\nhi";
const LEADERLESS: &str = "HTTP/1.1 503 x\r\ncontent-length: 45\r\nconnection: close\r\n\r\n{\"status\":503,\"kind\":\"no_leader\",\"detail\":\"\"}";
const NO_TARGET: &str = "HTTP/1.1 503 x\r\ncontent-length: 45\r\nconnection: close\r\n\r\n{\"status\":503,\"kind\":\"no_target\",\"detail\":\"\"}";
const FORBIDDEN: &str = "HTTP/1.1 403 x\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
const REMOVED: &str = "HTTP/1.1 503 x\r\ncontent-length: 43\r\n\r\n{\"status\":503,\"kind\":\"removed\",\"detail\":\"\"}";
const BROKEN: &str = "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhi";

async fn ask(urls: &[&str], method: Method) -> Result<String, Failure> {
    let urls: Vec<String> = urls.iter().map(ToString::to_string).collect();
    let endpoints = Endpoints::new(&urls, 5).unwrap();
    let asked = endpoints.ask(method, "/v1/kv/a", Bytes::new()).await;
    asked.map(|(url, _)| url.to_string())
}

#[tokio::test]
async fn the_next_one_is_asked_when_nothing_was_done() {
    let (gone, good) = (nobody().await, node(FOLLOWS, |_| GOOD).await);
    let leaderless = node(KNOWS_NONE, |_| LEADERLESS).await;
    for method in [Method::GET, Method::PUT] {
        let asked = ask(&[&gone, &leaderless.url, &good.url], method).await;
        assert_eq!(asked.unwrap(), good.url);
    }
}

/// The first endpoint accepts connections and never answers, as a frozen process does.
#[tokio::test]
async fn a_node_that_hangs_costs_a_moment() {
    let hanging = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let hanging = (format!("http://{}", hanging.local_addr().unwrap()), hanging);
    for leader in [LEADS, FOLLOWS, KNOWS_NONE] {
        let good = node(leader, |_| GOOD).await;
        let asked = ask(&[&hanging.0, &good.url], Method::PUT).await;
        assert_eq!(asked.unwrap(), good.url);
    }
}

/// One endpoint, no leader at first: the first command after a start.
#[tokio::test]
async fn what_did_nothing_is_tried_again() {
    let late = node(KNOWS_NONE, |n| if n < 3 { LEADERLESS } else { GOOD }).await;
    assert_eq!(ask(&[&late.url], Method::PUT).await.unwrap(), late.url);
    assert_eq!(late.requests.load(SeqCst), 4);
    // Nobody was heard yet to whom the leader could hand over.
    let early = node(LEADS, |n| if n < 1 { NO_TARGET } else { GOOD }).await;
    assert_eq!(ask(&[&early.url], Method::POST).await.unwrap(), early.url);
}

/// A leader of an earlier version reports the end of a living lease when it has just stepped down.
#[tokio::test]
async fn a_lease_has_ended_only_if_it_is_not_shown_either() {
    use crate::cli::lease::Keeper;
    const GONE: &str = "HTTP/1.1 404 x\r\nconnection: close\r\n\r\n{\"status\":404,\"kind\":\"unknown_lease\",\"detail\":\"\"}";
    const KEPT: &str = "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{\"lease\":7,\"seconds\":9}";
    let old = node(LEADS, |n| if matches!(n, 1 | 2) { KEPT } else { GONE }).await;
    let to = Endpoints::new(&[old.url], 60).unwrap();
    assert_eq!(Keeper::start(&to, 7).await.unwrap().lease.seconds, 9);
    assert_eq!(
        Keeper::start(&to, 7).await.err().unwrap().answer,
        Some(ErrorKind::UnknownLease)
    );
}

#[tokio::test]
async fn what_cannot_succeed_ends_at_once() {
    let strict = node(LEADS, |_| FORBIDDEN).await;
    let error = ask(&[&strict.url], Method::PUT).await.unwrap_err();
    assert_eq!(
        (error.answer.map(ErrorKind::status), error.unknown),
        (Some(403), false)
    );
    assert_eq!(strict.requests.load(SeqCst), 1);
}

/// It will never do it; another one may.
#[tokio::test]
async fn a_removed_node_is_asked_again_only_beside_others() {
    let (out, good) = (
        node(KNOWS_NONE, |_| REMOVED).await,
        node(LEADS, |_| GOOD).await,
    );
    let error = ask(&[&out.url], Method::PUT).await.unwrap_err();
    assert_eq!((error.kind.as_str(), error.unknown), ("removed", false));
    assert_eq!(out.requests.load(SeqCst), 1);
    let asked = ask(&[&out.url, &good.url], Method::PUT).await;
    assert_eq!(asked.unwrap(), good.url);
}

#[tokio::test]
async fn a_write_with_an_unknown_outcome_is_not_repeated() {
    let (good, broken) = (node(FOLLOWS, |_| GOOD).await, node(LEADS, |_| BROKEN).await);
    let urls = [broken.url.as_str(), &good.url];
    let error = ask(&urls, Method::PUT).await.unwrap_err();
    assert!(error.unknown && error.detail.contains("may or may not"));
    let requests = [&broken, &good].map(|node| node.requests.load(SeqCst));
    assert_eq!(requests, [1, 0]);
    assert_eq!(ask(&urls, Method::GET).await.unwrap(), good.url);
}

/// A proxy that gives up may have passed the write on. Only a node says that it did nothing.
#[tokio::test]
async fn a_write_that_a_proxy_refuses_is_unknown() {
    let proxy = node(LEADS, |n| {
        [
            "HTTP/1.1 500 x\r\ncontent-length: 0\r\nconnection: close\r\n\r\n",
            "HTTP/1.1 502 x\r\ncontent-length: 0\r\nconnection: close\r\n\r\n",
            "HTTP/1.1 503 x\r\ncontent-length: 0\r\nconnection: close\r\n\r\n",
            "HTTP/1.1 504 x\r\ncontent-length: 0\r\nconnection: close\r\n\r\n",
        ][n]
    });
    let proxy = proxy.await;
    for status in [500, 502, 503, 504] {
        let error = ask(&[&proxy.url], Method::PUT).await.unwrap_err();
        assert_eq!(
            (error.answer.map(ErrorKind::status), error.unknown),
            (Some(status), true)
        );
    }
}

#[tokio::test]
async fn nobody_there_says_what_to_do() {
    let (one, two) = (nobody().await, nobody().await);
    for urls in [&[one.as_str()][..], &[&one, &two]] {
        let error = ask(urls, Method::GET).await.unwrap_err();
        assert!(!error.unknown && error.kind == "unreachable", "{error:?}");
        assert!(error.detail.contains("raftwerk play"), "{error:?}");
    }
}

#[test]
fn a_host_and_a_port_are_enough() {
    for (text, url) in [
        ("a:1", "http://a:1"),
        (":7001", "http://127.0.0.1:7001"),
        ("[::1]:5/", "http://[::1]:5"),
        (" http://a:1/ ", "http://a:1"),
    ] {
        let endpoints = Endpoints::new(&[text.to_string()], 1).unwrap();
        assert_eq!(endpoints.urls(), [url]);
        assert_eq!(complete(url), url);
    }
    for bad in [" ", "ftp://a:1", "http://a:1/v1", "a b"] {
        assert!(Endpoints::new(&[bad.to_string()], 1).is_err(), "{bad}");
    }
}

#[test]
fn keys_are_encoded() {
    assert_eq!(encode("a b/ü..~".as_bytes()), "a%20b%2F%C3%BC%2E%2E~");
}
