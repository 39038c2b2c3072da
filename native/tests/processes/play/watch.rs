//! A watch through the supervisor.

use super::rig::Play;
use crate::locks::client::until;
use crate::rig::BOUND;
use hyper::http::{HeaderMap, Method};
use raftwerk_net::client::{Limits, request, stream::begin};

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_ends_when_its_node_is_frozen_and_can_be_resumed() {
    let place = tempfile::tempdir().unwrap();
    let play = Play::start(place.path(), 1);
    play.said(&["put", "city", "Basel"]);
    let url = format!("{}/v1/watch?key=city", play.url);
    let stream = begin(
        &Default::default(),
        &url,
        HeaderMap::new(),
        Limits::default(),
    )
    .await;
    let mut stream = stream.unwrap().unwrap();
    play.said(&["put", "city", "Bern"]);
    let read = async {
        let mut text = Vec::new();
        while !String::from_utf8_lossy(&text).contains("Bern") {
            text.extend(stream.next().await.unwrap().unwrap());
        }
        play.fault("freeze", 1).await;
        while stream.next().await.unwrap().is_some() {}
    };
    tokio::time::timeout(BOUND, read).await.unwrap();
    play.fault("thaw", 1).await;
    play.said(&["put", "city", "Biel"]);
    let path = "/v1/watch?key=city&from=1&follow=false";
    let rest = play
        .ask(Method::GET, path, &[("last-event-id", "3")], "")
        .await;
    let rest = String::from_utf8_lossy(&rest.body);
    assert!(rest.contains("Biel") && !rest.contains("Bern"), "{rest}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_ends_at_its_node_when_its_client_has_gone() {
    let place = tempfile::tempdir().unwrap();
    let play = Play::start(place.path(), 1);
    play.said(&["put", "city", "Basel"]);
    let metrics = format!("{}/metrics", play.observe(1).await.0[0].url);
    let has_watches = async |count: u8| {
        let line = format!("raftwerk_watches{{node=\"1\"}} {count}\n");
        let look = async || {
            let answer = request(
                Method::GET,
                &metrics,
                HeaderMap::new(),
                "",
                Limits::default(),
            );
            answer.await.unwrap().body
        };
        until(look, |text| String::from_utf8_lossy(text).contains(&line)).await;
    };
    let (client, url) = (Default::default(), format!("{}/v1/watch?key=a", play.url));
    let stream = begin(&client, &url, HeaderMap::new(), Limits::default()).await;
    has_watches(1).await;
    drop(stream);
    has_watches(0).await;
}
