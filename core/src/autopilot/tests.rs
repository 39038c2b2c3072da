//! One test per autopilot rule. Property tests are in `properties`.

use super::*;
use std::assert_matches;
use std::collections::BTreeSet;

mod properties;

const HEARTBEAT: Span = Span::millis(50);

fn ids(nodes: &[u64]) -> Vec<NodeId> {
    nodes.iter().copied().map(NodeId).collect()
}

fn voters_and_learners(voters: &[u64], learners: &[u64]) -> Members {
    Members {
        learners: ids(learners),
        ..Members::of_voters(ids(voters))
    }
}

/// The autopilot of leader S1. A test sets which peers are silent, lagging or corrupt.
struct Fixture {
    pilot: Autopilot,
    now: Time,
    members: Members,
    /// No other membership change is running.
    may_change: bool,
    silent: BTreeSet<u64>,
    lagging: BTreeSet<u64>,
    corrupt: BTreeSet<u64>,
    /// When each peer last replied.
    heard: BTreeMap<u64, Time>,
}

impl Fixture {
    fn new(policy: Policy, members: Members) -> Fixture {
        Fixture {
            pilot: Autopilot::new(policy),
            now: Time(1_000_000),
            members,
            may_change: true,
            silent: BTreeSet::new(),
            lagging: BTreeSet::new(),
            corrupt: BTreeSet::new(),
            heard: BTreeMap::new(),
        }
    }

    /// Passes the current state to the autopilot. A lagging peer is 1,000 entries behind.
    fn observe(&mut self) -> Option<Decision> {
        let others = self.members.all().into_iter();
        let others: Vec<NodeId> = others.filter(|node| *node != NodeId(1)).collect();
        let mut peers = Vec::new();
        for node in others {
            if !self.silent.contains(&node.0) {
                self.heard.insert(node.0, self.now);
            }
            let lag = if self.lagging.contains(&node.0) {
                1_000
            } else {
                0
            };
            peers.push(PeerObservation {
                node,
                matched: Index(5_000 - lag),
                heard: self.heard.get(&node.0).copied(),
                suspect: self.corrupt.contains(&node.0),
            });
        }
        let observation = Observation {
            leader: NodeId(1),
            members: &self.members,
            free: self.may_change,
            commit: Index(5_000),
            peers,
        };
        self.pilot.look(self.now, &observation)
    }

    /// Observes once per heartbeat for up to `span`. Returns the first decision and the time until
    /// it.
    fn run_until_decision(&mut self, span: Span) -> Option<(Span, Decision)> {
        let began = self.now;
        while self.now < began + span {
            if let Some(decision) = self.observe() {
                return Some((self.now.since(began), decision));
            }
            self.now = self.now + HEARTBEAT;
        }
        None
    }

    fn apply(&mut self, decision: &Decision) {
        self.members = decision.target.clone();
    }
}

fn three_voter_policy() -> Policy {
    Policy::demo(3)
}

const ONE_MINUTE: Span = Span::millis(60_000);

/// A learner that has kept up for `stable_after` is promoted while there are too few voters.
#[test]
fn steady_learner_is_promoted() {
    let mut fixture = Fixture::new(three_voter_policy(), voters_and_learners(&[1, 2], &[4]));
    let (took, decision) = fixture
        .run_until_decision(ONE_MINUTE)
        .expect("it is promoted");
    assert_eq!(took, three_voter_policy().stable_after);
    assert_eq!(decision.target, voters_and_learners(&[1, 2, 4], &[]));
    let Reason::Promote {
        learner,
        voters,
        wanted,
        ..
    } = decision.reason
    else {
        panic!("{decision:?}");
    };
    assert_eq!((learner, voters, wanted), (NodeId(4), 2, 3));
    fixture.apply(&decision);
    assert_eq!(
        fixture.run_until_decision(ONE_MINUTE),
        None,
        "the target size is reached"
    );
}

#[test]
fn lagging_or_unreachable_learner_is_not_promoted() {
    let mut fixture = Fixture::new(three_voter_policy(), voters_and_learners(&[1, 2], &[4]));
    fixture.lagging.insert(4);
    assert_eq!(fixture.run_until_decision(ONE_MINUTE), None);
    // The learner catches up, but has been steady for less than `stable_after` (2 s).
    fixture.lagging.clear();
    assert_eq!(fixture.run_until_decision(Span::millis(1_500)), None);
    // An outage slightly longer than `contact` (300 ms) restarts the timer.
    fixture.silent.insert(4);
    assert_eq!(fixture.run_until_decision(Span::millis(400)), None);
    fixture.silent.clear();
    let (took, _) = fixture
        .run_until_decision(ONE_MINUTE)
        .expect("it is promoted");
    assert_eq!(took, three_voter_policy().stable_after);
}

/// A member with a corrupt log still replies, so it is not replaced as dead. It cannot vote, so it
/// is not promoted either.
#[test]
fn corrupt_member_is_neither_dead_nor_steady() {
    let mut fixture = Fixture::new(three_voter_policy(), voters_and_learners(&[1, 2], &[4]));
    fixture.corrupt.insert(4);
    assert_eq!(
        fixture.run_until_decision(ONE_MINUTE),
        None,
        "a learner is not promoted"
    );
    fixture.corrupt.clear();
    assert!(fixture.run_until_decision(ONE_MINUTE).is_some());
    let mut fixture = Fixture::new(three_voter_policy(), voters_and_learners(&[1, 2, 3], &[4]));
    fixture.corrupt.insert(3);
    assert_eq!(
        fixture.run_until_decision(ONE_MINUTE),
        None,
        "a voter is not replaced"
    );
    // With one voter too many, the corrupt one is demoted.
    let mut fixture = Fixture::new(
        three_voter_policy(),
        voters_and_learners(&[1, 2, 3, 4], &[]),
    );
    fixture.corrupt.insert(2);
    let (_, decision) = fixture
        .run_until_decision(ONE_MINUTE)
        .expect("a voter is demoted");
    assert_eq!(decision.target, voters_and_learners(&[1, 3, 4], &[2]));
}

/// A voter that stays silent is swapped for a caught-up learner (a spare).
#[test]
fn dead_voter_is_replaced_by_a_spare() {
    let mut fixture = Fixture::new(
        three_voter_policy(),
        voters_and_learners(&[1, 2, 3], &[4, 5]),
    );
    assert_eq!(
        fixture.run_until_decision(ONE_MINUTE),
        None,
        "nothing is wrong"
    );
    fixture.silent.insert(3);
    let (took, decision) = fixture
        .run_until_decision(ONE_MINUTE)
        .expect("it is replaced");
    // It counts as silent after `contact`, and as dead after another `dead_after`.
    let contact = three_voter_policy().contact;
    let dead = three_voter_policy().dead_after;
    assert!(
        took >= dead && took.0 <= contact.0 + dead.0 + 2 * HEARTBEAT.0,
        "{took:?}"
    );
    assert_eq!(decision.target, voters_and_learners(&[1, 2, 4], &[3, 5]));
    assert_matches!(
        decision.reason,
        Reason::Replace { dead: NodeId(3), spare: NodeId(4), silent, .. } if silent >= dead);
    // When it returns, it is a spare and replaces no voter.
    fixture.apply(&decision);
    fixture.silent.clear();
    assert_eq!(fixture.run_until_decision(ONE_MINUTE), None);
}

#[test]
fn dead_voter_stays_without_a_spare() {
    let mut fixture = Fixture::new(three_voter_policy(), voters_and_learners(&[1, 2, 3], &[]));
    fixture.silent.insert(3);
    assert_eq!(fixture.run_until_decision(ONE_MINUTE), None);
    fixture.members = voters_and_learners(&[1, 2, 3], &[4]);
    fixture.silent.insert(4);
    assert_eq!(
        fixture.run_until_decision(ONE_MINUTE),
        None,
        "a silent learner is no spare"
    );
}

/// With too many voters, the autopilot demotes one at a time: silent ones first, and then lagging
/// ones.
#[test]
fn shrink_demotes_the_least_healthy_voter() {
    let mut fixture = Fixture::new(
        three_voter_policy(),
        voters_and_learners(&[1, 2, 3, 4, 5], &[]),
    );
    fixture.silent.insert(2);
    let (_, first) = fixture.run_until_decision(ONE_MINUTE).expect("too many");
    assert_eq!(
        first.target,
        voters_and_learners(&[1, 3, 4, 5], &[2]),
        "the silent voter is demoted first"
    );
    fixture.apply(&first);
    fixture.lagging.insert(4);
    let (took, second) = fixture
        .run_until_decision(ONE_MINUTE)
        .expect("still too many");
    assert!(took >= three_voter_policy().pause, "not at once: {took:?}");
    assert_eq!(
        second.target,
        voters_and_learners(&[1, 3, 5], &[2, 4]),
        "the lagging voter is demoted next"
    );
    assert_matches!(
        second.reason,
        Reason::Shrink {
            voters: 4,
            wanted: 3,
            dead: None,
            ..
        }
    );
    fixture.apply(&second);
    assert_eq!(fixture.run_until_decision(ONE_MINUTE), None);

    // While another membership change runs, nothing is decided. By the time it ends, S3 has been
    // silent for long enough to be reported as dead.
    let mut fixture = Fixture::new(
        three_voter_policy(),
        voters_and_learners(&[1, 2, 3, 4], &[5]),
    );
    fixture.may_change = false;
    fixture.silent.insert(3);
    fixture.run_until_decision(ONE_MINUTE);
    fixture.may_change = true;
    let (_, decision) = fixture.run_until_decision(ONE_MINUTE).expect("too many");
    assert_matches!(
        decision.reason,
        Reason::Shrink {
            voter: NodeId(3),
            dead: Some(_),
            ..
        }
    );
}

#[test]
fn long_dead_learner_is_removed() {
    let mut fixture = Fixture::new(three_voter_policy(), voters_and_learners(&[1, 2, 3], &[4]));
    fixture.silent.insert(4);
    assert_eq!(
        fixture.run_until_decision(Span(three_voter_policy().forget_after.0 - 1)),
        None
    );
    let (_, decision) = fixture
        .run_until_decision(ONE_MINUTE)
        .expect("`forget_after` has elapsed");
    assert_eq!(decision.target, voters_and_learners(&[1, 2, 3], &[]));
    assert_matches!(
        decision.reason,
        Reason::Forget {
            learner: NodeId(4),
            ..
        }
    );
}

#[test]
fn first_matching_rule_wins() {
    // There is one voter too many, and voter S2 stops replying. The autopilot could demote S2
    // (shrink), or later swap it for learner S5 (replace). It shrinks, and then has nothing left to
    // decide, however long it runs.
    let mut fixture = Fixture::new(
        three_voter_policy(),
        voters_and_learners(&[1, 2, 3, 4], &[5]),
    );
    fixture.silent.insert(2);
    let mut reasons = Vec::new();
    for _ in 0..4 {
        if let Some((_, decision)) = fixture.run_until_decision(ONE_MINUTE) {
            reasons.push(decision.reason);
            fixture.apply(&decision);
        }
    }
    assert_eq!(reasons.len(), 1, "{reasons:?}");
    assert_matches!(
        reasons[0],
        Reason::Shrink {
            voter: NodeId(2),
            ..
        }
    );
}

#[test]
fn no_decision_without_a_live_majority() {
    let mut fixture = Fixture::new(
        three_voter_policy(),
        voters_and_learners(&[1, 2, 3], &[4, 5]),
    );
    // After `stable_after` (2 s), both learners could replace a voter.
    assert_eq!(fixture.run_until_decision(Span::millis(2_500)), None);
    fixture.silent.extend([2, 3]);
    assert_eq!(fixture.run_until_decision(ONE_MINUTE), None);
}

#[test]
fn paused_leader_restarts_health_timers() {
    let mut fixture = Fixture::new(three_voter_policy(), voters_and_learners(&[1, 2, 3], &[4]));
    // S4 becomes a spare after `stable_after` (2 s). Then S3 is silent, but for less than
    // `dead_after` (3 s).
    fixture.run_until_decision(Span::millis(2_500));
    fixture.silent.insert(3);
    assert_eq!(fixture.run_until_decision(Span::millis(2_000)), None);
    // The leader is paused for a minute, during which S3 may have been healthy.
    fixture.now = fixture.now + ONE_MINUTE;
    let (took, _) = fixture
        .run_until_decision(ONE_MINUTE)
        .expect("it is replaced eventually");
    assert!(took >= three_voter_policy().dead_after, "{took:?}");
}

/// Whoever changed the members, the next decision is made [`Policy::pause`] later.
#[test]
fn decisions_wait_for_the_pause() {
    let few = voters_and_learners(&[1, 2, 3], &[]);
    let many = voters_and_learners(&[1, 2, 3, 4, 5], &[]);
    let mut fixture = Fixture::new(three_voter_policy(), few);
    assert_eq!(fixture.run_until_decision(ONE_MINUTE), None);
    fixture.members = many;
    for _ in 0..3 {
        // The test does not apply the decision, so it is repeated.
        let (took, _) = fixture
            .run_until_decision(ONE_MINUTE)
            .expect("five voters exceed the target of three");
        assert_eq!(took, three_voter_policy().pause);
    }
}

#[test]
fn short_gap_keeps_health_timers() {
    let mut fixture = Fixture::new(three_voter_policy(), voters_and_learners(&[1, 2], &[4]));
    assert_eq!(fixture.observe(), None);
    // A gap of exactly `contact` between observations still counts toward `stable_after`.
    fixture.now = fixture.now + three_voter_policy().contact;
    let (took, _) = fixture
        .run_until_decision(ONE_MINUTE)
        .expect("it is promoted");
    assert_eq!(
        took.0 + three_voter_policy().contact.0,
        three_voter_policy().stable_after.0
    );
}

/// Three, five and seven voters tolerate one, two and three failures (thesis 4.4).
#[test]
fn t4_4_fault_tolerance_by_size() {
    let tolerated = [3, 5, 7].map(|target| Policy::demo(target).tolerated());
    assert_eq!(tolerated, [1, 2, 3]);
}

/// `Policy::wrong` returns one message per invalid setting.
#[test]
fn invalid_policy_reports_each_problem() {
    let server = crate::Config::server(NodeId(1), crate::ClusterId(1), 0).timing;
    let demo_timing = crate::Config::demo(NodeId(1), crate::ClusterId(1), 0).timing;
    for target in [3, 5, 7] {
        assert!(Policy::server(target).wrong(&server).is_empty());
        assert!(Policy::demo(target).wrong(&demo_timing).is_empty());
    }
    let even_target = Policy::server(4);
    assert_eq!(even_target.wrong(&server).len(), 1);
    let day = Span::millis(86_400_000);
    assert_eq!(
        Policy::server(3).forget_after,
        day,
        "a host may be down for a day"
    );
    let zero = Span(0);
    // This policy breaks five of the six rules, and keeps only `stable_after >= contact`.
    let invalid = Policy {
        target: 0,
        contact: zero,
        slack: 0,
        stable_after: zero,
        dead_after: Span(1),
        forget_after: zero,
        pause: zero,
    };
    assert_eq!(
        invalid.wrong(&server).len(),
        5,
        "{:?}",
        invalid.wrong(&server)
    );
}

#[test]
fn no_replacement_with_two_of_five_live() {
    let mut fixture = Fixture::new(Policy::demo(5), voters_and_learners(&[1, 2, 3, 4, 5], &[6]));
    fixture.silent.extend([3, 4, 5]);
    // Five seconds are long enough for the three to count as dead, and for S6 to become a spare.
    assert_eq!(fixture.run_until_decision(Span::millis(5_000)), None);
    fixture.silent.remove(&3);
    assert!(fixture.observe().is_some(), "three are a majority");
}
