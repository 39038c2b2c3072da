//! An HTTP watch that spans ranges.

use crate::common::{Cluster, TIMEOUT};
use raftwerk_net::client::events::{EventReader, WatchEvent};
use raftwerk_wire::watch::WatchUpdate;
use std::time::{Duration, Instant};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

fn updates(events: Vec<WatchEvent>) -> impl Iterator<Item = WatchUpdate> {
    events.into_iter().map(|event| match event {
        WatchEvent::Update(update) => update,
        WatchEvent::End(problem) => panic!("{problem:?}"),
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn quiet_watch_gets_one_event_per_interval_and_resumes_from_it() {
    let cluster = Cluster::start(1, &[]);
    cluster.leader_of(&[1]).await;
    cluster.run_all(&["range add low k/a..k/m", "range add high k/m..z"]);
    cluster.run_all(&["put k/b before", "put k/n before"]);
    let opened_at = Instant::now();
    let mut stream = cluster.client(1).watch("prefix=k/").await;
    stream.set_idle_timeout(TIMEOUT);
    // This advances the range `high`, but is outside the prefix.
    cluster.run_all(&["put y unwatched"]);
    let mut reader = EventReader::default();
    let mut progress = Vec::new();
    while progress.len() < 3 || progress[0] == progress[progress.len() - 1] {
        assert!(opened_at.elapsed() < TIMEOUT, "{progress:?}");
        let chunk = stream.next().await.unwrap().unwrap();
        for update in updates(reader.feed(&chunk).unwrap()) {
            // Without a range, the CLI would take the event for the end of a replay.
            assert!(update.changes.is_empty() && update.range.is_some());
            assert!(opened_at.elapsed() >= PROGRESS_INTERVAL * progress.len() as u32);
            progress.push(update.covered.unwrap());
        }
    }

    cluster.run_all(&["put k/b after", "put k/n after"]);
    let resume = [("last-event-id", progress.last().unwrap().as_str())];
    let client = cluster.client(1).with_headers(&resume);
    let replay = client.get("/v1/watch?prefix=k/&follow=false").await;
    let events = EventReader::default().feed(&replay.body).unwrap();
    assert_eq!(updates(events).flat_map(|update| update.changes).count(), 2);
    assert!(!String::from_utf8_lossy(&replay.body).contains("before"));
}
