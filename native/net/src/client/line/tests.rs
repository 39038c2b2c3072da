//! The line to a server that answers, and to one that hangs up.

use super::*;
use crate::listener::{self, ListenerPolicy};
use crate::shutdown::ShutdownPhase;
use crate::tls::Remote;
use axum::routing::put;
use axum::{Extension, Router};

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

/// Where `PUT /` answers with the length of the body, and the connections over which that was asked.
async fn server() -> (String, Arc<Mutex<BTreeSet<SocketAddr>>>) {
    let socket = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", socket.local_addr().expect("bound"));
    let came = Arc::new(Mutex::new(BTreeSet::new()));
    let seen = Arc::clone(&came);
    let length = |Extension(remote): Extension<Arc<Remote>>, body: Bytes| async move {
        seen.lock().await.insert(remote.address);
        body.len().to_string()
    };
    let routes = Router::new().route("/", put(length));
    tokio::spawn(async move {
        let (_phase, phases) = watch::channel(ShutdownPhase::default());
        listener::serve(vec![(socket, ListenerPolicy::OPEN)], routes, None, phases).await;
    });
    (url, came)
}

async fn send(line: &Line, url: &str, bytes: usize) -> Result<Response, ClientError> {
    let (none, body) = (HeaderMap::new(), vec![b'x'; bytes].into());
    let sent = line.request(
        Method::PUT,
        url,
        none,
        body,
        Limits::default(),
        Part::default(),
    );
    Ok(sent.await?.expect("it knows the path"))
}

#[tokio::test]
async fn all_requests_share_one_connection() {
    let (url, came) = server().await;
    let line = Arc::new(Line::new(Client::default()));
    let mut sent = JoinSet::new();
    for bytes in 0..100 {
        let (line, url) = (Arc::clone(&line), url.clone());
        sent.spawn(async move { (bytes, send(&line, &url, bytes * 300).await) });
    }
    for (bytes, answer) in sent.join_all().await {
        assert_eq!(answer.expect("an answer").body, (bytes * 300).to_string());
    }
    assert_eq!(came.lock().await.len(), 1);
}

/// What was under way may have been done; what comes later has certainly not been.
#[tokio::test]
async fn a_connection_that_breaks_is_not_taken_for_an_answer() {
    let (url, _) = server().await;
    let inner = url["http://".len()..].to_string();
    let relay = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", relay.local_addr().expect("bound"));
    let cut = Arc::new(Notify::new());
    let when = Arc::clone(&cut);
    let relaying = tokio::spawn(async move {
        let (mut near, _) = relay.accept().await.expect("a connection");
        let mut far = TcpStream::connect(inner).await.expect("a connection");
        tokio::select! {
            _ = tokio::io::copy_bidirectional(&mut near, &mut far) => {}
            () = when.notified() => {}
        }
        // The request arrives, and its answer does not.
        drop(far);
        let _ = near.read(&mut [0; 1024]).await;
        let _ = near.shutdown().await;
    });
    let line = Line::new(Client::default());
    assert!(send(&line, &url, 1).await.is_ok());
    cut.notify_one();
    tokio::task::yield_now().await;
    let lost = send(&line, &url, 1).await.expect_err("no answer");
    assert!(lost.outcome_unknown(), "{lost:?}");
    relaying.await.expect("it ends");
    let later = send(&line, &url, 1).await.expect_err("nobody listens");
    assert!(matches!(later, ClientError::NotSent(_)), "{later:?}");
}
