//! Tests how `status` combines the reports of individual nodes.

use super::table::table;
use super::*;
use raftwerk_wire::client::health::failing_writes::Obstacle;
use raftwerk_wire::ids::NodeId;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The cluster's current term.
const TERM: u64 = 7;
/// The term of a removed node that has kept campaigning.
const MUCH_HIGHER_TERM: u64 = 99;

/// The `leader` argument of [`report`].
const LED_BY_1: Option<u64> = Some(1);
const LED_BY_2: Option<u64> = Some(2);
const NO_LEADER: Option<u64> = None;

const TIMEOUT_SECONDS: i64 = 1;

fn member(id: u64) -> MemberStatus {
    MemberStatus {
        id: NodeId(id),
        url: format!("http://h:{id}"),
        kind: "voter".to_string(),
        ..MemberStatus::default()
    }
}

/// The status that `node` reports, in the cluster "c" of nodes 1 and 2.
fn report(node: u64, term: u64, leader: Option<u64>) -> Status {
    Status {
        cluster: "c".to_string(),
        node: NodeId(node),
        role: if leader == Some(node) {
            "leader"
        } else {
            "follower"
        }
        .to_string(),
        term,
        leader: leader.map(NodeId),
        members: vec![member(1), member(2)],
        ..Status::default()
    }
}

#[test]
fn unreachable_member_is_marked() {
    let misconfigured = MemberStatus {
        last_error: Some("other flags".to_string()),
        ..member(1)
    };
    let rows = [
        Row {
            member: misconfigured,
            report: Ok(report(1, TERM, LED_BY_1)),
            peers: PeerReports::default(),
        },
        Row {
            member: member(2),
            report: Err(NoStatus::Other("refused".into())),
            peers: PeerReports::default(),
        },
    ];
    let text = table(&rows);
    let lines: Vec<&str> = text.lines().collect();
    assert!(lines[1].contains("voter  leader"), "{text}");
    assert!(lines[1].ends_with("http://h:1  (other flags)"), "{text}");
    assert!(lines[2].contains("not reachable"), "{text}");
    assert!(lines[2].ends_with("http://h:2  (refused)"), "{text}");
    assert_eq!(rows[1].json()["reachable"], false);
}

/// A node that does not participate is not shown as a follower, and the reason appears below the
/// table.
#[tokio::test]
async fn non_participating_node_shows_its_reason() {
    let excluded = Status {
        exclusion: Some("its data directory was empty".to_string()),
        ..report(2, /* term */ 0, NO_LEADER)
    };
    let urls = ["http://h:1", "http://h:2"].map(str::to_string);
    let endpoints = Endpoints::new(&urls, TIMEOUT_SECONDS).unwrap();
    let statuses = [report(1, TERM, LED_BY_1), excluded].map(Ok);
    let overview = Overview::gather(&endpoints, urls.into_iter().zip(statuses).collect()).await;
    let text = overview.render();
    assert!(
        text.ends_with("node 2: its data directory was empty\n"),
        "{text}"
    );
    for part in [
        "the leader is node 1",
        "last index",
        "voter  not participating",
    ] {
        assert!(text.contains(part), "{text}");
    }
}

/// Three nodes tolerate one full disk. With two, or with one while another node is down, the
/// cluster stops once those nodes have used up the disk space that they keep in reserve.
#[tokio::test]
async fn warns_when_full_disks_threaten_quorum() {
    let urls = [1, 2, 3].map(|id| format!("http://h:{id}"));
    let endpoints = Endpoints::new(&urls, TIMEOUT_SECONDS).unwrap();
    for (full_nodes, down_node, warns) in [
        (&[][..], None, false),
        (&[], Some(3), false),
        (&[2], None, false),
        (&[2], Some(3), true),
        (&[2, 3], None, true),
        (&[1, 2, 3], None, true),
    ] {
        let statuses = (1..).zip(&urls).map(|(id, url)| {
            let mut node_status = report(id, TERM, LED_BY_1);
            node_status.members.push(member(3));
            node_status.disk_full = full_nodes.contains(&id);
            let response = if down_node == Some(id) {
                Err(NoStatus::Other("refused".into()))
            } else {
                Ok(node_status)
            };
            (url.clone(), response)
        });
        let text = Overview::gather(&endpoints, statuses.collect())
            .await
            .render();
        let ids: Vec<String> = full_nodes.iter().map(ToString::to_string).collect();
        let warning = format!("disk reserves: {}. Free", ids.join(", "));
        assert_eq!(
            text.contains(&warning),
            warns,
            "{full_nodes:?} {down_node:?}: {text}"
        );
    }
}

/// A problem of a single follower must be reported, because it reduces the cluster's fault
/// tolerance. These reports list no problems, so they are derived from the status fields.
#[tokio::test]
async fn every_node_counts_toward_fault_tolerance() {
    let urls = [1, 2, 3].map(|id| format!("http://h:{id}"));
    let endpoints = Endpoints::new(&urls, TIMEOUT_SECONDS).unwrap();
    // Returns each problem's kind and node, after `change` edits node 2's status and the node
    // `down` stops responding.
    let problems_after = async |change: fn(&mut Status), down: Option<u64>| {
        let reports = (1..).zip(&urls).map(|(id, url)| {
            let mut node_status = report(id, TERM, LED_BY_1);
            node_status.members.push(member(3));
            if id == 2 {
                change(&mut node_status);
            }
            let report = match down == Some(id) {
                true => Err(NoStatus::Other("refused".into())),
                false => Ok(node_status),
            };
            (url.clone(), report)
        });
        let problems = Overview::gather(&endpoints, reports.collect())
            .await
            .problems();
        let kinds = problems
            .iter()
            .map(|problem| format!("{} {:?}", problem.kind, problem.node));
        Vec::from_iter(kinds).join(", ")
    };
    // Node 2 cannot reach node 3. If node 3 is down, only that cause is reported.
    let broken_link =
        |node_status: &mut Status| node_status.members[2].last_error = Some("timed out".into());
    assert_eq!(problems_after(|_| (), None).await, "");
    assert_eq!(
        problems_after(broken_link, None).await,
        "peer_unreachable Some(2)"
    );
    assert_eq!(
        problems_after(broken_link, Some(3)).await,
        "unreachable Some(3)"
    );
    assert_eq!(
        problems_after(|node_status| node_status.leader = None, None).await,
        "not_ready Some(2)"
    );
    let leaderless_range =
        |node_status: &mut Status| node_status.leaderless_ranges.push("zoo".into());
    assert_eq!(
        problems_after(leaderless_range, None).await,
        "not_ready Some(2)"
    );
}

/// Endpoints outside the cluster are reported, and their view is ignored.
#[tokio::test]
async fn most_up_to_date_node_is_trusted() {
    let removed = Status {
        removed: true,
        ..report(3, MUCH_HIGHER_TERM, NO_LEADER)
    };
    let foreign = Status {
        cluster: "d".to_string(),
        ..report(1, /* term */ 0, NO_LEADER)
    };
    let stale = report(1, TERM - 1, LED_BY_1);
    let urls = ["http://h:3", "http://h:1", "http://h:2", "http://h:4"];
    let endpoints = Endpoints::new(&urls.map(str::to_string), TIMEOUT_SECONDS).unwrap();
    let statuses = [removed, stale, report(2, TERM, LED_BY_2), foreign].map(Ok);
    let statuses = urls.map(str::to_string).into_iter().zip(statuses).collect();
    let overview = Overview::gather(&endpoints, statuses).await;
    assert_eq!(
        (overview.freshest_url.as_str(), overview.freshest.leader),
        ("http://h:2", Some(NodeId(2)))
    );
    assert_eq!(overview.rows.len(), 2);
    let text = overview.render();
    assert!(text.contains("node 3 was removed"), "{text}");
    assert!(text.contains("node 1 belongs to cluster d"), "{text}");
    assert!(!overview.is_healthy());
}

#[test]
fn rejoining_node_is_not_told_to_stop() {
    let rejoining = Status {
        removed: true,
        exclusion: Some("this node will rejoin".to_string()),
        ..report(3, TERM, NO_LEADER)
    };
    let reason = non_member_reason(&report(1, TERM, LED_BY_1), &rejoining);
    assert_eq!(
        reason.as_deref(),
        Some("node 3 was removed, and reports: this node will rejoin")
    );
}

/// After `raftwerk recover`, a node keeps its ID and address but belongs to a new cluster.
#[tokio::test]
async fn node_of_another_cluster_is_not_a_member() {
    let foreign = Status {
        cluster: "d".to_string(),
        ..report(2, TERM + 2, LED_BY_2)
    };
    let urls = ["http://h:1", "http://h:2"].map(str::to_string);
    // The user names only node 1. Its term is the higher one, so its member list is trusted. That
    // list still has node 2, at the address where the foreign node now responds.
    let endpoints = Endpoints::new(&urls[..1], TIMEOUT_SECONDS).unwrap();
    let statuses = [report(1, TERM + 3, LED_BY_1), foreign].map(Ok);
    let overview = Overview::gather(&endpoints, urls.into_iter().zip(statuses).collect()).await;
    assert!(overview.render().contains("belongs to node 2 of cluster d"));
}

/// Responds after `delay` with each of `statuses` in turn, and then keeps repeating the last.
fn serve(listener: tokio::net::TcpListener, delay: Duration, mut statuses: Vec<Status>) {
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.read(&mut [0; 1024]).await;
            tokio::time::sleep(delay).await;
            let json = serde_json::to_string(&statuses[0]).unwrap();
            statuses.drain(..usize::from(statuses.len() > 1));
            let head = "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length";
            let response = format!("{head}: {}\r\n\r\n{json}", json.len());
            let _ = stream.write_all(response.as_bytes()).await;
        }
    });
}

/// Runs `status` against the given nodes of two. Node 2 responds after `delay`. In its successive
/// responses, node 1 says whether it is `connected` to node 2. Returns whether node 2 was checked.
async fn checks_node_2(endpoint_ids: &[usize], delay: Duration, connected: &[bool]) -> bool {
    let bind = async || tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (near, far) = (bind().await, bind().await);
    let urls = [&near, &far].map(|it| format!("http://{}", it.local_addr().unwrap()));
    let status_of = |node, connected| {
        let mut status = report(node, TERM, LED_BY_1);
        for (member, url) in status.members.iter_mut().zip(&urls) {
            member.url.clone_from(url);
            member.connected = connected;
        }
        status
    };
    let statuses = connected.iter().map(|connected| status_of(1, *connected));
    serve(near, Duration::ZERO, statuses.collect());
    serve(far, delay, vec![status_of(2, true)]);
    let endpoints = Vec::from_iter(endpoint_ids.iter().map(|id| urls[id - 1].clone()));
    let endpoints = Endpoints::new(&endpoints, /* seconds */ 60).unwrap();
    let started = Instant::now();
    let (output, _) = status(&endpoints).await.unwrap();
    assert!(started.elapsed() < endpoints.timeout());
    output.json["nodes"][1]["reachable"] == true
}

#[tokio::test]
async fn distant_member_is_awaited_while_a_peer_is_connected_to_it() {
    let far = Duration::from_secs(3);
    let never = Duration::from_hours(1);
    let checked = tokio::join!(
        checks_node_2(&[1], far, &[true]),
        checks_node_2(&[1, 2], far, &[true]),
        checks_node_2(&[2], far, &[true]),
        checks_node_2(&[1], never, &[false]),
        checks_node_2(&[1, 2], never, &[true, false]),
    );
    assert_eq!(checked, (true, true, true, false, false));
}

/// The only endpoint is a removed node. It lists the remaining members, including the leader.
#[tokio::test]
async fn members_are_discovered_through_a_removed_node() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let with_only_member_1 = |status: Status| Status {
        members: vec![MemberStatus {
            url: url.clone(),
            ..member(1)
        }],
        ..status
    };
    let leader = with_only_member_1(report(1, TERM, LED_BY_1));
    serve(listener, Duration::ZERO, vec![leader]);
    let excluded = with_only_member_1(Status {
        removed: true,
        ..report(3, MUCH_HIGHER_TERM, NO_LEADER)
    });
    let endpoints = Endpoints::new(&["http://h:3".to_string()], /* seconds */ 5).unwrap();
    let statuses = Survey::from_iter([("http://h:3".to_string(), Ok(excluded))]);
    let overview = Overview::gather(&endpoints, statuses).await;
    assert_eq!(
        (overview.freshest_url, overview.freshest.leader),
        (url.clone(), Some(NodeId(1)))
    );
    assert_eq!(overview.non_members.len(), 1);
}

/// The overview of three members if only a forwarded port responds. It leads to node 1, which is
/// connected to these nodes.
async fn through_tunnel(connected: &[u64], change: fn(&mut Status)) -> Overview {
    let mut status = report(1, TERM, LED_BY_1);
    status.members.push(member(3));
    for member in &mut status.members {
        member.connected = member.id == status.node || connected.contains(&member.id.0);
        member.last_error = (!member.connected).then(|| "timed out".to_string());
    }
    change(&mut status);
    let tunnel = "http://tunnel:1".to_string();
    let endpoints = Endpoints::new(std::slice::from_ref(&tunnel), TIMEOUT_SECONDS).unwrap();
    let refused = |id| (member(id).url, Err(NoStatus::Other("refused".into())));
    let mut reports = BTreeMap::from([1, 2, 3].map(refused));
    reports.insert(tunnel, Ok(status));
    Overview::gather(&endpoints, Survey::from_iter(reports)).await
}

#[tokio::test]
async fn member_that_only_this_command_cannot_reach_is_not_called_down() {
    let overview = through_tunnel(&[2, 3], |status| status.disk_full = true).await;
    let text = overview.render();
    for part in [
        "1     voter  leader",
        "2     voter  connected",
        "NOT CHECKED: node 3: this command cannot reach it, but it is connected to node 1. To check",
    ] {
        assert!(text.contains(part), "{text}");
    }
    for part in ["Start", "replace", "remove", "recover", "about to stop"] {
        assert!(!text.contains(part), "{text}");
    }
    assert_eq!(overview.json()["nodes"][1]["connected_to"], json!([1]));
    assert!(!through_tunnel(&[2, 3], |_| ()).await.is_healthy());
    let single = through_tunnel(&[], |status| status.members.truncate(1)).await;
    assert!(single.is_healthy());
}

#[tokio::test]
async fn every_problem_is_printed_with_its_remedy() {
    type Case = (&'static [u64], fn(&mut Status), &'static str);
    let cases: [Case; 5] = [
        (
            &[2],
            |_| (),
            "DEGRADED: node 3: it is unreachable, also from node 1. Start it",
        ),
        (
            &[2],
            |status| status.members[1].last_error = Some("other flags".into()),
            "node 2: other flags. Check its log",
        ),
        (
            &[3],
            |status| status.members[2].url = member(2).url,
            "`raftwerk member remove 2`",
        ),
        (&[2], |status| status.leader = None, "has no leader. Check"),
        (
            &[],
            |status| status.leader = None,
            "No majority here: node 1 cannot reach nodes 2 and 3. If they are down",
        ),
    ];
    for (connected, change, expected) in cases {
        let overview = through_tunnel(connected, change).await;
        let text = overview.render();
        assert!(text.contains(expected), "{text}");
        for problem in overview.problems() {
            let is_printed = text.contains(&problem.to_string());
            assert!(
                is_printed && !problem.remedy.is_empty(),
                "{problem}: {text}"
            );
        }
    }
}

#[tokio::test]
async fn starting_member_is_not_told_to_start() {
    let mut overview = through_tunnel(&[2], |_| ()).await;
    overview.rows[2].report = Err(NoStatus::Failed("it is starting".into()));
    let text = overview.render();
    let line = "node 3: it responds with an error: it is starting. Check its log";
    assert!(text.contains(line) && !text.contains("replace"), "{text}");
}

/// The overview of nodes 1 and 2, which report these problems.
async fn with_problems(problems: [HealthProblem; 2]) -> Overview {
    let endpoints = Endpoints::new(&[member(1).url], TIMEOUT_SECONDS).unwrap();
    let reports = (1..).zip(problems).map(|(id, problem)| {
        let mut status = report(id, TERM, LED_BY_1);
        status.problems.push(problem.on(NodeId(id)));
        (member(id).url, Ok(status))
    });
    Overview::gather(&endpoints, reports.collect()).await
}

#[tokio::test]
async fn failing_writes_are_in_the_first_line_and_name_the_disk() {
    let failing = failing_writes::problem(&[], &[(NodeId(2), Obstacle::Unacknowledged)]);
    let stalled = Severity::Degraded.problem("disk_stalled", "an fsync hangs", "");
    let text = with_problems([failing, stalled]).await.render();
    assert!(
        text.starts_with("cluster c: the leader is node 1, but writes fail\n")
            && text.contains("\nCRITICAL: Writes fail: node 2's disk has stalled. Check"),
        "{text}"
    );
}

#[tokio::test]
async fn equal_warnings_are_one_line_but_stay_apart_in_json() {
    let slow = HealthProblem {
        latency_ms: Some(2_000),
        ..Severity::Warning.problem("fsync_slow", "its fsyncs take about 2 s", "Check.")
    };
    let overview = with_problems([slow.clone(), slow]).await;
    let text = overview.render();
    let line = "http://h:2\nWARNING: nodes 1 and 2: fsyncs take about 2 s. Check.\n";
    assert!(text.ends_with(line), "{text}");
    assert_eq!(overview.json()["problems"][1]["node"], 2);
}
