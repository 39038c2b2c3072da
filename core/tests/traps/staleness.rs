//! The age from `Raft::staleness` is never less than the true age of the state.

use crate::kit::*;
use raftwerk_core::*;

/// The node's upper bound on how outdated its applied state is.
fn state_age(cluster: &Cluster, id: u64) -> Option<Span> {
    cluster.node(id).raft.staleness(cluster.now)
}

/// S1 has led a healthy cluster for a while.
fn running_cluster() -> Cluster {
    let mut cluster = Cluster::with(3, |config| config.switches.check_quorum = false);
    cluster.now = Time(1_000_000);
    cluster.elect(S1);
    cluster.run_for(Span::millis(500));
    cluster
}

/// Two heartbeat intervals, and 10 ms of slack.
fn two_heartbeats() -> Span {
    Span(2 * config(S1).timing.heartbeat.0 + 10_000)
}

/// In a healthy cluster, each node's state is at most about two heartbeats old (pitfall L14).
#[test]
fn l14_healthy_age_is_about_one_heartbeat() {
    let mut cluster = Cluster::new(3);
    cluster.now = Time(1_000_000);
    assert_eq!(state_age(&cluster, S1), None, "no node leads");
    cluster.elect_without_replicating(S1);
    assert_eq!(
        state_age(&cluster, S1),
        None,
        "its no-op entry is not applied"
    );
    cluster.run_for(Span::millis(500));
    for id in 1..=3 {
        let reported = state_age(&cluster, id).expect("present");
        assert!(reported <= two_heartbeats(), "S{id}: {reported:?}");
    }
    cluster.restart(S2);
    assert_eq!(state_age(&cluster, S2), None, "a restart clears the bound");
    cluster.run_for(Span::millis(500));
    assert!(state_age(&cluster, S2).is_some());
}

/// A new leader's state counts as stale until its no-op is applied, because it does not know what
/// earlier leaders committed (pitfall L14).
#[test]
fn l14_new_leader_is_stale_until_its_noop_is_applied() {
    let mut cluster = running_cluster();
    cluster.partition(&[S1], &[S2, S3]);
    cluster.now = cluster.now + Span::millis(1_000);
    cluster.elect_without_replicating(S2);
    cluster.messages.clear();
    cluster.fire_heartbeat_timer(S2);
    // A heartbeat round confirms S2's leadership, but no follower receives its no-op.
    let is_empty = |message: &Message| match &message.body {
        Body::Append { entries, .. } => entries.is_empty(),
        _ => true,
    };
    cluster.deliver_if(is_empty);
    cluster.deliver_if(is_empty);
    assert!(state_age(&cluster, S2) >= Some(Span::millis(1_000)));
    cluster.run_for(Span::millis(300));
    assert!(state_age(&cluster, S2) <= Some(two_heartbeats()));
}

/// Heartbeats do not make a node's state fresh while committed entries are unapplied (pitfall L14).
#[test]
fn l14_age_grows_while_entries_are_unapplied() {
    let mut cluster = running_cluster();
    cluster.auto_apply = false;
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.run_for(Span::millis(1_000));
    for id in 1..=3 {
        assert!(
            state_age(&cluster, id) >= Some(Span::millis(1_000)),
            "S{id}"
        );
    }
    let heard = cluster
        .view(S2)
        .leader_heard()
        .expect("heartbeats keep arriving");
    assert!(cluster.now.since(heard) <= two_heartbeats());
    for id in 1..=3 {
        cluster.finish_apply(id);
    }
    cluster.run_for(Span::millis(500));
    assert!(state_age(&cluster, S2) <= Some(two_heartbeats()));
}

/// A follower with a stalled disk reports a growing age for its state (pitfall L14).
#[test]
fn l14_age_grows_with_a_stalled_disk() {
    let mut cluster = running_cluster();
    cluster.slow_disks.insert(S3);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.run_for(Span::millis(1_000));
    assert_eq!(cluster.applied_commands(S2), ["x"]);
    assert!(
        state_age(&cluster, S3) >= Some(Span::millis(1_000)),
        "it lacks x"
    );
    // S3 persists "x", but still lacks "y".
    cluster.propose(S1, Ticket(2), "y").expect("accepted");
    cluster.run_for(Span::millis(300));
    cluster.complete_write(S3);
    cluster.deliver_all();
    assert_eq!(cluster.applied_commands(S3), ["x"]);
    assert!(
        state_age(&cluster, S3) >= Some(Span::millis(300)),
        "it lacks y"
    );
}

/// The state in a minority partition ages, although its deposed leader keeps sending heartbeats
/// (pitfall L14).
#[test]
fn l14_age_grows_in_a_minority_partition() {
    let mut cluster = Cluster::with(5, |config| config.switches.check_quorum = false);
    cluster.now = Time(1_000_000);
    cluster.elect(S1);
    cluster.run_for(Span::millis(500));
    cluster.partition(&[S1, S2], &[S3, S4, S5]);
    cluster.run_for(Span::millis(2_000));
    assert!(
        cluster.leaders().len() == 2,
        "S1 does not know that it was replaced"
    );
    for id in [S1, S2] {
        assert!(
            state_age(&cluster, id) >= Some(Span::millis(2_000)),
            "S{id}"
        );
    }
    let heard = cluster
        .view(S2)
        .leader_heard()
        .expect("heartbeats keep arriving");
    assert!(cluster.now.since(heard) <= two_heartbeats());
    assert!(state_age(&cluster, S3) <= Some(two_heartbeats()));
}

/// The reported age of the state includes network delay (pitfall L14). Every message takes 700 ms
/// here.
#[test]
fn l14_delayed_messages_do_not_reduce_the_age() {
    let mut cluster = running_cluster();
    cluster.fire_heartbeat_timer(S1);
    for _ in 0..3 {
        // The messages in flight arrive 700 ms late.
        cluster.now = cluster.now + Span::millis(700);
        cluster.deliver_if(|_| true);
    }
    let mut sent = cluster.now;
    cluster.fire_heartbeat_timer(S1);
    for _ in 0..4 {
        // The messages in flight arrive 700 ms late.
        cluster.now = cluster.now + Span::millis(700);
        let age_before = state_age(&cluster, S2).expect("present");
        cluster.deliver_if(|_| true);
        let age_after = state_age(&cluster, S2).expect("present");
        assert!(age_after <= age_before, "a message never increases the age");
        assert!(
            age_after >= Span::millis(700),
            "{age_after:?} after {:?}",
            cluster.now.since(sent)
        );
        cluster.fire_heartbeat_timer(S1);
        sent = cluster.now;
    }
}

/// A duplicate proof for an earlier token must not make the state look fresher (pitfall L14).
///
/// A follower puts a token on its replies, and remembers when it first sent it. The leader answers
/// with a `Proof`: "a majority confirmed me this long `before` your token arrived". From that, the
/// follower computes the age of its state without synchronized clocks.
#[test]
fn l14_proof_for_an_old_token_is_ignored() {
    let mut cluster = running_cluster();
    let prev = cluster.view(S2).last();
    let term = cluster.view(S2).term();
    // Delivers a heartbeat with an optional proof of leadership, and returns the token in S2's
    // reply.
    let send_heartbeat = |cluster: &mut Cluster, round, proof: Option<Proof>| {
        cluster.messages.clear();
        let mut body = heartbeat(term, Round(round), Prev(prev), LeaderCommit(0));
        if let Body::Append { standing, .. } = &mut body {
            *standing = Standing(proof.map(Box::new));
        }
        cluster.inject(S1, S2, term, body);
        let token = cluster
            .messages
            .iter()
            .find_map(|message| match message.body {
                Body::AppendReply { token, .. } => Some(token),
                _ => None,
            });
        token.expect("every round is answered")
    };
    let first_token = send_heartbeat(&mut cluster, 100, None);
    // This proof says that the leader was confirmed when that token arrived.
    let proof = Proof {
        heard: first_token,
        before: Span(0),
        covers: prev.index,
    };
    cluster.now = cluster.now + Span::millis(500);
    assert_ne!(
        send_heartbeat(&mut cluster, 101, Some(proof)),
        first_token,
        "the token changes"
    );
    cluster.now = cluster.now + Span::millis(500);
    let reported = state_age(&cluster, S2);
    assert!(reported >= Some(Span::millis(1_000)), "{reported:?}");
    // The same proof arrives again, in heartbeat round 102. It must not lower the age.
    send_heartbeat(&mut cluster, 102, Some(proof));
    assert_eq!(state_age(&cluster, S2), reported);
}

/// A sole voter's state has age zero whenever everything committed is applied (pitfall L14).
#[test]
fn l14_sole_voter_is_fresh_once_applied() {
    let mut cluster = Cluster::new(1);
    cluster.now = Time(1_000_000);
    cluster.elect(S1);
    cluster.run_for(Span::millis(300));
    assert_eq!(state_age(&cluster, S1), Some(Span(0)));
    cluster.auto_apply = false;
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.now = cluster.now + Span::millis(30);
    assert!(
        state_age(&cluster, S1) >= Some(Span::millis(30)),
        "x is not applied"
    );
}

#[test]
fn age_drops_when_the_state_machine_catches_up() {
    let mut cluster = running_cluster();
    cluster.auto_apply = false;
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.run_for(Span::millis(300));
    assert!(state_age(&cluster, S2).expect("present") >= Span::millis(300));
    cluster.finish_apply(S2);
    assert!(state_age(&cluster, S2).expect("present") <= two_heartbeats());
}

/// A heartbeat's `standing` field can carry a proof of when a majority last confirmed the leader.
/// The leader sends each proof to a follower only once.
#[test]
fn a_leader_sends_each_proof_once() {
    let mut cluster = running_cluster();
    let carries_proof =
        |body: &Body| matches!(body, Body::Append { standing, .. } if standing.0.is_some());
    // The first heartbeat carries the proof. It gets no reply, so the second has nothing new.
    for expects_proof in [true, false] {
        cluster.fire_heartbeat_timer(S1);
        assert_eq!(cluster.is_in_flight(S1, S2, carries_proof), expects_proof);
        cluster.messages.clear();
    }
}

/// A follower puts a token on its replies, which the leader returns in a proof of leadership. The
/// follower repeats the same token until then. If it changed the token on every reply, each proof
/// on a slow link would name an outdated token.
#[test]
fn follower_repeats_its_token_until_it_is_echoed() {
    let mut cluster = Cluster::new(3);
    let [first, second] = [1, 2].map(|round| {
        cluster.inject(
            S1,
            S2,
            Term(1),
            heartbeat(
                Term(1),
                Round(round),
                Prev(BOOTSTRAP_ENTRY),
                LeaderCommit(0),
            ),
        );
        match cluster.messages.pop().expect("a reply").body {
            Body::AppendReply { token, .. } => token,
            other => panic!("{other:?}"),
        }
    });
    assert_eq!(first, second);
}
