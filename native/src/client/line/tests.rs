//! The line to servers of this version, of an earlier one, and to one that hangs up.

use super::*;
use crate::api::connection::connection;
use crate::api::permits::Permits;
use crate::api::policy::ListenerPolicy;
use crate::open_files::Shares;
use crate::shutdown::ShutdownPhase;
use axum::Router;
use axum::routing::put;
use hyper_util::rt::TokioIo;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

/// Where `PUT /` answers with the length of the body, and how many connections came.
async fn server(knows_the_path: bool) -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    let length = put(async |body: Bytes| body.len().to_string());
    let routes = Router::new().route("/", length);
    let (came, permits) = (Arc::<AtomicUsize>::default(), Permits::new(Shares::of(64)));
    let (count, permits) = (Arc::clone(&came), Arc::new(permits));
    tokio::spawn(async move {
        let (_stage, phases) = watch::channel(ShutdownPhase::default());
        while let Ok((stream, _)) = listener.accept().await {
            count.fetch_add(1, Relaxed);
            if knows_the_path {
                let permit = permits.enter().await;
                tokio::spawn(connection(
                    stream,
                    permit,
                    ListenerPolicy::OPEN,
                    routes.clone(),
                    None,
                    phases.clone(),
                ));
            } else {
                let service = hyper_util::service::TowerToHyperService::new(routes.clone());
                let http = hyper::server::conn::http1::Builder::new();
                tokio::spawn(http.serve_connection(TokioIo::new(stream), service));
            }
        }
    });
    (url, came)
}

async fn send(line: &Line, url: &str, bytes: usize) -> Result<Response, ClientError> {
    let (none, body) = (HeaderMap::new(), vec![b'x'; bytes].into());
    line.request(
        Method::PUT,
        url,
        none,
        body,
        Limits::default(),
        Part::default(),
    )
    .await
}

#[tokio::test]
async fn all_requests_share_one_connection_and_an_earlier_version_gets_a_few() {
    for (new, most) in [(true, 1), (false, 1 + 4)] {
        let (url, came) = server(new).await;
        let line = Arc::new(Line::new(Client::default(), 4));
        let mut sent = JoinSet::new();
        for bytes in 0..100 {
            let (line, url) = (Arc::clone(&line), url.clone());
            sent.spawn(async move { (bytes, send(&line, &url, bytes * 300).await) });
        }
        for (bytes, answer) in sent.join_all().await {
            assert_eq!(answer.expect("an answer").body, (bytes * 300).to_string());
        }
        assert!(came.load(Relaxed) <= most, "{came:?} connections");
    }
}

/// What was under way may have been done; what comes later has certainly not been.
#[tokio::test]
async fn a_connection_that_breaks_is_not_taken_for_an_answer() {
    let (url, _) = server(true).await;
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
    let line = Line::new(Client::default(), 4);
    assert!(send(&line, &url, 1).await.is_ok());
    cut.notify_one();
    tokio::task::yield_now().await;
    let lost = send(&line, &url, 1).await.expect_err("no answer");
    assert!(lost.outcome_unknown(), "{lost:?}");
    relaying.await.expect("it ends");
    let later = send(&line, &url, 1).await.expect_err("nobody listens");
    assert!(matches!(later, ClientError::NotSent(_)), "{later:?}");
}
