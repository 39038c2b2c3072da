//! Tests retries and failover against mock servers that respond, reject, disconnect or hang.

use super::*;
use raftwerk_wire::encoding::percent_encode;
use raftwerk_wire::ids::NodeId;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// A mock node. It responds to status probes with a fixed leader, and counts all other requests.
struct Mock {
    url: String,
    requests: Arc<AtomicUsize>,
}

const IS_LEADER: Option<u64> = Some(1);
const NO_LEADER: Option<u64> = None;
const IS_FOLLOWER: Option<u64> = Some(2);

/// Starts a mock node. `respond` maps the request number, from 0, to a raw HTTP response.
///
/// The mock closes each connection after one response. A complete response must announce that, or
/// the client could send its next request on the closed connection.
async fn node(leader: Option<u64>, respond: fn(usize) -> &'static str) -> Mock {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let requests = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&requests);
    let status = serde_json::to_string(&raftwerk_wire::client::Status {
        node: NodeId(1),
        leader: leader.map(NodeId),
        ..Default::default()
    });
    let status = status.unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let counted = Arc::clone(&counted);
            let status = status.clone();
            tokio::spawn(async move {
                let mut buffer = [0; 1024];
                let bytes = stream.read(&mut buffer).await.unwrap_or(0);
                let is_probe = String::from_utf8_lossy(&buffer[..bytes]).contains(" /v1/cluster ");
                let text = if is_probe {
                    format!(
                        "HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{status}",
                        status.len()
                    )
                } else {
                    respond(counted.fetch_add(1, SeqCst)).to_string()
                };
                let _ = stream.write_all(text.as_bytes()).await;
            });
        }
    });
    Mock { url, requests }
}

/// Returns a URL with no listener. Its port is the local end of the returned connection, so no other
/// test can listen there.
async fn unused_url() -> (String, (TcpStream, TcpListener)) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let stream = TcpStream::connect(address).await.unwrap();
    let url = format!("http://{}", stream.local_addr().unwrap());
    (url, (stream, listener))
}

const OK_RESPONSE: &str = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\nhi";
const LEADERLESS: &str = "HTTP/1.1 503 x\r\ncontent-length: 45\r\nconnection: close\r\n\r\n{\"status\":503,\"kind\":\"no_leader\",\"detail\":\"\"}";
const NO_TARGET: &str = "HTTP/1.1 503 x\r\ncontent-length: 45\r\nconnection: close\r\n\r\n{\"status\":503,\"kind\":\"no_target\",\"detail\":\"\"}";
const FORBIDDEN: &str = "HTTP/1.1 403 x\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
const REMOVED: &str = "HTTP/1.1 503 x\r\ncontent-length: 43\r\nconnection: close\r\n\r\n{\"status\":503,\"kind\":\"removed\",\"detail\":\"\"}";
const TRUNCATED: &str = "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhi";

/// Sends one request with failover, and returns the URL of the endpoint that served it.
async fn send(urls: &[&str], method: Method) -> Result<String, Failure> {
    let urls: Vec<String> = urls.iter().map(ToString::to_string).collect();
    let endpoints = Endpoints::new(&urls, /* seconds */ 5).unwrap();
    let result = endpoints.request(method, "/v1/kv/a", Bytes::new()).await;
    result.map(|(url, _)| url.to_string())
}

#[tokio::test]
async fn fails_over_when_request_had_no_effect() {
    let (gone, _connection) = unused_url().await;
    let good = node(IS_FOLLOWER, |_| OK_RESPONSE).await;
    let leaderless = node(NO_LEADER, |_| LEADERLESS).await;
    for method in [Method::GET, Method::PUT] {
        let result = send(&[&gone, &leaderless.url, &good.url], method).await;
        assert_eq!(result.unwrap(), good.url);
    }
}

/// The first endpoint accepts connections and never responds, as a frozen process does.
#[tokio::test]
async fn hanging_endpoint_is_skipped() {
    let silent_listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let hanging_url = format!("http://{}", silent_listener.local_addr().unwrap());
    for leader in [IS_LEADER, IS_FOLLOWER, NO_LEADER] {
        let good = node(leader, |_| OK_RESPONSE).await;
        let result = send(&[&hanging_url, &good.url], Method::PUT).await;
        assert_eq!(result.unwrap(), good.url);
    }
}

/// A node with a slow disk would otherwise respond too late, and count as down.
#[tokio::test]
async fn probe_does_not_wait_for_a_disk_test() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let urls = [format!("http://{}", listener.local_addr().unwrap())];
    let endpoints = Endpoints::new(&urls, /* seconds */ 5).unwrap();
    let serve = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = String::new();
        while !request.ends_with("\r\n\r\n") {
            request.push(stream.read_u8().await.unwrap().into());
        }
        stream.write_all(OK_RESPONSE.as_bytes()).await.unwrap();
        request
    };
    let (response, request) = tokio::join!(endpoints.probe_status(&urls[0]), serve);
    assert_eq!(response.unwrap().status, 200);
    assert!(request.contains("prefer: wait=0"), "{request}");
}

/// This is typical for the first command after a cluster starts.
#[tokio::test]
async fn retries_requests_that_had_no_effect() {
    let late = node(NO_LEADER, |request_number| {
        if request_number < 3 {
            LEADERLESS
        } else {
            OK_RESPONSE
        }
    })
    .await;
    assert_eq!(send(&[&late.url], Method::PUT).await.unwrap(), late.url);
    assert_eq!(late.requests.load(SeqCst), 4);
    // The leader has not yet heard from any node that it could transfer leadership to.
    let early = node(IS_LEADER, |request_number| {
        if request_number < 1 {
            NO_TARGET
        } else {
            OK_RESPONSE
        }
    })
    .await;
    assert_eq!(send(&[&early.url], Method::POST).await.unwrap(), early.url);
}

#[tokio::test]
async fn permanent_error_is_not_retried() {
    let strict = node(IS_LEADER, |_| FORBIDDEN).await;
    let error = send(&[&strict.url], Method::PUT).await.unwrap_err();
    assert_eq!(
        (
            error.server_error.map(ErrorKind::status),
            error.outcome_unknown
        ),
        (Some(403), false)
    );
    assert_eq!(strict.requests.load(SeqCst), 1);
}

/// A removed node can never serve the request, but another endpoint may.
#[tokio::test]
async fn removed_node_fails_over_but_is_not_retried() {
    let removed = node(NO_LEADER, |_| REMOVED).await;
    let good = node(IS_LEADER, |_| OK_RESPONSE).await;
    let error = send(&[&removed.url], Method::PUT).await.unwrap_err();
    assert_eq!(
        (error.kind.as_str(), error.outcome_unknown),
        ("removed", false)
    );
    assert_eq!(removed.requests.load(SeqCst), 1);
    let result = send(&[&removed.url, &good.url], Method::PUT).await;
    assert_eq!(result.unwrap(), good.url);
}

#[tokio::test]
async fn a_write_with_an_unknown_outcome_is_not_repeated() {
    let good = node(IS_FOLLOWER, |_| OK_RESPONSE).await;
    let broken = node(IS_LEADER, |_| TRUNCATED).await;
    let urls = [broken.url.as_str(), &good.url];
    let error = send(&urls, Method::PUT).await.unwrap_err();
    assert!(error.outcome_unknown && error.detail.contains("may or may not"));
    let requests = [&broken, &good].map(|node| node.requests.load(SeqCst));
    assert_eq!(requests, [1, 0]);
    assert_eq!(send(&urls, Method::GET).await.unwrap(), good.url);
}

/// A proxy that returns 5xx may already have forwarded the write. Only a node can report that it
/// had no effect.
#[tokio::test]
async fn proxy_error_makes_write_outcome_unknown() {
    let proxy = node(IS_LEADER, |request_number| {
        [
            "HTTP/1.1 500 x\r\ncontent-length: 0\r\nconnection: close\r\n\r\n",
            "HTTP/1.1 502 x\r\ncontent-length: 0\r\nconnection: close\r\n\r\n",
            "HTTP/1.1 503 x\r\ncontent-length: 0\r\nconnection: close\r\n\r\n",
            "HTTP/1.1 504 x\r\ncontent-length: 0\r\nconnection: close\r\n\r\n",
        ][request_number]
    });
    let proxy = proxy.await;
    for status in [500, 502, 503, 504] {
        let error = send(&[&proxy.url], Method::PUT).await.unwrap_err();
        assert_eq!(
            (
                error.server_error.map(ErrorKind::status),
                error.outcome_unknown
            ),
            (Some(status), true)
        );
    }
}

#[tokio::test]
async fn unreachable_error_suggests_a_fix() {
    let (first, _first_connection) = unused_url().await;
    let (second, _second_connection) = unused_url().await;
    for urls in [&[first.as_str()][..], &[&first, &second]] {
        let error = send(urls, Method::GET).await.unwrap_err();
        assert!(
            !error.outcome_unknown && error.kind == "unreachable",
            "{error:?}"
        );
        assert!(error.detail.contains("raftwerk play"), "{error:?}");
    }
}

#[test]
fn endpoint_shorthand_is_expanded() {
    for (text, url) in [
        ("a:1", "http://a:1"),
        (":7001", "http://127.0.0.1:7001"),
        ("[::1]:5/", "http://[::1]:5"),
        (" http://a:1/ ", "http://a:1"),
    ] {
        let endpoints = Endpoints::new(&[text.to_string()], /* seconds */ 1).unwrap();
        assert_eq!(endpoints.urls(), [url]);
        assert_eq!(complete(url), url);
    }
    for bad in [" ", "ftp://a:1", "http://a:1/v1", "a b"] {
        assert!(
            Endpoints::new(&[bad.to_string()], /* seconds */ 1).is_err(),
            "{bad}"
        );
    }
}

#[test]
fn keys_are_encoded() {
    assert_eq!(
        percent_encode("a b/ü..~".as_bytes()),
        "a%20b%2F%C3%BC%2E%2E~"
    );
}

#[test]
fn bare_number_and_invalid_port_are_rejected() {
    let is_valid = |url: &str| Endpoints::new(&[url.to_string()], /* seconds */ 1).is_ok();
    for url in ["7878", " 7878/", "https://7878", "h:78780", "h:", "h:x"] {
        assert!(!is_valid(url), "{url}");
    }
    for url in [":7878", "h", "https://h1", "127.0.0.1", "[::1]", "[::1]:1"] {
        assert!(is_valid(url), "{url}");
    }
}
