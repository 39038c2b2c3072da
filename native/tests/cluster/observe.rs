//! The observe stream: complete, resumable, and closed to foreign pages.

use crate::common::{Cluster, TIMEOUT};
use futures_util::StreamExt;
use raftwerk_channels::limits::OBSERVE_SUBSCRIBERS;
use raftwerk_core::trace::{Cause, Kind};
use raftwerk_wire::observe::{Report, ReportKind};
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

/// Opens a stream and reads its greeting. Only then is it certain to report what happens next.
async fn subscribed(url: &str, query: &str) -> Socket {
    let mut socket = open(url, query, None).await.expect("open");
    until(&mut socket, |t| matches!(t.kind, ReportKind::Cuts { .. })).await;
    socket
}

async fn next(socket: &mut Socket) -> Report {
    loop {
        let message = timeout(TIMEOUT, socket.next()).await.expect("in time");
        match message.expect("open").expect("good") {
            Message::Text(text) => return serde_json::from_str(&text).expect("a report"),
            Message::Ping(_) | Message::Pong(_) => {}
            other => panic!("{other:?}"),
        }
    }
}

/// Reads until something fits; returns everything read.
async fn until(socket: &mut Socket, fits: impl Fn(&Report) -> bool) -> Vec<Report> {
    let mut all = Vec::new();
    loop {
        let report = next(socket).await;
        let found = fits(&report);
        all.push(report);
        if found {
            return all;
        }
        assert!(all.len() < 20_000, "it never came");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_can_be_followed_from_node_to_node() {
    let cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let follower = leader % 3 + 1;
    let mut at_leader = open(cluster.url(leader), "", None).await.expect("open");
    let mut at_follower = open(cluster.url(follower), "", None).await.expect("open");
    for socket in [&mut at_leader, &mut at_follower] {
        let hello = next(socket).await;
        assert!(
            matches!(hello.kind, ReportKind::Hello { chaos: true, ref members, .. } if members.len() == 3)
        );
        let view = next(socket).await;
        let ReportKind::View(view) = view.kind else {
            panic!("{view:?}")
        };
        assert_eq!((view.leader, view.voters.len()), (Some(leader), 3));
        assert!(matches!(next(socket).await.kind, ReportKind::Cuts { to } if to.is_empty()));
    }
    assert_eq!(cluster.put(follower, "x", b"1").await.status, 200);
    // What was under way before the stream was opened has causes from before it, too.
    // The others may make it committed before the leader's own disk has it.
    let (appended, ends) = (Cell::new(None), Cell::new((false, false)));
    let reported = until(&mut at_leader, |report| {
        let ReportKind::Event(event) = &report.kind else {
            return false;
        };
        let holds_it = |to| appended.get().is_some_and(|(_, at)| to >= at);
        let (held, applied) = ends.get();
        match event.event.kind {
            Kind::AppendedCommand { id, .. } => appended.set(Some((event.id, id.index))),
            Kind::Persisted { durable, .. } => ends.set((held || holds_it(durable), applied)),
            Kind::Applying { to, .. } => ends.set((held, applied || holds_it(to))),
            _ => {}
        }
        ends.get() == (true, true)
    })
    .await;
    let (appended, index) = appended.get().expect("it was appended first");
    let mut numbers = reported.iter().map(|t| t.number).filter(|n| *n > 0);
    let first = numbers.next().expect("numbered");
    assert!(
        numbers.zip(first + 1..).all(|(a, b)| a == b),
        "no number is missing"
    );
    // The disk may still report a write from before the stream, with a cause that nobody was told.
    let (mut reports, mut holds_it) = (0, false);
    for report in &reported {
        let ReportKind::Event(event) = &report.kind else {
            continue;
        };
        assert_eq!(event.step, report.number);
        holds_it |= matches!(event.event.kind, Kind::Persisted { durable, .. } if durable >= index);
        if holds_it && matches!(event.event.cause, Cause::Disk(_)) {
            assert!(event.id > appended);
            assert!(
                event.cause.is_some_and(|cause| cause < event.id),
                "{event:?}"
            );
            reports += 1;
        }
    }
    assert!(reports > 0, "the disk reported the command");
    let sent: Vec<(u64, u64)> = reported
        .iter()
        .filter_map(|t| match &t.kind {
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
        .expect("an append with it");
    let boot = reported[0].boot;
    until(&mut at_follower, |report| {
        matches!(report.kind, ReportKind::Received { serial: s, from, boot: b }
            if (s, from, b) == (serial, leader, boot))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_subscriber_that_comes_back_has_no_gap() {
    let mut cluster = Cluster::started(1).await;
    let mut socket = subscribed(cluster.url(1), "").await;
    assert_eq!(cluster.put(1, "x", b"1").await.status, 200);
    let reported = until(&mut socket, |report| report.number >= 3).await;
    let last = reported.last().expect("not empty").clone();
    drop(socket);
    for _ in 0..5 {
        assert_eq!(cluster.put(1, "x", b"2").await.status, 200);
    }
    let query = format!("?after={}&boot={}", last.number, last.boot);
    let mut socket = open(cluster.url(1), &query, None).await.expect("open");
    let reported = until(&mut socket, |report| report.number > 0).await;
    assert_eq!(reported.last().expect("not empty").number, last.number + 1);
    assert!(
        !reported
            .iter()
            .any(|t| matches!(t.kind, ReportKind::Gap { .. }))
    );

    let query = format!("?after=0&boot={}", last.boot);
    let mut socket = open(cluster.url(1), &query, None).await.expect("open");
    let reported = until(&mut socket, |report| report.number > 0).await;
    assert_eq!(reported.last().expect("not empty").number, 1);

    // Another life: its numbers begin anew, and the first event tells the start.
    cluster.stop(1).await;
    cluster.start(1);
    let query = format!("?after={}&boot={}", last.number, last.boot);
    let mut socket = open(cluster.url(1), &query, None).await.expect("open");
    let reported = until(&mut socket, |report| report.number > 0).await;
    let first = reported.last().expect("not empty");
    assert_ne!(first.boot, last.boot);
    let booted = |t: &Report| matches!(&t.kind, ReportKind::Event(e) if matches!(e.event.kind, Kind::Booted { .. }));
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
    until(
        &mut socket,
        |t| matches!(&t.kind, ReportKind::Cuts { to } if *to == [other]),
    )
    .await;
    until(
        &mut socket,
        |t| matches!(&t.kind, ReportKind::Dropped { to, why, .. } if *to == other && why == "cut"),
    )
    .await;
    cluster.chaos(leader, "{\"fault\":\"heal\"}").await;
    until(
        &mut socket,
        |t| matches!(&t.kind, ReportKind::Cuts { to } if to.is_empty()),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn foreign_pages_are_turned_away() {
    let cluster = Cluster::started(1).await;
    for origin in ["http://evil.example", "null"] {
        let Err(Error::Http(response)) = open(cluster.url(1), "", Some(origin)).await else {
            panic!("{origin} must be refused");
        };
        assert_eq!(response.status(), 403);
    }
    let own = cluster.url(1).to_string();
    let mut socket = open(cluster.url(1), "", Some(&own)).await.expect("open");
    assert!(matches!(
        next(&mut socket).await.kind,
        ReportKind::Hello { .. }
    ));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_passes_on_the_stream_of_another_one_word_for_word() {
    let mut cluster = Cluster::started(3).await;
    // After this read, the next entry that node 2 applies is the write.
    assert_eq!(cluster.get(2, "x?read=follower").await.status, 404);
    let mut straight = subscribed(cluster.url(2), "").await;
    let mut through = subscribed(cluster.url(1), "?node=2").await;
    assert_eq!(cluster.put(3, "x", b"1").await.status, 200);
    let applied = |report: &Report| matches!(&report.kind, ReportKind::Event(e) if matches!(e.event.kind, Kind::Applying { .. }));
    let reported = until(&mut straight, applied).await;
    let passed = until(&mut through, applied).await;
    assert!(passed.iter().all(|report| report.node == 2));
    let from = passed.iter().map(|report| report.number).find(|n| *n > 0);
    let numbered = |all: &[Report]| -> Vec<Report> {
        let late = all.iter().filter(|report| Some(report.number) >= from);
        late.cloned().collect()
    };
    assert_eq!(numbered(&reported), numbered(&passed));

    // It goes on where it was, as a straight one does.
    let last = passed.last().expect("not empty").clone();
    drop(through);
    assert_eq!(cluster.put(3, "x", b"2").await.status, 200);
    let query = format!("?node=2&after={}&boot={}", last.number, last.boot);
    let mut through = open(cluster.url(1), &query, None).await.expect("open");
    let passed = until(&mut through, |report| report.number > 0).await;
    let next_one = passed.last().expect("not empty");
    assert_eq!(
        (next_one.number, next_one.boot),
        (last.number + 1, last.boot)
    );

    // It ends with the other node, and that is told.
    cluster.stop(2).await;
    let reported = end_of(&mut through).await;
    assert_eq!(reported, (1_001, "the node is stopping".to_string()));
}

/// Reads until the stream is closed; with which code, and why.
async fn end_of(socket: &mut Socket) -> (u16, String) {
    loop {
        let item = timeout(TIMEOUT, socket.next()).await;
        match item.expect("in time") {
            Some(Ok(Message::Close(Some(frame)))) => {
                return (frame.code.into(), frame.reason.to_string());
            }
            Some(Ok(_)) => {}
            other => panic!("{other:?}"),
        }
    }
}

/// Why another node ends a stream is passed on as well: what to do then depends on it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_passes_on_why_another_one_hangs_up() {
    let cluster = Cluster::started(2).await;
    let mut all = Vec::new();
    for _ in 0..OBSERVE_SUBSCRIBERS {
        all.push(subscribed(cluster.url(2), "").await);
    }
    let mut straight = open(cluster.url(2), "", None).await.expect("open");
    let mut through = open(cluster.url(1), "?node=2", None).await.expect("open");
    let reported = end_of(&mut straight).await;
    assert_eq!(reported, (1_013, "too many subscribers".to_string()));
    assert_eq!(end_of(&mut through).await, reported);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_of_nodes_that_are_not_there_are_refused_with_a_reason() {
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
    // Itself by name is itself.
    let mut socket = open(cluster.url(1), "?node=1", None).await.expect("open");
    assert_eq!(next(&mut socket).await.node, 1);
}
