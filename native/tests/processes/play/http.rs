//! The supervisor proxies the nodes' HTTP API faithfully.

use super::supervisor::Supervisor;
use futures_util::{SinkExt, StreamExt};
use hyper::http::Method;
use raftwerk_wire::routes::{Play, Route};
use std::time::Duration;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

#[tokio::test(flavor = "multi_thread")]
async fn every_client_route_is_proxied() {
    let temp_dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(temp_dir.path(), 1);
    play.cli_ok(&["put", "1", "1"]);
    for route in Route::ALL
        .iter()
        .filter(|route| route.is_native() || route.policy().play == Play::Forward)
    {
        let path = route.path();
        let target = path.replace("{*key}", "1").replace("{id}", "1");
        let response = play.client().get(&target).await;
        let body_text = String::from_utf8_lossy(&response.body);
        assert_eq!(
            body_text.contains("no_such_path"),
            route.policy().play == Play::No,
            "{path}: {body_text}"
        );
    }
}

/// The backup is larger than the supervisor's buffer, so it must be streamed.
#[tokio::test(flavor = "multi_thread")]
async fn large_backup_and_restore_are_streamed() {
    let temp_dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(&temp_dir.path().join("data"), 1);
    play.cli_ok(&["put", "city", "Basel"]);
    let value = "x".repeat(1 << 20);
    for key in 0..17 {
        let path = format!("/v1/kv/{key}");
        let put = play.client().put(&path, &value).await;
        assert_eq!(put.status, 200);
    }
    let file = temp_dir.path().join("all").display().to_string();
    let backup = play.cli(&["backup", &file, "--timeout=60"]);
    assert!(backup.status.success(), "{backup:?}");
    // `del --prefix` would list all the values first, so use a transaction.
    let all = r#"{"then":[{"do":"delete_prefix","prefix":""}]}"#;
    let deleted = play.client().post("/v1/txn", all).await;
    assert_eq!(deleted.status, 200, "{deleted:?}");
    let restored = play.cli(&["restore", &file, "--timeout=60"]);
    assert!(restored.status.success(), "{restored:?}");
    assert_eq!(play.cli_ok(&["get", "city"]), "Basel");
    let head = play.client().send(Method::HEAD, "/v1/backup", "").await;
    let length = head.headers["content-length"].to_str().unwrap();
    assert!(length.parse::<u64>().unwrap() > 17 << 20, "{length}");
}

#[tokio::test(flavor = "multi_thread")]
async fn head_allow_and_close_behave_like_a_node() {
    let temp_dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(temp_dir.path(), 1);
    play.cli_ok(&["put", "city", "Basel"]);
    for (path, status) in [("/v1/kv/city", 200), ("/v1/kv/none", 404)] {
        let read = play.client().get(path).await;
        let head = play.client().send(Method::HEAD, path, "").await;
        assert_eq!((head.status.as_u16(), head.body.len()), (status, 0));
        assert_eq!(
            head.headers["content-length"],
            read.headers["content-length"]
        );
    }
    for (method, path, status, header) in [
        (Method::GET, "/v1/observe", 426, "upgrade"),
        (Method::POST, "/", 405, "allow"),
    ] {
        let response = play.client().send(method, path, "").await;
        assert_eq!(response.status, status, "{path}");
        assert!(
            response.headers.contains_key(header),
            "{path}: {:?}",
            response.headers
        );
    }

    let mut socket = play.client().websocket("/v1/observe").await;
    socket.send(Message::Close(None)).await.unwrap();
    let response = async {
        while let Some(item) = socket.next().await {
            if let Message::Close(_) = item.expect("no reset") {
                return true;
            }
        }
        false
    };
    assert!(timeout(Duration::from_secs(10), response).await.unwrap());
}

#[tokio::test]
async fn http2_write_is_proxied() {
    let temp_dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(temp_dir.path(), 1);
    play.cli_ok(&["put", "city", "Basel"]);
    let mut sender = play.client().http2().await;
    let put = hyper::Request::put(format!("{}/v1/kv/city", play.url));
    let (response, mut body) = sender.send_request(put.body(()).unwrap(), false).unwrap();
    body.send_data("Bern".into(), true).unwrap();
    assert_eq!(response.await.unwrap().status(), 200);
    assert_eq!(play.cli_ok(&["get", "city"]).trim(), "Bern");
}
