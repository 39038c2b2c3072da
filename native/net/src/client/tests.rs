//! The client against servers that respond, hang, disconnect or are not listening.

use super::*;
use std::assert_matches;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket};

const BODY_LIMIT: usize = 64;

/// For requests that must not time out, even on a busy host.
fn long_limits() -> Limits {
    Limits {
        connect: Duration::from_secs(60),
        total: Duration::from_secs(60),
        ..short_limits()
    }
}

/// For requests that may end with a timeout.
fn short_limits() -> Limits {
    Limits {
        connect: Duration::from_millis(500),
        total: Duration::from_millis(700),
        body: BODY_LIMIT,
    }
}

/// Starts a server that replies to every read with `response`, and then disconnects if `close` is
/// set.
async fn server(response: &'static str, close: bool) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let mut buffer = [0; 4096];
                while matches!(stream.read(&mut buffer).await, Ok(n) if n > 0) {
                    stream.write_all(response.as_bytes()).await.unwrap();
                    if close {
                        return;
                    }
                }
            });
        }
    });
    address
}

// Values for the `close` argument of `server`.
const CLOSE_AFTER_RESPONSE: bool = true;
const KEEP_OPEN: bool = false;

async fn get(client: &Client, address: SocketAddr) -> Result<Response, ClientError> {
    get_within(client, address, long_limits()).await
}

async fn get_within(
    client: &Client,
    address: SocketAddr,
    limits: Limits,
) -> Result<Response, ClientError> {
    let url = format!("http://{address}/x?y=1");
    let headers = HeaderMap::new();
    client.request(Method::GET, &url, headers, "", limits).await
}

#[tokio::test]
async fn connection_is_reused() {
    let address = server("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nhi", KEEP_OPEN).await;
    let client = Client::default();
    for _ in 0..3 {
        let response = get(&client, address).await.unwrap();
        assert_eq!(
            (response.status.as_u16(), &response.body[..]),
            (200, &b"hi"[..])
        );
    }
    assert_eq!(client.lock().values().map(Vec::len).sum::<usize>(), 1);
}

#[tokio::test]
async fn address_in_use_outlasts_many_that_were_used_once() {
    let start = || server("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n", KEEP_OPEN);
    let permanent = start().await;
    let url = PeerUrl::parse(&format!("http://{permanent}")).unwrap();
    let client = Client::default();
    for _ in 0..2 * MAX_IDLE_ADDRESSES {
        get(&client, permanent).await.unwrap();
        get(&client, start().await).await.unwrap();
        assert!(client.lock().contains_key(&url));
    }
    assert_eq!(client.lock().len(), MAX_IDLE_ADDRESSES);
}

#[tokio::test]
async fn refused_connection_is_not_sent() {
    // A socket that is bound but does not listen keeps other tests off its port.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap();
    let error = get_within(&Client::default(), address, short_limits())
        .await
        .unwrap_err();
    assert_matches!(error, ClientError::NotSent(_));
}

#[tokio::test]
async fn missing_or_truncated_response_is_unknown() {
    for response in ["", "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhi"] {
        for close in [true, false] {
            let address = server(response, close).await;
            let error = get_within(&Client::default(), address, short_limits())
                .await
                .unwrap_err();
            assert!(error.outcome_unknown(), "{response:?} {close} {error:?}");
        }
    }
}

#[tokio::test]
async fn closed_idle_connection_is_replaced() {
    let address = server(
        "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nhi",
        CLOSE_AFTER_RESPONSE,
    )
    .await;
    let client = Client::default();
    for _ in 0..20 {
        get(&client, address).await.unwrap();
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

#[tokio::test]
async fn oversized_response_is_rejected() {
    // The body's 70 bytes exceed `BODY_LIMIT`.
    let response = "HTTP/1.1 200 OK\r\ncontent-length: 70\r\n\r\n\
                  01234567890123456789012345678901234567890123456789012345678901234567890";
    let address = server(response, KEEP_OPEN).await;
    let error = get(&Client::default(), address).await.unwrap_err();
    assert_matches!(error, ClientError::TooLarge { limit, .. } if limit == BODY_LIMIT);
}

#[test]
fn urls_are_parsed_strictly() {
    for (url, authority, path) in [
        ("http://a:1", "a:1", "/"),
        ("http://[::1]:7/v1/kv?x=%20", "[::1]:7", "/v1/kv?x=%20"),
    ] {
        let (_, parsed_authority, parsed_path) = split(url).unwrap();
        assert_eq!(
            (parsed_authority.as_str(), parsed_path.as_str()),
            (authority, path)
        );
    }
    for invalid in ["a:1", "/x", "ftp://a", "http://", "", "127.0.0.1:7878"] {
        assert!(
            split(invalid)
                .unwrap_err()
                .to_string()
                .contains("http://host:port"),
            "{invalid}"
        );
    }
}
