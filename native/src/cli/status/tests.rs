//! The overview of a cluster from the reports of its nodes.

use super::table::table;
use super::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

fn member(id: u64) -> MemberStatus {
    MemberStatus {
        id,
        url: format!("http://h:{id}"),
        kind: "voter".to_string(),
        ..MemberStatus::default()
    }
}

fn report(node: u64, term: u64, leader: Option<u64>) -> Status {
    Status {
        cluster: "c".to_string(),
        node,
        role: if leader == Some(node) {
            "leader"
        } else {
            "follower"
        }
        .to_string(),
        term,
        leader,
        members: vec![member(1), member(2)],
        ..Status::default()
    }
}

#[test]
fn a_member_that_is_silent_is_marked() {
    let unlike = MemberStatus {
        trouble: Some("other flags".to_string()),
        ..member(1)
    };
    let rows = [
        Row {
            member: unlike,
            report: Ok(report(1, 7, Some(1))),
        },
        Row {
            member: member(2),
            report: Err(NoStatus::Other("refused".into())),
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

/// A node that takes no part is not shown as a follower, and says why below the table.
#[tokio::test]
async fn a_node_that_takes_no_part_says_why() {
    let out = Status {
        outside: Some("its data directory was empty".to_string()),
        ..report(2, 0, None)
    };
    let urls = ["http://h:1", "http://h:2"].map(str::to_string);
    let to = Endpoints::new(&urls, 1).unwrap();
    let answers = [report(1, 7, Some(1)), out].map(Ok);
    let overview = Overview::from(&to, urls.into_iter().zip(answers).collect()).await;
    let words = overview.words();
    assert!(words.contains("2     voter  outside"), "{words}");
    assert!(
        words.ends_with("node 2: its data directory was empty\n"),
        "{words}"
    );
}

/// While members run different versions, the ones to upgrade are named. That is not an error.
#[tokio::test]
async fn an_upgrade_under_way_is_told() {
    let to = Endpoints::new(&["http://h:1".to_string()], 1).unwrap();
    for (levels, named) in [([2, 3], true), ([3, 3], false), ([0, 0], false)] {
        let mut best = report(1, 7, Some(1));
        best.level = levels[0].min(levels[1]);
        for (member, level) in best.members.iter_mut().zip(levels) {
            member.level = level;
        }
        let answers = [("http://h:1".to_string(), Ok(best))].into();
        let overview = Overview::from(&to, answers).await;
        let words = overview.words();
        let warned = words.contains("above feature level 2 is written") && words.ends_with(": 1\n");
        assert_eq!(warned, named, "{words}");
    }
}

/// With one full disk of three, the others go on. With two, or with one while another node is down,
/// the cluster stops when the reserves are used up.
#[tokio::test]
async fn a_majority_that_runs_out_of_disk_space_is_warned_of() {
    let urls = [1, 2, 3].map(|id| format!("http://h:{id}"));
    let to = Endpoints::new(&urls, 1).unwrap();
    for (full, down, warns) in [
        (&[][..], None, false),
        (&[], Some(3), false),
        (&[2], None, false),
        (&[2], Some(3), true),
        (&[2, 3], None, true),
        (&[1, 2, 3], None, true),
    ] {
        let answers = (1..).zip(&urls).map(|(id, url)| {
            let mut own = report(id, 7, Some(1));
            own.members.push(member(3));
            own.disk_full = full.contains(&id);
            let answer = if down == Some(id) {
                Err(NoStatus::Other("refused".into()))
            } else {
                Ok(own)
            };
            (url.clone(), answer)
        });
        let words = Overview::from(&to, answers.collect()).await.words();
        let ids: Vec<String> = full.iter().map(ToString::to_string).collect();
        let named = format!("disk reserves: {}. Free", ids.join(", "));
        assert_eq!(words.contains(&named), warns, "{full:?} {down:?}: {words}");
    }
}

/// Nodes of earlier releases send only the fields that this test sets.
#[tokio::test]
async fn every_node_counts_toward_fault_tolerance() {
    let urls = [1, 2, 3].map(|id| format!("http://h:{id}"));
    let to = Endpoints::new(&urls, 1).unwrap();
    let kinds = async |change: fn(&mut Status), down: Option<u64>| {
        let reports = (1..).zip(&urls).map(|(id, url)| {
            let mut own = report(id, 7, Some(1));
            own.members.push(member(3));
            if id == 2 {
                change(&mut own);
            }
            let report = match down == Some(id) {
                true => Err(NoStatus::Other("refused".into())),
                false => Ok(own),
            };
            (url.clone(), report)
        });
        let problems = Overview::from(&to, reports.collect()).await.problems();
        let kinds = problems
            .iter()
            .map(|it| format!("{} {:?}", it.kind, it.node));
        Vec::from_iter(kinds).join(", ")
    };
    let broken_link = |own: &mut Status| own.members[2].trouble = Some("timed out".into());
    assert_eq!(kinds(|_| (), None).await, "");
    assert_eq!(kinds(broken_link, None).await, "peer_unreachable Some(2)");
    assert_eq!(kinds(broken_link, Some(3)).await, "unreachable Some(3)");
    assert_eq!(
        kinds(|own| own.leader = None, None).await,
        "not_ready Some(2)"
    );
    let silent_range = |own: &mut Status| own.leaderless_ranges.push("zoo".into());
    assert_eq!(kinds(silent_range, None).await, "not_ready Some(2)");
}

/// An endpoint that is out of the cluster is named, and not believed.
#[tokio::test]
async fn the_node_that_knows_most_is_believed() {
    let alone = Status {
        removed: true,
        ..report(3, 99, None)
    };
    let foreign = Status {
        cluster: "d".to_string(),
        ..report(1, 0, None)
    };
    let behind = report(1, 6, Some(1));
    let urls = ["http://h:3", "http://h:1", "http://h:2", "http://h:4"];
    let to = Endpoints::new(&urls.map(str::to_string), 1).unwrap();
    let answers = [alone, behind, report(2, 7, Some(2)), foreign].map(Ok);
    let answers = urls.map(str::to_string).into_iter().zip(answers).collect();
    let overview = Overview::from(&to, answers).await;
    assert_eq!(
        (overview.from.as_str(), overview.best.leader),
        ("http://h:2", Some(2))
    );
    assert_eq!(overview.rows.len(), 2);
    let words = overview.words();
    assert!(words.contains("node 3 was removed"), "{words}");
    assert!(words.contains("node 1 belongs to cluster d"), "{words}");
    assert!(!overview.is_healthy());
}

/// As after `raftwerk recover`: its id and its address are those of a member.
#[tokio::test]
async fn a_node_of_another_cluster_is_no_member() {
    let foreign = Status {
        cluster: "d".to_string(),
        ..report(2, 9, Some(2))
    };
    let urls = ["http://h:1", "http://h:2"].map(str::to_string);
    let to = Endpoints::new(&urls[..1], 1).unwrap();
    let answers = [report(1, 10, Some(1)), foreign].map(Ok);
    let overview = Overview::from(&to, urls.into_iter().zip(answers).collect()).await;
    assert!(overview.words().contains("belongs to node 2 of cluster d"));
}

/// Only a node that was removed is asked. It names the others, and one of them leads.
#[tokio::test]
async fn members_that_know_more_than_the_endpoints_are_believed() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let alone = |status: Status| Status {
        members: vec![MemberStatus {
            url: url.clone(),
            ..member(1)
        }],
        ..status
    };
    let leads = serde_json::to_string(&alone(report(1, 7, Some(1)))).unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.read(&mut [0; 1024]).await;
            let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", leads.len());
            let _ = stream.write_all((head + &leads).as_bytes()).await;
        }
    });
    let out = alone(Status {
        removed: true,
        ..report(3, 99, None)
    });
    let to = Endpoints::new(&["http://h:3".to_string()], 5).unwrap();
    let answers = BTreeMap::from([("http://h:3".to_string(), Ok(out))]);
    let overview = Overview::from(&to, answers).await;
    assert_eq!(
        (overview.from, overview.best.leader),
        (url.clone(), Some(1))
    );
    assert_eq!(overview.strangers.len(), 1);
}
