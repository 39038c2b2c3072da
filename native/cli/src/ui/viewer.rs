//! Serves the web UI with one recording and no cluster, for `raftwerk check --open`.

use super::{admission, browser, print_line};
use crate::ui;
use anyhow::{Result, anyhow};
use axum::body::Bytes;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::routing::get;
use futures_util::stream;
use raftwerk_net::listener::{self, ListenerPolicy};
use raftwerk_net::shutdown::ShutdownPhase;
use std::net::Ipv4Addr;
use tokio::net::TcpListener;

/// Listens on a loopback port. Port 0 selects a free one.
pub async fn bind(port: u16) -> Result<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port))
        .await
        .map_err(|err| anyhow!("cannot listen on 127.0.0.1:{port}: {err}"))
}

/// Opens the browser and serves the recording until the future is dropped.
pub async fn serve(listener: TcpListener, recording: Vec<u8>) -> Result<()> {
    let address = listener
        .local_addr()
        .map_err(|err| anyhow!("cannot listen on loopback: {err}"))?;
    let headers = [
        (CONTENT_TYPE, "application/json"),
        (CACHE_CONTROL, "no-store"),
    ];
    let routes =
        ui::routes(ui::STANDALONE).route("/recording.json", get((headers, Bytes::from(recording))));
    let routes = admission::guarded(routes, address.ip());
    let url = format!("http://{address}/?check");
    print_line(&format!(
        "\nShowing the failure at {url}\nPress Ctrl-C to stop."
    ));
    browser::open(&url);
    let (_phase, phases) = tokio::sync::watch::channel(ShutdownPhase::default());
    listener::serve(
        stream::iter([(listener, ListenerPolicy::OPEN)]),
        routes,
        None,
        Default::default(),
        phases,
    )
    .await;
    Ok(())
}
