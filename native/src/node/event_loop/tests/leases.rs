//! Questions about leases whose reads were confirmed just before the leader stepped down, or just
//! before the end of the lease was committed.

use super::*;
use raftwerk_core::{Body, ClusterId, Message, Refusal};

/// Runs a test on a leader that has granted lease 7.
fn with_lease(test: impl FnOnce(&mut EventLoop)) {
    let (mut event_loop, rig) = leading(false);
    let (lease, seconds) = (7, 600);
    let grant = raftwerk_kv::Request::from(Command::GrantLease { lease, seconds });
    drop(rig::propose(&mut event_loop, grant.encode().into()));
    turn_until(&mut event_loop, |store| store.lease(7).is_some());
    test(&mut event_loop);
    let path = rig(std::thread::spawn(|| Ok(()))).path;
    drop(event_loop);
    std::fs::remove_dir_all(path).expect("clean up");
}

fn turn_until(event_loop: &mut EventLoop, holds: impl Fn(&Store) -> bool) {
    event_loop.turn(Batch::default());
    while !holds(&event_loop.store) {
        let batch = event_loop.next_batch();
        event_loop.turn(batch);
    }
}

fn confirmed(event_loop: &mut EventLoop, what: Query) -> oneshot::Receiver<ReadOutcome> {
    let (reply, answer) = oneshot::channel();
    event_loop.serve(what, reply, None, None);
    answer
}

fn step_down(event_loop: &mut EventLoop) {
    let message = Message {
        cluster: ClusterId(1),
        from: NodeId(2),
        to: NodeId(1),
        term: Term(9),
        body: Body::VoteReply { granted: false },
    };
    let Parts {
        raft, publisher, ..
    } = &mut event_loop.parts;
    publisher.input();
    raft.receive(clock::now(), message);
    publisher.events(raft);
    assert_ne!(raft.view().role(), Role::Leader);
    event_loop.end_leases(clock::now());
}

/// Renews the lease after its time is over and its end is proposed.
fn late_renewal(event_loop: &mut EventLoop) -> oneshot::Receiver<ReadOutcome> {
    event_loop.deadlines.again(vec![7], Time(0));
    event_loop.end_leases(clock::now());
    let mut answer = confirmed(event_loop, Query::KeepAlive(7));
    assert!(answer.try_recv().is_err(), "its end is not committed yet");
    answer
}

fn is_retried(mut answer: oneshot::Receiver<ReadOutcome>) -> bool {
    matches!(
        answer.try_recv(),
        Ok(ReadOutcome::Refused(Refusal::LeaderLost))
    )
}

#[test]
fn a_node_that_has_stepped_down_says_nothing_about_the_times_of_leases() {
    with_lease(|event_loop| {
        step_down(event_loop);
        assert!(is_retried(confirmed(event_loop, Query::KeepAlive(7))));
        assert!(is_retried(confirmed(event_loop, Query::Lease(7))));
        assert!(is_retried(confirmed(event_loop, Query::LeasesAfter(None))));
    });
}

#[test]
fn a_late_renewal_learns_of_the_end_when_that_is_committed() {
    with_lease(|event_loop| {
        let mut answer = late_renewal(event_loop);
        turn_until(event_loop, |store| store.lease(7).is_none());
        let Ok(ReadOutcome::Served(found)) = answer.try_recv() else {
            panic!("a result")
        };
        assert!(matches!(found.result, QueryResult::Kept(None)));
    });
}

#[test]
fn a_late_renewal_is_retried_if_the_leader_steps_down_first() {
    with_lease(|event_loop| {
        let answer = late_renewal(event_loop);
        step_down(event_loop);
        event_loop.serve_late_renewals();
        assert!(is_retried(answer));
    });
}
