//! HTTP as it is on the wire: what hyper answers itself, HEAD, methods, hosts, half a connection.

use crate::common::{Cluster, problem};
use axum::http::{HeaderMap, Method, StatusCode};
use raftwerk_net::client::Response;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Sends bytes, and then nothing more; returns all that comes back.
async fn exchange(cluster: &Cluster, bytes: &[u8]) -> String {
    let address = cluster.url(1).trim_start_matches("http://");
    let mut stream = TcpStream::connect(address).await.expect("a connection");
    stream.write_all(bytes).await.expect("sent");
    stream.shutdown().await.expect("half closed");
    let mut answer = Vec::new();
    let read = stream.read_to_end(&mut answer);
    let read = timeout(Duration::from_secs(10), read).await;
    read.expect("it ends").expect("it answers");
    String::from_utf8(answer).expect("text")
}

/// The only answer in a text, read as a client would.
fn parsed(text: &str) -> Response {
    let (head, body) = text.split_once("\r\n\r\n").expect("a head");
    let mut lines = head.lines();
    let status = lines.next().and_then(|line| line.split(' ').nth(1));
    let mut headers = HeaderMap::new();
    for (name, value) in lines.filter_map(|line| line.split_once(": ")) {
        let name = axum::http::HeaderName::try_from(name).expect("a name");
        headers.insert(name, value.parse().expect("a value"));
    }
    assert_eq!(headers["content-length"], body.len().to_string().as_str());
    Response {
        status: StatusCode::from_bytes(status.expect("a status").as_bytes()).expect("a status"),
        headers,
        body: body.as_bytes().to_vec().into(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_that_no_route_sees_are_refused_in_the_one_form() {
    let cluster = Cluster::started(1).await;
    let (long, longer) = ("x".repeat(70_000), "x".repeat(200_000));
    for (request, status, kind) in [
        ("nonsense\r\n\r\n".to_string(), 400, "bad_request"),
        (
            format!("GET /{long} HTTP/1.1\r\nhost: a\r\n\r\n"),
            414,
            "uri_too_long",
        ),
        (
            format!("GET / HTTP/1.1\r\nhost: a\r\nx: {longer}\r\n\r\n"),
            431,
            "head_too_large",
        ),
        ("GET /healthz HTTP/1.1\r\n\r\n".to_string(), 400, "bad_host"),
        (
            "GET /healthz HTTP/1.1\r\nhost: a\r\nhost: b\r\n\r\n".to_string(),
            400,
            "bad_host",
        ),
    ] {
        let answer = parsed(&exchange(&cluster, request.as_bytes()).await);
        assert_eq!(
            (answer.status.as_u16(), problem(&answer).kind.as_str()),
            (status, kind)
        );
    }
    let old = exchange(&cluster, b"GET /healthz HTTP/1.0\r\n\r\n").await;
    assert_eq!(parsed(&old).body, "ok\n", "HTTP/1.0 needs no host");
}

/// What a route answers is never taken for an answer of the library, whatever is in it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn values_that_look_like_answers_stay_as_they_are() {
    let cluster = Cluster::started(1).await;
    let value = "HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n".repeat(20_000);
    assert_eq!(cluster.put(1, "x", value.as_bytes()).await.status, 200);
    assert_eq!(cluster.get(1, "x").await.body, value);
    let get = "GET /v1/kv/x HTTP/1.1\r\nhost: localhost\r\n\r\n";
    let both = exchange(&cluster, format!("{get}{get}").as_bytes()).await;
    assert_eq!(
        both.matches(&value).count(),
        2,
        "of a client that sends ahead"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_has_said_all_gets_its_answer() {
    let cluster = Cluster::started(1).await;
    let put = b"PUT /v1/kv/x HTTP/1.1\r\nhost: localhost\r\ncontent-length: 3\r\n\r\none";
    assert_eq!(parsed(&exchange(&cluster, put).await).status, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_head_has_the_length_that_a_read_would_have() {
    let cluster = Cluster::started(3).await;
    assert_eq!(cluster.put(1, "x", b"Basel").await.status, 200);
    for node in [1, 2, 3] {
        for (path, status) in [
            ("/v1/kv/x", 200),
            ("/v1/kv/none", 404),
            ("/v1/kv?limit=1", 200),
        ] {
            let ask = async |method| cluster.client(node).send(method, path, "").await;
            let (read, head) = (ask(Method::GET).await, ask(Method::HEAD).await);
            assert_eq!((head.status.as_u16(), head.body.len()), (status, 0));
            for name in ["content-length", "content-type", "raftwerk-revision"] {
                assert_eq!(
                    head.headers[name], read.headers[name],
                    "node {node}: {path}"
                );
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusals_name_what_would_do() {
    let mut cluster = Cluster::new(1);
    let mut options = cluster.options(1);
    options.page = Some(raftwerk_native::ui::page);
    cluster.start_with(options);
    for (method, path, status, header, value) in [
        (Method::GET, "/v1/observe", 426, "upgrade", "websocket"),
        (Method::GET, "/v1/peer", 426, "upgrade", "websocket"),
        (Method::POST, "/", 405, "allow", "GET,HEAD"),
        (Method::DELETE, "/", 405, "allow", "GET,HEAD"),
        (Method::POST, "/healthz", 405, "allow", "GET,HEAD"),
    ] {
        let answer = cluster.client(1).send(method.clone(), path, "").await;
        assert_eq!(answer.status, status, "{method} {path}");
        assert_eq!(answer.headers[header], value);
        problem(&answer);
    }
    let gone = cluster.client(1).delete("/no/such/page");
    assert_eq!(gone.await.status, 404);
}

/// Anybody can have a name of his own point here, and then his page is one of this server to a browser.
#[tokio::test(flavor = "multi_thread")]
async fn browsers_are_refused_under_a_foreign_name_wherever_the_node_listens() {
    for everywhere in [false, true] {
        let mut cluster = Cluster::new(1);
        if everywhere {
            cluster.listen_everywhere(1);
        }
        cluster.start(1);
        cluster.leader().await;
        for (host, status) in [("localhost", 200), ("elsewhere.example", 403)] {
            let text =
                format!("GET /v1/cluster HTTP/1.1\r\nhost: {host}\r\naccept-language: en\r\n\r\n");
            let answer = parsed(&exchange(&cluster, text.as_bytes()).await);
            assert_eq!(answer.status, status, "{host}");
        }
    }
}
