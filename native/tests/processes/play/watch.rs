//! A watch through the supervisor.

use super::supervisor::Supervisor;
use crate::common::{Client, TIMEOUT, wait_until};

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_ends_when_its_node_is_frozen_and_can_be_resumed() {
    let temp_dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(temp_dir.path(), 1);
    play.cli_ok(&["put", "city", "Basel"]);
    let mut stream = play.client().watch("key=city").await;
    play.cli_ok(&["put", "city", "Bern"]);
    let read = async {
        let mut text = Vec::new();
        while !String::from_utf8_lossy(&text).contains("Bern") {
            text.extend(stream.next().await.unwrap().unwrap());
        }
        play.fault("freeze", 1).await;
        while stream.next().await.unwrap().is_some() {}
    };
    tokio::time::timeout(TIMEOUT, read).await.unwrap();
    play.fault("thaw", 1).await;
    play.cli_ok(&["put", "city", "Biel"]);
    let path = "/v1/watch?key=city&from=1&follow=false";
    let rest = play
        .client()
        .with_headers(&[("last-event-id", "3")])
        .get(path)
        .await;
    let rest = String::from_utf8_lossy(&rest.body);
    assert!(rest.contains("Biel") && !rest.contains("Bern"), "{rest}");
}

#[tokio::test(flavor = "multi_thread")]
async fn client_disconnect_closes_the_proxied_watch() {
    let temp_dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(temp_dir.path(), 1);
    play.cli_ok(&["put", "city", "Basel"]);
    let node = Client::new(&play.processes().await[0].url);
    let wait_for_watches = async |count: u8| {
        let line = format!("raftwerk_watches{{node=\"1\"}} {count}\n");
        let probe = async || node.get("/metrics").await.body;
        wait_until(probe, |text| String::from_utf8_lossy(text).contains(&line)).await;
    };
    let stream = play.client().watch("key=a").await;
    wait_for_watches(1).await;
    drop(stream);
    wait_for_watches(0).await;
}
