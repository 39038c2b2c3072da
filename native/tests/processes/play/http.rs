//! The supervisor speaks HTTP as a node does, and passes on what a node can do.

use super::supervisor::Supervisor;
use futures_util::{SinkExt, StreamExt};
use hyper::http::Method;
use std::time::Duration;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

#[tokio::test(flavor = "multi_thread")]
async fn every_route_of_a_node_is_there() {
    let place = tempfile::tempdir().unwrap();
    let play = Supervisor::start(place.path(), 1);
    play.cli_ok(&["put", "1", "1"]);
    // Peers reach the nodes themselves, and each node has its own numbers.
    let own = |path: &&str| ["/v1/peer", "/metrics"].contains(path);
    for path in raftwerk_api::paths() {
        let asked = path.replace("{*key}", "1").replace("{id}", "1");
        let answer = play.client().get(&asked).await;
        let said = String::from_utf8_lossy(&answer.body);
        assert_eq!(said.contains("no_such_path"), own(&path), "{path}: {said}");
    }
}

/// Longer than what the supervisor takes into its memory.
#[tokio::test(flavor = "multi_thread")]
async fn a_long_backup_is_made_and_restored() {
    let place = tempfile::tempdir().unwrap();
    let play = Supervisor::start(&place.path().join("data"), 1);
    play.cli_ok(&["put", "city", "Basel"]);
    let value = "x".repeat(1 << 20);
    for key in 0..17 {
        let path = format!("/v1/kv/{key}");
        let put = play.client().put(&path, &value).await;
        assert_eq!(put.status, 200);
    }
    let file = place.path().join("all").display().to_string();
    let made = play.cli(&["backup", &file]);
    assert!(made.status.success(), "{made:?}");
    // Not by `del --prefix`, which would list all the values.
    let all = r#"{"then":[{"do":"delete_prefix","prefix":""}]}"#;
    let deleted = play.client().post("/v1/txn", all).await;
    assert_eq!(deleted.status, 200, "{deleted:?}");
    let restored = play.cli(&["restore", &file]);
    assert!(restored.status.success(), "{restored:?}");
    assert_eq!(play.cli_ok(&["get", "city"]), "Basel");
    let head = play.client().send(Method::HEAD, "/v1/backup", "").await;
    let length = head.headers["content-length"].to_str().unwrap();
    assert!(length.parse::<u64>().unwrap() > 17 << 20, "{length}");
}

#[tokio::test(flavor = "multi_thread")]
async fn heads_have_a_length_refusals_say_what_would_do_and_a_close_is_answered() {
    let place = tempfile::tempdir().unwrap();
    let play = Supervisor::start(place.path(), 1);
    play.cli_ok(&["put", "city", "Basel"]);
    for (path, status) in [("/v1/kv/city", 200), ("/v1/kv/none", 404)] {
        let (read, head) = (
            play.client().get(path).await,
            play.client().send(Method::HEAD, path, "").await,
        );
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
        let answer = play.client().send(method, path, "").await;
        assert_eq!(answer.status, status, "{path}");
        assert!(
            answer.headers.contains_key(header),
            "{path}: {:?}",
            answer.headers
        );
    }

    let mut socket = play.client().websocket("/v1/observe").await;
    socket.send(Message::Close(None)).await.unwrap();
    let answer = async {
        while let Some(item) = socket.next().await {
            if let Message::Close(_) = item.expect("no reset") {
                return true;
            }
        }
        false
    };
    assert!(timeout(Duration::from_secs(10), answer).await.unwrap());
}

#[tokio::test]
async fn a_write_over_http2_is_passed_on() {
    let place = tempfile::tempdir().unwrap();
    let play = Supervisor::start(place.path(), 1);
    play.cli_ok(&["put", "city", "Basel"]);
    let mut sender = play.client().http2().await;
    let put = hyper::Request::put(format!("{}/v1/kv/city", play.url));
    let (response, mut body) = sender.send_request(put.body(()).unwrap(), false).unwrap();
    body.send_data("Bern".into(), true).unwrap();
    assert_eq!(response.await.unwrap().status(), 200);
    assert_eq!(play.cli_ok(&["get", "city"]).trim(), "Bern");
}
