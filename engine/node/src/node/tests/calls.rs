//! Writes that depend on a settings revision, and writes that have to queue.

use super::*;
use raftwerk_wire::ids::NodeId;
use std::assert_matches;

fn put() -> Call {
    let entry = raftwerk_kv::Request::from(Command::put("a", "1")).encode();
    Call::new(
        MAIN,
        ReplicaRequest::Write(entry.into()),
        RetryWindow::Short,
    )
}

impl Cluster {
    /// Runs a put whose permissions were checked against this settings revision.
    #[expect(clippy::result_large_err, reason = "patterns cannot match a box")]
    fn put_with_settings(
        &mut self,
        node_index: usize,
        revision: u64,
    ) -> Result<CommandResult, AttemptError> {
        self.call(
            node_index,
            Call {
                settings: Some(revision),
                ..put()
            },
        );
        self.next_result()
    }

    fn begin_settings_change(&mut self, node_index: usize) {
        let value = b"{}"[..].into();
        self.start_write(node_index, MAIN, Command::SetSettings { expect: 0, value });
    }

    /// A cluster that has applied one put, and the index of its leader.
    fn with_one_write() -> (Cluster, usize) {
        let mut cluster = Cluster::new();
        let leader = cluster.leader();
        cluster.call(leader, put());
        cluster.next_result().unwrap();
        (cluster, leader)
    }
}

/// A write that settings revision 0 authorized is rejected once revision 1 is committed, even
/// before the leader has applied it.
#[test]
fn a_write_is_rejected_as_soon_as_newer_settings_are_committed() {
    let (mut cluster, leader) = Cluster::with_one_write();
    assert!(cluster.put_with_settings(leader, 0).is_ok());
    cluster.delays_apply = true;
    cluster.begin_settings_change(leader);
    cluster.run_until(|cluster| {
        cluster.nodes[leader][MAIN].applicable() > cluster.nodes[leader][MAIN].applied()
    });
    assert_matches!(
        cluster.put_with_settings(leader, 0),
        Err(AttemptError::StaleSettings)
    );
    cluster.delays_apply = false;
    cluster.next_result().unwrap();
    assert_matches!(
        cluster.put_with_settings(leader, 0),
        Err(AttemptError::StaleSettings)
    );
    assert!(cluster.put_with_settings(leader, 1).is_ok());
}

/// The old leader commits settings revision 1, and is then cut off. Its successor is elected before
/// applying that entry, so its store still has revision 0. The successor must never confirm
/// revision 0 as current.
#[test]
fn a_new_leader_never_confirms_settings_that_its_predecessor_replaced() {
    let (mut cluster, old_leader) = Cluster::with_one_write();
    cluster.begin_settings_change(old_leader);
    cluster.next_result().unwrap();
    // The followers have the entry, but do not learn that it is committed.
    cluster.isolated_node = Some(old_leader);
    let confirmed = |cluster: &Cluster| {
        (0..3)
            .filter(|node_index| *node_index != old_leader)
            .find_map(|node_index| cluster.nodes[node_index][MAIN].current_settings())
    };
    cluster.run_until(|cluster| confirmed(cluster).is_some());
    assert_eq!(confirmed(&cluster), Some(1));
}

/// 200 simultaneous writes overload the leader, unless they may wait for capacity.
#[test]
fn burst_succeeds_only_with_queuing() {
    const BURST: usize = 200;
    let entry = raftwerk_kv::Request::from(Command::put("a", "v".repeat(1_000))).encode();
    let request = ReplicaRequest::Write(entry.into());
    // Each case has the time for which a write may queue, and whether all writes then succeed.
    for (queue_for, all_succeed) in [(Span(0), false), (Span::millis(15_000), true)] {
        let (mut cluster, leader) = Cluster::with_one_write();
        for _ in 0..BURST {
            cluster.call(
                leader,
                Call {
                    queue_for,
                    request: request.clone(),
                    ..put()
                },
            );
        }
        cluster.run_until(|cluster| cluster.results.len() == BURST);
        assert_eq!(cluster.results.iter().all(Result::is_ok), all_succeed);
    }
}

fn throttled_put(bytes: usize) -> Call {
    let entry = raftwerk_kv::Request::from(Command::put("a", "v".repeat(bytes))).encode();
    Call {
        is_throttled: true,
        queue_for: Span::millis(15_000),
        ..Call::new(
            MAIN,
            ReplicaRequest::Write(entry.into()),
            RetryWindow::Election,
        )
    }
}

/// A cluster that has lost its leader, and the node that will win the election.
fn before_election() -> (Cluster, usize) {
    let start = || {
        let (mut cluster, old_leader) = Cluster::with_one_write();
        cluster.isolated_node = Some(old_leader);
        cluster
    };
    let winner = |cluster: &Cluster| {
        (0..3).find(|&node_index| {
            Some(node_index) != cluster.isolated_node
                && cluster.nodes[node_index].groups[MAIN.index()]
                    .leadership
                    .leader
                    == Some(NodeId(node_index as u64 + 1))
        })
    };
    // The cluster is deterministic, so a trial run reveals the winner of the election.
    let mut trial = start();
    let mut cluster = start();
    trial.run_until(|cluster| winner(cluster).is_some());
    let new_leader = winner(&trial).unwrap();
    cluster.run_until(|cluster| {
        cluster.nodes[new_leader].groups[MAIN.index()]
            .leadership
            .leader
            .is_none()
    });
    (cluster, new_leader)
}

#[test]
fn a_write_that_waits_through_an_election_honors_a_backup_pause() {
    let (mut cluster, new_leader) = before_election();
    let until = cluster.now + Span::millis(3_000);
    cluster.call(new_leader, throttled_put(1));
    cluster.nodes[new_leader].handle(cluster.now, Input::PauseWrites(until));
    cluster.next_result().unwrap();
    assert!(cluster.now >= until);
}

/// Eight writes of 250 kB wait for a leader. Only 1 MiB of them may be in flight afterwards.
#[test]
fn large_writes_that_wait_through_an_election_are_throttled() {
    let (mut cluster, new_leader) = before_election();
    for _ in 0..8 {
        cluster.call(new_leader, throttled_put(250_000));
    }
    cluster.delays_apply = true;
    let before = cluster.nodes[new_leader][MAIN].applied();
    let until = cluster.now + Span::millis(2_000);
    cluster.run_until(|cluster| cluster.now >= until);
    // Four writes, the new leader's empty entry, and possibly the old leader's last one.
    let committed = cluster.nodes[new_leader][MAIN].applicable().0 - before.0;
    assert!((5..=6).contains(&committed), "{committed}");
    cluster.delays_apply = false;
    cluster.run_until(|cluster| cluster.results.len() == 8);
    assert!(cluster.results.iter().all(Result::is_ok));
}

#[test]
fn a_paused_write_times_out_without_effect_or_resumes_early() {
    let (mut cluster, leader) = Cluster::with_one_write();
    cluster.nodes[leader].handle(cluster.now, Input::PauseWrites(Time::NEVER));
    cluster.call(
        leader,
        Call {
            queue_for: Span::millis(100),
            ..throttled_put(1)
        },
    );
    cluster.call(leader, throttled_put(1));
    assert!(cluster.next_result().unwrap_err().is_overload());
    // End the pause. The put of the setup has revision 2, so the second put gets revision 3 only
    // if the put that timed out had no effect.
    cluster.nodes[leader].handle(cluster.now, Input::PauseWrites(Time(0)));
    assert_matches!(
        cluster.next_result(),
        Ok(CommandResult::Put { revision: 3, .. })
    );
}

/// A restarted replica rejects stale reads until it has caught up. With `falls_back`, the node uses
/// ReadIndex instead, which needs a reachable leader.
#[test]
fn a_stale_read_at_a_starting_replica_can_fall_back_to_read_index() {
    // Node 0 gets the read. In the last case it cannot reach a leader.
    for (falls_back, isolated_node, succeeds) in [
        (false, None, false),
        (true, None, true),
        (true, Some(0), false),
    ] {
        let is_starting = true;
        let mut cluster = Cluster {
            isolated_node,
            ..Cluster::boot(is_starting)
        };
        let read = ReplicaRequest::Read {
            path: None,
            subject: crate::request::ReadSubject::Store,
        };
        cluster.call(
            0,
            Call {
                falls_back,
                ..Call::new(MAIN, read, RetryWindow::Short)
            },
        );
        cluster.run_until(|cluster| !cluster.results.is_empty());
        assert_eq!(cluster.results[0].is_ok(), succeeds);
        let starting = Reply::Read(Err(crate::request::ReadError::Starting));
        assert!(
            succeeds
                || matches!(cluster.next_result(), Err(AttemptError::Replied(reply)) if reply == starting)
        );
    }
}

/// Both writes of each pair would pass by the applied store, and together they would grow `q/`.
#[test]
fn concurrent_writes_do_not_grow_a_prefix_above_its_limit() {
    use raftwerk_kv::{Keys, Operation, Put, Transaction};
    let rename = |from: &str, to: &str| {
        let delete = Operation::Delete {
            keys: Keys::One(from.as_bytes().into()),
            previous: false,
        };
        Command::Transaction(Transaction {
            compares: Vec::new(),
            success: vec![delete, Operation::Put(Put::new(to, "v"))],
            failure: Vec::new(),
        })
    };
    let mut cluster = Cluster::new();
    let leader = cluster.leader();
    for key in ["q/1", "q/2"] {
        cluster.start_write(leader, MAIN, Command::put(key, "v"));
        cluster.next_result().unwrap();
    }
    let mut settings = crate::settings::Settings::default();
    settings.access.byte_limits.insert("q/".into(), 0);
    cluster.start_write(leader, MAIN, settings.to_command());
    cluster.next_result().unwrap();
    for (pair, second_passes) in [
        ([rename("q/1", "q/3"), rename("q/1", "q/4")], false),
        ([rename("q/3", "q/5"), Command::put("q/3", "v")], false),
        ([rename("q/5", "q/6"), rename("q/2", "q/7")], true),
    ] {
        for command in pair {
            let request =
                ReplicaRequest::Write(raftwerk_kv::Request::from(command).encode().into());
            cluster.call(
                leader,
                Call {
                    request,
                    queue_for: Span::millis(1_000),
                    ..put()
                },
            );
        }
        assert!(cluster.next_result().is_ok());
        match cluster.next_result() {
            Err(AttemptError::Reported(problem)) if !second_passes => {
                assert_eq!(problem.kind, "over_limit")
            }
            result => assert!(second_passes && result.is_ok(), "{result:?}"),
        }
        assert_eq!(cluster.nodes[leader][MAIN].store().folder(b"q/").bytes, 8);
    }
}
