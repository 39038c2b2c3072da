//! The `/v1/observe` event stream is complete and resumable, and rejects cross-origin clients.

use crate::common::{Cluster, TIMEOUT, wait_for};
use futures_util::StreamExt;
use raftwerk_channels::limits::OBSERVE_SUBSCRIBERS;
use raftwerk_core::trace::{Cause, Kind};
use raftwerk_wire::observe::{Report, ReportKind};
use std::assert_matches;
use std::cell::Cell;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream};

type Socket = WebSocketStream<MaybeTlsStream<TcpStream>>;

async fn open(url: &str, query: &str, origin: Option<&str>) -> Result<Socket, Error> {
    let url = format!("{}/v1/observe{query}", url.replace("http://", "ws://"));
    let mut request = url.into_client_request().expect("a request");
    if let Some(origin) = origin {
        request
            .headers_mut()
            .insert("origin", origin.parse().expect("a value"));
    }
    tokio_tungstenite::connect_async(request)
        .await
        .map(|(socket, _)| socket)
}

/// Opens a stream without an `Origin` header. The node must accept it.
async fn connect(url: &str, query: &str) -> Socket {
    let opened = open(url, query, None).await;
    opened.expect("the socket should be open")
}

/// Whether a report comes after a stream's initial state, whose reports have the number 0.
fn follows_initial_state(report: &Report) -> bool {
    report.number > 0
}

/// Opens a stream and reads its initial state. After that, it reports every new event.
async fn subscribed(url: &str, query: &str) -> Socket {
    let mut socket = connect(url, query).await;
    // The list of cut links is the last part of the initial state.
    read_until(&mut socket, |report| {
        matches!(report.kind, ReportKind::Cuts { .. })
    })
    .await;
    socket
}

async fn next(socket: &mut Socket) -> Report {
    loop {
        let message = timeout(TIMEOUT, socket.next()).await.expect("timed out");
        match message
            .expect("the socket should be open")
            .expect("the value should be valid")
        {
            Message::Text(text) => return serde_json::from_str(&text).expect("a report"),
            Message::Ping(_) | Message::Pong(_) => {}
            other => panic!("{other:?}"),
        }
    }
}

/// Reads reports until one matches, and returns all of them.
async fn read_until(socket: &mut Socket, is_match: impl Fn(&Report) -> bool) -> Vec<Report> {
    let mut all = Vec::new();
    loop {
        let report = next(socket).await;
        let found = is_match(&report);
        all.push(report);
        if found {
            return all;
        }
        assert!(all.len() < 20_000, "the expected report never arrived");
    }
}

/// The event streams show one write being appended, persisted and applied at the leader, and its
/// AppendEntries arriving at a follower.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn write_is_traceable_across_nodes() {
    let cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let follower = leader % 3 + 1;
    // The read waits for the leader's first entry to commit. Until a follower has acknowledged that
    // entry, the leader sends it no other.
    assert_eq!(cluster.get(leader, "x").await.status, 404);
    wait_for("both followers have caught up", async || {
        let view = cluster.view(leader).await;
        view.peers.iter().all(|peer| peer.matched >= view.commit)
    })
    .await;
    let mut at_leader = connect(cluster.url(leader), "").await;
    let mut at_follower = connect(cluster.url(follower), "").await;
    // A stream starts with a handshake, the node's Raft state and the list of cut links.
    for socket in [&mut at_leader, &mut at_follower] {
        let hello = next(socket).await;
        assert_matches!(
            hello.kind, ReportKind::Hello { chaos: true, ref members, .. } if members.len() == 3
        );
        let view = next(socket).await;
        let ReportKind::View(view) = view.kind else {
            panic!("{view:?}")
        };
        assert_eq!((view.leader, view.voters.len()), (Some(leader), 3));
        assert_matches!(next(socket).await.kind, ReportKind::Cuts { to } if to.is_empty());
    }
    assert_eq!(cluster.put(follower, "x", b"1").await.status, 200);
    // Follow the write until it is both persisted and applied, in either order: followers can
    // commit it before the leader's own fsync. Events from before the subscription are ignored.
    // `appended` holds the ID of the event that appended the write, and the write's log index.
    let appended = Cell::new(None);
    let is_persisted = Cell::new(false);
    let is_applied = Cell::new(false);
    let reported = read_until(&mut at_leader, |report| {
        let ReportKind::Event(event) = &report.kind else {
            return false;
        };
        let covers_write = |to| appended.get().is_some_and(|(_, at)| to >= at);
        match event.event.kind {
            Kind::AppendedCommand { id, .. } => appended.set(Some((event.id, id.index))),
            Kind::Persisted { durable, .. } if covers_write(durable) => is_persisted.set(true),
            Kind::Applying { to, .. } if covers_write(to) => is_applied.set(true),
            _ => {}
        }
        is_persisted.get() && is_applied.get()
    })
    .await;
    let (append_event_id, index) = appended.get().expect("it was appended first");
    // Reports are numbered consecutively. Unnumbered ones have the number 0.
    let mut numbers = reported
        .iter()
        .map(|report| report.number)
        .filter(|n| *n > 0);
    let first = numbers.next().expect("numbered");
    assert!(
        numbers.zip(first + 1..).all(|(a, b)| a == b),
        "no number is missing"
    );
    // An event has two causes: `event.event.cause` is the kind of input that triggered it, and
    // `event.cause` is the ID of the earlier event that led to that input. Every event that a
    // completed disk write triggers must have such an ID. Check only from the write that makes the
    // put durable, because earlier writes may have started before the stream was opened.
    let mut disk_events = 0;
    let mut is_write_durable = false;
    for report in &reported {
        let ReportKind::Event(event) = &report.kind else {
            continue;
        };
        assert_eq!(event.step, report.number);
        is_write_durable |=
            matches!(event.event.kind, Kind::Persisted { durable, .. } if durable >= index);
        if is_write_durable && matches!(event.event.cause, Cause::Disk(_)) {
            assert!(event.id > append_event_id);
            assert!(
                event.cause.is_some_and(|cause| cause < event.id),
                "{event:?}"
            );
            disk_events += 1;
        }
    }
    assert!(disk_events > 0, "a disk completion should cover the write");
    // The follower must report receiving the very AppendEntries that the leader reported sending.
    let sent: Vec<(u64, u64)> = reported
        .iter()
        .filter_map(|report| match &report.kind {
            ReportKind::Sent {
                serial,
                to,
                content,
            } if content.entries > 0 => Some((*serial, *to)),
            _ => None,
        })
        .collect();
    let (serial, _) = *sent
        .iter()
        .find(|(_, to)| *to == follower)
        .expect("the leader should have sent the write to the follower");
    // A message is identified by its sender, the sender's boot ID and a serial number.
    let boot = reported[0].boot;
    read_until(&mut at_follower, |report| {
        matches!(report.kind, ReportKind::Received { serial: s, from, boot: b }
            if (s, from, b) == (serial, leader, boot))
    })
    .await;
}

/// A client resumes with the number of its last report and the node's boot ID, which changes on
/// restart.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resumed_stream_has_no_gap() {
    let mut cluster = Cluster::started(1).await;
    let mut socket = subscribed(cluster.url(1), "").await;
    assert_eq!(cluster.put(1, "x", b"1").await.status, 200);
    let reported = read_until(&mut socket, |report| report.number >= 3).await;
    let last = reported
        .last()
        .expect("there should be at least one item")
        .clone();
    drop(socket);
    for _ in 0..5 {
        assert_eq!(cluster.put(1, "x", b"2").await.status, 200);
    }
    let query = format!("?after={}&boot={}", last.number, last.boot);
    let mut socket = connect(cluster.url(1), &query).await;
    // After the initial state, the stream must continue directly after `last`.
    let reported = read_until(&mut socket, follows_initial_state).await;
    assert_eq!(
        reported
            .last()
            .expect("there should be at least one item")
            .number,
        last.number + 1
    );
    assert!(
        !reported
            .iter()
            .any(|report| matches!(report.kind, ReportKind::Gap { .. }))
    );

    // Resuming from 0 replays the stream from its first report.
    let query = format!("?after=0&boot={}", last.boot);
    let mut socket = connect(cluster.url(1), &query).await;
    let reported = read_until(&mut socket, follows_initial_state).await;
    assert_eq!(
        reported
            .last()
            .expect("there should be at least one item")
            .number,
        1
    );

    // After a restart, numbering starts again and the first event is `Booted`.
    cluster.stop(1).await;
    cluster.start(1);
    let query = format!("?after={}&boot={}", last.number, last.boot);
    let mut socket = connect(cluster.url(1), &query).await;
    let reported = read_until(&mut socket, follows_initial_state).await;
    let first = reported.last().expect("there should be at least one item");
    assert_ne!(first.boot, last.boot);
    let booted = |report: &Report| matches!(&report.kind, ReportKind::Event(e) if matches!(e.event.kind, Kind::Booted { .. }));
    assert!(booted(first), "{first:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cuts_and_drops_are_reported() {
    let cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let other = leader % 3 + 1;
    let mut socket = subscribed(cluster.url(leader), "").await;
    cluster
        .chaos(
            leader,
            &format!("{{\"fault\":\"cut\",\"from\":{leader},\"to\":{other}}}"),
        )
        .await;
    read_until(
        &mut socket,
        |report| matches!(&report.kind, ReportKind::Cuts { to } if *to == [other]),
    )
    .await;
    read_until(
        &mut socket,
        |report| matches!(&report.kind, ReportKind::Dropped { to, reason, .. } if *to == other && reason == "cut"),
    )
    .await;
    cluster.chaos(leader, "{\"fault\":\"heal\"}").await;
    read_until(
        &mut socket,
        |report| matches!(&report.kind, ReportKind::Cuts { to } if to.is_empty()),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cross_origin_subscribers_are_rejected() {
    let cluster = Cluster::started(1).await;
    for origin in ["http://evil.example", "null"] {
        let Err(Error::Http(response)) = open(cluster.url(1), "", Some(origin)).await else {
            panic!("{origin} must be refused");
        };
        assert_eq!(response.status(), 403);
    }
    let same_origin = cluster.url(1).to_string();
    let mut socket = open(cluster.url(1), "", Some(&same_origin))
        .await
        .expect("the socket should be open");
    assert_matches!(next(&mut socket).await.kind, ReportKind::Hello { .. });
}

/// Node 1 relays node 2's events (`?node=2`) exactly as node 2 reports them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relayed_stream_matches_direct_stream() {
    let mut cluster = Cluster::started(3).await;
    // After this read, the next entry that node 2 applies is the write below.
    assert_eq!(cluster.get(2, "x?read=follower").await.status, 404);
    let mut direct = subscribed(cluster.url(2), "").await;
    let mut relayed = subscribed(cluster.url(1), "?node=2").await;
    assert_eq!(cluster.put(3, "x", b"1").await.status, 200);
    let applied = |report: &Report| matches!(&report.kind, ReportKind::Event(e) if matches!(e.event.kind, Kind::Applying { .. }));
    let reported = read_until(&mut direct, applied).await;
    let relayed_reports = read_until(&mut relayed, applied).await;
    assert!(relayed_reports.iter().all(|report| report.node == 2));
    // The relayed stream was opened later, so compare from its first numbered report on.
    let from = relayed_reports
        .iter()
        .map(|report| report.number)
        .find(|n| *n > 0);
    let numbered = |all: &[Report]| -> Vec<Report> {
        let late = all.iter().filter(|report| Some(report.number) >= from);
        late.cloned().collect()
    };
    assert_eq!(numbered(&reported), numbered(&relayed_reports));

    // A relayed stream can be resumed like a direct one.
    let last = relayed_reports
        .last()
        .expect("there should be at least one item")
        .clone();
    drop(relayed);
    assert_eq!(cluster.put(3, "x", b"2").await.status, 200);
    let query = format!("?node=2&after={}&boot={}", last.number, last.boot);
    let mut relayed = connect(cluster.url(1), &query).await;
    let relayed_reports = read_until(&mut relayed, follows_initial_state).await;
    let resumed = relayed_reports
        .last()
        .expect("there should be at least one item");
    assert_eq!((resumed.number, resumed.boot), (last.number + 1, last.boot));

    // The relayed stream ends, with a reason, when the source node stops.
    cluster.stop(2).await;
    let reported = read_close_frame(&mut relayed).await;
    assert_eq!(reported, (GOING_AWAY, "the node is stopping".to_string()));
}

// WebSocket close codes.
const GOING_AWAY: u16 = 1_001;
const TRY_AGAIN_LATER: u16 = 1_013;

/// Reads until the stream closes, and returns the close code and reason.
async fn read_close_frame(socket: &mut Socket) -> (u16, String) {
    loop {
        let item = timeout(TIMEOUT, socket.next()).await;
        match item.expect("timed out") {
            Some(Ok(Message::Close(Some(frame)))) => {
                return (frame.code.into(), frame.reason.to_string());
            }
            Some(Ok(_)) => {}
            other => panic!("{other:?}"),
        }
    }
}

/// The relay must preserve the close reason, because clients use it to decide whether to reconnect.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relay_preserves_close_reason() {
    let cluster = Cluster::started(2).await;
    let mut all = Vec::new();
    for _ in 0..OBSERVE_SUBSCRIBERS {
        all.push(subscribed(cluster.url(2), "").await);
    }
    let mut direct = connect(cluster.url(2), "").await;
    let mut relayed = connect(cluster.url(1), "?node=2").await;
    let reported = read_close_frame(&mut direct).await;
    assert_eq!(
        reported,
        (TRY_AGAIN_LATER, "too many subscribers".to_string())
    );
    assert_eq!(read_close_frame(&mut relayed).await, reported);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_of_unavailable_node_is_rejected() {
    let mut cluster = Cluster::started(3).await;
    cluster.stop(2).await;
    for (query, status, kind) in [
        ("?node=9", 404, "no_such_node"),
        ("?node=2", 502, "unreachable"),
        ("?node=x", 400, "bad_parameter"),
        ("?node=2&after=1", 400, "bad_parameter"),
    ] {
        let Err(Error::Http(response)) = open(cluster.url(1), query, None).await else {
            panic!("{query} must be refused");
        };
        assert_eq!(response.status(), status, "{query}");
        let body = response.body().as_deref().unwrap_or_default();
        assert!(String::from_utf8_lossy(body).contains(kind), "{query}");
    }
    // A node serves its own stream directly.
    let mut socket = connect(cluster.url(1), "?node=1").await;
    assert_eq!(next(&mut socket).await.node, 1);
}
